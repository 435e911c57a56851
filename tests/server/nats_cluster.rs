//! The shared log on a NATS cluster whose nodes fail.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quipu_testkit::{Signal, Site, try_wait_for};

use crate::nats::{Nats, NatsCluster};
use crate::shared_log::until_all;
use crate::{run_quipu_at, run_then_stop};

/// The time after an election in which the sites must work again: two seconds, and more for a loaded machine.
const RESUME_WITHIN: Duration = Duration::from_secs(6);

/// Writes about 100 kB a second until `is_over`, and returns the number of increments of `n`.
#[expect(clippy::disallowed_methods, reason = "servers run in real time")]
fn keep_busy(site: &Site, is_over: &AtomicBool) -> usize {
    let mut client = site.client();
    let mut count = 0;
    while !is_over.load(Ordering::Relaxed) {
        client.call(&format!("SET page {count}{}", "x".repeat(2000)));
        assert!(client.call("INCR n").starts_with(':'));
        count += 1;
        std::thread::sleep(Duration::from_millis(20));
    }
    count
}

/// Fails the node of a busy site, and checks that replication and locks resume, without losing or repeating a write.
fn check_failure(signal: Signal, is_leader: bool) {
    let mut nats = NatsCluster::start();
    let stream = r#"{"name":"shop-0","subjects":["shop.0.*"],"num_replicas":3}"#;
    nats.request("$JS.API.STREAM.CREATE.shop-0", stream);
    let victim = (nats.leader("shop-0") + usize::from(!is_leader)) % 3;

    let [paris, tokyo] = [("paris", victim), ("tokyo", (victim + 1) % 3)].map(|(name, node)| {
        let site = Site::start(name, &Nats::option_at(nats.port(node)));
        until_all(&[&site], "SET home 1 XX", "$-1");
        site
    });

    let is_over = AtomicBool::new(false);
    let count = std::thread::scope(|scope| {
        let writer = scope.spawn(|| keep_busy(&paris, &is_over));
        run_then_stop(&is_over, || {
            until_all(&[&tokyo], "EXISTS n", ":1");
            nats.fail(victim, signal);
            if signal == Signal::USR2 {
                nats.until_logged(victim, "JetStream Shutdown");
            }
            paris.client().expect(&[("SET after 1", "+OK")]);
            nats.leader("shop-0");
            // The cluster as a whole has an election of its own.
            nats.request("$JS.API.INFO", "");

            let mut client = tokyo.client();
            let has_resumed = || {
                (client.call("EXISTS after") == ":1"
                    && !client.call("SET lock 1 NX").starts_with('-'))
                .then_some(())
            };
            try_wait_for("replication and locks", RESUME_WITHIN, has_resumed).unwrap();
        });
        writer.join().unwrap()
    });

    let oslo = Site::start("oslo", &nats.option());
    until_all(&[&tokyo, &oslo], "GET n", &format!("\"{count}\""));
    assert!(!paris.log().contains("same name"));
}

#[test]
#[ignore = "needs nats-server-2.10"]
fn sites_resume_after_the_leader_dies() {
    check_failure(Signal::KILL, true);
}

#[test]
#[ignore = "needs nats-server-2.10"]
fn sites_resume_after_the_leader_drains() {
    check_failure(Signal::USR2, true);
}

#[test]
#[ignore = "needs nats-server-2.10"]
fn sites_resume_after_a_follower_freezes() {
    check_failure(Signal::STOP, false);
}

#[test]
#[ignore = "needs nats-server-2.10"]
fn a_single_copy_is_reported_until_the_streams_have_three() {
    let nats = NatsCluster::start();
    nats.request(
        "$JS.API.STREAM.CREATE.shop-0",
        r#"{"name":"shop-0","subjects":["shop.0.*"]}"#,
    );
    let paris = Site::start("paris", &nats.option());
    paris.until_reported("shop-0 has 1 of 3 replicas");

    let (code, report) = run_quipu_at(&paris, "doctor");
    assert!(
        code == Some(1) && report.contains("OBJ_shop has 1 of 3"),
        "{report}"
    );

    for stream in ["shop-0", "OBJ_shop"] {
        let mut config =
            nats.request(&format!("$JS.API.STREAM.INFO.{stream}"), "")["config"].take();
        config["num_replicas"] = 3.into();
        nats.request(
            &format!("$JS.API.STREAM.UPDATE.{stream}"),
            &config.to_string(),
        );
    }
    paris
        .client()
        .until("INFO replication", |info| !info.contains("of 3 replicas"));
}
