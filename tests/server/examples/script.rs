//! Runs examples of the manual as a shell script, and checks their replies.
//!
//! Every command must succeed. A comment `# prints TEXT` also checks its output, whose lines are joined by spaces. In
//! that text, `…` stands for anything.

use std::path::Path;
use std::time::Duration;
use std::{env, fs};

use quipu_testkit::{Ports, Process, SPEEDUP, program, root, temp_dir, tool, tool_command};

/// The ports that the examples use. Each is replaced by a free one, and neighbours remain neighbours.
const PORTS: [&str; 18] = [
    "4223", "6379", "6380", "6390", "7000", "7001", "7002", "7003", "7004", "7009", "7011", "7012",
    "7014", "7200", "7201", "7210", "7220", "8080",
];

/// The shell's settings, and the functions that scripts may call.
const PRELUDE: &str = include_str!("prelude.sh");

/// Runs the commands in an empty directory, and returns the shell once it has ended. A failing test prints its output.
pub(super) fn run(name: &str, commands: &str) -> Process {
    let dir = temp_dir();
    let ports = Ports::reserve(PORTS.len().try_into().unwrap());
    let lines: Vec<_> = commands.lines().map(with_check).collect();
    let script = format!("{PRELUDE}\n{}\n", lines.join("\n"));
    fs::write(
        dir.path().join("script.sh"),
        with_ports(&script, ports.first()),
    )
    .unwrap();

    let programs = Path::new(&program()).parent().unwrap().to_owned();
    let nats = tool("nats-server");
    let path = format!(
        "{}:{}:{}",
        programs.display(),
        nats.parent().unwrap().display(),
        env::var("PATH").unwrap()
    );
    let mut bash = tool_command("bash");
    bash.arg("script.sh").current_dir(&dir);
    bash.env_clear().envs([SPEEDUP, ("PATH", path.as_str())]);
    bash.env("HOME", dir.path()).env("CHECKOUT", root());

    let mut shell = Process::spawn(name, &mut bash);
    shell.set_timeout(Duration::from_mins(8));
    if shell.try_until("its end", || shell.status()).is_err() {
        assert_eq!(shell.stop(), Some(0), "{name} has timed out");
    }
    shell
}

/// Turns a comment `# prints TEXT` into a check.
fn with_check(line: &str) -> String {
    let Some((command, text)) = line.split_once("# prints ") else {
        return line.to_owned();
    };
    let pattern = text.replace('\'', r"'\''").replace('…', "'*'");
    format!(r#"out=$({command}); echo "$out"; [[ ${{out//$'\n'/ }} == '{pattern}' ]] || exit 1"#)
}

fn with_ports(script: &str, first_port: u16) -> String {
    let is_separator = |character: char| !character.is_ascii_alphanumeric();
    let replace = |part: &str| {
        let word = part.trim_end_matches(is_separator);
        match PORTS
            .iter()
            .zip(first_port..)
            .find(|(port, _)| **port == word)
        {
            Some((_, free)) => part.replace(word, &free.to_string()),
            None => part.to_owned(),
        }
    };
    script.split_inclusive(is_separator).map(replace).collect()
}

#[test]
#[ignore = "needs nats-server"]
fn a_script_fails_on_another_reply_or_a_failed_command() {
    for (commands, code) in [
        ("echo '[a]'; echo 12  # prints [a] 1…", 0),
        ("echo a  # prints [a]", 1),
        ("echo 12  # prints 1\ntrue", 1),
        ("false\ntrue", 1),
        ("exits 1 true\ntrue", 1),
    ] {
        assert_eq!(
            run("the script", commands).until_exited(),
            Some(code),
            "{commands}"
        );
    }
}
