//! HTTP on sharded servers, for web pages that know one address. The process at that address forwards each command to
//! the *holder*, the process that has the command's range.
//!
//! `bar` is in the first of two or three ranges, and `foo` in the last. `c` is in the middle one of three.
//!
//! The *position* of a source is the number of its last command that has run. It has one in each hash slot.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use quipu_server::Claims;
use quipu_testkit::{Signal, free_ports, signal, temp_dir, try_connect, wait_for};
use serde_json::{Value, json};

use crate::http::{Events, Response, request};
use crate::nats::Nats;
use crate::ranges::{Machine, move_range};
use crate::run_then_stop;
use crate::tls::create_certificates;

const SECRET: &str = "0123456789abcdef0123456789abcdef";
const SOURCE: &str = "source-0123456789";

/// The key that stores the position of the source `SOURCE` for the slot of `foo`.
const SOURCE_OF_FOO: &str = "quipu:source:source-0123456789:{43681}";

/// Deltas of a `GSet` in base64: each adds one element.
const MILK: &str = "AQQBBG1pbGs=";
const TEA: &str = "AQQBA3RlYQ==";

/// The offset of a process's HTTP port from its RESP port.
const HTTP_PORT_OFFSET: u16 = 5;

/// Starts a `quipu serve` with several processes, and waits until all of them listen.
fn start(processes: u16, options: &str) -> Machine {
    let port = free_ports(HTTP_PORT_OFFSET + processes);
    let options = format!(
        "--cores {processes} --http {} --token-secret {SECRET} {options}",
        port + HTTP_PORT_OFFSET
    );
    let machine = Machine::start_at(port, &options);

    for port in port + HTTP_PORT_OFFSET..port + HTTP_PORT_OFFSET + processes {
        wait_for("a process", || try_connect(port).ok());
    }
    machine
}

/// A browser client with a token for all keys. It knows the address of only one process.
struct Page {
    port: u16,
    token: String,
}

impl Page {
    fn at(machine: &Machine, process: u16) -> Self {
        let claims = Claims {
            user: None,
            expires: 1 << 33,
            read: Vec::new(),
            write: vec!["*".into()],
        };
        Self {
            port: machine.port + HTTP_PORT_OFFSET + process,
            token: claims.sign(SECRET),
        }
    }

    fn request(&self, line: &str, body: &Value) -> Response {
        request(
            self.port,
            &format!("{line}?token={}", self.token),
            "",
            &body.to_string(),
        )
    }

    /// Repeats a request while its status is 429, 503 or 504. Checks that it then succeeds, and returns the body.
    #[track_caller]
    fn call_with_retries(&self, line: &str, body: &Value) -> Value {
        let is_final = |response: &Response| ![429, 503, 504].contains(&response.status);
        let response = wait_for(line, || Some(self.request(line, body)).filter(is_final));
        assert!(response.status < 300, "{line} {body}: {}", response.body);
        response.body
    }

    /// Sends commands of the source `SOURCE`, numbered from `first`, and returns their results.
    #[track_caller]
    fn send_batch(&self, first: usize, commands: &[Value]) -> Vec<Value> {
        let batch = json!({ "first": first, "commands": commands });
        let response = self.call_with_retries(&format!("POST /v1/sources/{SOURCE}"), &batch);
        assert!(
            response["position"].as_u64() >= Some((first + commands.len() - 1) as u64),
            "{response}"
        );
        response["results"].as_array().unwrap().clone()
    }

    fn read_counter(&self, key: &str) -> Value {
        self.call_with_retries(&format!("GET /v1/counters/{key}"), &json!({}))["value"].take()
    }

    fn events(&self, query: &str) -> Events {
        Events::at(self.port, &format!("{query}&token={}", self.token))
    }
}

/// Reads events until one has all fields of `wanted`. No event may report an error.
#[track_caller]
fn until_event(events: &mut Events, wanted: &Value) -> Value {
    loop {
        let event = events.next();
        assert!(
            event["error"].is_null() && event["value"]["error"].is_null(),
            "{event}"
        );
        if wanted
            .as_object()
            .unwrap()
            .iter()
            .all(|(field, value)| event[field] == *value)
        {
            return event;
        }
    }
}

/// Sends commands, separated by `, `, as one request to the first process. `login` is the `Authorization` header.
/// Returns the result or the error code of each command.
fn run_over_http(machine: &Machine, login: &str, lines: &str) -> Vec<String> {
    let commands: Vec<Vec<_>> = lines
        .split(", ")
        .map(|line| line.split(' ').collect())
        .collect();

    let head = format!("Authorization: {login}\r\n");
    let response = request(
        machine.port + HTTP_PORT_OFFSET,
        "POST /v1/commands",
        &head,
        &json!(commands).to_string(),
    );
    assert_eq!(response.status, 200, "{}", response.body);

    let show = |outcome: &Value| match outcome["error"].as_str() {
        Some(error) => error.split(' ').next().unwrap().to_owned(),
        None => outcome["result"].to_string().replace('"', ""),
    };
    response.body.as_array().unwrap().iter().map(show).collect()
}

/// The id of a process that is suspended by SIGSTOP. Dropping it resumes the process.
struct Frozen(u32);

impl Frozen {
    fn new(process: u32) -> Self {
        signal(process, Signal::STOP);
        Self(process)
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        signal(self.0, Signal::CONT);
    }
}

fn info(machine: &Machine, process: u16, name: &str) -> String {
    let info = machine.client(process).call("INFO");
    info.split_once(&format!("{name}:"))
        .unwrap()
        .1
        .split_once('\\')
        .unwrap()
        .0
        .to_owned()
}

#[test]
fn one_address_runs_the_commands_of_all_ranges_in_order() {
    let machine = start(3, "--requirepass sesame");
    let page = Page::at(&machine, 0);

    for key in ["bar", "c", "foo"] {
        assert_eq!(
            page.call_with_retries(&format!("POST /v1/counters/{key}"), &json!({ "by": 2 })),
            json!({ "value": 2 })
        );
    }

    for (lines, expected) in [
        (
            "INCR foo, INCR bar, PING, INCR c, GET foo, HGET foo a, GET",
            "3 3 PONG 3 3 WRONGTYPE ERR",
        ),
        (
            "MULTI, INCR foo, INCR {foo}2, EXEC, GET bar",
            "OK QUEUED QUEUED [4,1] 3",
        ),
        (
            "MULTI, INCR foo, NONSENSE, EXEC, GET foo",
            "OK QUEUED ERR EXECABORT 4",
        ),
        ("MGET foo c, EVAL return(KEYS[1]) 1 foo", "CROSSSLOT foo"),
        ("GET foo, QUIT, INCR foo", "4 OK ERR"),
        // These need a connection of their own to the holder, so they are not forwarded.
        (
            "WATCH foo, MULTI, INCR foo, EXEC",
            "MOVED OK MOVED EXECABORT",
        ),
        ("BLPOP {foo}jobs 0, GET foo", "MOVED 4"),
    ] {
        assert_eq!(
            run_over_http(&machine, "Bearer sesame", lines).join(" "),
            expected,
            "{lines}"
        );
    }
}

#[test]
fn the_output_limit_applies_to_replies_from_other_ranges() {
    let machine = start(2, "--requirepass sesame");
    let mut client = machine.client(0);
    client.expect(&[
        ("AUTH sesame", "+OK"),
        (
            "CONFIG SET client-output-buffer-limit 'normal 100kb 0 0'",
            "+OK",
        ),
    ]);

    let replies = run_over_http(
        &machine,
        "Bearer sesame",
        "SETRANGE foo 200000 x, PING, GET foo, INCR bar",
    );
    assert_eq!(replies, ["200001", "PONG", "ERR", "ERR"]);
    client.expect(&[("EXISTS bar", ":0")]);
}

#[test]
fn a_user_needs_the_permission_at_both_servers() {
    let machine = start(2, "--requirepass sesame");
    let set_user = |process, rules: &str| {
        let command = format!("ACL SETUSER eve reset >pw {rules}");
        machine
            .client(process)
            .expect(&[("AUTH sesame", "+OK"), (&command, "+OK")]);
    };
    let as_eve = |lines| run_over_http(&machine, "Basic ZXZlOnB3", lines).join(" ");

    set_user(0, "on ~* +@all -incr");
    assert_eq!(as_eve("SET foo 1"), "NOPERM");
    set_user(1, "off ~* +@all");
    assert_eq!(as_eve("SET foo 1"), "NOPERM");

    set_user(1, "on ~* +@all -decr");
    assert_eq!(
        as_eve("SET foo 1, INCR foo, DECR foo, GET foo"),
        "OK NOPERM NOPERM 1"
    );
    assert_eq!(
        as_eve("MULTI, SET foo 2, INCR foo, EXEC, GET foo"),
        "OK QUEUED NOPERM EXECABORT 1"
    );
    assert_eq!(
        as_eve("EVAL redis.call('INCR',KEYS[1]) 1 foo, GET foo"),
        "MOVED 1"
    );
}

#[test]
fn a_token_works_where_the_default_user_cannot_log_in() {
    let machine = start(2, "");
    machine
        .client(1)
        .expect(&[("ACL SETUSER default off", "+OK")]);
    assert_eq!(Page::at(&machine, 0).read_counter("foo"), 0);
}

#[test]
fn a_prefix_is_refused_unless_the_asked_server_has_all_its_keys() {
    let machine = start(2, "--requirepass sesame");
    let status = |process: u16, prefix: &str| {
        let line = format!("HEAD /v1/events?prefix={prefix}");
        request(
            machine.port + HTTP_PORT_OFFSET + process,
            &line,
            "Authorization: Bearer sesame\r\n",
            "",
        )
        .status
    };

    assert_eq!([0, 1].map(|process| status(process, "cart:")), [400, 400]);
    assert_eq!(
        [0, 1].map(|process| status(process, "%7Bfoo%7D:")),
        [400, 200]
    );
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_read_that_a_busy_script_has_rejected_is_retried() {
    for (processes, holder) in [(1, 0), (2, 1)] {
        let machine = start(processes, "");
        let page = Page::at(&machine, 0);
        let mut client = machine.client(holder);
        client.expect(&[("CONFIG SET busy-reply-threshold 1", "+OK")]);
        client.send(b"EVAL 'while true do end' 0\r\n");

        let is_busy = || page.request("GET /v1/counters/foo", &json!({})).body["code"] == "BUSY";
        wait_for("the script", || is_busy().then_some(()));

        let mut events = page.events("state=foo");
        assert!(is_busy());
        machine.client(holder).expect(&[("SCRIPT KILL", "+OK")]);
        assert_eq!(events.next(), json!({ "state": "foo", "version": null }));
    }
}

#[test]
#[ignore = "slow: waits in real time"]
#[expect(clippy::disallowed_methods, reason = "servers run in real time")]
fn a_scan_that_a_busy_script_has_rejected_is_retried() {
    let site = crate::Site::start("paris", "--http 0");
    let mut admin = site.client();
    admin.expect(&[
        ("CONFIG SET busy-reply-threshold 1", "+OK"),
        ("SET cart:ada apple", "+OK"),
    ]);

    // The events of these keys fill the socket, so the scan does not begin until they are read.
    let mut query = vec!["prefix=cart:".to_owned()];
    for index in 0..12 {
        admin.expect(&[(&format!("SETRANGE large{index} 199999 x"), ":200000")]);
        query.push(format!("key=large{index}"));
    }
    let mut events = Events::open(&site, &query.join("&"));
    assert_eq!(events.next()["key"], "large0");

    // Without slow commands, the script would reach its limit of instructions too soon.
    admin.expect(&[("SETBIT bits 8000000 1", ":0")]);
    let mut worker = site.client();
    worker.send(b"EVAL_RO \"while true do redis.call('bitcount', 'bits') end\" 0\r\n");
    admin.until("GET k", |reply| reply.contains("BUSY"));

    let reader = std::thread::spawn(move || while events.next()["key"] != "cart:ada" {});
    std::thread::sleep(std::time::Duration::from_secs(2));
    admin.expect(&[("SCRIPT KILL", "+OK")]);
    reader.join().unwrap();
}

#[test]
fn a_holder_serves_other_servers_whatever_its_password_is() {
    for options in [
        "--requirepass sesame",
        "--requirepass sesame --secret shared",
    ] {
        let machine = start(2, options);
        machine.client(1).expect(&[
            ("AUTH sesame", "+OK"),
            ("CONFIG SET requirepass other", "+OK"),
        ]);
        assert_eq!(
            Page::at(&machine, 0)
                .request("POST /v1/counters/foo", &json!({}))
                .status,
            200
        );
    }
}

#[test]
fn a_token_cannot_exceed_the_size_of_a_key_without_the_command_memory() {
    for rule in [
        "user default on nopass ~* +@all -memory",
        "rename-command MEMORY other",
    ] {
        let dir = temp_dir();
        let file = dir.path().join("quipu.conf");
        std::fs::write(&file, rule).unwrap();
        let machine = start(
            2,
            &format!("--http-max-key-size 4kb --config {}", file.display()),
        );
        let page = Page::at(&machine, 0);

        for (number, key) in [(0, "bar"), (1, "foo")] {
            for step in 1..=3 {
                let command = json!(["SADD", key, step.to_string().repeat(1500)]);
                let result = page.send_batch(3 * number + step, &[command])[0].to_string();
                assert_eq!(
                    result.contains("the limit is 4096"),
                    step == 3,
                    "{rule}: {result}"
                );
            }
        }
    }
}

#[test]
#[ignore = "needs nats-server"]
fn a_holder_serves_a_server_that_is_at_another_step_of_a_rotation() {
    let nats = Nats::start();
    let dir = temp_dir();
    let machines = [("0", "old\nnew"), ("1", "new\nold")].map(|(range, secrets)| {
        let file = dir.path().join(range);
        std::fs::write(&file, secrets).unwrap();
        start(
            1,
            &format!(
                "--ranges 2 --hold {range} --secret-file {} {}",
                file.display(),
                nats.option()
            ),
        )
    });

    for (machine, key) in machines.iter().zip(["foo", "bar"]) {
        let line = format!("POST /v1/counters/{key}");
        assert_eq!(
            Page::at(machine, 0).call_with_retries(&line, &json!({})),
            json!({ "value": 1 })
        );
    }
}

#[test]
#[ignore = "needs openssl"]
fn servers_use_tls_for_each_other() {
    let dir = temp_dir();
    create_certificates(dir.path(), &["server"]);
    let files = dir.path().display();

    let machine = start(
        2,
        &format!(
            "--tls-cert-file {files}/server.crt --tls-key-file {files}/server.key \
             --tls-ca-cert-file {files}/ca.crt --tls-cluster yes"
        ),
    );

    assert_eq!(
        Page::at(&machine, 0).call_with_retries("POST /v1/counters/foo", &json!({})),
        json!({ "value": 1 })
    );
}

#[test]
fn states_and_presence_reach_the_pages_of_all_processes() {
    let machine = start(3, "");
    let ada = Page::at(&machine, 0);
    let bob = Page::at(&machine, 1);
    let [of_ada, of_bob] = ["ada-0123456789abcdef", "bob-0123456789abcdef"];
    let mut events = bob.events(&format!("state=foo&presence=foo&client={of_bob}"));
    until_event(&mut events, &json!({ "state": "foo" }));

    let generation =
        ada.call_with_retries("POST /v1/states/foo", &json!({ "delta": MILK }))["generation"]
            .take();
    until_event(&mut events, &json!({ "state": "foo", "version": MILK }));
    ada.call_with_retries(
        "POST /v1/states/foo",
        &json!({ "delta": TEA, "generation": generation }),
    );
    assert_eq!(events.next(), json!({ "state": "foo", "delta": TEA }));
    assert_eq!(
        bob.call_with_retries("GET /v1/states/foo", &json!({})),
        json!({ "value": ["milk", "tea"] })
    );

    let stream = ada.events(&format!("presence=foo&client={of_ada}"));
    until_event(&mut events, &json!({ "client": of_ada, "joined": true }));
    ada.call_with_retries(
        "POST /v1/presence/foo",
        &json!({ "client": of_ada, "number": 1, "value": "here" }),
    );
    until_event(&mut events, &json!({ "client": of_ada, "value": "here" }));
    drop(stream);
    until_event(&mut events, &json!({ "client": of_ada, "left": true }));
}

#[test]
#[ignore = "slow: waits in real time"]
fn all_streams_share_one_connection() {
    let machine = start(2, "");
    let page = Page::at(&machine, 0);
    machine
        .client(0)
        .expect(&[("CONFIG SET http-client-streams 0 http-client-rate 0", "+OK")]);

    let mut streams: Vec<_> = (0..100).map(|_| page.events("key=foo")).collect();
    for events in &mut streams {
        until_event(events, &json!({ "type": "none" }));
    }

    machine.client(1).expect(&[("INCR foo", ":1")]);
    for events in &mut streams {
        until_event(events, &json!({ "value": "1" }));
    }

    let connections: u32 = info(&machine, 1, "total_connections_received")
        .parse()
        .unwrap();
    assert!(connections < 10, "{connections}");
}

#[test]
fn an_event_has_the_position_in_the_slot_of_its_key() {
    let machine = start(2, "");
    let page = Page::at(&machine, 0);
    let mut events = page.events(&format!("key=foo&source={SOURCE}"));
    assert_eq!(events.next()["sources"], json!({ SOURCE: 0 }));

    page.send_batch(
        1,
        &[
            json!(["INCR", "foo"]),
            json!(["INCR", "bar"]),
            json!(["INCR", "foo"]),
            json!(["INCR", "bar"]),
        ],
    );

    let event = until_event(&mut events, &json!({ "type": "string" }));
    assert_eq!(
        (&event["value"], &event["sources"]),
        (&json!("2"), &json!({ SOURCE: 3 }))
    );
    assert_eq!(
        page.events(&format!("key=bar&source={SOURCE}")).next()["sources"],
        json!({ SOURCE: 4 })
    );

    let seconds: u64 = machine.client(1).call(&format!("TTL {SOURCE_OF_FOO}"))[1..]
        .parse()
        .unwrap();
    assert!(seconds > 29 * 86_400, "{seconds}");
}

#[test]
fn a_resent_batch_repeats_its_errors_after_a_crash_before_they_were_copied() {
    let machine = start(2, "");
    let page = Page::at(&machine, 0);
    let batch = [
        json!(["INCR", "foo"]),
        json!(["SADD", "foo", "a"]),
        json!(["INCR", "bar"]),
        json!(["INCR", "foo"]),
    ];

    let error = page.send_batch(1, &batch).remove(1);
    assert!(
        error["error"].as_str().unwrap().starts_with("WRONGTYPE"),
        "{error}"
    );

    // After a batch, a second transaction stores the batch's errors in this key. Simulate a crash before it.
    machine
        .client(1)
        .expect(&[(&format!("DEL {SOURCE_OF_FOO}:refused"), ":1")]);
    let repeated = json!({ "repeated": true });
    assert_eq!(
        page.send_batch(1, &batch),
        [repeated.clone(), error, repeated.clone(), repeated]
    );
}

/// Sends random batches through random pages, and pretends to lose half of the responses, so that the next batch begins
/// at the same command. Checks that each command counts once, and that its error never changes.
fn send_with_losses(seed: u64, pages: &[Page]) {
    let mut rng = fastrand::Rng::with_seed(seed);
    let keys = ["foo", "bar", "c", "{foo}2", "{bar}2"];
    let mut command = |_| match (rng.u8(..8), keys[rng.usize(..keys.len())]) {
        (0, key) => json!(["INCRBY", key, "much"]),
        (1, key) => json!(["GET", key]),
        (_, key) => json!(["INCR", key]),
    };

    let commands: Vec<_> = (0..150).map(&mut command).collect();

    let mut confirmed = 0;
    let mut errors = BTreeMap::new();
    while confirmed < commands.len() {
        let end = (confirmed + rng.usize(1..15)).min(commands.len());
        let results =
            pages[rng.usize(..pages.len())].send_batch(confirmed + 1, &commands[confirmed..end]);
        for (index, result) in (confirmed..).zip(results) {
            assert_eq!(
                result["error"].is_null(),
                commands[index][0] == "INCR",
                "seed {seed}, {index}: {result}"
            );
            let first = errors
                .entry(index)
                .or_insert_with(|| result["error"].clone());
            assert_eq!(*first, result["error"], "seed {seed}, {index}");
        }
        confirmed = if rng.bool() { end } else { confirmed };
    }

    for (page, key) in pages.iter().flat_map(|page| keys.map(|key| (page, key))) {
        let count = commands
            .iter()
            .filter(|command| **command == json!(["INCR", key]))
            .count();
        let key = key.replace('{', "%7B").replace('}', "%7D");
        wait_for(&format!("{count} at {key}, seed {seed}"), || {
            (page.read_counter(&key) == count).then_some(())
        });
    }
}

#[test]
#[ignore = "slow: waits in real time"]
fn each_command_counts_once_however_its_retries_are_batched() {
    for seed in 0..3 {
        let machine = start(2, "--ranges 3");
        send_with_losses(seed, &[Page::at(&machine, 0), Page::at(&machine, 1)]);
    }
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_killed_holder_stalls_no_other_range_and_its_readers_recover() {
    let machine = start(2, "");
    let page = Page::at(&machine, 0);
    page.call_with_retries("POST /v1/states/%7Bfoo%7Dcart", &json!({ "delta": MILK }));

    let mut events = page.events(&format!("key=foo&key=bar&source={SOURCE}"));
    let mut cart = page.events("state=%7Bfoo%7Dcart");
    until_event(&mut events, &json!({ "key": "foo" }));
    cart.next();

    let holder = info(&machine, 1, "process_id");
    let supervisor = Frozen::new(machine.supervisor());
    signal(holder.parse().unwrap(), Signal::KILL);
    let commands = [json!(["INCR", "foo"]), json!(["INCR", "bar"])];
    let batch = json!({ "first": 1, "commands": commands });
    wait_for("a rejection", || {
        (page
            .request(&format!("POST /v1/sources/{SOURCE}"), &batch)
            .status
            == 503)
            .then_some(())
    });

    until_event(
        &mut events,
        &json!({ "key": "bar", "value": "1", "sources": { SOURCE: 2 } }),
    );
    let mut late = page.events("key=foo&key=bar");
    assert_eq!(late.next()["key"], "bar");

    drop(supervisor);
    assert_eq!(
        page.send_batch(1, &commands),
        [json!({ "result": 1 }), json!({ "repeated": true })]
    );
    until_event(
        &mut events,
        &json!({ "key": "foo", "value": "1", "sources": { SOURCE: 1 } }),
    );
    until_event(&mut late, &json!({ "key": "foo", "value": "1" }));
    assert_eq!(
        cart.next(),
        json!({ "state": "{foo}cart", "version": MILK })
    );
}

#[test]
#[ignore = "slow: waits in real time"]
fn requests_to_a_frozen_holder_time_out() {
    let machine = start(2, "");
    let page = Page::at(&machine, 0);
    assert_eq!(page.read_counter("foo"), 0);

    let holder = Frozen::new(info(&machine, 1, "process_id").parse().unwrap());
    let mut events = page.events("key=foo&key=%7Bbar%7D");
    until_event(&mut events, &json!({ "key": "{bar}" }));
    assert_eq!(
        page.request("POST /v1/counters/foo", &json!({})).body["code"],
        "CLUSTERDOWN"
    );

    drop(holder);
    machine.client(1).expect(&[("INCR foo", ":1")]);
    until_event(&mut events, &json!({ "key": "foo", "value": "1" }));
}

#[test]
#[ignore = "needs nats-server"]
fn two_sharded_sites_count_once_and_see_each_other() {
    let nats = Nats::start();
    let site = |name| start(2, &format!("--site {name} {}", nats.option()));
    let paris = site("paris");
    let ada = Page::at(&paris, 0);
    assert_eq!(["foo", "bar"].map(|key| ada.read_counter(key)), [0, 0]);
    let tokyo = site("tokyo");
    let bob = Page::at(&tokyo, 1);

    let mut events = bob.events("state=cart&presence=cart&client=bob-0123456789abcdef");
    until_event(&mut events, &json!({ "state": "cart" }));
    ada.call_with_retries("POST /v1/states/cart", &json!({ "delta": MILK }));
    until_event(&mut events, &json!({ "state": "cart", "version": MILK }));

    let address = format!(":{}@", tokyo.port + 1);
    paris
        .client(0)
        .until("CLUSTER NODES", |nodes| nodes.contains(&address));
    drop(
        ada.events("presence=cart&client=ada-0123456789abcdef")
            .next(),
    );
    until_event(
        &mut events,
        &json!({ "client": "ada-0123456789abcdef", "left": true }),
    );

    send_with_losses(7, &[ada, Page::at(&paris, 1), bob, Page::at(&tokyo, 0)]);
}

#[test]
#[ignore = "needs nats-server"]
fn pages_follow_a_range_that_moves() {
    let nats = Nats::start();
    let server = |name, held| {
        start(
            1,
            &format!("--ranges 4 --hold {held} --site {name} {}", nats.option()),
        )
    };

    let [ann, bob, cem] = [server("ann", "0"), server("bob", "1,2"), server("cem", "3")];
    let page = Page::at(&ann, 0);
    let query = format!("key=foo&source={SOURCE}");
    let mut streams = [page.events(&query), Page::at(&cem, 0).events(&query)];
    let mut sent = 0;

    // `foo` is in range 2 of 4. It moves between two other servers, to the page's server, and away from it.
    for (from, to) in [(&bob, &cem), (&cem, &ann), (&ann, &bob)] {
        let is_over = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                // The last command follows the move.
                let mut was_over = false;
                while !was_over {
                    was_over = is_over.load(Ordering::Relaxed);
                    sent += 1;
                    page.send_batch(sent, &[json!(["INCR", "foo"])]);
                }
            });
            run_then_stop(&is_over, || {
                wait_for("the move", || move_range(2, from.port, to.port).ok());
            });
        });

        for events in &mut streams {
            until_event(
                events,
                &json!({ "value": sent.to_string(), "sources": { SOURCE: sent } }),
            );
        }

        // The streams must also report a change that follows their last reads.
        sent += 1;
        page.send_batch(sent, &[json!(["INCR", "foo"])]);
        for events in &mut streams {
            until_event(events, &json!({ "value": sent.to_string() }));
        }
    }
}

#[test]
#[ignore = "needs nats-server"]
fn a_new_range_reports_changes_to_earlier_streams() {
    let nats = Nats::start();
    let server = |name, held| {
        start(
            1,
            &format!("--ranges 3 --hold {held} --site {name} {}", nats.option()),
        )
    };
    let ann = server("ann", "0");
    let bob = server("bob", "1,2");
    let page = Page::at(&ann, 0);
    let mut events = page.events("key=foo");
    events.next();
    wait_for("the move", || move_range(2, bob.port, ann.port).ok());

    for count in 1..=5 {
        page.call_with_retries("POST /v1/counters/foo", &json!({}));
        until_event(&mut events, &json!({ "value": count.to_string() }));
    }
}

#[test]
#[ignore = "slow: waits in real time"]
fn an_outbox_counts_once_across_splits() {
    let mut machine = start(1, "");
    let page = Page::at(&machine, 0);
    let mut commands = vec![
        json!(["INCR", "foo"]),
        json!(["INCR", "bar"]),
        json!(["SADD", "bar", "x"]),
    ];
    let error = page.send_batch(1, &commands).remove(2);

    for (ranges, count) in [(2, 2), (4, 3)] {
        machine.stop();
        let (code, output) = crate::run_quipu(
            &machine.dir,
            &format!("split --data data --ranges {ranges}"),
        );
        assert_eq!(code, Some(0), "{output}");
        machine.restart_with(&format!(
            "--cores 2 --ranges {ranges} --http {} --token-secret {SECRET}",
            page.port
        ));

        // The client has lost the response, and has queued another command.
        let mut expected = vec![json!({ "repeated": true }); commands.len()];
        expected[2] = error.clone();
        expected.push(json!({ "result": count }));
        commands.push(json!(["INCR", "foo"]));
        assert_eq!(page.send_batch(1, &commands), expected);

        until_event(
            &mut page.events(&format!("key=bar&source={SOURCE}")),
            &json!({ "key": "bar", "value": "1", "sources": { SOURCE: 3 } }),
        );
    }
}
