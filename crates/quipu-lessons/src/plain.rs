//! Formats the outline, a topic and Markdown as lines of text, for a terminal or a file.

use quipu_harness::history::Challenge;

use crate::outline::{self, Topic};
use crate::report::{Block, Claim, Extension, Report, Story};
use crate::stats::Table;
use crate::task::{Exercise, Text, replace_links};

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

    lines.push(bold("Gossip Glomers"));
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

/// The lines that follow a topic's teaching: its lesson's report, if it has one, and its exercise.
///
/// They are wrapped to `width` columns. Words, headings, table cells, the numbers of a rate and lines of code are never
/// broken, and may be longer. `bold` is applied to headings. `quipu` is the command that starts this program.
pub fn report(
    topic: &Topic,
    report: Option<&Report>,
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

    let Some(report) = report else {
        page.exercise(topic, None);
        return page.lines;
    };

    page.heading("The failure");
    if let Some(setup) = &report.setup {
        page.paragraph(setup);
    }
    page.blocks(&report.failure);
    page.heading("The fix");
    page.blocks(&report.fix);
    page.exercise(topic, report.extension.as_ref());

    page.heading("Interview questions");
    for question in &report.questions {
        page.paragraph(&format!("Q: {}", question.ask));
        page.paragraph(&format!("A: {}", question.answer));
    }

    page.heading("Checked claims");
    report
        .claims
        .iter()
        .for_each(|one| page.push_wrapped(if one.holds { SHOWN } else { NOT_SHOWN }, &one.text));
    page.lines
}

/// Markdown as lines, wrapped to `width` columns. Headings and lines of code and of tables keep their length.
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
                lines.push(bold(block.trim_start_matches(['#', ' '])));
            } else if block.starts_with('|') {
                lines.extend(block.lines().map(str::to_owned));
            } else {
                for (position, item) in format!("\n{block}").split("\n- ").enumerate() {
                    if !item.is_empty() {
                        let bullet = if position == 0 { "" } else { "- " };
                        lines.extend(wrapped(bullet, &without_emphasis(item), width, ""));
                    }
                }
            }
            lines.push(String::new());
        }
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

/// Formats a claim, after a label that says whether the run confirms it.
pub fn claim(claim: &Claim) -> String {
    format!(
        "{}{}",
        if claim.holds { SHOWN } else { NOT_SHOWN },
        claim.text
    )
    .trim_start()
    .to_owned()
}

const SHOWN: &str = "  shown      ";
const NOT_SHOWN: &str = "  NOT SHOWN  ";

/// Wraps `text` to `width` columns. The first line starts with `prefix`, and the others are indented by its length, but
/// by at most half the width. All lines but the last end with `continuation`.
pub(crate) fn wrapped(prefix: &str, text: &str, width: usize, continuation: &str) -> Vec<String> {
    // In a very narrow window, a full indent would leave one word per line.
    let indent = prefix.chars().count().min(width / 2);
    let mut lines = Vec::new();
    let mut line = prefix.to_owned();
    let mut is_empty = true;
    for word in text.split_whitespace() {
        let length = line.chars().count() + 1 + word.chars().count() + continuation.chars().count();
        if !is_empty && length > width {
            lines.push(std::mem::replace(&mut line, " ".repeat(indent)) + continuation);
            is_empty = true;
        }
        if !is_empty {
            line.push(' ');
        }
        line.push_str(word);
        is_empty = false;
    }
    lines.push(line);
    lines
}

/// Returns the length in bytes of a story line's prefix: its number, and its time if it has one.
fn prefix_len(line: &str) -> usize {
    let digits = |text: &str| {
        let text = text.trim_start();
        text.len()
            - text
                .trim_start_matches(|ch: char| ch.is_ascii_digit() || ch == '.')
                .len()
    };
    let blanks = |text: &str| text.len() - text.trim_start().len();

    let mut end = blanks(line) + digits(line);
    if end > blanks(line) {
        let time = &line[end..];
        let time_end = blanks(time) + digits(time);
        if time[time_end..].starts_with(" ms ") {
            end += time_end + " ms ".len();
        }
    }
    end + blanks(&line[end..])
}

/// A report's lines under construction. The other fields are the arguments of [`report`].
struct Page<'a> {
    lines: Vec<String>,
    width: usize,
    bold: &'a dyn Fn(&str) -> String,
    quipu: &'a str,
}

impl Page<'_> {
    fn line(&mut self, text: &str) {
        self.lines.push(text.to_owned());
    }

    fn heading(&mut self, text: &str) {
        self.lines.push((self.bold)(text));
        self.line("");
    }

    /// Appends wrapped text after `prefix`. Commands in the text get the actual name of this program.
    fn push_wrapped(&mut self, prefix: &str, text: &str) {
        let text = text.replace("`quipu ", &format!("`{} ", self.quipu));
        self.lines.extend(wrapped(prefix, &text, self.width, ""));
    }

    fn paragraph(&mut self, text: &str) {
        self.push_wrapped("", text);
        self.line("");
    }

    /// Appends `quipu` with these arguments. Wrapped lines end with a backslash, so that the command can still be
    /// copied.
    fn command(&mut self, arguments: &str) {
        let lines = wrapped(
            "    ",
            &format!("{} {arguments}", self.quipu),
            self.width,
            " \\",
        );
        self.lines.extend(lines);
    }

    fn exercise(&mut self, topic: &Topic, extension: Option<&Extension>) {
        self.heading("Exercise");
        if let Some(exercise) = Exercise::find(topic.exercise()) {
            let (label, title) = (exercise.label(), exercise.title());
            self.paragraph(&format!(
                "Solve {label} ({title}), with `--lang go`, `rust`, `python` or `js`:"
            ));
            self.command(&format!("new {} --lang python DIR", exercise.id()));
            self.command("check DIR");
            self.line("");
        }
        if let Some(extension) = extension {
            self.paragraph(&format!("Then go further. {}", extension.task));
            self.command(&format!(
                "test --bin DIR/runtime/main.py {}",
                extension.test_args
            ));
            self.line("");
        }
    }

    fn blocks(&mut self, blocks: &[Block]) {
        for block in blocks {
            match block {
                Block::Text(text) => self.paragraph(text),
                Block::Rate(rate) => {
                    let line = format!("  {rate}");
                    if line.chars().count() <= self.width {
                        self.line(&line);
                    } else {
                        self.push_wrapped("  ", &format!("{}:", rate.what));
                        self.line(&format!("      {}", rate.stats()));
                    }
                    self.line("");
                }
                Block::Table(table) => self.table(table),
                Block::Story(story) => self.story(story),
                Block::Command(command) => {
                    self.command(command.strip_prefix("quipu ").unwrap_or(command));
                    self.line("");
                }
                Block::Code(code) => {
                    code.lines()
                        .for_each(|line| self.line(&format!("    {line}")));
                    self.line("");
                }
            }
        }
    }

    /// Appends a table. A table that is too wide is written row by row, with one cell per line.
    fn table(&mut self, table: &Table) {
        let widths: Vec<usize> = (0..table.head.len())
            .map(|column| {
                let cells = table
                    .rows
                    .iter()
                    .chain([&table.head])
                    .map(|row| row[column].chars().count());
                cells.max().unwrap_or(0)
            })
            .collect();

        if widths.iter().map(|width| width + 2).sum::<usize>() <= self.width {
            for row in std::iter::once(&table.head).chain(&table.rows) {
                let cells = row
                    .iter()
                    .zip(&widths)
                    .map(|(cell, width)| format!("{cell:<width$}"));
                let line = cells.collect::<Vec<_>>().join("  ");
                self.line(&format!("  {}", line.trim_end()));
            }
        } else {
            let longest = table.head[1..]
                .iter()
                .map(|name| name.chars().count())
                .max()
                .unwrap_or(0);
            for row in &table.rows {
                self.line(&format!("  {}", row[0]));
                for (name, cell) in table.head.iter().zip(row).skip(1) {
                    let line = format!("      {name:<longest$}  {cell}");
                    if line.chars().count() <= self.width {
                        self.line(&line);
                    } else {
                        self.line(&format!("      {name}"));
                        self.line(&format!("        {cell}"));
                    }
                }
            }
        }
        self.line("");
    }

    fn story(&mut self, story: &Story) {
        for line in wrapped("  ", &story.title, self.width, "") {
            let bold = (self.bold)(line.trim_start());
            self.line(&format!("  {bold}"));
        }
        for line in &story.lines {
            let (prefix, text) = line.split_at(prefix_len(line));
            self.push_wrapped(&format!("  {prefix}"), text);
        }
        self.line("");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrapped_story_line_is_indented_past_its_prefix() {
        let line = "  3.     12.345 ms  n0 asks seq-kv: read total; the answer is 5";
        let (prefix, text) = line.split_at(prefix_len(line));
        let wrapped = wrapped(prefix, text, 50, "");
        assert_eq!(
            wrapped,
            [
                "  3.     12.345 ms  n0 asks seq-kv: read total;",
                "                    the answer is 5"
            ]
        );
        assert_eq!(
            ["Result: it is wrong.", "  1. c0 asks n0"].map(prefix_len),
            [0, 5]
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
