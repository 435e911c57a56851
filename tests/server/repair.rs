//! `quipu repair` on corrupt data directories, and starts from copied or renamed ones.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::FileExt;

use quipu_testkit::{Run, Site, quipu_command, temp_dir, wait_for};

use crate::backups::expect_exit;
use crate::settings::startup_error;

/// Overwrites the last byte of a key's name in the newest WAL segment.
fn corrupt(site: &Site, key: &str) {
    let file = site.open_newest("log-");
    let mut bytes = vec![0; usize::try_from(file.metadata().unwrap().len()).unwrap()];
    file.read_exact_at(&mut bytes, 0).unwrap();

    let at = bytes
        .windows(key.len())
        .position(|part| part == key.as_bytes())
        .unwrap();
    file.write_all_at(b"?", (at + key.len() - 1) as u64)
        .unwrap();
}

/// Checks that the stopped site refuses to start, runs `quipu repair`, and replaces the data directory by the repaired
/// one. Returns the command's stdout.
fn repair(site: &Site, options: &str) -> String {
    assert!(startup_error(&site.dir, "--data data").contains("quipu repair data"));

    let output = quipu_command(&format!("repair data {options}"))
        .current_dir(&site.dir)
        .run();
    assert_eq!(output.status.code(), Some(0), "{output:?}");

    fs::rename(
        site.dir.path().join("data"),
        site.dir.path().join("damaged"),
    )
    .unwrap();
    fs::rename(
        site.dir.path().join("data-repaired"),
        site.dir.path().join("data"),
    )
    .unwrap();
    String::from_utf8(output.stdout).unwrap()
}

/// Writes three keys, each in a record of its own, stops the site, and corrupts the second key.
fn write_and_corrupt(site: &mut Site) {
    for key in ["first", "second", "third"] {
        site.client().expect(&[(&format!("SET {key} v"), "+OK")]);
    }
    site.stop();
    corrupt(site, "second");
}

#[test]
fn a_repaired_member_gets_what_is_missing_from_the_others() {
    let paris = Site::start("paris", "");
    paris.client().call("SET k v");
    let mut tokyo = Site::join("tokyo", &paris);
    tokyo
        .client()
        .expect(&[("SET k w", "+OK"), ("WAIT 1 30000", ":1")]);
    for key in ["first", "second", "third"] {
        tokyo
            .client()
            .expect(&[(&format!("SET {key} v"), "+OK"), ("WAIT 1 30000", ":1")]);
    }

    tokyo.stop();
    corrupt(&tokyo, "second");
    let report = repair(&tokyo, "");
    assert!(report.contains("lost: bytes "), "{report}");

    tokyo.restart();
    for key in ["first", "second", "third"] {
        tokyo
            .client()
            .until(&format!("GET {key}"), |reply| reply == "\"v\"");
    }
}

#[test]
#[ignore = "slow: large data"]
fn a_repaired_member_without_its_snapshot_starts_only_with_another_site() {
    let paris = Site::start("paris", "");
    paris.client().call("SET k v");
    let mut tokyo = Site::join("tokyo", &paris);
    tokyo
        .client()
        .expect(&[("SET l v", "+OK"), ("WAIT 1 30000", ":1")]);

    tokyo.stop();
    tokyo.open_newest("copy-").set_len(20).unwrap();
    assert!(repair(&tokyo, "").contains("lost: data older than the write-ahead log"));
    assert!(
        startup_error(&tokyo.dir, "--data data")
            .contains("with --peer, or repair the damaged directory with --alone")
    );

    tokyo.restart();
    tokyo.client().until("EXISTS k l", |reply| reply == ":2");

    // The directory has a snapshot again.
    tokyo.stop();
    tokyo.options.clear();
    tokyo.restart();
    tokyo.client().until("EXISTS k l", |reply| reply == ":2");
}

#[test]
fn a_repaired_site_without_others_skips_what_is_lost_and_lists_the_keys() {
    let mut site = Site::start("paris", "");
    write_and_corrupt(&mut site);
    let report = repair(&site, "--alone --json");
    let damaged = listed(&report, "damaged_keys");
    assert!(
        damaged.contains("third") && !damaged.contains("first"),
        "{report}"
    );

    site.restart();
    site.client().expect(&[
        ("GET first", "\"v\""),
        ("GET second", "$-1"),
        ("GET third", "\"v\""),
    ]);

    site.client().expect(&[("SET fourth v", "+OK")]);
    site.kill();
    site.restart();
    site.client()
        .expect(&[("GET fourth", "\"v\""), ("GET third", "\"v\"")]);
}

#[test]
fn a_stale_key_is_listed_although_its_lost_record_shows_another_name() {
    let mut site = Site::start("paris", "");
    site.client()
        .expect(&[("SET balance 100", "+OK"), ("SET balance 7", "+OK")]);
    site.stop();

    let file = site.open_newest("log-");
    let mut bytes = vec![0; usize::try_from(file.metadata().unwrap().len()).unwrap()];
    file.read_exact_at(&mut bytes, 0).unwrap();
    let name = bytes.windows(7).rposition(|it| it == b"balance").unwrap();
    file.write_all_at(&[0; 8], name as u64 - 8).unwrap();

    let report = repair(&site, "--alone --json");
    assert!(listed(&report, "keys").contains("balance"), "{report}");
}

/// Returns the keys in a list of the JSON report.
fn listed(report: &str, list: &str) -> BTreeSet<String> {
    let report: serde_json::Value = serde_json::from_str(report).unwrap();
    serde_json::from_value(report[list].clone()).unwrap()
}

/// Runs a command for each of `count` counters, and returns the counters whose reply is not `expected`.
fn counters_without(site: &Site, command: &str, count: usize, expected: &str) -> BTreeSet<String> {
    let keys: Vec<_> = (0..count).map(|key| format!("likes:{key}")).collect();
    let mut client = site.client();
    let replies = keys.chunks(1000).flat_map(|keys| {
        let lines: Vec<_> = keys.iter().map(|key| format!("{command} {key}")).collect();
        client.pipeline(&lines)
    });
    let wrong = keys
        .iter()
        .zip(replies)
        .filter(|(_, reply)| reply != expected);
    wrong.map(|(key, _)| key.clone()).collect()
}

#[test]
fn a_bad_sector_in_the_wal_lists_every_counter_that_is_too_low() {
    let mut site = Site::start("paris", "");
    for reply in [":1", ":2"] {
        assert!(counters_without(&site, "INCR", 3000, reply).is_empty());
    }
    site.stop();
    let log = site.open_newest("log-");
    log.write_all_at(&[0xff; 512], log.metadata().unwrap().len() * 3 / 4)
        .unwrap();

    let report = repair(&site, "--alone --json");
    site.restart();
    let wrong = counters_without(&site, "GET", 3000, "\"2\"");
    assert!(!wrong.is_empty() && wrong.is_subset(&listed(&report, "keys")));
}

#[test]
#[ignore = "slow: large data"]
fn a_bad_sector_in_a_snapshot_loses_only_its_records_and_lists_their_keys() {
    const COUNT: usize = 30_000;
    let paris = Site::start("paris", "");
    assert!(counters_without(&paris, "INCR", COUNT, ":1").is_empty());

    // The first record is the head, the second a delimiter, and the third a chunk.
    for record in [0, 2] {
        // The WAL of a site that has joined lacks the data of its snapshot.
        let mut site = Site::join(&format!("site{record}"), &paris);
        wait_for("a snapshot", || {
            site.files().find(|name| name.starts_with("copy-0"))
        });
        site.stop();

        let snapshot = site.open_newest("copy-");
        let at = (0..record).fold(0, |at, _| {
            let mut length = [0; 4];
            snapshot.read_exact_at(&mut length, at).unwrap();
            at + 8 + u64::from(u32::from_le_bytes(length))
        });
        snapshot.write_all_at(&[0xff; 512], at).unwrap();

        let report = repair(&site, "--alone --json");
        site.options.clear();
        site.restart();
        let lost = counters_without(&site, "GET", COUNT, "\"1\"");
        let unlisted = lost.difference(&listed(&report, "damaged_keys")).count();
        assert!(
            lost.len() < COUNT / 2 && unlisted < 50,
            "{} lost, {unlisted} unlisted",
            lost.len()
        );

        // The recovered keys can be changed, and the site is its own home.
        assert_eq!(counters_without(&site, "DEL", COUNT, ":1"), lost);
        site.client()
            .until("SET lock me NX", |reply| reply == "+OK");
        site.kill();
        site.restart();
        site.client().expect(&[("DBSIZE", ":1")]);
    }
}

/// Copies the directory of a stopped site, and starts the copy under a name. Unless `restore` is empty, a
/// `quipu restore` with these options runs first.
pub(crate) fn start_copy(original: &Site, name: &str, restore: &str) -> Site {
    let mut copy = Site::start(name, "");
    copy.kill();

    let from = original.dir.path().join("data");
    let to = copy.dir.path().join("data");
    fs::remove_dir_all(&to).unwrap();
    fs::create_dir(&to).unwrap();
    for file in original.files() {
        fs::copy(from.join(&file), to.join(&file)).unwrap();
    }

    if !restore.is_empty() {
        expect_exit(&copy, &format!("restore --data data {restore}"), 0);
    }
    copy.restart();
    copy
}

/// Returns those of paris, tokyo and rome that the site lists as members, separated by spaces.
pub(crate) fn members(site: &Site) -> String {
    let reply = site.client().call("QUIPU.MEMBERS");
    ["paris", "tokyo", "rome"]
        .into_iter()
        .filter(|name| reply.contains(name))
        .collect::<Vec<_>>()
        .join(" ")
}

#[test]
fn a_backup_as_a_new_cluster_does_not_affect_the_running_sites() {
    let paris = Site::start("paris", "");
    paris.client().call("SET k old");
    let mut tokyo = Site::join("tokyo", &paris);

    tokyo.stop();
    let mut backup = start_copy(&tokyo, "tokyo", "--new-cluster");
    tokyo.restart();

    backup.client().expect(&[("SET k changed", "+OK")]);
    assert_eq!(members(&backup), "tokyo");
    paris.client().expect(&[
        ("SET l v", "+OK"),
        ("WAIT 1 30000", ":1"),
        ("GET k", "\"old\""),
    ]);
    assert_eq!(backup.client().call("GET l"), "$-1");

    backup.stop();
    backup.restart();
    backup.client().expect(&[("GET k", "\"changed\"")]);
}

#[test]
#[ignore = "slow: starts many processes"]
fn a_backup_as_a_new_cluster_with_a_peer_is_told_that_the_clusters_differ() {
    let paris = Site::start("paris", "");
    let mut tokyo = Site::join("tokyo", &paris);
    tokyo.stop();
    let mut backup = start_copy(&tokyo, "tokyo", "--new-cluster");
    tokyo.restart();
    tokyo.until_reported("link to paris: in sync");
    let witness = Site::start(
        "rome",
        &format!("--witness --peer 127.0.0.1:{}", tokyo.port),
    );
    witness.until_reported("link to tokyo: in sync");

    // One peer has the backup's name, and the others are linked to a site with that name.
    for peer in [&tokyo, &paris, &witness] {
        backup.stop();
        backup.options = format!("--peer 127.0.0.1:{}", peer.port);
        backup.restart();
        for site in [&backup, peer] {
            site.until_reported("the sites belong to different clusters");
        }
    }
}

#[test]
fn a_new_cluster_does_not_depend_on_the_log_of_the_old_one() {
    let mut paris = Site::start("paris", "");
    let _tokyo = Site::join("tokyo", &paris);
    paris
        .client()
        .until("QUIPU.MEMBERS", |reply| reply.contains("tokyo"));

    paris.stop();
    assert!(!paris.files().any(|name| name.starts_with("copy-")));
    let backup = start_copy(&paris, "paris", "--new-cluster");
    wait_for("a copy", || {
        backup.files().find(|name| name.starts_with("copy-0"))
    });
}

#[test]
#[ignore = "slow: starts many processes"]
fn a_directory_under_another_name_replaces_its_site_or_runs_beside_it() {
    let paris = Site::start("paris", "");
    paris.client().call("SET k v");
    let mut tokyo = Site::join("tokyo", &paris);
    tokyo
        .client()
        .until("QUIPU.MEMBERS", |reply| reply.contains("tokyo"));
    tokyo.stop();

    for (options, all) in [
        ("", "paris tokyo rome"),
        ("--new-site rome", "paris tokyo rome"),
        ("--rename rome", "paris rome"),
    ] {
        let rome = start_copy(&tokyo, "rome", options);
        paris
            .client()
            .until("QUIPU.MEMBERS", |reply| reply.contains("rome"));
        assert_eq!(members(&rome), all, "{options}");
        paris.client().until("QUIPU.MEMBERS", |reply| {
            reply.contains("tokyo") == all.contains("tokyo")
        });
    }
}

#[test]
fn a_directory_is_not_repaired_into_one_that_is_in_use() {
    let dir = temp_dir();
    fs::write(dir.path().join("something"), "").unwrap();
    let mut site = Site::start("paris", "");
    site.stop();

    let mut command = quipu_command("repair");
    command
        .arg(site.dir.path().join("data"))
        .arg("--to")
        .arg(dir.path());
    let output = command.run();
    assert_eq!(output.status.code(), Some(254));
    assert!(
        String::from_utf8(output.stderr)
            .unwrap()
            .contains("not empty")
    );
}

#[test]
fn a_repair_reports_that_the_newest_file_was_emptied() {
    let mut site = Site::start("paris", "");
    site.client().expect(&[("SET k v", "+OK")]);
    site.stop();
    site.open_newest("log-").set_len(0).unwrap();
    let report = repair(&site, "");
    assert!(
        report.contains("lost: bytes 0 to ") && report.contains("--alone"),
        "{report}"
    );
}

#[test]
fn a_directory_without_its_wal_and_manifest_is_not_taken_for_a_new_one() {
    let mut site = Site::start("paris", "");
    site.client().expect(&[("SET k v", "+OK")]);
    site.stop();

    for name in site
        .files()
        .filter(|name| name == "folder" || name.starts_with("log-"))
    {
        fs::remove_file(site.dir.path().join("data").join(name)).unwrap();
    }

    let error = startup_error(&site.dir, "--data data");
    assert!(error.contains("`folder` is missing"), "{error}");
}

#[test]
fn a_directory_without_its_site_name_requires_the_flag() {
    let mut site = Site::start("paris", "");
    site.client().expect(&[("SET k v", "+OK")]);
    site.stop();

    fs::write(site.dir.path().join("data/site"), "").unwrap();
    let error = startup_error(&site.dir, "--data data");
    assert!(
        error.contains("`site` is missing; give the name of the site with --site"),
        "{error}"
    );

    // Starts with `--site paris`.
    site.restart();
    site.client().expect(&[("GET k", "\"v\"")]);
}

#[test]
fn a_site_name_that_is_not_utf8_is_reported_as_corrupt() {
    let mut site = Site::start("paris", "");
    site.client().expect(&[("SET k v", "+OK")]);
    site.stop();

    fs::write(site.dir.path().join("data/site"), b"pa\xffis").unwrap();
    let error = startup_error(&site.dir, "--data data");
    assert!(
        error.contains(
            "`site` is damaged or truncated at byte 2; give the name of the site with --site"
        ),
        "{error}"
    );

    // Starts with `--site paris`.
    site.restart();
    site.client().expect(&[("GET k", "\"v\"")]);
}
