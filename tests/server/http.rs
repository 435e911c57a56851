//! The HTTP API: typed paths, raw commands, server-sent events, CORS and authentication. Other test files use its small
//! HTTP client.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::Command;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quipu_testkit::{Site, connect, temp_dir, wait_for};
use serde_json::{Value, json};

use crate::production;
use crate::tls::{create_certificates, expect_hello};

/// An HTTP response. A body that is not JSON is stored as a JSON string.
pub(crate) struct Response {
    pub(crate) status: u16,
    head: String,
    pub(crate) body: Value,
}

/// The HTTP API of a [`Site`].
pub(crate) trait HttpApi {
    /// Waits until the server has logged a URL that ends with `path`, and returns its port. `openapi.json` selects the
    /// port of the HTTP API, and `metrics` that for metrics.
    fn http_port(&self, path: &str) -> u16;

    /// Sends a request such as `GET /health` to the HTTP API. `head` has extra headers, each ending in CRLF.
    fn request(&self, line: &str, head: &str, body: &str) -> Response {
        request(self.http_port("openapi.json"), line, head, body)
    }

    /// Sends a request, checks the status, and returns the body.
    fn call_http(&self, line: &str, body: &str, status: u16) -> Value {
        let response = self.request(line, "", body);
        assert_eq!(response.status, status, "{line} {body}: {}", response.body);
        response.body
    }
}

impl HttpApi for Site {
    fn http_port(&self, path: &str) -> u16 {
        let port = |log: &str| {
            let line = log
                .lines()
                .find(|line| line.contains(" http   http") && line.ends_with(path))?;
            line.split([':', '/']).rev().nth(1)?.parse().ok()
        };
        wait_for("the address for HTTP", || port(&self.log()))
    }
}

/// Sends a request on a new connection, and returns the connection without reading the response.
pub(crate) fn send_request(port: u16, line: &str, head: &str, body: &str) -> BufReader<TcpStream> {
    send_over(connect(port), line, head, body)
}

fn send_over<S: Read + Write>(mut stream: S, line: &str, head: &str, body: &str) -> BufReader<S> {
    let host = if head.contains("Host:") {
        ""
    } else {
        "Host: localhost\r\n"
    };

    let length = body.len();
    let head = format!(
        "{line} HTTP/1.1\r\n{host}{head}Connection: close\r\nContent-Length: {length}\r\n\r\n"
    );
    stream.write_all((head + body).as_bytes()).unwrap();
    BufReader::new(stream)
}

/// Sends a request on a new connection, and reads the response.
pub(crate) fn request(port: u16, line: &str, head: &str, body: &str) -> Response {
    read_response(send_request(port, line, head, body))
}

/// Sends a request without a body over TLS, as a user of the production configuration.
pub(crate) fn request_in_production(port: u16, line: &str, user: Option<&str>) -> Response {
    let login = user.map(|user| BASE64_STANDARD.encode(format!("{user}:{user}-password")));
    let head = login.map_or_else(String::new, |login| {
        format!("Authorization: Basic {login}\r\n")
    });
    read_response(send_over(
        production::encrypt(connect(port)),
        line,
        &head,
        "",
    ))
}

fn read_response(mut stream: impl Read) -> Response {
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    let (head, body) = text.split_once("\r\n\r\n").unwrap();
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    let body = serde_json::from_str(body).unwrap_or_else(|_| body.into());
    Response {
        status,
        head: head.to_owned(),
        body,
    }
}

/// A stream of server-sent events from `/v1/events`.
pub(crate) struct Events(BufReader<TcpStream>);

impl Events {
    pub(crate) fn open(site: &Site, query: &str) -> Self {
        Self::at(site.http_port("openapi.json"), query)
    }

    /// Like [`Self::open`], but for the HTTP API at `port`.
    pub(crate) fn at(port: u16, query: &str) -> Self {
        Self(send_request(
            port,
            &format!("GET /v1/events?{query}"),
            "",
            "",
        ))
    }

    /// Waits for the next event, and returns its data.
    pub(crate) fn next(&mut self) -> Value {
        let mut line = String::new();
        let mut keepalives = 0;
        while !line.starts_with("data: ") {
            line.clear();
            assert!(
                self.0.read_line(&mut line).unwrap() > 0,
                "the stream has ended"
            );
            // Keepalives come every 15 seconds, so the socket's timeout never ends the wait.
            keepalives += usize::from(line == ":\n");
            assert!(keepalives < 3, "no event arrives");
        }
        serde_json::from_str(&line["data: ".len()..]).unwrap()
    }

    /// Skips events until one has this `value` field.
    fn until(&mut self, value: &Value) {
        while self.next()["value"] != *value {}
    }
}

#[test]
fn common_types_have_paths_of_their_own() {
    let site = Site::start("paris", "--http 0");
    for (line, body, status, reply) in [
        ("GET /v1/counters/likes:42", "", 200, json!({ "value": 0 })),
        ("POST /v1/counters/likes:42", "", 200, json!({ "value": 1 })),
        (
            "POST /v1/counters/likes:42",
            r#"{"by": 5}"#,
            200,
            json!({ "value": 6 }),
        ),
        (
            "POST /v1/counters/likes:42",
            r#"{"by": -0.5}"#,
            200,
            json!({ "value": 5.5 }),
        ),
        ("DELETE /v1/counters/likes:42", "", 204, json!("")),
        (
            "PUT /v1/strings/greeting",
            r#"{"value": "hé", "seconds": 100}"#,
            204,
            json!(""),
        ),
        (
            "GET /v1/strings/greeting",
            "",
            200,
            json!({ "value": "hé" }),
        ),
        (
            "PATCH /v1/hashes/ada",
            r#"{"fields": {"name": "Ada", "visits": 7}}"#,
            204,
            json!(""),
        ),
        ("POST /v1/hashes/ada/visits", "", 200, json!({ "value": 8 })),
        (
            "PUT /v1/hashes/ada/town",
            r#"{"value": "Oslo"}"#,
            204,
            json!(""),
        ),
        (
            "GET /v1/hashes/ada/town",
            "",
            200,
            json!({ "value": "Oslo" }),
        ),
        ("DELETE /v1/hashes/ada/town", "", 204, json!("")),
        (
            "GET /v1/hashes/ada",
            "",
            200,
            json!({ "fields": { "name": "Ada", "visits": "8" } }),
        ),
        ("GET /v1/hashes/nobody", "", 200, json!({ "fields": {} })),
        (
            "POST /v1/sets/cart:ada",
            r#"{"members": ["apple"]}"#,
            204,
            json!(""),
        ),
        ("PUT /v1/sets/cart:ada/pear", "", 204, json!("")),
        ("DELETE /v1/sets/cart:ada/apple", "", 204, json!("")),
        (
            "GET /v1/sets/cart:ada/apple",
            "",
            200,
            json!({ "contained": false }),
        ),
        (
            "GET /v1/sets/cart:ada",
            "",
            200,
            json!({ "members": ["pear"] }),
        ),
        (
            "PUT /v1/leaderboards/game/ada",
            r#"{"score": 7}"#,
            204,
            json!(""),
        ),
        (
            "PUT /v1/leaderboards/game/bob",
            r#"{"score": 5}"#,
            204,
            json!(""),
        ),
        (
            "POST /v1/leaderboards/game/bob",
            r#"{"by": 2.5}"#,
            200,
            json!({ "rank": 1, "member": "bob", "score": 7.5 }),
        ),
        (
            "GET /v1/leaderboards/game/ada",
            "",
            200,
            json!({ "rank": 2, "member": "ada", "score": 7 }),
        ),
        (
            "GET /v1/leaderboards/game?top=1",
            "",
            200,
            json!({ "members": [{ "rank": 1, "member": "bob", "score": 7.5 }], "total": 2 }),
        ),
        (
            "POST /v1/stocks/lamp/add",
            r#"{"count": 3}"#,
            200,
            json!({ "left": 3 }),
        ),
        ("POST /v1/stocks/lamp/take", "", 200, json!({ "left": 2 })),
        (
            "GET /v1/stocks/lamp",
            "",
            200,
            json!({ "left": 2, "here": 2, "others": {}, "lost": 0 }),
        ),
    ] {
        assert_eq!(site.call_http(line, body, status), reply, "{line}");
    }

    // The paths operate on the same keys as RESP clients do.
    site.client()
        .expect(&[("GET likes:42", "$-1"), ("ZSCORE game ada", "\"7\"")]);
    let seconds: u64 = site.client().call("TTL greeting")[1..].parse().unwrap();
    assert!((70..=100).contains(&seconds), "{seconds}");
}

#[test]
fn a_repeated_request_counts_once() {
    let site = Site::start("paris", "--http 0");
    let add = |line: &str, id: &str, body: &str| {
        let response = site.request(line, &format!("Idempotency-Key: {id}\r\n"), body);
        (response.status, response.body["value"].as_i64())
    };

    for (id, body, result) in [
        ("a", "", (200, Some(1))),
        ("a", "", (200, Some(1))),
        ("b", r#"{"by": 5}"#, (200, Some(6))),
        ("b", r#"{"by": 5}"#, (200, Some(6))),
        ("b", r#"{"by": 6}"#, (422, None)),
    ] {
        assert_eq!(add("POST /v1/counters/n", id, body), result, "{id} {body}");
    }

    assert_eq!(add("POST /v1/hashes/h/f", "a", "").0, 400);

    site.client().expect(&[("QUIPU.STOCK ADD s 5", ":5")]);
    assert_eq!(
        [(); 2].map(|()| add("POST /v1/stocks/s/take", "order", "").0),
        [200, 200]
    );
    site.client().expect(&[("QUIPU.STOCK TAKE s 1", ":3")]);
}

#[test]
fn commands_work_over_http_but_subscribe_is_refused() {
    let site = Site::start("paris", "--http 0");
    for (body, reply) in [
        (r#"["INCR", "x"]"#, json!({ "result": 1 })),
        (
            r#"["SET", "x", 9007199254740992]"#,
            json!({ "result": "OK" }),
        ),
        (r#"["INCR", "x"]"#, json!({ "result": "9007199254740993" })),
        (
            r#"["HSET", "h", "f", {"base64": "/w=="}]"#,
            json!({ "result": 1 }),
        ),
        (
            r#"["HGETALL", "h"]"#,
            json!({ "result": { "f": { "base64": "/w==" } } }),
        ),
        (
            r#"[["MULTI"], ["INCR", "h"], ["LPUSH", "l", "a"], ["EXEC"]]"#,
            json!([
                { "result": "OK" },
                { "result": "QUEUED" },
                { "result": "QUEUED" },
                { "result": [
                    { "error": "WRONGTYPE Operation against a key holding the wrong kind of value" }, 1
                ] },
            ]),
        ),
        (
            r#"[["SUBSCRIBE", "news"], ["PING"]]"#,
            json!([
                { "error": "ERR this command has no reply over HTTP" },
                { "result": "PONG" },
            ]),
        ),
        // The transaction above has pushed an element, so this does not block.
        (
            r#"["BLPOP", "l", "none", 0]"#,
            json!({ "result": ["l", "a"] }),
        ),
    ] {
        assert_eq!(
            site.call_http("POST /v1/commands", body, 200),
            reply,
            "{body}"
        );
    }
}

#[test]
fn a_command_without_a_reply_is_refused_with_a_hint() {
    let site = Site::start("paris", "--http 0");
    for (body, detail, hint) in [
        ("[]", "a command is empty", "INCR"),
        (r#"[["PING"], []]"#, "a command is empty", "INCR"),
        (
            r#"["SUBSCRIBE", "x"]"#,
            "ERR this command has no reply over HTTP",
            "/v1/events",
        ),
        (
            r#"["QUIPU.FENCE"]"#,
            "ERR QUIPU.FENCE is called with key",
            "the Quipu manual",
        ),
    ] {
        let error = site.call_http("POST /v1/commands", body, 400);
        assert_eq!(error["detail"], detail);
        assert!(error["cure"].as_str().unwrap().contains(hint), "{error}");
    }
}

#[test]
fn integers_and_decimals_add_up() {
    let site = Site::start("paris", "--http 0");
    for path in ["/v1/counters/n", "/v1/hashes/h/f"] {
        for (by, value) in [
            ("1.5", json!(1.5)),
            ("1", json!(2.5)),
            ("0.5", json!(3)),
            ("1", json!(4)),
        ] {
            let body = format!(r#"{{"by": {by}}}"#);
            assert_eq!(
                site.call_http(&format!("POST {path}"), &body, 200),
                json!({ "value": value }),
                "{path} {by}"
            );
        }
    }

    let decimal = site.request(
        "POST /v1/counters/n",
        "Idempotency-Key: a\r\n",
        r#"{"by": 1.5}"#,
    );
    assert_eq!(
        (decimal.status, &decimal.body["cure"]),
        (400, &json!("send an integer, or omit the header"))
    );

    site.call_http("PUT /v1/strings/s", r#"{"value": "seven"}"#, 204);
    site.call_http("POST /v1/counters/s", "", 409);
}

#[test]
fn keys_can_have_any_bytes() {
    let site = Site::start("paris", "--http 0");
    site.call_http("POST /v1/counters/a%2Fb%20%FF%00", "", 200);
    site.client().expect(&[("GET \"a/b \\xff\\x00\"", "\"1\"")]);
    let mut events = Events::open(&site, "key=a%2Fb%20%FF%00&key=a+b");
    assert_eq!(
        events.next(),
        json!({ "key": "a b", "type": "none", "value": null })
    );
    assert_eq!(
        events.next(),
        json!({ "key": { "base64": "YS9iIP8A" }, "type": "string", "value": "1" })
    );
}

#[test]
fn errors_have_a_status_a_cause_and_a_hint() {
    let site = Site::start("paris", "--http 0");
    site.client()
        .expect(&[("SADD set x", ":1"), ("SET word hello", "+OK")]);
    for (line, body, status, cause) in [
        ("POST /v1/counters/set", "", 409, "WRONGTYPE"),
        (
            "POST /v1/counters/word",
            "",
            409,
            "ERR value is not a valid float",
        ),
        (
            "POST /v1/counters/n",
            r#"{"buy": 1}"#,
            400,
            "unknown field `buy`, expected `by`",
        ),
        (
            "POST /v1/counters/n",
            r#"{"by": "one"}"#,
            400,
            "`one` is not a number",
        ),
        ("POST /v1/counters/n", "{", 400, "EOF"),
        ("POST /v1/stocks/none/take", "", 409, "SOLDOUT"),
        ("GET /v1/strings/gone", "", 404, "no such key"),
        (
            "GET /v1/leaderboards/game/nobody",
            "",
            404,
            "no such member",
        ),
        (
            "GET /v1/leaderboards/game?tip=1",
            "",
            400,
            "unknown field `tip`",
        ),
        ("GET /v1/strings/a/b", "", 404, "no path"),
        ("PUT /v1/counters/n", "", 405, "no PUT"),
        ("GET /v1/events", "", 400, "no keys"),
        ("GET /v1/events?key=game&top=0", "", 400, "from 1 to 1000"),
        (
            "POST /v1/commands",
            r#"["GET"]"#,
            400,
            "wrong number of arguments",
        ),
        ("POST /v1/commands", r#""GET""#, 400, "expected a command"),
    ] {
        let response = site.request(line, "", body);
        let detail = response.body["detail"].as_str().unwrap();
        assert!(
            response.status == status && detail.contains(cause),
            "{line}: {}",
            response.body
        );
        assert!(response.head.contains("application/problem+json"));
        assert!(!response.body["cure"].as_str().unwrap().is_empty());
    }
}

#[test]
fn events_begin_with_the_current_value_and_show_changes_of_all_sites() {
    let paris = Site::start("paris", "--http 0");
    paris.client().expect(&[
        ("SET k 1", "+OK"),
        ("SADD cart:ada apple", ":1"),
        ("SET other 1", "+OK"),
    ]);
    let tokyo = Site::join("tokyo", &paris);

    let mut events = Events::open(&paris, "key=k&prefix=cart:");
    assert_eq!(
        events.next(),
        json!({ "key": "k", "type": "string", "value": "1" })
    );
    assert_eq!(
        events.next(),
        json!({ "key": "cart:ada", "type": "set", "value": ["apple"] })
    );

    tokyo.client().expect(&[
        ("SET other 2", "+OK"),
        ("SET k2 0", "+OK"),
        ("INCR k", ":2"),
    ]);
    assert_eq!(
        events.next(),
        json!({ "key": "k", "type": "string", "value": "2" })
    );

    let changes = [
        (
            "HSET cart:bob pear 2",
            json!({ "key": "cart:bob", "type": "hash", "value": { "pear": "2" } }),
        ),
        (
            "DEL cart:bob",
            json!({ "key": "cart:bob", "type": "none", "value": null }),
        ),
        (
            "RPUSH cart:list a b",
            json!({ "key": "cart:list", "type": "list", "value": ["a", "b"] }),
        ),
        (
            "ZADD cart:top 1 a",
            json!({ "key": "cart:top", "type": "zset", "value": [{ "rank": 1, "member": "a", "score": 1 }] }),
        ),
        (
            "SET k 3",
            json!({ "key": "k", "type": "string", "value": "3" }),
        ),
    ];
    for (command, event) in changes {
        paris.client().call(command);
        assert_eq!(events.next(), event, "{command}");
    }

    // A stream sends only the latest value, so the event of this write is skipped if the key expires first.
    paris.client().expect(&[("SET k 4 PX 200", "+OK")]);
    let mut event = events.next();
    if event["value"] == "4" {
        event = events.next();
    }
    assert_eq!(event, json!({ "key": "k", "type": "none", "value": null }));
}

#[test]
fn each_reader_of_a_leaderboard_gets_its_own_number_of_members() {
    let site = Site::start("paris", "--http 0");
    let mut client = site.client();
    let members: Vec<_> = (0..100).map(|score| format!("{score} m{score}")).collect();
    client.expect(&[(&format!("ZADD board {}", members.join(" ")), ":100")]);

    let mut readers = [("", 100), ("", 100), ("&top=3", 3)]
        .map(|(top, length)| (Events::open(&site, &format!("key=board{top}")), length));
    for (leader, next) in [("m99", "m0"), ("m0", "m1"), ("m1", "m2")] {
        for (events, length) in &mut readers {
            let event = events.next();
            assert_eq!(event["value"][0]["member"], leader);
            assert_eq!(event["value"].as_array().unwrap().len(), *length);
            assert_eq!(event["truncated"] == true, *length == 3);
        }
        client.call(&format!("ZINCRBY board 1000 {next}"));
    }
}

#[test]
#[ignore = "slow: large data"]
fn a_slow_reader_of_events_misses_no_final_value() {
    let site = Site::start("paris", "--http 0");
    let mut client = site.client();
    let mut events = Events::open(&site, "key=k");
    events.until(&Value::Null);

    // The events of all changes together would take 60 MB.
    let text = "x".repeat(60_000);
    for number in 0..1000 {
        client.call(&format!("SET k {number}{text}"));
    }
    client.expect(&[("SET k last", "+OK")]);

    let memory = client.call("INFO memory");
    let used = memory
        .split("used_memory:")
        .nth(1)
        .unwrap()
        .split("\\r")
        .next()
        .unwrap();
    assert!(used.parse::<u64>().unwrap() < 40_000_000, "{used} bytes");

    events.until(&json!("last"));
}

#[test]
fn only_pages_of_allowed_origins_can_use_the_server() {
    let site = Site::start("paris", "--http 0 --http-origin https://shop.example");
    let line = "POST /v1/counters/n";
    for (head, status) in [
        ("Origin: https://evil.example\r\n", 403),
        ("Origin: null\r\n", 403),
        ("Origin: https://shop.example.evil.example\r\n", 403),
        // DNS rebinding: a name of the page's owner that resolves to this machine.
        (
            "Host: evil.example:8080\r\nOrigin: http://evil.example:8080\r\n",
            403,
        ),
        ("Host: evil.example:8080\r\n", 403),
        (
            "Host: evil.example:8080\r\nAuthorization: Bearer guess\r\n",
            403,
        ),
        ("Origin: http://localhost\r\n", 200),
        ("Host: 127.0.0.1:8080\r\n", 200),
        ("Host: [::1]:8080\r\nOrigin: http://[::1]:8080\r\n", 200),
        ("Origin: https://shop.example\r\n", 200),
    ] {
        let response = site.request(line, head, "");
        assert_eq!(response.status, status, "{head}: {}", response.body);
        let is_shared = response
            .head
            .contains("access-control-allow-origin: https://shop.example");
        assert_eq!(
            is_shared,
            head.contains("shop.example\r\n"),
            "{}",
            response.head
        );
    }

    assert_eq!(site.client().call("GET n"), "\"4\"");

    let passes_preflight = |origin| {
        let head = format!("Origin: {origin}\r\nAccess-Control-Request-Method: POST\r\n");
        site.request("OPTIONS /v1/counters/n", &head, "")
            .head
            .contains("access-control-allow-methods:")
    };
    assert!(passes_preflight("https://shop.example") && !passes_preflight("https://evil.example"));
}

#[test]
fn a_password_is_needed_except_for_probes_the_openapi_document_and_the_metrics_port() {
    let site = Site::start("paris", "--http 0 --metrics 0 --requirepass sesame");
    for (line, head, status) in [
        ("GET /health", "", 200),
        ("GET /ready", "", 200),
        ("GET /openapi.json", "", 200),
        ("GET /metrics", "", 401),
        ("GET /v1/counters/n", "", 401),
        (
            "GET /v1/events?key=n",
            "Authorization: Bearer Sesame\r\n",
            401,
        ),
        (
            "GET /v1/counters/n",
            "Authorization: Bearer sesame\r\n",
            200,
        ),
        // A foreign page cannot know the password, so any `Host` is accepted with it.
        (
            "GET /v1/counters/n",
            "Host: quipu.example\r\nAuthorization: Basic OnNlc2FtZQ==\r\n",
            200,
        ),
        (
            "GET /metrics",
            "Authorization: Basic ZGVmYXVsdDpzZXNhbWU=\r\n",
            200,
        ),
    ] {
        let response = site.request(line, head, "");
        assert_eq!(response.status, status, "{line} {head}: {}", response.body);
        assert_eq!(response.head.contains("www-authenticate: "), status == 401);
    }

    let port = site.http_port("metrics");
    assert!(
        request(port, "GET /metrics", "", "")
            .body
            .as_str()
            .unwrap()
            .contains("\nquipu_ready 1\n")
    );
    assert_eq!(request(port, "GET /v1/counters/n", "", "").status, 404);
    assert_eq!(
        request(port, "GET /metrics", "Host: evil.example\r\n", "").status,
        403
    );
}

#[test]
fn users_have_their_permissions_over_http_too() {
    let site = Site::start("paris", "--http 0");
    let mut client = site.client();
    client.expect(&[
        ("ACL SETUSER ada on >sesame ~cart:* +@all", "+OK"),
        ("SADD cart:ada apple", ":1"),
        ("SET secret 1", "+OK"),
    ]);

    // `ada:sesame`
    let login = "Authorization: Basic YWRhOnNlc2FtZQ==\r\n";
    for (line, status) in [
        ("GET /v1/sets/cart:ada", 200),
        ("GET /v1/strings/secret", 403),
        ("GET /v1/events?key=secret", 403),
    ] {
        assert_eq!(site.request(line, login, "").status, status, "{line}");
    }

    let mut events = Events(send_request(
        site.http_port("openapi.json"),
        "GET /v1/events?prefix=",
        login,
        "",
    ));
    assert_eq!(events.next()["key"], "cart:ada");
    client.expect(&[("SET secret 2", "+OK"), ("SADD cart:bob pear", ":1")]);
    assert_eq!(events.next()["key"], "cart:bob");
}

#[test]
#[ignore = "needs curl and openssl"]
fn the_certificate_of_the_server_serves_https_too() {
    let dir = temp_dir();
    create_certificates(dir.path(), &["server"]);
    let files = dir.path().display();
    let flags =
        format!("--http 0 --tls-cert-file {files}/server.crt --tls-key-file {files}/server.key");
    let site = Site::start("paris", &flags);
    site.call_http("PUT /v1/strings/greeting", r#"{"value": "hello"}"#, 204);

    let url = format!(
        "https://localhost:{}/v1/strings/greeting",
        site.http_port("openapi.json")
    );
    expect_hello(
        Command::new("curl")
            .args(["--silent", "--show-error", "--cacert"])
            .arg(dir.path().join("ca.crt"))
            .arg(url),
    );
}

#[cfg(target_os = "linux")]
#[test]
fn a_site_that_cannot_write_is_alive_and_not_ready() {
    let site = Site::start("paris", "--http 0");

    site.limit_file_size("1");
    site.client().send(b"SET k v\r\n");
    wait_for("a full disk", || {
        (site.request("GET /ready", "", "").status == 503).then_some(())
    });

    let error = site.call_http("GET /ready", "", 503);
    assert_eq!(error["code"], "MISCONF");
    site.call_http("GET /health", "", 200);

    site.limit_file_size("unlimited");
    wait_for("free space", || {
        (site.request("GET /ready", "", "").status == 200).then_some(())
    });
}

#[test]
fn an_abandoned_request_pops_nothing_and_pops_go_to_the_home() {
    let paris = Site::start("paris", "");
    paris.client().call("SET k 1");
    let tokyo = Site::start(
        "tokyo",
        &format!("--http 0 --peer 127.0.0.1:{}", paris.port),
    );
    tokyo.client().until("EXISTS k", |reply| reply == ":1");

    let port = tokyo.http_port("openapi.json");
    let waiting = send_request(port, "POST /v1/commands", "", r#"["BLPOP", "jobs", 0]"#);
    paris.client().until("INFO clients", |info| {
        info.contains("clients_waiting_at_home:1")
    });

    drop(waiting);
    paris.client().until("INFO clients", |info| {
        info.contains("clients_waiting_at_home:0")
    });

    paris.client().expect(&[("RPUSH jobs a", ":1")]);
    assert_eq!(
        tokyo.call_http("POST /v1/commands", r#"["LPOP", "jobs"]"#, 200),
        json!({ "result": "a" })
    );
}

#[test]
fn the_openapi_document_is_valid_and_its_paths_exist() {
    let site = Site::start("paris", "--http 0");
    let text = site.call_http("GET /openapi.json", "", 200).to_string();
    let description = oas3::from_json(&text).unwrap();
    description.validate_version().unwrap();

    let mut ids = Vec::new();
    for (path, method, operation) in description.operations() {
        ids.push(operation.operation_id.clone().unwrap());
        let names = operation.parameters(&description).unwrap();
        let names: Vec<_> = names
            .iter()
            .map(|parameter| format!("{{{}}}", parameter.name))
            .collect();
        assert!(
            path.split('/')
                .all(|part| !part.starts_with('{') || names.iter().any(|name| name == part))
        );

        let line = format!("{method} {}", path.replace(['{', '}'], ""));
        let detail = site.request(&line, "", "").body["detail"].to_string();
        assert!(
            !detail.contains("no path") && !detail.contains("has no"),
            "{line}: {detail}"
        );
    }

    let count = ids.len();
    ids.sort_unstable();
    ids.dedup();
    assert!(ids.len() == count && count > 25);

    let references = text
        .split("\"#/components/")
        .skip(1)
        .map(|rest| rest.split('"').next().unwrap());
    for reference in references {
        let description: Value = serde_json::from_str(&text).unwrap();
        assert!(
            description
                .pointer(&format!("/components/{reference}"))
                .is_some(),
            "{reference}"
        );
    }
}
