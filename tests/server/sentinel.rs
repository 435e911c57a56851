//! Every site answers clients of Redis Sentinel.

use std::process::Command;

use quipu_testkit::{Client, Run, Site, free_port, temp_dir};

use crate::check_concurrently;
use crate::nats::Nats;
use crate::ranges::Machine;
use crate::tls::create_certificates;

const GET_MASTER: &str = "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster";

/// The reply to [`GET_MASTER`] that names a port on loopback.
fn address(port: u16) -> String {
    format!("*[\"127.0.0.1\" \"{port}\"]")
}

/// Waits until `site` names `master` as the master.
fn until_named(site: &Site, master: &Site) {
    site.client()
        .until(GET_MASTER, |reply| reply == address(master.port));
}

/// Returns a client that has subscribed to the same channels as go-redis.
fn subscribe_like_go_redis(site: &Site) -> Client {
    let mut client = site.client();
    assert!(
        client
            .call("SUBSCRIBE +switch-master +replica-reconf-done")
            .ends_with(":1]")
    );
    client.reply();
    client
}

/// Returns the message that announces a change of the master.
fn switch_message(old: &Site, new: &Site) -> String {
    format!(
        "*[\"message\" \"+switch-master\" \"mymaster 127.0.0.1 {} 127.0.0.1 {}\"]",
        old.port, new.port
    )
}

/// Sends `SENTINEL subcommand`, and returns the value of `field` in each entry of the reply.
fn field_values(client: &mut Client, subcommand: &str, field: &str) -> Vec<String> {
    let reply = client.call(&format!("SENTINEL {subcommand}"));
    let value = |rest: &str| rest.split('"').next().unwrap().to_owned();
    reply
        .split(&format!("\"{field}\" \""))
        .skip(1)
        .map(value)
        .collect()
}

#[test]
#[ignore = "slow: waits in real time"]
fn clients_are_sent_to_the_home_and_leave_it_when_it_is_lost() {
    // In this mode, subscriptions to other channels end with the home.
    let mut paris = Site::start("paris", "--merge cart: --failover no");
    let mut tokyo = Site::join("tokyo", &paris);
    let oslo = Site::join("oslo", &paris);
    for site in [&paris, &tokyo, &oslo] {
        until_named(site, &paris);
        site.client().until("SENTINEL CKQUORUM mymaster", |reply| {
            reply.starts_with("+OK 3 usable")
        });
    }

    let mut client = oslo.client();
    assert_eq!(
        field_values(&mut client, "MASTERS", "num-other-sentinels"),
        ["2"]
    );
    assert_eq!(
        field_values(&mut client, "MASTER mymaster", "flags"),
        ["master"]
    );
    assert_eq!(
        field_values(&mut client, "REPLICAS mymaster", "site"),
        ["tokyo", "oslo"]
    );
    let id = tokyo.client().call("SENTINEL MYID");
    assert_eq!(
        field_values(&mut client, "SENTINELS mymaster", "runid")[1],
        id.trim_matches('"')
    );

    let mut at_oslo = subscribe_like_go_redis(&oslo);
    paris.kill();

    client.until("SENTINEL CKQUORUM mymaster", |reply| {
        reply.starts_with("+OK 2 usable")
    });
    assert_eq!(
        client.call(GET_MASTER),
        address(paris.port),
        "the home may be restarting"
    );
    assert_eq!(
        field_values(&mut client, "MASTERS", "flags"),
        ["s_down,master,disconnected"]
    );

    let mut at_tokyo = subscribe_like_go_redis(&tokyo);
    assert_eq!(
        [at_tokyo.reply(), at_oslo.reply()],
        [
            switch_message(&paris, &tokyo),
            switch_message(&paris, &oslo)
        ]
    );
    assert_eq!(client.call(GET_MASTER), address(oslo.port));
    assert_eq!(
        field_values(&mut client, "SLAVES mymaster", "flags"),
        ["s_down,slave,disconnected", "slave"]
    );

    tokyo
        .client()
        .expect(&[("QUIPU.HOME * tokyo FORCE", "+OK")]);
    assert_eq!(at_oslo.reply(), switch_message(&oslo, &tokyo));
    // Tokyo still names itself, so it publishes nothing. The messages of oslo are not replicated.
    at_tokyo.expect(&[("PING", "*[\"pong\" \"\"]")]);

    tokyo.kill();
    client.until("SENTINEL CKQUORUM mymaster", |reply| {
        reply.starts_with("-NOQUORUM 1 usable")
    });
    // A minority cannot tell a lost home from its own isolation.
    client.until(GET_MASTER, |reply| reply == "*-1");
    client.expect(&[("INCR cart:1", ":1")]);
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_site_that_refuses_all_keys_does_not_stand_in_for_the_home() {
    let mut paris = Site::start("paris", "--consistency strong");
    let tokyo = Site::join("tokyo", &paris);
    until_named(&tokyo, &paris);
    paris.kill();
    tokyo.client().until(GET_MASTER, |reply| reply == "*-1");
}

#[test]
#[ignore = "slow: waits in real time"]
fn one_of_two_sites_stands_in_for_the_home_only_without_strong_keys() {
    check_concurrently(
        [("local", true), ("local,ids:=strong", false)],
        |(modes, stands_in)| {
            let mut paris = Site::start("paris", &format!("--consistency {modes}"));
            let tokyo = Site::join("tokyo", &paris);
            until_named(&tokyo, &paris);
            paris.kill();

            let answer = tokyo
                .client()
                .until(GET_MASTER, |reply| reply != address(paris.port));
            assert_eq!(answer == address(tokyo.port), stands_in, "{answer}");
        },
    );
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_survivor_names_itself_for_its_local_keys_if_it_is_told_to() {
    let options = "--failover --consistency strong,cart:=local --sentinel-minority-master";
    let paris = Site::start("paris", options);
    let mut others = ["tokyo", "oslo"].map(|name| Site::join(name, &paris));
    let mut client = paris.client();
    client.until("INFO", |info| info.contains("home_spare_voters:1"));

    others.iter_mut().for_each(Site::kill);
    client.expect(&[("CONFIG SET sentinel-minority-master no", "+OK")]);
    client.until(GET_MASTER, |reply| reply == "*-1");
    client.expect(&[("CONFIG SET sentinel-minority-master yes", "+OK")]);
    until_named(&paris, &paris);
    client.expect(&[("INCR cart:1", ":1")]);
}

#[test]
fn a_client_cannot_announce_another_master() {
    let site = Site::start("paris", "");
    let mut subscriber = subscribe_like_go_redis(&site);
    let mut client = site.client();
    assert!(
        client
            .call("PUBLISH +switch-master x")
            .starts_with("-ERR only the server")
    );
    client.expect(&[(
        "EVAL return(redis.call(unpack(ARGV))) 0 PUBLISH +switch-master x",
        ":0",
    )]);
    subscriber.expect(&[("PING", "*[\"pong\" \"\"]")]);
}

/// The commands are those with which `StackExchange.Redis` begins its two kinds of connections.
#[test]
fn only_a_connection_for_discovery_sees_the_mode_of_a_sentinel() {
    let site = Site::start("paris", "");
    for (lines, mode) in [
        (
            &["HELLO 3", "SENTINEL MASTERS", "INFO replication", "PING"][..],
            "sentinel",
        ),
        (&["CLIENT SETNAME app", "SENTINEL MASTERS"], "standalone"),
        (&["CONFIG GET databases", "SENTINEL MASTERS"], "standalone"),
        (&["SENTINEL MASTERS", "GET k"], "standalone"),
        (&["PING"], "standalone"),
    ] {
        let mut client = site.client();
        client.pipeline(&lines.iter().map(ToString::to_string).collect::<Vec<_>>());
        assert!(
            client
                .call("INFO server")
                .contains(&format!("redis_mode:{mode}")),
            "{lines:?}"
        );
    }
}

#[test]
fn with_sentinel_replica_role_the_listed_replicas_report_that_role() {
    let paris = Site::start("paris", "--sentinel-replica-role yes");
    let tokyo = Site::join("tokyo", &paris);
    until_named(&tokyo, &paris);
    let mut client = tokyo.client();
    assert!(client.call("ROLE").starts_with("*[\"master\""));

    client.expect(&[("CONFIG SET sentinel-replica-role yes", "+OK")]);
    assert!(
        client
            .call("ROLE")
            .starts_with(&format!("*[\"slave\" \"127.0.0.1\" :{}", paris.port))
    );
    assert!(paris.client().call("ROLE").starts_with("*[\"master\""));
}

#[test]
fn the_name_is_a_setting_and_other_settings_of_a_sentinel_are_refused() {
    let site = Site::start("paris", "--sentinel-master-name shop");
    let mut client = site.client();
    client.expect(&[
        (
            "SENTINEL GET-PRIMARY-ADDR-BY-NAME shop",
            &address(site.port),
        ),
        (GET_MASTER, "*-1"),
        (
            "SENTINEL MASTER mymaster",
            "-ERR No such master with that name: use shop, or set sentinel-master-name",
        ),
        ("SENTINEL REPLICAS shop", "*[]"),
        ("SENTINEL SENTINELS shop", "*[]"),
    ]);

    for (command, part) in [
        ("CONFIG SET sentinel-master-name \"a b\"", "one word"),
        ("SENTINEL FAILOVER shop", "`quipu home SITE`"),
        (
            "SENTINEL MONITOR other 127.0.0.1 1 2",
            "only its own cluster",
        ),
        ("SENTINEL HELP", "+GET-MASTER-ADDR-BY-NAME"),
        ("HELLO 3", "proto"),
        (GET_MASTER, "_"),
        (
            "SENTINEL MASTERS",
            "*[%[\"name\" \"shop\" \"ip\" \"127.0.0.1\"",
        ),
    ] {
        let reply = client.call(command);
        assert!(reply.contains(part), "{command}: {reply}");
    }

    let help = client.call("SENTINEL HELP");
    for refused in ["FAILOVER", "MONITOR", "RESET"] {
        assert!(!help.contains(refused), "{help}");
    }
}

#[test]
fn clients_log_in_and_a_user_can_be_limited_to_discovery() {
    let site = Site::start("paris", "--requirepass sesame");
    let mut client = site.client();
    client.expect(&[
        (GET_MASTER, "-NOAUTH Authentication required."),
        ("AUTH sesame", "+OK"),
        ("ACL SETUSER app on >a +@all -@admin", "+OK"),
        ("ACL SETUSER finder on >f +sentinel", "+OK"),
        ("AUTH finder f", "+OK"),
        (GET_MASTER, &address(site.port)),
        ("AUTH app a", "+OK"),
    ]);
    assert!(client.call(GET_MASTER).starts_with("-NOPERM"));
}

#[test]
fn a_site_that_is_loading_or_sharded_names_no_master() {
    let loading = Site::start("tokyo", &format!("--peer 127.0.0.1:{}", free_port()));
    loading
        .client()
        .expect(&[(GET_MASTER, "*-1"), ("SENTINEL MASTERS", "*[]")]);

    assert_eq!(
        field_values(
            &mut loading.client(),
            "REPLICAS mymaster",
            "master-link-status"
        ),
        ["err"]
    );

    let sharded = Machine::start("--ranges 2");
    assert!(
        sharded
            .client(0)
            .call(GET_MASTER)
            .contains("use a client for Redis Cluster")
    );
}

#[test]
fn a_wildcard_address_is_never_named() {
    let port = free_port();
    let paris = Site::start("paris", &format!("--announce 0.0.0.0:{port}"));
    paris.client().expect(&[(GET_MASTER, &address(port))]);
    let tokyo = Site::join("tokyo", &paris);
    until_named(&tokyo, &tokyo);
    tokyo
        .client()
        .expect(&[("SENTINEL SENTINELS mymaster", "*[]")]);
}

#[test]
#[ignore = "needs openssl and redis-cli"]
fn a_client_of_the_tls_port_is_never_sent_to_a_plain_one() {
    let dir = temp_dir();
    create_certificates(dir.path(), &["server"]);
    let files = dir.path().display();
    let port = free_port();

    let paris = Site::start("paris", "");
    let tls = format!(
        "--tls-port {port} --tls-cert-file {files}/server.crt --tls-key-file {files}/server.key"
    );
    let tokyo = Machine::start(&format!(
        "--site tokyo --peer 127.0.0.1:{} {tls}",
        paris.port
    ));
    tokyo
        .client(0)
        .until(GET_MASTER, |reply| reply == address(paris.port));

    let mut cli = Command::new("redis-cli");
    cli.args(["-p", &port.to_string(), "--tls", "--cacert", "ca.crt"])
        .args(GET_MASTER.split(' '));
    let output = cli.current_dir(&dir).run();
    assert_eq!(
        String::from_utf8_lossy(&output.stdout),
        format!("127.0.0.1\n{port}\n")
    );
}

#[test]
#[ignore = "needs nats-server"]
fn sites_of_a_shared_log_name_the_home_and_a_read_replica_only_lists_itself() {
    let nats = Nats::start();
    let paris = Site::start("paris", &nats.option());
    until_named(&paris, &paris);
    let tokyo = Site::start("tokyo", &nats.option());
    tokyo.client().until("SENTINEL CKQUORUM mymaster", |reply| {
        reply.starts_with("+OK 2 usable")
    });
    until_named(&tokyo, &paris);

    let reader = Site::start("reader", &format!("{} --read-only", nats.option()));
    let mut client = reader.client();
    client.until("SENTINEL SENTINELS mymaster", |reply| {
        reply.contains("tokyo")
    });
    client.expect(&[
        (GET_MASTER, "*-1"),
        ("CONFIG SET sentinel-no-master-error yes", "+OK"),
    ]);
    assert!(client.call(GET_MASTER).ends_with("ask another site"));
    assert_eq!(
        field_values(&mut client, "REPLICAS mymaster", "port"),
        [reader.port.to_string()]
    );
}
