//! The assignment of ranges in NATS, and the removal of machines.

use std::fs;

use quipu_testkit::{Client, Signal, Site, signal, wait_for};

use super::{Ledger, drain, expect_exit, until_assigned, until_caught_up, until_held, until_reply};
use crate::nats::Nats;
use crate::ranges::{Machine, cluster_call, move_range};
use crate::run_quipu_at;

/// Starts ann and bob, and moves range 2, which has `foo`, to bob.
fn after_move(nats: &Nats) -> [Machine; 2] {
    let [ann, bob] =
        [("ann", "0,2"), ("bob", "1")].map(|(name, hold)| Machine::holding(nats, name, hold));
    assert_eq!(cluster_call(ann.port, "INCR foo"), ":1");
    move_range(2, ann.port, bob.port).unwrap();
    assert!(!bob.client(0).call("QUIPU.MEMBERS").contains("ann"));
    [ann, bob]
}

#[test]
#[ignore = "needs nats-server"]
fn a_move_survives_changed_flags_a_lost_disk_and_a_replaced_machine() {
    let nats = Nats::start();
    let [_ann, mut bob] = after_move(&nats);
    let check = |machine: &Machine| {
        until_assigned(machine, "1,2");
        until_reply(machine.port, "GET foo", |reply| reply == "\"1\"");
    };

    for flags in ["--hold 1 --cores 2", "", "--hold 1 --fsync log"] {
        bob.stop();
        bob.restart_with(&format!("--ranges 3 --site bob {flags} {}", nats.option()));
        check(&bob);
    }

    drop(bob);
    let bob = Machine::holding(&nats, "bob", "1");
    check(&bob);

    // Under another name, the machine cannot know that the home is gone for good.
    drop(bob);
    let cem = Machine::holding(&nats, "cem", "1");
    until_caught_up(&cem, "1,2");
    let force = format!("home cem --force --server 127.0.0.1:{}", cem.port);
    wait_for("the forced move", || {
        (crate::run_quipu(&cem.dir, &force).0 == Some(0)).then_some(())
    });
    check(&cem);
}

#[test]
#[ignore = "needs nats-server"]
fn stocks_and_homes_go_to_the_target_of_a_drain_and_stay_in_the_region_at_a_stop() {
    let nats = Nats::start();
    let [ann, mut bob, cem, _zoe] = ["ann", "bob", "cem", "zoe --region asia"].map(|site| {
        let machine = Machine::start(&format!(
            "--failover no --merge seats --ranges 1 --site {site} {}",
            nats.option()
        ));
        until_caught_up(&machine, "0");
        machine
    });
    for machine in [&ann, &bob] {
        until_reply(machine.port, "QUIPU.MEMBERS", |reply| {
            reply.matches("linked").count() == 3
        });
    }
    let expect_owner = |machine: &Machine, name: &str| {
        until_reply(machine.port, "QUIPU.STOCK SHOW seats", |reply| {
            reply.contains("\"here\" :100")
        });
        until_reply(machine.port, "QUIPU.HOME", |reply| reply.contains(name));
    };

    assert_eq!(cluster_call(ann.port, "QUIPU.STOCK ADD seats 100"), ":100");
    expect_exit(&ann, "drain", 254, "--server");
    drain(&ann, &format!("--to 127.0.0.1:{}", bob.port));
    expect_owner(&bob, "bob");

    bob.stop();
    expect_owner(&cem, "cem");
}

#[test]
#[ignore = "needs nats-server"]
fn a_start_without_nats_gets_its_ranges() {
    let mut nats = Nats::start();
    let [mut ann, bob] = after_move(&nats);
    drop(bob);
    ann.stop();
    nats.stop();

    ann.restart();
    until_held(&ann, "0");
    let bob = Machine::holding(&nats, "bob", "1");
    nats.restart();
    until_held(&bob, "1,2");
    until_reply(ann.port, "GET foo", |reply| reply == "\"1\"");
}

#[test]
#[ignore = "needs nats-server"]
fn the_moves_of_an_earlier_release_are_taken_over() {
    let nats = Nats::start();
    let mut machines = after_move(&nats);
    machines.iter_mut().for_each(Machine::stop);
    nats.request("$JS.API.STREAM.DELETE.shop-layout", "");

    // These files record the same move.
    for (machine, (file, ranges)) in machines
        .iter_mut()
        .zip([("0,2\n0\n", "0"), ("1\n1,2\n", "1,2")])
    {
        let data = machine.dir.path().join("data");
        fs::remove_file(data.join("assigned")).unwrap();
        fs::write(data.join("held-0"), file).unwrap();

        machine.restart();
        until_assigned(machine, ranges);
        assert!(!data.join("held-0").exists());
    }
}

#[test]
#[ignore = "needs nats-server"]
fn unserved_slots_are_reported_with_their_machine() {
    let nats = Nats::start();
    let ann = Site::start("ann", &format!("--ranges 3 --hold 0-1 {}", nats.option()));
    let bob = Machine::holding(&nats, "bob", "2");
    let until_unserved = |slots| {
        wait_for("the metric", || {
            (ann.metric("quipu_slots_unserved") == slots).then_some(())
        });
    };
    until_assigned(&bob, "2");
    until_unserved(0);

    drop(bob);
    until_unserved(5461);
    let (code, output) = run_quipu_at(&ann, "doctor");
    assert_eq!(code, Some(1), "{output}");
    assert!(
        output.contains("5461 slots have no server") && output.contains("bob"),
        "{output}"
    );
}

#[test]
#[ignore = "needs nats-server"]
fn a_machine_with_two_cores_is_added_with_one_range_and_drained() {
    let nats = Nats::start();
    let ann = Machine::start(&format!("--ranges 4 --site ann {}", nats.option()));
    let mut ledger = Ledger::open(ann.port);

    let options = format!("--ranges 4 --hold 1 --cores 2 --site bob {}", nats.option());
    let bob = Machine::start(&options);
    move_range(1, ann.port, bob.port).unwrap();
    move_range(3, ann.port, bob.port + 1).unwrap();
    until_assigned(&bob, "1,3");

    // A worker restarts with the range that was moved to it.
    let worker = bob.client(1).info("server", "process_id").unwrap();
    signal(worker.parse().unwrap(), Signal::KILL);
    bob.process.until_logged("restarting it");
    wait_for("the worker", || {
        let info = Client::try_connect(bob.port + 1)
            .ok()?
            .try_call("INFO cluster")
            .ok()?;
        info.contains("ranges_caught_up:3\\r").then_some(())
    });

    ledger.write_during(ann.port, || drain(&bob, ""));
    ledger.check(ann.port);
    assert!(!ann.client(0).call("QUIPU.MEMBERS").contains("bob"));
    expect_exit(
        &bob,
        &format!("serve --data data --port {} {options}", bob.port),
        254,
        "was drained",
    );
}

#[test]
#[ignore = "needs nats-server"]
fn the_last_range_of_a_server_can_move() {
    let nats = Nats::start();
    let [ann, bob] = after_move(&nats);
    assert_eq!(cluster_call(ann.port, "SET bar ann NX"), "+OK");

    move_range(0, ann.port, bob.port).unwrap();
    assert_eq!(ann.process.until_exited(), Some(0));
    assert_eq!(cluster_call(bob.port, "SET bar bob NX GET"), "\"ann\"");
    assert!(
        bob.client(0)
            .call("CONFIG SET hold none")
            .contains("no other server")
    );
}

#[test]
#[ignore = "needs nats-server"]
fn a_drain_keeps_the_number_of_copies_with_a_machine_that_has_just_started() {
    let nats = Nats::start();
    let [ann, bob] = ["ann", "bob"].map(|name| Machine::holding(&nats, name, "0-2"));
    until_caught_up(&ann, "0,1,2");
    ann.client(0).until("CLUSTER NODES", |nodes| {
        nodes.contains(&format!(":{}@", bob.port))
    });

    let cem = Machine::holding(&nats, "cem", "0");
    until_caught_up(&cem, "0");
    drain(&ann, "");
    until_held(&cem, "0,1,2");
}
