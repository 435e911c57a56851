//! Rolling upgrades: the sites of a cluster get a new program, one at a time and while clients write.

mod authentication;
mod load;

use std::ffi::OsStr;
use std::sync::atomic::{AtomicBool, Ordering};

use quipu_server::FORMAT;
use quipu_testkit::{Site, free_port, program, temp_dir, tool, wait_for};

use crate::nats::Nats;
use crate::run_quipu_at;
use load::Load;

/// The program of the oldest release, which writes format 4. It is among the tools of `cargo xtask test old-upgrades`.
const OLDEST_RELEASE: &str = "quipu-a41cb8c";

fn writes_format(site: &Site, format: u8) -> bool {
    site.client()
        .call("INFO replication")
        .contains(&format!("format:{format}"))
}

/// Starts three sites of the release `previous`, and upgrades them one at a time, with one rollback on the way. Calls
/// `check` before each restart. With `nats`, the sites replicate through its shared log.
fn upgrade(
    previous: &OsStr,
    nats: Option<&Nats>,
    load: fn(&[Site]) -> Load,
    check: impl Fn(&[Site]),
) -> Vec<Site> {
    let log = nats.map(Nats::option);
    let paris = Site::start_as(previous, "paris", log.as_deref().unwrap_or_default());
    paris.client().until("INCRBY k 1", |reply| reply == ":1");

    let options = log.unwrap_or_else(|| format!("--peer 127.0.0.1:{}", paris.port));
    let join = |name: &str| {
        let site = Site::start_as(previous, name, &options);
        site.client()
            .until("EXISTS k", |reply| reply.starts_with(':'));
        site
    };
    let tokyo = join("tokyo");
    let oslo = join("oslo");
    let mut sites = vec![paris, tokyo, oslo];
    let load = load(&sites);

    let new = program();
    let new = new.as_os_str();
    for (index, release) in [(0, new), (1, new), (0, previous), (0, new), (2, new)] {
        check(&sites);

        let mut changed = sites.remove(index);
        load.run_during(&sites, || {
            load.until_progress();
            changed.stop();
            load.until_progress();
            changed.restart_as(release);
            changed.client().until("INFO replication", |info| {
                info.matches(",link=up").count() == 2
            });
            // The format switches under load, after the last site.
            if index == 2 {
                until_newest_format(&changed);
                sites.iter().for_each(until_newest_format);
            }
            load.until_progress();
        });
        sites.insert(index, changed);
        load.check(&sites);
    }

    // Its directory now has both formats.
    sites[2].stop();
    sites[2].restart();
    load.check(&sites);
    sites
}

fn until_newest_format(site: &Site) {
    wait_for("the newest format", || {
        writes_format(site, FORMAT).then_some(())
    });
}

/// `cargo xtask test upgrade` names a release in `QUIPU_PREVIOUS`. Without it, this is a rolling restart.
#[test]
#[ignore = "slow: sustained load"]
fn sites_are_replaced_one_at_a_time_without_losing_a_write() {
    let previous = std::env::var_os("QUIPU_PREVIOUS").unwrap_or_else(program);
    let was_older = AtomicBool::new(false);
    let sites = upgrade(&previous, None, Load::of_all_counts, |sites| {
        was_older.fetch_or(writes_format(&sites[0], 5), Ordering::Relaxed);
    });
    if was_older.into_inner() {
        // A cluster that an older release created lacks the default presets, and reports that.
        sites[1].until_reported("run `quipu home --for ");
    }
}

#[test]
#[ignore = "slow: several restarts"]
fn the_sums_of_several_writers_open_whole_and_become_compact() {
    const MEMBERS: u64 = 250;

    let members = (0..MEMBERS).map(|member| format!("ZINCRBY top {member} v{member}"));
    // These are the buckets of a window, without its dependence on the clock.
    let minutes = (0..60).map(|minute| 1_700_000_040_000_u64 + 60_000 * minute);
    let buckets = minutes.map(|begin| format!("HINCRBY hour {begin} 2"));
    let mut writes: Vec<_> = members.chain(buckets).collect();
    writes.push("INCRBYFLOAT usage 0.137".to_owned());
    let reads = ["GET usage", "ZRANGE top 0 -1 WITHSCORES", "HGETALL hour"].map(String::from);

    // Each start of a site is another writer.
    let previous = std::env::var_os("QUIPU_PREVIOUS").unwrap_or_else(program);
    let mut site = Site::start_as(&previous, "paris", "");
    let loaded = |site: &Site| {
        let mut client = site.client();
        client.until("EXISTS usage", |reply| reply.starts_with(':'));
        client
    };
    for _ in 0..3 {
        loaded(&site).pipeline(&writes);
        site.stop();
        site.restart_as(&previous);
    }
    let expected = loaded(&site).pipeline(&reads);
    assert_eq!(expected[0], "\"0.411\"");

    // Since format 8, a snapshot has small hashes as blocks. The data of older releases is replayed from their log.
    if (8..=FORMAT).any(|format| writes_format(&site, format)) {
        site.client().call("BGREWRITEAOF");
        wait_for("the snapshot", || {
            (site.info("aof_base_size") > 0).then_some(())
        });
    }
    site.stop();
    site.restart_as(&program());

    let mut client = loaded(&site);
    assert_eq!(client.pipeline(&reads), expected);
    for (key, max) in [("usage", 120), ("top", 110 * MEMBERS), ("hour", 600)] {
        let bytes: u64 = client.call(&format!("MEMORY USAGE {key}"))[1..]
            .parse()
            .unwrap();
        assert!(bytes <= max, "{key} takes {bytes} bytes");
    }
}

#[test]
#[ignore = "needs nats-server"]
fn sites_on_a_shared_log_are_replaced_one_at_a_time_without_losing_a_write() {
    let previous = std::env::var_os("QUIPU_PREVIOUS").unwrap_or_else(program);
    upgrade(&previous, Some(&Nats::start()), Load::of_all_counts, |_| {});
}

/// The forgotten site must be older than format 9.
#[test]
#[ignore = "run by the step old-upgrades"]
fn a_site_that_is_forgotten_during_an_upgrade_is_reported_until_it_is_expelled() {
    let previous = std::env::var_os("QUIPU_PREVIOUS").expect("the step names a release");
    let mut paris = Site::start_as(&previous, "paris", &format!("--port {}", free_port()));
    let peer = format!("--peer 127.0.0.1:{}", paris.port);
    let mut oslo = Site::start_as(&previous, "oslo", &peer);
    oslo.client().until("INCR k", |reply| reply == ":1");
    paris.client().until("GET k", |reply| reply == "\"1\"");
    oslo.kill();
    paris.stop();
    paris.restart_as(&program());

    let mut client = paris.client();
    client.until("QUIPU.FORGET oslo", |reply| reply == ":1");
    until_newest_format(&paris);
    let is_reported = || run_quipu_at(&paris, "doctor").1.contains("QUIPU.EXPEL");
    assert!(is_reported());

    client.expect(&[("QUIPU.EXPEL oslo", ":1"), ("QUIPU.EXPEL oslo", ":0")]);
    assert!(!is_reported());
    oslo.restart_as(&program());
    wait_for("the refusal", || {
        oslo.log().contains("or expelled").then_some(())
    });
}

#[test]
#[ignore = "run by the step old-upgrades"]
fn a_cluster_keeps_the_older_format_until_its_last_site_is_upgraded() {
    let previous = tool(OLDEST_RELEASE).into_os_string();
    let mut sites = upgrade(&previous, None, Load::of_increments, |sites| {
        assert!(
            sites
                .iter()
                .all(|site| !writes_format(site, 5) && !writes_format(site, FORMAT))
        );
    });

    // An older site is refused, and both sites log why.
    let old = Site::start_as(
        &previous,
        "rome",
        &format!("--peer 127.0.0.1:{}", sites[0].port),
    );
    old.until_reported("install the newer Quipu for rome");
    sites[0].until_reported("install the newer Quipu for rome");

    // A cluster of the earlier release has no home, so each site decides alone.
    sites[0].kill();
    sites[1].client().expect(&[
        ("QUIPU.HOME", "*[]"),
        ("SET lock 1 NX", "+OK"),
        ("SADD jobs 1", ":1"),
        ("SPOP jobs", "\"1\""),
    ]);
}

#[test]
#[ignore = "run by the step old-upgrades"]
fn sites_of_two_releases_read_the_secret_of_one_file() {
    let previous = tool(OLDEST_RELEASE).into_os_string();
    let dir = temp_dir();
    let path = dir.path().join("quipu.conf");
    std::fs::write(&path, "secret \"one # two\"  # for all sites\n").unwrap();
    let options = format!("--config {}", path.display());

    let paris = Site::start_as(&previous, "paris", &options);
    let tokyo = Site::start(
        "tokyo",
        &format!("{options} --peer 127.0.0.1:{}", paris.port),
    );
    tokyo
        .client()
        .until("EXISTS k", |reply| reply.starts_with(':'));
    tokyo.until_reported("link to paris: in sync");
}
