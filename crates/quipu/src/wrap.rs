//! Breaks long lines at words, and keeps commands in a form that can be copied.

/// The programs whose commands end a line of output without backticks.
const PROGRAMS: [&str; 3] = ["quipu", "cargo", "chmod"];

/// Wraps each line of a text to `width` columns. A line continues below the end of its label.
///
/// Commands, code in backticks, paths and the rows of tables stay whole, so they may be wider.
pub(crate) fn sentences(text: &str, width: usize) -> String {
    let lines: Vec<_> = text.split('\n').map(|line| sentence(line, width)).collect();
    lines.join("\n")
}

fn sentence(line: &str, width: usize) -> String {
    // Two spaces end a label, such as the name of a field or the time of a step.
    let gaps = line.rmatch_indices("  ").map(|(start, _)| start + 2);
    let label_end = gaps
        .max()
        .unwrap_or(if line.starts_with("- ") { 2 } else { 0 });
    let (label, body) = line.split_at(label_end);
    if columns(line) <= width || columns(label) > width * 2 / 3 {
        return line.to_owned();
    }

    let mut words = split(body, &['`']);
    let command = words.iter().position(|word| PROGRAMS.contains(word));
    let command = command.map(|start| words.split_off(start).join(" "));
    words.extend(command.as_deref());
    fill(label, &words, &" ".repeat(columns(label)), width).join("\n")
}

/// Wraps an indented shell command with backslashes, or a comment with further `#`.
pub(crate) fn shell_line(line: &str, width: usize) -> String {
    if columns(line) <= width {
        return line.to_owned();
    }
    if let Some(comment) = line.strip_prefix("  # ") {
        return fill("  # ", &split(comment, &[]), "  # ", width).join("\n");
    }

    // A flag stays beside its value.
    let words = split(line.trim_start(), &['\'', '"']);
    let groups = words.chunk_by(|word, next| word.starts_with('-') && !next.starts_with('-'));
    let groups: Vec<_> = groups.map(|group| group.join(" ")).collect();
    fill("  ", &groups, "    ", width.saturating_sub(2)).join(" \\\n")
}

/// The width of a text, without its colour codes.
pub(crate) fn columns(text: &str) -> usize {
    let mut parts = text.split('\u{1b}');
    let first = parts.next();
    let others = parts.map(|part| part.split_once('m').map_or(part, |(_, visible)| visible));
    first.into_iter().chain(others).flat_map(str::chars).count()
}

/// Splits a text at the spaces outside of `quotes`.
fn split<'a>(text: &'a str, quotes: &[char]) -> Vec<&'a str> {
    let mut open = None;
    let is_boundary = |character| {
        if open == Some(character) {
            open = None;
        } else if open.is_none() && quotes.contains(&character) {
            open = Some(character);
        }
        character == ' ' && open.is_none()
    };
    text.split(is_boundary).collect()
}

/// Fills lines with words. The first line begins with `label`, and the others with `indent`.
fn fill(label: &str, words: &[impl AsRef<str>], indent: &str, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in words.iter().map(AsRef::as_ref) {
        match lines.last_mut() {
            None => lines.push(format!("{label}{word}")),
            Some(line) if columns(line) + 1 + columns(word) <= width => line.extend([" ", word]),
            Some(_) => lines.push(format!("{indent}{word}")),
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sentence_continues_below_its_label_and_a_command_stays_whole() {
        for (line, expected) in [
            (
                "cause   one add was lost twice",
                "cause   one add was\n        lost twice",
            ),
            (
                "again  cargo quipu test --seed 1",
                "again  cargo quipu test --seed 1",
            ),
            (
                "Start it with `quipu new 4` now",
                "Start it with\n`quipu new 4` now",
            ),
            (
                "\u{1b}[1mChallenge 4 passed.\u{1b}[0m",
                "\u{1b}[1mChallenge 4 passed.\u{1b}[0m",
            ),
        ] {
            assert_eq!(sentences(line, 20), expected);
        }
    }

    #[test]
    fn a_command_is_not_broken_inside_quotes() {
        assert_eq!(
            shell_line("  quipu test --start 'a b' --json", 22),
            "  quipu test \\\n    --start 'a b' \\\n    --json"
        );
    }

    #[test]
    fn wrapping_changes_only_white_space() {
        let pieces = [
            " ", "  ", "\n", "é", "word", "`", "- ", "quipu", "\u{1b}", "m",
        ];
        for seed in 0..2000 {
            let mut rng = fastrand::Rng::with_seed(seed);
            let text: String = (0..30).map(|_| pieces[rng.usize(..pieces.len())]).collect();
            let wrapped = sentences(&text, rng.usize(..40));
            assert!(
                wrapped.split_whitespace().eq(text.split_whitespace()),
                "seed {seed}"
            );
        }
    }
}
