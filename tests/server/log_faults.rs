//! Faults of the shared log: NATS loses data or has unsafe limits, or the connection to it breaks.

use std::fs;
use std::path::Path;
use std::process::Command;

use quipu_testkit::{Proxy, Run, Site, temp_dir, wait_for};

use crate::http::HttpApi;
use crate::nats::Nats;
use crate::shared_log::{expect_in_copy, until_all};

/// Kills each site once it has caught up with the shared log. Then starts a new site, which can get the data only from
/// the log, and waits until it replies to `command` with `value`.
fn check_log_alone<const N: usize>(nats: &Nats, sites: [Site; N], command: &str, value: &str) {
    for site in sites {
        site.client().until("INFO replication", |info| {
            info.contains("shared_log:link=up,lag_bytes=0")
        });
    }
    expect_in_copy(&Site::start("new", &nats.option()), command, value);
}

/// Returns the number of occurrences of `text` in the files of the shared log.
fn count_in_log(nats: &Nats, text: &str) -> usize {
    let files = fs::read_dir(nats.messages_dir("shop-0"))
        .unwrap()
        .map(|file| file.unwrap().path());
    let blocks = files.filter(|path| path.extension().is_some_and(|extension| extension == "blk"));
    blocks
        .map(|path| {
            String::from_utf8_lossy(&fs::read(path).unwrap())
                .matches(text)
                .count()
        })
        .sum()
}

/// Replaces the directory `to` by a copy of `from`.
fn replace_directory(from: &Path, to: &Path) {
    fs::remove_dir_all(to).unwrap();
    assert!(
        Command::new("cp")
            .arg("-R")
            .args([from, to])
            .run()
            .status
            .success()
    );
}

#[test]
#[ignore = "needs nats-server"]
fn a_message_whose_acknowledgement_is_lost_is_stored_once() {
    let nats = Nats::start();
    let proxy = Proxy::start();
    proxy.set_target(nats.port);
    let sites = [
        Site::start(
            "paris",
            &format!("--merge l {}", Nats::option_at(proxy.port)),
        ),
        Site::start("tokyo", &nats.option()),
    ];
    until_all(&sites.each_ref(), "EXISTS k", ":0");

    let mut client = sites[0].client();
    for round in 1..=5 {
        client.until("INFO replication", |info| {
            info.contains("shared_log:link=up,lag_bytes=0")
        });

        proxy.drop_replies();
        assert_eq!(
            client.call(&format!("RPUSH l element-{round}")),
            format!(":{round}")
        );
        until_all(&[&sites[1]], "LLEN l", &format!(":{round}"));
        proxy.cut();
        proxy.heal();
    }

    check_log_alone(&nats, sites, "LLEN l", ":5");
    wait_for("the files of the log", || {
        (count_in_log(&nats, "element-5") > 0).then_some(())
    });
    assert_eq!(count_in_log(&nats, "element-"), 5);
}

#[test]
#[ignore = "needs nats-server"]
fn sites_append_their_changes_again_after_nats_is_restored_from_an_older_directory() {
    let mut nats = Nats::start();
    let sites = ["paris", "tokyo"].map(|name| Site::start(name, &nats.option()));
    let count = |times: usize, sum: usize| {
        for site in sites.iter().cycle().take(times) {
            site.client()
                .until("INCR n", |reply| reply.starts_with(':'));
        }
        until_all(&sites.each_ref(), "GET n", &format!("\"{sum}\""));
    };

    count(10, 10);

    let older = temp_dir();
    nats.stop();
    replace_directory(nats.dir.path(), older.path());
    nats.restart();

    count(20, 30);
    nats.stop();
    replace_directory(older.path(), nats.dir.path());
    nats.restart();

    count(2, 32);
    check_log_alone(&nats, sites, "GET n", "\"32\"");
}

#[test]
#[ignore = "needs nats-server"]
fn a_second_process_with_the_same_name_cannot_append_unnoticed() {
    let nats = Nats::start();
    let first = Site::start("paris", &nats.option());
    first.client().until("INCR n", |reply| reply == ":1");

    let second = Site::start("paris", &nats.option());
    until_all(&[&second], "EXISTS k", ":0");
    wait_for("the message", || {
        first.client().call("INCR n");
        first
            .log()
            .contains("log: two sites have the same name")
            .then_some(())
    });
}

#[test]
#[ignore = "needs nats-server"]
fn a_change_that_is_larger_than_a_message_travels_in_parts() {
    let nats = Nats::start();
    let paris = Site::start("paris", &nats.option());
    until_all(&[&paris], "EXISTS k", ":0");
    let mut client = paris.client();
    let value = "x".repeat(3_000_000);
    client.send(format!("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$3000000\r\n{value}\r\n").as_bytes());
    assert_eq!(client.reply(), "+OK");
    check_log_alone(&nats, [paris], "STRLEN k", ":3000000");
}

fn until_info(site: &Site, text: &str) {
    site.client()
        .until("INFO replication", |info| info.contains(text));
}

#[test]
#[ignore = "needs nats-server"]
fn a_silent_connection_is_reported_and_replaced() {
    let nats = Nats::start();
    let proxy = Proxy::start();
    proxy.set_target(nats.port);
    let paris = Site::start("paris", &nats.option());
    paris.client().until("SET k old", |reply| reply == "+OK");

    let option = Nats::option_at(proxy.port);
    let sites = [
        Site::start("tokyo", &option),
        Site::start("reader", &format!("{option} --read-only --http 0")),
    ];
    until_all(&sites.each_ref(), "GET k", "\"old\"");

    proxy.drop_replies();
    assert_eq!(paris.client().call("SET k new"), "+OK");
    for site in &sites {
        until_info(
            site,
            "shared_log_problem:the shared log is down: no answer from NATS for 5 seconds",
        );
        until_info(site, "shared_log:link=down");
        site.until_reported("link to log: no answer from NATS");
        assert!(site.metric("quipu_shared_log_failures_total") > 0);
    }

    assert!(
        sites[1]
            .call_http("GET /ready", "", 503)
            .to_string()
            .contains("no answer from NATS")
    );

    proxy.cut();
    proxy.heal();
    until_all(&sites.each_ref(), "GET k", "\"new\"");
}

#[test]
#[ignore = "needs nats-server"]
fn a_limit_that_loses_messages_is_refused_and_a_snapshot_repairs_the_loss() {
    let nats = Nats::start();
    let paris = Site::start("paris", &nats.option());
    for key in ["a", "b", "c"] {
        paris
            .client()
            .until(&format!("SET {key} v"), |reply| reply == "+OK");
        until_info(&paris, "shared_log:link=up,lag_bytes=0");
    }

    nats.configure("shop-0", "max_msgs", 1);
    let tokyo = Site::start("tokyo", &nats.option());
    for site in [&paris, &tokyo] {
        until_info(site, "the stream shop-0 has max_msgs with discard old");
    }
    assert!(tokyo.client().call("GET a").starts_with("-LOADING"));

    nats.configure("OBJ_shop", "max_age", 3_600_000_000_000_i64);
    nats.configure("shop-0", "max_msgs", -1);
    until_info(&paris, "the stream OBJ_shop has max_age");

    nats.configure("OBJ_shop", "max_age", 0);
    assert_eq!(
        tokyo
            .client()
            .until("EXISTS a b c", |reply| reply.starts_with(':')),
        ":3"
    );
}

#[test]
#[ignore = "needs nats-server"]
fn a_snapshot_replaces_unfinished_and_corrupt_ones() {
    let nats = Nats::start();
    let paris = Site::start("paris", &nats.option());
    paris.client().until("SET k v", |reply| reply == "+OK");
    until_info(&paris, "shared_log:link=up,lag_bytes=0");

    nats.request("$O.shop.C.unfinished", "chunk");
    // The loss of a message triggers a snapshot.
    nats.request("$JS.API.STREAM.MSG.DELETE.shop-0", r#"{"seq":2}"#);

    let until_only_a_new_snapshot = |old: &str| {
        wait_for("a new snapshot", || {
            let mut all = nats.snapshots();
            let is_done = paris
                .client()
                .call("INFO replication")
                .contains("shared_log:link=up,lag_bytes=0");
            all.pop()
                .filter(|new| all.is_empty() && new != old && is_done)
        })
    };

    let first = until_only_a_new_snapshot("$O.shop.C.unfinished");
    nats.request(
        "$JS.API.STREAM.PURGE.OBJ_shop",
        &format!(r#"{{"filter":"{first}","keep":1}}"#),
    );
    until_only_a_new_snapshot(&first);
    check_log_alone(&nats, [paris], "GET k", "\"v\"");
}
