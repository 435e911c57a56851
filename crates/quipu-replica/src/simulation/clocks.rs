//! The joins that depend on a clock: events from the future, and the defaults of documents.

use std::cell::Cell;
use std::collections::BTreeMap;

use quipu_crdt::{DocumentState, Json, WindowedCounter, path};

use super::*;
use crate::state::State;

const START: Duration = Duration::from_hours(500_000);

thread_local! {
    static NOW: Cell<Duration> = const { Cell::new(START) };
}

fn open<T: State>(incarnation: u64, clock: fn() -> Duration) -> Replica<T> {
    let limits = Limits {
        clock,
        pause: Duration::ZERO,
        ..Limits::default()
    };
    let id = ReplicaId::new(NodeName::new("n"), incarnation);
    let disk = Box::new(MemoryDisk::default());
    Replica::on_disk(disk, id, Dataset::default(), limits).unwrap()
}

fn sync<T: State>(caller: &Replica<T>, peer: &Replica<T>) {
    let name = peer.id().to_string();
    caller
        .sync_with(&name, |request| peer.answer(request))
        .unwrap();
}

/// `SECOND` is the length of a second in the unit of the counter.
fn check_fast_clock<const SECOND: u64>() {
    type Requests<const SECOND: u64> = BTreeMap<u8, WindowedCounter<SECOND, 60, 10>>;

    NOW.set(START);
    let (now, later) = (START.as_secs() * SECOND, (START.as_secs() + 600) * SECOND);
    let [paris, lima] = [1, 2].map(|id| open::<Requests<SECOND>>(id, || NOW.get()));
    let tokyo = open::<Requests<SECOND>>(3, || NOW.get() + Duration::from_mins(10));
    for (replica, time, amount) in [(&paris, now, 500), (&tokyo, later, 1)] {
        let add =
            |all: &mut Requests<SECOND>, me| all.entry(0).or_default().add(me, time, amount, time);
        replica.update(add).map(drop).unwrap();
    }
    let count_at = |time| {
        sync(&lima, &paris);
        lima.read(|all| all[&0].value(time)).unwrap()
    };

    sync(&paris, &tokyo);
    assert_eq!(count_at(now), Ok(500));

    // An heir would lack the event that it holds back.
    let left = tokyo.leave("paris", |request| paris.answer(request));
    assert!(matches!(left, Err(CallError::Replica(Error::NoHeir))));

    NOW.set(START + Duration::from_mins(10));
    assert_eq!(count_at(later), Ok(1));
    tokyo
        .leave("paris", |request| paris.answer(request))
        .unwrap();
}

#[test]
fn events_from_a_fast_clock_wait_until_they_are_due() {
    check_fast_clock::<1>();
    check_fast_clock::<1000>();
    check_fast_clock::<1_000_000>();
    check_fast_clock::<1_000_000_000>();
}

#[test]
fn times_that_are_not_unix_times_are_not_held_back() {
    let [paris, tokyo] = [1, 2].map(|id| open::<WindowedCounter<1, 5, 0>>(id, || START));
    for time in [7, 50_000_000_000] {
        let add = paris.update(|events, me| events.add(me, time, 1, time));
        add.map(drop).unwrap();
        sync(&paris, &tokyo);
        assert_eq!(tokyo.read(|events| events.value(time)).unwrap(), Ok(1));
    }
}

#[test]
fn the_default_of_a_new_replica_never_replaces_a_stored_one() {
    let defaults: [fn(u64) -> Json; 3] = [
        |pod| pod.to_string().into(),
        |pod| Json::Counter(pod.into()),
        |pod| Json::List(vec![pod.to_string().into()]),
    ];
    for default in defaults {
        let start = |pod: u64| {
            NOW.set(NOW.get() + Duration::from_secs(1));
            let replica = open::<(DocumentState, GSet<u8>)>(pod, || NOW.get());
            let ensure =
                replica.update(|(document, _), _| document.ensure(&path!["key"], default(pod)));
            ensure.unwrap();
            replica
        };

        // Two pods start at a time. The second one calls the first one, after that has met an older pod.
        let mut older = start(0);
        for pod in 1..20 {
            let (second, first) = (start(100 + pod), start(pod));
            for (new, old) in [(&first, &older), (&second, &first)] {
                let (caller, peer) = if pod % 2 == 0 { (new, old) } else { (old, new) };
                sync(caller, peer);
                for replica in [new, old] {
                    let value = replica.read(|(document, _)| document.get(&path!["key"]));
                    assert_eq!(value.unwrap(), Some(default(0)), "pod {pod}");
                }
            }
            older = second;
        }
    }
}
