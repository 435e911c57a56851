//! Prints a short run of a challenge step by step.

use quipu_harness::report::abridged_story;

use crate::commands::test::CompletedTest;
use crate::terminal::print_line;
use crate::test_flags::shell_command;

/// Prints the steps of a run, and the command that shows it again.
pub(super) fn print(tested: &CompletedTest) {
    let lines = abridged_story(&tested.run, &tested.checked);
    lines.into_iter().for_each(print_line);
    print_line(format!("replay       {}", replay_command(tested)));
}

/// The command that repeats a run. For a run in real time, it prints the saved results.
pub(super) fn replay_command(tested: &CompletedTest) -> String {
    let path = tested.dir.path().display().to_string();
    shell_command(&["quipu".into(), "replay".into(), path, "--story".into()])
}
