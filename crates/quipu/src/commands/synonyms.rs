//! Lets all commands that run nodes understand each other's flags.
//!
//! `quipu search` says `--nodes 3` and `--faults kill`, where Maelstrom says `--node-count 3` and `--nemesis kill`. Clap's
//! aliases cannot express that, because `quipu test` also has `--nodes a,b` for names and `--faults 3:kill:n0` for scripts.

use std::ffi::OsString;

/// Replaces each synonym by the command's own flag.
pub(super) fn resolve(mut arguments: Vec<OsString>) -> Vec<OsString> {
    let own = arguments.iter().take_while(|argument| *argument != "--");
    let words: Vec<_> = own
        .map(|word| word.to_str().unwrap_or_default().to_owned())
        .collect();
    // Beside other names or a count, a number is a name.
    let is_about_nodes = |word: &&String| {
        ["--nodes", "--node-count", "-n"]
            .iter()
            .any(|flag| word.starts_with(flag))
    };
    let may_be_count = words.iter().filter(is_about_nodes).count() == 1;

    for (index, word) in words.iter().enumerate().skip(2) {
        let next = words.get(index + 1).map_or("", String::as_str);
        let (flag, value) = word.split_once('=').unwrap_or((word, next));

        let own_flag = match (words[1].as_str(), flag) {
            ("test" | "explore" | "replay", "--nodes")
                if may_be_count && value.parse::<u64>().is_ok() =>
            {
                "--node-count"
            }
            ("test" | "explore" | "replay" | "challenge", "--faults") if !value.contains(':') => {
                "--nemesis"
            }
            ("search", "--node-count") => "--nodes",
            ("search", "--nemesis") => "--faults",
            _ => continue,
        };
        arguments[index] = word.replacen(flag, own_flag, 1).into();
    }
    arguments
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arguments(line: &str) -> Vec<OsString> {
        let words = std::iter::once("quipu").chain(line.split(' '));
        words.map(OsString::from).collect()
    }

    #[test]
    fn a_synonym_becomes_the_flag_of_the_command() {
        for (line, expected) in [
            (
                "test --nodes 3 --node cas",
                "test --node-count 3 --node cas",
            ),
            (
                "explore --nodes=3 --faults=kill",
                "explore --node-count=3 --nemesis=kill",
            ),
            (
                "challenge 4 --faults kill,pause",
                "challenge 4 --nemesis kill,pause",
            ),
            (
                "search --node-count 3 --nemesis kill",
                "search --nodes 3 --faults kill",
            ),
        ] {
            assert_eq!(resolve(arguments(line)), arguments(expected));
        }
    }

    #[test]
    fn names_scripts_and_the_arguments_of_a_program_stay() {
        for line in [
            "test --nodes 1,2,3",
            "test --nodes 1 --nodes 2",
            "test --nodes 1 -n 2",
            "test --nodes",
            "test --faults 3:kill:n0",
            "test --bin x -- --nodes 3",
        ] {
            assert_eq!(resolve(arguments(line)), arguments(line));
        }
    }
}
