//! Each mechanism keeps its guarantees and shows exactly its known anomalies.
//!
//! The *home* is node `n0`: the store, the leader or the hub of the gossip. The *control* is `Mechanism::Blind`, which
//! has no concurrency control and must lose adds.

use std::time::Duration;

use quipu_harness::history::{Operation, TimedFault};
use quipu_harness::workload::Counted;
use quipu_sim::{Fault, Partition};
use quipu_study::{Load, Mechanism, Pace, Plan, Setup};

fn plan(mechanism: Mechanism, setup: Setup, load: Load) -> Plan {
    Plan {
        mechanism,
        setup,
        load,
        seed: 7,
        count_bytes: false,
    }
}

fn counted(mechanism: Mechanism, setup: &Setup, load: &Load) -> Counted {
    plan(mechanism, setup.clone(), load.clone()).run().counted
}

fn contended() -> Load {
    let pace = Pace::Open(Duration::from_millis(400));
    Load {
        clients: 16,
        keys: 3,
        zipf: 1.0,
        reads: 0.3,
        pace,
        operations: 1500,
        ..Load::default()
    }
}

const LINEARIZABLE: [Mechanism; 4] = [
    Mechanism::Optimistic,
    Mechanism::LockFenced,
    Mechanism::Leader,
    Mechanism::Quorum,
];

#[test]
#[ignore = "slow: long simulation"]
fn without_faults_all_but_the_control_keep_every_add() {
    let single_node = Setup {
        replicas: 1,
        fsync: Duration::from_millis(2),
        ..Setup::default()
    };
    for (setup, load) in [
        (Setup::default(), contended()),
        (
            single_node,
            Load {
                clients: 64,
                ..contended()
            },
        ),
    ] {
        for mechanism in Mechanism::ALL {
            let counted = counted(mechanism, &setup, &load);
            assert!(counted.accepted > 1000, "{mechanism}: {counted:?}");
            assert_eq!((counted.extra, counted.diverged), (0, 0), "{mechanism}");
            assert_eq!(
                counted.lost > 0,
                mechanism == Mechanism::Blind,
                "{mechanism}: {} lost",
                counted.lost
            );
        }
    }
}

#[test]
#[ignore = "slow: long simulation"]
fn linearizable_reads_are_fresh_and_crdts_need_sticky_sessions() {
    let sticky = Load {
        pace: Pace::Open(Duration::from_millis(50)),
        ..contended()
    };
    let roaming = Load {
        roaming: true,
        ..sticky.clone()
    };

    for mechanism in LINEARIZABLE {
        let counted = counted(mechanism, &Setup::default(), &roaming);
        assert!(counted.reads > 300, "{mechanism}");
        let anomalies = (counted.stale, counted.backwards, counted.own_adds_missed);
        assert_eq!(anomalies, (0, 0, 0), "{mechanism}");
    }

    for mechanism in [Mechanism::CrdtFull, Mechanism::CrdtDelta, Mechanism::Escrow] {
        let moving = counted(mechanism, &Setup::default(), &roaming);
        assert!(
            moving.stale > 0 && moving.own_adds_missed > 0,
            "{mechanism}: {moving:?}"
        );
        let staying = counted(mechanism, &Setup::default(), &sticky);
        assert_eq!(
            (staying.backwards, staying.own_adds_missed),
            (0, 0),
            "{mechanism}: users who stay"
        );
    }
}

#[test]
#[ignore = "slow: long simulation"]
fn crdts_converge_and_fail_no_operation_despite_message_loss() {
    let setup = Setup {
        loss: 0.3,
        ..Setup::default()
    };
    for mechanism in [Mechanism::CrdtFull, Mechanism::CrdtDelta, Mechanism::Escrow] {
        let load = Load {
            quiet: Duration::from_secs(30),
            ..contended()
        };
        let counted = counted(mechanism, &setup, &load);
        assert_eq!(
            (counted.lost, counted.extra, counted.diverged),
            (0, 0, 0),
            "{mechanism}"
        );
        assert_eq!((counted.failed, counted.unknown), (0, 0), "{mechanism}");
    }
}

#[test]
fn message_loss_makes_linearizable_adds_indeterminate_but_never_duplicates_them() {
    let setup = Setup {
        loss: 0.02,
        timeout: Duration::from_secs(1),
        ..Setup::default()
    };
    for mechanism in LINEARIZABLE {
        let counted = counted(
            mechanism,
            &setup,
            &Load {
                operations: 600,
                ..contended()
            },
        );
        assert_eq!(
            (counted.lost, counted.extra),
            (0, 0),
            "{mechanism}: {counted:?}"
        );
        assert!(counted.unknown > 0, "{mechanism}: {counted:?}");
    }
}

/// A load during which n1 is repeatedly paused for longer than a lease.
fn pauses() -> Load {
    let pause = |number: u64| {
        let at = Duration::from_millis(2000 * number + 500);
        let resumed = at + Duration::from_millis(700);
        [
            TimedFault {
                at,
                fault: Fault::Pause(vec![1]),
            },
            TimedFault {
                at: resumed,
                fault: Fault::Resume(vec![1]),
            },
        ]
    };

    let faults = (0..10).flat_map(pause).collect();
    let duration = Duration::from_secs(21);
    Load {
        clients: 8,
        keys: 1,
        operations: usize::MAX,
        duration,
        faults,
        ..Load::default()
    }
}

#[test]
fn a_holder_with_an_expired_lease_overwrites_adds_unless_it_is_fenced() {
    let setup = Setup {
        lease: Duration::from_millis(200),
        ..Setup::default()
    };

    let history = plan(Mechanism::LockUnfenced, setup.clone(), pauses()).run();
    assert!(
        history.tally.expiries > 0 && history.tally.overwrites > 0,
        "{:?}",
        history.tally
    );
    assert!(history.counted.lost > 0, "{:?}", history.counted);

    let history = plan(Mechanism::LockFenced, setup, pauses()).run();
    assert!(
        history.tally.expiries > 0 && history.tally.fenced_writes > 0,
        "{:?}",
        history.tally
    );
    assert_eq!((history.counted.lost, history.counted.extra), (0, 0));
}

/// n3 and n4 are cut off from the home and from n1 and n2 while the stock is sold.
fn sale() -> Load {
    let cut = Fault::Partition(Partition::isolating(&[3, 4], 5));
    Load {
        clients: 16,
        keys: 1,
        change: -1,
        stock: 200,
        // Less than a counter behind a lock can serve. A higher rate would overload it.
        pace: Pace::Open(Duration::from_millis(500)),
        operations: usize::MAX,
        duration: Duration::from_secs(20),
        faults: vec![
            TimedFault {
                at: Duration::from_secs(2),
                fault: cut,
            },
            TimedFault {
                at: Duration::from_secs(12),
                fault: Fault::Heal,
            },
        ],
        ..Load::default()
    }
}

#[test]
#[ignore = "slow: long simulation"]
fn only_plain_crdts_oversell_in_a_partition() {
    let setup = Setup {
        timeout: Duration::from_secs(1),
        ..Setup::default()
    };
    for mechanism in [Mechanism::CrdtFull, Mechanism::CrdtDelta] {
        let counted = counted(mechanism, &setup, &sale());
        assert!(counted.oversold > 0, "{mechanism}: {counted:?}");
    }
    for mechanism in LINEARIZABLE.into_iter().chain([Mechanism::Escrow]) {
        let counted = counted(mechanism, &setup, &sale());
        assert_eq!(
            (counted.oversold, counted.extra, counted.lost),
            (0, 0, 0),
            "{mechanism}: {counted:?}"
        );
        assert!(counted.accepted > 100, "{mechanism}: {counted:?}");
    }
}

#[test]
#[ignore = "slow: long simulation"]
fn only_crdts_serve_the_side_without_the_home() {
    let load = Load {
        change: 1,
        stock: 0,
        ..sale()
    };
    let setup = Setup {
        timeout: Duration::from_secs(1),
        ..Setup::default()
    };

    for mechanism in Mechanism::ALL {
        let history = plan(mechanism, setup.clone(), load.clone()).run();
        let from = Duration::from_secs(4);
        let to = Duration::from_secs(10);
        let cut_off = history.operations.iter().filter(|op| {
            let after = op.invoked.since(history.began);
            op.node >= 3 && after > from && after < to
        });
        let (served, refused): (Vec<&Operation>, Vec<&Operation>) =
            cut_off.partition(|op| op.is_ok());

        assert_eq!(
            served.is_empty(),
            !mechanism.is_local(),
            "{mechanism}: {} served",
            served.len()
        );
        assert_eq!(
            refused.is_empty(),
            mechanism.is_local(),
            "{mechanism}: {} refused",
            refused.len()
        );
    }
}

#[test]
fn the_same_plan_gives_the_same_history() {
    for mechanism in Mechanism::ALL {
        let plan = Plan {
            count_bytes: true,
            ..plan(mechanism, Setup::default(), contended())
        };
        assert_eq!(plan.run(), plan.run(), "{mechanism}");
    }
}
