//! Runs the commands of the manual's page of procedures.

use std::path::Path;
use std::time::Duration;
use std::{env, fs};

use quipu_testkit::{Ports, Process, SPEEDUP, program, root, temp_dir, tool, tool_command};

/// The page's sites have consecutive ports from this one on.
const FIRST_PORT: u16 = 7001;
const SITES: u16 = 4;

/// Ends the script at the first failure, and its servers with it.
const PRELUDE: &str = "set -ev; trap 'kill -9 $(jobs -p) || true' EXIT; trap 'exit 1' TERM";

/// Returns the shell blocks of the page as one script. A comment `# prints TEXT` becomes a check.
fn script(first_port: u16) -> String {
    let page = fs::read_to_string(root().join("docs/server/procedures.md")).unwrap();
    let blocks = page.split("```sh\n").skip(1);
    let lines = blocks.flat_map(|rest| rest.split("```").next().unwrap().lines());
    let lines = lines.map(|line| match line.split_once("# prints ") {
        Some((command, text)) => {
            format!("out=$({command}); echo \"$out\"; test \"$out\" = '{text}'")
        }
        None => line.to_owned(),
    });

    let mut script = lines.collect::<Vec<_>>().join("\n");
    for site in 0..SITES {
        script = script.replace(
            &(FIRST_PORT + site).to_string(),
            &(first_port + site).to_string(),
        );
    }
    format!("{PRELUDE}\n{script}\n")
}

#[test]
#[ignore = "needs nats-server, openssl and redis-cli"]
fn all_procedures_of_the_manual_work() {
    let dir = temp_dir();
    let ports = Ports::reserve(SITES);
    let script = script(ports.first());
    assert!(script.contains("quipu restore"), "{script}");
    fs::write(dir.path().join("procedures.sh"), script).unwrap();

    let programs = Path::new(&program()).parent().unwrap().to_owned();
    let nats = tool("nats-server");
    let path = format!(
        "{}:{}:{}",
        programs.display(),
        nats.parent().unwrap().display(),
        env::var("PATH").unwrap()
    );
    let mut bash = tool_command("bash");
    bash.arg("procedures.sh").current_dir(&dir);
    bash.env_clear().envs([SPEEDUP, ("PATH", path.as_str())]);

    let mut shell = Process::spawn("the procedures", &mut bash);
    shell.set_timeout(Duration::from_mins(2));
    let status = shell.try_until("their end", || shell.status());
    assert_eq!(
        status.map_or_else(|_| shell.stop(), |status| status.code()),
        Some(0)
    );
}
