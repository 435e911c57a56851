//! The report as Markdown, with its pictures as SVG files and its tables as CSV files beside it.

use std::fmt::Write as _;

use super::Report;
use crate::sweep::Section;
use crate::table::{Table, TablePart};

/// The report as Markdown. With `has_files`, it has pictures, excerpts of the long tables, and links to the files.
/// Without, it has no pictures, and the tables that are `shown` in full.
pub(super) fn page(report: &Report, has_files: bool) -> String {
    let mut text = format!("# {}\n\n", super::TITLE);
    for section in &report.conclusions {
        add_section(&mut text, section, has_files);
    }

    let _ = writeln!(
        text,
        "## {}\n\n{}\n",
        super::MEASUREMENTS,
        report.method.join("\n\n")
    );

    for section in &report.measurements {
        let _ = writeln!(text, "- [{}](#{})", section.title, anchor(section.title));
    }
    text.push('\n');
    for section in &report.measurements {
        add_section(&mut text, section, has_files);
    }
    format!("{}\n", text.trim_end())
}

fn add_section(text: &mut String, section: &Section, has_files: bool) {
    let _ = writeln!(
        text,
        "## {}\n\n{}\n",
        section.title,
        section.text.join("\n\n")
    );
    if !has_files {
        for table in section.tables.iter().filter(|table| table.shown) {
            let _ = writeln!(text, "{}\n\n{}", table.caption, table.to_markdown());
        }
        return;
    }

    for picture in &section.pictures {
        let _ = writeln!(text, "![{}](svg/{}.svg)\n", picture.title, picture.name);
        let _ = writeln!(text, "*{}*\n", picture.caption);
    }
    for table in &section.tables {
        add_abridged_table(text, table);
    }
}

/// Appends a table's caption, the link to its file, and the part of it that the report's `README.md` shows.
fn add_abridged_table(text: &mut String, table: &Table) {
    let Table { name, caption, .. } = table;
    let label = match table.readme_part {
        TablePart::Excerpt { .. } => "Excerpt of ",
        TablePart::All | TablePart::Link => "",
    };
    let _ = writeln!(text, "{caption} {label}[{name}.csv](csv/{name}.csv)\n");
    if let Some(part) = table.abridged() {
        let _ = writeln!(text, "{}", part.to_markdown());
    }
}

/// The anchor that GitHub gives to a heading.
fn anchor(title: &str) -> String {
    let kept = title
        .chars()
        .filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-'));
    kept.map(|c| {
        if c == ' ' {
            '-'
        } else {
            c.to_ascii_lowercase()
        }
    })
    .collect()
}
