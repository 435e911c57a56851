//! Random executions in which each task must have the replies of a store with all keys.
//!
//! `commands.txt` has the templates of the commands. A leading `?` marks one whose reply may come in any order.

use std::collections::BTreeSet;

use fastrand::Rng;

use super::cluster::{Cluster, run, split_args};
use crate::draft::state::holds;
use crate::testing::{apply, call_in, frames_of, restored};
use crate::{COMMANDS, CommandSpec, ELECTED, Reply, Store, digest, draft};

const STEPS: usize = 400;

/// The commands that are not in `commands.txt`. Flushes are rarer, and the others have tests of their own.
const OTHERS: [&str; 6] = [
    "flushall",
    "flushdb",
    "quipu.once",
    "randomkey",
    "quipu.stock",
    "quipu.fence",
];

fn templates() -> impl Iterator<Item = &'static str> + Clone {
    include_str!("commands.txt")
        .lines()
        .filter(|line| !line.starts_with('#'))
}

/// The random commands of one execution. Each has only some types, so that commands meet the same keys.
struct Workload {
    rng: Rng,
    templates: Vec<&'static str>,
    kinds: Vec<char>,
}

impl Workload {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed);
        let all = "knshlzxpge";
        let kinds: Vec<char> = all
            .chars()
            .cycle()
            .skip(rng.usize(..all.len()))
            .take(rng.usize(1..=4))
            .collect();
        let is_of = |line: &str, kind: &char| line.contains(&format!("${kind}"));
        let is_general = |line: &&str| !all.chars().any(|kind| is_of(line, &kind));
        let typed = templates().filter(|line| kinds.iter().any(|kind| is_of(line, kind)));
        let general = templates().filter(is_general).filter(|_| rng.bool());
        Self {
            templates: typed.clone().chain(typed).chain(general).collect(),
            rng,
            kinds,
        }
    }

    /// Returns a database and a command.
    fn next(&mut self, now: u64) -> (usize, String) {
        let rng = &mut self.rng;
        let template = match rng.u8(..200) {
            0 => "FLUSHALL",
            1 => "FLUSHDB",
            _ => self.templates[rng.usize(..self.templates.len())],
        };

        let mut parts = template.split('$');
        let mut line = parts.next().unwrap().to_owned();
        for part in parts {
            let value = match part.as_bytes()[0] {
                b'v' => ["a", "b", "c", "0", "1"][rng.usize(..5)].to_owned(),
                b'i' => rng.u8(..10).to_string(),
                b't' => rng.u64(1..3000).to_string(),
                b'T' => (now + rng.u64(..3000)).to_string(),
                b'S' => (now / 1000 + rng.u64(..3)).to_string(),
                b'd' => rng.u8(..2).to_string(),
                b'a' => format!(
                    "{}{}",
                    self.kinds[rng.usize(..self.kinds.len())],
                    rng.u8(..2)
                ),
                kind => format!("{}{}", char::from(kind), rng.u8(..2)),
            };
            line.extend([&value, &part[1..]]);
        }
        (usize::from(rng.u8(..8) == 0), line)
    }
}

fn call(store: &mut Store, database: usize, line: &str) -> Reply {
    let args = split_args(line.trim_start_matches("? "));
    call_in(
        store,
        store.database(database).unwrap(),
        &args.iter().map(Vec::as_slice).collect::<Vec<_>>(),
    )
}

fn sorted(reply: Reply) -> Reply {
    let Reply::Array(parts) = reply else {
        return reply;
    };
    let mut parts: Vec<Reply> = parts.into_iter().map(sorted).collect();
    parts.sort();
    Reply::Array(parts)
}

/// Returns a store that writes as the Raft group, and has all changes that a draft stands for.
fn full_copy(draft: &Store, source: &Store) -> Store {
    let mut full = restored(source, ELECTED, draft.id().incarnation);
    full.set_time(draft.now());
    full.set_time_back(draft.now());
    apply(
        &mut full,
        &draft::open_frames(draft).cloned().collect::<Vec<_>>(),
    );
    full
}

/// Runs a task in a draft and in a full copy, and compares them.
fn compare(draft: &mut Store, source: &mut Store, task: &[(usize, String)]) {
    frames_of(draft);
    let mut full = full_copy(draft, source);
    assert_eq!(draft.version(), full.version());

    let mut copies = draft.dump();
    let expected = full.dump();
    for (name, content) in expected.into_iter().filter(|(name, _)| holds(source, name)) {
        assert_eq!(
            copies.remove(&name),
            Some(content),
            "{} before {task:?}",
            name.escape_ascii()
        );
    }
    assert!(copies.is_empty(), "{copies:?} before {task:?}");

    for (database, line) in task {
        let replies = [
            run(draft, source, *database, line.trim_start_matches("? ")),
            call(&mut full, *database, line),
        ];
        let [reply, expected] = if line.starts_with('?') {
            replies.map(sorted)
        } else if line.starts_with("MEMORY") {
            // Copies of a key differ in their spare capacity.
            replies.map(|reply| Reply::Integer(matches!(reply, Reply::Integer(1..)).into()))
        } else {
            replies
        };
        assert_eq!(reply, expected, "{line} in {task:?}");
    }

    assert!(frames_of(draft).len() <= 1);
    for name in full
        .names()
        .into_iter()
        .chain(draft.names())
        .filter(|name| holds(source, name))
    {
        assert_eq!(
            digest(draft, &name),
            digest(&mut full, &name),
            "{} after {task:?}",
            name.escape_ascii()
        );
    }
}

fn step(cluster: &mut Cluster, workload: &mut Workload, rng: &mut Rng) {
    let site = rng.usize(..3);
    let now = cluster.model.draft.now();
    match rng.u8(..100) {
        0..30 => {
            let task: Vec<_> = (0..rng.u8(1..=3)).map(|_| workload.next(now)).collect();
            cluster.decide(|draft, source| compare(draft, source, &task));
        }
        30..55 => {
            let (database, line) = workload.next(now);
            call(&mut cluster.sites[site], database, &line);
        }
        55..70 => cluster.pass(site, rng.usize(..3), rng.usize(1..8)),
        70..82 => cluster.commit(rng.usize(1..5)),
        82..94 => cluster.tick(rng.u64(..400)),
        94..96 => cluster.elect(site, rng.usize(..6), rng.u64(..2) * rng.u64(..3000)),
        96 => cluster.purge(),
        97 if rng.u8(..4) == 0 => cluster.reload(site),
        97 => draft::release(
            &mut cluster.model.draft,
            &mut cluster.sites[cluster.model.leader],
        ),
        98 if rng.u8(..8) == 0 => cluster.tick(11_000),
        _ => cluster.commit_all(),
    }
}

/// Delivers everything, and lets the sites write out the values of patches that others lack. Then asserts that the
/// draft is empty, and that all sites have the same content.
fn converge(cluster: &mut Cluster) {
    cluster.rest();
    for (name, _) in cluster
        .sites
        .iter_mut()
        .flat_map(Store::missing_values)
        .collect::<Vec<_>>()
    {
        cluster
            .sites
            .iter_mut()
            .for_each(|site| site.write_out(&name));
        cluster.heal();
        cluster.sites[0].replace_missing_values(&name);
    }

    cluster.rest();
    cluster.tick(11_000);
    cluster.rest();
    assert_eq!(
        (cluster.open(), cluster.copies()),
        (Vec::new(), 0),
        "the draft comes to rest"
    );

    let latest = cluster.sites.iter().map(Store::now).max().unwrap();
    let [paris, tokyo, oslo] = cluster
        .sites
        .get_disjoint_mut([0, 1, 2])
        .unwrap()
        .map(|site| {
            site.set_time(latest);
            let mut names = site.names();
            names.sort();
            (
                site.version(),
                names
                    .into_iter()
                    .map(|name| (digest(site, &name), site.ttl(&name), name))
                    .collect::<Vec<_>>(),
            )
        });
    assert_eq!((&paris, &paris), (&tokyo, &oslo));
}

/// Names the seed of a failed execution.
struct Seed(u64);

impl Drop for Seed {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the seed was {}", self.0);
        }
    }
}

#[test]
#[ignore = "slow: many random cases"]
fn a_draft_replies_as_a_store_with_all_keys_does() {
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    for seed in (number("QUIPU_SEED", 0)..)
        .take(number("QUIPU_SEEDS", 25).try_into().unwrap())
        .map(Seed)
    {
        let mut workload = Workload::new(seed.0);
        let mut rng = Rng::with_seed(!seed.0);
        let mut cluster = Cluster::new();
        cluster.model.skews = [(); 3].map(|()| rng.u64(..2) * rng.u64(..1000));
        (0..STEPS).for_each(|_| step(&mut cluster, &mut workload, &mut rng));
        converge(&mut cluster);
    }
}

/// A new command may use keys that it does not declare, which a draft would have to load.
#[test]
fn the_random_executions_have_every_command() {
    let name = |line: &str| {
        CommandSpec::find(&split_args(line.trim_start_matches("? ")))
            .unwrap()
            .name
    };
    let tested: BTreeSet<&str> = templates().map(name).chain(OTHERS).collect();
    let needs_test = |command: &&CommandSpec| {
        !command.has(crate::flag::CONTAINER) && !command.name.ends_with("|help")
    };
    let missing = COMMANDS
        .iter()
        .filter(needs_test)
        .map(|command| command.name);
    assert_eq!(
        missing
            .filter(|name| !tested.contains(name))
            .collect::<Vec<_>>(),
        [""; 0],
        "add them to commands.txt"
    );
}
