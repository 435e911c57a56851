//! Replication between linked sites: convergence, partitions, `WAIT`, and changes of membership.

mod links;

use std::io::Write;
use std::net::TcpListener;

use quipu_testkit::{Proxy, Run, Site, accept, quipu_command, wait_for};

/// Waits until a site is linked to this many others.
fn until_linked(site: &Site, others: usize) {
    site.client().until("INFO replication", |text| {
        text.matches("link=up").count() == others
    });
}

/// Starts a site that other sites can reach only through the returned proxy.
fn start_behind_proxy(name: &str, options: &str) -> (Site, Proxy) {
    let proxy = Proxy::start();
    let site = Site::start(
        name,
        &format!("--announce 127.0.0.1:{} {options}", proxy.port),
    );
    proxy.set_target(site.port);
    site.client().until("EXISTS k", |reply| reply == ":0");
    (site, proxy)
}

#[test]
fn three_sites_count_exactly_through_a_partition_and_a_kill() {
    let paris = start_behind_proxy("paris", "--merge likes");
    let join = format!("--peer 127.0.0.1:{}", paris.1.port);
    let tokyo = start_behind_proxy("tokyo", &join);
    let oslo = start_behind_proxy("oslo", &join);
    let (mut sites, proxies): (Vec<_>, Vec<_>) = [paris, tokyo, oslo].into_iter().unzip();

    sites[0].client().expect(&[("INCR likes", ":1")]);
    for site in &sites {
        until_linked(site, 2);
        site.client().until("GET likes", |reply| reply == "\"1\"");
    }

    // Each site keeps counting, and sees only its own new increment.
    proxies.iter().for_each(Proxy::cut);
    for (site, amount) in sites.iter().zip([10, 100, 1000]) {
        until_linked(site, 0);
        let reply = site.client().call(&format!("INCRBY likes {amount}"));
        assert_eq!(reply, format!(":{}", 1 + amount));
    }

    // Only oslo's own disk has its increment.
    sites[2].kill();
    sites[2].restart();
    proxies[2].set_target(sites[2].port);
    sites[2]
        .client()
        .until("GET likes", |reply| reply == "\"1001\"");
    sites[2]
        .client()
        .expect(&[("INCRBY likes 10000", ":11001")]);

    proxies.iter().for_each(Proxy::heal);
    for site in &sites {
        site.client().until("INFO replication", |info| {
            info.matches("link=up,lag_bytes=0,").count() == 2
        });
    }
    for site in &sites {
        site.client()
            .until("GET likes", |reply| reply == "\"11111\"");
    }
}

#[test]
fn messages_reach_the_subscribers_of_all_sites() {
    let paris = Site::start("paris", "");
    let tokyo = Site::join("tokyo", &paris);
    let mut subscriber = tokyo.client();
    subscriber.expect(&[("SUBSCRIBE news", "*[\"subscribe\" \"news\" :1]")]);
    until_linked(&paris, 1);

    let mut publisher = paris.client();
    let mut local = paris.client();
    publisher.until("PUBSUB NUMSUB news none", |reply| {
        reply == "*[\"news\" :1 \"none\" :0]"
    });
    local.call("SUBSCRIBE news");
    publisher.expect(&[("PUBLISH news hello", ":2"), ("PUBLISH none hello", ":0")]);
    assert_eq!(subscriber.reply(), "*[\"message\" \"news\" \"hello\"]");

    subscriber.call("PSUBSCRIBE n*");
    publisher.until("PUBLISH new hello", |reply| reply == ":1");

    drop(subscriber);
    publisher.until("PUBLISH news hello", |reply| reply == ":1");
    publisher.expect(&[("PUBSUB NUMSUB news", "*[\"news\" :1]")]);
    tokyo
        .client()
        .until("PUBSUB NUMSUB news", |reply| reply == "*[\"news\" :1]");
}

#[test]
fn wait_counts_the_sites_that_have_what_the_client_wrote() {
    let paris = Site::start("paris", "");
    let mut tokyo = Site::join("tokyo", &paris);
    let mut client = paris.client();
    client.expect(&[("SET k v", "+OK"), ("WAIT 1 30000", ":1")]);
    assert_eq!(tokyo.client().call("GET k"), "\"v\"");

    tokyo.kill();
    client.expect(&[("SET k w", "+OK"), ("WAIT 1 50", ":0"), ("WAIT 0 0", ":0")]);
    tokyo.restart();
    client.expect(&[("WAIT 1 30000", ":1")]);
}

#[test]
fn waitaof_makes_sites_sync_what_the_client_wrote() {
    let paris = Site::start("paris", "--fsync no --merge k");
    let mut tokyo = Site::start(
        "tokyo",
        &format!("--fsync no --peer 127.0.0.1:{}", paris.port),
    );
    tokyo.client().until("EXISTS k", |reply| reply == ":0");

    // Sites with peers also sync by themselves every few seconds, so not each write is seen unsynced.
    let mut client = paris.client();
    client.until("QUIPU.MEMBERS", |members| members.contains("tokyo"));
    wait_for("a write that is replicated and not synced", || {
        client.expect(&[("SET k v", "+OK"), ("WAIT 1 30000", ":1")]);
        (client.call("WAITAOF 0 0 0") == "*[:0 :0]").then_some(())
    });
    client.expect(&[
        ("WAITAOF 1 0 30000", "*[:1 :0]"),
        ("WAITAOF 1 1 30000", "*[:1 :1]"),
    ]);

    tokyo.kill();
    client.expect(&[("SET k w", "+OK")]);
    let counts = client.call("WAITAOF 0 1 50");
    assert!(counts.ends_with(" :0]"), "{counts}");
    tokyo.restart();
    client.expect(&[("WAITAOF 1 1 30000", "*[:1 :1]")]);
}

#[test]
#[ignore = "slow: sustained load"]
fn only_one_site_wins_a_compare_and_set() {
    let paris = Site::start("paris", "");
    let tokyo = Site::join("tokyo", &paris);
    let mut clients = [paris.client(), tokyo.client()];

    for (command, won, lost) in [
        ("SET k b IFEQ a", "+OK", "$-1"),
        ("DELEX k IFEQ a", ":1", ":0"),
        ("DELIFEQ k a", ":1", ":0"),
    ] {
        for _ in 0..10 {
            clients[0].expect(&[("SET k a", "+OK"), ("WAIT 1 30000", ":1")]);
            let replies = std::thread::scope(|scope| {
                let calls = clients
                    .each_mut()
                    .map(|client| scope.spawn(|| client.call(command)));
                calls.map(|call| call.join().unwrap())
            });
            assert!(
                replies == [won, lost] || replies == [lost, won],
                "{command}: {replies:?}"
            );
        }
    }
}

#[test]
fn fields_expire_at_all_sites_and_after_a_restart() {
    let paris = Site::start("paris", "");
    let mut tokyo = Site::join("tokyo", &paris);
    let mut client = paris.client();
    client.until(
        "HSETEX h PXAT 4000000000000 FIELDS 2 goes 1 stays 2",
        |reply| reply == ":1",
    );

    client.expect(&[
        ("HPEXPIRE h 200 FIELDS 1 goes", "*[:1]"),
        ("WAIT 1 30000", ":1"),
    ]);

    tokyo.kill();
    tokyo.restart();
    tokyo
        .client()
        .until("HPEXPIRETIME h FIELDS 2 goes stays", |reply| {
            reply == "*[:-2 :4000000000000]"
        });
    client.until("INFO", |info| {
        info.contains("expired_subkeys:1") && info.contains("subexpiry=1")
    });
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_client_that_changes_sites_reads_its_own_writes() {
    let paris = Site::start("paris", "");
    let mut tokyo = Site::join("tokyo", &paris);
    let mut at_paris = paris.client();

    for number in 1..=100 {
        assert_eq!(at_paris.call("INCR n"), format!(":{number}"));
        let token = at_paris.call("QUIPU.TOKEN").replace('"', "");
        let mut at_tokyo = tokyo.client();
        assert_eq!(
            at_tokyo.call(&format!("QUIPU.READ-AFTER {token} 30000")),
            "+OK"
        );
        assert_eq!(at_tokyo.call("GET n"), format!("\"{number}\""));
    }

    tokyo.kill();
    at_paris.expect(&[("INCR n", ":101")]);
    let token = at_paris.call("QUIPU.TOKEN").replace('"', "");
    drop(paris);
    tokyo.restart();

    let mut at_tokyo = tokyo.client();
    assert!(
        at_tokyo
            .call(&format!("QUIPU.READ-AFTER {token} 50"))
            .starts_with("-TIMEOUT ")
    );
    assert!(
        at_tokyo
            .call("QUIPU.READ-AFTER nonsense 50")
            .starts_with("-ERR ")
    );
}

/// Returns the allocated memory, in bytes.
fn used_memory(site: &Site) -> u64 {
    let info = site.client().call("INFO memory");
    let used = info
        .split("used_memory:")
        .nth(1)
        .and_then(|rest| rest.split("\\r").next());
    used.and_then(|used| used.parse().ok())
        .expect("INFO shows the memory")
}

#[test]
#[ignore = "slow: large data"]
fn a_flush_empties_all_sites_and_their_memory() {
    const KEYS: usize = 50_000;
    let paris = Site::start("paris", "");
    let mut tokyo = Site::join("tokyo", &paris);
    paris.until_reported("link to tokyo: in sync");
    let empty = [&paris, &tokyo].map(used_memory);

    let keys: Vec<String> = (0..KEYS)
        .map(|key| format!("SET key:{key} {}", "v".repeat(100)))
        .collect();
    paris.client().pipeline(&keys);
    paris.client().expect(&[("WAIT 1 30000", ":1")]);

    let log = || crate::wal_length(&paris);
    let before = log();
    paris.client().expect(&[
        ("FLUSHALL", "+OK"),
        ("SET k v", "+OK"),
        ("WAIT 1 30000", ":1"),
    ]);
    assert!(
        log() < before + 1000,
        "the log has grown from {before} to {} bytes",
        log()
    );

    for (site, empty) in [&paris, &tokyo].into_iter().zip(empty) {
        assert_eq!(site.client().call("DBSIZE"), ":1");
        wait_for("the memory is free", || {
            (used_memory(site) < empty + 3_000_000).then_some(())
        });
    }

    tokyo.kill();
    tokyo.restart();
    tokyo.client().until("GET k", |reply| reply == "\"v\"");
    tokyo.client().expect(&[("DBSIZE", ":1")]);
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow: large data"]
fn an_idle_site_returns_the_memory_of_a_flush_to_the_system() {
    const MB: u64 = 1 << 20;
    let paris = Site::start("paris", "");

    // Asking the server would keep it busy.
    let resident = || {
        let status =
            std::fs::read_to_string(format!("/proc/{}/status", paris.process.id())).unwrap();
        let line = status
            .lines()
            .find_map(|line| line.strip_prefix("VmRSS:"))
            .unwrap();
        line.trim().trim_end_matches(" kB").parse::<u64>().unwrap() << 10
    };

    let empty = resident();
    let mut client = paris.client();
    let value = "v".repeat(30_000);
    for key in 1000..4000 {
        client.send(format!("*3\r\n$3\r\nSET\r\n$4\r\n{key}\r\n$30000\r\n{value}\r\n").as_bytes());
        assert_eq!(client.reply(), "+OK");
    }
    assert!(resident() > empty + 80 * MB);

    client.expect(&[("FLUSHALL", "+OK")]);
    wait_for("the memory is returned", || {
        (resident() < empty + 40 * MB).then_some(())
    });
}

#[test]
#[ignore = "slow: large data"]
fn a_new_site_gets_a_snapshot_while_the_others_serve() {
    let paris = Site::start("paris", "");
    let mut client = paris.client();
    let count = 20_000;
    client.pipeline(
        &(0..count)
            .map(|key| format!("INCRBY key:{key} {key}"))
            .collect::<Vec<_>>(),
    );

    let tokyo = std::thread::scope(|scope| {
        let joining = scope.spawn(|| Site::join("tokyo", &paris));
        wait_for("the copy", || {
            client.call("INCR meanwhile");
            joining.is_finished().then_some(())
        });
        joining.join().unwrap()
    });

    let meanwhile = client.call("GET meanwhile");
    let mut there = tokyo.client();
    there.until("GET meanwhile", |reply| reply == meanwhile);
    there.expect(&[
        ("DBSIZE", &format!(":{}", count + 1)),
        ("GET key:19999", "\"19999\""),
    ]);
}

#[test]
fn a_site_reports_each_time_that_another_one_is_in_sync_again() {
    let paris = Site::start("paris", "");
    let mut tokyo = Site::join("tokyo", &paris);

    let reports = || paris.log().matches("link to tokyo: in sync").count();

    wait_for("the first report", || (reports() == 1).then_some(()));
    tokyo.kill();
    tokyo.restart();
    wait_for("the second report", || (reports() == 2).then_some(()));
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_site_that_cannot_join_says_why() {
    let paris = Site::start("paris", "");
    let _tokyo = Site::join("tokyo", &paris);
    until_linked(&paris, 1);
    let second = Site::start("tokyo", &format!("--peer 127.0.0.1:{}", paris.port));
    for site in [&second, &paris] {
        site.until_reported("two sites have the name tokyo");
    }

    let members = quipu_command(&format!("members --server 127.0.0.1:{}", second.port)).run();
    assert!(
        String::from_utf8(members.stderr)
            .unwrap()
            .contains("LOADING")
    );

    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let oslo = Site::start(
        "oslo",
        &format!("--peer 127.0.0.1:1,{}", listener.local_addr().unwrap()),
    );
    let mut link = accept(&listener);
    link.write_all(b"-ERR unknown command\r\n").unwrap();
    oslo.until_reported("this is not a Quipu server");
    oslo.until_reported("127.0.0.1:1: Connection refused");
}

#[test]
#[ignore = "slow: large data"]
fn a_forgotten_site_that_returns_gets_a_snapshot_and_keeps_its_writes() {
    let mut paris = Site::start("paris", "--consistency decisions");
    let mut tokyo = Site::join("tokyo", &paris);
    tokyo.client().expect(&[("INCR n", ":1")]);
    paris.client().until("GET n", |reply| reply == "\"1\"");

    tokyo.stop();
    paris
        .client()
        .expect(&[("SET k v", "+OK"), ("QUIPU.FORGET tokyo", ":1")]);

    // The log of a new site begins after the snapshot that it has received.
    let oslo = Site::join("oslo", &paris);
    paris.stop();

    tokyo.options = format!("--peer 127.0.0.1:{}", oslo.port);
    tokyo.restart();
    tokyo.client().expect(&[("INCR n", ":2")]);

    for site in [&oslo, &tokyo] {
        site.until_reported("tokyo lacks changes");
        let mut client = site.client();
        client.until("GET k", |reply| reply == "\"v\"");
        client.until("GET n", |reply| reply == "\"2\"");
    }
    oslo.client()
        .until("QUIPU.MEMBERS", |members| members.contains("\"tokyo\""));
}

#[test]
fn a_site_can_join_one_that_has_too_many_clients() {
    let paris = Site::start("paris", "--maxclients 1");
    let mut client = paris.client();
    client.expect(&[("SET k v", "+OK")]);
    assert_eq!(
        paris.client().read_until_closed(),
        "-ERR max number of clients reached\\r\\n"
    );
    assert_eq!(Site::join("tokyo", &paris).client().call("GET k"), "\"v\"");
}

#[test]
fn a_site_with_a_long_name_can_be_forgotten_and_renamed() {
    let paris = Site::start("paris", "");
    let mut tokyo = Site::join("tokyo.example.com", &paris);
    let mut client = paris.client();
    client.until("QUIPU.MEMBERS", |members| {
        members.contains("\"tokyo.example.com\"")
    });

    tokyo.kill();
    client.until("QUIPU.FORGET tokyo.example.com", |reply| reply == ":1");
    tokyo.restart();
    client.until("QUIPU.MEMBERS", |members| {
        members.contains("\"tokyo.example.com\"")
    });

    tokyo.stop();
    "tokyo".clone_into(&mut tokyo.name);
    crate::backups::expect_exit(&tokyo, "restore --data data --rename tokyo", 0);
    tokyo.restart();
    client.until("QUIPU.MEMBERS", |members| {
        members.contains("\"tokyo\"") && !members.contains("\"tokyo.example.com\"")
    });
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_site_with_a_long_name_is_shown_and_made_the_home_by_that_name() {
    let first = Site::start("checkout-prod-quipu-0", "");
    let second = Site::join("checkout-prod-quipu-1", &first);
    let mut client = first.client();
    client.until("QUIPU.MEMBERS", |members| {
        members.matches("checkout-prod-quipu-").count() == 2
    });

    client.expect(&[("QUIPU.HOME * checkout-prod-quipu-1", "+OK")]);
    second.client().until("QUIPU.HOME", |homes| {
        homes == "*[*[\"*\" \"checkout-prod-quipu-1\"]]"
    });
    assert!(!client.call("INFO replication").contains('~'));

    drop(second);
    first.until_reported("the home checkout-prod-quipu-1 is unreachable");
    for name in ["quipu_peer_up", "quipu_home_up"] {
        let series = format!(r#"{name}{{site="checkout-prod-quipu-1"}}"#);
        assert_eq!(first.metric(&series), 0);
    }
    assert!(!first.log().contains(" ~"), "{}", first.log());
}
