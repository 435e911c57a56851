//! The reserve of disk space. These tests make it larger than any disk, and those in `small_disks.rs` fill real ones.

#[cfg(target_os = "linux")]
mod small_disks;

use quipu_testkit::{Site, free_port, wait_for};

use crate::failover::Voters;
use crate::readiness::until_probe;
use crate::run_quipu_at;

const FULL: &str = "-MISCONF the disk is full";

fn until_full(site: &Site) {
    site.client()
        .until("INFO persistence", |info| info.contains("disk_status:full"));
}

fn reserve_whole_disk(site: &Site) {
    site.client()
        .expect(&[("CONFIG SET disk-reserve 100000000gb", "+OK")]);
    until_full(site);
}

#[test]
fn a_site_in_its_reserve_refuses_only_commands_that_add_data_and_says_so() {
    let port = free_port();
    let site = Site::start("paris", &format!("--metrics 127.0.0.1:{port}"));
    let mut client = site.client();
    client.expect(&[("MSET a 1 b 2", "+OK")]);
    assert!(site.metric("quipu_disk_free_bytes") > 0);

    reserve_whole_disk(&site);
    assert!(client.call("INCR a").starts_with(FULL));
    for script in ["return redis.call('INCR', 'a')", "#!lua\nreturn 1"] {
        client.try_send(&[["EVAL", script, "0"]]).unwrap();
        assert!(client.reply().starts_with(FULL), "{script}");
    }
    client.expect(&[("GET a", "\"1\""), ("DEL a", ":1"), ("EXPIRE b 100", ":1")]);

    site.until_reported("the disk is full");
    until_probe(port, "/ready", "the disk is full");
    let metrics = ["quipu_disk_low", "quipu_log_writable"].map(|name| site.metric(name));
    assert_eq!(metrics, [1, 0]);
    let (code, report) = run_quipu_at(&site, "doctor");
    assert!(
        code == Some(1) && report.contains("its disk is full"),
        "{report}"
    );

    client.expect(&[("CONFIG SET disk-reserve auto", "+OK")]);
    client.until("INCR a", |reply| reply == ":1");
    site.until_reported("the disk has space again");
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_leader_in_its_reserve_hands_over_and_keeps_replicating() {
    let voters = Voters::start_with(["", "", ""]);
    let [leader, other, _] = voters.roles().map(|index| &voters.sites[index]);

    reserve_whole_disk(leader);
    other
        .client()
        .until("SET lock 1 NX", |reply| !reply.starts_with('-'));
    leader.client().until("GET lock", |reply| reply == "\"1\"");
}

#[test]
#[ignore = "slow: waits in real time"]
fn sites_in_their_reserves_elect_a_leader_and_forget_a_lost_one() {
    let mut voters = Voters::start_with(["--failover", "", ""]);
    let [leader, first, second] = voters.roles();
    reserve_whole_disk(&voters.sites[first]);
    reserve_whole_disk(&voters.sites[second]);
    voters.sites[leader].kill();

    let mut client = voters.sites[first].client();
    client.until("LPOP jobs", |reply| reply == "$-1");
    let lost = &voters.sites[leader].name;
    client.until(&format!("QUIPU.FORGET {lost}"), |reply| reply == ":1");
    wait_for("the removal", || {
        let members = voters.sites[second].client().call("QUIPU.MEMBERS");
        (!members.contains(lost)).then_some(())
    });
}

#[test]
#[ignore = "slow: waits in real time"]
fn the_log_for_an_absent_site_is_reported_before_its_limit_and_dropped_beyond_it() {
    let paris = Site::start("paris", "--wal-retention 4mb");
    let mut tokyo = Site::join("tokyo", &paris);
    tokyo.until_member();
    tokyo.kill();
    let warns = || run_quipu_at(&paris, "doctor").1.contains("tokyo lacks");
    assert!(!warns());

    let mut client = paris.client();
    for _ in 0..60 {
        client.expect(&[(&format!("SET k {}", "v".repeat(50_000)), "+OK")]);
    }
    assert!(warns());
    client.call("BGREWRITEAOF");
    wait_for("the snapshot", || {
        (paris.metric("quipu_log_retained_bytes") > 3_000_000).then_some(())
    });
    assert_eq!(paris.metric("quipu_log_retention_limit_bytes"), 4 << 20);

    client.expect(&[("CONFIG SET wal-retention 1mb", "+OK")]);
    wait_for("a shorter log", || {
        (paris.info("log_bytes") < 2_500_000).then_some(())
    });
    assert_eq!(paris.info("log_retained_bytes"), 0);

    tokyo.restart();
    tokyo.client().until("EXISTS k", |reply| reply == ":1");
}
