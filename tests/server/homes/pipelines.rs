//! Pipelines and transactions of a client whose site is far from the home.

use std::io::{Read, Write};
use std::net::Shutdown;

use quipu_testkit::{Proxy, Site, connect};

use super::{NULL, retry_while_loading};

/// The delay of the link in each direction.
const DELAY_MS: u64 = 100;

/// A script that records the home's time, as the ID of an entry.
const LOG_TIME: &str = "EVAL redis.call([[XADD]],KEYS[1],[[*]],[[f]],[[v]])return(1) 1 times";

/// Paris, which is the home, and tokyo. Each reaches the other through a proxy with a delay of [`DELAY_MS`].
pub(super) struct DistantPair {
    pub(super) paris: Site,
    pub(super) tokyo: Site,
    pub(super) proxies: [Proxy; 2],
}

impl DistantPair {
    /// Starts both sites. `options` apply to paris only.
    pub(super) fn start(options: &str) -> Self {
        let proxies = [Proxy::start(), Proxy::start()];
        let paris = Site::start(
            "paris",
            &format!("--announce 127.0.0.1:{} {options}", proxies[0].port),
        );
        proxies[0].set_target(paris.port);

        let tokyo = Site::start(
            "tokyo",
            &format!(
                "--announce 127.0.0.1:{} --peer 127.0.0.1:{}",
                proxies[1].port, proxies[0].port
            ),
        );
        proxies[1].set_target(tokyo.port);

        retry_while_loading(&mut tokyo.client(), "LPOP none");
        for proxy in &proxies {
            proxy.shape(DELAY_MS, None);
        }
        Self {
            paris,
            tokyo,
            proxies,
        }
    }
}

/// Sends the commands as one pipeline, and checks that each gets the reply that is paired with it.
fn expect_pipeline(site: &Site, commands: &[(String, String)]) {
    let (lines, expected): (Vec<String>, Vec<String>) = commands.iter().cloned().unzip();
    assert_eq!(site.client().pipeline(&lines), expected);
}

fn to_owned_pairs(commands: &[(&str, &str)]) -> Vec<(String, String)> {
    commands
        .iter()
        .map(|(line, reply)| ((*line).to_owned(), (*reply).to_owned()))
        .collect()
}

#[test]
fn a_pipeline_shares_round_trips_and_keeps_its_order() {
    let far = DistantPair::start("");
    let round = |n: u32| {
        let text = format!("\"{n}\"");
        let number = format!(":{n}");
        to_owned_pairs(&[
            (&format!("RPUSH l {n}"), ":1"),
            ("LPOP l", &text),
            ("LLEN l", ":0"),
            ("PING", "+PONG"),
            ("EVAL return(redis.call([[INCR]],KEYS[1])) 1 n", &number),
            ("GET n", &text),
            (LOG_TIME, ":1"),
            ("MULTI", "+OK"),
            ("INCR m", "+QUEUED"),
            ("EXEC", &format!("*[{number}]")),
            (
                "NONSENSE",
                "-ERR unknown command 'NONSENSE', with args beginning with: ",
            ),
            ("MULTI", "+OK"),
            ("SETNX n 0", "+QUEUED"),
            ("GET m", "+QUEUED"),
            ("PING", "+QUEUED"),
            ("SELECT 0", "+QUEUED"),
            ("EXEC", &format!("*[:0 {text} +PONG +OK]")),
        ])
    };

    let commands: Vec<_> = (1..=100).flat_map(round).collect();
    expect_pipeline(&far.tokyo, &commands);

    // Each round trip leaves a gap between two times at the home. A stall counts as one too, however long it is.
    let entries = far.paris.client().call("XRANGE times - +");
    let time_of = |text: &str| text.split_once('-')?.0.parse::<u64>().ok();
    let times: Vec<_> = entries.split('"').filter_map(time_of).collect();
    let gaps = times
        .windows(2)
        .filter(|pair| pair[1] - pair[0] >= 2 * DELAY_MS);
    assert_eq!(times.len(), 100);
    assert!(gaps.count() < 30, "{times:?}");
}

#[test]
fn a_transaction_at_the_home_can_have_commands_about_the_connection() {
    let far = DistantPair::start("");
    let hash = far
        .paris
        .client()
        .call("SCRIPT LOAD return(7)")
        .trim_matches('"')
        .to_owned();
    far.paris.client().expect(&[("SCRIPT FLUSH", "+OK")]);

    let queue = [
        "SETNX k zero",
        "SELECT 1",
        "SETNX k one",
        "PING",
        "SCRIPT LOAD return(7)",
        &format!("EVALSHA {hash} 0"),
        "CLIENT SETNAME me",
    ];

    let mut commands = to_owned_pairs(&[("MULTI", "+OK")]);
    commands.extend(to_owned_pairs(&queue.map(|line| (line, "+QUEUED"))));
    commands.extend(to_owned_pairs(&[
        ("EXEC", &format!("*[:1 +OK :1 +PONG \"{hash}\" :7 +OK]")),
        ("GETDEL k", "\"one\""),
        ("CLIENT GETNAME", "\"me\""),
        ("SELECT 0", "+OK"),
        ("GETDEL k", "\"zero\""),
    ]));
    expect_pipeline(&far.tokyo, &commands);
}

#[test]
fn the_commands_of_a_disconnected_client_still_run_but_pop_no_element() {
    let far = DistantPair::start("");
    let send_and_leave = |input: &str| {
        let mut stream = connect(far.tokyo.port);
        stream.write_all(input.as_bytes()).unwrap();
        stream.shutdown(Shutdown::Write).unwrap();
        let mut replies = String::new();
        stream.read_to_string(&mut replies).unwrap();
        replies
    };

    assert_eq!(
        send_and_leave("SETNX k v\r\nLPOP l\r\nRPUSH l a b\r\n"),
        ":1\r\n$-1\r\n:2\r\n"
    );
    assert_eq!(send_and_leave("LPOP l\r\nLPOP l\r\nDEL k\r\n"), "");
    far.tokyo
        .client()
        .expect(&[("LPOP l 2", "*[\"a\" \"b\"]"), ("GET k", NULL)]);
}

#[test]
fn local_commands_of_a_pipeline_still_run_while_the_home_is_unreachable() {
    let far = DistantPair::start("--merge n");
    far.proxies.iter().for_each(Proxy::cut);
    far.tokyo
        .client()
        .until("LPOP l", |reply| reply == super::UNREACHABLE);
    let lost = ("LPOP l", super::UNREACHABLE);
    expect_pipeline(
        &far.tokyo,
        &to_owned_pairs(&[lost, ("INCR n", ":1"), lost, ("GET n", "\"1\"")]),
    );
}

#[test]
#[ignore = "slow: large data"]
fn large_strings_are_read_locally_or_in_batches_of_their_own() {
    let far = DistantPair::start("--consistency local=decisions");
    let mut paris = far.paris.client();
    paris.expect(&[
        ("SETRANGE big 99999 x", ":100000"),
        ("SETRANGE local 99999 x", ":100000"),
        (
            "CONFIG SET client-output-buffer-limit 'normal 1mb 0 0'",
            "+OK",
        ),
    ]);

    let mut tokyo = far.tokyo.client();
    let sent = || far.paris.info("total_net_repl_output_bytes");
    tokyo.expect(&[("LPOP none", NULL)]);
    let before = sent();
    let replies = tokyo.pipeline(&["LPOP none", "GET local", "LPOP none"].map(str::to_owned));
    assert!(replies[1].ends_with("x\"") && sent() - before < 50_000);

    let replies = tokyo.pipeline(&vec!["GET big".to_owned(); 15]);
    assert!(replies.iter().all(|reply| reply.ends_with("x\"")));
}
