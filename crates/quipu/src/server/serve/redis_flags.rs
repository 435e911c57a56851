//! Redis's directives as flags, such as `--appendonly yes` and `--save 60 1`. `--help` does not list them.

use clap::{Arg, ArgAction, ArgMatches, Args, Command, Error, FromArgMatches, value_parser};

use super::directives;
use super::file::Line;

/// The directives on the command line that are not flags of this server.
#[derive(Debug)]
pub(super) struct RedisFlags {
    pub(super) lines: Vec<Line>,
}

/// An argument of a directive. The type distinguishes these flags from others.
#[derive(Clone)]
struct DirectiveArg(String);

impl From<String> for DirectiveArg {
    fn from(arg: String) -> Self {
        Self(arg)
    }
}

impl Args for RedisFlags {
    fn augment_args(command: Command) -> Command {
        directives::names().fold(command, |command, name| {
            let has_name = |arg: &Arg| {
                arg.get_long() == Some(name)
                    || arg
                        .get_all_aliases()
                        .is_some_and(|aliases| aliases.contains(&name))
            };
            if command.get_arguments().any(has_name) {
                return command;
            }

            let flag = Arg::new(name)
                .long(name)
                .hide(true)
                .action(ArgAction::Append);
            command.arg(
                flag.num_args(0..)
                    .allow_negative_numbers(true)
                    .value_parser(value_parser!(DirectiveArg)),
            )
        })
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for RedisFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let mut lines = Vec::new();
        for name in matches
            .ids()
            .map(clap::Id::as_str)
            .filter(|id| directives::names().any(|name| name == *id))
        {
            for args in matches
                .try_get_occurrences::<DirectiveArg>(name)
                .into_iter()
                .flatten()
                .flatten()
            {
                lines.push(Line::of_flag(
                    name,
                    &args.map(|arg| &*arg.0).collect::<Vec<_>>(),
                ));
            }
        }
        Ok(Self { lines })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        Self::from_arg_matches(matches).map(|flags| *self = flags)
    }
}
