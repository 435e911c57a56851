//! Clusters of older formats that were stopped while each site held writes that the other lacked.
//!
//! `recorded/stopped/KIND/N` has the directories of two sites in format N. They descend from the set of that format,
//! whose third member is absent, and were written by the last program that could write it. `replies` has the replies
//! of that program after its sites had exchanged everything.
//!
//! | kind | state |
//! |---|---|
//! | `partitioned` | Both sites have written during a partition. |
//! | `half-upgraded` | The same, but tokyo has forgotten the third member, and has switched to format 9, or from 9 on to the next one. |
//! | `on-shared-log` | One site has not read the end of the log, and both have written without NATS. |
//! | `unlinked` | Rome has unlinked large hashes and sorted sets without listing their sums, and tokyo has incremented them. |
//!
//! `unlinked` is a cluster of two sites that has begun in format 10. The names of its keys say where their removals are:
//!
//! | key | removal |
//! |---|---|
//! | `searched` | Tokyo has applied it after a search of its WAL, which has the frame with the sums that it has found. |
//! | `saved` | Rome's snapshot has its frame and its tombstones. |
//! | `forgotten`, `forgotten-board` | It is in rome's WAL, and tokyo has the concurrent increments only in its own WAL. |
//! | `recent`, `quiet` | The same, but tokyo has them in memory too, or has none. |
//!
//! The writes are concurrent increments, edits, removals and expiries of the same keys. Nothing can record them again.

use std::ffi::{OsStr, OsString};
use std::ops::RangeInclusive;
use std::path::PathBuf;

use quipu_testkit::{Site, program, temp_dir, wait_for};

use super::{ANNOUNCE_NOTHING, KEEP_IDS, copy_directory, formats_dir, run_commands};
use crate::nats::Nats;
use crate::{check_concurrently, run_quipu_at};

/// The counter to which each site has added during each phase of the recording, and its sum.
const EXACT: (&str, u64) = ("exact", 1111);

/// The two sites of a recording, which run again.
pub(crate) struct Stopped {
    pub(crate) sites: [Site; 2],
    recording: PathBuf,
    /// The increments of [`EXACT`] since the recording.
    added: u64,
    nats: Option<Nats>,
}

impl Stopped {
    /// Starts copies of the recorded directories, each with its program.
    pub(crate) fn start(kind: &str, format: u8, programs: [&OsString; 2]) -> Self {
        let recording = formats_dir().join(format!("stopped/{kind}/{format}"));
        let copy = |from: &str, to: &str| {
            let dir = temp_dir();
            copy_directory(&recording.join(from), &dir.path().join(to));
            dir
        };
        let start = |program: &OsStr, name: &str, options: &str| {
            let options = format!("{ANNOUNCE_NOTHING} {KEEP_IDS} {options}");
            Site::new(program, copy(name, "data"), name, &options)
        };

        let nats =
            (kind == "on-shared-log").then(|| Nats::start_in(copy("jetstream", "jetstream")));
        let log = nats.as_ref().map(Nats::option);
        let name = if log.is_some() { "lima" } else { "tokyo" };
        let first = start(programs[0], name, log.as_deref().unwrap_or_default());
        let join = log.unwrap_or_else(|| format!("--peer 127.0.0.1:{}", first.port));
        Self {
            sites: [first, start(programs[1], "rome", &join)],
            recording,
            added: 0,
            nats,
        }
    }

    /// Stops a site, and starts it with a program.
    pub(crate) fn restart(&mut self, index: usize, program: &OsStr) {
        if self.nats.is_none() {
            let other = self.sites[1 - index].port;
            self.sites[index].options =
                format!("{ANNOUNCE_NOTHING} {KEEP_IDS} --peer 127.0.0.1:{other}");
        }
        self.sites[index].stop();
        self.sites[index].restart_as(program);
    }

    /// Adds to the counter at each site at once, and waits until both have all recorded replies and the exact sum.
    #[expect(clippy::print_stdout, reason = "a failure shows the differing replies")]
    pub(crate) fn check(&mut self) {
        let (key, sum) = EXACT;
        for site in &self.sites {
            site.client()
                .until(&format!("INCR {key}"), |reply| reply.starts_with(':'));
            self.added += 1;
        }

        let recorded = std::fs::read_to_string(self.recording.join("replies")).unwrap();
        let total = format!("\"{}\"", sum + self.added);
        let expected = recorded.replace(
            &format!("GET {key}\t\"{sum}\""),
            &format!("GET {key}\t{total}"),
        );
        assert!(expected != recorded && expected.lines().count() > 100);

        for site in &self.sites {
            site.client()
                .until(&format!("GET {key}"), |reply| reply == total);
        }
        for site in &self.sites {
            // A site first asks for the values of the patches that it could not apply.
            let commands = || expected.lines().filter_map(|line| line.split('\t').next());
            wait_for(
                &format!("the replies of {}", self.recording.display()),
                || {
                    let replies = run_commands(site, commands());
                    let difference = replies
                        .lines()
                        .zip(expected.lines())
                        .find(|(is, was)| is != was);
                    difference
                        .inspect(|lines| println!("{lines:?}"))
                        .is_none()
                        .then_some(())
                },
            );
        }
    }
}

/// Starts both sites of each recording with this release, and then again from a snapshot and from a mixed WAL.
fn check_all(kind: &str, formats: RangeInclusive<u8>) {
    check_concurrently(formats, |format| {
        let program = program();
        let mut cluster = Stopped::start(kind, format, [&program; 2]);
        cluster.check();

        let site = &cluster.sites[0];
        site.client().call("BGREWRITEAOF");
        wait_for("the snapshot", || {
            (site.info("aof_base_size") > 0 && site.info("aof_rewrite_in_progress") == 0)
                .then_some(())
        });
        for index in [0, 1] {
            cluster.restart(index, &program);
            cluster.check();
        }
    });
}

#[test]
#[ignore = "slow: starts many processes"]
fn sites_that_were_stopped_during_a_partition_exchange_their_older_frames() {
    check_all("partitioned", 4..=10);
}

#[test]
#[ignore = "slow: starts many processes"]
fn sites_that_were_stopped_half_upgraded_exchange_frames_of_both_formats() {
    check_all("half-upgraded", 4..=10);
}

#[test]
#[ignore = "needs nats-server"]
fn sites_that_were_stopped_append_their_older_frames_to_the_shared_log() {
    check_all("on-shared-log", 5..=10);
}

#[test]
#[ignore = "slow: starts many processes"]
fn removals_without_a_list_of_sums_keep_exactly_the_concurrent_increments() {
    check_all("unlinked", 10..=10);
}

#[test]
#[ignore = "slow: starts many processes"]
fn a_site_that_is_forgotten_during_an_upgrade_is_reported_until_it_is_expelled() {
    // In the first recording, an earlier program has forgotten the site.
    for (kind, forgotten) in [("half-upgraded", ":0"), ("partitioned", ":1")] {
        let mut cluster = Stopped::start(kind, 8, [&program(); 2]);
        cluster.check();
        let tokyo = &cluster.sites[0];
        let mut client = tokyo.client();
        client.expect(&[("QUIPU.FORGET paris", forgotten)]);

        let note = "forgotten during an upgrade";
        let is_reported = || run_quipu_at(tokyo, "doctor").1.contains(note);
        assert!(is_reported(), "{kind}");
        client.expect(&[("QUIPU.EXPEL paris", ":1"), ("QUIPU.EXPEL paris", ":0")]);
        assert!(!is_reported(), "{kind}");
    }
}
