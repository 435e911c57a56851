//! The flags of `quipu serve` that come from the table of settings, and Redis's directives as hidden flags.

use std::ffi::OsStr;

use clap::builder::{StringValueParser, TypedValueParser};
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, Error, FromArgMatches};
use quipu_server::settings::{Arity, Privacy, SECTIONS, Setting, directives, find};

use crate::server::connection::redacted_error;

/// The settings and directives on the command line, as names and values.
#[derive(Debug)]
pub(super) struct SettingFlags(pub(super) Vec<(String, String)>);

impl Args for SettingFlags {
    fn augment_args(mut command: Command) -> Command {
        for section in SECTIONS {
            let flags = section.settings.iter().map(setting_flag);
            command = command.args(flags.map(|flag| flag.help_heading(section.heading)));
        }
        command.args(directives::names().map(|name| flag(name).num_args(0..).hide(true)))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

/// Returns a flag that keeps all its occurrences. The server's settings decide which of them count.
fn flag(name: &'static str) -> Arg {
    Arg::new(name)
        .long(name)
        .action(ArgAction::Append)
        .allow_negative_numbers(true)
}

fn setting_flag(setting: &'static Setting) -> Arg {
    let help = match setting.default {
        Some(default) => format!("{} [default: {default}]", setting.help),
        None => setting.help.to_owned(),
    };
    let long_help = setting
        .details
        .map(|details| format!("{help}\n\n{details}"));

    let mut flag = flag(setting.name)
        .visible_aliases(setting.alias)
        .value_name(setting.value_name)
        .value_parser(SettingParser(setting))
        .hide_env_values(setting.privacy != Privacy::Public)
        .help(help);
    if let Some(long_help) = long_help {
        flag = flag.long_help(long_help);
    }
    if let Some(variable) = setting.variables().next() {
        flag = flag.env(variable);
    }

    let switch = |flag: Arg| flag.num_args(0..=1).default_missing_value("yes");
    match setting.arity {
        Arity::One | Arity::Repeated => flag,
        Arity::Switch => switch(flag),
        Arity::BareSwitch => switch(flag).require_equals(true),
        Arity::List => flag.value_delimiter(','),
        Arity::SpacedList => flag.value_delimiter(',').num_args(1..),
        Arity::Words => flag.num_args(0..),
    }
}

/// Checks the value of a setting, and keeps it as text.
#[derive(Clone)]
struct SettingParser(&'static Setting);

impl TypedValueParser for SettingParser {
    type Value = String;

    fn parse_ref(
        &self,
        command: &Command,
        arg: Option<&Arg>,
        value: &OsStr,
    ) -> Result<String, Error> {
        let setting = self.0;
        if setting.privacy == Privacy::Public {
            let checked = move |text: String| setting.check(&text).map(|()| text);
            return StringValueParser::new()
                .try_map(checked)
                .parse_ref(command, arg, value);
        }

        let text = StringValueParser::new().parse_ref(command, arg, value)?;
        setting
            .check(&text)
            .map_err(|error| redacted_error(arg, &error))?;
        Ok(text)
    }

    /// Leaves the check of an environment variable to the server's settings, whose error names that variable.
    fn parse_ref_(
        &self,
        command: &Command,
        arg: Option<&Arg>,
        value: &OsStr,
        source: ValueSource,
    ) -> Result<String, Error> {
        match source {
            ValueSource::EnvVariable => StringValueParser::new().parse_ref(command, arg, value),
            _ => self.parse_ref(command, arg, value),
        }
    }
}

impl FromArgMatches for SettingFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let mut flags = Vec::new();
        for name in matches.ids().map(clap::Id::as_str) {
            let setting = find(name);
            let is_known = setting.is_some() || directives::names().any(|known| known == name);
            // The settings read the environment themselves, because paths depend on their source.
            if !is_known || matches.value_source(name) != Some(ValueSource::CommandLine) {
                continue;
            }

            let is_list = setting.is_some_and(|setting| setting.arity.is_list());
            for words in matches
                .get_occurrences::<String>(name)
                .into_iter()
                .flatten()
            {
                let words: Vec<_> = words.map(String::as_str).collect();
                flags.push((name.to_owned(), words.join(if is_list { "," } else { " " })));
            }
        }
        Ok(Self(flags))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        Self::from_arg_matches(matches).map(|flags| *self = flags)
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Serve {
        file: Option<String>,
        #[command(flatten)]
        flags: SettingFlags,
    }

    fn parse(line: &str) -> Result<String, Error> {
        let serve = Serve::try_parse_from(["serve"].into_iter().chain(line.split(' ')))?;
        let flags = serve
            .flags
            .0
            .iter()
            .map(|(name, value)| format!("{name}={value}"));
        Ok(flags.chain(serve.file).collect::<Vec<_>>().join("|"))
    }

    #[test]
    fn each_flag_takes_the_values_of_its_arity() {
        for (line, expected) in [
            ("--port 1 --port 2 a.conf", "port=1|port=2|a.conf"),
            ("--appendfsync no", "fsync=no"),
            ("--failover --witness no", "failover=yes|witness=no"),
            ("--read-only a.conf", "read-only=yes|a.conf"),
            (
                "--peer a:1,b:2 --bind ::1 127.0.0.1",
                "peer=a:1,b:2|bind=::1,127.0.0.1",
            ),
            (
                "--slowlog-log-slower-than -1 a.conf",
                "slowlog-log-slower-than=-1|a.conf",
            ),
            ("--masterauth --save 60 1", "masterauth=|save=60 1"),
        ] {
            assert_eq!(parse(line).unwrap(), expected, "{line}");
        }
    }

    #[test]
    fn an_error_shows_the_value_unless_it_can_have_a_password() {
        let error = |line: &str| parse(line).unwrap_err().to_string();
        assert!(error("--maxmemory lots").contains("'lots' for '--maxmemory <SIZE>'"));
        for flag in ["announce", "log", "peer", "token-secret"] {
            let error = error(&format!("--{flag} http://:hunter2@host"));
            assert!(
                error.contains(flag) && !error.contains("hunter2"),
                "{error}"
            );
        }
    }
}
