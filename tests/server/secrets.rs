//! The cluster's secret: its rotation, and the servers that lack it.

use std::fs;
use std::io::{Read, Write};

use quipu_crdt::ReplicaId;
use quipu_site::{Hello, Role};
use quipu_testkit::{Site, TempDir, connect, temp_dir, wait_for};

use crate::formats::link::{compute_proof, read_message};
use crate::settings::startup_error;
use crate::spawn_server;

/// The contents of the file during a rotation.
pub(crate) const STEPS: [&str; 4] = ["old", "old\nnew", "new\nold", "new"];

/// Starts a site with a file of secrets. Other sites cannot dial it, unless they have it as a peer.
pub(crate) fn start(name: &str, secrets: &str, options: &str) -> Site {
    let dir = temp_dir();
    fs::write(dir.path().join("secrets"), secrets).unwrap();
    Site::start_in(
        dir,
        name,
        &format!("--secret-file secrets --announce 127.0.0.1:0 {options}"),
    )
}

fn peer(site: &Site) -> String {
    format!("--peer 127.0.0.1:{}", site.port)
}

/// Replaces the secrets of a running site, and waits until it has loaded them.
pub(crate) fn replace(site: &Site, secrets: &str) {
    let ids = || {
        site.client()
            .info("everything", "cluster_secret_ids")
            .unwrap()
    };
    let before = ids();
    fs::write(site.dir.path().join("secrets"), secrets).unwrap();
    wait_for("the reload", || (ids() != before).then_some(()));
}

/// Starts a server, and checks that it stops because of its secret.
pub(crate) fn expect_refusal(dir: &TempDir, options: &str) {
    let server = spawn_server(dir, &format!("--port 0 --data data {options}"));
    assert_eq!(server.until_exited(), Some(254));
    assert!(server.log().contains("does not have the cluster's secret"));
}

/// Dials a server as a site of release 0.1.4 with the secret `sesame` would, and checks that it gets no link.
pub(crate) fn expect_refused_legacy_handshake(server: &Site) {
    let hello = Hello {
        site: "cairo".to_owned(),
        incarnation: ReplicaId::new("cairo".into(), 1),
        cluster: 0,
        address: "127.0.0.1:0".to_owned(),
        challenge: 1,
        proof: Vec::new().into(),
        formats: (4, 7),
        directory: 1,
        bootstrap: 0,
        role: Role::Voter,
        long_name: None,
    };
    let hello = hello.encode();
    let head = format!("*2\r\n$10\r\nQUIPU.LINK\r\n${}\r\n", hello.len());

    let mut stream = connect(server.port);
    stream
        .write_all(&[head.as_bytes(), &hello, b"\r\n"].concat())
        .unwrap();
    let proof = compute_proof("sesame", &read_message(&mut stream));
    let lengths = [33, 0, 0, 0, 32];
    stream.write_all(&[&lengths[..], &proof].concat()).unwrap();

    let mut rest = Vec::new();
    stream.read_to_end(&mut rest).unwrap();

    assert!(String::from_utf8_lossy(&rest).contains("cairo runs a release before 0.1.8"));
    server
        .process
        .until_logged("refused, because it runs a release before 0.1.8");
}

#[test]
fn no_server_of_a_new_cluster_accepts_the_legacy_handshake() {
    let paris = start("paris", "sesame", "");
    let oslo = start("oslo", "sesame", &format!("--witness {}", peer(&paris)));
    oslo.process.until_logged("link to paris: in sync");

    // These two have not met their cluster yet.
    let absent = format!("--peer 127.0.0.1:{}", quipu_testkit::free_port());
    let rome = start("rome", "sesame", &absent);
    let lima = start("lima", "sesame", &format!("--witness {absent}"));
    [paris, oslo, rome, lima]
        .iter()
        .for_each(expect_refused_legacy_handshake);
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_member_that_starts_with_another_secret_stops_and_the_others_keep_running() {
    let paris = Site::start("paris", "--secret new");
    let join = |name| Site::start(name, &format!("--secret new {}", peer(&paris)));
    let [mut tokyo, oslo] = ["tokyo", "oslo"].map(join);
    tokyo
        .client()
        .until("QUIPU.MEMBERS", |members| members.contains("oslo"));

    tokyo.stop();
    expect_refusal(&tokyo.dir, "--secret old");
    oslo.client().until("SET k v", |reply| reply == "+OK");
    paris.client().until("EXISTS k", |reply| reply == ":1");
}

#[test]
#[ignore = "slow: starts many processes"]
fn sites_that_are_one_step_apart_link_in_both_directions() {
    for pair in STEPS.windows(2) {
        for (accepting, dialing) in [(pair[0], pair[1]), (pair[1], pair[0])] {
            let paris = start("paris", accepting, "");
            start("tokyo", dialing, &peer(&paris)).until_member();
        }
    }
}

#[test]
#[ignore = "slow: starts many processes"]
fn a_rotation_keeps_the_links_and_locks_out_the_old_secret() {
    let paris = start("paris", STEPS[0], "");
    let tokyo = Site::start("tokyo", &format!("--secret old {}", peer(&paris)));
    tokyo.until_member();
    for secrets in &STEPS[1..] {
        replace(&paris, secrets);
        tokyo.until_member();
    }

    expect_refusal(&temp_dir(), &format!("--secret old {}", peer(&paris)));
    start(
        "rome",
        "\u{feff}# since Monday\r\n\r\n new \r\n",
        &peer(&paris),
    )
    .until_member();
}

#[test]
#[ignore = "slow: starts many processes"]
fn no_peer_joins_a_server_with_a_login_and_no_secret() {
    for line in [
        "CONFIG SET requirepass sesame",
        "ACL SETUSER default >sesame",
        "ACL SETUSER default -@write",
    ] {
        let paris = Site::start("paris", "");
        paris.client().expect(&[(line, "+OK")]);
        expect_refusal(&temp_dir(), &peer(&paris));
        paris.process.until_logged("has a login but no secret");
    }

    let paris = Site::start("paris", "--requirepass sesame");
    expect_refusal(&temp_dir(), &peer(&paris));
}

#[test]
fn a_site_with_a_login_and_peers_or_members_needs_a_secret() {
    let mut paris = Site::start("paris", "");
    Site::join("tokyo", &paris).until_member();
    paris.stop();

    for options in ["--data data", "--data new --peer 127.0.0.1:0"] {
        let error = startup_error(&paris.dir, &format!("--requirepass sesame {options}"));
        assert!(error.contains("a login needs a secret"), "{error}");
    }
}

#[test]
fn an_invalid_file_prevents_a_start_but_a_running_site_keeps_its_secrets() {
    let paris = start("paris", "old", "");
    for (content, cause) in [
        ("\n", "has no secret"),
        ("new\nsesame # old", "line 2 of `secrets`"),
        ("```text\nsesame", "line 1 of `secrets`"),
        ("sesame\n\n~~~\n", "line 3 of `secrets`"),
    ] {
        fs::write(paris.dir.path().join("secrets"), content).unwrap();
        paris.process.until_logged(cause);

        let error = startup_error(&paris.dir, "--data other --secret-file secrets");
        assert!(
            error.contains(cause) && !error.contains("sesame"),
            "{error}"
        );
    }
    start("tokyo", "old", &peer(&paris)).until_member();
}
