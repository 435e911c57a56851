//! The report of a broken law: the steps, their results, and the command that repeats them.

use std::fmt;

use crate::Law;

/// An execution that breaks a law, after shrinking.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The law that does not hold.
    pub law: Law,
    /// A description of the violation, such as the two states that should be equal.
    pub detail: String,
    /// One line for each step, usually with the resulting state of its node.
    pub story: Vec<String>,
    /// The seed, if the execution was random.
    pub seed: Option<u64>,
    /// The number of executions run, or of global states visited, up to and including the failing one.
    pub found_after: u64,
    /// The number of steps before shrinking.
    pub steps_when_found: usize,
    /// The extra arguments of the printed command; see [`Settings::arguments`](crate::Settings::arguments).
    pub arguments: &'static str,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "broken: {}", self.law)?;
        writeln!(f, "  {}", self.detail)?;

        let shortest = self.story.len();
        let found = self.steps_when_found;
        writeln!(f, "after these steps ({shortest}, shrunk from {found}):")?;
        for (number, line) in self.story.iter().enumerate() {
            writeln!(f, "  {}. {line}", number + 1)?;
        }

        match self.seed {
            Some(seed) => write!(
                f,
                "found by execution {}; again: {}",
                self.found_after,
                self.replay_command(seed)
            ),
            None => write!(
                f,
                "found by the exhaustive search, after {} states",
                self.found_after
            ),
        }
    }
}

impl std::error::Error for Failure {}

impl Failure {
    /// The shell command that repeats this execution. It takes the test's name from the current thread, which the test
    /// runner names after the test.
    fn replay_command(&self, seed: u64) -> String {
        let package = std::env::var("CARGO_PKG_NAME")
            .map(|name| format!("-p {name}"))
            .unwrap_or_default();
        let thread = std::thread::current();
        let test = thread
            .name()
            .filter(|name| *name != "main")
            .unwrap_or_default();

        // Without this flag, the replay of an ignored test would pass without running.
        let has_separator = self.arguments.split(' ').any(|word| word == "--");
        let separator = if has_separator { "" } else { "--" };

        let args = [
            "cargo test",
            &package,
            self.arguments,
            test,
            separator,
            "--include-ignored",
        ]
        .into_iter()
        .filter(|arg| !arg.is_empty());
        let command = args.collect::<Vec<_>>().join(" ");
        format!("QUIPU_LAWS_SEED={seed} QUIPU_LAWS_EXECUTIONS=1 {command}")
    }
}
