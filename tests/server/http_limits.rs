//! Limits for HTTP clients that are too slow, or whose requests or responses are too large.

use std::io::{BufRead, BufReader, Read, Write};

use quipu_testkit::{Site, connect, wait_for};
use serde_json::json;

use crate::http::{HttpApi, send_request};

#[test]
fn a_body_that_does_not_end_gets_a_timeout() {
    let site = Site::start("paris", "--http 0");
    site.client()
        .expect(&[("CONFIG SET http-timeout 1", "+OK")]);

    let mut stream = connect(site.http_port("openapi.json"));
    stream
        .write_all(b"POST /v1/commands HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\n[")
        .unwrap();

    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    assert!(
        response.starts_with("HTTP/1.1 408") && response.contains("http-timeout"),
        "{response}"
    );
}

#[test]
#[ignore = "slow: large data"]
fn a_client_that_does_not_read_its_response_is_disconnected() {
    let site = Site::start("paris", "--http 0");
    let mut client = site.client();
    client.expect(&[
        ("CONFIG SET http-timeout 1", "+OK"),
        (&format!("SET k {}", "x".repeat(60_000)), "+OK"),
    ]);

    let command = format!("[\"MGET\"{}]", ",\"k\"".repeat(300));
    let _unread = send_request(
        site.http_port("openapi.json"),
        "POST /v1/commands",
        "",
        &command,
    );

    wait_for("the response", || {
        (site.info("mem_clients_normal") > 1 << 20).then_some(())
    });
    client.until("INFO clients", |info| {
        info.contains("connected_clients:1\\r")
    });
}

#[test]
fn the_replies_of_a_batch_are_limited_together() {
    let site = Site::start("paris", "--http 0");
    let limit = "CONFIG SET client-output-buffer-limit \"normal 2500 0 0\"";
    site.client().expect(&[
        (limit, "+OK"),
        (&format!("SET k {}", "x".repeat(1000)), "+OK"),
    ]);

    let get = ["GET", "k"];
    let results = site.call_http(
        "POST /v1/commands",
        &json!([get, get, get, ["DEL", "k"]]).to_string(),
        200,
    );
    assert!(results[1]["result"].is_string());
    assert_eq!(
        results[2]["error"],
        "ERR the reply is too large: the command was executed"
    );
    assert_eq!(results[3]["error"], "ERR this command was not executed");

    let error = site.call_http("POST /v1/commands", r#"["MGET", "k", "k", "k"]"#, 507);
    assert!(
        error["cure"]
            .as_str()
            .unwrap()
            .contains("client-output-buffer-limit")
    );
}

#[test]
fn json_that_would_take_far_more_memory_than_its_bytes_is_refused() {
    let site = Site::start("paris", "--http 0");
    site.call_http(
        "POST /v1/commands",
        &format!("[\"EXISTS\"{}]", ",1".repeat(2_000_000)),
        413,
    );
    site.call_http(
        "POST /v1/commands",
        &format!("[\"EXISTS\",\"\\\"{}\"]", ",".repeat(2_000_001)),
        200,
    );

    let limit = "CONFIG SET client-output-buffer-limit \"normal 1mb 0 0\"";
    site.client()
        .expect(&[(limit, "+OK"), ("SETRANGE zeros 499999 x", ":500000")]);
    let error = site.call_http("POST /v1/commands", r#"[["GET", "zeros"], ["PING"]]"#, 507);
    assert!(
        error["detail"]
            .as_str()
            .unwrap()
            .contains("all commands were executed")
    );
}

#[test]
#[ignore = "slow: large data"]
fn unread_events_count_against_maxmemory_clients() {
    let site = Site::start("paris", "--http 0");
    let mut client = site.client();
    // In JSON, the value has 12 MB, of which the kernel's buffers take about 4.
    client.expect(&[("SETRANGE zeros 1999999 x", ":2000000")]);

    // The first event can be ready before or after the response headers. Eight streams make both orders likely, and
    // each stream must be counted.
    let unread = [(); 8].map(|()| {
        send_request(
            site.http_port("openapi.json"),
            "GET /v1/events?key=zeros",
            "",
            "",
        )
    });

    let output = |field: &str| field.strip_prefix("omem=")?.parse::<u64>().ok();
    let counted = |list: &str| {
        list.split(' ')
            .filter_map(output)
            .filter(|size| *size > 1 << 20)
            .count()
    };

    wait_for("all events", || {
        (site.metric("quipu_http_event_bytes_total") > 8 * 11_000_000).then_some(())
    });
    client.until("CLIENT LIST", |list| counted(list) == unread.len());

    client.expect(&[("CONFIG SET maxmemory-clients 5mb", "+OK")]);
    wait_for("an eviction", || {
        (site.info("evicted_clients") > 0).then_some(())
    });
}

#[test]
fn the_events_that_a_head_request_omits_do_not_count() {
    let site = Site::start("paris", "--http 0");
    let mut client = site.client();
    client.expect(&[("SETRANGE zeros 9999 x", ":10000")]);
    let mut stream = connect(site.http_port("openapi.json"));
    let mut lines = BufReader::new(stream.try_clone().unwrap())
        .lines()
        .map(Result::unwrap);

    for _ in 0..20 {
        stream
            .write_all(b"HEAD /v1/events?key=zeros HTTP/1.1\r\nHost: localhost\r\n\r\n")
            .unwrap();
        assert_eq!(lines.next().unwrap(), "HTTP/1.1 200 OK");
        lines.find(String::is_empty).unwrap();
        client.until("CLIENT LIST", |list| list.matches(" omem=0 ").count() == 2);
    }
}
