//! Exit codes. Like Maelstrom's: 0 valid, 1 invalid, 2 unknown, 254 usage error, 255 crash. Like a shell's: 130
//! interrupted, 141 output pipe closed, 143 terminated.

use std::ffi::OsString;
use std::fmt::Display;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;

use clap::Parser;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use quipu_harness::check::Validity;
use quipu_harness::history::Workload;
use quipu_lessons::grade::challenge::Outcome;

use crate::help;
use crate::terminal::eprint_text;

/// The exit code of [`Exit::Usage`].
pub(crate) const USAGE_CODE: u8 = 254;

/// The result of a command or of one of its runs, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Status {
    Passed,
    /// Too little is known for a verdict.
    Unknown,
    Failed,
    /// Stopped by Ctrl-C.
    Interrupted,
    /// Stopped by SIGTERM.
    Terminated,
    /// A node or the command itself has crashed.
    Crashed,
}

impl Status {
    pub(crate) const fn passed_if(has_passed: bool) -> Self {
        if has_passed {
            Self::Passed
        } else {
            Self::Failed
        }
    }

    /// The exit code. That of a signal is 128 plus its number, as in shells.
    pub(crate) const fn code(self) -> u8 {
        match self {
            Self::Passed => 0,
            Self::Failed => 1,
            Self::Unknown => 2,
            Self::Interrupted => 130,
            Self::Terminated => 143,
            Self::Crashed => 255,
        }
    }

    /// The name in JSON reports.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Unknown => "unknown",
            Self::Failed => "failed",
            Self::Interrupted | Self::Terminated => "interrupted",
            Self::Crashed => "crashed",
        }
    }
}

impl From<Validity> for Status {
    fn from(validity: Validity) -> Self {
        match validity {
            Validity::Valid => Self::Passed,
            Validity::Unknown => Self::Unknown,
            Validity::Invalid => Self::Failed,
        }
    }
}

impl From<Outcome> for Status {
    fn from(outcome: Outcome) -> Self {
        match outcome {
            Outcome::Passed => Self::Passed,
            Outcome::Unknown => Self::Unknown,
            Outcome::Failed => Self::Failed,
            Outcome::Interrupted => Self::Interrupted,
            Outcome::Crashed => Self::Crashed,
        }
    }
}

impl From<Status> for ExitCode {
    fn from(status: Status) -> Self {
        status.code().into()
    }
}

/// The reason why a command ends without a verdict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Exit {
    /// The user can fix the cause, such as an invalid flag or a missing file: exit code 254, with a message.
    Usage(String),
    /// The command failed: exit code 255, with a message.
    Crash(String),
    /// Stdout is a closed pipe, for example after `head`: exit code 141 without a message, as after SIGPIPE.
    BrokenPipe,
}

impl Exit {
    /// A usage error with its message.
    pub fn usage(message: impl Display) -> Self {
        Self::Usage(message.to_string())
    }

    /// A crash with its message.
    pub fn crash(message: impl Display) -> Self {
        Self::Crash(message.to_string())
    }

    /// Converts an error of a write to stdout.
    pub(crate) fn from_stdout_error(error: &io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::BrokenPipe => Self::BrokenPipe,
            _ => Self::Crash(format!("cannot write to stdout: {error}")),
        }
    }

    pub(crate) fn message(&self) -> &str {
        match self {
            Self::Usage(message) | Self::Crash(message) => message,
            Self::BrokenPipe => "stdout is closed",
        }
    }

    /// Prints the message as a warning, after its consequence for a command that continues.
    pub(crate) fn warn(self, consequence: &str) {
        if let Self::Usage(message) | Self::Crash(message) = self {
            eprint_text(format!("warning: {consequence}: {message}"));
        }
    }

    /// Prints the message to stderr, and returns the exit code.
    fn report(self) -> ExitCode {
        match self {
            Self::Usage(message) => {
                eprint_text(format!("error: {message}"));
                ExitCode::from(USAGE_CODE)
            }
            Self::Crash(message) => {
                eprint_text(format!("error: {message}"));
                Status::Crashed.into()
            }
            Self::BrokenPipe => ExitCode::from(141),
        }
    }
}

/// Parses the command line, runs the command, and returns its exit code. Reports errors and panics.
pub fn main_with<P: Parser>(run: fn(P) -> Result<ExitCode, Exit>) -> ExitCode {
    main_from(&std::env::args_os().collect::<Vec<_>>(), run)
}

/// Like [`main_with`], but with these arguments. The first is the name of the program.
pub fn main_from<P: Parser>(
    arguments: &[OsString],
    run: fn(P) -> Result<ExitCode, Exit>,
) -> ExitCode {
    let parsed = match parse(arguments) {
        Ok(parsed) => parsed,
        Err(error) => return report_parse_error(error),
    };

    match catch_unwind(AssertUnwindSafe(|| run(parsed))) {
        Ok(Ok(code)) => code,
        Ok(Err(exit)) => exit.report(),
        // `print_line` unwinds with an exit. Anything else is a panic, whose message has already been printed.
        Err(payload) => payload
            .downcast()
            .map_or(Status::Crashed.into(), |exit: Box<Exit>| exit.report()),
    }
}

fn parse<P: Parser>(arguments: &[OsString]) -> Result<P, clap::Error> {
    let mut command = help::fit_examples(P::command(), help::width());
    let mut error = match command.try_get_matches_from_mut(arguments) {
        Ok(mut matches) => {
            return P::from_arg_matches_mut(&mut matches)
                .map_err(|error| error.format(&mut command));
        }
        Err(error) => error,
    };

    let subcommand = arguments
        .get(1)
        .and_then(|name| command.find_subcommand(name));
    if let Some(tip) = subcommand.and_then(|subcommand| tip(subcommand, &error)) {
        error.insert(
            ContextKind::Suggested,
            ContextValue::StyledStrs(vec![tip.into()]),
        );
    }
    Err(error)
}

/// Names the right flag for a workload or a fault in the wrong place.
fn tip(command: &clap::Command, error: &clap::Error) -> Option<String> {
    let has_flag = |long: &str| {
        command
            .get_arguments()
            .any(|flag| flag.get_long() == Some(long))
    };
    let argument = error.get(ContextKind::InvalidArg)?.to_string();
    if argument.parse::<Workload>().is_ok() && has_flag("workload") {
        return Some(format!("select the workload with `-w {argument}`"));
    }

    let value = error.get(ContextKind::InvalidValue)?.to_string();
    let is_rate = matches!(value.as_str(), "loss" | "duplicate") && has_flag(&value);
    is_rate.then(|| format!("give this fault a probability, as in `--{value} 0.05`"))
}

/// Returns the first line of clap's error, without its prefix.
pub(crate) fn clap_message(error: &clap::Error) -> String {
    let text = error.to_string();
    let line = text.lines().next().unwrap_or_default();
    line.trim_start_matches("error: ").to_owned()
}

/// Prints clap's output, and returns the exit code: 0 for `--help` and `--version`, otherwise that of a usage error.
fn report_parse_error(mut error: clap::Error) -> ExitCode {
    // A misplaced URL can contain a password.
    if let Some(ContextValue::String(argument)) = error.get(ContextKind::InvalidArg)
        && let Some((scheme, _)) = argument.split_once("://")
    {
        error.insert(
            ContextKind::InvalidArg,
            ContextValue::String(format!("{scheme}://…")),
        );
        error.remove(ContextKind::Suggested);
    }

    match (error.print(), error.kind()) {
        (Err(write_error), _) => Exit::from_stdout_error(&write_error).report(),
        (Ok(()), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion) => ExitCode::SUCCESS,
        (Ok(()), _) => ExitCode::from(USAGE_CODE),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_is_worse_than_an_unknown_result_although_its_code_is_lower() {
        let mut statuses = [
            Status::Crashed,
            Status::Failed,
            Status::Interrupted,
            Status::Passed,
            Status::Unknown,
        ];
        statuses.sort();
        assert_eq!(statuses.map(Status::code), [0, 2, 1, 130, 255]);
    }
}
