//! The commands that client libraries send by themselves succeed or wait, whatever the state of the site. No application
//! could repeat them after an error. `starting.rs` covers a site that reads its directory.

use std::time::Duration;

use quipu_testkit::{Client, Site, TIMEOUT, free_port};

/// The commands with which a library sets up a connection, or restores it.
const SETUP: [&str; 9] = [
    "HELLO 2",
    "AUTH default any",
    "CLIENT SETINFO LIB-NAME test",
    "CLIENT SETNAME worker",
    "SELECT 1",
    "READONLY",
    "SUBSCRIBE news",
    "PSUBSCRIBE n*",
    "SSUBSCRIBE news",
];

/// Connects, and sends all of [`SETUP`] without waiting for a reply.
fn begin_setup(site: &Site) -> Client {
    let mut client = site.client();
    client.send((SETUP.join("\r\n") + "\r\n").as_bytes());
    client
}

fn expect_no_error(mut client: Client) {
    for command in SETUP {
        let reply = client.reply();
        assert!(!reply.starts_with('-'), "{command}: {reply}");
    }
}

#[test]
fn a_site_that_waits_for_its_cluster_sets_up_connections() {
    let site = Site::start("paris", &format!("--peer 127.0.0.1:{}", free_port()));
    assert!(site.client().call("GET k").starts_with("-LOADING"));
    expect_no_error(begin_setup(&site));
}

#[test]
fn the_setup_waits_for_a_busy_script() {
    let site = Site::start("paris", "--busy-reply-threshold 1");
    let [mut looping, mut admin] = [site.client(), site.client()];
    looping.send(b"EVAL \"while true do end\" 0\r\n");
    admin.until("GET k", |reply| reply.starts_with("-BUSY"));

    let mut client = begin_setup(&site);
    // As in Redis, this command runs beside a script. Its reply shows that the others have arrived.
    assert!(client.reply().contains("proto"));
    admin.expect(&[("SCRIPT KILL", "+OK")]);
    for command in &SETUP[1..] {
        assert!(!client.reply().starts_with('-'), "{command}");
    }
}

#[test]
#[ignore = "slow: waits in real time"]
fn the_setup_waits_for_the_rate_limit() {
    let site = Site::start("paris", "--maxcommands-per-second 3");
    expect_no_error(begin_setup(&site));
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_subscription_waits_for_its_home_and_ends_with_its_connection() {
    let mut paris = Site::start("paris", "--consistency strong");
    let tokyo = Site::join("tokyo", &paris);
    tokyo.until_member();
    paris.kill();
    tokyo
        .client()
        .until("GET k", |reply| reply.starts_with("-LOADING paris"));

    let mut abandoned = tokyo.client();
    abandoned.set_timeout(TIMEOUT + Duration::from_secs(30));
    abandoned.send(b"SUBSCRIBE news\r\n");
    assert_eq!(abandoned.read_until_closed(), "");

    let client = begin_setup(&tokyo);
    paris.restart();
    expect_no_error(client);
}
