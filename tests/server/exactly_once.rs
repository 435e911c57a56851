//! Exactly-once counting with `QUIPU.ONCE`, `QUIPU.INCRBY … ID` and `QUIPU.FROM`, although clients retry and sites are killed.

use std::sync::atomic::{AtomicBool, Ordering};

use quipu_testkit::{Client, Proxy, Signal, Site, wait_for};

use crate::{run_quipu_at, run_then_stop};

/// Starts two sites with merging keys, whose link the proxies can cut.
fn start_proxied_sites() -> ([Site; 2], [Proxy; 2]) {
    let proxies = [Proxy::start(), Proxy::start()];
    let options = proxies
        .each_ref()
        .map(|proxy| format!("--announce 127.0.0.1:{}", proxy.port));
    let paris = Site::start("paris", &format!("{} --consistency decisions", options[0]));
    proxies[0].set_target(paris.port);
    let tokyo = Site::start(
        "tokyo",
        &format!("{} --peer 127.0.0.1:{}", options[1], proxies[0].port),
    );
    proxies[1].set_target(tokyo.port);
    tokyo.until_member();
    ([paris, tokyo], proxies)
}

#[test]
fn a_client_repeats_an_increment_at_another_site_during_a_partition() {
    let ([paris, tokyo], proxies) = start_proxied_sites();
    let mut clients = [paris.client(), tokyo.client()];
    clients[0].expect(&[
        ("QUIPU.INCRBY likes 5 ID a", ":5"),
        ("QUIPU.INCRBY likes 5 ID a", ":5"),
    ]);
    clients[1].until("GET likes", |reply| reply == "\"5\"");

    proxies.iter().for_each(Proxy::cut);
    clients[0].expect(&[("QUIPU.INCRBY likes 2 ID b", ":7"), ("INCR likes", ":8")]);
    clients[1].expect(&[
        ("QUIPU.INCRBY likes 2 ID b", ":7"),
        ("QUIPU.INCRBY likes 5 ID a", ":7"),
    ]);

    proxies.iter().for_each(Proxy::heal);
    for client in &mut clients {
        client.until("GET likes", |reply| reply == "\"8\"");
    }
}

#[test]
fn the_memory_of_ids_is_reported_with_the_site_for_which_they_wait() {
    let ([paris, mut tokyo], _proxies) = start_proxied_sites();
    let mut client = paris.client();
    client.until("QUIPU.MEMBERS", |reply| reply.contains("linked"));
    client.expect(&[("QUIPU.INCRBY likes 5 ID a", ":5")]);
    assert_eq!(paris.info("used_memory_ids"), 32);
    assert_eq!(paris.metric("quipu_ids_bytes"), 32);

    tokyo.kill();
    client.until("INFO memory", |info| info.contains("ids_kept_for:tokyo"));
    client.until("QUIPU.FORGET tokyo", |reply| reply == ":1");
    assert_eq!(paris.metric("quipu_ids_kept_for_sites"), 1);
    assert!(run_quipu_at(&paris, "doctor").1.contains("QUIPU.EXPEL"));
}

/// Sends commands as a transaction, and returns the reply to `EXEC`.
fn transact(client: &mut Client, lines: &str) -> String {
    client.call("MULTI");
    for line in lines.split("; ") {
        client.call(line);
    }
    client.call("EXEC")
}

/// Repeats a transaction until its home has answered.
fn decide(client: &mut Client, lines: &str) -> String {
    wait_for("the home", || {
        Some(transact(client, lines)).filter(|reply| reply.starts_with('*'))
    })
}

#[test]
fn a_transaction_counts_once_across_a_partition_and_is_flushed_once() {
    const USE: &str = "QUIPU.ONCE ids a; HINCRBYFLOAT usage ann 0.25; ZINCRBY top 1 ann; PING";
    const FLUSH: &str = "QUIPU.ONCE ids b; HGETALL usage; DEL usage";
    let ([paris, tokyo], proxies) = start_proxied_sites();
    let mut clients = [paris.client(), tokyo.client()];
    decide(&mut clients[1], "QUIPU.ONCE ids joined DECIDE");

    proxies.iter().for_each(Proxy::cut);
    for client in &mut clients {
        assert_eq!(transact(client, USE), r#"*[:1 "0.25" "1" +PONG]"#);
        assert_eq!(transact(client, USE), r#"*[:0 "0.25" "1" +PONG]"#);
    }
    proxies.iter().for_each(Proxy::heal);

    let flushed = r#"*["ann" "0.25"] :1]"#;
    assert!(decide(&mut clients[1], FLUSH).ends_with(flushed));
    for client in &mut clients {
        assert_eq!(decide(client, FLUSH), format!("*[:0 {flushed}"));
        client.until("ZSCORE top ann", |reply| reply == "\"1\"");
    }
}

#[test]
fn a_local_transaction_counts_in_a_partition_or_is_refused_at_every_site() {
    const VIEW: &str = "QUIPU.ONCE ids a LOCAL; INCR views; ZADD history 5 cats";
    let ([paris, tokyo], proxies) = start_proxied_sites();
    let mut clients = [paris.client(), tokyo.client()];
    clients[0].expect(&[("QUIPU.CONSISTENCY bank: strong", "+OK")]);
    decide(&mut clients[1], "QUIPU.ONCE ids joined DECIDE");

    proxies.iter().for_each(Proxy::cut);
    for client in &mut clients {
        assert!(transact(client, VIEW).starts_with('*'));
        for (line, reason) in [("LPUSH list e", "LPUSH"), ("INCR bank:ann", "a strong key")] {
            let reply = transact(
                client,
                &format!("QUIPU.ONCE ids b LOCAL; INCR views; {line}"),
            );
            assert!(
                reply.starts_with("-ERR") && reply.contains(reason),
                "{reply}"
            );
        }
        client.call("WATCH views");
        assert!(transact(client, "QUIPU.ONCE ids b LOCAL; INCR views").contains("WATCH"));
    }

    proxies.iter().for_each(Proxy::heal);
    decide(&mut clients[1], "QUIPU.ONCE ids healed DECIDE");
    for client in &mut clients {
        client.until("GET views", |reply| reply == "\"1\"");
    }
}

#[test]
fn a_transaction_with_an_invalid_id_runs_nothing() {
    let site = Site::start("paris", "");
    let mut client = site.client();
    assert_eq!(
        decide(&mut client, "QUIPU.ONCE ids a; RPUSH l e"),
        "*[:1 :1]"
    );

    for (lines, error) in [
        ("QUIPU.ONCE ids a; INCR n", "-ERR this id belongs to"),
        ("QUIPU.ONCE ids a DECIDE; INCR n", "-ERR this id belongs to"),
        (
            "QUIPU.ONCE ids b EX 5; INCR n",
            "-ERR QUIPU.ONCE is called with",
        ),
        (
            "QUIPU.ONCE ids b DECIDE EX 0; INCR n",
            "-ERR invalid expire time",
        ),
        ("INCR n; QUIPU.ONCE ids b", "-EXECABORT"),
        ("QUIPU.ONCE ids b; QUIPU.ONCE ids c; INCR n", "-EXECABORT"),
    ] {
        let reply = transact(&mut client, lines);
        assert!(reply.starts_with(error), "{lines}: {reply}");
    }
    assert!(
        client
            .call("QUIPU.ONCE ids b")
            .starts_with("-ERR QUIPU.ONCE must be")
    );
    client.expect(&[("INCR n", ":1")]);
}

#[test]
fn a_transaction_that_must_run_once_needs_the_home_even_for_local_keys() {
    let ([paris, tokyo], proxies) = start_proxied_sites();
    let mut clients = [paris.client(), tokyo.client()];
    clients[1].expect(&[("QUIPU.CONSISTENCY v: LOCAL", "+OK")]);

    proxies.iter().for_each(Proxy::cut);
    for lines in [
        "QUIPU.FROM v:log 1; INCR v:n",
        "QUIPU.ONCE v:ids a; RPUSH v:l e",
    ] {
        let reply = transact(&mut clients[1], lines);
        assert!(
            reply.starts_with("-LOADING") || reply.starts_with("-TIMEOUT"),
            "{reply}"
        );
    }
}

#[test]
fn a_log_can_begin_at_offset_0() {
    Site::start("paris", "").client().expect(&[
        ("QUIPU.FROM a 0", "+OK"),
        ("QUIPU.FROM a 0", "$-1"),
        ("QUIPU.FROM a 5 AFTER -1", "$-1"),
        ("QUIPU.FROM a 5 AFTER 0", "+OK"),
        ("QUIPU.FROM b 0 AFTER -1", "+OK"),
        ("QUIPU.FROM c 5 AFTER 0", "+OK"),
    ]);
}

#[test]
fn an_id_counts_again_after_it_expires() {
    let site = Site::start("paris", "--remember-ids 1");
    let mut client = site.client();
    client.expect(&[
        ("QUIPU.INCRBY k 1 ID x", ":1"),
        ("QUIPU.INCRBY k 1 ID x", ":1"),
    ]);
    client.until("QUIPU.INCRBY k 1 ID x", |reply| reply == ":2");
    client.expect(&[
        ("CONFIG SET remember-ids 86400", "+OK"),
        ("CONFIG GET remember-ids", "*[\"remember-ids\" \"86400\"]"),
    ]);
}

#[test]
fn a_malformed_call_gets_an_error_with_the_usage() {
    let site = Site::start("paris", "");
    let incrby_usage = "-ERR QUIPU.INCRBY is called with key n ID id";
    let window_usage = "-ERR QUIPU.WINDOW is called with ADD key n [AT ms] [LAST seconds] or COUNT key [AT ms] [LAST seconds]";
    site.client().expect(&[
        ("QUIPU.INCRBY likes 1 xyz", incrby_usage),
        ("QUIPU.INCRBY likes 1 NR xyz", incrby_usage),
        ("QUIPU.FROM log 30 BEFORE 40", "-ERR QUIPU.FROM is called with source [position [AFTER previous]]"),
        ("QUIPU.HOME ids:", "-ERR QUIPU.HOME is called with [prefix site|NONE|REMOVE [FORCE|FIXED] or prefix AUTO [site]]"),
        ("QUIPU.READ-AFTER 00", "-ERR QUIPU.READ-AFTER is called with token milliseconds [key]"),
        ("QUIPU.WINDOW ADD views", window_usage),
        ("QUIPU.WINDOW COUNT", window_usage),
        ("QUIPU.WINDOW ADD views 1 AT", window_usage),
        (
            "QUIPU.WINDOW HELP",
            "*[+QUIPU.WINDOW <subcommand> [<arg> ...]. Subcommands are: +ADD key n [AT ms] [LAST seconds] +COUNT key [AT ms] [LAST seconds]]",
        ),
        ("GET", "-ERR wrong number of arguments for 'get' command"),
    ]);
}

#[test]
fn a_batch_is_counted_once_or_not_at_all() {
    let site = Site::start("paris", "");
    let mut client = site.client();
    let mut batch = |from: &str| {
        client.call("MULTI");
        client.call(from);
        client.call("INCR views");
        client.call("EXEC")
    };

    assert_eq!(batch("QUIPU.FROM log 10"), "*[+OK :1]");
    assert_eq!(batch("QUIPU.FROM log 10"), "*-1");
    assert_eq!(batch("QUIPU.FROM log 30 AFTER 20"), "*-1");
    assert_eq!(batch("QUIPU.FROM log 30 AFTER 10"), "*[+OK :2]");
    assert!(batch("QUIPU.FROM log ten").starts_with("-ERR a position is a number"));
    assert_eq!(batch("QUIPU.FROM log"), "*[\"30\" :3]");

    client.expect(&[
        ("GET views", "\"3\""),
        ("QUIPU.FROM log", "\"30\""),
        ("QUIPU.FROM other", "$-1"),
        ("MULTI", "+OK"),
        ("INCR views", "+QUEUED"),
        (
            "QUIPU.FROM log 40",
            "-ERR QUIPU.FROM must be the first command of its transaction",
        ),
        (
            "EXEC",
            "-EXECABORT Transaction discarded because of previous errors.",
        ),
    ]);
}

/// Counts the next batch of an imaginary log with `last` events. The transaction aborts if another consumer has counted
/// them first. Returns false once all events are counted.
fn consume_batch(client: &mut Client, last: u64, max_batch: u64) -> std::io::Result<bool> {
    let position = client.try_call("QUIPU.FROM log")?;
    if position.starts_with('-') {
        // The home is unreachable, so the caller must retry.
        return Ok(true);
    }

    let position = position.trim_matches('"').parse().unwrap_or(0);
    let next = last.min(position + max_batch);
    if next == position {
        return Ok(false);
    }

    for line in [
        "MULTI",
        &format!("QUIPU.FROM log {next} AFTER {position}"),
        &format!("INCRBY views {}", next - position),
        &format!("HINCRBY hours 14 {}", next - position),
        &format!("RPUSH batches {next}"),
        "EXEC",
    ] {
        client.try_call(line)?;
    }
    Ok(true)
}

/// Waits until a site has counted at least `min` events, and returns its count.
fn until_counted(site: &Site, min: u64) -> u64 {
    let mut client = site.client();
    wait_for(&format!("{min} events at {}", site.name), || {
        let counted: u64 = client.call("GET views").trim_matches('"').parse().ok()?;
        (counted >= min).then_some(counted)
    })
}

#[test]
#[ignore = "slow: sustained load"]
fn consumers_at_two_sites_count_a_log_exactly_while_sites_are_killed() {
    const LAST: u64 = 20_000;
    let ([mut paris, mut tokyo], proxies) = start_proxied_sites();
    for round in 0..6 {
        // Until the home has caught up with the other site, a partition could stop all consumers.
        tokyo
            .client()
            .until("QUIPU.FROM log", |reply| !reply.starts_with('-'));

        let is_over = &AtomicBool::new(false);
        std::thread::scope(|scope| {
            for (max_batch, site) in [(7, &paris), (11, &tokyo), (13, &paris)] {
                let mut client = site.client();
                // A consumer exits when its site is killed, or when the test has failed.
                scope.spawn(move || {
                    while !is_over.load(Ordering::Relaxed)
                        && consume_batch(&mut client, LAST, max_batch).unwrap_or(false)
                    {
                    }
                });
            }

            run_then_stop(is_over, || {
                until_counted(&tokyo, LAST.min(500 * (round + 1)));

                // The home counts batches that tokyo does not learn of during the partition.
                proxies.iter().for_each(Proxy::cut);
                let at_cut = until_counted(&paris, 1);
                until_counted(&paris, LAST.min(at_cut + 200));
                proxies.iter().for_each(Proxy::heal);

                for site in [&paris, &tokyo] {
                    site.process.signal(Signal::KILL);
                }
            });
        });

        for (site, proxy) in [&mut paris, &mut tokyo].into_iter().zip(&proxies) {
            site.process.until_exited();
            site.restart();
            proxy.set_target(site.port);
        }
    }

    let mut client = tokyo.client();
    while consume_batch(&mut client, LAST, 1000).unwrap() {}
    for site in [&paris, &tokyo] {
        let mut client = site.client();
        client.until("GET views", |reply| reply == format!("\"{LAST}\""));
        client.until("HGET hours 14", |reply| reply == format!("\"{LAST}\""));
    }
}
