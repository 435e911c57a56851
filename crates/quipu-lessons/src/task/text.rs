//! The text of a topic or a challenge, as the terminal shows it.
//!
//! A `text.md` has a title, the problem, and sections under `##` headings.
//! - A paragraph that starts with `(browser)` or `(terminal)` is shown only there.
//! - A link leads to the `text.md` of another topic.
//! - A step of an example may end with a line of values in parentheses. Those that only select an event of the figure
//!   are left out.
//! - Each item of the section `Hints` is a hint. Its sub-items `js:`, `python:`, `go:` and `rust:` continue it in one
//!   language.

use super::{Language, files};

const LINK_END: &str = "/text.md)";

/// The words of a step's values that select an event of the figure.
const FIGURE_CUES: [&str; 3] = [" hears from ", " misses a message from ", " gets a request"];

/// The text of a topic or a challenge, in Markdown.
#[derive(Clone, Copy, Debug)]
pub struct Text(pub(super) &'static str);

impl Text {
    /// Returns the text of a topic. It is empty if there is no such topic.
    pub fn of_topic(name: &str) -> Self {
        Self(files::text(&format!("topics/{name}/text.md")).unwrap_or_default())
    }

    /// The title.
    pub fn title(self) -> &'static str {
        self.0
            .lines()
            .next()
            .and_then(|line| line.strip_prefix("# "))
            .unwrap_or_default()
    }

    /// Returns everything between the title and the task: the prerequisites, the problem, and the sections that
    /// explain the idea. Each heading is a paragraph of its own.
    pub fn teaching(self) -> String {
        let head = self.0.split("\n## Task\n").next().unwrap_or_default();
        let mut spaced = String::new();
        for line in head.lines().skip(1) {
            spaced.push_str(&without_figure_cues(line));
            spaced.push_str(if line.starts_with("## ") {
                "\n\n"
            } else {
                "\n"
            });
        }
        for_terminal(&spaced)
    }

    /// Returns the problem with its example: the teaching between the prerequisites and the first heading.
    pub fn problem(self) -> String {
        let teaching = self.teaching();
        let head = teaching.split("\n## ").next().unwrap_or_default();
        let (_prerequisites, problem) = head.split_once("\n\n").unwrap_or_default();
        problem.trim().to_owned()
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

/// Replaces each link to a topic by the result of `replace`, which gets the link's label and the topic's name.
pub fn replace_links(text: &str, mut replace: impl FnMut(&str, &str) -> String) -> String {
    let replace_at_end = |piece: &str| {
        let replaced = piece.strip_suffix(LINK_END).and_then(|rest| {
            let (before, link) = rest.rsplit_once('[')?;
            let (label, path) = link.split_once("](")?;
            Some(before.to_owned() + &replace(label, path.rsplit('/').next()?))
        });
        replaced.unwrap_or_else(|| piece.to_owned())
    };
    text.split_inclusive(LINK_END).map(replace_at_end).collect()
}

/// Splits a step of an example into its sentences, and its values without their parentheses.
pub(crate) fn split_step(step: &str) -> (&str, Option<&str>) {
    let parts = step
        .strip_suffix(')')
        .and_then(|rest| rest.rsplit_once("\n  ("));
    parts.map_or((step, None), |(sentences, values)| {
        (sentences, Some(values))
    })
}

/// Removes the cues for the figure from a line of values. Other lines stay as they are.
fn without_figure_cues(line: &str) -> String {
    let Some(values) = line.strip_prefix("  (").and_then(|it| it.strip_suffix(')')) else {
        return line.to_owned();
    };

    let is_cue = |value: &&str| FIGURE_CUES.iter().any(|cue| value.contains(cue));
    let kept: Vec<_> = values.split("; ").filter(|value| !is_cue(value)).collect();
    format!("  ({})", kept.join("; "))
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
            (TEXT.title(), TEXT.teaching().as_str()),
            ("Title", "Both.\n\nType.")
        );
        assert_eq!(TEXT.section("Task").as_deref(), Some("Fix it."));
        assert_eq!(TEXT.section("Limits"), None);
    }

    #[test]
    fn a_step_keeps_its_values_and_loses_its_cues_for_the_figure() {
        let text = Text("# Title\n\n- **1 ms:** A merge.\n  (n0 hears from n1; all show `2`)\n");
        assert_eq!(
            split_step(&text.teaching()),
            ("- **1 ms:** A merge.", Some("all show `2`"))
        );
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
