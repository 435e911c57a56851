//! Counts the mistakes of each node and keeps the first few examples.

use std::collections::BTreeMap;

use crate::history::{Mistake, MistakeKind};
use crate::text::printable;

/// Maximum number of examples per node and kind.
const MAX_EXAMPLES: usize = 5;

/// Maximum length of quoted text, in characters.
const QUOTED_CHARS: usize = 300;

/// All mistakes of a run so far.
#[derive(Debug, Default)]
pub(crate) struct MistakeLog {
    entries: BTreeMap<(u16, MistakeKind), Entry>,
}

#[derive(Debug, Default)]
struct Entry {
    count: u64,
    examples: Vec<String>,
}

impl MistakeLog {
    /// Counts a mistake. `example` is called only if its text is kept.
    pub(crate) fn record(
        &mut self,
        node: u16,
        kind: MistakeKind,
        example: impl FnOnce() -> String,
    ) {
        let entry = self.entries.entry((node, kind)).or_default();
        entry.count += 1;
        if entry.examples.len() < MAX_EXAMPLES {
            entry.examples.push(example());
        }
    }

    /// The mistakes, ordered by node and then by kind.
    pub(crate) fn list(&self) -> Vec<Mistake> {
        let mistake = |(&(node, kind), entry): (&(u16, MistakeKind), &Entry)| Mistake {
            node: format!("n{node}"),
            kind,
            count: entry.count,
            examples: entry.examples.clone(),
        };
        self.entries.iter().map(mistake).collect()
    }
}

/// Guesses why a line is not JSON. Returns a remark in parentheses with a leading space, or an empty string.
pub(crate) fn hint(line: &str) -> &'static str {
    let line = line.trim();
    let has = |marks: [&str; 2]| marks.iter().any(|mark| line.contains(mark));
    if has(["'src':", "'dest':"]) {
        " (looks like a Python dict: print json.dumps(...))"
    } else if has(["[object Object]", "dest: '"]) {
        " (looks like a JavaScript object: print JSON.stringify(...))"
    } else if matches!(line, "{" | "[") {
        " (a message must be on one line)"
    } else if line.contains("}{") {
        " (each message must be on its own line)"
    } else {
        ""
    }
}

/// Prepares arbitrary text for use in a sentence: shortens it and escapes control characters.
pub(crate) fn quoted(text: &str) -> String {
    let text = text.trim_end_matches(['\n', '\r']);
    // Stack traces of Go and Java are indented with a tab.
    match text.strip_prefix('\t') {
        Some(indented) => format!("    {}", printable(indented, QUOTED_CHARS)),
        None => printable(text, QUOTED_CHARS),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_mistake_is_counted_and_the_first_examples_are_kept() {
        let mut log = MistakeLog::default();
        for number in 0..100 {
            log.record(1, MistakeKind::Garbage, || format!("line {number}"));
        }
        log.record(0, MistakeKind::Exited, || "exit status: 1".into());
        let list = log.list();
        assert_eq!((&*list[0].node, list[0].count), ("n0", 1));
        assert_eq!((list[1].count, list[1].examples.len()), (100, MAX_EXAMPLES));
        assert_eq!(
            list[1].to_string(),
            "n1 printed a line on stdout that is not a JSON object (100 times): line 0"
        );
    }

    #[test]
    fn quoted_text_is_short_and_harmless() {
        assert_eq!(quoted("a\u{1b}[2Jb\n"), "a\\u{1b}[2Jb");
        assert_eq!(quoted("\tmain.go:29"), "    main.go:29");
        assert_eq!(quoted(&"é".repeat(400)).chars().count(), QUOTED_CHARS + 3);
    }
}
