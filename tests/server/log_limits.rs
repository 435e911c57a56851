//! A shared log with a size limit. The limits are set in NATS, because the flag accepts no small ones.

use quipu_testkit::{Site, TIMEOUT, temp_dir, wait_for};
use serde_json::Value;

use crate::nats::{Nats, try_request};
use crate::nats_setups::{start_nats, start_nats_as};
use crate::shared_log::{expect_in_copy, until_all};

/// Overwrites one key with about this many megabytes, and counts the writes in `n`.
fn write_megabytes(site: &Site, megabytes: usize) {
    let mut client = site.client();
    for letter in ["x", "y"].iter().cycle().take(20 * megabytes) {
        assert_eq!(
            client.call(&format!("SET page {}", letter.repeat(50_000))),
            "+OK"
        );
        assert!(client.call("INCR n").starts_with(':'));
    }
}

#[test]
#[ignore = "needs nats-server"]
fn writes_that_wait_for_the_log_exceed_its_limit_several_times_without_an_error() {
    let nats = Nats::start();
    let sites =
        ["paris", "tokyo"].map(|name| Site::start(name, &format!("{} --fsync log", nats.option())));
    until_all(&sites.each_ref(), "EXISTS n", ":0");
    nats.limit("shop-0", 4 << 20);

    write_megabytes(&sites[1], 12);
    until_all(&sites.each_ref(), "GET n", "\"240\"");
    // Its previous message is trimmed.
    sites[0].client().expect(&[("INCR n", ":241")]);

    drop(sites);
    expect_in_copy(&Site::start("oslo", &nats.option()), "GET n", "\"241\"");
}

#[test]
#[ignore = "needs nats-server"]
fn a_site_without_a_disk_starts_from_a_full_log() {
    let nats = Nats::start();
    let options = format!("{} --fsync log", nats.option());
    let paris = Site::start("paris", &options);
    until_all(&[&paris], "EXISTS n", ":0");
    write_megabytes(&paris, 1);
    drop(paris);

    let info = nats.request("$JS.API.STREAM.INFO.shop-0", "");
    nats.limit("shop-0", info["state"]["bytes"].as_i64().unwrap() + 1);
    until_all(&[&Site::start("paris", &options)], "INCR n", ":21");
}

#[test]
#[ignore = "needs nats-server"]
fn a_snapshot_that_does_not_fit_is_reported_and_a_higher_flag_raises_the_limits() {
    let nats = Nats::start();
    let mut paris = Site::start("paris", &nats.option());
    until_all(&[&paris], "EXISTS n", ":0");
    nats.limit("shop-0", 1 << 20);
    nats.limit("OBJ_shop", 10_000);
    write_megabytes(&paris, 2);
    paris.until_reported("a snapshot does not fit");
    assert_eq!(paris.metric("quipu_shared_log_warnings"), 1);

    paris.options += " --shared-log-max-bytes 128mb";
    paris.kill();
    paris.restart();
    until_all(&[&Site::start("tokyo", &nats.option())], "GET n", "\"40\"");
}

#[test]
#[ignore = "needs nats-server"]
fn a_log_without_a_limit_stays_within_the_storage_of_its_account() {
    let dir = temp_dir();
    let account = "jetstream { max_file: 16MB }, users: [{ user: ann, password: s3cret }]";
    let (_nats, port) = start_nats(
        &dir,
        &format!("jetstream {{ store_dir: one }}\naccounts {{ shop {{ {account} }} }}"),
    );

    let paris = Site::start("paris", &format!("{} --fsync log", Nats::option_at(port)));
    until_all(&[&paris], "EXISTS n", ":0");
    write_megabytes(&paris, 20);
}

fn max_bytes(info: &Value) -> Option<u64> {
    info["config"]["max_bytes"].as_u64()
}

#[test]
#[ignore = "needs nats-server"]
fn the_flag_adds_and_lowers_the_limits_of_an_existing_log() {
    let nats = Nats::start();
    let mut paris = Site::start("paris", &nats.option());
    until_all(&[&paris], "SET k v", "+OK");

    for megabytes in [256, 128] {
        paris.options = format!("{} --shared-log-max-bytes {megabytes}mb", nats.option());
        paris.kill();
        paris.restart();
        for stream in ["shop-0", "OBJ_shop"] {
            let info = || nats.request(&format!("$JS.API.STREAM.INFO.{stream}"), "");
            wait_for("the limit", || {
                max_bytes(&info()).filter(|limit| *limit == megabytes << 20)
            });
        }
    }
    until_all(&[&Site::start("tokyo", &nats.option())], "EXISTS k", ":1");
}

/// Checks that two ranges stay within the storage of a NATS program, which also limits pull requests.
fn check_small_server(program: &str) {
    let dir = temp_dir();
    let conf =
        "jetstream { store_dir: one, max_file_store: 16MB, limits { max_request_batch: 5 } }";
    let (_nats, port) = start_nats_as(program, &dir, conf);
    let options = format!(
        "--ranges 2 --fsync log --secret one {}",
        Nats::option_at(port)
    );
    let paris = Site::start("paris", &options);

    let limits = ["shop-2-0-0", "shop-2-1-0", "OBJ_shop-2-0", "OBJ_shop-2-1"].map(|stream| {
        let subject = format!("$JS.API.STREAM.INFO.{stream}");
        wait_for("a limit", || {
            max_bytes(&try_request(port, &subject, "", TIMEOUT)?)
        })
    });
    assert!(
        (6 << 20..15 << 20).contains(&limits.iter().sum::<u64>()),
        "{limits:?}"
    );

    until_all(&[&paris], "SET page x", "+OK");
    until_all(&[&paris], "SET n 0", "+OK");
    write_megabytes(&paris, 4);
    drop(paris);
    expect_in_copy(&Site::start("tokyo", &options), "GET n", "\"80\"");
}

#[test]
#[ignore = "needs nats-server"]
fn the_streams_fit_into_the_oldest_nats() {
    check_small_server("nats-server");
}

#[test]
#[ignore = "needs nats-server-2.12"]
fn the_streams_fit_into_the_newest_nats() {
    check_small_server("nats-server-2.12");
}
