//! Rolling upgrades: the sites of a cluster get a new program, one at a time and while clients write.

mod authentication;
mod load;
mod older_format;
mod strong_reads;

use std::ffi::OsString;

use quipu_server::FORMAT;
use quipu_testkit::{Site, program, wait_for};

use crate::nats::Nats;
use load::Load;

/// Returns the program of the previous release, which `cargo xtask test upgrade` names in `QUIPU_PREVIOUS`. Without
/// that variable, an upgrade is only a restart.
pub(crate) fn previous() -> OsString {
    std::env::var_os("QUIPU_PREVIOUS").unwrap_or_else(program)
}

fn writes_format(site: &Site, format: u8) -> bool {
    site.client()
        .call("INFO replication")
        .contains(&format!("format:{format}"))
}

/// Starts three sites of the previous release, and upgrades them one at a time, with one rollback on the way. With
/// `nats`, the sites replicate through its shared log.
fn upgrade(nats: Option<&Nats>) {
    let previous = previous();
    let previous = previous.as_os_str();
    let log = nats.map(Nats::option);
    let first = format!(
        "--consistency decisions --failover no {}",
        log.as_deref().unwrap_or_default()
    );
    let paris = Site::start_as(previous, "paris", &first);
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
    let load = Load::prepare(&sites);

    let new = program();
    let new = new.as_os_str();
    for (index, release) in [(0, new), (1, new), (0, previous), (0, new), (2, new)] {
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
}

fn until_newest_format(site: &Site) {
    wait_for("the newest format", || {
        writes_format(site, FORMAT).then_some(())
    });
}

#[test]
#[ignore = "slow: sustained load"]
fn sites_are_replaced_one_at_a_time_without_losing_a_write() {
    upgrade(None);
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
    let previous = previous();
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

    // A snapshot has small hashes as blocks.
    site.client().call("BGREWRITEAOF");
    wait_for("the snapshot", || {
        (site.info("aof_base_size") > 0).then_some(())
    });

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
    upgrade(Some(&Nats::start()));
}
