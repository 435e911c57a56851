//! Hash fields follow the expiry rules of keys: each random history runs on both, and after each step every site must
//! show the same value and expiry for both.

use std::ops::Range;

use fastrand::Rng;
use serde_bytes::Bytes;

use crate::causal::NEVER;
use crate::format::FORMAT;
use crate::testing::{id, receive_all, restored, say};
use crate::types::string::expiry::UntimedExpiry;
use crate::types::{Change, Fields};
use crate::{Reply, Store};

const START: u64 = 1_000_000;
const SITES: [&str; 3] = ["paris", "tokyo", "lima"];

/// The commands on the key `k`, and on the field `f` of the hash `h`. `#` is a number, and `~` a TTL.
const COMMANDS: [(&str, &str); 12] = [
    ("INCRBY k #", "HINCRBY h f #"),
    ("INCRBY k #", "HINCRBY h f #"),
    ("INCRBY k #", "HINCRBY h f #"),
    ("SET k #", "HSET h f #"),
    ("SET k # PX ~", "HSETEX h PX ~ FIELDS 1 f #"),
    ("SET k # KEEPTTL", "HSETEX h KEEPTTL FIELDS 1 f #"),
    ("SET k # XX PX ~", "HSETEX h FXX PX ~ FIELDS 1 f #"),
    ("PEXPIRE k ~", "HPEXPIRE h ~ FIELDS 1 f"),
    ("PEXPIRE k ~", "HPEXPIRE h ~ FIELDS 1 f"),
    ("PEXPIRE k ~ NX", "HPEXPIRE h ~ NX FIELDS 1 f"),
    ("PERSIST k", "HPERSIST h FIELDS 1 f"),
    ("DEL k", "HDEL h f"),
];

/// One step of a history.
#[derive(Debug)]
enum Step {
    /// A site executes one of the [`COMMANDS`].
    Command {
        site: usize,
        command: usize,
        number: u64,
        ttl: u64,
    },
    /// A site gets all frames that another one has.
    Pass {
        from: usize,
        to: usize,
    },
    /// A site starts again from a snapshot.
    Restart(usize),
    /// All sites exchange their frames, and one removes what has expired.
    Collect(usize),
    /// A site begins to write the newest format.
    Upgrade(usize),
    Wait(u64),
}

/// The state of a history.
struct Run {
    /// The time by which each site's clock is ahead of `now`, in milliseconds.
    skews: [u64; 3],
    now: u64,
    is_field: bool,
    /// Whether each site writes the expiries of fields as in format 6.
    are_old: [bool; 3],
}

/// Three sites that use either the key or the field.
type Cluster = crate::testing::Cluster<Run>;

impl Cluster {
    fn new(is_field: bool, format: u8, skews: [u64; 3]) -> Self {
        let run = Run {
            skews,
            now: START,
            is_field,
            are_old: [format == 6; 3],
        };
        let mut cluster = Self::of(&SITES, 0, run);
        cluster.run(&Step::Wait(0));
        cluster
    }

    fn run(&mut self, step: &Step) {
        match *step {
            Step::Command {
                site,
                command,
                number,
                ttl,
            } if self.model.are_old[site] => {
                run_in_format_6(&mut self.sites[site], COMMANDS[command].1, number, ttl);
            }
            Step::Command {
                site,
                command,
                number,
                ttl,
            } => {
                let line = if self.model.is_field {
                    COMMANDS[command].1
                } else {
                    COMMANDS[command].0
                };
                say(
                    &mut self.sites[site],
                    &line
                        .replace('#', &number.to_string())
                        .replace('~', &ttl.to_string()),
                );
            }
            Step::Pass { from, to } => {
                self.pass(from, to, usize::MAX);
                // A frame of the newest format makes its receiver switch.
                self.model.are_old[to] &= self.model.are_old[from];
            }
            Step::Restart(site) => _ = self.restart(site),
            Step::Collect(site) => {
                self.heal();
                self.model.are_old = [self.model.are_old == [true; 3]; 3];
                let version = self.sites[site].version();
                self.sites[site].remove_expired(0, self.model.now, &version, 100);
            }
            Step::Upgrade(site) => self.model.are_old[site] = false,
            Step::Wait(millis) => self.model.now += millis,
        }

        for site in 0..SITES.len() {
            self.log(site);
            self.sites[site].set_time(self.model.now + self.model.skews[site]);
        }
    }

    /// Returns the value and the expiry that each site shows.
    fn read_all(&mut self) -> Vec<(Reply, Reply)> {
        let is_field = self.model.is_field;
        let read = |site: &mut Store| {
            if !is_field {
                return (
                    say(site, "GET k"),
                    Reply::Array(vec![say(site, "PEXPIRETIME k")]),
                );
            }

            let value = say(site, "HGET h f");
            let values = if value == Reply::Null {
                Vec::new()
            } else {
                vec![value.clone()]
            };
            assert_eq!(say(site, "HVALS h"), Reply::Array(values));
            (value, say(site, "HPEXPIRETIME h FIELDS 1 f"))
        };
        self.sites.iter_mut().map(read).collect()
    }
}

/// Makes changes like those of a command on the field in format 6: a write of the value, an untimed expiry, or both.
fn run_in_format_6(store: &mut Store, line: &str, number: u64, ttl: u64) {
    let scalar = |store: &Store| {
        Some(
            store
                .keys
                .content(b"h")?
                .part::<Fields>()?
                .scalar(b"f")?
                .into_owned(),
        )
    };
    let before = scalar(store).and_then(|_| store.part::<Fields>(b"h").ok()??.expiry(b"f"));
    let name = line.split(' ').next().unwrap();
    match name {
        "HINCRBY" | "HDEL" => _ = say(store, &line.replace('#', &number.to_string())),
        "HSET" | "HSETEX" => store.write_field(b"h", b"f", number.to_string().as_bytes()),
        _ => {}
    }

    let until = match name {
        "HINCRBY" => before.filter(|until| *until > store.now()),
        "HPERSIST" => Some(NEVER),
        _ => line.contains('~').then_some(store.now() + ttl),
    };
    let is_visible = say(store, "HEXISTS h f") == Reply::Integer(1);
    if let Some((field, until)) = scalar(store).zip(until).filter(|_| is_visible) {
        store.change(&Change::UntimedExpiry {
            key: Bytes::new(b"h"),
            field: Bytes::new(b"f"),
            expiry: UntimedExpiry::new(&field, until, name == "HINCRBY"),
        });
    }
}

/// Returns a random history, and each site's clock skew. TTLs and waits are of the same scale, so that many TTLs pass.
fn history(seed: u64) -> (Vec<Step>, [u64; 3]) {
    let mut rng = Rng::with_seed(seed);
    let scale = [60, 300, 3000][rng.usize(..3)];
    let max_skew = if rng.bool() { 1 } else { scale };
    let skews = [(); 3].map(|()| rng.u64(..max_skew));

    let step = |number: u64| {
        let site = rng.usize(..3);
        match rng.u8(..24) {
            0..11 => {
                let command = rng.usize(..COMMANDS.len());
                let ttl = rng.u64(1..3 * scale);
                Step::Command {
                    site,
                    command,
                    number: 1 << (number % 40),
                    ttl,
                }
            }
            11..15 => Step::Pass {
                from: site,
                to: (site + rng.usize(1..3)) % 3,
            },
            15 => Step::Restart(site),
            16 => Step::Collect(site),
            _ => Step::Wait(rng.u64(..scale)),
        }
    };
    ((0..10 + seed % 60).map(step).collect(), skews)
}

/// Returns the seeds to run. `QUIPU_HISTORIES=41..42` chooses others.
fn seeds() -> Range<u64> {
    let chosen = std::env::var("QUIPU_HISTORIES").unwrap_or_default();
    let parse = |(first, end): (&str, &str)| Some(first.parse().ok()?..end.parse().ok()?);
    chosen.split_once("..").and_then(parse).unwrap_or(0..200)
}

/// Runs a history on the key and on the field. Describes the first difference, if there is one. It also counts as
/// a difference if the field is gone at the end, but its key is still stored.
fn difference(steps: &[Step], skews: [u64; 3]) -> Option<String> {
    let [mut keys, mut fields] =
        [false, true].map(|is_field| Cluster::new(is_field, FORMAT, skews));
    let end = [
        Step::Collect(0),
        Step::Wait(20_000),
        Step::Collect(1),
        Step::Collect(2),
        Step::Collect(0),
    ];
    for (at, step) in steps.iter().chain(&end).enumerate() {
        keys.run(step);
        fields.run(step);

        let key = keys.read_all();
        let field = fields.read_all();
        if let Some(site) = (0..3).find(|site| key[*site] != field[*site]) {
            let [key, field] = [(&key, &keys), (&field, &fields)].map(|(shown, cluster)| {
                format!(
                    "{:?} from {:?}",
                    shown[site],
                    cluster.sites[site].dump().into_values().next()
                )
            });
            return Some(format!(
                "after step {at}, site {site} shows\n{key}\n{field}"
            ));
        }
    }

    let has_leftovers =
        fields.read_all()[0].0 == Reply::Null && fields.sites[0].keys.stored_len() > 0;
    has_leftovers.then(|| format!("the field has left {:?}", fields.sites[0].dump()))
}

#[test]
#[ignore = "slow: many seeds"]
fn a_field_has_the_value_and_the_ttl_that_a_key_has_after_the_same_history() {
    for seed in seeds() {
        let (mut steps, skews) = history(seed);
        let Some(mut mismatch) = difference(&steps, skews) else {
            continue;
        };

        // Shrink the history: drop every step that the mismatch does not need.
        for at in (0..steps.len()).rev() {
            let step = steps.remove(at);
            match difference(&steps, skews) {
                Some(same) => mismatch = same,
                None => steps.insert(at, step),
            }
        }
        panic!("seed {seed}, skews {skews:?}: {steps:?}\n{mismatch}");
    }
}

#[test]
#[ignore = "slow: many random cases"]
fn sites_agree_on_fields_across_the_upgrade_from_format_6() {
    for seed in seeds() {
        let (mut steps, skews) = history(seed);
        let mut rng = Rng::with_seed(seed);
        for site in 0..3 {
            steps.insert(rng.usize(..steps.len()), Step::Upgrade(site));
        }

        let mut cluster = Cluster::new(true, 6, skews);
        for step in &steps {
            let before = cluster.read_all();
            cluster.run(step);
            let is_kept = !matches!(step, Step::Upgrade(_) | Step::Restart(_))
                || cluster.read_all() == before;
            assert!(is_kept, "seed {seed}: {step:?} has changed a value");
        }

        // A merge of snapshots is not exact, but must give content that survives a restart.
        let mut merged = restored(&cluster.sites[0], "copy", 1);
        for site in &cluster.sites[1..] {
            merged.merge(site.snapshot()).unwrap();
        }
        assert_eq!(
            restored(&merged, "copy", 2).dump(),
            merged.dump(),
            "seed {seed}"
        );

        cluster.heal();
        cluster.model.now += skews.iter().max().unwrap();
        cluster.model.skews = [0; 3];
        cluster.run(&Step::Wait(0));
        for _ in 0..4 {
            let shown = cluster.read_all();
            assert!(
                shown.iter().all(|one| *one == shown[0]),
                "seed {seed}, skews {skews:?}: {shown:?}\n{steps:?}"
            );
            cluster.run(&Step::Wait(rng.u64(..1000)));
        }
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn a_snapshot_whose_chunks_are_newer_than_its_head_has_the_same_field() {
    for seed in seeds() {
        let (steps, skews) = history(seed);
        let mut cluster = Cluster::new(true, FORMAT, skews);
        let (first, rest) = steps.split_at(steps.len() / 2);
        for step in first {
            cluster.run(step);
        }

        let mut copy = Store::restore(id("copy", 1), 7, &cluster.sites[0].snapshot_head()).unwrap();
        for step in rest {
            cluster.run(step);
        }
        for chunk in cluster.sites[0].chunks(1000) {
            copy.add_chunk(&chunk).unwrap();
        }
        receive_all(&mut copy, &cluster.wals[0]);
        copy.set_time(cluster.sites[0].now());

        cluster.sites[1] = copy;
        let shown = cluster.read_all();
        assert_eq!(
            shown[1], shown[0],
            "seed {seed}, skews {skews:?}: {steps:?}"
        );
    }
}
