//! Client management: pausing, unblocking, limiting and killing connections.

use quipu_testkit::Site;

#[test]
fn a_pause_delays_writes_until_it_ends() {
    let site = Site::start("paris", "");
    let mut admin = site.client();
    let mut worker = site.client();
    worker.expect(&[("MULTI", "+OK"), ("SET k v", "+QUEUED")]);
    admin.expect(&[("CLIENT PAUSE 1000000 WRITE", "+OK")]);
    worker.send(b"EXEC\r\nGET k\r\n");
    admin.until("INFO clients", |info| info.contains("blocked_clients:1"));
    admin.expect(&[
        ("GET k", "$-1"),
        ("CLIENT PAUSE 1 ALL", "+OK"),
        ("CLIENT UNPAUSE", "+OK"),
    ]);
    assert_eq!([worker.reply(), worker.reply()], ["*[+OK]", "\"v\""]);
    admin.expect(&[("CLIENT PAUSE 50", "+OK"), ("GET k", "\"v\"")]);
}

#[test]
fn a_client_in_wait_can_be_unblocked() {
    let site = Site::start("paris", "");
    let mut admin = site.client();
    let mut worker = site.client();
    let id = worker.call("CLIENT ID").replace(':', "");
    let release = format!("CLIENT UNBLOCK {id}");
    admin.expect(&[(&release, ":0")]);

    for (reason, reply) in [
        ("", ":0"),
        (" ERROR", "-UNBLOCKED client unblocked via CLIENT UNBLOCK"),
    ] {
        worker.send(b"WAIT 1 0\r\n");
        admin.until(&format!("CLIENT LIST ID {id}"), |list| {
            list.contains(" flags=b ")
        });
        admin.expect(&[
            (&format!("{release}{reason}"), ":1"),
            (&format!("{release}{reason}"), ":0"),
        ]);
        assert_eq!(worker.reply(), reply);
    }

    worker.expect(&[("WAIT 1 1", ":0")]);
}

#[test]
fn a_client_without_permission_gets_no_error_about_the_state_of_the_server() {
    const DENIED: &str = "-NOPERM this user has no permissions to run the 'set' command";
    let site = Site::start("paris", "");
    let mut admin = site.client();
    let mut endless = site.client();
    endless.expect(&[("PING", "+PONG")]);
    admin.expect(&[
        ("ACL SETUSER ann on >secret ~* +get", "+OK"),
        ("CONFIG SET lua-time-limit 1 requirepass secret", "+OK"),
    ]);
    let mut anonymous = site.client();
    let mut ann = site.client();
    ann.expect(&[("AUTH ann secret", "+OK")]);

    endless.send(b"EVAL \"while true do end\" 0\r\n");
    admin.until("GET n", |reply| reply.contains("BUSY"));
    anonymous.expect(&[("SET n 1", "-NOAUTH Authentication required.")]);
    ann.expect(&[("SET n 1", DENIED)]);
    admin.expect(&[("SCRIPT KILL", "+OK")]);
    assert!(endless.reply().contains("killed by user"));

    admin.expect(&[("CONFIG SET maxmemory 1", "+OK")]);
    admin.until("SET n 1", |reply| reply.starts_with("-OOM"));
    ann.expect(&[("SET n 1", DENIED)]);
}

#[test]
fn a_busy_error_aborts_the_transaction() {
    const BUSY: &str =
        "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.";
    let site = Site::start("paris", "");
    let mut admin = site.client();
    let mut worker = site.client();
    let mut late = site.client();
    admin.expect(&[("CONFIG SET lua-time-limit 1", "+OK")]);
    for client in [&mut worker, &mut late] {
        client.expect(&[("MULTI", "+OK"), ("INCR n", "+QUEUED")]);
    }

    let mut endless = site.client();
    endless.send(b"EVAL \"while true do end\" 0\r\n");
    admin.until("GET n", |reply| reply.contains("BUSY"));

    worker.expect(&[("INCR n", &format!("-{BUSY}"))]);
    late.expect(&[(
        "EXEC",
        &format!("-EXECABORT Transaction discarded because of: {BUSY}"),
    )]);

    admin.expect(&[("SCRIPT KILL", "+OK")]);
    assert!(endless.reply().contains("killed by user"));
    worker.expect(&[(
        "EXEC",
        "-EXECABORT Transaction discarded because of previous errors.",
    )]);
    admin.expect(&[("GET n", "$-1")]);
}

#[test]
fn connections_per_address_and_commands_per_second_are_limited() {
    let site = Site::start(
        "paris",
        "--maxclients-per-address 2 --maxcommands-per-second 100",
    );
    let mut clients = [site.client(), site.client()];
    assert_eq!(
        clients.each_mut().map(|client| client.call("PING")),
        ["+PONG", "+PONG"]
    );
    assert_eq!(
        site.client().read_until_closed(),
        "-ERR max number of clients from this address reached\\r\\n"
    );

    let [client, _] = &mut clients;
    // These commands run in less than two seconds, so they exceed the rate limit.
    let replies = client.pipeline(&vec!["PING".to_owned(); 300]);
    let refused = "-ERR too many commands: at most 100 in a second are allowed for one client";
    assert!(replies.iter().any(|reply| reply == refused), "{replies:?}");

    client.until("PING", |reply| reply == "+PONG");
    client.until("CONFIG SET maxcommands-per-second 0", |reply| {
        reply == "+OK"
    });
}

#[test]
fn a_delayed_command_counts_once() {
    // Each command has a connection of its own, so none exceeds the limit.
    let site = Site::start("paris", "--maxcommands-per-second 1");
    let before = site.info("total_commands_processed");
    site.client().expect(&[("CLIENT PAUSE 200 WRITE", "+OK")]);
    site.client().expect(&[("SET k v", "+OK")]);
    assert_eq!(site.info("total_commands_processed"), before + 3);
}

#[test]
#[ignore = "slow: waits in real time"]
fn an_idle_client_is_disconnected_unless_it_is_blocked_or_subscribed() {
    let site = Site::start("paris", "");
    let mut blocked = site.client();
    let mut subscriber = site.client();
    let mut idle = site.client();
    blocked.send(b"BLPOP jobs 0\r\n");
    subscriber.call("SUBSCRIBE news");
    site.client()
        .until("INFO clients", |info| info.contains("blocked_clients:1"));

    idle.expect(&[("CONFIG SET timeout 1", "+OK")]);
    assert_eq!(idle.read_until_closed(), "");
    site.client().expect(&[
        ("CONFIG SET timeout 0", "+OK"),
        ("PUBLISH news x", ":1"),
        ("RPUSH jobs a", ":1"),
    ]);
    assert_eq!(blocked.reply(), "*[\"jobs\" \"a\"]");
}

#[test]
fn no_touch_leaves_the_frequency_of_keys_unchanged() {
    let site = Site::start("paris", "--maxmemory-policy allkeys-lfu");
    let mut client = site.client();
    client.expect(&[
        ("CONFIG SET lfu-log-factor 0 lfu-decay-time 0", "+OK"),
        ("SET k v", "+OK"),
    ]);

    let mut frequency_after = |commands: &[&str]| {
        for command in commands {
            assert!(!client.call(command).starts_with('-'));
        }
        client.call("OBJECT FREQ k")[1..].parse::<u32>().unwrap()
    };

    let first = frequency_after(&[]);
    assert_eq!(
        frequency_after(&["CLIENT NO-TOUCH ON", "GET k", "GET k"]),
        first
    );
    assert_eq!(frequency_after(&["TOUCH k"]), first + 1);
    assert_eq!(
        frequency_after(&["CLIENT NO-TOUCH OFF", "GET k"]),
        first + 2
    );
}

#[test]
fn a_huge_lfu_log_factor_stops_the_growth_of_frequencies() {
    let site = Site::start("paris", "--maxmemory-policy allkeys-lfu");
    site.client().expect(&[
        ("CONFIG SET lfu-log-factor 0 lfu-decay-time 0", "+OK"),
        ("SET k v", "+OK"),
        ("GET k", "\"v\""),
        ("GET k", "\"v\""),
        ("GET k", "\"v\""),
        ("OBJECT FREQ k", ":8"),
        // At this frequency, the odds are 1 in 3 * 1431655765 + 1, which is 2^32.
        ("CONFIG SET lfu-log-factor 1431655765", "+OK"),
        ("GET k", "\"v\""),
        ("OBJECT FREQ k", ":8"),
    ]);
}

#[test]
#[ignore = "slow: waits in real time"]
fn replies_keep_their_order_around_a_long_script() {
    let site = Site::start("paris", "--fsync always");
    let long = "EVAL \"for i = 1, 3000000 do end return 2\" 0";
    let replies = site
        .client()
        .pipeline(&["INCR n", long, "ECHO 3"].map(str::to_owned));
    assert_eq!(replies, [":1", ":2", "\"3\""]);
}

#[test]
fn only_old_clients_are_killed_by_age() {
    let site = Site::start("paris", "");
    let mut admin = site.client();
    let mut old = site.client();
    admin.expect(&[(
        "CLIENT KILL MAXAGE 0",
        "-ERR maxage should be greater than 0",
    )]);

    old.until("CLIENT INFO", |info| !info.contains(" age=0 "));
    admin.expect(&[
        ("CLIENT KILL MAXAGE 1000", ":0"),
        ("CLIENT KILL MAXAGE 1", ":1"),
    ]);
    assert_eq!(old.read_until_closed(), "");
}

#[test]
fn watched_and_awaited_keys_are_counted() {
    let site = Site::start("paris", "");
    let mut watcher = site.client();
    let mut worker = site.client();
    worker.send(b"BLPOP b c d 0\r\n");
    watcher.until("INFO clients", |info| {
        info.contains("total_blocking_keys:3")
    });

    watcher.expect(&[("WATCH a b", "+OK")]);
    assert!(watcher.call("CLIENT INFO").contains(" watch=2 "));
    assert_eq!(
        ["watching_clients", "total_watched_keys"].map(|name| site.info(name)),
        [1, 2]
    );

    watcher.expect(&[("MULTI", "+OK"), ("EXEC", "*[]")]);
    assert_eq!(
        ["watching_clients", "total_watched_keys"].map(|name| site.info(name)),
        [0, 0]
    );
}

#[test]
fn the_log_shows_who_has_flushed() {
    let site = Site::start("paris", "");
    let mut client = site.client();
    client.expect(&[
        ("FLUSHALL", "+OK"),
        ("MULTI", "+OK"),
        ("FLUSHDB", "+QUEUED"),
    ]);
    site.until_reported("has sent FLUSHALL");
    assert!(!site.log().contains("FLUSHDB"));

    client.expect(&[("EXEC", "*[+OK]")]);
    site.until_reported("has sent FLUSHDB");
}
