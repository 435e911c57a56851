//! Operating a fixed home that is restored, unreachable, missing or out of disk space, and how that is reported.

use std::fs;
use std::io::{Read, Write};
use std::os::unix::fs::FileExt;

use quipu_testkit::{Proxy, Site, connect, root, temp_dir, wait_for};

#[cfg(target_os = "linux")]
use super::NULL;
use super::{fencing_token, move_home, retry_while_loading};
use crate::http::HttpApi;
#[cfg(target_os = "linux")]
use crate::nats::Nats;
use crate::run_quipu;
use crate::settings::startup_error;

/// Runs `quipu` in a site's directory. Returns whether it succeeded, and its stdout followed by its stderr.
fn quipu(site: &Site, arguments: &str) -> (bool, String) {
    let (code, output) = run_quipu(&site.dir, arguments);
    (code == Some(0), output)
}

fn http_get(port: u16, path: &str) -> String {
    let mut stream = connect(port);
    let mut text = String::new();
    stream
        .write_all(format!("GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n").as_bytes())
        .unwrap();
    stream.read_to_string(&mut text).unwrap();
    text
}

/// Waits until `INFO replication` contains `text`.
fn until_info(site: &Site, text: &str) {
    site.client()
        .until("INFO replication", |info| info.contains(text));
}

/// Waits until `to` has all writes that `from` has now.
fn sync(from: &Site, to: &Site) {
    let token = from.client().call("QUIPU.TOKEN");
    to.client()
        .expect(&[(&format!("QUIPU.READ-AFTER {token} 30000"), "+OK")]);
}

/// Replaces the data directory of a stopped site by the directory `backup` next to it.
fn restore_backup(site: &Site) {
    fs::remove_dir_all(site.dir.path().join("data")).unwrap();
    fs::rename(site.dir.path().join("backup"), site.dir.path().join("data")).unwrap();
}

/// Starts paris, the home, and tokyo with `options`. Paris dials tokyo through the proxy.
///
/// A restart changes the port of paris, so that tokyo cannot dial it. From then on, the proxy is their only link.
fn start_proxied_sites(options: &str) -> (Site, Site, Proxy) {
    let paris = Site::start("paris", "--consistency decisions");
    let proxy = Proxy::start();
    let options = format!(
        "--peer 127.0.0.1:{} --announce 127.0.0.1:{} {options}",
        paris.port, proxy.port
    );
    let tokyo = Site::start("tokyo", &options);
    proxy.set_target(tokyo.port);
    until_info(&tokyo, "site=paris,status=up");
    tokyo.until_member();
    (paris, tokyo, proxy)
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_restored_home_waits_for_a_site_that_links_late_also_after_a_restart() {
    let (mut paris, tokyo, proxy) = start_proxied_sites("");
    paris.client().expect(&[("RPUSH jobs a b", ":2")]);
    assert!(quipu(&paris, "backup backup --data data").0);
    paris.client().expect(&[
        (&format!("SET large {}", "x".repeat(30_000)), "+OK"),
        ("LPOP jobs", "\"a\""),
    ]);
    sync(&paris, &tokyo);

    paris.kill();
    proxy.cut();
    restore_backup(&paris);
    paris.restart();
    paris.kill();
    paris.restart();

    let mut client = paris.client();
    client.send(b"LPOP jobs\r\n");
    paris.until_reported(
        "waits for tokyo: to go on without, run `quipu home paris --force` at this site",
    );
    until_info(&paris, "site=paris,status=catching_up");
    paris.client().expect(&[("SET local write", "+OK")]);

    proxy.shape(20, Some(100_000));
    proxy.heal();
    let reply = client.reply();
    let job = if reply.starts_with("-LOADING") {
        retry_while_loading(&mut client, "LPOP jobs")
    } else {
        reply
    };
    assert_eq!(job, "\"b\"");

    // The marker file `behind` is removed once the site has caught up.
    wait_for("the end of the mark", || {
        paris.files().all(|name| name != "behind").then_some(())
    });
}

#[test]
fn fencing_tokens_keep_growing_in_a_cluster_that_is_restored_alone() {
    let mut paris = Site::start("paris", "");
    let lock = |site: &Site| {
        site.client().call("DEL lock");
        assert_eq!(
            retry_while_loading(&mut site.client(), "SET lock me NX"),
            "+OK"
        );
        fencing_token(&mut site.client())
    };

    assert!(quipu(&paris, "backup backup --data data").0);
    move_home(&paris, &["paris", "--force"]);
    let before = lock(&paris);

    paris.kill();
    restore_backup(&paris);
    assert!(quipu(&paris, "restore --data data --new-cluster").0);
    paris.restart();
    assert!(lock(&paris) > before);
}

#[test]
#[ignore = "slow: waits in real time"]
fn an_unreachable_home_is_shown_everywhere() {
    let (mut paris, tokyo, _proxy) = start_proxied_sites("--http 0");
    assert!(http_get(tokyo.port, "/metrics").contains("quipu_home_up{site=\"paris\"} 1\n"));

    paris.kill();
    until_info(&tokyo, "home0:site=paris,status=unreachable");
    assert!(http_get(tokyo.port, "/metrics").contains("quipu_home_up{site=\"paris\"} 0\n"));

    let ready = http_get(tokyo.http_port("openapi.json"), "/ready");
    let message = "the home paris is unreachable";
    assert!(
        ready.contains(" 200 OK") && ready.contains(message),
        "{ready}"
    );
    assert!(
        quipu(
            &tokyo,
            &format!("members --server 127.0.0.1:{}", tokyo.port)
        )
        .1
        .contains(message)
    );

    let (is_moved, text) = quipu(
        &tokyo,
        &format!("home tokyo --server 127.0.0.1:{}", tokyo.port),
    );
    assert!(!is_moved && text.contains("--force"), "{text}");
    tokyo.until_reported(message);

    move_home(&tokyo, &["tokyo", "--force"]);
    tokyo.until_reported("all homes are available");
}

#[test]
fn a_cluster_of_a_release_without_homes_warns_until_it_has_one() {
    let dir = temp_dir();
    let recorded = root().join("tests/server/recorded/4/folder");
    fs::create_dir(dir.path().join("data")).unwrap();
    for file in fs::read_dir(recorded).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), dir.path().join("data").join(file.file_name())).unwrap();
    }

    let tokyo = Site::start_in(dir, "tokyo", "");
    tokyo.client().expect(&[("QUIPU.FORGET paris", ":1")]);
    until_info(&tokyo, "home_missing:0");

    let oslo = Site::join("oslo", &tokyo);
    for site in [&tokyo, &oslo] {
        site.process.until_logged("the cluster has no home, so every site grants locks and pops elements on its own: run `quipu home");
        until_info(site, "home_missing:1");
        assert!(http_get(site.port, "/metrics").contains("quipu_home_missing 1\n"));
    }

    move_home(&oslo, &["oslo"]);
    until_info(&tokyo, "home_missing:0");
}

#[test]
fn the_home_of_a_prefix_is_removed_from_any_site() {
    let (paris, tokyo, _proxy) = start_proxied_sites("");
    assert_eq!(
        retry_while_loading(&mut paris.client(), "QUIPU.HOME ids: tokyo"),
        "+OK"
    );
    assert_eq!(
        retry_while_loading(&mut paris.client(), "SETNX ids:lock 1"),
        ":1"
    );
    paris.client().expect(&[
        ("QUIPU.HOME ids: REMOVE", "+OK"),
        ("SETNX ids:lock 2", ":0"),
    ]);
    drop(tokyo);
    paris.client().expect(&[
        ("QUIPU.HOME", "*[*[\"*\" \"paris\"]]"),
        ("INCR ids:next", ":1"),
    ]);
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow: waits in real time"]
fn a_home_with_a_full_disk_moves_and_does_not_decide_after_a_crash() {
    let (mut paris, tokyo, proxy) = start_proxied_sites("");
    paris.client().expect(&[("RPUSH jobs a b", ":2")]);
    sync(&paris, &tokyo);

    paris.limit_file_size("0");
    // The home decides this, and cannot write the result.
    let mut waiting = tokyo.client();
    waiting.send(b"BLPOP jobs 0\r\n");
    until_info(&paris, "site=paris,status=unwritable");

    move_home(&paris, &["tokyo"]);
    assert_eq!(waiting.reply(), "*[\"jobs\" \"a\"]");
    until_info(&tokyo, "site=tokyo,status=up");
    assert_eq!(
        retry_while_loading(&mut tokyo.client(), "LPOP jobs"),
        "\"b\""
    );

    paris.kill();
    proxy.cut();
    paris.restart();
    paris.until_reported("may lack earlier decisions, and waits for tokyo");

    proxy.heal();
    until_info(&paris, "site=tokyo,status=up");
    assert_eq!(retry_while_loading(&mut paris.client(), "LPOP jobs"), NULL);
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "needs nats-server"]
fn a_home_with_a_full_disk_moves_through_the_shared_log() {
    let nats = Nats::start();
    let [paris, tokyo] = ["paris", "tokyo"].map(|name| {
        let site = Site::start(name, &nats.option());
        until_info(&site, "site=paris,status=up");
        site
    });

    sync(&tokyo, &paris);
    paris.limit_file_size("0");
    let mut waiting = paris.client();
    waiting.send(b"SET k v\r\n");
    until_info(&paris, "site=paris,status=unwritable");

    move_home(&paris, &["tokyo"]);
    until_info(&tokyo, "site=tokyo,status=up");
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_home_whose_log_is_torn_waits_for_every_member() {
    let (mut paris, _tokyo, proxy) = start_proxied_sites("");
    paris.kill();
    proxy.cut();

    let log = paris.open_newest("log-");
    log.write_all_at(&[9, 0, 0], log.metadata().unwrap().len())
        .unwrap();

    paris.restart();
    paris.until_reported("may lack earlier decisions, and waits for tokyo");
    move_home(&paris, &["paris", "--force"]);
    assert_eq!(
        retry_while_loading(&mut paris.client(), "SET lock me NX"),
        "+OK"
    );
}

#[test]
fn a_directory_without_its_manifest_must_be_repaired() {
    let mut site = Site::start("paris", "");
    site.client().expect(&[("SET k v", "+OK")]);
    site.stop();

    fs::remove_file(site.dir.path().join("data/folder")).unwrap();
    assert!(
        startup_error(&site.dir, "--data data")
            .contains("`folder` is missing; recover it with `quipu repair")
    );

    assert!(
        quipu(&site, "repair data --to backup")
            .1
            .contains("unknown: whether the write-ahead log is complete")
    );

    restore_backup(&site);
    site.restart();
    site.client().expect(&[("GET k", "\"v\"")]);
}
