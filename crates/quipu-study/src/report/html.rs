//! The report as a single page without scripts, fonts or other files.
//!
//! The conclusions come first. Each section of measurements is collapsed, and so is each of its tables. A table that
//! is not `shown` has only its caption and a link to its CSV file.

use std::fmt::Write as _;

use super::Report;
use crate::plot::Picture;
use crate::sweep::Section;
use crate::table::{Table, escaped, inline_html};

/// The pictures that are also shown below the *answer*, which is the first section of the conclusions.
const HEADLINE_PICTURES: [&str; 2] = ["latency", "goodput-hot-key"];

/// The report as an HTML page.
pub(super) fn page(report: &Report) -> String {
    let mut html = format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n<meta name=\"viewport\" \
         content=\"width=device-width,initial-scale=1\">\n<title>{title}</title>\n<style>\n{style}</style>\n</head>\n\
         <body>\n<header><svg viewBox=\"0 0 34 32\" aria-hidden=\"true\">\
         <path d=\"M0 3H34M5 3V31M11 3V31M17 3V31M23 3V31M29 3V31\"/></svg>Quipu</header>\n<main>\n<h1>{title}</h1>\n",
        title = escaped(super::TITLE),
        style = include_str!("page.css")
    );

    for (index, section) in report.conclusions.iter().enumerate() {
        let is_answer = index == 0;
        let _ = writeln!(html, "<section id=\"{}\">", section.id);
        if !is_answer {
            let _ = writeln!(html, "<h2>{}</h2>", escaped(section.title));
        }
        add_paragraphs(&mut html, &section.text);
        for table in section.tables.iter().filter_map(Table::abridged) {
            let _ = writeln!(
                html,
                "{}<p class=\"caption\">{}</p>",
                table.to_html(),
                caption(&table)
            );
        }

        if is_answer {
            let pictures = report
                .measurements
                .iter()
                .flat_map(|section| &section.pictures);
            add_pictures(
                &mut html,
                &mut pictures.filter(|picture| HEADLINE_PICTURES.contains(&picture.name)),
            );
        }
        html.push_str("</section>\n");
    }

    let _ = writeln!(html, "<h2>{}</h2>", super::MEASUREMENTS);
    add_paragraphs(&mut html, &report.method);
    for section in &report.measurements {
        add_folded(&mut html, section);
    }
    html.push_str("</main>\n</body>\n</html>\n");
    html
}

/// Appends a collapsed section. Its id is inside the `<details>`, so that a browser expands it when a link points
/// there.
fn add_folded(html: &mut String, section: &Section) {
    let title = escaped(section.title);
    let id = section.id;
    let _ = writeln!(
        html,
        "<details class=\"topic\"><summary>{title}</summary><div id=\"{id}\">"
    );
    add_paragraphs(html, &section.text);
    if !section.pictures.is_empty() {
        add_pictures(html, &mut section.pictures.iter());
    }

    for table in &section.tables {
        if table.shown {
            let summary = inline_html(&table.caption);
            let rows = table.to_html();
            let link = link(table);
            let _ = writeln!(
                html,
                "<details class=\"data\"><summary class=\"caption\">{summary}</summary>{rows}\
                 <p class=\"caption\">{link}</p></details>"
            );
        } else {
            let _ = writeln!(html, "<p class=\"caption\">{}</p>", caption(table));
        }
    }
    html.push_str("</div></details>\n");
}

fn add_paragraphs(html: &mut String, paragraphs: &[String]) {
    for paragraph in paragraphs {
        let _ = writeln!(html, "<p>{}</p>", inline_html(paragraph));
    }
}

fn add_pictures(html: &mut String, pictures: &mut dyn Iterator<Item = &Picture>) {
    html.push_str("<div class=\"figures\">\n");
    for Picture { svg, caption, .. } in pictures {
        let _ = writeln!(
            html,
            "<figure>\n{svg}<figcaption>{}</figcaption>\n</figure>",
            inline_html(caption)
        );
    }
    html.push_str("</div>\n");
}

fn caption(table: &Table) -> String {
    format!("{} {}", inline_html(&table.caption), link(table))
}

fn link(table: &Table) -> String {
    format!(
        "<a href=\"csv/{name}.csv\">{name}.csv</a>",
        name = table.name
    )
}
