//! Output to stdout and stderr: lines, colour, and progress indicators.

use std::fmt::Display;
use std::io::{IsTerminal, Write, stderr, stdout};
use std::os::fd::AsFd;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use quipu_harness::check::Validity;

use crate::exit::Exit;
use crate::{pager, wrap};

/// Colours the text on stdout, if stdout is a terminal and `NO_COLOR` is not set.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Paint {
    is_enabled: bool,
}

impl Paint {
    pub(crate) fn of_stdout() -> Self {
        Self {
            is_enabled: stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none(),
        }
    }

    pub(crate) fn bold(self, text: &str) -> String {
        self.wrap("1", text)
    }

    /// Returns the verdict's sentence in its colour.
    pub(crate) fn verdict(self, validity: Validity) -> String {
        self.coloured(validity, validity.sentence())
    }

    /// Returns a text in the colour of a verdict: green, red, or yellow for unknown.
    pub(crate) fn coloured(self, validity: Validity, text: &str) -> String {
        let code = match validity {
            Validity::Valid => "1;32",
            Validity::Invalid => "1;31",
            Validity::Unknown => "1;33",
        };
        self.wrap(code, text)
    }

    /// Surrounds a text with the ANSI style `code` and a reset, if colour is enabled.
    fn wrap(self, code: &str, text: &str) -> String {
        if self.is_enabled {
            format!("\u{1b}[{code}m{text}\u{1b}[0m")
        } else {
            text.into()
        }
    }
}

/// Progress over a known number of steps, from any thread: a bar on a terminal, a line every few seconds elsewhere.
pub(crate) struct StepProgress {
    bar: ProgressBar,
    line: Mutex<ProgressLine>,
    is_terminal: bool,
    total: u64,
}

impl StepProgress {
    pub(crate) fn new(total: u64) -> Self {
        let bar = ProgressBar::with_draw_target(Some(total), ProgressDrawTarget::stderr());
        let style = ProgressStyle::with_template(
            "{elapsed_precise} {wide_bar} {pos}/{len}, {eta} left  {msg}",
        );
        let bar = bar.with_style(style.expect("the template is valid"));
        Self {
            bar,
            line: Mutex::new(ProgressLine::new()),
            is_terminal: stderr().is_terminal(),
            total,
        }
    }

    /// Sets the number of finished steps, and the message.
    pub(crate) fn update(&self, done: u64, message: impl Fn() -> String) {
        if self.is_terminal {
            self.bar.set_position(done);
            self.bar.set_message(message());
        } else {
            let mut line = self.line.lock().unwrap_or_else(PoisonError::into_inner);
            line.update(|| format!("{done} of {}: {}", self.total, message()));
        }
    }

    /// Prints a line on stderr that stays above the bar.
    pub(crate) fn note(&self, text: &str) {
        self.bar.suspend(|| eprint_line(text));
    }

    pub(crate) fn finish(&self) {
        self.bar.finish_and_clear();
    }
}

/// Prints a line to stdout, or to the [pager](pager::Pager).
///
/// On failure, the command ends: the stack is unwound with an [`Exit`] as the payload, which drops everything on it,
/// and [`crate::main_with`] reports the error.
pub(crate) fn print_line(line: impl AsRef<str>) {
    if let Err(error) = pager::write_line(line.as_ref()) {
        std::panic::resume_unwind(Box::new(Exit::from_stdout_error(&error)));
    }
}

/// Prints sentences to stdout. On a terminal they wrap at words, and a pipe gets them unchanged.
pub(crate) fn print_text(text: impl AsRef<str>) {
    print_line(wrapped_for(stdout(), text.as_ref()));
}

/// Like [`print_text`], for stderr.
pub(crate) fn eprint_text(text: impl AsRef<str>) {
    eprint_line(wrapped_for(stderr(), text.as_ref()));
}

/// Prints a line of a summary. With an empty label, it continues the line above.
pub(crate) fn print_field(label: &str, text: impl Display) {
    print_text(format!("{label:<12} {text}"));
}

/// False if stdout is a terminal that would break this line.
pub(crate) fn fits_terminal(line: &str) -> bool {
    width_of(stdout()).is_none_or(|width| wrap::columns(line) <= width)
}

fn wrapped_for(stream: impl AsFd, text: &str) -> String {
    width_of(stream).map_or_else(|| text.to_owned(), |width| wrap::sentences(text, width))
}

/// The number of columns of a stream, if it is a terminal.
fn width_of(stream: impl AsFd) -> Option<usize> {
    let width = terminal_size::terminal_size_of(&stream).map(|(width, _)| usize::from(width.0));
    stream
        .as_fd()
        .is_terminal()
        .then(|| width.unwrap_or(MAX_TEXT_WIDTH))
}

/// Returns the width for text, in columns: that of the terminal, clamped to 40..=80. Without a terminal, 80.
pub(crate) fn text_width() -> usize {
    let columns = terminal_size::terminal_size().map(|(width, _)| usize::from(width.0));
    columns.map_or(MAX_TEXT_WIDTH, |columns| columns.clamp(40, MAX_TEXT_WIDTH))
}

const MAX_TEXT_WIDTH: usize = 80;

/// Prints a line to stderr. Ignores write errors.
pub(crate) fn eprint_line(line: impl AsRef<str>) {
    let _ = writeln!(stderr().lock(), "{}", line.as_ref());
}

/// The progress of a run as one line: redrawn on a terminal, printed every few seconds elsewhere.
pub(crate) struct ProgressLine {
    bar: ProgressBar,
    is_terminal: bool,
    last_update: Instant,
}

/// The time between two progress lines without a terminal.
const LOG_INTERVAL: Duration = Duration::from_secs(5);

impl ProgressLine {
    pub(crate) fn new() -> Self {
        let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr());
        let style =
            ProgressStyle::with_template("{spinner} {wide_msg}").expect("the template is valid");
        Self {
            bar: bar.with_style(style),
            is_terminal: stderr().is_terminal(),
            last_update: now(),
        }
    }

    /// Shows a new message, unless the previous one is too recent.
    pub(crate) fn update(&mut self, message: impl FnOnce() -> String) {
        let interval = if self.is_terminal {
            Duration::from_millis(100)
        } else {
            LOG_INTERVAL
        };
        if self.last_update.elapsed() < interval {
            return;
        }

        self.last_update = now();
        if self.is_terminal {
            self.bar.set_message(message());
            self.bar.tick();
        } else {
            eprint_line(message());
        }
    }

    pub(crate) fn finish(&self) {
        self.bar.finish_and_clear();
    }
}

/// Reads the monotonic clock, for progress and timeouts. No simulated run depends on it.
#[expect(clippy::disallowed_methods, reason = "progress is shown in real time")]
pub(crate) fn now() -> Instant {
    Instant::now()
}
