//! The story of a short run, cut to fit a screen or two.

use crate::cause::story::{lines, narrate};
use crate::check::Checked;
use crate::history::Run;

/// The number of lines that remain at the start of a long story, where its updates and faults are.
const FIRST_LINES: usize = 45;
/// The number of lines that remain at its end, with the final reads and the verdict.
const LAST_LINES: usize = 15;

/// Returns the numbered steps of a run and its verdict, without the middle of a long run.
pub fn abridged_story(run: &Run, checked: &Checked) -> Vec<String> {
    let mut lines = lines(&narrate(run, checked));
    let middle = FIRST_LINES..lines.len().saturating_sub(LAST_LINES);
    if middle.len() > 1 {
        let gap = format!("     ... {} more steps ...", middle.len());
        lines.splice(middle, [gap]);
    }
    lines
}
