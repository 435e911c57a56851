//! The lessons as a static web site that works from disk, without scripts or network access.
//!
//! [`Site`] is a list of files by name; the caller writes them. The pictures are the diagrams of the harness, in
//! separate files so that they can be used elsewhere.

use std::collections::BTreeMap;
use std::fmt::Write;

use crate::lesson::{self, LESSONS};
use crate::outline::{self, Topic};
use crate::report::{Block, Extension, Report, Story};
use crate::stats::Table;
use crate::task::{Exercise, Language, Text, replace_links};

const STYLE: &str = include_str!("site.css");

/// The files of a site: their paths within its directory, and their contents.
#[derive(Clone, Debug, Default)]
pub struct Site {
    files: Vec<(String, String)>,
}

impl Site {
    /// The site of these topics, each with the report of its lesson if it has one.
    pub fn new(reports: &[(&Topic, Option<Report>)]) -> Self {
        let mut site = Self::default();
        site.add_file("style.css", STYLE.into());
        site.files.extend(starters());

        let included: Vec<&str> = reports
            .iter()
            .map(|(topic, _)| topic.name.as_str())
            .collect();
        for (topic, report) in reports {
            let page = Page::standalone(topic, report.as_ref(), &included);
            site.add_file(&page_path(&topic.name), page.html);
            site.files.extend(page.pictures);
        }
        site.add_file("index.html", index(&included));
        site
    }

    /// The path and the content of each file.
    pub fn files(&self) -> &[(String, String)] {
        &self.files
    }

    fn add_file(&mut self, path: &str, text: String) {
        self.files.push((path.to_owned(), text));
    }
}

fn page_path(name: &str) -> String {
    match lesson::find(name) {
        Some(lesson) => format!("{:02}-{name}.html", lesson.number),
        None => format!("{name}.html"),
    }
}

/// Links `label` to a topic's page, if the site includes that topic.
fn link(label: &str, name: &str, included: &[&str]) -> String {
    if included.contains(&name) {
        format!("<a href='{}'>{label}</a>", page_path(name))
    } else {
        label.to_owned()
    }
}

/// The starting code of all exercises, by path. Each file appears under the id of its exercise. The Rust and Python
/// ones also appear under the file names of `learn --exercise`.
fn starters() -> BTreeMap<String, String> {
    let by_id = Exercise::all().map(|exercise| (exercise.id(), exercise, &Language::ALL[..]));
    let by_stem = LESSONS.iter().filter_map(|lesson| {
        let languages = &[Language::Rust, Language::Python][..];
        Some((
            lesson.file_stem.to_owned(),
            Exercise::find(lesson.name)?,
            languages,
        ))
    });

    let mut starters = BTreeMap::new();
    for (name, exercise, languages) in by_id.chain(by_stem) {
        for &language in languages {
            let Some(start) = exercise.start(language) else {
                continue;
            };
            starters
                .entry(starter_path(&name, language))
                .or_insert_with(|| start.to_owned());
        }
    }
    starters
}

fn starter_path(exercise: &str, language: Language) -> String {
    format!("skeletons/{exercise}.{}", language.extension())
}

fn index(included: &[&str]) -> String {
    let mut body = String::from(
        "<header><h1>Lessons on replicated data</h1><p>Each lesson runs tests, measures how often they fail, and \
         shows a fix. All results were measured when the pages were written.</p></header>\n",
    );
    for part in outline::parts() {
        append(
            &mut body,
            format_args!("<section><h2>{}</h2>\n<ol class='path'>\n", part.title),
        );
        for topic in &part.topics {
            let title = escape(Text::of_topic(&topic.name).title());
            let title = link(&title, &topic.name, included);
            let summary = escape(&topic.summary);
            append(
                &mut body,
                format_args!("<li><b>{title}</b><span>{summary}</span></li>\n"),
            );
        }
        body.push_str("</ol></section>\n");
    }
    document("Lessons on replicated data", &body)
}

fn document(title: &str, body: &str) -> String {
    format!(
        "<!doctype html>\n<html lang='en'>\n<head>\n<meta charset='utf-8'>\n\
         <meta name='viewport' content='width=device-width, initial-scale=1'>\n\
         <meta name='color-scheme' content='light dark'>\n<title>{}</title>\n\
         <link rel='stylesheet' href='style.css'>\n</head>\n<body>\n{body}</body>\n</html>\n",
        escape(title)
    )
}

/// The sections of a lesson as HTML with its pictures, to be put into another page.
pub fn sections(topic: &Topic, report: &Report) -> String {
    let mut page = Page {
        topic,
        html: String::new(),
        pictures: Vec::new(),
        is_embedded: true,
    };
    page.sections(report);
    page.html
}

/// A lesson's page under construction.
struct Page<'a> {
    topic: &'a Topic,
    html: String,
    pictures: Vec<(String, String)>,
    /// True if it becomes part of another page and has no files of its own.
    is_embedded: bool,
}

impl<'a> Page<'a> {
    /// Builds a complete document, with links to the other `included` topics.
    fn standalone(topic: &'a Topic, report: Option<&Report>, included: &[&str]) -> Self {
        let mut page = Self {
            topic,
            html: String::new(),
            pictures: Vec::new(),
            is_embedded: false,
        };
        let text = Text::of_topic(&topic.name);
        page.append(format_args!(
            "<nav><a href='index.html'>All lessons</a></nav>\n<header><h1>{}</h1></header>\n",
            escape(text.title())
        ));

        let teaching: String = text.teaching().split("\n\n").map(block_html).collect();
        let teaching = replace_links(&teaching, |label, name| link(label, name, included));
        page.section("The problem", |page| page.html.push_str(&teaching));
        match report {
            Some(report) => page.sections(report),
            None => page.section("Exercise", |page| page.exercise(None)),
        }

        page.neighbours(included);
        page.html = document(text.title(), &page.html);
        page
    }

    fn sections(&mut self, report: &Report) {
        self.section("The failure", |page| {
            page.paragraphs(report.setup.as_slice());
            page.blocks(&report.failure);
        });
        self.section("The fix", |page| page.blocks(&report.fix));
        self.section("Exercise", |page| page.exercise(report.extension.as_ref()));
        self.section("Interview questions", |page| {
            page.html.push_str("<dl>\n");
            for question in &report.questions {
                page.append(format_args!(
                    "<dt>{}</dt><dd>{}</dd>\n",
                    inline_html(&question.ask),
                    inline_html(&question.answer)
                ));
            }
            page.html.push_str("</dl>\n");
        });
        self.section("Checked claims", |page| {
            page.html.push_str("<ul class='claims'>\n");
            for claim in &report.claims {
                let (class, label) = if claim.holds {
                    ("shown", "shown")
                } else {
                    ("not", "not shown")
                };
                page.append(format_args!(
                    "<li class='{class}'><b>{label}</b> {}</li>\n",
                    inline_html(&claim.text)
                ));
            }
            page.html.push_str("</ul>\n");
        });
    }

    fn append(&mut self, text: std::fmt::Arguments<'_>) {
        append(&mut self.html, text);
    }

    fn section(&mut self, title: &str, body: impl FnOnce(&mut Self)) {
        self.append(format_args!("<section>\n<h2>{title}</h2>\n"));
        body(self);
        self.html.push_str("</section>\n");
    }

    fn paragraphs(&mut self, texts: &[String]) {
        for text in texts {
            self.append(format_args!("<p>{}</p>\n", inline_html(text)));
        }
    }

    fn blocks(&mut self, blocks: &[Block]) {
        for block in blocks {
            match block {
                Block::Text(text) => self.append(format_args!("<p>{}</p>\n", inline_html(text))),
                Block::Rate(rate) => {
                    let (low, high) = rate.interval();
                    self.append(format_args!(
                        "<div class='rate'><p>{}</p><div class='bar'><i style='left:{:.2}%;width:{:.2}%'></i>\
                         <b style='left:{:.2}%'></b></div><p class='figures'>{}</p></div>\n",
                        inline_html(&rate.what),
                        100.0 * low,
                        100.0 * (high - low),
                        100.0 * rate.share(),
                        escape(&rate.stats())
                    ));
                }
                Block::Table(table) => self.table(table),
                Block::Story(story) => self.story(story),
                Block::Command(text) | Block::Code(text) => {
                    self.append(format_args!("<pre><code>{}</code></pre>\n", escape(text)));
                }
            }
        }
    }

    fn table(&mut self, table: &Table) {
        self.html.push_str("<div class='wide'><table>\n<tr>");
        for name in &table.head {
            self.append(format_args!("<th>{}</th>", inline_html(name)));
        }
        self.html.push_str("</tr>\n");
        for row in &table.rows {
            self.html.push_str("<tr>");
            for cell in row {
                self.append(format_args!("<td>{}</td>", inline_html(cell)));
            }
            self.html.push_str("</tr>\n");
        }
        self.html.push_str("</table></div>\n");
    }

    fn story(&mut self, story: &Story) {
        self.append(format_args!(
            "<figure>\n<figcaption>{}</figcaption>\n",
            inline_html(&story.title)
        ));

        if self.is_embedded
            && let Some(picture) = &story.picture
        {
            self.append(format_args!("<div class='wide'>{picture}</div>\n"));
        } else if let Some(picture) = &story.picture {
            let path = format!(
                "pictures/{}-{}.svg",
                self.topic.name,
                self.pictures.len() + 1
            );
            self.append(format_args!(
                "<div class='wide'><a href='{path}'><img src='{path}' alt='Space-time diagram: {}'></a></div>\n",
                escape(&story.title)
            ));
            self.pictures.push((path, picture.clone()));
        }

        self.html.push_str("<div class='story'>\n");
        for line in &story.lines {
            // The conclusion is highlighted.
            let class = if line.starts_with(Story::CONCLUSION) {
                "so"
            } else {
                "line"
            };
            self.append(format_args!("<p class='{class}'>{}</p>\n", escape(line)));
        }
        self.html.push_str("</div>\n</figure>\n");
    }

    fn exercise(&mut self, extension: Option<&Extension>) {
        let id = self.topic.exercise();
        self.append(format_args!(
            "<p>These commands write a project in <code>go</code>, <code>rust</code>, <code>python</code> or \
             <code>js</code>, print its task, and check your program:</p>\n\
             <pre><code>quipu new {id} --lang python DIR\nquipu check DIR</code></pre>\n"
        ));
        if !self.is_embedded {
            let links = Language::ALL
                .map(|language| format!("<a href='{}'>{language}</a>", starter_path(id, language)));
            self.append(format_args!("<p>The starter: {}.</p>\n", links.join(", ")));
        }
        if let Some(extension) = extension {
            self.append(format_args!(
                "<p>Then go further. {}</p>\n<pre><code>quipu test --bin DIR/runtime/main.py {}</code></pre>\n",
                inline_html(&extension.task),
                escape(extension.test_args)
            ));
        }
    }

    fn neighbours(&mut self, included: &[&str]) {
        let mut sides = included.split(|name| *name == self.topic.name);
        let before = sides.next().and_then(<[_]>::last);
        let after = sides.next().and_then(<[_]>::first);

        self.html.push_str("<nav class='neighbours'>");
        for (name, class) in [(before, "before"), (after, "after")] {
            if let Some(name) = name {
                self.append(format_args!(
                    "<a class='{class}' href='{}'>{}</a>",
                    page_path(name),
                    escape(Text::of_topic(name).title())
                ));
            }
        }
        self.html.push_str("</nav>\n");
    }
}

fn append(html: &mut String, text: std::fmt::Arguments<'_>) {
    html.write_fmt(text)
        .expect("writing to a string cannot fail");
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('\'', "&#39;")
}

/// Converts one block of Markdown: a paragraph, a list, fenced text, or a heading, which begins the next section.
fn block_html(block: &str) -> String {
    if let Some(heading) = block.strip_prefix("## ") {
        format!("</section>\n<section>\n<h2>{}</h2>\n", escape(heading))
    } else if let Some(fenced) = block.strip_prefix("```text\n") {
        format!(
            "<pre><code>{}</code></pre>\n",
            escape(fenced.trim_end_matches('`'))
        )
    } else if let Some(list) = block.strip_prefix("- ") {
        let items: Vec<_> = list.split("\n- ").map(inline_html).collect();
        format!("<ul><li>{}</li></ul>\n", items.join("</li><li>"))
    } else {
        format!("<p>{}</p>\n", inline_html(block))
    }
}

/// Escapes text for HTML, and converts Markdown's backticks and asterisks to `<code>`, `<b>` and `<em>`.
fn inline_html(text: &str) -> String {
    let mut html = String::new();
    for (index, part) in escape(text).split('`').enumerate() {
        if index % 2 == 1 {
            append(&mut html, format_args!("<code>{part}</code>"));
        } else {
            html.push_str(&marked_up(&marked_up(part, "**", "b"), "*", "em"));
        }
    }
    html
}

/// Wraps the text between pairs of `mark` in an element. Text with an odd number of marks stays unchanged.
fn marked_up(text: &str, mark: &str, tag: &str) -> String {
    let parts: Vec<&str> = text.split(mark).collect();
    if parts.len().is_multiple_of(2) {
        return text.to_owned();
    }
    let part = |(index, part): (usize, &&str)| {
        if index % 2 == 1 {
            format!("<{tag}>{part}</{tag}>")
        } else {
            (*part).to_owned()
        }
    };
    parts.iter().enumerate().map(part).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_escaped_and_marked_up() {
        assert_eq!(
            inline_html("a < b, `x & y`, *so*"),
            "a &lt; b, <code>x &amp; y</code>, <em>so</em>"
        );
        assert_eq!(inline_html("2 * 3"), "2 * 3");
    }

    #[test]
    fn every_link_of_a_site_leads_to_a_file() {
        let lab = crate::Lab::quiet(Some(4));
        let lesson = crate::find("fixed-point").expect("there is such a lesson");
        let topic = |name| outline::find(name).expect("there is such a topic");
        let report = lesson.run(&lab).expect("it makes its runs");
        let site = Site::new(&[(topic("laws"), None), (topic(lesson.name), Some(report))]);
        let exists = |path: &str| site.files().iter().any(|(name, _)| name == path);
        let mut links = 0;
        for (_, text) in site
            .files()
            .iter()
            .filter(|(_, text)| text.starts_with("<!doctype html>"))
        {
            for attribute in ["href='", "src='"] {
                for rest in text.split(attribute).skip(1) {
                    let target = rest.split('\'').next().unwrap_or_default();
                    assert!(exists(target), "{target} is not there");
                    links += 1;
                }
            }
        }
        assert!(links > 5, "{links} links");
    }
}
