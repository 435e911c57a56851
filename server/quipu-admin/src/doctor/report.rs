//! The findings of `quipu doctor`, as text and as JSON.

use serde_json::{Map, Value, json};

use super::survey::{SiteStatus, Survey};
use crate::sites::Election;
use crate::units::format_size;

/// The importance of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Severity {
    /// Something is wrong or unsafe.
    Warning,
    /// Something could not be checked.
    Unknown,
    /// Something is worth knowing, and usually needs no action.
    Note,
}

impl Severity {
    const ALL: [Self; 3] = [Self::Warning, Self::Unknown, Self::Note];

    const fn name(self) -> &'static str {
        match self {
            Self::Warning => "warning",
            Self::Unknown => "unknown",
            Self::Note => "note",
        }
    }
}

/// The result of one check.
#[derive(Debug)]
pub(super) struct Finding {
    pub(super) severity: Severity,
    /// The name of the check. Scripts can rely on it.
    pub(super) check: &'static str,
    pub(super) summary: String,
    /// Paragraphs with the consequences and the fix.
    pub(super) details: Vec<String>,
    /// A shell command that removes the cause.
    pub(super) command: Option<String>,
    /// Further fields for JSON.
    pub(super) fields: Map<String, Value>,
}

impl Finding {
    pub(super) fn new(
        severity: Severity,
        check: &'static str,
        summary: String,
        detail: &str,
    ) -> Self {
        let details = if detail.is_empty() {
            Vec::new()
        } else {
            vec![detail.to_owned()]
        };
        Self {
            severity,
            check,
            summary,
            details,
            command: None,
            fields: Map::new(),
        }
    }

    fn json(&self) -> Value {
        let mut object = json!({
            "severity": self.severity.name(),
            "check": self.check,
            "summary": self.summary,
            "details": self.details,
            "command": self.command,
        });
        for (name, value) in &self.fields {
            object[name] = value.clone();
        }
        object
    }

    /// Returns the finding as lines for the terminal.
    fn lines(&self, width: usize, bold: &dyn Fn(&str) -> String) -> Vec<String> {
        let heading = wrapped(
            &format!("{}: {}", self.severity.name(), self.summary),
            "",
            width,
        );
        let mut lines: Vec<_> = heading.iter().map(|line| bold(line)).collect();
        lines.extend(
            self.details
                .iter()
                .flat_map(|detail| wrapped(detail, "  ", width)),
        );
        lines.extend(
            self.command
                .iter()
                .map(|command| format!("      {command}")),
        );
        lines
    }
}

/// The sites of a cluster, and all findings in the order of their severity.
pub struct Report<'a> {
    survey: &'a Survey,
    findings: Vec<Finding>,
}

impl<'a> Report<'a> {
    pub(super) fn new(survey: &'a Survey, mut all: Vec<Finding>) -> Self {
        let mut findings = Vec::new();
        for severity in Severity::ALL {
            findings.extend(all.extract_if(.., |finding| finding.severity == severity));
        }
        Self { survey, findings }
    }

    /// Returns 1 if there is a warning, else 2 if something could not be checked, else 0.
    pub fn exit_code(&self) -> u8 {
        match self.findings.first().map(|finding| finding.severity) {
            Some(Severity::Warning) => 1,
            Some(Severity::Unknown) => 2,
            Some(Severity::Note) | None => 0,
        }
    }

    /// Returns the report for scripts.
    pub fn json(&self) -> Value {
        let answered = self.survey.sites.iter().map(|site| {
            json!({
                "name": site.name(),
                "address": site.address,
                "answered": true,
                "clock": text_of(site.info.clock_status),
                "lag_bytes": self.lag_of(site),
                "races": site.info.total_races.unwrap_or(0),
            })
        });

        let silent = self.survey.unanswered.iter();
        let silent = silent
            .map(|site| json!({ "name": site.name, "address": site.address, "answered": false }));

        json!({
            "ok": self.exit_code() == 0,
            "sites": answered.chain(silent).collect::<Vec<_>>(),
            "elections": self.survey.elections().iter().map(Election::json).collect::<Vec<_>>(),
            "findings": self.findings.iter().map(Finding::json).collect::<Vec<_>>(),
        })
    }

    /// Returns the report for a terminal with `width` columns. `bold` styles the headings.
    pub fn text(&self, width: usize, bold: &dyn Fn(&str) -> String) -> String {
        let mut parts = vec![self.table()];
        let elections = self.survey.elections();
        let lines: Vec<_> = elections
            .iter()
            .map(|election| printable(&election.text()))
            .collect();
        if !lines.is_empty() {
            parts.push(lines.join("\n"));
        }
        parts.extend(
            self.findings
                .iter()
                .map(|finding| finding.lines(width, bold).join("\n")),
        );

        let [warnings, unknown, notes] = Severity::ALL.map(|severity| {
            self.findings
                .iter()
                .filter(|finding| finding.severity == severity)
                .count() as u64
        });
        let gaps = if unknown > 0 {
            ", and not everything could be checked"
        } else {
            ""
        };
        parts.push(format!(
            "{}, {}{gaps}",
            counted(warnings, "warning"),
            counted(notes, "note")
        ));
        parts.join("\n\n")
    }

    /// Returns a table with a row for each site.
    fn table(&self) -> String {
        let mut rows = vec![["site", "address", "clock", "lag", "races"].map(str::to_owned)];
        for site in &self.survey.sites {
            let lag = format_size(self.lag_of(site));
            rows.push(
                [
                    site.name(),
                    &site.address,
                    &text_of(site.info.clock_status),
                    &lag,
                    &text_of(site.info.total_races),
                ]
                .map(printable),
            );
        }
        rows.extend(
            self.survey
                .unanswered
                .iter()
                .map(|site| [&site.name, &site.address, "?", "?", "?"].map(printable)),
        );

        let width = |column: usize| {
            rows.iter()
                .map(|row| row[column].chars().count())
                .max()
                .unwrap_or(0)
        };
        let line = |row: &[String; 5]| {
            let cells = row
                .iter()
                .enumerate()
                .map(|(column, cell)| format!("{cell:0$}", width(column)));
            cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
        };
        rows.iter().map(line).collect::<Vec<_>>().join("\n")
    }

    /// Returns the largest replication lag of a site behind any other, in bytes.
    fn lag_of(&self, site: &SiteStatus) -> u64 {
        let peers = self.survey.sites.iter().flat_map(|it| &it.info.peers);
        peers
            .filter(|peer| peer.name == site.name())
            .map(|peer| peer.lag_bytes)
            .max()
            .unwrap_or(0)
    }
}

/// Returns the text of a value, or an empty one if the site has not reported it.
fn text_of(value: Option<impl ToString>) -> String {
    value.map(|it| it.to_string()).unwrap_or_default()
}

/// Returns a number with a noun in the singular or the plural.
pub(super) fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Escapes control characters, so that a key cannot send commands to the terminal.
fn printable(text: &str) -> String {
    let escaped = |char: char| {
        if char.is_control() {
            char.escape_default().collect()
        } else {
            String::from(char)
        }
    };
    text.chars().map(escaped).collect()
}

/// Breaks a paragraph into indented lines that fit the terminal. Later lines are indented by two more spaces.
fn wrapped(paragraph: &str, indent: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in printable(paragraph).split(' ') {
        match lines.last_mut() {
            Some(line) if line.chars().count() + word.chars().count() < width => {
                line.extend([" ", word]);
            }
            Some(_) => lines.push(format!("{indent}  {word}")),
            None => lines.push(format!("{indent}{word}")),
        }
    }
    lines
}
