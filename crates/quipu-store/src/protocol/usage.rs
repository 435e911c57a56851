//! The ways to call one of Quipu's own commands, for errors and `HELP`. Manuals of Redis do not have them.

use super::args::{Arguments, is};
use super::failure::{Failure, Result};
use super::output::Output;

/// The name of a command in lower case, and the arguments of each way to call it.
pub(crate) struct Usage<'a> {
    pub(crate) name: &'a str,
    pub(crate) calls: &'a [&'a str],
}

impl Usage<'_> {
    /// Returns the error for a call with other arguments. Without any calls, it is that of Redis.
    pub(crate) fn failure(&self) -> Failure {
        let Some((last, others)) = self.calls.split_last() else { return Failure::wrong_number(self.name) };
        let others = if others.is_empty() { String::new() } else { others.join(", ") + " or " };
        format!("ERR {} is called with {others}{last}", self.name.to_ascii_uppercase()).into()
    }

    /// Replies to `HELP`. Any other call is an error.
    pub(crate) fn help(&self, arguments: Arguments<'_>, out: &mut dyn Output) -> Result {
        if !matches!(arguments, [arg] if is(arg, "help")) {
            return Err(self.failure());
        }
        let title = format!("{} <subcommand> [<arg> ...]. Subcommands are:", self.name.to_ascii_uppercase());
        out.lines(&[&[&*title], self.calls].concat());
        Ok(())
    }
}
