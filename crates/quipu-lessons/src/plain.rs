//! Formats the outline, a topic and Markdown as lines of text, for a terminal or a file.

use quipu_harness::history::Challenge;

use crate::outline::{self, Topic};
use crate::overview::Overview;
use crate::report::{Claim, Extension, Report};
use crate::stats::Rate;
use crate::task::{Exercise, Text, replace_links, split_step};

/// The outline and the challenges, at most `width` columns wide. `is_done` selects the names that get a mark.
pub fn index(
    width: usize,
    bold: &dyn Fn(&str) -> String,
    is_done: &dyn Fn(&str) -> bool,
) -> Vec<String> {
    let longest = outline::topics()
        .map(|topic| topic.name.len())
        .max()
        .unwrap_or(0);
    let row = |name: &str, kind: &str, summary: &str| {
        let mark = if is_done(name) { "done" } else { "" };
        wrapped(
            &format!("{mark:>4}  {name:<longest$}  {kind:<4}  "),
            summary,
            width,
            "",
        )
    };

    let mut lines = Vec::new();
    for part in outline::parts() {
        lines.push(bold(&part.title));
        for topic in &part.topics {
            let kind = if topic.has_task() { "task" } else { "read" };
            lines.extend(row(&topic.name, kind, &topic.summary));
        }
        lines.push(String::new());
    }

    lines.push(bold("Overviews"));
    for page in Overview::ALL {
        lines.extend(row(page.name(), "read", page.summary()));
    }
    lines.push(String::new());

    lines.push(bold("Gossip Glomers challenges"));
    for challenge in Challenge::all() {
        lines.extend(row(&challenge.to_string(), "", challenge.title()));
    }
    lines
}

/// A topic's teaching in Markdown, for a reader without a browser. `quipu` is the command that starts this program.
pub fn teaching(name: &str, quipu: &str) -> String {
    let text = with_commands(&Text::of_topic(name).teaching(), quipu);
    let (prerequisites, rest) = text.split_once("\n\n").unwrap_or_default();
    format!(
        "{prerequisites}\n\n`{quipu} learn --open {name}` plays this topic's example in a live figure.\n\n{rest}"
    )
}

/// Replaces each link to a topic by its label and the command that shows it.
pub fn with_commands(text: &str, quipu: &str) -> String {
    replace_links(text, |label, name| {
        format!("“{label}” (`{quipu} learn {name}`)")
    })
}

/// The lines that follow a topic's teaching: the report of its lesson, and the next step.
///
/// They are wrapped to `width` columns. `bold` is applied to headings. `quipu` is the command that starts this program.
pub fn report(
    topic: &Topic,
    report: &Report,
    width: usize,
    bold: &dyn Fn(&str) -> String,
    quipu: &str,
) -> Vec<String> {
    let mut page = Page {
        lines: Vec::new(),
        width,
        bold,
        quipu,
    };
    page.measurements(report);
    page.next_step(topic, report.extension);
    page.lines
}

/// Markdown as lines, wrapped to `width` columns. Lines of code and of tables keep their length.
pub fn markdown(text: &str, width: usize, bold: &dyn Fn(&str) -> String) -> Vec<String> {
    let mut lines = Vec::new();
    for (index, part) in format!("\n{text}").split("\n```").enumerate() {
        if index % 2 == 1 {
            lines.extend(part.lines().skip(1).map(|line| format!("    {line}")));
            lines.push(String::new());
            continue;
        }

        for block in part
            .split("\n\n")
            .map(str::trim)
            .filter(|block| !block.is_empty())
        {
            if block.starts_with('#') {
                let heading = wrapped("", block.trim_start_matches(['#', ' ']), width, "");
                lines.extend(heading.iter().map(|line| bold(line)));
            } else if block.starts_with('|') {
                lines.extend(block.lines().map(str::to_owned));
            } else {
                for (position, item) in format!("\n{block}").split("\n- ").enumerate() {
                    if !item.is_empty() {
                        let bullet = if position == 0 { "" } else { "- " };
                        lines.extend(item_lines(bullet, &without_emphasis(item), width));
                    }
                }
            }
            lines.push(String::new());
        }
    }
    lines
}

/// Wraps a paragraph or an item of a list. The values that end a step of an example keep a line of their own.
fn item_lines(bullet: &str, item: &str, width: usize) -> Vec<String> {
    let (sentences, values) = split_step(item);
    let mut lines = wrapped(bullet, sentences, width, "");
    if let Some(values) = values {
        lines.extend(wrapped("  ", &format!("({values})"), width, ""));
    }
    lines
}

/// Removes the asterisks outside of code.
fn without_emphasis(text: &str) -> String {
    let mut is_code = false;
    let is_kept = |ch: &char| {
        is_code ^= *ch == '`';
        is_code || *ch != '*'
    };
    text.chars().filter(is_kept).collect()
}

/// Formats a claim that the run does not confirm.
pub fn unconfirmed(claim: &Claim) -> String {
    format!("{NOT_SHOWN}{}", claim.text)
}

const NOT_SHOWN: &str = "NOT SHOWN  ";

/// Wraps `text` to `width` columns. The first line starts with `prefix`, and the others are indented by its length, but
/// by at most half the width. All lines but the last end with `continuation`.
pub(crate) fn wrapped(prefix: &str, text: &str, width: usize, continuation: &str) -> Vec<String> {
    // In a very narrow window, a full indent would leave one word per line.
    let indent = prefix.chars().count().min(width / 2);
    let mut lines = Vec::new();
    let mut line = prefix.to_owned();
    let mut is_empty = true;
    for word in unbreakable_parts(text, width.saturating_sub(indent)) {
        let length = line.chars().count() + 1 + word.chars().count() + continuation.chars().count();
        if !is_empty && length > width {
            lines.push(std::mem::replace(&mut line, " ".repeat(indent)) + continuation);
            is_empty = true;
        }
        if !is_empty {
            line.push(' ');
        }
        line.push_str(&word);
        is_empty = false;
    }
    lines.push(line);
    lines
}

/// Splits a text into words. A percent sign stays with its number, and code stays whole if it fits into `width` columns.
fn unbreakable_parts(text: &str, width: usize) -> Vec<String> {
    let mut parts: Vec<String> = Vec::new();
    let mut is_code = false;
    for word in text.split_whitespace() {
        let fits = |part: &str| part.chars().count() + 1 + word.chars().count() <= width;
        match parts.last_mut() {
            Some(part) if (is_code || word.starts_with('%')) && fits(part) => {
                part.extend([" ", word]);
            }
            _ => parts.push(word.to_owned()),
        }
        is_code ^= word.matches('`').count() % 2 == 1;
    }
    parts
}

/// A report's lines under construction. The other fields are the arguments of [`report`].
struct Page<'a> {
    lines: Vec<String>,
    width: usize,
    bold: &'a dyn Fn(&str) -> String,
    quipu: &'a str,
}

impl Page<'_> {
    fn measurements(&mut self, report: &Report) {
        self.heading("How often it fails");
        self.paragraph(&report.setup);
        self.rates(&report.rates);

        if report.is_confirmed() {
            report.conclusion.iter().for_each(|it| self.paragraph(it));
            return;
        }

        // The conclusion rests on the claims, so it is left out.
        self.paragraph(
            "These runs do not confirm all that the lesson expects. A failure can be too rare for a few seeds, so try \
             more with `--seeds`.",
        );
        for claim in report.unconfirmed() {
            self.lines
                .extend(wrapped(NOT_SHOWN, &claim.text, self.width, ""));
        }
        self.blank_line();
    }

    /// Appends the rates in columns. If those do not fit, each rate's numbers go below its label.
    fn rates(&mut self, rates: &[Rate]) {
        let longest = |length: fn(&Rate) -> usize| rates.iter().map(length).max().unwrap_or(0);
        let label_width = longest(|rate| rate.what.chars().count());
        let hits_width = longest(|rate| rate.hits.to_string().len());
        let numbers = |rate: &Rate| {
            let Rate { hits, trials, .. } = rate;
            format!("{:>5}  ({hits:>hits_width$} of {trials})", rate.percent())
        };

        let rows: Vec<_> = rates
            .iter()
            .map(|rate| format!("  {:label_width$}  {}", rate.what, numbers(rate)))
            .collect();
        if rows.iter().all(|row| row.chars().count() <= self.width) {
            self.lines
                .push(format!("  {:label_width$}  failed tests", ""));
            self.lines.extend(rows);
        } else {
            for rate in rates {
                self.lines.extend(wrapped("  ", &rate.what, self.width, ""));
                self.lines.push(format!("      {}", numbers(rate)));
            }
        }
        self.blank_line();
    }

    fn next_step(&mut self, topic: &Topic, extension: Option<Extension>) {
        self.heading("Next step");
        if let Some(exercise) = Exercise::find(topic.exercise()) {
            let invitation = if topic.has_task() {
                "Repair the broken node yourself".to_owned()
            } else {
                format!("Practise with {}, “{}”", exercise.label(), exercise.title())
            };
            self.paragraph(&format!(
                "{invitation}. `--lang` also takes `go`, `rust` and `js`."
            ));

            let directory = format!("{}-python", exercise.id());
            self.command(&format!("new {} --lang python {directory}", exercise.id()));
            self.command(&format!("check {directory}"));
            self.blank_line();

            if let Some(Extension { task, test_args }) = extension {
                self.paragraph(&format!("Then go further. {task}"));
                self.command(&format!(
                    "test --bin {directory}/runtime/main.py {test_args}"
                ));
                self.blank_line();
            }
        }

        if let Some(next) = topic.next() {
            let title = Text::of_topic(&next.name).title();
            self.paragraph(&format!("The next topic is “{title}”:"));
            self.command(&format!("learn {}", next.name));
        } else {
            self.paragraph("This was the last topic. The Gossip Glomers challenges are next:");
            self.command("new 1 --lang python");
        }
    }

    fn heading(&mut self, text: &str) {
        self.lines.push((self.bold)(text));
        self.blank_line();
    }

    /// Appends wrapped text. Commands in the text get the actual name of this program.
    fn paragraph(&mut self, text: &str) {
        let text = text.replace("`quipu ", &format!("`{} ", self.quipu));
        self.lines.extend(wrapped("", &text, self.width, ""));
        self.blank_line();
    }

    /// Appends `quipu` with these arguments. Wrapped lines end with a backslash, so that the command can still be
    /// copied.
    fn command(&mut self, arguments: &str) {
        let command = format!("{} {arguments}", self.quipu);
        self.lines
            .extend(wrapped("    ", &command, self.width, " \\"));
    }

    fn blank_line(&mut self) {
        self.lines.push(String::new());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_fits_every_width_and_keeps_its_numbers() {
        let topic = outline::find("amnesia").unwrap();
        let rate = Rate::new("a label that is longer than the narrowest terminal", 7, 60);
        let measured = Report::new("The setup.").fails(&rate);
        for width in 40..=80 {
            let lines = report(topic, &measured, width, &str::to_owned, "cargo quipu");
            assert!(lines.iter().all(|line| line.chars().count() <= width));
            assert!(lines.iter().any(|line| line.ends_with("12 %  (7 of 60)")));
        }
    }

    #[test]
    fn an_unconfirmed_claim_replaces_the_conclusion() {
        let topic = outline::find("amnesia").unwrap();
        for hits in [0, 1] {
            let measured = Report::new("The setup.")
                .fails(&Rate::new("the mistake", hits, 1))
                .conclude("It is a mistake.");
            let text = report(topic, &measured, 80, &str::to_owned, "quipu").join("\n");
            assert_eq!(
                text.contains("NOT SHOWN  at least one test fails"),
                hits == 0
            );
            assert_eq!(text.contains("It is a mistake."), hits == 1);
        }
    }

    #[test]
    fn code_and_percentages_are_not_broken() {
        assert_eq!(
            wrapped("", "run `quipu learn` for 25 % more", 17, ""),
            ["run `quipu learn`", "for 25 % more"]
        );
        assert_eq!(
            wrapped("", "or run `quipu learn` 25 %", 16, ""),
            ["or run", "`quipu learn`", "25 %"]
        );
    }

    #[test]
    fn a_long_command_can_still_be_copied() {
        assert_eq!(
            wrapped("    ", "quipu explore --node cas", 20, " \\"),
            ["    quipu explore \\", "    --node cas"]
        );
    }
}
