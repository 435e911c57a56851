//! The HTTP API for browsers: CRDT states of the library, presence, access tokens, and outboxes. An *outbox* is the
//! queue of numbered commands of a source.

use std::io::Read;
use std::time::{SystemTime, UNIX_EPOCH};

use quipu_server::Claims;
use quipu_testkit::{Proxy, Run, Site, quipu_command, temp_dir, wait_for};
use serde_json::{Value, json};

use crate::failover::Voters;
use crate::http::{Events, HttpApi, send_request};
use crate::run_quipu;

const SECRET: &str = "0123456789abcdef0123456789abcdef";
const OPTIONS: &str = "--http 0 --token-secret 0123456789abcdef0123456789abcdef";
const SOURCE: &str = "source-0123456789";

/// Deltas of a `GSet` in base64: two that add one element each, and the empty one.
const MILK: &str = "AQQBBG1pbGs=";
const TEA: &str = "AQQBA3RlYQ==";
const EMPTY: &str = "AQQA";

/// A browser client with an access token.
struct Page<'a> {
    site: &'a Site,
    token: String,
}

impl<'a> Page<'a> {
    /// Returns a page whose token expires after `seconds`. It may read `public:*`, and write `cart` and `likes*`.
    #[expect(clippy::disallowed_methods, reason = "tokens expire in real time")]
    fn expiring(site: &'a Site, user: &str, seconds: u64) -> Self {
        let expires = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap()
            .as_secs()
            + seconds;
        let read = vec!["public:*".into()];
        let write = vec!["cart".into(), "likes*".into()];
        Self {
            site,
            token: Claims {
                user: Some(user.into()),
                expires,
                read,
                write,
            }
            .sign(SECRET),
        }
    }

    fn new(site: &'a Site, user: &str) -> Self {
        Self::expiring(site, user, 3600)
    }

    #[track_caller]
    fn call_http(&self, line: &str, body: &Value, status: u16) -> Value {
        self.site.call_http(
            &format!("{line}?token={}", self.token),
            &body.to_string(),
            status,
        )
    }

    /// Posts a delta or a version to the state `cart`, checks the status, and returns the body.
    #[track_caller]
    fn exchange(&self, offer: &Value, status: u16) -> Value {
        self.call_http("POST /v1/states/cart", offer, status)
    }

    /// Sends commands of the source `SOURCE`, numbered from `first`, and returns the body.
    #[track_caller]
    fn send_batch(&self, first: u64, commands: &Value) -> Value {
        self.call_http(
            &format!("POST /v1/sources/{SOURCE}"),
            &json!({ "first": first, "commands": commands }),
            200,
        )
    }

    fn events(&self, query: &str) -> Events {
        Events::open(self.site, &format!("{query}&token={}", self.token))
    }
}

fn two_sites() -> [Site; 2] {
    let paris = Site::start("paris", OPTIONS);
    let tokyo = Site::start(
        "tokyo",
        &format!("{OPTIONS} --peer 127.0.0.1:{}", paris.port),
    );
    paris.client().call("SET linked yes");
    tokyo
        .client()
        .until("GET linked", |reply| reply == "\"yes\"");
    [paris, tokyo]
}

#[test]
fn a_state_reaches_other_sites_survives_a_crash_and_stays_removed() {
    let [mut paris, tokyo] = two_sites();
    let ada = Page::new(&paris, "ada");
    let bob = Page::new(&tokyo, "bob");
    let mut events = bob.events("state=cart");
    assert_eq!(events.next(), json!({ "state": "cart", "version": null }));

    let generation = ada.exchange(&json!({ "delta": MILK }), 200)["generation"].clone();
    assert_eq!(events.next(), json!({ "state": "cart", "version": MILK }));
    let exchanged =
        json!({ "news": false, "generation": generation, "delta": MILK, "version": MILK });
    assert_eq!(bob.exchange(&json!({ "version": "" }), 200), exchanged);

    let offer = json!({ "delta": TEA, "generation": generation });
    assert_eq!(
        ada.exchange(&offer, 200),
        json!({ "news": true, "generation": generation })
    );
    assert_eq!(events.next(), json!({ "state": "cart", "delta": TEA }));
    assert_eq!(
        bob.events("key=cart").next()["value"],
        json!(["milk", "tea"])
    );

    paris.kill();
    paris.restart();
    let ada = Page::new(&paris, "ada");
    assert_eq!(
        ada.call_http("GET /v1/states/cart", &json!({}), 200),
        json!({ "value": ["milk", "tea"] })
    );

    let mut events = bob.events("state=cart");
    events.next();
    ada.call_http("DELETE /v1/states/cart", &json!({}), 204);
    assert_eq!(events.next(), json!({ "state": "cart", "version": null }));
    assert_eq!(bob.exchange(&offer, 410)["code"], "REMOVED");
    tokyo.client().expect(&[("EXISTS cart", ":0")]);
}

#[test]
fn a_first_upload_has_a_generation_if_the_key_was_created_empty() {
    let site = Site::start("paris", OPTIONS);
    let ada = Page::new(&site, "ada");
    assert_eq!(
        ada.exchange(&json!({ "delta": EMPTY }), 200)["generation"],
        Value::Null
    );
    let generation =
        ada.exchange(&json!({ "delta": EMPTY, "create": true }), 200)["generation"].clone();

    let upload = json!({ "delta": MILK, "generation": generation });
    ada.exchange(&upload, 200);
    site.client().expect(&[("DEL cart", ":1")]);
    assert_eq!(ada.exchange(&upload, 410)["code"], "REMOVED");
}

#[test]
fn sites_agree_on_a_state_after_two_pages_have_shared_a_writer_id() {
    // Two first additions to an `OrSet` by one writer.
    let [milk, tea] = [
        "AQUBBnNoYXJlZAEBAAABBnNoYXJlZAEBAARtaWxr",
        "AQUBBnNoYXJlZAEBAAABBnNoYXJlZAEBAAN0ZWE=",
    ];

    let [mut paris, mut tokyo] = two_sites();
    paris.client().expect(&[
        ("QUIPU.CONSISTENCY cart DECISIONS", "+OK"),
        ("WAIT 1 0", ":1"),
    ]);
    tokyo.until_member();
    tokyo.kill();

    Page::new(&paris, "ada").exchange(&json!({ "delta": milk }), 200);
    paris.kill();
    tokyo.restart();
    Page::new(&tokyo, "bob").exchange(&json!({ "delta": tea }), 200);

    paris.options = format!("--peer 127.0.0.1:{}", tokyo.port);
    paris.restart();
    wait_for("equal states", || {
        let [here, there] = [&paris, &tokyo].map(|site| site.client().call("QUIPU.STATE GET cart"));
        (here == there).then_some(())
    });
}

#[test]
fn a_refused_exchange_changes_nothing() {
    let site = Site::start("paris", OPTIONS);
    let ada = Page::new(&site, "ada");
    ada.exchange(&json!({ "delta": MILK }), 200);
    site.client()
        .expect(&[("CONFIG SET http-max-key-size 10", "+OK")]);

    for (offer, status, code) in [
        (json!({ "delta": "AQQBBG1p" }), 400, json!("BADSTATE")),
        (
            json!({ "delta": TEA, "version": "/w==" }),
            400,
            json!("BADSTATE"),
        ),
        (json!({ "delta": "not base64" }), 400, Value::Null),
        (json!({ "delta": "AQIA" }), 409, json!("WRONGTYPE")),
        (json!({ "delta": TEA }), 413, json!("TOOLARGE")),
    ] {
        assert_eq!(ada.exchange(&offer, status)["code"], code, "{offer}");
    }

    assert_eq!(
        ada.call_http("GET /v1/states/cart", &json!({}), 200),
        json!({ "value": ["milk"] })
    );
    assert_eq!(
        site.metric("quipu_http_refusals_total{code=\"BADSTATE\"}"),
        2
    );
}

#[test]
fn a_saved_file_keeps_states() {
    let site = Site::start("paris", "--http 0");
    site.call_http(
        "POST /v1/states/cart",
        &json!({ "delta": MILK }).to_string(),
        200,
    );
    site.client().expect(&[("SAVE", "+OK")]);

    let other = Site::start("tokyo", "--http 0");
    let (code, output) = run_quipu(
        &site.dir,
        &format!("import data/dump.rdb --server 127.0.0.1:{}", other.port),
    );
    assert_eq!(code, Some(0), "{output}");
    assert_eq!(
        other.call_http("GET /v1/states/cart", "", 200),
        json!({ "value": ["milk"] })
    );
}

#[test]
fn commands_of_a_source_count_once_at_any_site() {
    let [paris, tokyo] = two_sites();
    let here = Page::new(&paris, "ada");
    let there = Page::new(&tokyo, "ada");

    let like = json!(["INCR", "likes"]);
    assert_eq!(
        here.send_batch(1, &json!([like])),
        json!({ "position": 1, "results": [{ "result": 1 }] })
    );

    let refused = [
        json!(["INCR", "other"]),
        json!(["SADD", "likes", "a"]),
        json!(["INCRBY", "likes"]),
    ];
    let results = there.send_batch(
        1,
        &json!([like, refused[0], refused[1], refused[2], ["FLUSHALL"], like]),
    );
    let codes: Vec<_> = (1..5)
        .map(|index| &results["results"][index]["error"].as_str().unwrap()[..3])
        .collect();
    assert_eq!(codes, ["NOP", "WRO", "ERR", "ERR"], "{results}");
    assert_eq!(
        [&results["results"][0], &results["results"][5]],
        [&json!({ "repeated": true }), &json!({ "result": 2 })]
    );

    // The client retries, as if the response had been lost.
    let again = here.send_batch(
        1,
        &json!([like, refused[0], refused[1], refused[2], ["FLUSHALL"], like]),
    );
    assert!(
        (1..5).all(|index| again["results"][index] == results["results"][index]),
        "{again}"
    );

    assert_eq!(
        here.send_batch(6, &json!([like])),
        json!({ "position": 6, "results": [{ "repeated": true }] })
    );

    // The client has dropped commands that were too old.
    assert_eq!(
        here.send_batch(9, &json!([like])),
        json!({ "position": 9, "results": [{ "result": 3 }] })
    );

    let ttl = paris.client().call(&format!("TTL quipu:source:{SOURCE}"));
    assert!(ttl.starts_with(":259"), "{ttl}");
}

#[test]
fn a_rejection_is_reported_until_a_response_arrives_although_its_batch_grows() {
    let site = Site::start("paris", OPTIONS);
    let ada = Page::new(&site, "ada");
    let like = json!(["INCR", "likes"]);
    let denied = json!(["INCR", "other"]);
    let error = ada.send_batch(1, &json!([denied]))["results"][0].clone();
    ada.send_batch(1, &json!([denied, like, denied]));

    // A retry gets the stored errors, even for commands that would now be allowed.
    let results = ada.send_batch(1, &json!([like, like, like, like]))["results"].clone();
    assert_eq!(
        results,
        json!([error, { "repeated": true }, error, { "result": 2 }])
    );

    site.client().expect(&[("ACL SETUSER default -set", "+OK")]);
    assert_eq!(
        ada.send_batch(5, &json!([denied, like]))["results"],
        json!([error, { "result": 3 }])
    );
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_rejection_is_stored_although_the_client_leaves_during_its_batch() {
    let [to_paris, to_tokyo] = [Proxy::start(), Proxy::start()];
    let home = Site::start(
        "paris",
        &format!("{OPTIONS} --announce 127.0.0.1:{}", to_paris.port),
    );
    to_paris.set_target(home.port);

    let options = format!(
        "{OPTIONS} --announce 127.0.0.1:{} --peer 127.0.0.1:{}",
        to_tokyo.port, to_paris.port
    );
    let tokyo = Site::start("tokyo", &options);
    to_tokyo.set_target(tokyo.port);

    tokyo
        .client()
        .until("SETNX likes:text words", |reply| reply.starts_with(':'));
    to_paris.shape(300, None);
    to_tokyo.shape(300, None);

    let batch =
        json!({ "first": 1, "commands": [["INCR", "likes:text"], ["INCR", "likes"]] }).to_string();

    let token = Page::new(&tokyo, "ada").token;
    let page = send_request(
        tokyo.http_port("openapi.json"),
        &format!("POST /v1/sources/{SOURCE}?token={token}"),
        "",
        &batch,
    );

    home.client().until("GET likes", |reply| reply == "\"1\"");
    drop(page);
    home.client()
        .until(&format!("GET quipu:source:{SOURCE}:refused"), |reply| {
            reply.contains("not an integer")
        });
}

#[test]
fn an_error_of_the_execution_is_stored_with_its_batch() {
    let sites = two_sites();
    let like = json!(["INCR", "likes"]);
    let wrong = json!(["SADD", "likes", "a"]);
    let batch = json!([like, wrong, ["INCR", "other"], like, wrong]);

    // One of the sites is the home, and the other one forwards its batch.
    for (site, first) in sites.iter().zip([1, 6]) {
        let ada = Page::new(site, "ada");
        let results = ada.send_batch(first, &batch)["results"].take();
        assert!(
            results[1]["error"]
                .as_str()
                .unwrap()
                .starts_with("WRONGTYPE"),
            "{results}"
        );

        // After a batch, a second transaction stores the batch's errors in this key. Simulate a crash before it.
        site.client()
            .expect(&[(&format!("DEL quipu:source:{SOURCE}:refused"), ":1")]);

        let error = &results[1];
        let repeated = json!({ "repeated": true });
        let again = ada.send_batch(first, &batch)["results"].take();
        assert_eq!(
            [0, 1, 3, 4].map(|index| &again[index]),
            [&repeated, error, &repeated, error]
        );
    }
}

#[test]
fn an_outbox_is_never_evicted() {
    let site = Site::start(
        "paris",
        &format!("{OPTIONS} --maxmemory-policy volatile-lru"),
    );
    let ada = Page::new(&site, "ada");
    let batch = json!([["INCR", "likes"], ["INCR", "other"]]);
    let error = ada.send_batch(1, &batch)["results"][1].clone();

    let mut client = site.client();
    client.expect(&[
        ("SET cached 1 EX 600", "+OK"),
        ("CONFIG SET maxmemory 1", "+OK"),
    ]);
    client.until("SET new 1", |reply| reply.starts_with("-OOM"));
    client.expect(&[("EXISTS cached", ":0"), ("CONFIG SET maxmemory 0", "+OK")]);
    client.until("SET new 1", |reply| reply == "+OK");
    assert_eq!(
        ada.send_batch(1, &batch)["results"],
        json!([{ "repeated": true }, error])
    );
}

#[test]
#[ignore = "slow: waits in real time"]
fn states_and_commands_of_a_source_survive_the_loss_of_an_elected_home() {
    let mut voters = Voters::start_with([
        &format!("{OPTIONS} --failover --consistency cart=strong"),
        OPTIONS,
        OPTIONS,
    ]);

    let [leader, one, other] = voters.roles();
    let like = json!(["INCR", "likes"]);
    let page = Page::new(&voters.sites[leader], "ada");
    let generation = page.exchange(&json!({ "delta": MILK }), 200)["generation"].clone();
    assert_eq!(
        page.send_batch(1, &json!([like])),
        json!({ "position": 1, "results": [{ "result": 1 }] })
    );

    voters.sites[leader].kill();

    let page = Page::new(&voters.sites[one], "ada");
    let results = json!([{ "repeated": true }, { "result": 2 }]);
    assert_eq!(
        page.send_batch(1, &json!([like, like])),
        json!({ "position": 2, "results": results })
    );

    let offer = json!({ "delta": TEA, "generation": generation });
    assert_eq!(
        page.exchange(&offer, 200),
        json!({ "news": true, "generation": generation })
    );

    let reader = Page::new(&voters.sites[other], "bob");
    assert_eq!(
        reader.call_http("GET /v1/states/cart", &json!({}), 200),
        json!({ "value": ["milk", "tea"] })
    );
    voters.sites[other]
        .client()
        .until("GET likes", |likes| likes == "\"2\"");
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_value_always_matches_the_positions_in_its_event() {
    const LIKES: u64 = 150;
    let [paris, tokyo] = two_sites();
    let ada = Page::new(&tokyo, "ada");
    let query = format!("key=likes&source={SOURCE}");
    let mut streams = [Page::new(&paris, "ada").events(&query), ada.events(&query)];

    std::thread::scope(|scope| {
        scope.spawn(|| {
            for number in 1..=LIKES {
                ada.send_batch(number, &json!([["INCR", "likes"]]));
            }
        });
        for events in &mut streams {
            let mut position = 0;
            while position < LIKES {
                let event = events.next();
                position = event["sources"][SOURCE].as_u64().unwrap();
                assert_eq!(
                    event["value"].as_str().unwrap_or("0"),
                    position.to_string(),
                    "{event}"
                );
            }
        }
    });
}

#[test]
fn presence_reaches_other_sites_and_ends_with_the_last_stream() {
    let [paris, tokyo] = two_sites();
    let ada = Page::new(&paris, "ada");
    let bob = Page::new(&tokyo, "bob");
    let query = |client: &str| format!("presence=public:note&client={client}-0123456789abcdef");
    let mut watcher = bob.events(&query("bob"));
    assert_eq!(watcher.next()["joined"], true);

    paris
        .client()
        .until("PUBLISH quipu:presence:public:note junk", |receivers| {
            receivers == ":1"
        });

    let streams = [(); 2].map(|()| ada.events(&query("ada")));
    let about = |name: &str, value: Value| {
        let mut event =
            json!({ "presence": "public:note", "client": "ada-0123456789abcdef", "user": "ada" });
        event[name] = value;
        event
    };
    assert_eq!(
        [watcher.next(), watcher.next()],
        [(); 2].map(|()| about("joined", true.into()))
    );

    let [first, second] = streams;
    drop(first);
    wait_for("the end of the first stream", || {
        (paris.metric("quipu_http_event_streams") == 1).then_some(())
    });

    let value = json!({ "client": "ada-0123456789abcdef", "number": 1, "value": "a\nb" });
    ada.call_http("POST /v1/presence/public:note", &value, 204);
    assert_eq!(watcher.next()["value"], "a\nb");
    drop(second);
    assert_eq!(watcher.next(), about("left", true.into()));
}

#[test]
fn a_token_gives_its_rights_and_no_others() {
    let site = Site::start("paris", &format!("{OPTIONS} --requirepass sesame"));
    let ada = Page::new(&site, "ada");
    let presence = json!({ "client": SOURCE, "number": 1, "value": 1 });

    for (line, body, status) in [
        ("POST /v1/counters/likes", json!({}), 200),
        ("GET /v1/counters/public:views", json!({}), 200),
        ("POST /v1/states/public:note", json!({ "version": "" }), 200),
        ("POST /v1/states/public:note", json!({ "delta": MILK }), 403),
        ("POST /v1/counters/public:views", json!({}), 403),
        ("DELETE /v1/states/public:note", json!({}), 403),
        ("GET /v1/strings/private", json!({}), 403),
        ("GET /v1/states/private", json!({}), 403),
        ("POST /v1/states/private", json!({ "version": "" }), 403),
        ("POST /v1/presence/private", presence, 403),
        ("POST /v1/stocks/likes/add", json!({}), 403),
        ("POST /v1/commands", json!([["GET", "likes"]]), 403),
        ("GET /metrics", json!({}), 403),
    ] {
        ada.call_http(line, &body, status);
    }

    assert!(
        ada.send_batch(1, &json!([["DEL", "likes", "private"]]))["results"][0]["error"].is_string()
    );
    site.call_http(
        &format!("GET /v1/events?prefix=likes&token={}", ada.token),
        "",
        403,
    );

    let mut events = ada.events(&format!(
        "key=private&state=private&presence=private&client={SOURCE}&key=likes"
    ));
    for field in ["key", "state", "presence"] {
        let event = events.next();
        assert!(
            event[field] == "private" && event["error"].as_str().unwrap().starts_with("NOPERM"),
            "{event}"
        );
    }
    assert_eq!(events.next()["value"], "1");

    site.call_http("GET /v1/counters/likes", "", 401);
    let forged = Page {
        site: &site,
        token: format!("{}A", ada.token),
    };
    assert_eq!(
        forged.call_http("GET /v1/counters/likes", &json!({}), 401)["code"],
        "BADTOKEN"
    );
    assert_eq!(
        Site::start("open", OPTIONS).call_http("GET /v1/counters/likes", "", 401)["code"],
        "BADTOKEN"
    );
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_stream_ends_when_its_token_expires() {
    let site = Site::start("paris", OPTIONS);
    let ada = Page::expiring(&site, "ada", 3);
    let header = format!("Authorization: Bearer {}\r\n", ada.token);
    let mut text = String::new();
    send_request(
        site.http_port("openapi.json"),
        "GET /v1/events?key=likes",
        &header,
        "",
    )
    .read_to_string(&mut text)
    .unwrap();
    assert!(text.contains("data: "), "{text}");

    let line = format!("GET /v1/counters/likes?token={}", ada.token);
    wait_for("the expiry", || {
        (site.request(&line, "", "").body["code"] == "EXPIRED").then_some(())
    });
}

#[test]
fn rates_sizes_and_streams_are_limited() {
    let site = Site::start("paris", OPTIONS);
    let set = |settings: &str| {
        site.client()
            .expect(&[(&format!("CONFIG SET {settings}"), "+OK")]);
    };
    let [ada, bob] = ["ada", "bob"].map(|user| Page::new(&site, user));

    set("http-max-key-size 1kb http-client-streams 1");
    let add = |number: usize| json!(["SADD", "likes:by", format!("{number:0300}")]);
    let results = ada.send_batch(
        1,
        &json!([add(1), add(2), add(3), add(4), ["SREM", "likes:by", "a"]]),
    )["results"]
        .clone();
    assert!(
        results[0]["result"] == 1 && results[3]["error"].is_string() && results[4]["result"] == 0,
        "{results}"
    );

    ada.call_http(
        "POST /v1/sets/likes:by",
        &json!({ "members": ["x".repeat(500)] }),
        413,
    );

    let increment = format!("POST /v1/counters/likes:0?token={}", ada.token);
    for id in 0..20 {
        let header = format!("Idempotency-Key: {id}\r\n");
        assert_eq!(site.request(&increment, &header, "").status, 200);
    }

    let mut events = ada.events("key=likes");
    events.next();
    site.call_http(
        &format!("GET /v1/events?key=likes&token={}", ada.token),
        "",
        429,
    );

    let is_limited = |page: &Page<'_>, key: &str| {
        let line = format!("POST /v1/counters/{key}?token={}", page.token);
        (0..20).any(|_| site.request(&line, "", "").body["code"] == "RATELIMIT")
    };

    set("http-key-rate 1");
    assert!(is_limited(&ada, "likes:1"));
    ada.call_http("POST /v1/counters/likes:2", &json!({}), 200);
    set("http-key-rate 0 http-client-rate 1");
    assert!(is_limited(&ada, "likes:3"));
    bob.call_http("POST /v1/counters/likes:3", &json!({}), 200);

    // A batch counts as several requests, and still gets its turn.
    let batch = json!({ "first": 1, "commands": vec![["INCR", "likes:4"]; 5] }).to_string();
    let line = format!("POST /v1/sources/batch-0123456789?token={}", ada.token);
    wait_for("the batch", || {
        (site.request(&line, "", &batch).status == 200).then_some(())
    });

    // A stream of many keys uses up the rate, too.
    let cy = Page::new(&site, "cy");
    cy.events(&["key=likes"; 500].join("&")).next();
    cy.call_http("POST /v1/counters/likes:3", &json!({}), 429);
}

#[test]
fn the_program_signs_tokens_that_the_server_accepts() {
    let site = Site::start("paris", OPTIONS);
    let mut in_variable = quipu_command("token --write likes");
    let quiet = in_variable.env("QUIPU_TOKEN_SECRET", SECRET).run();
    assert!(quiet.status.success() && quiet.stderr.is_empty());

    let output = quipu_command(&format!("token --write likes --token-secret={SECRET}")).run();
    let [token, warning] =
        [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    assert!(
        warning.contains("set QUIPU_TOKEN_SECRET") && !warning.contains(SECRET),
        "{warning}"
    );
    Page {
        site: &site,
        token: token.trim().to_owned(),
    }
    .call_http("POST /v1/counters/likes", &json!({}), 200);

    let (code, output) = run_quipu(&temp_dir(), "serve --port 0 --token-secret hunter2");
    assert!(
        code != Some(0) && output.contains("32 bytes") && !output.contains("hunter2"),
        "{output}"
    );
}
