//! Tests of the four services, including how often they give stale answers.
//!
//! A *strict* store is `seq-kv` with [`SeqKvModel::Strict`]. An [`Observation`] tells on which state a request ran, and
//! which changes that state lacked.

use super::replay::{AnsweredOperation, cas, check_order, create, read, write};
use super::*;

const N0: Endpoint = Endpoint::Node(0);
const N1: Endpoint = Endpoint::Node(1);

fn services(model: SeqKvModel, seed: u64) -> Services {
    Services::new(model, Rng::new(seed))
}

/// Reads a key, and returns its integer value if it has one.
fn read_int(services: &mut Services, service: Service, caller: Endpoint, key: &str) -> Option<i64> {
    match services
        .handle(service, caller, &read(key), Intent::Unknown)
        .answer
    {
        Some(Ok(Answer::Value(value))) => value.as_int().map(|int| i64::try_from(int).unwrap()),
        _ => None,
    }
}

fn ask_seq_kv(
    services: &mut Services,
    caller: Endpoint,
    request: &KvRequest,
) -> Result<Answer, KvError> {
    services
        .handle(Service::SeqKv, caller, request, Intent::Unknown)
        .answer
        .unwrap()
}

/// `seq-kv` after `count` writes by n0.
fn after_writes(model: SeqKvModel, seed: u64, count: i64) -> Services {
    let mut services = services(model, seed);
    for value in 1..=count {
        ask_seq_kv(&mut services, N0, &write("x", value)).unwrap();
    }
    services
}

fn fraction_of_seeds(trials: u64, mut happens: impl FnMut(u64) -> bool) -> f64 {
    (0..trials).filter(|seed| happens(*seed)).count() as f64 / trials as f64
}

/// The values that n1 reads until it sees the newest of `count` writes.
fn reads_until_newest(model: SeqKvModel, seed: u64, count: i64) -> Vec<i64> {
    let mut services = after_writes(model, seed, count);
    let mut values = Vec::new();
    while values.last() != Some(&count) {
        values.push(read_int(&mut services, Service::SeqKv, N1, "x").unwrap_or(0));
        assert!(values.len() < 1000, "the newest state is met at last");
    }
    values
}

#[test]
fn a_lazy_store_advances_a_caller_only_for_a_change() {
    let mut services = after_writes(SeqKvModel::Lazy, 1, 100);
    let swap = |from: i64| KvRequest::CompareAndSwap {
        key: "x".into(),
        from: from.into(),
        to: Value::Int(0),
        create_if_not_exists: false,
    };

    for _ in 0..100 {
        assert!(ask_seq_kv(&mut services, N1, &swap(-1)).is_err());
        assert_eq!(read_int(&mut services, Service::SeqKv, N1, "x"), None);
    }
    assert_eq!(
        ask_seq_kv(&mut services, N1, &swap(100)),
        Ok(Answer::Swapped)
    );
}

#[test]
fn every_model_is_found_by_its_name() {
    for model in [
        SeqKvModel::Maelstrom,
        SeqKvModel::Strict,
        SeqKvModel::Adversary,
    ] {
        assert_eq!(model.to_string().parse(), Ok(model));
    }
    assert!("lenient".parse::<SeqKvModel>().is_err());
}

#[test]
#[ignore = "slow: many random cases"]
fn a_first_read_after_100_foreign_writes_is_current_in_4_of_100() {
    let current = fraction_of_seeds(20_000, |seed| {
        let mut services = after_writes(SeqKvModel::Maelstrom, seed, 100);
        read_int(&mut services, Service::SeqKv, N1, "x") == Some(100)
    });
    assert!((current - 4.0 / 101.0).abs() < 0.005, "{current}");
}

#[test]
fn it_takes_about_five_reads_to_reach_the_newest_state() {
    let reads: usize = (0..2000)
        .map(|seed| reads_until_newest(SeqKvModel::Maelstrom, seed, 100).len())
        .sum();
    let mean = reads as f64 / 2000.0;
    assert!((4.0..6.0).contains(&mean), "{mean}");
}

/// Twelve reads in a row by n1, after `count` writes.
fn consecutive_reads(model: SeqKvModel, seed: u64, count: i64) -> Vec<i64> {
    let mut services = after_writes(model, seed, count);
    (0..12)
        .map(|_| read_int(&mut services, Service::SeqKv, N1, "x").unwrap_or(0))
        .collect()
}

#[test]
#[ignore = "slow: many random cases"]
fn readers_far_behind_go_back_in_time_as_often_as_in_maelstrom() {
    for (count, expected) in [(31, 0.0), (40, 0.18), (100, 0.45), (300, 0.70)] {
        let backwards = fraction_of_seeds(4000, |seed| {
            !consecutive_reads(SeqKvModel::Maelstrom, seed, count).is_sorted()
        });
        assert!(
            (backwards - expected).abs() < 0.03,
            "{backwards} after {count} writes"
        );
    }
}

#[test]
fn a_strict_store_never_goes_back_in_time() {
    let backwards = fraction_of_seeds(500, |seed| {
        !consecutive_reads(SeqKvModel::Strict, seed, 100).is_sorted()
    });
    assert!(backwards <= 0.0, "{backwards}");
}

#[test]
fn a_write_never_written_before_makes_the_next_read_current() {
    for seed in 0..2000 {
        let mut services = after_writes(SeqKvModel::Maelstrom, seed, 20);
        ask_seq_kv(&mut services, N1, &write("fence", 1)).unwrap();
        assert_eq!(read_int(&mut services, Service::SeqKv, N1, "x"), Some(20));
    }
}

#[test]
fn a_write_of_what_an_old_state_holds_may_be_acknowledged_and_lost() {
    let lost = fraction_of_seeds(5000, |seed| {
        let mut services = services(SeqKvModel::Maelstrom, seed);
        ask_seq_kv(&mut services, N0, &write("x", 1)).unwrap();
        ask_seq_kv(&mut services, N0, &write("x", 2)).unwrap();
        // Three states, of which one holds 1 already.
        let served = services.handle(Service::SeqKv, N1, &write("x", 1), Intent::Unknown);
        assert_eq!(served.answer, Some(Ok(Answer::Written)));
        !served.observation.unwrap().changed
    });
    assert!((lost - 1.0 / 3.0).abs() < 0.03, "{lost}");
}

#[test]
fn a_swap_refused_by_the_newest_state_leaves_a_duplicate_state() {
    // If state 1 is picked, the swap matches there. It then runs again on the newest state, which refuses it.
    for seed in 0..200 {
        let mut services = services(SeqKvModel::Maelstrom, seed);
        ask_seq_kv(&mut services, N0, &write("x", 1)).unwrap();
        ask_seq_kv(&mut services, N0, &write("x", 2)).unwrap();
        let served = services.handle(Service::SeqKv, N1, &cas("x", 1, 3), Intent::Unknown);
        let observation = served.observation.unwrap();
        if observation.newest == 3 {
            assert_eq!(served.answer, Some(Err(KvError::PreconditionFailed)));
            assert!(!observation.changed);
            assert_eq!(
                read_int(&mut services, Service::SeqKv, N1, "x"),
                Some(2),
                "the caller is up to date"
            );
            return;
        }
    }
    panic!("the swap never matched an old state");
}

#[test]
#[ignore = "slow: many seeds"]
fn every_answer_of_a_strict_store_is_explained_by_the_order_of_its_states() {
    for seed in 0..1000 {
        let mut rng = Rng::new(seed);
        let mut services = services(SeqKvModel::Strict, seed);
        let mut done = Vec::new();

        for serial in 0..200 {
            let caller = Endpoint::Node(u16::try_from(rng.below(3)).unwrap());
            let key = ["a", "b", "c"][rng.index(3)];
            let from = i64::try_from(rng.below(4)).unwrap();
            let to = i64::try_from(rng.below(4)).unwrap();
            let request = match rng.below(5) {
                0 => write(key, to),
                1 => create(key, from, to),
                2 => cas(key, from, to),
                _ => read(key),
            };
            let served = services.handle(Service::SeqKv, caller, &request, Intent::Unknown);
            let state = served.observation.unwrap().picked;
            done.push((
                state,
                AnsweredOperation {
                    serial,
                    caller,
                    request,
                    answer: served.answer.unwrap(),
                },
            ));
        }

        // The operation that created a state precedes all others that saw it.
        done.sort_by_key(|(state, done)| (*state, done.serial));
        let order: Vec<AnsweredOperation> = done.into_iter().map(|(_, done)| done).collect();
        assert_eq!(check_order(&order), Ok(()), "seed {seed}");
    }
}

#[test]
fn an_observation_reports_what_the_state_lacked() {
    for seed in 0..100 {
        let mut services = after_writes(SeqKvModel::Maelstrom, seed, 3);
        let served = services.handle(Service::SeqKv, N1, &read("x"), Intent::Unknown);
        let observation = served.observation.unwrap();
        assert_eq!(observation.newest, 3);
        let states: Vec<u64> = observation
            .missed
            .iter()
            .map(|change| change.state)
            .collect();
        assert_eq!(states, (observation.picked + 1..=3).collect::<Vec<_>>());
        if observation.picked == 1 {
            assert_eq!(
                observation.to_string(),
                "state 1 of 3; missed 2 changes, last: x 2 -> 3 by n0"
            );
        }
    }
}

#[test]
fn observing_changes_no_answer() {
    let run = |observing| {
        let mut services = services(SeqKvModel::Maelstrom, 9);
        services.set_observing(observing);
        let mut rng = Rng::new(1);
        (0..500)
            .map(|step| {
                let caller = Endpoint::Node(u16::try_from(rng.below(3)).unwrap());
                let request = if rng.chance(0.4) {
                    write("x", step)
                } else {
                    read("x")
                };
                ask_seq_kv(&mut services, caller, &request)
            })
            .collect::<Vec<_>>()
    };
    assert_eq!(run(true), run(false));
}

#[test]
fn every_store_names_the_value_that_refuses_a_swap() {
    let models = [
        SeqKvModel::Maelstrom,
        SeqKvModel::Strict,
        SeqKvModel::Adversary,
        SeqKvModel::Lazy,
    ];
    for model in models {
        for service in [Service::SeqKv, Service::LinKv, Service::LwwKv] {
            let mut services = services(model, 1);
            let mut rng = Rng::new(2);
            let mut refusals = 0;
            for _ in 0..300 {
                let [from, to] = [(); 2].map(|()| i64::try_from(rng.below(3)).unwrap());
                let caller = [N0, N1][rng.index(2)];
                let request = [write("x", to), cas("x", from, to)];
                let request = &request[rng.index(2)];
                let served = services.handle(service, caller, request, Intent::Unknown);

                let is_refused = served.answer == Some(Err(KvError::PreconditionFailed));
                assert_eq!(served.refusal.is_some(), is_refused, "{service} {model}");
                refusals += usize::from(is_refused);
                if let Some((refusal, seen)) = served.refusal.zip(served.observation) {
                    let expected = format!("current value {} is not {from}", seen.held.unwrap());
                    assert_eq!(refusal.to_string(), expected, "{service} {model}");
                }
            }
            assert!(refusals > 0, "{service} {model}");
        }
    }
}

#[test]
fn lin_kv_is_one_map_and_the_oracle_counts() {
    let mut services = services(SeqKvModel::Maelstrom, 1);
    let mut ask = |service, caller, request: &KvRequest| {
        services
            .handle(service, caller, request, Intent::Unknown)
            .answer
    };

    assert_eq!(
        ask(Service::LinKv, N0, &read("x")),
        Some(Err(KvError::KeyDoesNotExist))
    );
    assert_eq!(
        ask(Service::LinKv, N0, &create("x", 0, 1)),
        Some(Ok(Answer::Swapped))
    );
    assert_eq!(
        ask(Service::LinKv, N1, &cas("x", 0, 2)),
        Some(Err(KvError::PreconditionFailed))
    );
    assert_eq!(
        ask(Service::LinKv, N1, &read("x")),
        Some(Ok(Answer::Value(1i64.into())))
    );
    assert_eq!(
        ask(Service::LinTso, N0, &KvRequest::Timestamp),
        Some(Ok(Answer::Timestamp(0)))
    );
    assert_eq!(
        ask(Service::LinTso, N1, &KvRequest::Timestamp),
        Some(Ok(Answer::Timestamp(1)))
    );
}

#[test]
fn a_service_does_not_answer_unsupported_requests() {
    for model in [
        SeqKvModel::Maelstrom,
        SeqKvModel::Strict,
        SeqKvModel::Adversary,
    ] {
        let mut services = services(model, 1);
        for (service, request) in [
            (Service::SeqKv, KvRequest::Timestamp),
            (Service::LinKv, KvRequest::Timestamp),
            (Service::LwwKv, KvRequest::Timestamp),
            (Service::LinTso, read("x")),
        ] {
            assert_eq!(
                services
                    .handle(service, N0, &request, Intent::Unknown)
                    .answer,
                None
            );
        }
    }
}

#[test]
fn lww_kv_shows_a_caller_its_own_write_about_every_second_time() {
    let mut services = services(SeqKvModel::Maelstrom, 5);
    let mut value = 0;
    let own = fraction_of_seeds(5000, |_| {
        value += 1;
        services.handle(Service::LwwKv, N0, &write("x", value), Intent::Unknown);
        read_int(&mut services, Service::LwwKv, N0, "x") == Some(value)
    });
    assert!((0.45..0.65).contains(&own), "{own}");
}

#[test]
fn half_of_the_reads_of_lww_kv_miss_a_write_for_ever() {
    let mut services = services(SeqKvModel::Maelstrom, 5);
    services.handle(Service::LwwKv, N0, &write("x", 1), Intent::Unknown);
    let missed = fraction_of_seeds(5000, |_| {
        read_int(&mut services, Service::LwwKv, N0, "x").is_none()
    });
    assert!((0.45..0.55).contains(&missed), "{missed}");
}

#[test]
fn lww_kv_does_not_create_by_swapping() {
    let mut services = services(SeqKvModel::Maelstrom, 5);
    let answer = services
        .handle(Service::LwwKv, N0, &create("x", 0, 1), Intent::Unknown)
        .answer;
    assert_eq!(answer, Some(Err(KvError::KeyDoesNotExist)));
}
