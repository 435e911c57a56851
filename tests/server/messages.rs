//! The server's log messages, and `CONFIG REWRITE`.

use std::fs;

use quipu_testkit::{Site, temp_dir, wait_for};
use serde_json::Value;

use crate::spawn_server;

#[test]
fn messages_have_time_and_level_and_go_to_a_file() {
    let dir = temp_dir();
    let server = spawn_server(
        &dir,
        "--port 0 --data data --site paris --log-format json --loglevel verbose --logfile quipu.log",
    );

    let read = || fs::read_to_string(dir.path().join("quipu.log")).unwrap_or_default();
    wait_for("the first message", || {
        read().contains("INCR likes").then_some(())
    });

    assert_eq!(server.stop(), Some(0));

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
    let dir = temp_dir();
    let path = dir.path().join("quipu.conf");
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
