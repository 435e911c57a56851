//! The checks before a move or a drain, and the guards that depend on the layout.

use quipu_admin::{Access, sites};
use quipu_testkit::{Proxy, temp_dir};

use super::{drain, expect_exit, until_assigned, until_caught_up, until_held, until_reply};
use crate::nats::Nats;
use crate::nats_setups::start_nats;
use crate::ranges::{Machine, cluster_call, move_range};
use crate::status::until_status_at;

/// Checks that a drain is refused with a part of a message, and that the machine still wants its ranges.
#[track_caller]
fn expect_refusal(machine: &Machine, part: &str) {
    let hold = machine.client(0).call("CONFIG GET hold");
    let line = format!("drain --server 127.0.0.1:{}", machine.port);
    expect_exit(machine, &line, 254, part);
    assert_eq!(machine.client(0).call("CONFIG GET hold"), hold);
}

#[test]
#[ignore = "needs nats-server"]
fn a_drain_that_would_overfill_its_target_changes_nothing() {
    let nats = Nats::start();
    let [ann, bob] =
        [("ann", "0"), ("bob", "1-2")].map(|(name, hold)| Machine::holding(&nats, name, hold));
    until_caught_up(&ann, "0");
    until_caught_up(&bob, "1,2");

    // Range 2 gets 12 MB, and range 1 stays empty.
    let fill =
        "for n = 1, 400 do redis.call('SET', KEYS[1] .. n, string.rep('x', 30000)) end return 1";
    assert_eq!(
        cluster_call(bob.port, &format!("EVAL \"{fill}\" 1 {{foo}}")),
        ":1"
    );
    let used: u64 = ann
        .client(0)
        .info("memory", "used_memory")
        .unwrap()
        .parse()
        .unwrap();
    let limit = format!("CONFIG SET maxmemory {}", used + 5_000_000);
    ann.client(0).expect(&[(&limit, "+OK")]);

    expect_refusal(&bob, "of memory for the ranges 1,2");
    until_held(&ann, "0");
    move_range(1, bob.port, ann.port).unwrap();
    drain(&bob, "--force");
}

#[test]
#[ignore = "needs nats-server"]
fn a_drain_keeps_the_majority_or_is_refused() {
    let nats = Nats::start();
    let start = |name: &str| {
        let options = "--ranges 2 --failover --consistency strong";
        Machine::start(&format!("--site {name} {options} {}", nats.option()))
    };
    let [ann, bob, cem] = ["ann", "bob", "cem"].map(start);
    let until_spare = |count: u8| {
        let part = format!("voters=ann|bob|cem,witnesses=,spare_voters={count}");
        bob.client(0)
            .until("INFO replication", |info| info.matches(&part).count() == 2);
    };
    let until_decided = || {
        for command in ["INCR bar", "INCR foo"] {
            until_reply(ann.port, command, |reply| reply.starts_with(':'));
        }
    };

    until_spare(1);
    drop(cem);
    until_spare(0);
    until_decided();
    expect_refusal(&bob, "no majority without cem");

    let dan = start("dan --hold 0");
    drain(&bob, &format!("--to 127.0.0.1:{}", dan.port));
    until_decided();
}

#[test]
#[ignore = "needs nats-server"]
fn no_range_moves_and_no_log_is_created_while_the_layout_fails() {
    let nats = Nats::start();
    let [ann, bob] = ["ann", "bob"].map(|name| Machine::holding(&nats, name, "0-1"));
    for machine in [&ann, &bob] {
        until_caught_up(machine, "0,1");
        until_assigned(machine, "0,1");
    }

    nats.request("shop.layout", "damaged");
    for machine in [&ann, &bob] {
        // The log alone can show a passing failure from the start.
        machine.client(0).until("INFO cluster", |info| {
            info.contains("assignment_problem:cannot read the layout")
        });
        machine.process.until_logged("no range moves to or from");
    }
    until_reply(bob.port, "CONFIG SET hold 0", |reply| reply == "+OK");
    expect_refusal(&ann, "cannot read the layout");
    until_held(&bob, "0,1");

    let cem = Machine::holding(&nats, "cem", "2");
    cem.process.until_logged("cannot read the layout");
    until_caught_up(&cem, "");

    nats.request("$JS.API.STREAM.DELETE.shop-layout", "");
    until_held(&bob, "0");
    until_caught_up(&cem, "2");
}

#[test]
#[ignore = "needs nats-server"]
fn an_account_that_is_denied_the_layout_still_moves_ranges() {
    for subject in ["$JS.API.STREAM.*.shop-layout", "shop.layout"] {
        let dir = temp_dir();
        let user = format!(
            r#"user: ann, password: s3cret, permissions: {{ publish: {{ deny: "{subject}" }} }}"#
        );
        let conf =
            format!("jetstream {{ store_dir: nats }}\nauthorization {{ users: [{{ {user} }}] }}");
        let (_nats, port) = start_nats(&dir, &conf);

        let [ann, bob] = ["ann --hold 0", "bob --hold 1"].map(|site| {
            Machine::start(&format!(
                "--ranges 2 --site {site} {}",
                Nats::option_at(port)
            ))
        });
        until_status_at(&mut bob.client(0), |it| it.assignment_denied == Some(true));
        assert_eq!(cluster_call(bob.port, "INCR foo"), ":1");

        drain(&bob, "");
        assert_eq!(cluster_call(ann.port, "INCR foo"), ":2");
    }
}

#[test]
#[ignore = "needs nats-server"]
fn a_move_keeps_a_range_that_its_target_has_received_since_the_check() {
    let nats = Nats::start();
    let [ann, bob, _carl] = [("ann", "0,1,2"), ("bob", "0"), ("carl", "1")].map(|(name, hold)| {
        let machine = Machine::holding(&nats, name, hold);
        until_assigned(&machine, hold);
        machine
    });
    let [from, to] = [&ann, &bob].map(|machine| format!("127.0.0.1:{}", machine.port));

    // The first report comes after the move has read the ranges of its target.
    let mut other_move = Some(format!("move 1 --server {from} --to {to}"));
    let mut progress = |_: String| {
        if let Some(line) = other_move.take() {
            expect_exit(&ann, &line, 0, "");
        }
    };
    let [from, to] = [&from, &to].map(|address| Access::new(address.parse().unwrap()));
    sites::move_range(2, &from, &to, false, &mut progress).unwrap();

    bob.client(0)
        .expect(&[("CONFIG GET hold", "*[\"hold\" \"0,1,2\"]")]);
}

#[test]
#[ignore = "needs nats-server"]
fn the_first_connection_of_a_range_is_no_outage() {
    let nats = Nats::start();
    let ann = Machine::holding(&nats, "ann", "0-2");
    until_caught_up(&ann, "0,1,2");

    let proxy = Proxy::start();
    proxy.set_target(nats.port);
    let log = Nats::option_at(proxy.port);
    let bob = Machine::start(&format!("--site bob --ranges 3 --hold 0 {log}"));
    until_caught_up(&bob, "0");

    proxy.shape(20, None);
    let mut client = bob.client(0);
    client.expect(&[("CONFIG SET hold 0,1", "+OK")]);
    client.until("INFO cluster replication", |info| {
        assert!(!info.contains("shared_log_problem"), "{info}");
        info.contains("ranges_caught_up:0,1")
    });
}

#[test]
#[ignore = "needs nats-server"]
fn two_moves_that_change_a_server_at_the_same_moment_both_succeed() {
    let nats = Nats::start();
    let [ann, bob] = [("ann", "0,1,2"), ("bob", "0")].map(|(name, hold)| {
        let machine = Machine::holding(&nats, name, hold);
        until_caught_up(&machine, hold);
        until_assigned(&machine, hold);
        machine
    });
    bob.client(0)
        .expect(&[("QUIPU.HOLD 0,2 0,1,2", ":0"), ("QUIPU.HOLD 0 0", ":1")]);

    // The delay lets both moves read the ranges of the target before either has changed them.
    let proxy = Proxy::start();
    proxy.set_target(bob.port);
    proxy.shape(50, None);
    let ports = [ann.port, proxy.port];
    std::thread::scope(|scope| {
        for range in [1, 2] {
            scope.spawn(move || {
                let [from, to] =
                    ports.map(|port| Access::new(format!("127.0.0.1:{port}").parse().unwrap()));
                sites::move_range(range, &from, &to, false, &mut drop).unwrap();
            });
        }
    });

    until_held(&ann, "0");
    until_held(&bob, "0,1,2");
}
