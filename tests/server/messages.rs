//! The server's log messages, and `CONFIG REWRITE`.

use std::fs;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::{Site, TempDir, wait_for};

#[test]
fn messages_have_time_and_level_and_go_to_a_file() {
    let dir = TempDir::new();
    let mut command = Command::new(env!("CARGO_BIN_EXE_quipu"));
    command.args([
        "serve",
        "--port",
        "0",
        "--data",
        "data",
        "--site",
        "paris",
        "--log-format",
        "json",
    ]);
    command
        .args(["--loglevel", "verbose", "--logfile", "quipu.log"])
        .current_dir(&dir.0);
    let mut server = command.stderr(Stdio::null()).spawn().unwrap();

    let read = || fs::read_to_string(dir.0.join("quipu.log")).unwrap_or_default();
    wait_for("the first message", || {
        read().contains("INCR likes").then_some(())
    });

    assert!(
        Command::new("kill")
            .arg(server.id().to_string())
            .status()
            .unwrap()
            .success()
    );
    assert!(server.wait().unwrap().success());

    let text = read();
    let lines: Vec<Value> = text
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert!(
        lines[0]["message"]
            .as_str()
            .unwrap()
            .starts_with("site paris listens on 127.0.0.1:"),
        "{text}"
    );
    assert!(
        lines
            .iter()
            .all(|line| line["level"] == "notice" && line["time"].as_str().unwrap().ends_with('Z'))
    );
    assert_eq!(
        lines.last().unwrap()["message"],
        "stopped; all changes are on disk"
    );
}

#[test]
fn config_rewrite_saves_changed_settings() {
    let dir = TempDir::new();
    let path = dir.0.join("quipu.conf");
    fs::write(
        &path,
        "# cache\nmaxmemory 100  # megabytes\nnotify-keyspace-events Ex\n",
    )
    .unwrap();
    let mut site = Site::start("paris", &format!("--config {}", path.display()));

    site.client().expect(&[
        (
            "CONFIG GET notify-keyspace-events",
            "*[\"notify-keyspace-events\" \"xE\"]",
        ),
        ("CONFIG SET maxmemory 200mb slowlog-max-len 5", "+OK"),
        ("CONFIG REWRITE", "+OK"),
    ]);

    let text = fs::read_to_string(&path).unwrap();
    assert_eq!(
        text,
        "# cache\nmaxmemory 209715200b  # megabytes\nnotify-keyspace-events Ex\nslowlog-max-len 5\n"
    );

    site.kill();
    site.restart();
    site.client().expect(&[
        ("CONFIG GET maxmemory", "*[\"maxmemory\" \"209715200\"]"),
        ("CONFIG GET slowlog-max-len", "*[\"slowlog-max-len\" \"5\"]"),
    ]);

    let without = Site::start("tokyo", "");
    without.client().expect(&[(
        "CONFIG REWRITE",
        "-ERR The server is running without a config file",
    )]);
}
