//! The servers of two releases authenticate each other during an upgrade, and refuse strangers after it.

use quipu_testkit::{Site, free_port, program, temp_dir};

use super::load::Load;
use super::{previous, until_newest_format};
use crate::http::HttpApi;
use crate::nats::Nats;
use crate::routes::check_delivery;
use crate::secrets::{expect_refusal, expect_refused_legacy_handshake};

/// Upgrades two sites and a witness under load, in this order of their indexes. Returns the flag for joining too.
fn upgrade_with_witness(nats: Option<&Nats>, order: [usize; 3]) -> (Vec<Site>, String) {
    let start = |name, options: &str| {
        let port = free_port();
        Site::start_as(
            &previous(),
            name,
            &format!("--port {port} --secret sesame {options}"),
        )
    };
    let log = nats.map(Nats::option);
    let paris = start(
        "paris",
        &format!("--failover {}", log.as_deref().unwrap_or_default()),
    );
    paris.client().until("EXISTS k", |reply| reply == ":0");

    let join = log.unwrap_or_else(|| format!("--peer 127.0.0.1:{}", paris.port));
    let mut servers = vec![
        paris,
        start("tokyo", &join),
        start("oslo", &format!("{join} --witness")),
    ];
    until_all_vote(&servers[..2]);
    let load = Load::prepare(&servers[..2]);

    for index in order {
        let mut changed = servers.remove(index);
        let sites = if index == 2 { 2 } else { 1 };
        load.run_during(&servers[..sites], || {
            load.until_progress();
            changed.stop();
            changed.restart();
            load.until_progress();
        });
        servers.insert(index, changed);
        until_all_vote(&servers[..2]);
        load.check(&servers[..2]);
    }

    load.run_during(&servers[..2], || {
        servers[..2].iter().for_each(until_newest_format);
    });
    load.check(&servers[..2]);
    (servers, join)
}

fn until_all_vote(sites: &[Site]) {
    for site in sites {
        site.client().until("INFO replication", |info| {
            info.contains("home_spare_voters:1")
        });
    }
}

/// Checks that strangers are refused, and that the witness still decides a failover.
fn check_closed(servers: &mut [Site], join: &str) {
    servers.iter().for_each(expect_refused_legacy_handshake);
    crate::check_concurrently(["rome", "lima --witness"], |site| {
        expect_refusal(&temp_dir(), &format!("--site {site} --secret other {join}"));
    });
    assert!(!servers[0].client().call("QUIPU.MEMBERS").contains("rome"));

    servers[0].stop();
    servers[1]
        .client()
        .until("LPOP jobs", |reply| reply == "$-1");
}

#[test]
#[ignore = "slow: sustained load"]
fn linked_sites_and_their_witness_upgrade_and_then_refuse_strangers() {
    let (mut servers, join) = upgrade_with_witness(None, [2, 0, 1]);
    check_closed(&mut servers, &join);
}

#[test]
#[ignore = "needs nats-server"]
fn sites_and_a_witness_on_a_shared_log_upgrade_and_then_refuse_strangers() {
    let nats = Nats::start();
    let (mut servers, join) = upgrade_with_witness(Some(&nats), [0, 1, 2]);
    for site in &servers[..2] {
        site.client().until("INFO replication", |info| {
            info.contains("shared_log_signed:1")
        });
    }
    check_closed(&mut servers, &join);
}

#[test]
#[ignore = "needs nats-server"]
fn sharded_servers_of_two_releases_exchange_messages_and_requests() {
    let nats = Nats::start();
    let servers = [(previous(), "ann", 0), (program(), "bob", 1)].map(|(release, name, range)| {
        let options = format!(
            "--ranges 2 --hold {range} --http 0 --requirepass word --secret sesame {}",
            nats.option()
        );
        let site = Site::start_as(&release, name, &options);
        site.process.until_logged("link to log: in sync");
        site
    });
    let client = |index: usize| {
        let mut client = servers[index].client();
        client.expect(&[("AUTH word", "+OK")]);
        client.until("CLUSTER INFO", |info| info.contains("cluster_state:ok"));
        client
    };

    for (from, to, key) in [(0, 1, "foo"), (1, 0, "bar")] {
        let mut subscriber = client(to);
        subscriber.call("SUBSCRIBE news");
        check_delivery(&mut client(from), &mut subscriber);

        let line = format!("POST /v1/counters/{key}");
        let response = servers[from].request(&line, "Authorization: Bearer word\r\n", "");
        assert_eq!(response.status, 200, "{}", response.body);
    }
}
