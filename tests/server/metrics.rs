//! The statistics in `INFO` and in the Prometheus metrics.

use quipu_testkit::Site;

#[test]
fn info_and_metrics_count_what_clients_do() {
    let site = Site::start("paris", "");
    let mut client = site.client();
    client.expect(&[
        ("SET here 1", "+OK"),
        ("GET here", "\"1\""),
        ("MGET here gone", "*[\"1\" $-1]"),
        ("GET gone", "$-1"),
        ("SET short 1 PX 1", "+OK"),
        (
            "SADD here 1",
            "-WRONGTYPE Operation against a key holding the wrong kind of value",
        ),
    ]);
    client.until("INFO stats", |info| {
        info.contains("\\r\\nexpired_keys:1\\r")
    });
    assert!(client.call("NOTHING").starts_with("-ERR unknown command"));
    client.expect(&[(
        "STRLEN",
        "-ERR wrong number of arguments for 'strlen' command",
    )]);

    let info = client.call("INFO all");
    for line in [
        "keyspace_hits:2",
        "keyspace_misses:2",
        "total_error_replies:3",
        "errorstat_ERR:count=2",
        "errorstat_WRONGTYPE:count=1",
        "evicted_keys:0",
        "aof_last_write_status:ok",
    ] {
        assert!(
            info.contains(&format!("\\r\\n{line}\\r")),
            "{line} is not in {info}"
        );
    }
    assert!(
        info.contains("cmdstat_get:calls=2,") && info.contains("cmdstat_sadd:calls=1,"),
        "{info}"
    );
    assert_eq!(info.matches("failed_calls=1").count(), 1, "{info}");
    assert!(
        info.contains("cmdstat_strlen:calls=0,usec=0,usec_per_call=0.00,rejected_calls=1,"),
        "{info}"
    );
    assert!(!client.call("INFO").contains("cmdstat_"));

    client.expect(&[("LATENCY LATEST", "*[]"), ("MODULE LIST", "*[]")]);
    // Commands that can take long are always timed.
    assert!(
        client
            .call("LATENCY HISTOGRAM mget get")
            .contains("\"mget\" *[\"calls\" :1 \"histogram_usec\" *[:")
    );

    let mut scraper = site.client();
    scraper.send(b"GET /metrics HTTP/1.0\r\n\r\n");
    let text = scraper.read_until_closed();
    for line in [
        "quipu_keys_found_total 2",
        "quipu_calls_total{command=\"get\"} 2",
        "quipu_errors_total 3",
    ] {
        assert!(
            text.contains(&format!("\\n{}\\n", line.escape_default())),
            "{line} is not in {text}"
        );
    }

    client.expect(&[("CONFIG RESETSTAT", "+OK")]);
    assert!(client.call("INFO stats").contains("keyspace_hits:0\\r"));
}

#[test]
fn info_shows_a_member_that_was_absent_since_the_start() {
    let mut paris = Site::start("paris", "");
    let mut tokyo = Site::join("tokyo", &paris);
    tokyo.until_member();

    tokyo.stop();
    paris.stop();
    paris.restart();
    assert!(
        paris
            .client()
            .call("INFO replication")
            .contains("peer0:name=tokyo,link=down,")
    );
}
