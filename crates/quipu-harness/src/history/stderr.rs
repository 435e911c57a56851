//! The stderr of a node in one step of a counterexample.

use quipu_node::Time;

/// Texts that only the report of a panic or an exception contains: in Rust, Go, Python, Ruby and Java.
const PANIC_MARKERS: [&str; 5] = [
    "panicked at ",
    " [running]:",
    "Traceback (most recent call last)",
    "terminated with exception",
    "Exception in thread ",
];

/// The beginnings of a stack frame after its indentation: in JavaScript and Java, and in Ruby.
const FRAME_PREFIXES: [&str; 2] = ["at ", "from "];

/// The lines that a node has written on stderr in one step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StepStderr {
    /// The time of the step.
    pub at: Time,
    /// The number of the node.
    pub node: u16,
    /// The lines, or an excerpt of them. Control characters are escaped.
    pub lines: Vec<String>,
    /// True if they report a panic or an exception, or if the node has exited after them.
    pub is_error: bool,
}

impl StepStderr {
    /// True if the lines contain the report of a panic or an exception.
    pub(crate) fn reports_error(lines: &[String]) -> bool {
        let is_frame = |line: &str| {
            let frame = line.trim_start();
            frame.len() < line.len()
                && FRAME_PREFIXES.iter().any(|it| frame.starts_with(it))
                && frame.contains(':')
        };
        lines
            .iter()
            .any(|line| is_frame(line) || PANIC_MARKERS.iter().any(|it| line.contains(it)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reports_error(text: &str) -> bool {
        StepStderr::reports_error(&text.lines().map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn a_panic_is_told_from_a_log_that_mentions_an_error() {
        for report in [
            "thread 'tokio-runtime-worker' panicked at src/main.rs:60:9:\nrefused",
            "panic: refused\n\ngoroutine 7 [running]:\nmain.add()\n\t/a/main.go:31 +0x1d",
            "Traceback (most recent call last):\n  File \"a.py\", line 3, in add\nKeyError: 1",
            "Error: refused\n    at add (/a/node.js:12:9)",
            "#<Thread:0x1 a.rb:7 run> terminated with exception (report_on_exception is true):",
            "a.rb:3:in `add': refused (RuntimeError)\n\tfrom a.rb:9:in `<main>'",
            "java.lang.IllegalStateException: refused\n\tat Counter.add(Counter.java:12)",
        ] {
            assert!(reports_error(report), "{report}");
        }
        for log in [
            "error: precondition failed, retrying",
            r#"Received {"type":"error","code":22}"#,
            "from n1: 3",
        ] {
            assert!(!reports_error(log), "{log}");
        }
    }
}
