//! Graceful shutdowns and moves of ranges lose no job, that is, no element that was popped for a client.

use quipu_testkit::{Client, Proxy, Site};

use super::until_waiting;
use crate::nats::Nats;
use crate::repair::start_copy;

/// Starts paris, the home, and tokyo, which reaches it through a proxy.
fn start_proxied_sites() -> (Site, Site, Proxy) {
    let proxy = Proxy::start();
    let paris = Site::start("paris", &format!("--announce 127.0.0.1:{}", proxy.port));
    proxy.set_target(paris.port);
    // Tokyo announces an unusable address, so that paris cannot bypass the proxy.
    let tokyo = Site::start(
        "tokyo",
        &format!("--announce 127.0.0.1:0 --peer 127.0.0.1:{}", proxy.port),
    );
    tokyo.client().until("LPOP none", |reply| reply == "$-1");
    (paris, tokyo, proxy)
}

/// Sends a command on a new connection, without reading its reply.
fn connect_and_send(site: &Site, line: &str) -> Client {
    let mut client = site.client();
    client.send(format!("{line}\r\n").as_bytes());
    client
}

/// Pairs of a blocking command and a write that unblocks it.
const BLOCKING_COMMANDS: [(&str, &str); 4] = [
    ("BLPOP list 0", "RPUSH list job"),
    ("BLMOVE source active LEFT LEFT 0", "RPUSH source job"),
    ("BZPOPMIN scores 0", "ZADD scores 1 job"),
    (
        "XREADGROUP GROUP g c BLOCK 0 STREAMS stream >",
        "XADD stream * a job",
    ),
];

#[test]
#[ignore = "slow: waits in real time"]
fn jobs_in_transit_reach_their_clients_when_the_site_of_the_clients_stops() {
    let (paris, mut tokyo, proxy) = start_proxied_sites();
    let mut producer = paris.client();
    producer.expect(&[
        ("XGROUP CREATE stream g $ MKSTREAM", "+OK"),
        ("RPUSH ready job job", ":2"),
    ]);
    producer.expect(&[("SADD set job", ":1")]);

    let mut workers = Vec::from(BLOCKING_COMMANDS.map(|(line, _)| connect_and_send(&tokyo, line)));
    let idle = connect_and_send(&tokyo, "BLPOP later 0");
    until_waiting(&paris, 5);

    proxy.shape(250, None);
    let pops = [
        "LPOP ready",
        "SPOP set",
        "EVAL \"return redis.call('LPOP', KEYS[1])\" 1 ready",
    ];
    workers.extend(pops.map(|line| connect_and_send(&tokyo, line)));
    producer.until("EXISTS ready set", |reply| reply == ":0");
    producer.pipeline(&BLOCKING_COMMANDS.map(|(_, line)| line.to_owned()));

    assert_eq!(tokyo.stop(), Some(0));
    for worker in workers {
        let reply = worker.read_until_closed();
        assert!(reply.contains("job"), "{reply}");
    }
    // As in Redis, a client without a job loses its connection and gets no reply.
    assert_eq!(idle.read_until_closed(), "");
    producer.expect(&[
        ("RPUSH later job", ":1"),
        ("EXISTS later list source scores", ":1"),
    ]);
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_job_for_a_disconnected_client_returns_to_the_home_before_its_site_stops() {
    let (paris, mut tokyo, proxy) = start_proxied_sites();
    let worker = connect_and_send(&tokyo, "BLPOP jobs 0");
    until_waiting(&paris, 1);
    proxy.shape(250, None);
    paris
        .client()
        .expect(&[("RPUSH jobs a", ":1"), ("LLEN jobs", ":0")]);

    drop(worker);
    tokyo
        .client()
        .until("INFO clients", |info| info.contains("blocked_clients:0"));
    assert_eq!(tokyo.stop(), Some(0));
    paris.client().expect(&[("LRANGE jobs 0 -1", "*[\"a\"]")]);
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_home_that_stops_sends_its_results_over_a_slow_link() {
    let (mut paris, tokyo, proxy) = start_proxied_sites();
    let [mut served, mut waiting] =
        ["BLPOP jobs 0", "BLPOP later 0"].map(|line| connect_and_send(&tokyo, line));
    until_waiting(&paris, 2);

    proxy.shape(20, Some(2_000_000));
    let job = "x".repeat(1_500_000);
    let mut producer = paris.client();
    producer.send(
        format!(
            "*3\r\n$5\r\nRPUSH\r\n$4\r\njobs\r\n${}\r\n{job}\r\n",
            job.len()
        )
        .as_bytes(),
    );
    assert_eq!(producer.reply(), ":1");

    assert_eq!(paris.stop(), Some(0));
    assert!(served.reply().contains(&job));
    tokyo.client().expect(&[("RPUSH later a", ":1")]);
    assert_eq!(waiting.reply(), "*[\"later\" \"a\"]");
}

#[test]
#[ignore = "slow: large data"]
fn a_pending_reply_reaches_a_slow_reader_during_a_shutdown() {
    const SIZE: usize = 16 << 20;
    let paris = Site::start("paris", "");
    let mut client = paris.client();
    client.call(&format!("SETRANGE job {} x", SIZE - 1));

    let mut worker = connect_and_send(&paris, "GETDEL job");
    client.until("EXISTS job", |reply| reply == ":0");
    let mut idle = paris.client();
    idle.call("PING");

    client.send(b"SHUTDOWN\r\n");
    assert_eq!(
        (client.read_until_closed(), idle.read_until_closed()),
        Default::default()
    );
    assert!(worker.reply().ends_with("x\""));
    assert_eq!(paris.process.until_exited(), Some(0));
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_job_that_a_stop_cannot_drain_returns_once_after_the_next_start() {
    let (paris, mut tokyo, proxy) = start_proxied_sites();
    let _workers = ["BLPOP jobs 0", "BLPOP later 0"].map(|line| connect_and_send(&tokyo, line));
    until_waiting(&paris, 2);

    proxy.drop_replies();
    let mut producer = paris.client();
    producer.expect(&[("RPUSH jobs a b", ":2"), ("LLEN jobs", ":1")]);
    proxy.cut();
    assert_eq!(tokyo.stop(), Some(0));
    tokyo.until_reported("the home has not answered 2 requests");

    // The unanswered requests also survive another start and stop while the home is unreachable.
    tokyo.restart();
    assert_eq!(tokyo.stop(), Some(0));

    proxy.heal();
    tokyo.restart();
    producer.until("LRANGE jobs 0 -1", |jobs| jobs == "*[\"a\" \"b\"]");

    tokyo.kill();
    tokyo.restart();
    tokyo.client().until("LPOP none", |reply| reply == "$-1");
    assert_eq!(tokyo.stop(), Some(0));
    producer.expect(&[("LLEN jobs", ":2")]);
    assert!(tokyo.files().all(|name| name != "open-requests"));
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_copy_of_a_directory_does_not_return_the_jobs_of_its_original() {
    let (paris, mut tokyo, proxy) = start_proxied_sites();
    let _worker = connect_and_send(&tokyo, "BLPOP jobs 0");
    until_waiting(&paris, 1);

    proxy.drop_replies();
    let mut producer = paris.client();
    producer.expect(&[("RPUSH jobs a b", ":2"), ("LLEN jobs", ":1")]);
    proxy.cut();
    assert_eq!(tokyo.stop(), Some(0));
    proxy.heal();

    let mut rome = start_copy(&tokyo, "rome", "--new-site rome");
    rome.client().until("LPOP none", |reply| reply == "$-1");
    assert_eq!(rome.stop(), Some(0));
    producer.expect(&[("LLEN jobs", ":1")]);

    let _moved = start_copy(&tokyo, "tokyo", "--moved");
    producer.until("LRANGE jobs 0 -1", |jobs| jobs == "*[\"a\" \"b\"]");
}

#[test]
#[ignore = "needs nats-server"]
fn jobs_in_transit_reach_their_clients_when_their_range_moves_away() {
    let nats = Nats::start();
    let proxy = Proxy::slow(nats.port, 0, u32::MAX);
    let start = |name, ranges, port| {
        Site::start(
            name,
            &format!("--ranges 2 --hold {ranges} {}", Nats::option_at(port)),
        )
    };

    let paris = start("paris", "0,1", nats.port);
    let mut producer = paris.client();
    producer.until("RPUSH {foo}ready job", |reply| reply == ":1");

    let tokyo = start("tokyo", "0,1", proxy.port);
    let mut operator = tokyo.client();
    operator.until("CLUSTER NODES", |nodes| {
        nodes.contains(&format!(":{}@", paris.port))
    });
    // Once tokyo knows of paris, it redirects clients until it has announced the range itself.
    operator.until("LPOP {foo}none", |reply| reply == "$-1");

    let [mut blocked, mut idle] =
        ["BLPOP {foo}jobs 0", "BLPOP {foo}later 0"].map(|line| connect_and_send(&tokyo, line));
    until_waiting(&paris, 2);

    proxy.shape(200, None);
    let mut popping = connect_and_send(&tokyo, "LPOP {foo}ready");
    producer.until("LLEN {foo}ready", |reply| reply == ":0");
    producer.expect(&[("RPUSH {foo}jobs job", ":1")]);

    operator.expect(&[("CONFIG SET hold 0", "+OK")]);
    assert_eq!(
        [blocked.reply(), popping.reply()],
        ["*[\"{foo}jobs\" \"job\"]", "\"job\""]
    );
    assert!(idle.reply().starts_with("-MOVED "));
    tokyo.until_reported("this server has released it");
    producer.expect(&[("RPUSH {foo}later job", ":1"), ("LLEN {foo}later", ":1")]);
}
