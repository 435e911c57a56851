//! The lessons as a static web site that works from disk, without scripts or network access.
//!
//! [`Site`] is a list of files by name; the caller writes them.

use std::fmt::Write;

use crate::outline::{self, Topic};
use crate::report::{Extension, Report};
use crate::stats::Rate;
use crate::task::{Exercise, Language, Text, replace_links};

const STYLE: &str = include_str!("site.css");

/// The files of a site: their paths within its directory, and their contents.
#[derive(Clone, Debug, Default)]
pub struct Site {
    files: Vec<(String, String)>,
}

impl Site {
    /// The site of these topics, each with the report of its lesson.
    pub fn new(reports: &[(&Topic, Report)]) -> Self {
        let mut site = Self::default();
        site.add_file("style.css", STYLE.into());
        site.files.extend(starters());

        let included: Vec<&str> = reports
            .iter()
            .map(|(topic, _)| topic.name.as_str())
            .collect();
        for (topic, report) in reports {
            let page = Page::standalone(topic, report, &included);
            site.add_file(&page_path(&topic.name), page.html);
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
    format!("{name}.html")
}

/// Links `label` to a topic's page, if the site includes that topic.
fn link(label: &str, name: &str, included: &[&str]) -> String {
    if included.contains(&name) {
        format!("<a href='{}'>{label}</a>", page_path(name))
    } else {
        label.to_owned()
    }
}

/// The path and the starting code of each exercise, in each language.
fn starters() -> impl Iterator<Item = (String, String)> {
    Exercise::all().flat_map(|exercise| {
        Language::ALL.into_iter().filter_map(move |language| {
            let start = exercise.start(language)?;
            Some((starter_path(&exercise.id(), language), start.to_owned()))
        })
    })
}

fn starter_path(exercise: &str, language: Language) -> String {
    format!("skeletons/{exercise}.{}", language.extension())
}

fn index(included: &[&str]) -> String {
    let mut body = String::from(
        "<header><h1>Lessons on replicated data</h1><p>Each lesson explains a mistake and its fix, and \
         measures how often they fail. All results were measured when the pages were written.</p></header>\n",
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

/// The measurements of a lesson as HTML, to be put into another page.
pub fn measurements(topic: &Topic, report: &Report) -> String {
    let mut page = Page::new(topic);
    page.section(MEASUREMENTS, |page| page.measurements(report));
    if let Some(extension) = report.extension {
        page.section("In your own editor", |page| {
            page.exercise();
            page.extension(extension);
        });
    }
    page.html
}

const MEASUREMENTS: &str = "How often it fails";

/// A lesson's page under construction.
struct Page<'a> {
    topic: &'a Topic,
    html: String,
}

impl<'a> Page<'a> {
    const fn new(topic: &'a Topic) -> Self {
        Self {
            topic,
            html: String::new(),
        }
    }

    /// Builds a complete document, with links to the other `included` topics.
    fn standalone(topic: &'a Topic, report: &Report, included: &[&str]) -> Self {
        let mut page = Self::new(topic);
        let text = Text::of_topic(&topic.name);
        page.append(format_args!(
            "<nav><a href='index.html'>All lessons</a></nav>\n<header><h1>{}</h1></header>\n",
            escape(text.title())
        ));

        let teaching: String = text.teaching().split("\n\n").map(block_html).collect();
        let teaching = replace_links(&teaching, |label, name| link(label, name, included));
        page.section("The problem", |page| page.html.push_str(&teaching));
        page.section(MEASUREMENTS, |page| page.measurements(report));
        page.section("Next step", |page| {
            page.exercise();
            page.starters();
            report.extension.iter().for_each(|it| page.extension(*it));
        });

        page.neighbours(included);
        page.html = document(text.title(), &page.html);
        page
    }

    fn append(&mut self, text: std::fmt::Arguments<'_>) {
        append(&mut self.html, text);
    }

    fn section(&mut self, title: &str, body: impl FnOnce(&mut Self)) {
        self.append(format_args!("<section>\n<h2>{title}</h2>\n"));
        body(self);
        self.html.push_str("</section>\n");
    }

    fn paragraph(&mut self, text: &str) {
        self.append(format_args!("<p>{}</p>\n", inline_html(text)));
    }

    fn measurements(&mut self, report: &Report) {
        self.paragraph(&report.setup);
        report.rates.iter().for_each(|rate| self.rate(rate));

        // The conclusion rests on the claims.
        if report.is_confirmed() {
            report.conclusion.iter().for_each(|it| self.paragraph(it));
        }
        for claim in report.unconfirmed() {
            self.append(format_args!(
                "<p class='unconfirmed'><b>Not shown by these runs:</b> {}.</p>\n",
                inline_html(&claim.text)
            ));
        }
    }

    fn rate(&mut self, rate: &Rate) {
        self.append(format_args!(
            "<div class='rate'><p>{}: <b>{}</b> ({} of {} tests failed)</p>\
             <div class='share'><i style='width:{:.1}%'></i></div></div>\n",
            inline_html(&rate.what),
            rate.percent(),
            rate.hits,
            rate.trials,
            100.0 * rate.share()
        ));
    }

    fn exercise(&mut self) {
        let id = self.topic.exercise();
        self.append(format_args!(
            "<p>These commands write a project in <code>go</code>, <code>rust</code>, <code>python</code> or \
             <code>js</code>, print its task, and check your program:</p>\n\
             <pre><code>quipu new {id} --lang python DIR\nquipu check DIR</code></pre>\n"
        ));
    }

    fn starters(&mut self) {
        let id = self.topic.exercise();
        let links = Language::ALL
            .map(|language| format!("<a href='{}'>{language}</a>", starter_path(id, language)));
        self.append(format_args!("<p>The starter: {}.</p>\n", links.join(", ")));
    }

    fn extension(&mut self, Extension { task, test_args }: Extension) {
        self.paragraph(&format!("Then go further. {task}"));
        self.append(format_args!(
            "<pre><code>quipu test --bin DIR/runtime/main.py {}</code></pre>\n",
            escape(test_args)
        ));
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
        let reports: Vec<_> = outline::topics()
            .map(|topic| (topic, Report::new("")))
            .collect();
        let site = Site::new(&reports);
        let exists = |path: &str| site.files().iter().any(|(name, _)| name == path);
        let mut links = 0;
        for (_, text) in site
            .files()
            .iter()
            .filter(|(_, text)| text.starts_with("<!doctype html>"))
        {
            for rest in text.split("href='").skip(1) {
                let target = rest.split('\'').next().unwrap_or_default();
                assert!(exists(target), "{target} is not there");
                links += 1;
            }
        }
        assert!(links > 5 * reports.len(), "{links} links");
    }
}
