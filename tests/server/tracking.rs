//! Client-side caching (`CLIENT TRACKING`): invalidations for local, replicated and forwarded writes.

use quipu_testkit::{Client, Proxy, Site, free_port, wait_for};

use crate::failover::Voters;

/// Returns the messages that a client receives before the reply to `PING`.
fn pending_messages(client: &mut Client) -> Vec<String> {
    client.send(b"PING\r\n");
    std::iter::from_fn(|| Some(client.reply()).filter(|reply| reply != "+PONG")).collect()
}

/// Returns a RESP3 client with tracking turned on.
fn tracking_client(site: &Site, options: &str) -> Client {
    let mut client = site.client();
    client.call("HELLO 3");
    client.expect(&[(&format!("CLIENT TRACKING ON {options}"), "+OK")]);
    client
}

#[test]
fn readers_are_notified_once_of_every_kind_of_change() {
    let site = Site::start("paris", "");
    let mut reader = tracking_client(&site, "");
    let mut writer = site.client();

    let changes = [
        "SET k v",
        "SADD set a",
        "EVAL \"return redis.call('SET', 'k', 'w')\" 0",
        "DEL k",
        "INCR k",
        "INCR k",
        "RENAME k k2",
    ];
    for line in changes {
        reader.call("MGET k none");
        reader.call("SMEMBERS set");
        writer.call(line);
        writer.call(line);
        let key = if line.starts_with("SADD") { "set" } else { "k" };
        assert_eq!(
            pending_messages(&mut reader),
            [format!(">[\"invalidate\" *[\"{key}\"]]")],
            "{line}"
        );
    }

    for line in ["FLUSHALL", "FLUSHDB", "SWAPDB 0 1"] {
        writer.call(line);
        assert_eq!(
            pending_messages(&mut reader),
            [">[\"invalidate\" _]"],
            "{line}"
        );
    }

    reader.expect(&[
        ("MULTI", "+OK"),
        ("SET k v PX 20", "+QUEUED"),
        ("GET k", "+QUEUED"),
    ]);
    reader.expect(&[("EXEC", "*[+OK \"v\"]")]);
    assert_eq!(reader.reply(), ">[\"invalidate\" *[\"k\"]]");

    reader.expect(&[
        ("GET k", "_"),
        ("MULTI", "+OK"),
        ("GET k", "+QUEUED"),
        ("SET k w", "+QUEUED"),
    ]);
    reader.expect(&[("EXEC", "*[_ +OK]")]);
    assert_eq!(
        pending_messages(&mut reader),
        [">[\"invalidate\" *[\"k\"]]"]
    );

    let script = "EVAL \"redis.call('SET', 'k', 'two') return redis.call('GET', 'k')\" 0";
    reader.expect(&[
        ("SELECT 2", "+OK"),
        (script, "\"two\""),
        ("GET k", "\"two\""),
        ("SELECT 0", "+OK"),
    ]);

    reader.expect(&[("GET k", "\"w\""), ("CLIENT TRACKING OFF", "+OK")]);
    writer.expect(&[("SET k v", "+OK")]);
    assert!(pending_messages(&mut reader).is_empty());
}

#[test]
fn options_choose_the_keys_and_the_receiver() {
    let site = Site::start("paris", "");
    let mut writer = site.client();
    let mut reader = tracking_client(&site, "OPTIN NOLOOP");
    reader.expect(&[
        ("GET a", "_"),
        ("CLIENT CACHING YES", "+OK"),
        ("MGET b c", "*[_ _]"),
        ("SET b 1", "+OK"),
    ]);
    writer.expect(&[("MSET a 1 c 1", "+OK")]);
    assert_eq!(
        pending_messages(&mut reader),
        [">[\"invalidate\" *[\"c\"]]"]
    );

    let mut broadcast_client = tracking_client(&site, "BCAST PREFIX user: PREFIX x");
    writer.expect(&[
        ("MSET user:1 a user:2 b other c", "+OK"),
        ("SELECT 1", "+OK"),
        ("SET x 1", "+OK"),
    ]);

    let mut messages = vec![broadcast_client.reply()];
    while !messages.iter().any(|message| message.contains("\"x\"")) {
        messages.push(broadcast_client.reply());
    }
    assert_eq!(
        messages,
        [
            ">[\"invalidate\" *[\"user:1\" \"user:2\"]]",
            ">[\"invalidate\" *[\"x\"]]"
        ]
    );

    let mut receiver = site.client();
    let id = receiver.call("CLIENT ID").replace(':', "");
    receiver.call("SUBSCRIBE __redis__:invalidate");
    let mut reader = site.client();
    reader.expect(&[
        (&format!("CLIENT TRACKING ON REDIRECT {id}"), "+OK"),
        ("GET k", "$-1"),
    ]);
    reader.expect(&[("CLIENT GETREDIR", &format!(":{id}")), ("SET k v", "+OK")]);
    assert_eq!(
        receiver.reply(),
        "*[\"message\" \"__redis__:invalidate\" *[\"k\"]]"
    );

    reader.call("HELLO 3");
    drop(receiver);
    writer.until("CLIENT LIST", |list| !list.contains(&format!("id={id} ")));
    reader.expect(&[("GET k", "\"v\""), ("SET k w", "+OK")]);
    assert_eq!(
        pending_messages(&mut reader),
        [format!(">[\"tracking-redir-broken\" :{id}]")]
    );
}

#[test]
fn readers_are_notified_of_changes_at_other_sites() {
    let paris = Site::start("paris", "");
    let tokyo = Site::join("tokyo", &paris);
    let mut reader = tracking_client(&tokyo, "");
    let mut broadcast_client = tracking_client(&tokyo, "BCAST");
    reader.expect(&[("GET k", "_"), ("GET n", "_")]);
    paris.client().expect(&[("SET k v", "+OK")]);
    for client in [&mut reader, &mut broadcast_client] {
        assert_eq!(client.reply(), ">[\"invalidate\" *[\"k\"]]");
    }
    reader.expect(&[("GET k", "\"v\"")]);

    paris.client().expect(&[("INCR n", ":1")]);
    assert_eq!(reader.reply(), ">[\"invalidate\" *[\"n\"]]");

    paris.client().expect(&[("FLUSHALL", "+OK")]);
    // Between sites that have only just linked, `FLUSHALL` removes the keys one by one.
    assert!(reader.reply().starts_with(">[\"invalidate\" "));
    reader.expect(&[("GET k", "_")]);
}

/// Starts paris, the home of all keys, and tokyo, which reaches it only through the proxy.
fn strong_sites() -> (Site, Site, Proxy) {
    let proxy = Proxy::start();
    let paris = Site::start(
        "paris",
        &format!("--consistency strong --announce 127.0.0.1:{}", proxy.port),
    );
    proxy.set_target(paris.port);
    let tokyo = Site::start(
        "tokyo",
        &format!(
            "--peer 127.0.0.1:{} --announce 127.0.0.1:{}",
            proxy.port,
            free_port()
        ),
    );
    tokyo.until_member();
    (paris, tokyo, proxy)
}

/// Returns the push message that invalidates `key`.
fn invalidation(key: &str) -> String {
    format!(">[\"invalidate\" *[\"{key}\"]]")
}

/// Takes and renews a lock as rueidis does, and expects only the changes of another client to invalidate it.
fn check_lock_invalidations(site: &Site, other: &Site) {
    let mut holder = tracking_client(site, "OPTOUT NOLOOP");
    let mut waiter = tracking_client(site, "OPTOUT NOLOOP");

    let script = |call: &str| {
        format!("EVAL \"redis.call({call}) return redis.call('GET', KEYS[1])\" 1 lock")
    };

    holder.expect(&[(
        &script("'SET', KEYS[1], 'me', 'NX', 'PX', 600000"),
        "\"me\"",
    )]);
    waiter.expect(&[(&script("'SET', KEYS[1], 'you', 'NX'"), "\"me\"")]);
    holder.expect(&[(&script("'PEXPIRE', KEYS[1], 700000"), "\"me\"")]);
    assert_eq!(waiter.reply(), invalidation("lock"));

    holder.expect(&[
        ("GET n", "_"),
        ("INCR n", ":1"),
        ("PEXPIRE n 600000", ":1"),
        ("INCR n", ":2"),
    ]);
    assert_eq!(pending_messages(&mut holder), [""; 0]);

    other
        .client()
        .expect(&[("DEL lock", ":1"), ("DEL n", ":1")]);
    assert_eq!(
        [holder.reply(), holder.reply()],
        [invalidation("lock"), invalidation("n")]
    );
}

/// Runs scripts that read keys without declaring them, and expects an invalidation for each change of those.
fn check_undeclared_reads(site: &Site, other: &Site) {
    let script = |body: &str| format!("EVAL \"{body}\" 1 declared");
    let get = |key: &str| script(&format!("return redis.call('GET', '{key}')"));
    let mut reader = tracking_client(site, "OPTIN");
    let mut writer = other.client();
    let caching = ("CLIENT CACHING YES", "+OK");

    writer.expect(&[("MSET alone 1 queued 2 uncached 3", "+OK")]);
    reader.expect(&[
        caching,
        (&get("alone"), "\"1\""),
        (&get("uncached"), "\"3\""),
    ]);
    reader.expect(&[
        caching,
        ("MULTI", "+OK"),
        (&get("queued"), "+QUEUED"),
        ("EXEC", "*[\"2\"]"),
    ]);
    assert_eq!(pending_messages(&mut reader), [""; 0]);
    for key in ["uncached", "alone", "queued"] {
        writer.expect(&[(&format!("DEL {key}"), ":1")]);
    }
    assert_eq!(
        [reader.reply(), reader.reply()],
        [invalidation("alone"), invalidation("queued")]
    );

    // This key changes before the forwarding site knows that it was read.
    let change = script(
        "local old = redis.call('GET', 'early') redis.call('SET', 'early', 'new') return old",
    );
    reader.expect(&[caching, (&change, "_")]);
    assert_eq!(reader.reply(), invalidation("early"));

    let too_many =
        script("for n = 1, 20 do redis.call('GET', string.rep('k', 60000) .. n) end return 1");
    reader.expect(&[caching, (&too_many, ":1")]);
    assert_eq!(reader.reply(), ">[\"invalidate\" _]");
}

#[test]
#[ignore = "slow: waits in real time"]
fn forwarded_scripts_track_the_keys_that_they_do_not_declare() {
    let (paris, tokyo, _proxy) = strong_sites();
    check_undeclared_reads(&tokyo, &paris);

    for (site, other) in [(0, 1), (1, 2)] {
        let voters = Voters::start_with(["--failover --consistency strong", "", ""]);
        let roles = voters.roles();
        check_undeclared_reads(&voters.sites[roles[site]], &voters.sites[roles[other]]);
    }
}

#[test]
fn forwarded_scripts_track_their_keys_and_noloop_skips_forwarded_writes() {
    let (paris, tokyo, _proxy) = strong_sites();
    check_lock_invalidations(&tokyo, &paris);
}

#[test]
#[ignore = "slow: waits in real time"]
fn scripts_track_at_every_voter_and_a_lost_majority_invalidates_all_keys() {
    let mut voters = Voters::start_with(["--failover --consistency strong", "", ""]);
    let [leader, one, other] = voters.roles();
    check_lock_invalidations(&voters.sites[leader], &voters.sites[other]);
    voters.sites[one].client().expect(&[("GET lock", "$-1")]);
    check_lock_invalidations(&voters.sites[one], &voters.sites[other]);

    let mut reader = tracking_client(&voters.sites[one], "");
    reader.expect(&[("GET flag", "_")]);
    voters.sites[other].kill();
    voters.sites[leader].kill();
    assert_eq!(reader.reply(), ">[\"invalidate\" _]");
}

#[test]
fn a_lost_home_invalidates_its_strong_keys() {
    let (_paris, tokyo, proxy) = strong_sites();
    let mut reader = tracking_client(&tokyo, "");
    let mut broadcast_client = tracking_client(&tokyo, "BCAST PREFIX flag");
    reader.expect(&[("GET flag", "_")]);
    proxy.cut();
    assert_eq!(
        [reader.reply(), broadcast_client.reply()],
        [">[\"invalidate\" _]"; 2]
    );
}

#[test]
fn tracked_reads_share_a_round_trip() {
    let (paris, tokyo, proxy) = strong_sites();
    let mut reader = tracking_client(&tokyo, "OPTIN");
    // A round trip for each read would take longer than a test may wait.
    proxy.shape(100, None);

    let read = |key| {
        [
            "CLIENT CACHING YES".to_owned(),
            format!("GET {key}"),
            "GET uncached".to_owned(),
        ]
    };
    let lines: Vec<_> = (0..200).flat_map(read).collect();

    let replies = std::thread::spawn(move || (reader.pipeline(&lines), reader));
    wait_for("the replies", || replies.is_finished().then_some(()));
    let (replies, mut reader) = replies.join().unwrap();
    assert_eq!(replies, ["+OK", "_", "_"].repeat(200));

    paris
        .client()
        .expect(&[("SET uncached 1", "+OK"), ("SET 7 1", "+OK")]);
    assert_eq!(reader.reply(), invalidation("7"));
}

#[test]
fn an_invalidation_never_overtakes_the_reply_that_it_outdates() {
    let (_paris, tokyo, proxy) = strong_sites();
    proxy.shape(20, None);
    let mut reader = tracking_client(&tokyo, "");

    // The change arrives with the result of the read, and `PING` makes the connection write its messages.
    reader.send(b"GET k\r\nSET k 1\r\n");
    let mut seen = Vec::new();
    while !seen.contains(&invalidation("k")) {
        reader.send(b"PING\r\n");
        seen.push(reader.reply());
    }
    assert_eq!(seen[0], "_");
}

#[test]
fn a_blocked_client_gets_messages_and_invalidations() {
    let paris = Site::start("paris", "");
    let tokyo = Site::join("tokyo", &paris);
    tokyo.until_member();

    for site in [&paris, &tokyo] {
        for blocking in ["BLPOP jobs 0", "XREAD BLOCK 0 STREAMS log $"] {
            let (mut worker, mut writer) = (tracking_client(site, ""), site.client());
            worker.call("SUBSCRIBE stop");
            worker.call("GET price");
            assert!(site.info("tracking_total_keys") > 0);
            worker.send(format!("{blocking}\r\n").as_bytes());
            writer.until("INFO clients", |info| info.contains("blocked_clients:1"));

            writer.call("INCR price");
            assert_eq!(worker.reply(), ">[\"invalidate\" *[\"price\"]]");
            writer.call("PUBLISH stop now");
            assert_eq!(worker.reply(), ">[\"message\" \"stop\" \"now\"]");

            drop(worker);
            writer.until("INFO clients", |info| info.contains("blocked_clients:0"));
        }
    }
}
