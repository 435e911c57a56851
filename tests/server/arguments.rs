//! Malformed arguments: the server rejects every command that Redis rejects, and keeps the connection open.

use std::collections::BTreeSet;
use std::fs;

use quipu_testkit::{Client, Site, root};

use crate::redis::Redis;

/// Replacements for a number. `N` stands for the number itself.
const NUMBERS: [&str; 7] = [
    "+N",
    "0N",
    "N.5",
    "-1",
    "nan",
    "9223372036854775807",
    "-9223372036854775808",
];

/// Commands that change the connection or its replies, or whose reply grows with a numeric argument.
const SKIPPED: [&str; 21] = [
    "ACL",
    "AUTH",
    "CLIENT",
    "COMMAND",
    "CONFIG",
    "DISCARD",
    "EXEC",
    "HELLO",
    "HRANDFIELD",
    "MULTI",
    "PSUBSCRIBE",
    "PUNSUBSCRIBE",
    "QUIT",
    "RESET",
    "SRANDMEMBER",
    "SSUBSCRIBE",
    "SUBSCRIBE",
    "SUNSUBSCRIBE",
    "UNSUBSCRIBE",
    "WATCH",
    "ZRANDMEMBER",
];

/// Server commands that the scripts in `redis/` do not contain.
const EXTRA_COMMANDS: &str = "SELECT 0\nSLOWLOG GET 1\nPUBSUB CHANNELS a\nWAIT 0 1\nMEMORY USAGE k SAMPLES 5\nREPLCONF listening-port 5";

/// Returns the variants of a command with one mistake each: an extra, missing or replaced argument.
fn mutations(args: &[&str]) -> Vec<String> {
    let line = args.join(" ");
    let mut all = vec![
        format!("{line} junk"),
        format!("{line} {}", args[args.len() - 1]),
    ];

    for (index, word) in args.iter().enumerate().skip(1) {
        let numbers = if word.parse::<f64>().is_ok() {
            &NUMBERS[..]
        } else {
            &[]
        };
        for new in ["", "junk"].iter().chain(numbers) {
            all.push(format!(
                "{} {} {}",
                args[..index].join(" "),
                new.replace('N', word),
                args[index + 1..].join(" ")
            ));
        }
    }

    all
}

/// Runs the commands, and returns for each one whether it failed. Each runs in a transaction, so that none blocks.
fn run_and_flag_errors(client: &mut Client, commands: &[String]) -> Vec<bool> {
    let lines: Vec<String> = commands
        .iter()
        .flat_map(|line| ["MULTI", line, "EXEC"].map(str::to_owned))
        .collect();
    let replies = client.pipeline(&lines);
    replies
        .chunks(3)
        .map(|replies| replies[2].starts_with('-') || replies[2].starts_with("*[-"))
        .collect()
}

#[test]
#[ignore = "needs redis-server"]
fn nothing_is_accepted_that_redis_refuses() {
    let redis = Redis::start();
    let site = Site::start("paris", "");

    let files = fs::read_dir(root().join("tests/server/redis")).unwrap();
    let mut scripts: Vec<String> = files
        .map(|file| fs::read_to_string(file.unwrap().path()).unwrap())
        .collect();
    scripts.sort_unstable();

    let mut mutated_shapes = BTreeSet::new();
    let mut wrongly_accepted = Vec::new();
    let mut refused = 0;
    for script in scripts.iter().map(String::as_str).chain([EXTRA_COMMANDS]) {
        let mut commands = vec!["FLUSHALL".to_owned()];
        for line in script.lines().map(|line| line.trim_start_matches('~')) {
            let args: Vec<&str> = line.split(' ').collect();
            if line.is_empty()
                || line.contains(['#', '"', '\''])
                || SKIPPED.contains(&&*args[0].to_uppercase())
            {
                continue;
            }

            // Mutate only the first command with each combination of length, name and options.
            let is_option = |word: &&str| word.bytes().all(|byte| byte.is_ascii_uppercase());
            if mutated_shapes.insert((
                args.len(),
                args.iter().copied().filter(is_option).collect::<Vec<_>>(),
            )) {
                commands.extend(mutations(&args));
            }
            commands.push(line.to_owned());
        }

        let theirs = run_and_flag_errors(&mut Client::connect(redis.port), &commands);
        let ours = run_and_flag_errors(&mut site.client(), &commands);
        refused += theirs.iter().filter(|fails| **fails).count();
        for (index, command) in commands.into_iter().enumerate() {
            if theirs[index] && !ours[index] {
                wrongly_accepted.push(command);
            }
        }
    }

    assert!(refused > 5000, "only {refused} commands are malformed");
    assert!(wrongly_accepted.is_empty(), "{wrongly_accepted:#?}");
}
