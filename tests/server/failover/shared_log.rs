//! Voters that are linked through NATS, with and without ranges.

use std::time::{Duration, Instant};

use quipu_testkit::{Client, Signal, Site, wait_for};

use super::clients::check_long_script;
use super::{
    add_jobs, check_failover_time, problems_at, quipu, retry_while_loading, until_spare_voters,
};
use crate::nats::Nats;
use crate::run_quipu_at;
use crate::status::{status, until_status};

/// One key from each of three ranges, in the order of the ranges.
const KEYS: [&str; 3] = ["bar", "c", "foo"];

#[test]
#[ignore = "needs nats-server"]
fn sites_that_share_a_log_elect_and_those_without_a_disk_do_not_vote() {
    let nats = Nats::start();
    let start = |name, options| {
        let site = Site::start(name, &format!("{} {options}", nats.option()));
        site.client()
            .until("EXISTS k", |reply| reply.starts_with(':'));
        site
    };

    let mut paris = start("paris", "");
    let [cairo, replica] = [start("cairo", "--fsync log"), start("lima", "--read-only")];
    let [tokyo, _oslo] = ["tokyo", "oslo"].map(|name| start(name, ""));
    until_spare_voters(&cairo, 1);
    assert_eq!(status(&cairo).home_voters.join(","), "oslo,paris,tokyo");

    add_jobs(&cairo, 3);
    quipu(&tokyo, "home paris");
    paris.client().expect(&[("LPOP jobs", "\"0\"")]);

    paris.kill();
    tokyo.client().expect(&[("LPOP jobs", "\"1\"")]);
    cairo.client().expect(&[("LPOP jobs", "\"2\"")]);
    replica.client().until("EXISTS jobs", |reply| reply == ":0");
    assert_eq!(problems_at(&replica), "");

    drop(nats);
    wait_for("the problem", || {
        problems_at(&tokyo).contains("restore NATS").then_some(())
    });
}

#[test]
#[ignore = "needs nats-server"]
fn a_long_script_causes_no_election_over_nats() {
    let nats = Nats::start();
    let sites = ["paris", "tokyo", "oslo"].map(|name| {
        let site = Site::start(name, &nats.option());
        site.client()
            .until("EXISTS k", |reply| reply.starts_with(':'));
        site
    });
    for site in &sites {
        until_spare_voters(site, 1);
    }
    check_long_script(&sites[1]);
}

#[test]
#[ignore = "needs nats-server"]
fn each_range_elects_and_one_witness_serves_all() {
    let nats = Nats::start();
    let start =
        |name, options| Site::start(name, &format!("{} --ranges 3 {options}", nats.option()));
    let mut ann = start("ann", "");
    ann.client().until("CLUSTER SLOTS", |reply| {
        reply.matches("127.0.0.1").count() == 3
    });
    let [bob, witness] = [start("bob", ""), start("cem", "--witness")];

    // The command goes to the homes of all ranges, which are at another server.
    wait_for("the elections", || {
        (run_quipu_at(&bob, "home --auto").0 == Some(0)).then_some(())
    });

    let until_healthy = |site: &Site| {
        site.client().until("INFO replication", |info| {
            info.matches("spare_voters=1").count() == 3
        })
    };
    until_healthy(&bob);

    assert_eq!(quipu(&bob, "home ann").matches(": ann leads").count(), 3);
    assert_eq!(ann.metric("quipu_election_is_leader{range=\"2\"}"), 1);
    assert!(
        !bob.client()
            .call("CLUSTER NODES")
            .contains(&format!(":{}@", witness.port))
    );

    let library = r##""#!lua name=l\nredis.register_function('take', function(k) return redis.call('SETNX', k[1], 1) end)""##;
    bob.client()
        .expect(&[(&format!("FUNCTION LOAD {library}"), "\"l\"")]);
    assert!(
        bob.client()
            .call(&format!("FUNCTION LOAD {library}"))
            .contains("already exists")
    );

    for key in KEYS {
        // A new server redirects clients until it has announced its ranges.
        bob.client()
            .until(&format!("EXISTS {key}"), |reply| reply == ":0");
        bob.client()
            .expect(&[(&format!("FCALL take 1 {key}"), ":1")]);
    }

    ann.kill();
    for key in KEYS {
        assert_eq!(
            retry_while_loading(&mut bob.client(), &format!("FCALL take 1 {key}")),
            ":0"
        );
    }

    quipu(&bob, "home bob --fixed");
    until_status(&bob, |it| it.home_elected == Some(false));
}

#[test]
#[ignore = "needs nats-server"]
fn the_former_holder_of_a_range_is_not_listed_as_a_peer() {
    let nats = Nats::start();
    let start = |name, hold| {
        let site = Site::start(name, &format!("{} --ranges 2 --hold {hold}", nats.option()));
        site.client().until("CLUSTER SLOTS", |reply| {
            reply.contains(&format!(":{}", site.port))
        });
        site
    };

    let [ann, bob, cem, dan] = [("ann", "0-1"), ("bob", "0-1"), ("cem", "0-1"), ("dan", "1")]
        .map(|(name, hold)| start(name, hold));
    until_spare_voters(&bob, 1);

    quipu(&ann, &format!("move 0 --to 127.0.0.1:{}", dan.port));
    for site in [&bob, &cem] {
        site.client().until("INFO replication", |info| {
            !info.contains("name=ann,") && info.contains("name=dan,")
        });
    }
}

/// Starts a cluster, and freezes the server that leads all ranges and is their master in `CLUSTER NODES`. Returns the
/// time until another server reports itself as the master.
#[expect(clippy::disallowed_methods, reason = "servers run in real time")]
fn measure_master_failover() -> Duration {
    let nats = Nats::start();
    let mut sites = ["ann", "bob", "cem"].map(|name| {
        let site = Site::start(name, &format!("{} --ranges 3", nats.option()));
        site.client().until("CLUSTER SLOTS", |reply| {
            reply.matches(&format!(":{}", site.port)).count() == 3
        });
        site
    });

    // The servers on one machine that hold a range are ranked by their addresses, as strings.
    sites.sort_by_key(|site| site.port.to_string());
    let [lost, next, _] = &sites;
    let mut client = next.client();
    client.until("INFO replication", |info| {
        info.matches("spare_voters=1").count() == 3
    });
    quipu(next, &format!("home {}", lost.name));

    let is_master = |nodes: &str, site: &Site| {
        let address = format!(":{}@", site.port);
        nodes
            .split("\\n")
            .any(|line| line.contains(&address) && line.contains("master"))
    };

    // A new server redirects clients until it has announced its ranges.
    let decide =
        |client: &mut Client, line: String| client.until(&line, |reply| !reply.starts_with('-'));
    for key in KEYS {
        assert_eq!(decide(&mut client, format!("SET {key} one NX")), "+OK");
    }
    client.until("CLUSTER NODES", |nodes| {
        is_master(nodes, lost) && !is_master(nodes, next)
    });

    let begin = Instant::now();
    lost.process.signal(Signal::STOP);
    client.until("CLUSTER NODES", |nodes| {
        is_master(nodes, next) && !is_master(nodes, lost)
    });
    let time = begin.elapsed();

    for key in KEYS {
        assert_eq!(decide(&mut client, format!("SET {key} other NX")), "$-1");
    }
    time
}

#[test]
#[ignore = "needs nats-server"]
fn cluster_clients_leave_a_silent_server_within_three_seconds() {
    check_failover_time(measure_master_failover);
}
