//! Sites on a disk of 16 MB, which each mounts in a namespace of its own.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use quipu_testkit::{Site, program, temp_dir, wait_for, write_script};

use super::{FULL, until_full};

fn start_on_small_disk(options: &str) -> Site {
    let tools = temp_dir();
    let wrapper = tools.path().join("quipu");
    let mount = r#"mkdir data && mount -t tmpfs -o size=16m none data && exec "$0" "$@""#;
    let script = format!(
        "#!/bin/sh\nexec unshare --map-root-user --mount sh -c '{mount}' '{}' \"$@\"\n",
        program().display()
    );
    write_script(&wrapper, &script);
    Site::start_as(wrapper.as_os_str(), "paris", options)
}

/// Returns the path of a file in a site's data directory, as seen from outside its namespace.
fn path_on_disk(site: &Site, name: &str) -> PathBuf {
    format!("/proc/{}/cwd/data/{name}", site.process.id()).into()
}

/// Writes up to 40 MB, in turn to this many keys. Returns the first error.
fn write_to(site: &Site, keys: usize) -> Option<String> {
    let mut client = site.client();
    let value = "v".repeat(50_000);
    (0..800)
        .map(|number| {
            client
                .try_send(&[["SET", &(number % keys).to_string(), &value]])
                .unwrap();
            client.reply()
        })
        .find(|reply| reply != "+OK")
}

#[test]
#[ignore = "needs unshare"]
fn overwrites_never_fill_a_small_disk() {
    let site = start_on_small_disk("");
    assert_eq!(write_to(&site, 20), None);
    assert_eq!(site.info("disk_errors"), 0);
}

#[test]
#[ignore = "needs unshare"]
fn deletions_free_a_disk_that_the_data_has_filled() {
    let site = start_on_small_disk("");
    assert!(write_to(&site, usize::MAX).unwrap().starts_with(FULL));

    let mut client = site.client();
    for key in 0..50 {
        client.expect(&[(&format!("DEL {key}"), ":1")]);
    }
    client.until("INCR n", |reply| reply == ":1");
    assert_eq!(site.info("disk_errors"), 0);
}

#[test]
#[ignore = "needs unshare"]
fn the_log_for_an_absent_site_never_fills_a_small_disk() {
    let paris = start_on_small_disk("");
    let mut tokyo = Site::join("tokyo", &paris);
    tokyo.until_member();
    tokyo.kill();
    assert_eq!(write_to(&paris, 20), None);

    tokyo.restart();
    tokyo.client().until("DBSIZE", |reply| reply == ":20");
}

#[test]
#[ignore = "needs unshare"]
fn a_voter_with_a_small_disk_survives_a_burst_of_strong_writes() {
    let options = "--failover --consistency strong,likes=local";
    let tokyo = Site::start("tokyo", options);
    let options = format!("{options} --peer 127.0.0.1:{}", tokyo.port);
    let paris = start_on_small_disk(&options);
    let oslo = Site::start("oslo", &options);
    oslo.client().until("INFO replication", |info| {
        info.contains("home_spare_voters:1")
    });

    let mut client = oslo.client();
    let value = "v".repeat(50_000);
    for _ in 0..20 {
        client.try_send(&[["SET", "page", &value]; 20]).unwrap();
        (0..20).for_each(|_| drop(client.reply()));
    }

    client.expect(&[("INCR likes", ":1")]);
    paris.client().until("GET likes", |reply| reply == "\"1\"");
    paris.client().until("INCR likes", |reply| reply == ":2");
}

#[test]
#[ignore = "needs unshare"]
fn another_program_cannot_take_the_space_for_deletions_and_a_snapshot() {
    let site = start_on_small_disk("");
    let mut client = site.client();
    let key = |number: usize| format!("{number:01000}");
    for number in 0..100 {
        client.expect(&[(&format!("SET {} v", key(number)), "+OK")]);
    }
    wait_for("the reserve", || {
        (fs::metadata(path_on_disk(&site, "reserve")).ok()?.blocks() > 0).then_some(())
    });

    let mut other = File::create(path_on_disk(&site, "other")).unwrap();
    while other.write_all(&[0; 4096]).is_ok() {}
    until_full(&site);
    for number in 0..100 {
        client.expect(&[(&format!("DEL {}", key(number)), ":1")]);
    }
    client.call("BGREWRITEAOF");
    wait_for("the snapshot", || {
        (1..10_000)
            .contains(&site.info("aof_base_size"))
            .then_some(())
    });

    other.set_len(0).unwrap();
    client.until("INCR n", |reply| reply == ":1");
    assert_eq!(site.info("disk_errors"), 0);
}
