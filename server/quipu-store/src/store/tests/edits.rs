//! Edits of strings. Random executions of three sites are compared with one store that runs the commands in order.

use super::*;
use crate::RaceKind;
use crate::testing::{call, receive_all};

const NAMES: [&str; 3] = ["oslo", "paris", "tokyo"];

/// A command that has changed the key.
struct Command {
    line: String,
    /// The time that orders it, its site, and the number of its change.
    rank: (u64, usize, u64),
    seen: Version,
}

struct Edits {
    commands: Vec<Command>,
    rng: fastrand::Rng,
}

type Editors = crate::testing::Cluster<Edits>;

impl Command {
    fn is_edit(&self) -> bool {
        !self.line.starts_with("SET ") && !self.line.starts_with("DEL ")
    }

    fn is_in(&self, version: &Version) -> bool {
        version.of(id(NAMES[self.rank.1], 1)) >= self.rank.2
    }
}

impl Editors {
    fn new(seed: u64) -> Self {
        let rng = fastrand::Rng::with_seed(seed);
        Self::of(
            &NAMES,
            10_000,
            Edits {
                commands: Vec::new(),
                rng,
            },
        )
    }

    fn random_line(&mut self) -> String {
        let [at, number] = [self.model.rng.u8(..4), self.model.rng.u8(1..200)];
        let overflow = ["WRAP", "SAT"][self.model.rng.usize(..2)];
        match self.model.rng.u8(..12) {
            0 => "DEL k".to_owned(),
            1 => format!("SET k v{number}"),
            2..5 => format!("APPEND k +{number}"),
            5 | 6 => format!("SETRANGE k {at} <{number}>"),
            7 => format!("BITFIELD k SET u8 {} {number}", 5 * at),
            _ => format!(
                "BITFIELD k OVERFLOW {overflow} INCRBY i9 {} {}",
                5 * at,
                i32::from(number) - 90
            ),
        }
    }

    /// Advances a site's clock at random, and runs a command there. Records it for the model if it has made a change.
    fn run(&mut self, site: usize, line: String) {
        let store = &mut self.sites[site];
        store.set_time(store.now() + self.model.rng.u64(..3) * 150);
        let seen = store.version();
        let now = store.now();
        let before = store.last_number();
        say(store, &line);
        self.log(site);
        let number = self.sites[site].last_number();

        let mut command = Command {
            line,
            rank: (now, site, number),
            seen,
        };
        let edits = self
            .alive(&command.seen)
            .into_iter()
            .filter(|other| other.is_edit());
        if command.is_edit()
            && let Some((time, by, _)) = edits.map(|other| other.rank).max()
        {
            command.rank.0 = now.max(time + u64::from(by != site));
        }
        if number > before {
            self.model.commands.push(command);
        }
    }

    /// Passes a site some frames of each other one.
    fn deliver(&mut self, site: usize) {
        for from in 0..NAMES.len() {
            let max = self.model.rng.usize(..8);
            self.pass(from, site, max);
        }
    }

    /// Lets a site receive the heartbeats of all, with the frames before them, and fold what is stable.
    fn fold_stable(&mut self, site: usize) {
        let all = CommonProgress {
            version: self.known_by_all(),
            time: u64::MAX,
        };
        (0..NAMES.len()).for_each(|from| self.pass(from, site, usize::MAX));
        assert_eq!(fold(&mut self.sites[site], &all), Vec::<Vec<u8>>::new());
    }

    /// Returns the commands of a version that no `SET` or `DEL` in it had seen. The edits come last, and each group is
    /// sorted by rank.
    fn alive(&self, version: &Version) -> Vec<&Command> {
        let known = || {
            self.model
                .commands
                .iter()
                .filter(|command| command.is_in(version))
        };
        let is_removed =
            |command: &Command| known().any(|by| !by.is_edit() && command.is_in(&by.seen));
        let mut alive: Vec<_> = known().filter(|command| !is_removed(command)).collect();
        alive.sort_by_key(|command| (command.is_edit(), command.rank));
        alive
    }

    /// Asserts that `store` has the value that a single store gets from the [`alive`](Self::alive) commands.
    #[track_caller]
    fn check(&self, store: &mut Store, version: &Version, seed: u64) {
        let mut model = crate::testing::single_store("model");
        let alive = self
            .alive(version)
            .into_iter()
            .filter(|command| command.line != "DEL k");
        let lines: Vec<_> = alive.map(|command| &command.line).collect();
        for line in &lines {
            say(&mut model, line);
        }
        assert_eq!(
            say(store, "GET k"),
            say(&mut model, "GET k"),
            "seed {seed}: {lines:?}"
        );
    }
}

/// Folds edits, and returns the keys whose strings may differ between sites. `rewrite_string` makes them equal.
fn fold(store: &mut Store, progress: &CommonProgress) -> Vec<Vec<u8>> {
    let others = NAMES.map(NodeName::new);
    fold_edits(store, &others, Some(progress), progress, None)
        .into_iter()
        .map(|(key, _)| key)
        .collect()
}

/// Like [`fold`], but treats all that the store knows as stable, even if other sites lack it.
fn fold_all(store: &mut Store) -> Vec<Vec<u8>> {
    fold(
        store,
        &CommonProgress {
            version: store.version(),
            time: u64::MAX,
        },
    )
}

#[test]
#[ignore = "slow: many seeds"]
fn every_site_shows_what_one_store_gives_for_the_edits_in_order() {
    for seed in 0..400 {
        let mut editors = Editors::new(seed);
        for _ in 0..editors.model.rng.usize(5..40) {
            let site = editors.model.rng.usize(..3);
            match editors.model.rng.u8(..10) {
                0..3 => editors.deliver(site),
                3 | 4 => editors.fold_stable(site),
                _ => {
                    let line = editors.random_line();
                    editors.run(site, line);
                }
            }
            let version = editors.sites[site].version();
            editors.check(
                &mut restored(&editors.sites[site], "copy", 1),
                &version,
                seed,
            );
        }

        let mut merged = restored(&editors.sites[0], "copy", 1);
        merged.merge(editors.sites[1].snapshot()).unwrap();
        let version = merged.version();
        editors.check(&mut merged, &version, seed);

        editors.heal();
        (0..3).for_each(|site| editors.fold_stable(site));
        assert!(
            editors.sites.iter().all(|store| !store.keys.has_edits()),
            "seed {seed}"
        );
        let version = editors.sites[0].version();
        (0..3).for_each(|site| {
            editors.check(
                &mut restored(&editors.sites[site], "copy", 1),
                &version,
                seed,
            );
        });
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn a_snapshot_with_folded_edits_is_right_after_the_frames_since_its_head() {
    for seed in 0..300 {
        let mut editors = Editors::new(seed);
        let mut copy = Store::restore(id("copy", 1), 7, &editors.sites[0].snapshot_head()).unwrap();
        for step in 0..20 {
            let site = editors.model.rng.usize(..3);
            let line = editors.random_line();
            editors.run(site, line);
            editors.deliver(step % 3);
            editors.fold_stable(0);
        }
        editors.sites[0]
            .chunks(1000)
            .for_each(|chunk| copy.add_chunk(&chunk).unwrap());

        receive_all(&mut copy, &editors.frames());

        editors.check(&mut copy, &editors.sites[0].version(), seed);
        assert_eq!(fold_all(&mut copy), Vec::<Vec<u8>>::new(), "seed {seed}");
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn sites_that_fold_too_early_lose_no_increment_and_agree_in_the_end() {
    let mut reported = 0;
    for seed in 0..400 {
        let mut editors = Editors::new(seed);
        let mut increments = 0;
        for _ in 0..editors.model.rng.usize(5..40) {
            let site = editors.model.rng.usize(..3);
            match editors.model.rng.u8(..10) {
                0..3 => editors.deliver(site),
                3 | 4 => _ = fold_all(&mut editors.sites[site]),
                5 | 6 => {
                    increments += 1;
                    editors.run(site, "BITFIELD n INCRBY u8 3 1".to_owned());
                    editors.model.commands.pop();
                }
                _ => {
                    let line = editors.random_line();
                    editors.run(site, line);
                }
            }
        }

        editors.heal();
        for store in &mut editors.sites {
            for key in fold_all(store) {
                rewrite_string(store, &key);
            }
            reported += store.races.found.total(RaceKind::Edit);
        }
        editors.heal();

        let shown = editors
            .sites
            .get_disjoint_mut([0, 1, 2])
            .unwrap()
            .map(|store| (say(store, "GET k"), say(store, "BITFIELD n GET u8 3")));
        let wanted = (
            shown[0].0.clone(),
            Reply::Array(vec![Reply::Integer(increments)]),
        );
        assert!(
            shown.iter().all(|shown| *shown == wanted),
            "seed {seed}: {shown:?}"
        );
        assert!(
            editors
                .sites
                .iter_mut()
                .all(|store| fold_all(store).is_empty()),
            "seed {seed}"
        );
    }
    assert!(reported > 100, "{reported}");
}

/// Edits a key until that is refused, or for a hundred megabytes. Folds as a site does that has no link. Returns the
/// frames.
fn edit_in_partition(store: &mut Store, key: &str) -> Vec<Frame> {
    let part = vec![b'x'; 1 << 20];
    let mut frames = Vec::new();
    for _ in 0..100 {
        call(store, &[b"SETRANGE", key.as_bytes(), b"0", &part]);
        store.set_time(store.now() + 1000);
        let linked = CommonProgress {
            version: store.version(),
            time: store.now(),
        };
        let all = CommonProgress::default();
        fold_edits(store, &["tokyo".into()], Some(&all), &linked, None);
        frames.extend(frames_of(store));
        assert!(store.get(key.as_bytes()).unwrap().scalar().size() < 70 << 20);
    }
    frames
}

fn is_refused(store: &mut Store, line: &str) -> bool {
    matches!(say(store, line), Reply::Error(error) if error.starts_with("TRYAGAIN"))
}

#[test]
#[ignore = "slow: large data"]
fn edits_are_refused_at_their_limit_and_never_folded_early() {
    let [mut paris, mut tokyo] = pair();
    say(&mut paris, "MSET replaced old deleted old");
    pass(&mut paris, &mut tokyo);
    say_all(&mut tokyo, "SET replaced new; DEL deleted");
    say_all(&mut paris, "APPEND replaced +; APPEND deleted +");
    let edits = edit_in_partition(&mut paris, "k");

    for line in [
        "APPEND other x",
        "SETRANGE other 0 x",
        "BITFIELD other INCRBY u8 0 1",
        "SETBIT deleted 0 1",
    ] {
        assert!(is_refused(&mut paris, line), "{line}");
    }
    for line in ["BITFIELD k GET u8 0", "SETBIT bits 0 1", "SET plain x"] {
        assert!(!is_refused(&mut paris, line), "{line}");
    }
    let append = crate::CommandSpec::find(&["append"]).unwrap();
    assert!(append.check_mode(&paris, &["other", "x"]).is_err());

    apply(&mut tokyo, &edits);
    pass(&mut tokyo, &mut paris);
    for store in [&mut paris, &mut tokyo] {
        assert_eq!(say(store, "GET replaced"), bulk("new+"));
        assert_eq!(say(store, "GET deleted"), bulk("+"));
    }

    paris.set_time(paris.now() + 1000);
    fold_all(&mut paris);
    frames_of(&mut paris);
    assert_eq!(say(&mut paris, "APPEND other x"), Reply::Integer(1));
}

#[test]
#[ignore = "slow: large data"]
fn an_absent_site_does_not_block_the_edits_of_a_strong_key() {
    let mut paris = store("paris", 1);
    paris.set_home(b"", "paris", false);
    assert_eq!(say(&mut paris, "QUIPU.CONSISTENCY k STRONG"), ok());
    assert_eq!(edit_in_partition(&mut paris, "k").len(), 100);
    assert!(!is_refused(&mut paris, "APPEND other x"));
}

#[test]
#[ignore = "slow: large data"]
fn one_edit_of_a_large_string_does_not_reach_the_limit() {
    let mut paris = store("paris", 1);
    call(&mut paris, &[b"SET", b"k", &vec![b'x'; 70 << 20]]);
    for _ in 0..2 {
        assert!(!is_refused(&mut paris, "APPEND k x"));
        frames_of(&mut paris);
    }
}

#[test]
#[ignore = "slow: large data"]
fn updates_are_refused_at_their_limit_and_never_survive_a_removal() {
    let [mut paris, mut tokyo] = pair();
    let keys: Vec<_> = (0..20)
        .map(|at| format!("{at}{}", "k".repeat(1 << 20)))
        .collect();
    say(&mut paris, "HSET hash field old");
    for key in &keys {
        say(&mut paris, &format!("SET {key} old"));
    }
    pass(&mut paris, &mut tokyo);

    let mut refused = 0;
    for key in &keys {
        refused += usize::from(is_refused(&mut paris, &format!("SET {key} new XX")));
        frames_of(&mut paris);
        say(&mut tokyo, &format!("DEL {key}"));
    }
    assert_eq!(refused, 4);
    assert!(is_refused(&mut paris, "HSETEX hash FXX FIELDS 1 field new"));

    pass(&mut tokyo, &mut paris);
    assert_eq!(say(&mut paris, "DBSIZE"), Reply::Integer(1));
}

#[test]
fn a_site_that_has_applied_an_edit_lacks_no_value() {
    let [mut paris, mut tokyo] = pair();
    call(&mut paris, &[b"SET", b"k", &[b'x'; 2000]]);
    pass(&mut paris, &mut tokyo);
    say(&mut paris, "APPEND k paris");
    say(&mut tokyo, "APPEND k tokyo");

    let frames = frames_of(&mut tokyo);
    pass(&mut paris, &mut tokyo);
    apply(&mut paris, &frames);

    assert!(frames[0].bytes.len() < 100);
    for store in [&mut paris, &mut tokyo] {
        assert_eq!(
            (say(store, "GETRANGE k 1999 -1"), store.missing_values()),
            (bulk("xparistokyo"), Vec::new())
        );
    }
}

#[test]
fn bits_that_outlive_the_deletion_by_a_restored_site_are_reported_and_equal_everywhere() {
    let mut paris = store("paris", 1);
    paris.update_stable(&[]);
    say(&mut paris, "SETBIT k 1 1");
    frames_of(&mut paris);
    let mut copy = restored(&paris, "tokyo", 1);
    say(&mut paris, "SETBIT k 2 1");
    say(&mut copy, "DEL k");
    let deletion = frames_of(&mut copy);
    pass(&mut paris, &mut copy);
    apply(&mut paris, &deletion);

    for key in fold_all(&mut paris) {
        rewrite_string(&mut paris, &key);
    }
    pass(&mut paris, &mut copy);

    assert_eq!(paris.races.found.total(RaceKind::Edit), 1);
    assert_eq!(say(&mut paris, "GET k"), say(&mut copy, "GET k"));
    assert!(!paris.keys.has_edits());
}
