//! `quipu split`.

use std::collections::BTreeMap;
use std::fs;

use quipu_testkit::{Client, temp_dir, wait_for};

use super::{ITEMS, Ledger, expect_exit, split, until_assigned, until_caught_up, until_reply};
use crate::check_concurrently;
use crate::nats::Nats;
use crate::ranges::{KEYS, Machine, cluster_call};

#[track_caller]
fn expect_refused_start(machine: &Machine, options: &str, part: &str) {
    expect_exit(
        machine,
        &format!("serve --port {} {options}", machine.port),
        254,
        part,
    );
}

fn token(port: u16, key: &str) -> u64 {
    cluster_call(port, &format!("QUIPU.FENCE {key}"))[1..]
        .parse()
        .unwrap()
}

#[test]
#[ignore = "slow: starts many processes"]
fn a_split_keeps_all_state_of_a_server() {
    let mut ann = Machine::start("--site ann");
    let mut ledger = Ledger::open(ann.port);
    ann.client(0).expect(&[
        ("ACL SETUSER eve on >pw ~* +@all", "+OK"),
        ("QUIPU.CONSISTENCY account:* strong", "+OK"),
        ("SET foo me NX EX 1000", "+OK"),
        ("SELECT 3", "+OK"),
        ("RPUSH bar a b", ":2"),
    ]);
    let first_token = token(ann.port, "foo");
    expect_exit(
        &ann,
        "split --data data --ranges 2",
        254,
        "another server uses",
    );

    for ranges in [2, 6] {
        ann.stop();
        split(&ann, &format!("--ranges {ranges}"));
        expect_exit(&ann, "split --data data --ranges 3", 254, "multiple");
        expect_refused_start(&ann, "--data data", "start with --ranges");
        ann.restart_with(&format!("--site ann --ranges {ranges} --cores 2"));

        ledger.check(ann.port);
        assert_eq!(token(ann.port, "foo"), first_token);
        ann.client(0)
            .expect(&[("SELECT 3", "+OK"), ("LLEN bar", ":2")]);

        let mut keys = 0;
        for mut client in [ann.client(0), ann.client(1)] {
            client.expect(&[("AUTH eve pw", "+OK")]);
            assert!(client.call("QUIPU.CONSISTENCY").contains("account:"));
            keys += client.call("DBSIZE")[1..].parse::<u64>().unwrap();
        }
        assert_eq!(keys, 3 * ITEMS + 1);
    }

    ann.client(1).expect(&[
        ("PERSIST foo", ":1"),
        ("DEL foo", ":1"),
        ("SET foo next NX", "+OK"),
    ]);
    assert!(token(ann.port, "foo") > first_token);
}

#[test]
#[ignore = "slow: starts many processes"]
fn a_split_continues_from_each_state_that_a_kill_can_leave() {
    let mut ann = Machine::start("--site ann --ranges 2");
    let mut ledger = Ledger::open(ann.port);
    ann.stop();
    let data = ann.dir.path().join("data");
    let leave_partial = |path| {
        fs::create_dir_all(data.join(path)).unwrap();
        fs::write(data.join(path).join("copy-00000000000000000009"), "torn").unwrap();
    };
    let resume = || {
        expect_refused_start(&ann, "--data data --ranges 2", "was interrupted");
        expect_refused_start(&ann, "--data data --ranges 4", "was interrupted");
        expect_exit(&ann, "backup saved --data data", 255, "was interrupted");
        expect_exit(&ann, "split --data data --ranges 8", 254, "was interrupted");
        split(&ann, "--ranges 4");
        assert_eq!(fs::read_dir(&data).unwrap().count(), 4);
    };

    leave_partial("split-to-4.unfinished/range-1-of-4");
    resume();

    fs::create_dir(data.join("split-to-4")).unwrap();
    fs::rename(
        data.join("range-3-of-4"),
        data.join("split-to-4/range-3-of-4"),
    )
    .unwrap();
    leave_partial("range-0-of-2");
    resume();

    split(&ann, "--ranges 4");
    ann.restart_with("--site ann --ranges 4");
    ledger.check(ann.port);
}

#[test]
#[ignore = "needs nats-server"]
fn a_split_corrects_a_transaction_that_two_sites_have_run() {
    let nats = Nats::start();
    let mut ann = Machine::start("--site ann --consistency decisions");
    let mut bob = Machine::start(&format!("--site bob --peer 127.0.0.1:{}", ann.port));
    Ledger::open(ann.port).check(bob.port);

    // `foo` and `bar` go to different ranges.
    let count = |machine: &Machine| {
        let mut client = machine.client(0);
        client.expect(&[
            ("MULTI", "+OK"),
            ("QUIPU.ONCE bar event", "+QUEUED"),
            ("INCRBY foo 5", "+QUEUED"),
        ]);
        client.call("EXEC");
        client.expect(&[("GET foo", "\"5\"")]);
    };
    bob.stop();
    count(&ann);
    ann.stop();
    bob.restart_with("--site bob");
    count(&bob);
    bob.stop();

    let sharded = format!("--ranges 2 {}", nats.option());
    let mut sites = [ann, bob];
    check_concurrently(&sites[..], |machine| split(machine, &sharded));
    for (site, name) in sites.iter_mut().zip(["ann", "bob"]) {
        site.restart_with(&format!("--site {name} {sharded}"));
        assert_eq!(cluster_call(site.port, "GET foo"), "\"5\"");
    }
}

/// Starts two linked sites, and stops them so that bob lacks a round, and a value that exceeds a message of NATS.
fn unequal_sites() -> ([Machine; 2], Ledger) {
    let mut ann = Machine::start("--site ann --consistency decisions");
    let mut bob = Machine::start(&format!("--site bob --peer 127.0.0.1:{}", ann.port));
    let mut ledger = Ledger::open(ann.port);
    ledger.check(bob.port);

    bob.stop();
    ledger.add_round(ann.port);
    let mut client = ann.client(0);
    client
        .try_send(&[["SET", "large", &"v".repeat(1_500_000)]])
        .unwrap();
    assert_eq!(client.reply(), "+OK");
    ann.stop();
    ([ann, bob], ledger)
}

#[test]
#[ignore = "needs nats-server"]
fn sites_are_split_only_together_and_catch_up_first() {
    for is_one_machine in [true, false] {
        let nats = Nats::start();
        let (mut sites, mut ledger) = unequal_sites();
        let [ann, bob] = &sites;
        let sharded = format!("--ranges 2 {}", nats.option());

        let (options, machines) = if is_one_machine {
            expect_exit(
                ann,
                "split --data data --ranges 2",
                254,
                "bob may have writes",
            );
            (
                format!("--ranges 2 --data {}/data", bob.dir.path().display()),
                &sites[..1],
            )
        } else {
            expect_exit(
                ann,
                &format!("split --data data {sharded} --timeout 0"),
                254,
                "bob may have writes",
            );
            (sharded.clone(), &sites[..])
        };
        check_concurrently(machines, |machine| split(machine, &options));

        sites[1].restart_with(&format!("--site bob {sharded}"));
        ledger.check_values(sites[1].port);
        assert_eq!(cluster_call(sites[1].port, "STRLEN large"), ":1500000");
        sites[0].restart_with(&format!("--site ann {sharded}"));
        for site in &sites {
            ledger.check(site.port);
            let log = site.process.log();
            assert!(!log.contains("link to 127.0.0.1"), "{log}");
        }
    }
}

#[test]
#[ignore = "needs nats-server"]
fn a_server_with_the_old_layout_cannot_rejoin() {
    let mut nats = Nats::start();
    let [mut ann, mut bob] =
        [("ann", "0-1"), ("bob", "2")].map(|(name, hold)| Machine::holding(&nats, name, hold));
    let mut ledger = Ledger::open(ann.port);
    expect_exit(&ann, "backup old --data data", 0, "");
    ledger.add_round(ann.port);
    ann.stop();
    bob.stop();

    let [old, new] = [3, 6].map(|ranges| format!("--ranges {ranges} {}", nats.option()));
    expect_exit(&ann, "split --data data --ranges 6", 254, "--shared-log");
    expect_exit(
        &ann,
        &format!("split --data data {new}-typo"),
        254,
        "does not have the data",
    );
    expect_exit(
        &ann,
        &format!("split --data data {new}"),
        0,
        "The old ranges 2 are not split yet",
    );
    expect_refused_start(&ann, &format!("--data data {new}"), "the old ranges 2");
    split(&bob, &new);

    expect_exit(
        &ann,
        &format!("split --data old {new}"),
        254,
        "already split",
    );
    for data in ["old", "empty"] {
        expect_refused_start(&ann, &format!("--data {data} {old}"), "split into 6 ranges");
    }

    nats.stop();
    let stale = crate::spawn_server(&ann.dir, &format!("--port {} --data old {old}", ann.port));
    stale.until_logged("listens on");
    nats.restart();
    assert_eq!(stale.until_exited(), Some(254));

    // An empty server must not create a range before its data arrives.
    let cem = Machine::start(&format!("--site cem --hold 5 {new}"));
    cem.process
        .until_logged("waiting for the data of this range");
    ann.restart_with(&format!("--site ann --hold 0-1 {new}"));
    bob.restart_with(&format!("--site bob --hold 4-5 {new}"));
    until_caught_up(&cem, "5");
    until_assigned(&ann, "0,1,2,3");
    ledger.check(cem.port);
}

#[test]
#[ignore = "needs nats-server"]
fn a_split_takes_the_writes_that_only_the_shared_log_has() {
    let nats = Nats::start();
    let mut ann = Machine::start(&format!("--site ann --fsync log {}", nats.option()));
    assert_eq!(cluster_call(ann.port, "INCR foo"), ":1");
    expect_exit(&ann, "backup old --data data", 0, "");
    assert_eq!(cluster_call(ann.port, "INCR foo"), ":2");
    ann.stop();

    let options = format!("--data old --ranges 2 {}", nats.option());
    expect_exit(&ann, &format!("split {options}"), 0, "is a copy");
    ann.restart_with(&options);
    assert_eq!(cluster_call(ann.port, "GET foo"), "\"2\"");
}

#[test]
#[ignore = "needs nats-server"]
fn an_elected_home_with_a_witness_fails_over_after_a_split() {
    let nats = Nats::start();
    let roles = [
        "--site ann --failover",
        "--site bob --failover",
        "--site cem --witness",
    ];
    let ann = Machine::start(roles[0]);
    let [bob, cem] =
        [1, 2].map(|at| Machine::start(&format!("{} --peer 127.0.0.1:{}", roles[at], ann.port)));
    expect_elected(ann.port);
    for key in KEYS {
        until_reply(ann.port, &format!("SET {key} first NX"), |reply| {
            !reply.starts_with('-')
        });
    }
    let first_token = token(ann.port, "foo");

    let mut machines = [ann, bob, cem];
    machines.iter_mut().for_each(Machine::stop);
    let options = format!("--ranges 2 {}", nats.option());
    check_concurrently(&machines, |machine| split(machine, &options));
    for (machine, role) in machines.iter_mut().zip(roles) {
        machine.restart_with(&format!("{role} {options}"));
    }

    let [ann, bob, _] = &machines;
    let check_locks = || {
        for key in KEYS {
            until_reply(bob.port, &format!("SET {key} second NX GET"), |reply| {
                reply == "\"first\""
            });
        }
    };
    check_locks();
    ann.process.kill();
    check_locks();
    until_reply(bob.port, "SET {foo}next 1 NX", |reply| {
        !reply.starts_with('-')
    });
    assert!(token(bob.port, "{foo}next") > first_token);
}

/// NATS lists a stream before it listens to the stream's subjects, and machines that split together all create one.
#[test]
#[ignore = "needs nats-server"]
fn a_split_waits_for_the_stream_that_another_machine_is_creating() {
    let dir = temp_dir();
    fs::write(dir.path().join("conf"), "trace: true").unwrap();
    let nats = Nats::start_in(dir);
    nats.request(
        "$JS.API.STREAM.CREATE.shop-layout",
        r#"{"name": "shop-layout", "subjects": ["elsewhere"]}"#,
    );
    let mut ann = Machine::start("--site ann");
    ann.stop();

    let options = format!("--ranges 2 {}", nats.option());
    std::thread::scope(|scope| {
        scope.spawn(|| split(&ann, &options));
        wait_for("a write of the layout", || {
            nats.log().contains("PUB shop.layout").then_some(())
        });
        nats.configure("shop-layout", "subjects", vec!["shop.layout"]);
    });
}

#[test]
#[ignore = "needs nats-server"]
fn servers_with_locks_are_split_after_a_simultaneous_stop() {
    for failover in ["", "--failover"] {
        let nats = Nats::start();
        let log = nats.option();
        let machines = ["ann", "bob", "cem"].map(|name| {
            let machine = Machine::start(&format!("--site {name} --ranges 3 {failover} {log}"));
            until_caught_up(&machine, "0,1,2");
            machine
        });
        for key in KEYS {
            until_reply(
                machines[0].port,
                &format!("SET {key} me NX EX 3600"),
                |reply| !reply.starts_with('-'),
            );
        }

        check_concurrently(&machines, |machine| {
            assert_eq!(machine.process.stop(), Some(0));
        });
        check_concurrently(&machines, |machine| {
            split(machine, &format!("--ranges 6 {log}"));
        });
    }
}

#[test]
#[ignore = "needs nats-server"]
fn a_split_is_refused_if_no_machine_has_some_range() {
    let nats = Nats::start();
    let mut ann = Machine::holding(&nats, "ann", "0-1");
    until_caught_up(&ann, "0,1");
    ann.stop();

    let line = format!("split --data data --ranges 6 {}", nats.option());
    expect_exit(&ann, &line, 254, "have the ranges 2:");
    ann.restart();
    until_caught_up(&ann, "0,1");
}

#[test]
#[ignore = "slow: starts many processes"]
fn a_range_that_is_not_fetched_completely_is_not_split() {
    let mut ann = Machine::start("--site ann --ranges 2");
    assert_eq!(cluster_call(ann.port, "INCR foo"), ":1");
    ann.stop();

    let marker = ann.dir.path().join("data/range-1-of-2/fetching");
    fs::write(&marker, "").unwrap();
    expect_exit(&ann, "split --data data --ranges 4", 254, "still fetching");

    fs::remove_file(marker).unwrap();
    split(&ann, "--ranges 4");
}

#[test]
#[ignore = "needs nats-server"]
fn a_refused_split_changes_no_file() {
    let nats = Nats::start();
    let [mut ann, mut bob] = ["ann", "bob"].map(|name| {
        let machine = Machine::start(&format!("--site {name} {}", nats.option()));
        until_reply(machine.port, "SET foo 1", |reply| reply == "+OK");
        machine
    });
    bob.stop();
    assert_eq!(cluster_call(ann.port, "INCR bar"), ":1");
    ann.stop();

    let files = || -> BTreeMap<_, _> {
        let entries = fs::read_dir(bob.dir.path().join("data"))
            .unwrap()
            .map(Result::unwrap);
        entries
            .map(|entry| (entry.file_name(), entry.metadata().unwrap().len()))
            .collect()
    };
    let before = files();
    let line = format!("split --data data --ranges 2 --timeout 0 {}", nats.option());
    expect_exit(&bob, &line, 254, "ann may have writes");
    assert_eq!(files(), before);
}

fn expect_elected(port: u16) {
    Client::connect(port).until("INFO replication", |info| {
        info.contains("leader:ann") || info.contains("leader:bob")
    });
}
