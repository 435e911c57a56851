//! The cluster's secret on the shared log.

use std::fs;

use quipu_testkit::{Signal, Site, TempDir, temp_dir, wait_for};

use crate::nats::Nats;
use crate::nats_setups::start_nats;
use crate::secrets::{STEPS, replace, start};
use crate::shared_log::{expect_in_copy, until_all};
use crate::{check_concurrently, run_quipu, spawn_server};

const REFUSAL: &str = "does not have the cluster's secret";

#[track_caller]
fn expect_refusal(nats: &Nats, options: &str) {
    let dir = temp_dir();
    let server = spawn_server(
        &dir,
        &format!("--port 0 --site stranger {options} {}", nats.option()),
    );
    assert_eq!(server.until_exited(), Some(254), "{options}");
    assert!(server.log().contains(REFUSAL), "{}", server.log());
}

pub(crate) fn until_info(site: &Site, text: &str) {
    site.client()
        .until("INFO replication", |info| info.contains(text));
}

/// Sets a key, and waits until the log has it.
pub(crate) fn store(site: &Site, key: &str) {
    until_all(&[site], &format!("SET {key} v"), "+OK");
    until_info(site, "shared_log:link=up,lag_bytes=0");
}

/// Starts a new site, and waits until it has two keys.
fn expect_keys(nats: &Nats, secret: &str, keys: &str) {
    expect_in_copy(
        &start("late", secret, &nats.option()),
        &format!("EXISTS {keys}"),
        ":2",
    );
}

#[test]
#[ignore = "needs nats-server"]
fn a_server_without_the_secret_stops_and_leaves_nothing_in_nats() {
    let nats = Nats::start();
    let paris = start("paris", "one", &nats.option());
    store(&paris, "k");
    drop(paris);

    let streams = || nats.request("$JS.API.STREAM.NAMES", "")["streams"].take();
    let before = streams();
    expect_refusal(&nats, "");
    for role in ["", "--read-only", "--witness", "--ranges 2"] {
        expect_refusal(&nats, &format!("--secret two {role}"));
    }

    let log = nats.request("$JS.API.STREAM.INFO.shop-0", "");
    assert_eq!(
        (streams(), log["state"]["num_subjects"].as_u64()),
        (before, Some(1))
    );
}

#[test]
#[ignore = "needs nats-server"]
fn members_ignore_unsigned_messages_and_restore_their_keyring() {
    let nats = Nats::start();
    let options = format!("--ranges 1 {}", nats.option());
    let paris = start("paris", "one", &options);
    store(&paris, "{a}1");

    let last = |stream: &str| {
        nats.request(&format!("$JS.API.STREAM.INFO.{stream}"), "")["state"]["last_seq"].as_u64()
    };
    wait_for("the layout", || {
        nats.request("$JS.API.STREAM.NAMES", "")
            .to_string()
            .contains("shop-layout")
            .then_some(())
    });
    for register in ["keys", "layout"] {
        let junk = nats.request(&format!("shop.{register}"), "junk")["seq"].as_u64();
        wait_for("the repair", || {
            (last(&format!("shop-{register}")) > junk).then_some(())
        });
    }

    // This is a complete payload, which would stop every reader as corrupt.
    nats.request("shop-1-0.0.stranger", "\u{3}junk");
    until_info(&paris, "shop-1-0.0.stranger was ignored");
    nats.request("$O.shop-1-0.C.forged", "junk");
    nats.request("$O.shop-1-0.M.MA==", r#"{"nuid":"forged","chunks":1}"#);

    store(&paris, "{a}2");
    until_all(
        &[&start("tokyo", "one", &options)],
        "EXISTS {a}1 {a}2",
        ":2",
    );
}

#[test]
#[ignore = "needs nats-server"]
fn a_rotation_keeps_the_old_messages_and_stops_a_server_with_the_old_secret() {
    for is_nats_down in [false, true] {
        let mut nats = Nats::start();
        let paris = start("paris", STEPS[0], &nats.option());
        store(&paris, "before");
        let outdated = start("tokyo", STEPS[0], &nats.option());
        until_all(&[&outdated], "EXISTS before", ":1");

        if is_nats_down {
            nats.stop();
        }
        for secrets in &STEPS[1..] {
            replace(&paris, secrets);
        }
        if is_nats_down {
            nats.restart();
        }
        outdated.process.until_logged("has retired this one");
        assert_eq!(outdated.process.until_exited(), Some(254));

        store(&paris, "after");
        drop(paris);
        expect_refusal(&nats, "--secret old");
        expect_keys(&nats, "new", "before after");
    }
}

#[test]
#[ignore = "needs nats-server"]
fn an_unsigned_log_stays_readable_once_it_is_protected() {
    let nats = Nats::start();
    let mut paris = Site::start("paris", &nats.option());
    store(&paris, "before");
    paris.stop();

    paris.options = format!("--secret one {}", nats.option());
    paris.restart();
    until_info(&paris, "shared_log_signed:1");
    store(&paris, "after");
    drop(paris);

    expect_refusal(&nats, "--secret two");
    expect_keys(&nats, "one", "before after");
}

#[test]
#[ignore = "needs nats-server"]
fn a_split_needs_the_secret() {
    let nats = Nats::start();
    let mut paris = start("paris", "one", &nats.option());
    store(&paris, "k");
    paris.stop();

    let split = format!("split --data data --ranges 2 {}", nats.option());
    let (code, output) = run_quipu(&paris.dir, &split);
    assert!(
        code == Some(254) && output.contains("--secret-file"),
        "{output}"
    );
    let (code, output) = run_quipu(&paris.dir, &format!("{split} --secret-file secrets"));
    assert_eq!(code, Some(0), "{output}");

    expect_refusal(&nats, "--secret two --ranges 2");
    paris.options += " --ranges 2";
    paris.restart();
    until_all(
        &[&start(
            "tokyo",
            "one",
            &format!("--ranges 2 {}", nats.option()),
        )],
        "EXISTS k",
        ":1",
    );
}

/// Returns the configuration of a NATS server whose user may not publish to a subject.
fn denying(subject: &str) -> String {
    let permissions = format!(r#"permissions {{ publish {{ deny: "{subject}" }} }}"#);
    format!(
        "jetstream {{ store_dir: one }}\nauthorization {{ users: [{{ user: ann, password: s3cret, {permissions} }}] }}"
    )
}

/// Starts a server, and checks that it stops because NATS withholds the keyring.
#[track_caller]
fn expect_no_keyring(dir: &TempDir, options: &str) {
    let server = spawn_server(dir, &format!("--port 0 --data data {options}"));
    assert_eq!(server.until_exited(), Some(254), "{options}");
    let remedy = "allow the stream shop-keys (1 MB) and the subject shop.keys";
    assert!(server.log().contains(remedy), "{}", server.log());
}

#[test]
#[ignore = "needs nats-server"]
fn without_a_keyring_only_a_member_of_an_unsigned_cluster_works() {
    let subjects = [
        "shop.keys",
        "$JS.API.STREAM.CREATE.shop-keys",
        "$JS.API.STREAM.MSG.GET.shop-keys",
    ];
    check_concurrently(subjects, |subject| {
        let dir = temp_dir();
        let (_nats, port) = start_nats(&dir, &denying(subject));
        let log = Nats::option_at(port);
        expect_no_keyring(&temp_dir(), &format!("--secret one {log}"));

        let mut paris = Site::start("paris", &log);
        store(&paris, "before");
        paris.stop();
        paris.options = format!("--secret one {log}");
        paris.restart();
        until_info(&paris, "may admit servers without the current secret");
        store(&paris, "after");

        expect_no_keyring(&temp_dir(), &format!("--site rome --secret two {log}"));
    });
}

#[test]
#[ignore = "needs nats-server"]
fn a_signed_cluster_does_not_fall_back_if_nats_denies_its_keyring() {
    let dir = temp_dir();
    let (nats, port) = start_nats(&dir, &denying("nothing"));
    let options = format!("--secret one {}", Nats::option_at(port));
    let mut paris = Site::start("paris", &options);
    store(&paris, "k");
    until_stored(&paris, b"signed log");

    let denial = denying("$JS.API.STREAM.MSG.GET.shop-keys");
    fs::write(dir.path().join(format!("{port}.conf")), denial).unwrap();
    nats.signal(Signal::HUP);
    until_info(&paris, "shop-keys");
    until_info(&paris, "shared_log_signed:1");

    paris.stop();
    expect_no_keyring(&paris.dir, &options);
}

/// NATS 2.9 crashes if one process asks for a message of a stream while another creates that stream.
#[test]
#[ignore = "needs nats-server"]
fn the_keyring_is_not_requested_from_an_empty_stream_of_nats_2_9() {
    let dir = temp_dir();
    fs::write(dir.path().join("conf"), "trace: true").unwrap();
    let nats = Nats::start_in(dir);
    let options = format!("--secret one {}", nats.option());
    let paris = Site::start("paris", &options);
    store(&paris, "k");
    let _tokyo = Site::start("tokyo", &options);

    let is_request = |line: &&str| line.contains("last_by_subj") && line.contains("shop.keys");
    let log = wait_for("a request for the keyring", || {
        Some(nats.log()).filter(|log| log.lines().any(|line| is_request(&line)))
    });
    let mut before = log.lines().take_while(|line| !is_request(line));
    let is_written = before.any(|line| line.contains("PUB shop.keys"));
    assert_eq!(is_written, log.contains("Version:  2.9."));
}

/// Waits until the data directory has a metadata field.
pub(crate) fn until_stored(site: &Site, field: &[u8]) {
    let has_field = |name: String| {
        let bytes = fs::read(site.dir.path().join("data").join(name)).unwrap_or_default();
        bytes.windows(field.len()).any(|window| window == field)
    };
    wait_for("the field", || site.files().any(has_field).then_some(()));
}
