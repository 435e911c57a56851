//! Limits on the memory that clients can make the server use: output buffers, input buffers and transactions.

use quipu_testkit::{Client, Site, connect, wait_for};

/// Starts a site with a string `big` of one megabyte, and connects to it.
fn site_with_a_large_value(options: &str) -> (Site, Client) {
    let site = Site::start("paris", options);
    let mut client = site.client();
    client.expect(&[("SETRANGE big 1048575 x", ":1048576")]);
    (site, client)
}

/// Returns an inline `MGET` whose reply has this many megabytes.
fn mget(megabytes: usize) -> String {
    format!("MGET{}\r\n", " big".repeat(megabytes))
}

/// Returns the peak of the server's resident memory, in megabytes.
#[cfg(target_os = "linux")]
pub(crate) fn peak_memory_mb(site: &Site) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", site.process.id())).unwrap();
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:"))
        .unwrap();
    line.trim_end_matches("kB").trim().parse::<u64>().unwrap() >> 10
}

#[test]
#[ignore = "slow: large data"]
fn a_reply_beyond_the_hard_limit_disconnects_only_its_client() {
    let (site, mut other) = site_with_a_large_value("");
    other.expect(&[(
        "CONFIG SET client-output-buffer-limit \"normal 3mb 0 0\"",
        "+OK",
    )]);

    let mut client = site.client();
    client.send(format!("PING\r\n{}SET after 1\r\n", mget(4)).as_bytes());
    assert_eq!(client.read_until_closed(), "+PONG\\r\\n");
    site.until_reported("after `mget`: its output exceeds client-output-buffer-limit");
    assert_eq!(site.info("client_output_buffer_limit_disconnections"), 1);
    assert_eq!(site.metric("quipu_output_limit_disconnections_total"), 1);

    // The limit applies to the buffered output, not to the total output of a connection.
    assert_eq!(other.pipeline(&vec!["GET big".to_owned(); 5]).len(), 5);
    other.expect(&[("EXISTS after", ":0")]);
}

#[test]
fn a_transaction_completes_although_its_reply_is_too_large() {
    let (site, mut client) = site_with_a_large_value("");
    client.expect(&[
        (
            "CONFIG SET client-output-buffer-limit \"normal 3mb 0 0\"",
            "+OK",
        ),
        ("MULTI", "+OK"),
    ]);
    client.expect(&[
        ("INCR n", "+QUEUED"),
        (mget(4).trim(), "+QUEUED"),
        ("INCR n", "+QUEUED"),
    ]);

    client.send(b"EXEC\r\n");
    assert_eq!(client.read_until_closed(), "");
    site.client().expect(&[("GET n", "\"2\"")]);
}

#[cfg(target_os = "linux")]
#[test]
fn maxmemory_limits_a_reply_by_default() {
    let (site, mut client) = site_with_a_large_value("--maxmemory 20mb");
    client.send(mget(5000).as_bytes());
    assert_eq!(client.read_until_closed(), "");
    assert!(peak_memory_mb(&site) < 250, "{} MB", peak_memory_mb(&site));
}

#[test]
#[ignore = "slow: waits in real time"]
fn output_may_exceed_the_soft_limit_only_for_a_while() {
    let (site, mut client) = site_with_a_large_value("");
    client.expect(&[(
        "CONFIG SET client-output-buffer-limit \"normal 0 1mb 0\"",
        "+OK",
    )]);
    client.send(mget(30).as_bytes());
    site.until_reported("its output exceeds client-output-buffer-limit");
}

#[test]
fn the_largest_clients_are_evicted_when_all_exceed_their_budget() {
    let (site, mut small) = site_with_a_large_value("");
    small.expect(&[("CONFIG SET maxmemory-clients 45mb", "+OK")]);
    let [mut protected, mut larger, mut smaller] = [(); 3].map(|()| site.client());
    protected.expect(&[("CLIENT NO-EVICT ON", "+OK")]);

    for (client, megabytes) in [(&mut protected, 50), (&mut larger, 30), (&mut smaller, 20)] {
        client.send(mget(megabytes).as_bytes());
    }

    site.until_reported("all clients exceed maxmemory-clients");
    // Replies of 20, 30 and 50 MB have sizes in bytes that begin with 209, 314 and 524.
    let list = small.call("CLIENT LIST");
    assert!(
        list.contains("omem=209") && !list.contains("omem=314"),
        "{list}"
    );
    small.until("CLIENT LIST", |list| list.contains("omem=524"));
    assert_eq!(site.info("evicted_clients"), 1);
}

#[test]
fn input_transactions_and_subscriptions_count_against_the_budget() {
    let site = Site::start("paris", "");
    site.client()
        .expect(&[("CONFIG SET maxmemory-clients 1mb", "+OK")]);

    let name = "x".repeat(60_000);
    let each = |command: &str| {
        (0..20)
            .map(|n| format!("{command} {n}{name}\r\n"))
            .collect::<Vec<_>>()
            .concat()
    };
    let unfinished = format!("*2\r\n$4\r\nECHO\r\n$9000000\r\n{}", name.repeat(20));

    for (count, input) in (1..).zip([
        unfinished,
        format!("MULTI\r\n{}", each("GET")),
        each("WATCH"),
        each("SUBSCRIBE"),
    ]) {
        let mut stream = connect(site.port);
        // The server may close the connection before it has everything.
        let _ = std::io::Write::write_all(&mut stream, input.as_bytes());
        wait_for(&input[..9], || {
            (site.info("evicted_clients") == count).then_some(())
        });
    }
}

#[test]
fn a_slow_reader_causes_no_eviction_of_keys() {
    let (site, mut client) =
        site_with_a_large_value("--maxmemory 20mb --maxmemory-policy allkeys-lru");
    client.send(mget(40).as_bytes());
    wait_for("the reply", || {
        (site.info("mem_not_counted_for_evict") >= 40 << 20).then_some(())
    });
    site.client()
        .expect(&[("SET k v", "+OK"), ("DBSIZE", ":2")]);
}

#[test]
fn a_smaller_maximum_argument_is_enforced() {
    let site = Site::start("paris", "");
    let mut client = site.client();
    client.expect(&[("CONFIG SET proto-max-bulk-len 1mb", "+OK")]);
    client.send(
        format!(
            "*2\r\n$4\r\nECHO\r\n$1048577\r\n{}\r\n",
            "x".repeat(1_048_577)
        )
        .as_bytes(),
    );
    assert_eq!(
        client.read_until_closed(),
        "-ERR Protocol error: invalid bulk length\\r\\n"
    );
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow: large data"]
fn short_commands_with_large_changes_wait_for_the_disk() {
    let copies = "COPY big copy REPLACE\r\n".repeat(150);
    for input in [
        copies.clone(),
        format!("CLIENT REPLY OFF\r\n{copies}CLIENT REPLY ON\r\n"),
    ] {
        let (site, mut client) = site_with_a_large_value("--maxmemory 20mb");

        client.send(format!("{input}ECHO end\r\n").as_bytes());
        while client.reply() != "\"end\"" {}
        assert!(site.info("master_repl_offset") > 150 << 20);
        assert!(
            peak_memory_mb(&site) < 200,
            "{} MB after {}",
            peak_memory_mb(&site),
            &input[..16]
        );
    }
}

/// Their changes stay in memory until they end, and are copied once when the frame is sealed.
#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow: large data"]
fn the_changes_of_a_transaction_or_script_count_towards_its_memory() {
    let copies = "COPY big copy REPLACE\r\n".repeat(600);
    let script = "for i = 1, 600 do redis.call('COPY', 'big', 'copy', 'REPLACE') end";
    for (input, error) in [
        (format!("MULTI\r\n{copies}EXEC\r\n"), "-OOM"),
        (format!("EVAL \"{script}\" 0\r\n"), "writes too much"),
    ] {
        let (site, mut client) = site_with_a_large_value("--maxmemory 20mb");
        client.send(input.as_bytes());
        while !client.reply().contains(error) {}
        let peak = peak_memory_mb(&site);
        assert!(peak < 450, "{peak} MB before {error}");
    }
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow: large data"]
fn evicted_clients_free_their_memory_before_others_run() {
    let (site, mut client) = site_with_a_large_value("");
    client.expect(&[
        ("CONFIG SET maxmemory-clients 50mb", "+OK"),
        ("CLIENT PAUSE 300", "+OK"),
    ]);

    let mut readers: Vec<Client> = (0..40).map(|_| site.client()).collect();
    for reader in &mut readers {
        reader.send(mget(20).as_bytes());
    }
    wait_for("evictions", || {
        (site.info("evicted_clients") >= 38).then_some(())
    });
    assert!(peak_memory_mb(&site) < 500, "{} MB", peak_memory_mb(&site));
}

#[test]
#[ignore = "slow: large data"]
fn a_transaction_cannot_exceed_maxmemory_by_far() {
    for is_forwarded in [false, true] {
        let paris = Site::start("paris", "--maxmemory 20mb");
        let tokyo = is_forwarded.then(|| Site::join("tokyo", &paris));
        let mut client = tokyo.as_ref().unwrap_or(&paris).client();
        client.until("LPOP none", |reply| reply == "$-1");

        // The pop sends the transaction to the home. On a busy machine its reply can be a timeout, so the keys are
        // checked.
        let writes: Vec<_> = (0..8)
            .map(|key| format!("SETRANGE {key} 50000000 x\r\n"))
            .collect();
        client.send(format!("MULTI\r\nLPOP none\r\n{}EXEC\r\n", writes.concat()).as_bytes());

        let mut reader = paris.client();
        reader.until("EXISTS 0", |reply| reply == ":1");
        reader.expect(&[("EXISTS 7", ":0")]);
    }
}

#[test]
#[ignore = "slow: large data"]
fn names_and_tracked_keys_take_little_memory() {
    let site = Site::start("paris", "--maxmemory 8mb");
    let mut client = site.client();
    let long = "x".repeat(60_000);
    client.expect(&[(
        &format!("CLIENT SETNAME {long}"),
        "-ERR Client names cannot be longer than 4096 bytes.",
    )]);

    assert!(
        client
            .call(&format!("AUTH {long} wrong"))
            .starts_with("-WRONGPASS")
    );
    assert!(client.call("ACL LOG").len() < 6000);

    client.expect(&[("CLIENT TRACKING ON", "+OK")]);
    client.pipeline(
        &(0..100)
            .map(|key| format!("GET {key}{long}"))
            .collect::<Vec<_>>(),
    );
    assert_eq!(site.info("tracking_total_keys"), 17);

    let mut broadcast_client = site.client();
    broadcast_client.expect(&[(&format!("CLIENT TRACKING ON BCAST PREFIX {long}"), "+OK")]);
    assert!(site.info("mem_clients_normal") > 60_000);
}
