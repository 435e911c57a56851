//! The law of scans: a complete scan ends, and returns every entry that has existed throughout.
//!
//! Between its pages, entries come and go, commits lag, and the draft drops its copies. The leader changes, and sites
//! load snapshots.

use std::collections::BTreeSet;

use fastrand::Rng;

use super::cluster::Cluster;
use super::texts;
use crate::testing::say;
use crate::{Reply, Store, draft};

/// The commands for one kind of entries. `#` stands for a name.
struct ScanCommands {
    scan: &'static str,
    add: &'static str,
    remove: &'static str,
}

#[rustfmt::skip]
const KINDS: [ScanCommands; 6] = [
    ScanCommands { scan: "SCAN", add: "SET # v", remove: "DEL #" },
    ScanCommands { scan: "HSCAN k", add: "HSET k # v", remove: "HDEL k #" },
    ScanCommands { scan: "SSCAN k", add: "SADD k #", remove: "SREM k #" },
    ScanCommands { scan: "ZSCAN k", add: "ZADD k 1 #", remove: "ZREM k #" },
    ScanCommands { scan: "HSCAN k", add: "HINCRBY k # 1", remove: "HDEL k #" },
    ScanCommands { scan: "ZSCAN k", add: "ZINCRBY k 1 #", remove: "ZREM k #" },
];

/// A cluster with entries, and the place at which a client scans them.
struct ScanRun {
    cluster: Cluster,
    commands: &'static ScanCommands,
    rng: Rng,
    /// True if the commands run in the draft. Otherwise they run at `site`.
    is_strong: bool,
    site: usize,
    present: BTreeSet<String>,
    /// The entries that have existed since the scan began.
    lasting: BTreeSet<String>,
}

impl ScanRun {
    fn call(&mut self, line: &str) -> Reply {
        if self.is_strong {
            self.cluster.task(line)
        } else {
            self.cluster.plain(self.site, line)
        }
    }

    /// Adds or removes random entries. Their names are long, so that most collections are tables.
    fn change(&mut self, count: usize, percent_added: u8) {
        for _ in 0..count {
            let name = format!("{:070}", self.rng.u16(..600));
            if self.rng.u8(..100) < percent_added {
                self.call(&self.commands.add.replace('#', &name));
                self.present.insert(name);
            } else {
                self.call(&self.commands.remove.replace('#', &name));
                self.present.remove(&name);
                self.lasting.remove(&name);
            }
        }
    }

    fn disturb(&mut self) {
        let site = self.rng.usize(..3);
        let cluster = &mut self.cluster;
        match self.rng.u8(..20) {
            0 => {
                cluster.commit_all();
                cluster.elect(site, 0, 0);
                self.site = site;
            }
            1 if site != cluster.model.leader => {
                cluster.commit_all();
                cluster.reload(site);
            }
            2..5 => draft::release(
                &mut cluster.model.draft,
                &mut cluster.sites[cluster.model.leader],
            ),
            5..8 => {
                cluster.rest();
                cluster.tick(11_000);
            }
            8..11 => cluster.commit(self.rng.usize(..50)),
            _ => self.change(10, 50),
        }
    }
}

fn check_history(seed: u64) {
    let mut rng = Rng::with_seed(seed);
    let mut run = ScanRun {
        cluster: Cluster::new(),
        commands: &KINDS[rng.usize(..KINDS.len())],
        is_strong: rng.u8(..3) > 0,
        site: 1,
        present: BTreeSet::new(),
        lasting: BTreeSet::new(),
        rng: rng.fork(),
    };

    // The removals leave gaps, which a snapshot closes.
    run.change(500, 100);
    run.change(250, 0);
    run.cluster.rest();
    run.cluster.reload(2);
    if rng.bool() {
        run.cluster.tick(11_000);
    }
    run.change(rng.usize(..100), 60);
    run.lasting = run.present.clone();

    let mut cursor = "0".to_owned();
    let mut returned = BTreeSet::new();
    for _ in 0..400 {
        let line = format!("{} {cursor} COUNT 40", run.commands.scan);
        let mut page = texts(run.call(&line));
        cursor = page.remove(0);
        returned.extend(page);

        if cursor == "0" {
            let missed = run.lasting.difference(&returned).count();
            return assert_eq!(missed, 0, "seed {seed}: {line}");
        }
        run.disturb();
    }
    panic!("seed {seed}: the scan does not end");
}

#[test]
fn a_scan_returns_each_lasting_entry_in_a_few_histories() {
    (0..3).for_each(check_history);
}

#[test]
#[ignore = "slow: many seeds"]
fn a_scan_returns_each_lasting_entry() {
    (3..200).for_each(check_history);
}

/// Runs a complete scan, and returns all texts of its pages. `page` gets each command.
fn scan_all(scan: &str, mut page: impl FnMut(&str) -> Reply) -> BTreeSet<String> {
    let mut cursor = "0".to_owned();
    let mut seen = BTreeSet::new();
    for _ in 0..100 {
        let mut found = texts(page(&format!("{scan} {cursor} COUNT 50")));
        cursor = found.remove(0);
        seen.extend(found);
        if cursor == "0" {
            return seen;
        }
    }
    panic!("{scan} does not end");
}

/// Adds entries with long names, in the order of `numbers`.
fn fill(store: &mut Store, add: &str, numbers: impl Iterator<Item = u16>) {
    for number in numbers {
        say(store, &add.replace('#', &format!("{number:070}")));
    }
}

fn count_names(seen: &BTreeSet<String>) -> usize {
    seen.iter().filter(|text| text.len() == 70).count()
}

#[test]
fn a_scan_that_alternates_between_two_sites_ends_with_all_entries() {
    for ScanCommands { scan, add, .. } in KINDS {
        let mut sites = [1, 2].map(|seed| Store::new(crate::testing::id("paris", seed), seed));
        fill(&mut sites[0], add, 0..200);
        fill(&mut sites[1], add, (0..200).rev());

        let seen = scan_all(scan, |line| {
            sites.reverse();
            say(&mut sites[0], line)
        });
        assert_eq!(count_names(&seen), 200, "{scan}");
    }
}

#[test]
fn a_scan_returns_the_entries_of_a_collection_that_is_replaced_in_another_order() {
    for ScanCommands { scan, add, .. } in &KINDS[1..] {
        let mut store = crate::testing::store("paris", 1);
        fill(&mut store, add, 0..200);
        fill(&mut store, &add.replace(" k ", " new "), (0..200).rev());

        let seen = scan_all(scan, |line| {
            let page = say(&mut store, line);
            say(&mut store, "RENAME new k");
            page
        });
        assert_eq!(count_names(&seen), 200, "{scan}");
    }
}
