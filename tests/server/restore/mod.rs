//! `quipu restore`.

#[cfg(target_os = "linux")]
mod disk_space;
mod ranges;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use quipu_testkit::{Site, free_port, temp_dir};

use crate::backups::expect_exit;
use crate::readiness::until_probe;
use crate::repair::members;

/// Starts paris and tokyo with the key `k`, and backs paris up into `saved`.
fn backed_up_pair() -> (Site, Site) {
    let paris = Site::start("paris", "--consistency decisions");
    paris.client().expect(&[("SET k old", "+OK")]);
    let tokyo = Site::join("tokyo", &paris);
    tokyo.until_member();
    paris.until_member();
    expect_exit(&paris, "backup saved --data data", 0);
    (paris, tokyo)
}

/// Restores the backup of `original` elsewhere, and starts a site from it without further flags.
fn start_restored(original: &Site, name: &str, options: &str) -> Site {
    let dir = temp_dir();
    let line = format!(
        "restore saved --data {}/data {options}",
        dir.path().display()
    );
    expect_exit(original, &line, 0);
    Site::start_in(dir, name, "")
}

/// Returns all files under a directory, with their content.
fn files_under(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut files = BTreeMap::new();
    for path in fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().path())
    {
        if path.is_dir() {
            files.extend(files_under(&path));
        } else {
            files.insert(path.clone(), fs::read(path).unwrap());
        }
    }
    files
}

fn lose_disk(site: &mut Site) {
    site.kill();
    fs::remove_dir_all(site.dir.path().join("data")).unwrap();
}

/// Replaces the site's directory by its backup, without `quipu restore`.
fn restore_by_hand(site: &mut Site) {
    lose_disk(site);
    fs::rename(site.dir.path().join("saved"), site.dir.path().join("data")).unwrap();
}

#[test]
#[ignore = "slow: starts many processes"]
fn a_new_cluster_has_the_old_data_and_higher_fencing_tokens() {
    let (paris, _tokyo) = backed_up_pair();
    let lock = |site: &Site| {
        let mut client = site.client();
        client.until("SET lock me NX", |reply| reply == "+OK");
        client.call("QUIPU.FENCE lock")[1..].parse::<u64>().unwrap()
    };
    paris
        .client()
        .expect(&[("SET k new", "+OK"), ("QUIPU.HOME * paris FORCE", "+OK")]);
    let before = lock(&paris);

    for (name, options) in [
        ("paris", "--new-cluster"),
        ("tokyo", "--new-cluster --rename tokyo"),
    ] {
        let mut copy = start_restored(&paris, name, options);
        assert_eq!(members(&copy), name);
        assert!(lock(&copy) > before);

        copy.stop();
        copy.options = format!("--peer 127.0.0.1:{}", paris.port);
        copy.restart();
        copy.process
            .until_logged("the sites belong to different clusters");
        copy.client().expect(&[("GET k", "\"old\"")]);
    }
}

#[test]
fn a_new_site_joins_beside_the_original() {
    let (paris, tokyo) = backed_up_pair();
    paris.client().expect(&[("SET k new", "+OK")]);
    let rome = start_restored(&paris, "rome", "--new-site rome");

    rome.client().until("GET k", |reply| reply == "\"new\"");
    tokyo
        .client()
        .until("QUIPU.MEMBERS", |reply| reply.contains("rome"));
    assert_eq!(members(&tokyo), "paris tokyo rome");
}

#[test]
fn a_renamed_site_replaces_its_old_name_and_keeps_its_home_and_stock() {
    let (mut paris, tokyo) = backed_up_pair();
    paris
        .client()
        .expect(&[("QUIPU.STOCK ADD tickets 5", ":5")]);
    paris.kill();
    expect_exit(&paris, "restore --data data --rename rome", 0);
    "rome".clone_into(&mut paris.name);
    paris.restart();

    tokyo
        .client()
        .until("SET lock me NX", |reply| reply == "+OK");
    assert_eq!(members(&tokyo), "tokyo rome");
    paris
        .client()
        .expect(&[("QUIPU.STOCK TAKE tickets 1", ":4")]);
}

#[test]
#[ignore = "slow: starts many processes"]
fn only_a_moved_directory_keeps_its_stock() {
    let mut paris = Site::start("paris", "");
    paris
        .client()
        .expect(&[("QUIPU.STOCK ADD tickets 5", ":5")]);
    paris.stop();
    expect_exit(&paris, "backup saved --data data", 0);

    for (restore, reply) in [("--moved", ":4"), ("", "-SOLDOUT 0 left")] {
        lose_disk(&mut paris);
        expect_exit(&paris, &format!("restore saved --data data {restore}"), 0);
        paris.restart();
        paris
            .client()
            .expect(&[("QUIPU.STOCK TAKE tickets 1", reply)]);
    }
}

#[test]
fn a_restored_site_cannot_get_a_name_with_the_stream_ids_of_a_member() {
    let site = Site::start("site129", "");
    site.client().expect(&[("SET k v", "+OK")]);
    expect_exit(&site, "backup saved --data data", 0);

    let output = expect_exit(&site, "restore saved --data new --new-site site376", 254);
    assert!(output.contains("the same stream IDs"), "{output}");
    expect_exit(&site, "restore saved --data new --rename site376", 0);
}

#[test]
fn the_replaced_data_can_stay_on_the_disk_of_a_restore() {
    let site = Site::start("paris", "");
    expect_exit(&site, "backup saved --data data", 0);

    let old = site.dir.path().join("disk/old-monday");
    fs::create_dir_all(&old).unwrap();
    fs::write(old.join("site"), "kept").unwrap();
    expect_exit(&site, "restore saved --data disk --new-cluster", 0);
    assert_eq!(fs::read(old.join("site")).unwrap(), b"kept");
}

#[test]
#[ignore = "slow: starts many processes"]
fn a_refused_restore_names_its_cause_and_leaves_nothing() {
    let (paris, _tokyo) = backed_up_pair();
    for (arguments, cause) in [
        ("saved --data data", "not empty"),
        ("--data data --new-cluster", "another server uses"),
        ("data --data new --moved", "another server uses"),
        (
            "saved --data new --new-site paris",
            "already has a site named `paris`",
        ),
        (
            "saved --data new --rename tokyo",
            "already has a site named `tokyo`",
        ),
        ("saved --data new --rename (elected)", "invalid value"),
        ("saved --data new --maxmemory 100", "would evict keys"),
        ("saved --data new --skip-ranges 0", "has no range 0"),
        (". --data new", "not a data directory"),
        ("--data data", "required"),
    ] {
        let error = expect_exit(&paris, &format!("restore {arguments}"), 254);
        assert!(error.contains(cause), "{arguments}: {error}");
        assert_eq!(fs::read_dir(&paris.dir).unwrap().count(), 2);
    }
}

#[test]
#[ignore = "slow: starts many processes"]
fn a_refused_restore_in_place_changes_nothing() {
    let other = Site::start("site129", "");
    let paris = Site::join("paris", &other);
    paris.until_member();
    expect_exit(&paris, "backup saved --data data", 0);
    let saved = paris.dir.path().join("saved");
    let before = files_under(&saved);

    for (options, cause) in [
        ("--rename site129", "already has a site named"),
        ("--new-site site129", "already has a site named"),
        ("--rename site376", "the same stream IDs"),
        ("--new-site site376", "the same stream IDs"),
    ] {
        let error = expect_exit(&paris, &format!("restore --data saved {options}"), 254);
        assert!(error.contains(cause), "{options}: {error}");
        assert!(files_under(&saved) == before, "{options}");
    }
}

#[test]
#[ignore = "slow: starts many processes"]
fn a_backup_that_is_started_directly_does_not_sell_units_again() {
    let mut paris = Site::start("paris", "");
    paris
        .client()
        .expect(&[("QUIPU.STOCK ADD tickets 1", ":1")]);
    expect_exit(&paris, "backup saved --data data", 0);
    paris
        .client()
        .expect(&[("QUIPU.STOCK TAKE tickets 1", ":0")]);

    restore_by_hand(&mut paris);
    paris.restart();
    paris
        .client()
        .expect(&[("QUIPU.STOCK TAKE tickets 1", "-SOLDOUT 0 left")]);
}

#[test]
fn the_file_start_flags_has_no_effect() {
    let (mut paris, _tokyo) = backed_up_pair();
    paris.stop();
    fs::write(paris.dir.path().join("data/start-flags"), "--alone\n").unwrap();
    paris.restart();

    assert_eq!(members(&paris), "paris tokyo");
    paris.client().expect(&[("GET k", "\"old\"")]);
    expect_exit(&paris, "backup again --data data", 0);
    expect_exit(&paris, "backup --verify again", 0);
}

#[test]
#[ignore = "slow: starts many processes"]
fn a_restored_site_that_is_forced_to_be_the_home_removes_data() {
    let (mut paris, mut tokyo) = backed_up_pair();
    tokyo.stop();
    restore_by_hand(&mut paris);
    paris.restart();

    let mut client = paris.client();
    assert!(client.call("DEL k").contains("quipu home SITE --force"));
    client.expect(&[("QUIPU.HOME * paris FORCE", "+OK")]);
    client.until("DEL k", |reply| reply == ":1");
}

#[test]
#[ignore = "slow: starts many processes"]
fn a_restored_site_removes_nothing_until_it_has_caught_up() {
    let (mut paris, mut tokyo) = backed_up_pair();
    tokyo.client().expect(&[("SET k new", "+OK")]);
    tokyo.stop();
    restore_by_hand(&mut paris);
    let metrics = free_port();
    paris.options = format!("--metrics 127.0.0.1:{metrics}");
    paris.restart();
    until_probe(metrics, "/ready", "this site was restored");

    let mut client = paris.client();
    let is_refused = |reply: &str| reply.contains("LOADING this site was restored");
    for line in ["SET k 0", "DEL k", "FLUSHALL"] {
        assert!(is_refused(&client.call(line)), "{line}");
    }
    client.expect(&[
        ("GET k", "\"old\""),
        ("INCR n", ":1"),
        ("INCR n", ":2"),
        ("SET session x", "+OK"),
        ("MULTI", "+OK"),
        ("INCR n", "+QUEUED"),
        ("DEL k", "+QUEUED"),
    ]);
    assert!(is_refused(&client.call("EXEC")));

    tokyo.options = format!("--peer 127.0.0.1:{}", paris.port);
    tokyo.restart();
    let previous = client.until("GETSET k 0", |reply| !reply.starts_with("-LOADING"));
    assert_eq!(previous, "\"new\"");
    client.expect(&[("GET n", "\"2\"")]);
    until_probe(metrics, "/ready", " 200 ");
}
