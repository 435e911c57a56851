//! Links that are slow, silent or broken, with published messages and large values.

use quipu_testkit::{Client, Proxy, Site, temp_dir, wait_for};

/// Two sites, each behind a proxy.
struct Pair {
    paris: Site,
    tokyo: Site,
    proxies: [Proxy; 2],
}

impl Pair {
    fn start(options: &str) -> Self {
        let proxies = [Proxy::start(), Proxy::start()];
        let [one, two] = proxies
            .each_ref()
            .map(|proxy| format!("127.0.0.1:{}", proxy.port));
        let paris = Site::start("paris", &format!("{options} --announce {one}"));
        proxies[0].set_target(paris.port);
        let tokyo = Site::start("tokyo", &format!("{options} --announce {two} --peer {one}"));
        proxies[1].set_target(tokyo.port);
        tokyo
            .client()
            .until("SETNX ready 1", |reply| reply.starts_with(':'));
        Self {
            paris,
            tokyo,
            proxies,
        }
    }

    /// Limits the bandwidth of the link, and adds a delay of 5 ms.
    fn limit_bandwidth(&self, bytes_per_second: u32) {
        self.proxies
            .iter()
            .for_each(|proxy| proxy.shape(5, Some(bytes_per_second)));
    }

    /// Cuts both proxies, and waits until both sites have noticed it.
    fn cut(&self) {
        self.proxies.iter().for_each(Proxy::cut);
        super::until_linked(&self.paris, 0);
        super::until_linked(&self.tokyo, 0);
    }

    fn heal(&self) {
        self.proxies.iter().for_each(Proxy::heal);
    }

    /// Starts paris again after it has ended.
    fn restart_paris(&mut self) {
        self.paris.restart();
        self.proxies[0].set_target(self.paris.port);
    }

    /// Subscribes at tokyo, and waits until paris knows it.
    fn subscribe(&self, channel: &str) -> Client {
        let mut subscriber = self.tokyo.client();
        subscriber.call(&format!("SUBSCRIBE {channel}"));
        self.paris
            .client()
            .until(&format!("PUBSUB NUMSUB {channel}"), |reply| {
                reply.ends_with(":1]")
            });
        subscriber
    }
}

fn encode_command(args: &[&str]) -> Vec<u8> {
    let bulks: Vec<String> = args
        .iter()
        .map(|word| format!("${}\r\n{word}\r\n", word.len()))
        .collect();
    format!("*{}\r\n{}", args.len(), bulks.concat()).into_bytes()
}

#[test]
#[ignore = "slow: large data"]
fn a_burst_of_messages_arrives_completely_and_in_order() {
    let pair = Pair::start("");
    let mut subscriber = pair.subscribe("news");

    let burst: Vec<String> = (0..20_000)
        .map(|number| format!("PUBLISH news {number}"))
        .collect();
    assert!(
        pair.paris
            .client()
            .pipeline(&burst)
            .iter()
            .all(|reply| reply == ":1")
    );

    for number in 0..burst.len() {
        assert_eq!(
            subscriber.reply(),
            format!("*[\"message\" \"news\" \"{number}\"]")
        );
    }
}

#[test]
#[ignore = "slow: waits in real time"]
fn publishers_wait_for_a_slow_link_while_writes_and_requests_pass() {
    let pair = Pair::start("--maxmemory 8mb --maxmemory-policy allkeys-lru");
    let _subscriber = pair.subscribe("news");
    pair.limit_bandwidth(200_000);

    let [mut paris, mut first, mut plain, mut script, mut transaction] =
        [(); 5].map(|()| pair.paris.client());
    first.call(
        "EVAL \"for i = 1, 150 do redis.call('publish', 'news', string.rep('x', 100000)) end\" 0",
    );
    plain.send(b"PUBLISH news x\r\n");
    script.send(b"EVAL \"return redis.call('PUBLISH', 'news', 'x')\" 0\r\n");
    transaction.expect(&[("MULTI", "+OK"), ("PUBLISH news x", "+QUEUED")]);
    transaction.send(b"EXEC\r\n");

    paris.expect(&[
        ("PUBLISH nobody x", ":0"),
        ("EVAL \"return 1\" 0", ":1"),
        ("RPUSH q job", ":1"),
    ]);
    pair.tokyo
        .client()
        .until("LPOP q", |reply| reply == "\"job\"");

    let calls = paris.call("INFO commandstats");
    assert!(
        calls.contains("cmdstat_eval:calls=2,") && calls.contains("cmdstat_publish:calls=1,"),
        "{calls}"
    );

    pair.limit_bandwidth(u32::MAX);
    assert_eq!(
        [plain.reply(), script.reply(), transaction.reply()],
        [":1", ":1", "*[:1]"]
    );
    assert_eq!(pair.paris.metric("quipu_keys_evicted_total"), 0);
    assert_eq!(pair.paris.metric("quipu_pubsub_dropped_total"), 0);
}

#[test]
fn subscribers_that_can_have_missed_a_message_are_disconnected() {
    let pair = Pair::start("--consistency decisions");
    let [mut served, missing, mut idle] =
        ["served", "missing", "idle"].map(|name| pair.subscribe(name));
    let mut paris = pair.paris.client();
    paris.call("PUBLISH served 1");
    served.reply();

    pair.cut();
    assert_eq!(served.read_until_closed(), "");

    let before = pair.paris.metric("quipu_pubsub_dropped_total");
    paris.expect(&[("PUBLISH missing 1", ":0"), ("PUBLISH nobody 1", ":0")]);
    assert_eq!(pair.paris.metric("quipu_pubsub_dropped_total"), before + 1);

    pair.heal();
    assert_eq!(missing.read_until_closed(), "");
    paris.until("PUBLISH idle 1", |reply| reply == ":1");
    assert_eq!(idle.reply(), "*[\"message\" \"idle\" \"1\"]");
    assert_eq!(pair.tokyo.metric("quipu_pubsub_disconnected_total"), 2);
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_loss_is_reported_after_the_publishing_site_has_restarted() {
    for ending in ["crash", "stop", "stop before the message", "new directory"] {
        let mut pair = Pair::start("--consistency decisions,lock:=strong");
        pair.tokyo.client().expect(&[("QUIPU.HOME * tokyo", "+OK")]);
        let [subscriber, mut holder] = ["news", "lock:1"].map(|name| pair.subscribe(name));

        pair.cut();
        if ending == "stop before the message" {
            pair.paris.stop();
            pair.restart_paris();
        }

        pair.paris.client().expect(&[("PUBLISH news lost", ":0")]);
        match ending {
            "crash" => pair.paris.kill(),
            "stop" => _ = pair.paris.stop(),
            "new directory" => {
                pair.paris.kill();
                pair.paris.dir = temp_dir();
                pair.paris.options = format!(
                    "{} --peer 127.0.0.1:{}",
                    pair.paris.options, pair.proxies[1].port
                );
            }
            _ => {}
        }
        if ending != "stop before the message" {
            pair.restart_paris();
        }

        pair.heal();
        assert_eq!(subscriber.read_until_closed(), "", "{ending}");
        assert_eq!(holder.call("PING"), "*[\"pong\" \"\"]", "{ending}");
    }
}

#[test]
fn a_restart_without_a_loss_disconnects_nobody() {
    let mut pair = Pair::start("--consistency decisions");
    let mut subscriber = pair.subscribe("news");
    // The site has published nothing before the crash, and has delivered everything before the stop.
    for crashes in [true, false] {
        if crashes {
            pair.paris.kill();
        } else {
            pair.paris.stop();
        }

        pair.restart_paris();
        pair.paris
            .client()
            .until("PUBSUB NUMSUB news", |reply| reply.ends_with(":1]"));
        pair.paris.client().call("PUBLISH news next");
        assert!(subscriber.reply().contains("next"));
    }
}

#[test]
fn a_clean_stop_delivers_its_messages_and_disconnects_nobody() {
    let mut pair = Pair::start("");
    let mut subscriber = pair.subscribe("news");

    pair.limit_bandwidth(2_000_000);
    pair.paris
        .client()
        .pipeline(&vec![format!("PUBLISH news {}", "x".repeat(10_000)); 50]);

    assert_eq!(pair.paris.stop(), Some(0));
    super::until_linked(&pair.tokyo, 0);
    assert!((0..50).all(|_| subscriber.reply().starts_with("*[\"message\"")));
    assert_eq!(subscriber.call("PING"), "*[\"pong\" \"\"]");
}

#[test]
#[ignore = "slow: large data"]
fn a_large_value_crosses_a_link_that_keeps_breaking() {
    let pair = Pair::start("--consistency decisions");
    pair.limit_bandwidth(1_000_000);
    let mut paris = pair.paris.client();
    paris.send(&encode_command(&["SET", "large", &"x".repeat(1_500_000)]));
    assert_eq!(paris.reply(), "+OK");

    let has_arrived = || pair.tokyo.client().call("STRLEN large") == ":1500000";
    wait_for("the first chunk", || {
        (pair.tokyo.info("mem_clients_slaves") > 1_000_000).then_some(())
    });
    assert!(!has_arrived());

    wait_for("the value", || {
        pair.cut();
        pair.heal();
        super::until_linked(&pair.paris, 1);
        paris.call("WAIT 1 700");
        has_arrived().then_some(())
    });
}
