//! Tests that the adversary is sequentially consistent, yet returns stale values wherever it may.
//!
//! The *adversary* is a `seq-kv` that inserts each operation as early in its total order as it can. If a lock is taken
//! in the past, its release is inserted at once, as a *debt* that the caller has yet to make.

use quipu_node::Rng;

use super::super::replay::{AnsweredOperation, cas, check_order, create, read, write};
use super::*;

const N0: Endpoint = Endpoint::Node(0);
const N1: Endpoint = Endpoint::Node(1);
const N2: Endpoint = Endpoint::Node(2);

/// An adversary with all its requests and answers.
struct Recorded {
    store: Adversary,
    done: Vec<(Position, AnsweredOperation)>,
}

impl Recorded {
    fn new() -> Self {
        Self {
            store: Adversary::new(),
            done: Vec::new(),
        }
    }

    fn ask(
        &mut self,
        caller: Endpoint,
        request: &KvRequest,
        intent: Intent,
    ) -> Option<Result<Answer, KvError>> {
        let decision = self.store.decide(caller, request, intent)?;
        let done = AnsweredOperation {
            serial: self.done.len(),
            caller,
            request: request.clone(),
            answer: decision.answer.clone(),
        };
        self.done.push((decision.position, done));
        Some(decision.answer)
    }

    fn execute(&mut self, caller: Endpoint, request: &KvRequest) -> Result<Answer, KvError> {
        self.ask(caller, request, Intent::Unknown)
            .expect("without debts, everything is answered")
    }

    fn read_int(&mut self, caller: Endpoint, key: &str) -> Option<i64> {
        match self.execute(caller, &read(key)) {
            Ok(Answer::Value(value)) => value.as_int().map(|int| i64::try_from(int).unwrap()),
            _ => None,
        }
    }

    /// Checks that the store's own order explains every answer, and that its index of changes is exact.
    fn check(mut self) -> Result<(), String> {
        let runs = self
            .store
            .keys
            .values()
            .flat_map(|history| history.puts.chunk_by(|one, next| one.to == next.to));
        let mut changes: Vec<_> = runs.map(|equal| equal[0].position).collect();
        changes.sort_by_key(|position| self.store.order.label(*position));
        if changes != self.store.changes {
            return Err(format!(
                "the changes are {changes:?}, not {:?}",
                self.store.changes
            ));
        }

        self.done
            .sort_by_key(|(position, _)| self.store.order.label(*position));
        check_order(
            &self
                .done
                .into_iter()
                .map(|(_, done)| done)
                .collect::<Vec<_>>(),
        )
    }
}

#[test]
fn every_answer_is_explained_by_one_order_of_all_operations() {
    for seed in 0..3000 {
        let mut rng = Rng::new(seed);
        let mut store = Recorded::new();
        let callers = 2 + rng.below(3);
        let keys = 1 + rng.below(3);
        let values = 2 + rng.below(6);

        for step in 0..rng.below(60) {
            let caller = Endpoint::Node(u16::try_from(rng.below(callers)).unwrap());
            let key = ["a", "b", "c"][rng.index(usize::try_from(keys).unwrap())];
            let mut value = || {
                i64::try_from(if rng.chance(0.2) {
                    1000 + step
                } else {
                    rng.below(values)
                })
                .unwrap()
            };
            let from = value();
            let to = value();
            let request = match rng.below(4) {
                0 => read(key),
                1 => write(key, to),
                2 => create(key, from, to),
                _ => cas(key, from, to),
            };
            store.execute(caller, &request).ok();
        }

        assert_eq!(store.check(), Ok(()), "seed {seed}");
    }
}

/// A client of a lock. Each call of `resume` runs one step: acquire (0), read (1), write if it is adding (2), release
/// (3).
struct Locker {
    me: Endpoint,
    is_adding: bool,
    step: u8,
    sum: i64,
    attempts: u32,
}

impl Locker {
    fn resume(&mut self, store: &mut Recorded) {
        let intent = if self.is_adding {
            Intent::Unknown
        } else {
            Intent::ReadsOnly
        };

        match self.step {
            0 => {
                self.attempts += 1;
                assert!(self.attempts < 150, "the lock is taken at last");
                let taken = store.ask(self.me, &cas("lock", 0, 1), intent);
                self.step = u8::from(taken == Some(Ok(Answer::Swapped)));
            }
            1 => {
                self.sum = match store.ask(self.me, &read("sum"), intent).unwrap() {
                    Ok(Answer::Value(value)) => i64::try_from(value.as_int().unwrap()).unwrap(),
                    _ => 0,
                };
                self.step = if self.is_adding { 2 } else { 3 };
            }
            2 => {
                store
                    .ask(self.me, &write("sum", self.sum + 1), intent)
                    .unwrap()
                    .unwrap();
                self.step = 3;
            }
            _ => {
                let released = store.ask(self.me, &cas("lock", 1, 0), intent).unwrap();
                assert_eq!(released, Ok(Answer::Swapped));
                self.attempts = 0;
                self.step = 0;
            }
        }
    }
}

#[test]
fn locks_taken_in_the_past_are_explained_too_and_make_reads_stale() {
    let mut stale = 0;
    for seed in 0..500 {
        let mut rng = Rng::new(seed);
        let mut store = Recorded::new();
        store.execute(N0, &create("lock", 0, 0)).unwrap();

        let locker = |number| Locker {
            me: Endpoint::Node(number),
            is_adding: false,
            step: 0,
            sum: 0,
            attempts: 0,
        };
        let mut lockers = [locker(0), locker(1), locker(2)];

        let mut written = 0;
        let mut turn = 0;
        for _ in 0..200 {
            // Mostly without contention, so that refused lockers catch up.
            turn = if rng.chance(0.8) { turn } else { rng.index(3) };
            let locker = &mut lockers[turn];
            if locker.step == 0 {
                locker.is_adding = rng.chance(0.5);
            }
            let known = written;
            locker.resume(&mut store);
            match (locker.step, locker.is_adding) {
                (3, false) => stale += u32::from(locker.sum < known),
                (3, true) => {
                    assert_eq!(
                        locker.sum, written,
                        "seed {seed}: an add under the lock is never lost"
                    );
                    written += 1;
                }
                _ => {}
            }
        }

        for locker in &mut lockers {
            while locker.step != 0 {
                locker.resume(&mut store);
            }
        }

        assert_eq!(store.check(), Ok(()), "seed {seed}");
    }

    assert!(stale > 500, "only {stale} stale reads");
}

#[test]
fn with_a_debt_an_operation_without_a_valid_position_is_not_answered() {
    let mut store = Recorded::new();
    for caller in [N0, N1] {
        store.execute(caller, &create("lock", 0, 0)).unwrap();
    }
    for request in [
        cas("lock", 0, 1),
        read("sum"),
        write("sum", 5),
        cas("lock", 1, 0),
    ] {
        store.execute(N0, &request).ok();
    }
    assert_eq!(
        store.ask(N1, &cas("lock", 0, 1), Intent::ReadsOnly),
        Some(Ok(Answer::Swapped))
    );
    assert_eq!(store.read_int(N1, "sum"), None, "the sum is not there yet");
    assert_eq!(store.ask(N1, &write("sum", 7), Intent::ReadsOnly), None);
    assert_eq!(store.ask(N1, &cas("lock", 1, 2), Intent::ReadsOnly), None);
    assert_eq!(store.execute(N1, &cas("lock", 1, 0)), Ok(Answer::Swapped));
    assert_eq!(store.execute(N1, &write("sum", 7)), Ok(Answer::Written));
    assert_eq!(store.check(), Ok(()));
}

/// True if a read on one node misses an add on another, although `fence` ran before the read.
fn misses_an_add(fence: &[KvRequest]) -> bool {
    let mut store = Recorded::new();
    for (caller, slot) in [(N0, "n0"), (N1, "n1")] {
        store.execute(caller, &create(slot, 0, 0)).unwrap();
        store.execute(caller, &create("fence", 0, 0)).unwrap();
    }
    store.read_int(N1, "n0");
    store.execute(N0, &cas("n0", 0, 5)).unwrap();
    for request in fence {
        store.execute(N1, request).unwrap();
    }
    let seen = store.read_int(N1, "n0");
    assert_eq!(store.check(), Ok(()));
    seen != Some(5)
}

#[test]
fn a_write_or_swap_on_another_key_does_not_make_the_next_read_fresh() {
    let fences: [&[KvRequest]; 5] = [
        &[],
        &[write("fence", 77)],
        &[write("fence", 0)],
        &[cas("n1", 0, 0)],
        &[cas("n1", 0, 3), cas("n1", 3, 4)],
    ];
    for fence in fences {
        assert!(misses_an_add(fence), "{fence:?}");
    }
}

#[test]
fn a_fence_that_is_overwritten_unread_does_not_make_a_read_fresh() {
    let mut store = Recorded::new();
    store.read_int(N1, "sum");
    store.execute(N0, &write("sum", 5)).unwrap();
    store.execute(N0, &write("fence", 1)).unwrap();
    store.execute(N1, &write("fence", 2)).unwrap();
    assert_eq!(
        store.read_int(N1, "sum"),
        None,
        "n1's fence may stand before n0's, which overwrote it"
    );
    assert_eq!(store.check(), Ok(()));
}

#[test]
fn a_fence_makes_a_read_fresh_if_the_writer_has_observed_the_fence_key() {
    let mut store = Recorded::new();
    store.read_int(N1, "sum");
    store.execute(N0, &write("sum", 5)).unwrap();
    store.execute(N0, &create("fence", 0, 1)).unwrap();
    store.execute(N1, &write("fence", 2)).unwrap();
    assert_eq!(
        store.read_int(N1, "sum"),
        Some(5),
        "n0 saw that n1 had not written yet"
    );
    assert_eq!(store.check(), Ok(()));
}

#[test]
fn a_refused_swap_brings_the_caller_to_the_newest_state() {
    let mut store = Recorded::new();
    store.execute(N0, &create("sum", 0, 0)).unwrap();
    assert_eq!(store.read_int(N1, "sum"), None, "the oldest state is empty");
    assert_eq!(
        store.execute(N1, &cas("sum", 7, 8)),
        Err(KvError::PreconditionFailed)
    );
    for sum in 0..40 {
        store.execute(N0, &cas("sum", sum, sum + 1)).unwrap();
    }
    assert_eq!(store.read_int(N1, "sum"), Some(0), "as old as lawful");
    assert_eq!(
        store.execute(N1, &cas("sum", 0, 1)),
        Err(KvError::PreconditionFailed)
    );
    assert_eq!(
        store.read_int(N1, "sum"),
        Some(40),
        "after a rejection, the newest"
    );
    assert_eq!(store.check(), Ok(()));
}

#[test]
fn an_old_state_does_not_refuse_twice() {
    let mut store = Recorded::new();
    store.execute(N0, &write("lock", 1)).unwrap();
    assert_eq!(
        store.execute(N1, &cas("lock", 0, 1)),
        Err(KvError::PreconditionFailed)
    );
    store.execute(N0, &write("lock", 0)).unwrap();
    assert_eq!(
        store.execute(N1, &cas("lock", 0, 1)),
        Err(KvError::PreconditionFailed),
        "out of the past"
    );
    assert_eq!(store.execute(N1, &cas("lock", 0, 1)), Ok(Answer::Swapped));
    assert_eq!(store.check(), Ok(()));
}

#[test]
fn a_chain_of_swaps_to_fresh_values_stays_linearizable_and_live() {
    // A value is sum * 1000 + tag; every operation, a read too, ends with a swap to a tag never used.
    for seed in 0..200 {
        let mut rng = Rng::new(seed);
        let mut store = Recorded::new();
        let mut sum = 0;
        let mut tag = 0;
        let mut known: [Option<i64>; 3] = [None; 3];
        let mut failed_swaps = 0;

        for _ in 0..300 {
            let number = rng.index(3);
            let me = [N0, N1, N2][number];
            let delta = i64::try_from(rng.below(2)).unwrap();
            let from = known[number].unwrap_or(0);
            tag += 1;
            let to = (from / 1000 + delta) * 1000 + tag;
            if let Ok(Answer::Swapped) = store.execute(me, &create("chain", from, to)) {
                sum += delta;
                assert_eq!(
                    to / 1000,
                    sum,
                    "seed {seed}: each success sees all earlier ones"
                );
                known[number] = Some(to);
                failed_swaps = 0;
            } else {
                known[number] = store.read_int(me, "chain");
                failed_swaps += 1;
            }
            assert!(
                failed_swaps < 30,
                "seed {seed}: a rejection, a read and a swap make progress"
            );
        }

        assert!(sum > 50, "seed {seed}");
        assert_eq!(store.check(), Ok(()), "seed {seed}");
    }
}

#[test]
fn an_observation_counts_the_changes_and_names_those_missed() {
    let mut store = Adversary::new();
    for sum in 0..3 {
        store.handle(N0, &create("sum", sum, sum + 1), Intent::Unknown, true);
    }
    let served = store.handle(N1, &read("sum"), Intent::Unknown, true);
    let observation = served.observation.unwrap();
    assert_eq!(
        (observation.picked, observation.newest, observation.changed),
        (0, 3, false)
    );
    let missed: Vec<String> = observation.missed.iter().map(ToString::to_string).collect();
    assert_eq!(
        missed,
        [
            "sum created as 1 by n0",
            "sum 1 -> 2 by n0",
            "sum 2 -> 3 by n0"
        ]
    );
}

#[test]
fn an_observation_takes_constant_memory() {
    let mut store = Adversary::new();
    for value in 0..1000 {
        let served = store.handle(N0, &write("a", value), Intent::Unknown, true);
        assert!(served.observation.unwrap().missed.capacity() <= MAX_MISSED_REPORTED);
    }
}
