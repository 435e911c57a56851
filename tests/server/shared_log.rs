//! Sites that exchange their changes through a log in NATS JetStream.

use quipu_testkit::{Client, Proxy, Site, temp_dir, wait_for};

use crate::nats::Nats;

/// Waits until every site replies to `command` with `value`.
pub(crate) fn until_all(sites: &[&Site], command: &str, value: &str) {
    for site in sites {
        site.client().until(command, |reply| reply == value);
    }
}

/// Waits until a site's own copy gives this reply, which needs no home.
pub(crate) fn expect_in_copy(site: &Site, command: &str, value: &str) {
    let mut client = site.client();
    client.expect(&[("READONLY", "+OK")]);
    client.until(command, |reply| reply == value);
}

#[test]
#[ignore = "needs nats-server"]
fn counts_add_up_although_the_log_and_a_site_are_killed() {
    let mut nats = Nats::start();
    let mut sites = ["paris", "tokyo", "oslo"]
        .map(|name| Site::start(name, &format!("{} --merge n", nats.option())));
    for site in &sites {
        site.client()
            .until("INCR n", |reply| reply.starts_with(':'));
    }
    until_all(&sites.each_ref(), "GET n", "\"3\"");

    // Without the log, every site keeps working.
    nats.stop();
    for site in &sites {
        assert!(site.client().call("INCR n").starts_with(':'));
    }

    sites[1].kill();
    nats.restart();
    sites[1].restart();
    until_all(&sites.each_ref(), "GET n", "\"6\"");

    // Decisions work, too.
    let [paris, tokyo, _] = &sites;
    paris
        .client()
        .until("SET lock a NX", |reply| reply == "+OK");
    tokyo
        .client()
        .until("SET lock b NX", |reply| reply == "$-1");
    assert_eq!(tokyo.client().call("WAIT 2 5000"), ":2");
}

#[test]
#[ignore = "needs nats-server"]
fn a_site_that_is_cut_off_from_the_log_does_not_report_a_stock_as_sold_out() {
    let mut nats = Nats::start();
    let paris = Site::start("paris", &format!("{} --merge tickets", nats.option()));
    let take_until = |code: &str| {
        let mut client = paris.client();
        client.until("QUIPU.STOCK TAKE tickets 1", |reply| {
            reply.starts_with(code)
        });
    };
    take_until("-SOLDOUT");

    // Another site could now join, and add units.
    nats.stop();
    take_until("-UNREACHABLE");
    nats.restart();
    take_until("-SOLDOUT");
}

#[test]
#[ignore = "needs nats-server"]
fn a_new_site_accepts_no_writes_if_its_stream_ids_would_be_those_of_a_member() {
    let nats = Nats::start();
    let mut first = Site::start("site129", &format!("{} --merge s", nats.option()));
    first.client().until("INCR s", |reply| reply == ":1");
    first.stop();

    let second = Site::start("site376", &nats.option());
    second.client().until("XADD stream * f v", |reply| {
        assert!(reply.starts_with('-'), "{reply}");
        reply.starts_with("-MISCONF this site and site129 would generate")
    });
}

#[test]
#[ignore = "needs nats-server"]
fn a_killed_site_is_linked_again_at_once() {
    let nats = Nats::start();
    let mut sites = ["paris", "tokyo"].map(|name| Site::start(name, &nats.option()));
    for site in &sites {
        site.client()
            .until("INCR n", |reply| reply.starts_with(':'));
        site.client().until("WAIT 1 1000", |reply| reply == ":1");
    }

    sites[1].kill();
    sites[1].restart();
    sites[1]
        .client()
        .until("WAIT 1 1000", |reply| reply == ":1");
    assert!(!sites.iter().any(|site| site.log().contains("two sites")));
}

#[test]
#[ignore = "needs nats-server"]
fn a_read_replica_follows_the_log_and_is_not_a_member() {
    let nats = Nats::start();
    let paris = Site::start("paris", &nats.option());
    paris.client().until("SET k v", |reply| reply == "+OK");
    let mut reader = Site::start("reader", &format!("{} --read-only", nats.option()));
    until_all(&[&reader], "GET k", "\"v\"");

    let mut client = reader.client();
    for write in [
        "SET k w",
        "BLPOP l 0",
        "FUNCTION FLUSH",
        "ACL SETUSER ann on",
    ] {
        assert_eq!(
            client.call(write),
            "-READONLY You can't write against a read only replica.",
            "{write}"
        );
    }

    assert!(client.call("QUIPU.HOME").contains("paris"));
    assert!(client.call("ROLE").contains("\"slave\" \"127.0.0.1\""));
    assert!(
        client
            .call("INFO replication")
            .contains("master_link_status:up")
    );

    // The read replica follows the home's decisions and the other sites' expiry times.
    assert_eq!(paris.client().call("SET lock a NX EX 3600"), "+OK");
    client.until("GET lock", |reply| reply == "\"a\"");
    assert_eq!(paris.client().call("PEXPIRE lock 100"), ":1");
    client.until("GET lock", |reply| reply == "$-1");

    // Clients can wait for entries and messages.
    client.send(b"XREAD BLOCK 0 STREAMS s 0\r\n");
    assert!(paris.client().call("XADD s 1-1 f v").contains("1-1"));
    assert!(client.reply().contains("1-1"));
    assert!(client.call("SUBSCRIBE news").contains("subscribe"));
    paris.client().call("PUBLISH news hello");
    assert!(client.reply().contains("hello"));

    // It needs no directory.
    reader.kill();
    std::fs::remove_dir_all(reader.dir.path().join("data")).unwrap();
    assert_eq!(paris.client().call("INCR n"), ":1");
    reader.restart();
    until_all(&[&reader], "GET n", "\"1\"");
    assert!(!paris.client().call("QUIPU.MEMBERS").contains("reader"));
    assert!(!paris.client().call("INFO replication").contains("reader"));
}

#[test]
#[ignore = "needs nats-server"]
fn a_read_replica_applies_a_patch_to_a_concurrent_value() {
    let mut nats = Nats::start();
    let mut sites =
        ["paris", "tokyo"].map(|name| Site::start(name, &format!("{} --merge k", nats.option())));
    let long = "x".repeat(2000);
    sites[0]
        .client()
        .until(&format!("SET k {long}"), |reply| reply == "+OK");
    until_all(&sites.each_ref(), "STRLEN k", ":2000");

    nats.stop();
    // The `APPEND` reaches the log after a concurrent `SET`, which replaces the value that it was appended to.
    assert_eq!(sites[1].client().call("SET k tokyo"), "+OK");
    assert_eq!(sites[0].client().call("APPEND k paris"), ":2005");
    sites[0].kill();

    nats.restart();
    let reader = Site::start("reader", &format!("{} --read-only", nats.option()));
    until_all(&[&reader], "GET k", "\"tokyo\"");

    sites[1].stop();
    sites[0].restart();
    until_all(&[&reader], "GET k", "\"tokyoparis\"");
}

#[test]
#[ignore = "needs nats-server"]
fn a_low_max_payload_of_nats_is_reported_at_once() {
    let dir = temp_dir();
    std::fs::write(dir.path().join("conf"), "max_payload: 65536").unwrap();
    let nats = Nats::start_in(dir);
    let site = Site::start("paris", &nats.option());
    site.until_reported("NATS accepts only messages of 65536 bytes");
}

#[test]
#[ignore = "needs nats-server"]
fn a_site_that_stops_leaves_every_acknowledged_write_in_the_log() {
    let nats = Nats::start();
    let mut paris = Site::start("paris", &nats.option());
    let tokyo = Site::start("tokyo", &nats.option());
    until_all(&[&paris, &tokyo], "EXISTS k", ":0");

    let port = paris.port;
    let writers: Vec<_> = (0..8)
        .map(|writer| {
            std::thread::spawn(move || {
                let mut client = Client::connect(port);
                let mut count = 0;
                while client.try_call(&format!("INCR n{writer}")).is_ok() {
                    count += 1;
                }
                count
            })
        })
        .collect();

    tokyo.client().until("GET n7", |count| count.len() > 3);
    assert_eq!(paris.stop(), Some(0));
    for (writer, count) in writers
        .into_iter()
        .map(|writer| writer.join().unwrap())
        .enumerate()
    {
        until_all(
            &[&tokyo],
            &format!("GET n{writer}"),
            &format!("\"{count}\""),
        );
    }
}

#[test]
#[ignore = "needs nats-server"]
fn a_new_site_finds_everything_in_the_log_while_no_other_one_runs() {
    let nats = Nats::start();
    let mut paris = Site::start("paris", &nats.option());
    paris.client().until("SET k v", |reply| reply == "+OK");
    paris.stop();
    let tokyo = Site::start("tokyo", &nats.option());
    expect_in_copy(&tokyo, "GET k", "\"v\"");

    // The key is strong, and its home is gone.
    tokyo.client().expect(&[("QUIPU.FORGET paris", ":1")]);
    until_all(&[&tokyo], "GET k", "\"v\"");
}

#[test]
#[ignore = "needs nats-server"]
fn a_site_of_another_cluster_does_not_disturb_the_log() {
    let nats = Nats::start();
    let mut sites = ["paris", "tokyo"].map(|name| Site::start(name, &nats.option()));
    until_all(&sites.each_ref(), "EXISTS k", ":0");

    let mut stray = Site::start("stray", "");
    assert_eq!(stray.client().call("SET own 1"), "+OK");
    stray.stop();
    stray.options = nats.option();
    stray.restart();
    stray.until_reported("the shared log belongs to another cluster");

    assert!(sites[0].client().call("INCR n").starts_with(':'));
    until_all(&sites.each_ref(), "GET n", "\"1\"");

    sites[0].stop();
    sites[0].restart();
    sites[0].client().until("INCR n", |reply| reply == ":2");
    until_all(&sites.each_ref(), "GET n", "\"2\"");
}

#[test]
#[ignore = "needs nats-server"]
fn with_fsync_log_a_site_that_loses_its_directory_loses_no_acknowledged_write() {
    let mut nats = Nats::start();
    let mut site = Site::start("paris", &format!("{} --fsync log", nats.option()));
    site.client().until("SET k v", |reply| reply == "+OK");
    let mut client = site.client();
    for number in 1..=100 {
        assert_eq!(client.call("INCR n"), format!(":{number}"));
    }

    site.kill();
    std::fs::remove_dir_all(site.dir.path().join("data")).unwrap();
    site.restart();
    until_all(&[&site], "GET n", "\"100\"");

    // Without the log no write is durable, but the content can be read.
    nats.stop();
    site.until_reported("no connection to NATS");
    let mut client = site.client();
    client.until("INCR n", |reply| {
        reply.starts_with("-MISCONF the shared log")
    });
    assert_eq!(client.call("GET k"), "\"v\"");
    assert!(
        client
            .call("INFO replication")
            .contains("shared_log:link=down")
    );

    nats.restart();
    client.until("INCR n", |reply| reply.starts_with(':'));
    assert!(
        client
            .call("INFO replication")
            .contains("shared_log:link=up")
    );
}

#[test]
#[ignore = "needs nats-server"]
fn a_cluster_changes_from_links_to_a_log_and_back_while_it_counts() {
    let nats = Nats::start();
    let mut paris = Site::start("paris", "");
    let mut tokyo = Site::join("tokyo", &paris);
    // Each start takes another port, so tokyo cannot find a site that does not know it.
    paris
        .client()
        .until("QUIPU.MEMBERS", |members| members.contains("tokyo"));

    let mut count = 0;
    let mut add = |site: &Site| {
        site.client()
            .until("INCR n", |reply| reply.starts_with(':'));
        count += 1;
        format!("\"{count}\"")
    };

    let links = std::mem::take(&mut tokyo.options);
    for options in [nats.option(), links] {
        for index in 0..2 {
            let site = if index == 0 { &mut paris } else { &mut tokyo };
            add(site);
            assert_eq!(site.stop(), Some(0));
            site.options.clone_from(&options);
            site.restart();
            add(&tokyo);
            let sum = add(&paris);
            wait_for("the sum", || {
                [&paris, &tokyo]
                    .iter()
                    .all(|site| site.client().call("GET n") == sum)
                    .then_some(())
            });
        }
    }
}

/// Publishes more than a queue holds, and checks that a subscriber at another server receives all of it in order.
pub(crate) fn check_burst(mut publisher: Client, mut subscriber: Client) {
    subscriber.call("SUBSCRIBE news");
    let large = "x".repeat(1_200_000);

    let payloads = || {
        (0..15_000)
            .map(|number| number.to_string())
            .chain((0..8).map(|number| format!("{large}{number}")))
    };

    std::thread::scope(|scope| {
        scope.spawn(|| {
            let command = |payload: String| {
                format!(
                    "*3\r\n$7\r\nPUBLISH\r\n$4\r\nnews\r\n${}\r\n{payload}\r\n",
                    payload.len()
                )
            };
            publisher.send(payloads().map(command).collect::<String>().as_bytes());
        });
        for (number, payload) in payloads().enumerate() {
            assert!(
                subscriber.reply() == format!("*[\"message\" \"news\" \"{payload}\"]"),
                "message {number}"
            );
        }
    });
}

/// Starts a site and a read replica, and returns them in this order. The site reaches NATS through the proxy if
/// `is_site_proxied` is true. Otherwise the replica does.
pub(crate) fn start_with_replica(nats: &Nats, is_site_proxied: bool) -> (Proxy, [Site; 2]) {
    let proxy = Proxy::start();
    proxy.set_target(nats.port);
    let option = |is_proxied| Nats::option_at(if is_proxied { proxy.port } else { nats.port });
    let paris = Site::start("paris", &option(is_site_proxied));
    paris.client().until("SET k v", |reply| reply == "+OK");
    let reader = Site::start(
        "reader",
        &format!("{} --read-only", option(!is_site_proxied)),
    );
    until_all(&[&reader], "GET k", "\"v\"");
    (proxy, [paris, reader])
}

#[test]
#[ignore = "needs nats-server"]
fn a_burst_of_messages_reaches_a_read_replica() {
    let nats = Nats::start();
    let (_proxy, [paris, reader]) = start_with_replica(&nats, true);
    check_burst(paris.client(), reader.client());
    assert_eq!(paris.metric("quipu_pubsub_dropped_total"), 0);
}

#[test]
#[ignore = "needs nats-server"]
fn a_burst_of_messages_reaches_another_site() {
    let nats = Nats::start();
    let [paris, tokyo] = ["paris", "tokyo"].map(|name| Site::start(name, &nats.option()));
    let mut subscriber = tokyo.client();
    subscriber.call("SUBSCRIBE news");
    paris
        .client()
        .until("PUBSUB NUMSUB news", |reply| reply.ends_with(":1]"));
    check_burst(paris.client(), subscriber);
}

#[test]
#[ignore = "needs nats-server"]
fn publishers_wait_for_a_slow_connection_to_nats_while_writes_pass() {
    let nats = Nats::start();
    let (proxy, [paris, reader]) = start_with_replica(&nats, true);
    proxy.shape(5, Some(200_000));

    let [mut client, mut waiting] = [paris.client(), paris.client()];
    client.call(
        "EVAL \"for i = 1, 100 do redis.call('publish', 'news', string.rep('x', 100000)) end\" 0",
    );
    waiting.send(b"PUBLISH news x\r\n");

    assert_eq!(client.call("INCR n"), ":1");
    until_all(&[&reader], "GET n", "\"1\"");
    assert!(
        !client
            .call("INFO commandstats")
            .contains("cmdstat_publish:")
    );

    proxy.shape(0, None);
    assert_eq!(waiting.reply(), ":0");
}

#[test]
#[ignore = "needs nats-server"]
fn a_read_replica_disconnects_subscribers_that_have_missed_a_message() {
    for is_site_proxied in [true, false] {
        let nats = Nats::start();
        let (proxy, [paris, reader]) = start_with_replica(&nats, is_site_proxied);
        let mut subscriber = reader.client();
        let cut = if is_site_proxied { &paris } else { &reader };
        subscriber.call("SUBSCRIBE news");

        proxy.cut();
        cut.client().until("INFO replication", |info| {
            info.contains("shared_log:link=down")
        });
        paris.client().call("PUBLISH news lost");
        if is_site_proxied {
            wait_for("the metric", || {
                (paris.metric("quipu_pubsub_dropped_total") > 0).then_some(())
            });
        }

        proxy.heal();
        assert_eq!(subscriber.read_until_closed(), "");
        assert!(cut.metric("quipu_pubsub_dropped_total") > 0);
    }
}
