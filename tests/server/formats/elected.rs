//! The fixture `elected`: a cluster with an elected home, killed as a whole.
//!
//! Its directories hold Raft's votes and entries, the home's decisions, and the number of a source's last
//! command.

use std::fs;
use std::path::Path;

use quipu_testkit::{Site, temp_dir, wait_for};
use serde_json::{Value, json};

use super::record::{fill, fill_log, reads_of_both_databases, until_equal};
use super::{ANNOUNCE_NOTHING, KEEP_IDS, copy_directory, expect_replies, run_commands};
use crate::http::HttpApi;
use crate::run_quipu;

/// The names of the sites, and their own options.
const VOTERS: [(&str, &str); 3] = [
    ("paris", "--failover"),
    ("tokyo", ""),
    ("oslo", "--witness"),
];

/// Records the directories of all voters, and the fencing token of the lock. `set` is the directory with the fixtures
/// of one format.
pub(super) fn record(set: &Path) {
    let mut sites = start_voters(None);
    until_elected(&sites);
    let [paris, tokyo, _] = &sites;

    fill(paris, 0);
    fill_log(tokyo);
    tokyo
        .client()
        .expect(&[("SET account:1 100", "+OK"), ("DECRBY account:1 30", ":70")]);
    assert_eq!(send_outbox(tokyo), json!([{ "result": 1 }]));
    let token = fencing_token(paris);
    until_equal([paris, tokyo]);
    let expected = run_commands(paris, queries());

    for site in &mut sites {
        site.kill();
    }
    let fixture = set.join("elected");
    for site in &sites {
        copy_directory(&site.dir.path().join("data"), &fixture.join(&site.name));
    }
    fs::write(fixture.join("replies"), expected).unwrap();
    fs::write(fixture.join("fencing-token"), token.to_string()).unwrap();
}

/// Restores the recorded cluster. It must continue from its last decision, and elect a leader again.
pub(super) fn check(set: &Path) {
    let fixture = set.join("elected");
    let sites = start_voters(Some(&fixture));
    let [paris, tokyo, _witness] = &sites;

    // A copy of a directory has no vote, so the operator forces a home and restarts the elections.
    until_succeeds(paris, "home paris --force");
    until_succeeds(paris, "home --auto");
    until_elected(&sites);

    for site in [paris, tokyo] {
        site.client()
            .until("SET lock other NX", |reply| reply == "$-1");
        expect_replies(site, &fixture.join("replies"));
    }
    assert_eq!(send_outbox(paris), json!([{ "repeated": true }]));

    let recorded: u64 = fs::read_to_string(fixture.join("fencing-token"))
        .unwrap()
        .parse()
        .unwrap();
    tokyo
        .client()
        .expect(&[("DEL lock", ":1"), ("SET lock other NX", "+OK")]);
    assert!(fencing_token(tokyo) > recorded);
}

/// The reads whose replies do not depend on the leader.
fn queries() -> impl Iterator<Item = &'static str> {
    let reads = reads_of_both_databases().filter(|command| *command != "QUIPU.HOME");
    reads.chain(["GET account:1", "GET outbox-likes"])
}

/// Starts the voters on new directories or on copies of recorded ones.
fn start_voters(fixture: Option<&Path>) -> [Site; 3] {
    // The sites announce no address, so each one gets the earlier ones as peers.
    let mut peers = String::new();
    VOTERS.map(|(name, role)| {
        let dir = temp_dir();
        if let Some(fixture) = fixture {
            copy_directory(&fixture.join(name), &dir.path().join("data"));
        }
        let http = if role == "--witness" { "" } else { "--http 0" };
        let site = Site::start_in(
            dir,
            name,
            &format!("{ANNOUNCE_NOTHING} {KEEP_IDS} {http} {role} {peers}"),
        );
        peers = format!("{peers} --peer 127.0.0.1:{}", site.port);
        site
    })
}

/// Repeats a `quipu` command against the site until it exits with 0.
fn until_succeeds(site: &Site, command: &str) {
    let line = format!("{command} --server 127.0.0.1:{}", site.port);
    wait_for(command, || {
        (run_quipu(&site.dir, &line).0 == Some(0)).then_some(())
    });
}

/// Waits until every site reports a spare voter, that is, until all three vote.
fn until_elected(sites: &[Site]) {
    for site in sites {
        wait_for("all voters", || {
            site.client()
                .call("INFO replication")
                .contains("home_spare_voters:1")
                .then_some(())
        });
    }
}

/// Sends command number 1 of a fixed source, and returns its results. Every call sends the same command.
fn send_outbox(site: &Site) -> Value {
    let outbox = json!({ "first": 1, "commands": [["INCR", "outbox-likes"]] });
    site.call_http(
        "POST /v1/sources/source-0123456789",
        &outbox.to_string(),
        200,
    )["results"]
        .take()
}

fn fencing_token(site: &Site) -> u64 {
    let reply = site.client().call("QUIPU.FENCE lock");
    reply
        .strip_prefix(':')
        .and_then(|token| token.parse().ok())
        .unwrap_or_else(|| panic!("{reply}"))
}
