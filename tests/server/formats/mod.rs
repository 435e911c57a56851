//! Stored data of earlier releases. Every later release must read all of it.
//!
//! `recorded/N` holds the fixtures of the release with format N, each with the replies to some commands:
//!
//! | fixture | content |
//! |---|---|
//! | `folder` | a data directory with a snapshot, several incarnations, conflicts, and a torn write in its WAL |
//! | `link-accepted`, `link-dialled` | both directions of a replication link |
//! | `backup`, `ranges`, `shared-log` | since format 5: a backup, a directory with three ranges, the files of NATS |
//! | `elected` | since format 6: the directories of two voters and a witness, with decisions, a lock and an outbox |
//!
//! The fixtures of one format are a *set*. Each fixture contains all data types of its release. A set never changes;
//! `cargo xtask record` adds one. `formats/stopped.rs` describes `recorded/stopped`.

mod elected;
pub(crate) mod link;
mod record;
pub(crate) mod stopped;

use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};

use quipu_server::OLDEST_WRITTEN;
use quipu_testkit::{Site, TIMEOUT, accept, root, temp_dir, wait_for};

use crate::nats::Nats;
use crate::{check_concurrently, run_quipu};
use link::{replay_accepted, replay_dialled, replay_hello};

/// Announces an address that nobody can connect to, so that sites started from a fixture dial no recorded peer.
const ANNOUNCE_NOTHING: &str = "--announce 127.0.0.1:0";

/// Keeps the recorded ids of increments from expiring.
const KEEP_IDS: &str = "--remember-ids 4000000000";

#[test]
fn directories_of_earlier_releases_are_read_completely() {
    check_sets_with("folder", check_directory);
}

#[test]
#[ignore = "slow: starts many processes"]
fn links_of_earlier_releases_replicate_all_data_or_are_refused() {
    check_sets_with("link-accepted", check_link);
}

#[test]
#[ignore = "slow: starts many processes"]
fn backups_of_earlier_releases_are_read_completely() {
    check_sets_with("backup", check_backup);
}

#[test]
#[ignore = "slow: starts many processes"]
fn ranges_of_earlier_releases_are_read_completely() {
    check_sets_with("ranges", check_ranges);
}

#[test]
#[ignore = "slow: starts many processes"]
fn elected_homes_of_earlier_releases_keep_their_decisions() {
    check_sets_with("elected", elected::check);
}

#[test]
#[ignore = "needs nats-server"]
fn shared_logs_of_earlier_releases_are_read_completely() {
    check_sets_with("shared-log", check_shared_log);
}

/// With `QUIPU_RECORD=release`, this test also adds the set to the repository.
#[test]
#[ignore = "needs nats-server"]
fn a_set_that_this_release_records_is_read_completely() {
    let set = temp_dir();
    let format = record::record_set(set.path());
    let checks = [
        check_directory,
        check_link,
        check_backup,
        check_ranges,
        check_shared_log,
        elected::check,
    ];
    check_concurrently(checks, |check| check(set.path()));

    if std::env::var("QUIPU_RECORD").is_ok_and(|what| what == "release") {
        let recorded = formats_dir().join(format.to_string());
        // A release that keeps the format adds no set.
        if !recorded.exists() {
            copy_directory(set.path(), &recorded);
        }
    }
}

fn formats_dir() -> PathBuf {
    root().join("tests/server/recorded")
}

/// Checks every recorded set that has this fixture.
fn check_sets_with(fixture: &str, check: fn(&Path)) {
    let sets = fs::read_dir(formats_dir())
        .unwrap()
        .map(|set| set.unwrap().path());
    let sets: Vec<PathBuf> = sets.filter(|set| set.join(fixture).exists()).collect();
    assert!(!sets.is_empty(), "no set has the fixture `{fixture}`");
    check_concurrently(sets, |set| check(&set));
}

fn check_directory(set: &Path) {
    let mut site = start_from_fixture(&set.join("folder"), "");
    expect_replies(&site, &set.join("replies"));

    // New writes to the old directory survive a restart.
    site.client().expect(&[("SET new here", "+OK")]);
    site.kill();
    site.restart();
    site.client()
        .expect(&[("GET new", "\"here\""), ("SCARD tags", ":4")]);
}

/// Replays both recorded ends of the link to a new site, and compares its replies with the recorded ones. The site
/// must refuse a release before the previous one.
fn check_link(set: &Path) {
    let accepted = fs::read(set.join("link-accepted")).unwrap();
    let dialled = fs::read(set.join("link-dialled")).unwrap();

    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let site = Site::start(
        "rome",
        &format!("{ANNOUNCE_NOTHING} --peer 127.0.0.1:{port}"),
    );

    let paris = accept(&listener);
    let format = set
        .file_name()
        .and_then(|name| name.to_str()?.parse::<u8>().ok());
    if format.is_some_and(|format| format < OLDEST_WRITTEN) {
        replay_hello(&paris, &accepted);
        site.process
            .until_logged("upgrade all sites to 0.1.8 first, or stop all sites");
        return;
    }
    let _paris = replay_accepted(&paris, &accepted);

    // A site that has started slowly takes the recorded clock readings for stale ones. It then holds its clients for
    // 30 seconds, while it waits for a fresh one.
    let mut client = site.client();
    client.set_timeout(2 * TIMEOUT);
    client.until("EXISTS k", |reply| reply.starts_with(':'));
    let _tokyo = replay_dialled(site.port, &dialled);

    // This is the last change of the link.
    site.client()
        .until("HGET cart note", |reply| reply == "\"fragile\"");
    site.client()
        .until("GET city", |reply| reply == "\"paris\"");

    // The site adopts the recorded clocks of its peers, by which a field with a TTL of 1 ms may not have expired.
    for database in [0, 2] {
        client.call(&format!("SELECT {database}"));
        client.until("HEXISTS session gone", |reply| reply == ":0");
    }

    expect_replies(&site, &set.join("link-replies"));
}

fn check_backup(set: &Path) {
    expect_replies(
        &start_from_fixture(&set.join("backup"), ""),
        &set.join("backup-replies"),
    );

    let dir = temp_dir();
    copy_directory(&set.join("backup"), &dir.path().join("backup"));
    for line in [
        "backup --verify backup",
        "restore backup --data data --new-cluster --rename tokyo",
    ] {
        let (code, output) = run_quipu(&dir, line);
        assert_eq!(code, Some(0), "{output}");
    }
    let restored = Site::start_in(dir, "tokyo", KEEP_IDS);
    expect_replies(&restored, &set.join("backup-replies"));
}

fn check_ranges(set: &Path) {
    expect_replies(
        &start_from_fixture(&set.join("ranges"), "--ranges 3"),
        &set.join("ranges-replies"),
    );
}

/// A new site joins through the recorded log, while no other site runs.
fn check_shared_log(set: &Path) {
    let dir = temp_dir();
    copy_directory(&set.join("shared-log"), &dir.path().join("jetstream"));
    let nats = Nats::start_in(dir);
    let site = Site::start("rome", &format!("{ANNOUNCE_NOTHING} {}", nats.option()));

    // The last change of the log moves the content to this database.
    wait_for("the end of the log", || {
        run_commands(&site, ["SELECT 2", "GET likes"].into_iter())
            .ends_with("\"42\"\n")
            .then_some(())
    });
    expect_replies(&site, &set.join("shared-log-replies"));
}

/// Commands whose replies are lists in any order.
const UNORDERED: [&str; 6] = ["SMEMBERS", "SINTER", "SDIFF", "HKEYS", "HGETALL", "KEYS"];

/// Runs commands on one connection, and returns a line for each: the command, a tab and the reply. The replies of
/// [`UNORDERED`] commands are sorted.
fn run_commands<'a>(site: &Site, commands: impl Iterator<Item = &'a str>) -> String {
    let mut client = site.client();
    let answer = |command: &str| {
        let mut reply = client.call(command);
        if UNORDERED.iter().any(|word| command.starts_with(word)) {
            let mut parts: Vec<&str> = reply.trim_matches(['*', '[', ']']).split(' ').collect();
            parts.sort_unstable();
            reply = parts.join(" ");
        }
        format!("{command}\t{reply}\n")
    };
    commands.map(answer).collect()
}

/// Runs the recorded commands again, and compares the replies.
fn expect_replies(site: &Site, path: &Path) {
    let recorded = with_added_fields(&fs::read_to_string(path).unwrap());
    let commands = recorded
        .lines()
        .filter_map(|line| line.split_once('\t'))
        .map(|(command, _)| command);
    assert!(
        recorded.lines().count() > 40,
        "{} lacks replies",
        path.display()
    );

    for (line, recorded_line) in run_commands(site, commands).lines().zip(recorded.lines()) {
        assert_eq!(line, recorded_line, "{}", path.display());
    }
}

/// Adds the fields that JSON replies have gained since they were recorded: an order's `due`.
fn with_added_fields(recorded: &str) -> String {
    recorded.replace(
        r#"\"orders\":[{\"id\""#,
        r#"\"orders\":[{\"due\":[{\"notes\":[],\"product\":\"milk\",\"quantity\":2}],\"id\""#,
    )
}

/// Copies a directory recursively.
pub(crate) fn copy_directory(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let (from, to) = entry
            .map(|entry| (entry.path(), to.join(entry.file_name())))
            .unwrap();
        if from.is_dir() {
            copy_directory(&from, &to);
        } else {
            fs::copy(from, to).unwrap();
        }
    }
}

/// Starts a server with a copy of a recorded directory.
fn start_from_fixture(recorded: &Path, options: &str) -> Site {
    let dir = temp_dir();
    copy_directory(recorded, &dir.path().join("data"));
    let options = format!("{ANNOUNCE_NOTHING} {KEEP_IDS} {options}");
    let mut site = Site::start_in(dir, "tokyo", &options);

    // The copy stands for the original, which would not wait for the other member before it removes data.
    let marker = site.dir.path().join("data/restored");
    if marker.exists() {
        site.kill();
        fs::remove_file(marker).unwrap();
        site.restart();
    }
    site
}
