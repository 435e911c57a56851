//! The report as Markdown, with pictures and series in files beside it.

use std::fmt::Write as _;

use super::Report;
use crate::sweep::Section;

/// The report as Markdown. Without `has_files`, it has no pictures and no links to files.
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
    if has_files {
        for picture in &section.pictures {
            let _ = writeln!(text, "![{}](svg/{}.svg)\n", picture.caption, picture.name);
            let _ = writeln!(text, "*{}*\n", picture.caption);
        }
    }

    for table in section
        .tables
        .iter()
        .filter(|table| table.shown || has_files)
    {
        let name = table.name;
        let link = if has_files {
            format!(" [csv/{name}.csv](csv/{name}.csv)")
        } else {
            String::new()
        };
        let _ = writeln!(text, "{}{link}\n", table.caption);
        if table.shown {
            let _ = writeln!(text, "{}", table.to_markdown());
        }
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
