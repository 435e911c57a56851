//! Converts Maelstrom's command lines to the syntax that clap parses.
//!
//! Maelstrom's parser lets options repeat, ignores spaces in lists, and passes all other words to the node. Its `--node`
//! names a node of the cluster, whereas Quipu's selects a built-in node. A command line that clap accepts keeps its meaning.

use std::ffi::{OsStr, OsString};

use clap::{Arg, ArgAction, Args, Command};
use quipu_node::nodes::BuiltIn;

use super::explore::ExploreCommand;
use super::test::TestCommand;

/// The options whose values are lists, in Maelstrom too.
const LISTS: [&str; 2] = ["nemesis", "nodes"];

/// Converts the arguments of `quipu test` and `quipu explore`, and returns them with warnings for the user. Other
/// commands stay as they are.
pub(super) fn respell(arguments: Vec<OsString>) -> (Vec<OsString>, Vec<String>) {
    let command = match arguments.get(1).and_then(|name| name.to_str()) {
        Some("test") => TestCommand::augment_args(Command::new("test")),
        Some("explore") => ExploreCommand::augment_args(Command::new("explore")),
        _ => return (arguments, Vec::new()),
    };

    let mut line = CommandLine::split(&command, &arguments[2..]);
    line.find_node_names(&command);
    line.remove_repeats();

    let converted = [&arguments[..2], &line.to_args()].concat();
    (converted, line.warnings)
}

/// The arguments of a command, by their roles.
#[derive(Default)]
pub(super) struct CommandLine<'a> {
    options: Vec<GivenOption<'a>>,
    /// Unknown options, and those without their value. Clap reports them.
    unknown: Vec<OsString>,
    /// The words between the options.
    pub words: Vec<OsString>,
    /// The words after `--`.
    trailing: Vec<OsString>,
    warnings: Vec<String>,
}

/// One occurrence of an option.
struct GivenOption<'a> {
    flag: &'a Arg,
    value: Option<OsString>,
}

impl<'a> CommandLine<'a> {
    pub(super) fn split(command: &'a Command, arguments: &[OsString]) -> Self {
        let mut line = Self::default();
        let mut rest = arguments.iter().cloned().peekable();
        while let Some(argument) = rest.next() {
            if argument == "--" {
                line.trailing.extend(rest);
                break;
            }
            if !is_option(&argument) {
                line.push_word(argument);
                continue;
            }
            let Some(mut option) = GivenOption::parse(command, &argument) else {
                line.unknown.push(argument);
                continue;
            };

            let flag = option.flag;
            if !flag.get_action().takes_values() {
                option.value.take_if(|value| *value == "true");
            } else if option.value.is_none() {
                option.value = rest.next_if(|next| is_value_of(flag, next));
                if option.value.is_none() {
                    line.unknown.push(argument);
                    continue;
                }
            }
            line.options.push(option);
        }
        line
    }

    /// Adds an argument of the node. Warns if it looks like the rest of a list that the shell has split.
    fn push_word(&mut self, word: OsString) {
        let text = word.to_string_lossy();
        if let Some(list) = self.options.last().filter(|last| last.entries().is_some()) {
            let known = list.flag.get_possible_values();
            let is_open = list.text().is_some_and(|value| value.ends_with(','));
            if is_open || known.iter().any(|entry| entry.matches(&text, false)) {
                self.warnings.push(format!(
                    "`{text}` is not a part of {}; separate its entries by commas without spaces",
                    list.name()
                ));
            }
        }
        self.words.push(word);
    }

    /// Turns each `--node` that names a node of the cluster into `-n`.
    ///
    /// Without a program, only names such as `n1` count, so that a misspelled built-in node is still refused. With a
    /// program, all count, unless all are built-in nodes: that is ambiguous, and refused later.
    fn find_node_names(&mut self, command: &'a Command) {
        let mut flags = command.get_arguments();
        let Some(name_flag) = flags.find(|flag| flag.get_short() == Some('n')) else {
            return;
        };

        let is_built_in = |name: &str| name.parse::<BuiltIn>().is_ok();
        let is_numbered = |name: &str| {
            name.strip_prefix('n')
                .is_some_and(|number| number.parse::<u32>().is_ok())
        };
        let mut nodes = self.options.iter().filter(|option| option.is("node"));
        let are_names =
            self.has_program() && !nodes.all(|node| node.text().is_some_and(is_built_in));

        for option in self.options.iter_mut().filter(|option| option.is("node")) {
            if are_names || option.text().is_some_and(is_numbered) {
                option.flag = name_flag;
            }
        }
    }

    /// Keeps the last occurrence of each option. Lists without a common entry add up instead, as they do for clap.
    fn remove_repeats(&mut self) {
        for option in std::mem::take(&mut self.options) {
            let name = option.name();
            let is_same = |other: &GivenOption<'_>| other.flag.get_id() == option.flag.get_id();
            let earlier: Vec<_> = self.options.iter().filter(|it| is_same(it)).collect();

            let replaces = match option.entries() {
                Some(entries) => {
                    let mut known = earlier.iter().filter_map(|it| it.entries()).flatten();
                    known.any(|entry| entries.contains(&entry))
                }
                None => !matches!(option.flag.get_action(), ArgAction::Append),
            };
            let differs = earlier.iter().any(|other| other.value != option.value);
            if differs && replaces {
                self.warnings.push(format!(
                    "an earlier {name} has no effect, because the last one replaces it"
                ));
            } else if differs && option.entries().is_some() {
                self.warnings.push(format!(
                    "the lists of {name} add up; Maelstrom would use only the last one"
                ));
            }

            if replaces {
                self.options.retain(|other| !is_same(other));
            }
            self.options.push(option);
        }
        self.warnings.dedup();
    }

    /// True if the option with this long name is given.
    pub(super) fn has(&self, long: &str) -> bool {
        self.options.iter().any(|option| option.is(long))
    }

    /// The last value of the option with this long name.
    pub(super) fn value(&self, long: &str) -> Option<&OsStr> {
        let option = self.options.iter().rfind(|option| option.is(long))?;
        option.value.as_deref()
    }

    /// True if an option sets the number of nodes, or names them.
    pub(super) fn counts_nodes(&self) -> bool {
        ["node-count", "nodes", "nodes-file"]
            .iter()
            .any(|long| self.has(long))
            || self.options.iter().any(|option| option.name() == "-n")
    }

    fn has_program(&self) -> bool {
        self.has("bin")
    }

    fn to_args(&self) -> Vec<OsString> {
        let options = self.options.iter().map(GivenOption::to_arg);
        let mut args: Vec<_> = options.chain(self.unknown.iter().cloned()).collect();

        // Without a program, clap reports the first word as unexpected.
        let mut of_node = Vec::new();
        if self.has_program() || !self.unknown.is_empty() {
            of_node.clone_from(&self.words);
        } else {
            args.extend_from_slice(&self.words);
        }
        of_node.extend_from_slice(&self.trailing);

        if !of_node.is_empty() {
            args.push("--".into());
            args.extend(of_node);
        }
        args
    }
}

impl<'a> GivenOption<'a> {
    /// Parses `--rate`, `--rate=5`, `-w`, `-wecho` or `-w=echo`. Returns `None` for an unknown option.
    fn parse(command: &'a Command, argument: &OsStr) -> Option<Self> {
        let text = argument.to_str()?;
        let mut flags = command.get_arguments();

        let (flag, value) = if let Some(long) = text.strip_prefix("--") {
            let mut parts = long.splitn(2, '=');
            let name = parts.next();
            (flags.find(|flag| flag.get_long() == name)?, parts.next())
        } else {
            let mut letters = text.strip_prefix('-')?.chars();
            let letter = letters.next()?;
            let rest = letters.as_str();
            let value = (!rest.is_empty()).then(|| rest.strip_prefix('=').unwrap_or(rest));
            (flags.find(|flag| flag.get_short() == Some(letter))?, value)
        };
        Some(Self {
            flag,
            value: value.map(OsString::from),
        })
    }

    fn is(&self, long: &str) -> bool {
        self.flag.get_long() == Some(long)
    }

    /// The long name with its dashes, or else the short one.
    fn name(&self) -> String {
        match self.flag.get_long() {
            Some(long) => format!("--{long}"),
            None => format!("-{}", self.flag.get_short().unwrap_or_default()),
        }
    }

    fn text(&self) -> Option<&str> {
        self.value.as_ref()?.to_str()
    }

    /// The entries of a list, without spaces and without empty ones at its end. `None` for other options.
    fn entries(&self) -> Option<Vec<&str>> {
        if !LISTS.iter().any(|list| self.is(list)) {
            return None;
        }

        let mut entries: Vec<_> = self.text()?.split(',').map(str::trim).collect();
        while entries.len() > 1 && entries.last() == Some(&"") {
            entries.pop();
        }
        Some(entries)
    }

    /// The option as one argument: `--rate=5`.
    fn to_arg(&self) -> OsString {
        let list = self.entries().map(|entries| entries.join(",").into());
        let mut argument = OsString::from(self.name());
        if let Some(value) = list.as_ref().or(self.value.as_ref()) {
            argument.push("=");
            argument.push(value);
        }
        argument
    }
}

fn is_option(argument: &OsStr) -> bool {
    matches!(argument.as_encoded_bytes(), [b'-', _, ..])
}

/// True if the argument after `flag` is its value, and not the next option.
fn is_value_of(flag: &Arg, next: &OsStr) -> bool {
    let is_negative = matches!(next.as_encoded_bytes(), [b'-', b'0'..=b'9', ..]);
    !is_option(next) || is_negative || flag.is_allow_hyphen_values_set()
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::Cli;

    /// The arguments of `quipu test`. An underscore stands for a space inside an argument.
    fn arguments(line: &str) -> Vec<OsString> {
        let words = ["quipu", "test"].into_iter().chain(line.split(' '));
        words.map(|word| word.replace('_', " ").into()).collect()
    }

    #[test]
    fn maelstroms_forms_are_converted() {
        for (line, expected, warnings) in [
            ("--rate 1 -wecho --rate=2", "--workload=echo --rate=2", 1),
            ("-w echo --workload echo", "--workload=echo", 0),
            ("--no-ssh --no-ssh=true", "--no-ssh", 0),
            ("--password --rate", "--password=--rate", 0),
            ("--nemesis pause_,_kill,", "--nemesis=pause,kill", 0),
            ("--nemesis pause,kill --nemesis kill", "--nemesis=kill", 1),
            ("--nodes a --nodes b", "--nodes=a --nodes=b", 1),
            (
                "--node a -n b --node cas --bin x",
                "-n=a -n=b -n=cas --bin=x",
                0,
            ),
            ("--node n1 --node cas", "-n=n1 --node=cas", 0),
            ("--node cas --bin x", "--node=cas --bin=x", 0),
            (
                "a --bin x b --json c -- -d",
                "--bin=x --json -- a b c -d",
                0,
            ),
            (
                "--bin x --nemesis pause kill",
                "--bin=x --nemesis=pause -- kill",
                1,
            ),
        ] {
            let (converted, found) = respell(arguments(line));
            assert_eq!(converted, arguments(expected), "{line}");
            assert_eq!(found.len(), warnings, "{line}: {found:?}");
            assert!(Cli::try_parse_from(converted).is_ok(), "{line}");
        }
    }

    #[test]
    fn mistakes_are_still_refused() {
        for line in [
            "--rate --json 5",
            "--bin x --rat 5",
            "--node chian",
            "echo",
            "--json=false",
        ] {
            let (converted, _) = respell(arguments(line));
            assert!(Cli::try_parse_from(converted).is_err(), "{line}");
        }
    }

    #[test]
    #[ignore = "slow: many random cases"]
    fn a_random_line_that_clap_accepts_keeps_its_meaning() {
        let parts = "--bin x|--bin=y|--rate 2|--rate -1|--rate|--|-|a|é|-é||=|--=|-n a|-n=b|-nc|-n =|--node cas|--json|\
                     --nemesis kill|--nemesis pause|--nodes d,e|-w echo|--password -p|--out -";
        let parts: Vec<_> = parts.split('|').collect();
        let meaning = |args| Cli::try_parse_from(args).ok().map(|cli| format!("{cli:?}"));

        for seed in 0..300 {
            let mut rng = fastrand::Rng::with_seed(seed);
            let mut parts = parts.clone();
            rng.shuffle(&mut parts);
            let line = parts[..rng.usize(1..6)].join(" ");

            let (converted, _) = respell(arguments(&line));
            if let Some(expected) = meaning(arguments(&line)) {
                assert_eq!(meaning(converted), Some(expected), "seed {seed}: {line}");
            }
        }
    }
}
