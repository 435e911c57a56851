//! Sends random pipelines to a site that is not the home and to Redis 7.0, and compares the replies.

use quipu_testkit::Client;

use super::pipelines::DistantPair;
use crate::redis::{Redis, TEMPLATES, normalize_replies, random_command};

/// Number of pipelines in each mode, and of commands or transactions in each pipeline.
const SEEDS: u64 = 25;
const LENGTH: usize = 40;

/// Commands that run at the home in the default mode, or that must stay in order with those. The placeholders are those
/// of [`TEMPLATES`].
const MIXED: &str = "\
    LPOP Q|RPOP Q|RPUSH Q M V|LRANGE Q 0 -1|SET K V NX|GETDEL K|GET K|INCR K|ZADD Z F M|ZPOPMIN Z|ZSCORE Z M|\
    BLPOP Q Q 0.001|BLMOVE q r RIGHT LEFT 0.001|SELECT 0|SELECT 1|SELECT 99|PING|ECHO V|DBSIZE|NONSENSE|LPOP|LPOP Q x|\
    WATCH K|WATCH Q K|UNWATCH|CLIENT SETNAME M|CLIENT GETNAME|FUNCTION FLUSH|EVAL error([[x]]) 0|\
    EVAL return(redis.call([[INCR]],KEYS[1])) 1 K|EVAL_RO return(redis.call([[GET]],KEYS[1])) 1 K";

/// A script, and its hash.
const SCRIPT: &str = "return(redis.call([[RPUSH]],KEYS[1],1))";
const HASH: &str = "36f4ce6f547c528ffe9a69537ecfabec57288487";

#[test]
#[ignore = "needs redis-server"]
fn random_pipelines_get_the_replies_of_redis_in_the_default_mode() {
    compare_random_pipelines("");
}

#[test]
#[ignore = "needs redis-server"]
fn random_pipelines_get_the_replies_of_redis_in_strong_mode() {
    compare_random_pipelines("--consistency strong");
}

#[test]
fn a_forwarded_write_of_the_same_value_aborts_the_transaction_of_its_own_connection() {
    let far = start_near_pair("--consistency strong");
    let lines = ["SET k 1", "WATCH k", "SET k 1", "MULTI", "GET k", "EXEC"].map(str::to_owned);
    assert_eq!(
        far.tokyo.client().pipeline(&lines),
        ["+OK", "+OK", "+OK", "+OK", "+QUEUED", "*-1"]
    );
}

#[test]
fn a_script_that_ran_at_the_home_is_known_at_the_site_of_its_client_until_a_flush() {
    let far = start_near_pair("");
    let exists = format!("SCRIPT EXISTS {HASH}");
    let call = format!("EVALSHA {HASH} 1 l");

    far.tokyo
        .client()
        .expect(&[(&format!("EVAL {SCRIPT} 1 l"), ":1"), (&exists, "*[:1]")]);
    far.paris.client().expect(&[("SCRIPT FLUSH", "+OK")]);

    far.tokyo
        .client()
        .expect(&[("QUIPU.CONSISTENCY * STRONG", "+OK")]);

    assert_eq!(
        far.tokyo
            .client()
            .pipeline(&[call, "SCRIPT FLUSH".into(), exists]),
        [":2", "+OK", "*[:0]"]
    );
}

/// Starts two sites with a delay that is just long enough for commands to wait behind each other.
fn start_near_pair(options: &str) -> DistantPair {
    let far = DistantPair::start(options);
    for proxy in &far.proxies {
        proxy.shape(1, None);
    }
    far
}

fn compare_random_pipelines(options: &str) {
    let redis = Redis::start();
    let far = start_near_pair(options);
    for seed in 0..SEEDS {
        let pipeline = random_pipeline(&mut fastrand::Rng::with_seed(seed));
        let answered = answered_commands(&pipeline);
        let [expected, replies] = [redis.port, far.tokyo.port]
            .map(|port| normalize_replies(&answered, &run_pipeline(port, seed, &pipeline)));

        let turns = expected.iter().zip(&replies).enumerate();
        for (number, (expected, reply)) in turns {
            assert_eq!(
                reply, expected,
                "seed {seed}, reply {number} to {pipeline:.80?}"
            );
        }
    }
}

/// Flushes the server, sends the pipeline, and returns the replies. Odd seeds use RESP3.
fn run_pipeline(port: u16, seed: u64, pipeline: &[String]) -> Vec<String> {
    let mut client = Client::connect(port);
    client.call(&format!("HELLO {}", 2 + seed % 2));
    client.expect(&[("FLUSHALL", "+OK"), ("SCRIPT FLUSH", "+OK")]);
    // The marker ends the replies, however many the server sends.
    client.send(format!("{}\r\nECHO end\r\n", pipeline.join("\r\n")).as_bytes());
    std::iter::from_fn(|| Some(client.reply()).filter(|reply| reply != "\"end\"")).collect()
}

/// Returns the commands of a [`random_pipeline`] that get a reply. In it, `CLIENT REPLY SKIP` and `CLIENT REPLY OFF`
/// each suppress their own reply and the next one.
fn answered_commands(pipeline: &[String]) -> Vec<String> {
    let mut answered = Vec::new();
    let mut lines = pipeline.iter();
    while let Some(line) = lines.next() {
        if line == "CLIENT REPLY SKIP" || line == "CLIENT REPLY OFF" {
            lines.next();
        } else {
            answered.push(line.clone());
        }
    }
    answered
}

fn random_pipeline(rng: &mut fastrand::Rng) -> Vec<String> {
    let is_single = |template: &&str| !["MULTI", "EXEC", "DISCARD"].contains(template);
    let templates = [TEMPLATES, MIXED, MIXED]
        .map(|templates| templates.split('|').filter(is_single).collect::<Vec<_>>());
    let command = |rng: &mut fastrand::Rng| {
        let kind = rng.usize(..templates.len());
        random_command(rng, &templates[kind])
    };

    let mut lines = Vec::new();
    for _ in 0..LENGTH {
        match rng.u8(..20) {
            0..3 => {
                lines.push("MULTI".to_owned());
                for _ in 0..rng.u8(..6) {
                    lines.push(command(rng));
                }
                lines.push("EXEC".to_owned());
            }
            3 => lines.extend([
                format!("SCRIPT LOAD {SCRIPT}"),
                format!("EVALSHA {HASH} 1 q"),
            ]),
            4 => lines.extend(["CLIENT REPLY SKIP".to_owned(), command(rng)]),
            5 if rng.bool() => {
                lines.extend([
                    "CLIENT REPLY OFF".to_owned(),
                    command(rng),
                    "CLIENT REPLY ON".to_owned(),
                ]);
            }
            // Two such values fill one forwarded request.
            5 => lines.push(format!("SET large {} NX GET", "v".repeat(40_000))),
            _ => lines.push(command(rng)),
        }
    }

    lines
}
