//! The text of a task, as the terminal shows it.
//!
//! A `text.md` has a title, the problem, and sections under `##` headings.
//! - A paragraph that starts with `(browser)` or `(terminal)` is shown only there.
//! - Each item of the section `Hints` is a hint. Its sub-items `js:`, `python:`, `go:` and `rust:` continue it in one
//!   language.

use super::Language;

/// The text of a task or a challenge, in Markdown.
#[derive(Clone, Copy, Debug)]
pub struct Text(pub(super) &'static str);

impl Text {
    /// The title.
    pub fn title(self) -> &'static str {
        self.0
            .lines()
            .next()
            .and_then(|line| line.strip_prefix("# "))
            .unwrap_or_default()
    }

    /// The paragraphs before the first section.
    pub fn problem(self) -> String {
        let head = self.0.split("\n## ").next().unwrap_or_default();
        for_terminal(head.split_once('\n').map_or("", |(_, body)| body))
    }

    /// Returns the section under a heading, such as `Task` or `Solution`.
    pub fn section(self, heading: &str) -> Option<String> {
        let mut sections = self
            .0
            .split("\n## ")
            .skip(1)
            .filter_map(|section| section.split_once('\n'));
        sections
            .find(|(found, _)| found.trim() == heading)
            .map(|(_, body)| for_terminal(body))
    }

    /// Returns the hints for one language, each in one line.
    pub fn hints(self, language: Language) -> Vec<String> {
        let list = format!("\n{}", self.section("Hints").unwrap_or_default());
        list.split("\n- ")
            .filter_map(|item| hint(item, language))
            .collect()
    }
}

/// Drops the paragraphs for the browser, and removes the marker from those for the terminal.
fn for_terminal(text: &str) -> String {
    let paragraphs = text
        .trim()
        .split("\n\n")
        .filter(|paragraph| !paragraph.starts_with("(browser) "));
    let paragraphs =
        paragraphs.map(|paragraph| paragraph.strip_prefix("(terminal) ").unwrap_or(paragraph));
    paragraphs.collect::<Vec<_>>().join("\n\n")
}

/// Joins a hint's common text and its continuation for `language`. `None` if it is empty or only for the browser.
fn hint(item: &str, language: Language) -> Option<String> {
    let mut parts = item.split("\n  - ");
    let common = parts
        .next()
        .filter(|common| !common.starts_with("(browser) "))?;
    let common = common.strip_prefix("(terminal) ").unwrap_or(common);
    let own = parts.find_map(|variant| variant.strip_prefix(language.name())?.strip_prefix(':'));

    let words: Vec<_> = common
        .split_whitespace()
        .chain(own.unwrap_or_default().split_whitespace())
        .collect();
    (!words.is_empty()).then(|| words.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: Text = Text(
        "# Title\n\nBoth.\n\n(browser) Click.\n\n(terminal) Type.\n\n## Task\nFix it.\n\n## Hints\n- First,\n  wrapped.\n\
         - Second:\n  - go: in Go,\n    wrapped.\n  - js: in JavaScript.\n\n## Solution\nDone.\n",
    );

    #[test]
    fn a_text_has_a_title_a_problem_and_sections() {
        assert_eq!(
            (TEXT.title(), TEXT.problem().as_str()),
            ("Title", "Both.\n\nType.")
        );
        assert_eq!(TEXT.section("Task").as_deref(), Some("Fix it."));
        assert_eq!(TEXT.section("Limits"), None);
    }

    #[test]
    fn a_hint_continues_in_the_learners_language_only() {
        assert_eq!(
            TEXT.hints(Language::Go),
            ["First, wrapped.", "Second: in Go, wrapped."]
        );
        assert_eq!(
            TEXT.hints(Language::JavaScript)[1],
            "Second: in JavaScript."
        );
        assert_eq!(TEXT.hints(Language::Rust)[1], "Second:");
    }
}
