//! The lessons as a static web site that works from disk, without scripts or network access.
//!
//! [`Site`] is a list of files by name; the caller writes them. The pictures are the diagrams of the harness, in
//! separate files so that they can be used elsewhere.

use std::collections::BTreeMap;
use std::fmt::Write;

use crate::lesson::{LESSONS, Lesson, Part};
use crate::report::{Block, Report, Story};
use crate::stats::Table;
use crate::task::{Exercise, Language};

const STYLE: &str = include_str!("site.css");

/// The files of a site: their paths within its directory, and their contents.
#[derive(Clone, Debug, Default)]
pub struct Site {
    files: Vec<(String, String)>,
}

impl Site {
    /// The site of these reports.
    pub fn new(reports: &[(&Lesson, Report)]) -> Self {
        let mut site = Self::default();
        site.add_file("style.css", STYLE.into());
        site.files.extend(starters());

        let included: Vec<&Lesson> = reports.iter().map(|(lesson, _)| *lesson).collect();
        for (index, (lesson, report)) in reports.iter().enumerate() {
            let neighbours = (
                index.checked_sub(1).map(|before| included[before]),
                included.get(index + 1).copied(),
            );
            let page = Page::standalone(lesson, report, neighbours);
            site.add_file(&page_path(lesson), page.html);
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

fn page_path(lesson: &Lesson) -> String {
    format!("{:02}-{}.html", lesson.number, lesson.name)
}

/// The starting code of all exercises, by path. Each file appears under the id of its exercise. The Rust and Python
/// ones also appear under the file names of `learn --exercise`.
fn starters() -> BTreeMap<String, String> {
    let by_id = Exercise::all().map(|exercise| (exercise.id(), exercise, &Language::ALL[..]));
    let by_stem = LESSONS.iter().filter_map(|lesson| {
        let languages = &[Language::Rust, Language::Python][..];
        Some((
            lesson.file_stem.to_owned(),
            Exercise::find(lesson.exercise())?,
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

fn index(included: &[&Lesson]) -> String {
    let mut body = String::from(
        "<header><h1>Lessons on replicated data</h1><p>Each lesson runs tests, measures how often they fail, and \
         shows a fix. All results were measured when the pages were written.</p></header>\n",
    );
    for part in Part::ALL {
        append(
            &mut body,
            format_args!("<section><h2>{}</h2>\n<ol class='path'>\n", part.title()),
        );
        for lesson in LESSONS.iter().filter(|lesson| lesson.part == part) {
            let title = escape(lesson.title);
            let name = if included
                .iter()
                .any(|included| included.number == lesson.number)
            {
                format!("<a href='{}'>{title}</a>", page_path(lesson))
            } else {
                title
            };
            append(
                &mut body,
                format_args!(
                    "<li value='{}'><b>{name}</b><span>{}</span></li>\n",
                    lesson.number,
                    escape(lesson.summary)
                ),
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
pub fn sections(lesson: &Lesson, report: &Report) -> String {
    let mut page = Page {
        lesson,
        html: String::new(),
        pictures: Vec::new(),
        is_embedded: true,
    };
    page.sections(report);
    page.html
}

/// A lesson's page under construction.
struct Page<'a> {
    lesson: &'a Lesson,
    html: String,
    pictures: Vec<(String, String)>,
    /// True if it becomes part of another page and has no files of its own.
    is_embedded: bool,
}

impl<'a> Page<'a> {
    /// Builds a complete document, with links to the previous and the next lesson.
    fn standalone(
        lesson: &'a Lesson,
        report: &Report,
        neighbours: (Option<&Lesson>, Option<&Lesson>),
    ) -> Self {
        let mut page = Self {
            lesson,
            html: String::new(),
            pictures: Vec::new(),
            is_embedded: false,
        };
        let kicker = format!("{} · lesson {}", lesson.part.title(), lesson.number);
        page.append(format_args!(
            "<nav><a href='index.html'>All lessons</a></nav>\n<header><p class='kicker'>{}</p><h1>{}</h1></header>\n",
            escape(&kicker),
            escape(lesson.title)
        ));
        page.sections(report);
        page.neighbours(neighbours);
        page.html = document(&format!("{}. {}", lesson.number, lesson.title), &page.html);
        page
    }

    fn sections(&mut self, report: &Report) {
        self.section("The problem", |page| page.paragraphs(&report.problem));
        self.section("The failure", |page| page.blocks(&report.failure));
        self.section("The idea", |page| page.paragraphs(&report.idea));
        self.section("The fix", |page| page.blocks(&report.fix));
        self.section("Exercise", |page| page.exercise(report));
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
                self.lesson.name,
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

    fn exercise(&mut self, report: &Report) {
        let id = self.lesson.exercise();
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
        if let Some(extension) = &report.extension {
            self.append(format_args!(
                "<p>Then go further. {}</p>\n<pre><code>quipu test --bin DIR/runtime/main.py {}</code></pre>\n",
                inline_html(&extension.task),
                escape(extension.test_args)
            ));
        }
    }

    fn neighbours(&mut self, (before, after): (Option<&Lesson>, Option<&Lesson>)) {
        self.html.push_str("<nav class='neighbours'>");
        for (lesson, class) in [(before, "before"), (after, "after")] {
            if let Some(lesson) = lesson {
                self.append(format_args!(
                    "<a class='{class}' href='{}'>{}. {}</a>",
                    page_path(lesson),
                    lesson.number,
                    escape(lesson.title)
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

/// Escapes text for HTML, and converts Markdown's backticks and asterisks to `<code>` and `<em>`.
fn inline_html(text: &str) -> String {
    let mut html = String::new();
    for (index, part) in escape(text).split('`').enumerate() {
        if index % 2 == 1 {
            append(&mut html, format_args!("<code>{part}</code>"));
        } else {
            html.push_str(&emphasised(part));
        }
    }
    html
}

/// Wraps the text between pairs of asterisks in `<em>`. Text with an odd number of asterisks stays unchanged.
fn emphasised(text: &str) -> String {
    let parts: Vec<&str> = text.split('*').collect();
    if parts.len().is_multiple_of(2) {
        return text.to_owned();
    }
    let part = |(index, part): (usize, &&str)| {
        if index % 2 == 1 {
            format!("<em>{part}</em>")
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
        let site = Site::new(&[(lesson, lesson.run(&lab).expect("it makes its runs"))]);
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
