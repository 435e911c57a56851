//! Backups and restores of a cluster whose machines have different ranges.

use std::fs;

use quipu_testkit::{Proxy, wait_for};

use super::files_under;
use crate::growth::{expect_exit, until_assigned, until_caught_up, until_reply};
use crate::nats::Nats;
use crate::ranges::{KEYS, Machine, cluster_call};
use crate::run_quipu;

const PARTIAL: &str = "the cluster was restored without the ranges";

/// Returns two stopped machines that have only their backups `saved`. Both have held range 1, and each key is 7.
fn lost_cluster() -> [Machine; 2] {
    let nats = Nats::start();
    let mut machines = [("ann", "0,1"), ("bob", "1,2")].map(|(name, hold)| {
        let machine = Machine::holding(&nats, name, hold);
        until_caught_up(&machine, hold);
        until_assigned(&machine, hold);
        machine
    });
    for key in KEYS {
        assert_eq!(
            cluster_call(machines[0].port, &format!("INCRBY {key} 7")),
            ":7"
        );
    }
    expect_counts(&machines[1]);

    for (machine, missing) in machines.iter_mut().zip([2, 0]) {
        machine.stop();
        expect_exit(
            machine,
            "backup saved --data data",
            0,
            &format!("lacks the ranges {missing}."),
        );
        expect_exit(
            machine,
            "backup --verify saved --json",
            0,
            &format!("\"missing_ranges\":[{missing}]"),
        );
        fs::remove_dir_all(machine.dir.path().join("data")).unwrap();
    }
    machines
}

fn expect_counts(machine: &Machine) {
    for key in KEYS {
        until_reply(machine.port, &format!("GET {key}"), |reply| {
            reply == "\"7\""
        });
    }
}

fn start(machine: &mut Machine, nats: &Nats, name: &str, hold: &str) {
    machine.restart_with(&format!(
        "--site {name} --ranges 3 --hold {hold} {}",
        nats.option()
    ));
    until_caught_up(machine, hold);
}

fn doctor(machine: &Machine) -> (Option<i32>, String) {
    run_quipu(
        &machine.dir,
        &format!("doctor --server 127.0.0.1:{}", machine.port),
    )
}

#[test]
#[ignore = "needs nats-server"]
fn the_command_the_server_and_the_doctor_report_a_partial_restore() {
    let [mut ann, mut bob] = lost_cluster();
    expect_exit(
        &ann,
        "restore saved --data data --new-cluster",
        0,
        "lacks the ranges 2.",
    );

    let nats = Nats::start();
    start(&mut ann, &nats, "ann", "0,1");
    ann.process.until_logged("lacks the ranges 2:");
    start(&mut bob, &nats, "bob", "1,2");
    for machine in [&ann, &bob] {
        wait_for("the warning", || {
            let (code, report) = doctor(machine);
            (code == Some(1) && report.contains(&format!("{PARTIAL} 2"))).then_some(())
        });
    }
}

#[test]
#[ignore = "needs nats-server"]
fn machines_with_a_common_range_are_restored_as_one_cluster() {
    let [mut ann, mut bob] = lost_cluster();
    let restore = "restore saved --data data --new-cluster";
    expect_exit(&ann, restore, 0, "");
    expect_exit(
        &bob,
        &format!("{restore} --skip-ranges 1-2"),
        254,
        "nothing to restore",
    );
    expect_exit(
        &bob,
        &format!("{restore} --skip-ranges 0-1 --json"),
        0,
        "\"ranges\":[2]",
    );

    let nats = Nats::start();
    // The skipped range must wait for its data.
    bob.restart_with(&format!(
        "--site bob --ranges 3 --hold 1,2 {}",
        nats.option()
    ));
    bob.process.until_logged("range 1 was skipped");
    start(&mut ann, &nats, "ann", "0,1");
    until_caught_up(&bob, "1,2");
    for machine in [&ann, &bob] {
        expect_counts(machine);
        assert!(!doctor(machine).1.contains(PARTIAL));
    }

    // Only the second range of this backup knows the name.
    let saved = ann.dir.path().join("saved");
    let before = files_under(&saved);
    expect_exit(
        &ann,
        "restore --data saved --rename bob",
        254,
        "already has a site",
    );
    assert!(files_under(&saved) == before);
}

#[test]
#[ignore = "needs nats-server"]
fn a_range_counts_as_missing_until_its_server_has_fetched_all_of_it() {
    let nats = Nats::start();
    let ann = Machine::holding(&nats, "ann", "0-2");
    let value = "v".repeat(20_000);
    for key in 0..100 {
        assert_eq!(
            cluster_call(ann.port, &format!("SET {{c}}{key} {value}")),
            "+OK"
        );
    }

    let proxy = Proxy::start();
    proxy.set_target(nats.port);
    let log = Nats::option_at(proxy.port);
    let mut bob = Machine::start(&format!("--site bob --ranges 3 --hold 0 {log}"));
    until_caught_up(&bob, "0");

    proxy.shape(0, Some(100_000));
    bob.client(0).expect(&[("CONFIG SET hold 0,1", "+OK")]);
    let range = bob.dir.path().join("data/range-1-of-3");
    wait_for("a part of the range", || {
        let sizes = fs::read_dir(&range)
            .ok()?
            .filter_map(|file| Some(file.ok()?.metadata().ok()?.len()));
        (sizes.sum::<u64>() > 50_000).then_some(())
    });
    bob.process.kill();

    let lacks = "lacks the ranges 1";
    expect_exit(&bob, "backup early --data data", 0, lacks);
    expect_exit(&bob, "restore early --data new --new-cluster", 0, lacks);
    expect_exit(
        &bob,
        "restore --data data --new-cluster",
        254,
        "still fetching",
    );

    let before = files_under(&bob.dir.path().join("data"));
    let split = format!("split --data data --ranges 6 --timeout 0 {}", nats.option());
    expect_exit(&bob, &split, 254, "still fetching");
    assert!(files_under(&bob.dir.path().join("data")) == before);

    proxy.shape(0, None);
    bob.restart();
    until_caught_up(&bob, "0,1");
    expect_exit(&bob, "backup late --data data", 0, "lacks the ranges 2.");
}

#[test]
#[ignore = "slow: starts many processes"]
fn a_restore_that_has_changed_only_some_ranges_can_be_repeated() {
    let mut machine = Machine::start("--site paris --ranges 3 --consistency decisions");
    for key in KEYS {
        assert_eq!(cluster_call(machine.port, &format!("INCRBY {key} 7")), ":7");
    }
    machine.stop();

    // The first attempt does not reach the last range.
    let restore = "restore --data data --new-site lima";
    let [last, aside] = ["data/range-2-of-3", "aside"].map(|it| machine.dir.path().join(it));
    fs::rename(&last, &aside).unwrap();
    expect_exit(&machine, restore, 0, "");
    fs::rename(&aside, &last).unwrap();

    expect_exit(&machine, restore, 0, "");
    expect_exit(&machine, restore, 254, "already has a site");
    machine.restart_with("--ranges 3");
    expect_counts(&machine);
}
