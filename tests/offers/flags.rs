//! Lists the commands and flags of a program, from its clap definition.

use std::collections::BTreeSet;

use clap::builder::ValueParser;
use clap::{Arg, ArgAction, Command};

use crate::Lines;

/// Values to try on each flag that does not list its possible values. The words of its help text are tried too.
const PROBES: [&str; 7] = [
    "0",
    "1",
    "0.5",
    "3n",
    "100000",
    "127.0.0.1",
    "127.0.0.1:6379",
];

/// A value that only a flag with free-form text accepts.
const ANY: &str = "any/text, really";

/// Formats a requirement on callers. A later release may remove some of its `words`, but may add none.
fn requirement(what: &str, words: &[&str]) -> String {
    format!(
        "must {what}: {}",
        if words.is_empty() {
            "nothing".to_owned()
        } else {
            words.join(" ")
        }
    )
}

/// Lists the commands and flags of a program. Values that were accepted in `released` are tried again.
pub(crate) fn describe(mut program: Command, released: &Lines) -> Lines {
    program.build();
    let mut lines = Vec::new();
    describe_command(program.get_name(), &program, released, &mut lines);
    lines.into_iter().collect()
}

/// Appends the lines of a command, its arguments and its subcommands. `path` is the command as typed: `quipu serve`.
fn describe_command(path: &str, command: &Command, released: &Lines, lines: &mut Vec<String>) {
    lines.push(path.to_owned());
    for argument in command.get_arguments() {
        describe_argument(path, command, argument, released, lines);
    }

    let is_required = |argument: &&Arg| argument.is_required_set();
    let required: Vec<_> = command
        .get_arguments()
        .filter(is_required)
        .map(typed_name)
        .collect();
    lines.push(requirement(
        &format!("give {path}"),
        &required.iter().map(String::as_str).collect::<Vec<_>>(),
    ));

    // Clap adds the subcommand `help` to each command that has subcommands.
    for inner in command
        .get_subcommands()
        .filter(|inner| inner.get_name() != "help")
    {
        for name in [inner.get_name()]
            .into_iter()
            .chain(inner.get_all_aliases())
        {
            describe_command(&format!("{path} {name}"), inner, released, lines);
        }
    }
}

/// Appends the lines of one argument: its aliases, conflicts, default and accepted values.
fn describe_argument(
    path: &str,
    command: &Command,
    argument: &Arg,
    released: &Lines,
    lines: &mut Vec<String>,
) {
    let name = format!("{path} {}", typed_name(argument));
    lines.push(name.clone());
    for other in argument.get_all_aliases().unwrap_or_default() {
        lines.push(format!("{name}, also --{other}"));
    }
    let short = argument
        .get_short()
        .filter(|_| argument.get_long().is_some());
    let short = short
        .into_iter()
        .chain(argument.get_all_short_aliases().unwrap_or_default());
    lines.extend(short.map(|short| format!("{name}, also -{short}")));
    lines.extend(
        argument
            .get_env()
            .map(|variable| format!("{name}, also ${}", variable.display())),
    );

    if matches!(argument.get_action(), ArgAction::Append | ArgAction::Count) {
        lines.push(format!("{name}, several times"));
    }
    lines.extend(
        argument
            .get_value_delimiter()
            .map(|delimiter| format!("{name}, several values separated by {delimiter}")),
    );

    let others: Vec<_> = command
        .get_arg_conflicts_with(argument)
        .into_iter()
        .map(typed_name)
        .collect();
    let others: BTreeSet<_> = others.iter().map(String::as_str).collect();
    lines.push(requirement(
        &format!("not combine {name}"),
        &others.into_iter().collect::<Vec<_>>(),
    ));

    let takes_values = argument.get_action().takes_values();
    if !takes_values
        || argument
            .get_num_args()
            .is_some_and(|number| number.min_values() == 0)
    {
        lines.push(format!("{name}, without a value"));
    }
    if takes_values {
        let values = argument
            .get_num_args()
            .map(|number| number.to_string())
            .unwrap_or_default();
        lines.push(format!("number of values of {name}: {values}"));
        lines.push(format!("default of {name}: {}", default_value(argument)));
        let accepted = accepted_values(argument, &format!("{name} accepts "), released);
        lines.extend(
            accepted
                .into_iter()
                .map(|value| format!("{name} accepts {value}")),
        );
    }
}

/// Returns the argument's long flag, else its short flag, else its position: `--rate`, `-r`, `<1>`.
fn typed_name(argument: &Arg) -> String {
    match (
        argument.get_long(),
        argument.get_short(),
        argument.get_index(),
    ) {
        (Some(long), ..) => format!("--{long}"),
        (_, Some(short), _) => format!("-{short}"),
        (.., position) => format!("<{}>", position.unwrap_or_default()),
    }
}

/// Returns the default value, or `none`. A default that clap does not know is read from `[default: ...]` in the help.
fn default_value(argument: &Arg) -> String {
    let defaults: Vec<_> = argument
        .get_default_values()
        .iter()
        .map(|value| value.to_string_lossy())
        .collect();
    let help = argument
        .get_help()
        .map(ToString::to_string)
        .unwrap_or_default();
    let documented = help
        .split_once("[default: ")
        .and_then(|(_, rest)| rest.split(']').next());
    if defaults.is_empty() {
        documented.unwrap_or("none").to_owned()
    } else {
        defaults.join(",")
    }
}

/// Returns the candidate values that the argument's parser accepts, or only `any text` for free-form text.
///
/// The candidates are the listed possible values, or without a list [`PROBES`] and the words of the help. The values
/// that follow `prefix` in the lines of `released` are candidates too.
fn accepted_values(argument: &Arg, prefix: &str, released: &Lines) -> BTreeSet<String> {
    let listed = argument.get_possible_values();
    let listed = listed
        .iter()
        .flat_map(clap::builder::PossibleValue::get_name_and_aliases);
    let mut values: BTreeSet<String> = listed.map(str::to_owned).collect();
    if accepts(argument.get_value_parser(), ANY) {
        return BTreeSet::from(["any text".to_owned()]);
    }
    if values.is_empty() {
        let help = argument
            .get_long_help()
            .or(argument.get_help())
            .map(ToString::to_string)
            .unwrap_or_default();
        let words = help.split(|c: char| !c.is_alphanumeric() && c != '-');
        values.extend(words.chain(PROBES).map(str::to_owned));
    }
    values.extend(
        released
            .iter()
            .filter_map(|line| line.strip_prefix(prefix))
            .map(str::to_owned),
    );
    values.retain(|value| !value.is_empty() && accepts(argument.get_value_parser(), value));
    values
}

fn accepts(parser: &ValueParser, value: &str) -> bool {
    let argument = Arg::new("value").long("value").value_parser(parser.clone());
    let probe = Command::new("probe").arg(argument);
    probe
        .try_get_matches_from(["probe", &format!("--value={value}")])
        .is_ok()
}

#[cfg(test)]
mod tests {
    use clap::{arg, value_parser};

    use super::*;

    /// A program with one subcommand, which has these flags.
    fn program(flags: impl IntoIterator<Item = Arg>) -> Command {
        Command::new("shop").subcommand(Command::new("sell").alias("vend").args(flags))
    }

    fn released() -> [Arg; 3] {
        [
            arg!(-r --rate <N> "How often [default: 5]").value_parser(value_parser!(u8)),
            arg!(--how <HOW> "How")
                .default_value("fast")
                .value_parser(["fast", "slow"]),
            arg!([FILE] "A file"),
        ]
    }

    /// Returns the lines that are removed (-) and added (+) if these flags replace the released ones.
    fn changed(flags: [Arg; 3]) -> String {
        let old = describe(program(released()), &Lines::new());
        let new = describe(program(flags), &old);
        let gone = old.difference(&new).map(|line| format!("-{line}\n"));
        gone.chain(new.difference(&old).map(|line| format!("+{line}\n")))
            .collect()
    }

    #[test]
    fn each_change_of_a_flag_changes_a_line() {
        let [rate, how, file] = released();
        assert_eq!(changed(released()), "");
        let (rate, how, file) = (|| rate.clone(), || how.clone(), || file.clone());
        for (flags, line) in [
            (
                [rate().long("speed"), how(), file()],
                "-shop sell --rate accepts 1\n",
            ),
            (
                [rate().help("How often [default: 4]"), how(), file()],
                "-default of shop sell --rate: 5\n",
            ),
            (
                [
                    rate().value_parser(value_parser!(u8).range(1..)),
                    how(),
                    file(),
                ],
                "-shop sell --rate accepts 0\n",
            ),
            (
                [rate().short('x'), how(), file()],
                "-shop sell --rate, also -r\n",
            ),
            (
                [rate(), how().value_parser(["fast"]), file()],
                "-shop sell --how accepts slow\n",
            ),
            (
                [rate(), how(), file().required(true)],
                "+must give shop sell: <1>\n",
            ),
            (
                [rate(), how().conflicts_with("rate"), file()],
                "+must not combine shop sell --how: --rate\n",
            ),
        ] {
            let shown = changed(flags);
            assert!(shown.contains(line), "{line}{shown}");
            // The command has an alias, which changes in the same way.
            assert!(shown.contains(&line.replace("sell", "vend")), "{shown}");
        }
    }

    #[test]
    fn a_flag_may_accept_more() {
        let [rate, how, file] = released();
        let rate = rate.value_parser(value_parser!(f64)).alias("speed");
        let shown = changed([rate, how.value_parser(["fast", "slow", "never"]), file]);
        assert!(shown.lines().all(|line| line.starts_with('+')), "{shown}");
    }
}
