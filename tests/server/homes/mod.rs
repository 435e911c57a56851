//! Decisions, which one site, the home, runs for the clients of all sites.

mod differential;
mod modes;
mod operating;
mod pipelines;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering};

use quipu_testkit::{Client, Run, Site, quipu_command};

/// The null reply.
const NULL: &str = "$-1";

/// The reply while the home, paris, is unreachable.
const UNREACHABLE: &str = "-LOADING paris decides about this key and cannot be reached: try again, or move the home with `quipu home`";

/// Runs `quipu home` with these arguments against `site`, and checks that it succeeds.
fn move_home(site: &Site, options: &[&str]) {
    let server = format!("127.0.0.1:{}", site.port);
    let output = quipu_command("home")
        .args(["--server", &server])
        .args(options)
        .run();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

/// Repeats a command while it fails with `LOADING`, as it does while the home is unreachable. Returns the first other
/// reply.
fn retry_while_loading(client: &mut Client, line: &str) -> String {
    client.until(line, |reply| !reply.starts_with("-LOADING "))
}

/// Returns the fencing token of the key `lock`.
fn fencing_token(client: &mut Client) -> u64 {
    retry_while_loading(client, "QUIPU.FENCE lock")
        .trim_start_matches(':')
        .parse()
        .unwrap()
}

/// Runs `act` for each client on a thread of its own, and returns the results in the order of the clients.
fn run_concurrently<T: Send>(
    clients: &mut [Client],
    act: impl Fn(&mut Client) -> T + Sync,
) -> Vec<T> {
    let act = &act;
    std::thread::scope(|scope| {
        let threads: Vec<_> = clients
            .iter_mut()
            .map(|client| scope.spawn(move || act(client)))
            .collect();
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap())
            .collect()
    })
}

#[test]
#[ignore = "slow: sustained load"]
fn elements_and_locks_are_handed_out_once_in_the_whole_cluster() {
    let paris = Site::start("paris", "");
    let tokyo = Site::join("tokyo", &paris);
    let oslo = Site::join("oslo", &paris);
    let mut clients = [&paris, &tokyo, &oslo].map(Site::client);

    for database in 0..2 {
        for client in &mut clients {
            client.expect(&[(&format!("SELECT {database}"), "+OK")]);
        }
        for job in 0..60 {
            assert_eq!(clients[job % 3].call(&format!("SADD jobs {job}")), ":1");
        }
        for client in &mut clients {
            client.until("SCARD jobs", |reply| reply == ":60");
        }

        let popped = run_concurrently(&mut clients, |client| {
            let next = || Some(retry_while_loading(client, "SPOP jobs")).filter(|job| job != NULL);
            std::iter::from_fn(next).collect::<Vec<String>>()
        });
        let popped = popped.concat();
        assert_eq!(
            (popped.len(), popped.iter().collect::<BTreeSet<_>>().len()),
            (60, 60)
        );

        for pop_command in ["ZPOPMIN queue", "MULTI"] {
            let members: Vec<_> = (0..30).map(|job| format!("{job} {job}")).collect();
            clients[0].call(&format!("ZADD queue {}", members.join(" ")));
            for client in &mut clients {
                client.until("ZCARD queue", |reply| reply == ":30");
            }

            let popped = run_concurrently(&mut clients, |client| {
                let next = || {
                    if pop_command != "MULTI" {
                        return Some(retry_while_loading(client, pop_command))
                            .filter(|job| job != "*[]");
                    }
                    client.expect(&[
                        ("MULTI", "+OK"),
                        ("ZRANGE queue 0 0", "+QUEUED"),
                        ("ZREMRANGEBYRANK queue 0 0", "+QUEUED"),
                    ]);
                    Some(client.call("EXEC")).filter(|reply| reply != "*[*[] :0]")
                };
                std::iter::from_fn(next).collect::<Vec<String>>()
            });

            let popped = popped.concat();
            assert_eq!(
                (popped.len(), popped.iter().collect::<BTreeSet<_>>().len()),
                (30, 30),
                "{pop_command}: {popped:?}"
            );
        }

        let locks = run_concurrently(&mut clients, |client| {
            retry_while_loading(client, "SET lock mine NX PX 60000")
        });
        assert_eq!(
            locks.iter().filter(|reply| *reply == "+OK").count(),
            1,
            "{locks:?}"
        );

        // A transaction runs at the home as a whole.
        clients[1].expect(&[
            ("MULTI", "+OK"),
            ("SETNX a 1", "+QUEUED"),
            ("GET a", "+QUEUED"),
        ]);
        assert_eq!(clients[1].call("EXEC"), "*[:1 \"1\"]");

        clients[1].expect(&[
            ("MULTI", "+OK"),
            ("SETNX b 1", "+QUEUED"),
            ("CLIENT ID", "+QUEUED"),
        ]);
        assert!(clients[1].call("EXEC").starts_with("*[:1 :"));

        clients[1].expect(&[
            ("MULTI", "+OK"),
            ("SETNX c 1", "+QUEUED"),
            ("FLUSHDB", "+QUEUED"),
        ]);
        assert_eq!(clients[1].call("EXEC"), "*[:1 +OK]");
        clients[1].expect(&[("GET a", NULL), ("EXISTS b", ":0")]);
    }
}

/// The script with which redis-py releases a lock, quoted for an inline command.
const RELEASE: &str = r#""local token = redis.call('get', KEYS[1])
if not token or token ~= ARGV[1] then return 0 end
redis.call('del', KEYS[1]) redis.call('publish', 'released', KEYS[1]) return 1""#;

/// Returns the number in `key` plus one. A missing key counts as 0.
fn read_plus_one(client: &mut Client, key: &str) -> u32 {
    client
        .call(&format!("GET {key}"))
        .trim_matches('"')
        .parse()
        .map_or(1, |number: u32| number + 1)
}

#[test]
#[ignore = "slow: waits in real time"]
fn scripts_and_watched_keys_are_decided_at_the_home() {
    let paris = Site::start("paris", "--consistency decisions");
    let tokyo = Site::join("tokyo", &paris);
    let release = RELEASE.replace('\n', " ");
    let mut listener = tokyo.client();
    listener.call("SUBSCRIBE released");
    let mut clients = [&paris, &tokyo].map(Site::client);

    for database in 0..2 {
        for client in &mut clients {
            client.expect(&[(&format!("SELECT {database}"), "+OK")]);
        }

        // Only the holder of the lock increments `count`, with a read and a write.
        let holders = AtomicU32::new(0);
        run_concurrently(&mut clients, |client| {
            for _ in 0..10 {
                let me = holders.fetch_add(1, Ordering::Relaxed);
                client.until(&format!("SET lock {me} NX PX 30000"), |reply| {
                    reply == "+OK"
                });
                let next = read_plus_one(client, "count");
                client.expect(&[(&format!("SET count {next}"), "+OK")]);
                assert_eq!(client.call(&format!("EVAL {release} 1 lock {me}")), ":1");
            }
        });
        clients[1].until("GET count", |reply| reply == "\"20\"");
        assert_eq!(listener.reply(), "*[\"message\" \"released\" \"lock\"]");

        // Without a lock: the transaction fails if the key has changed at the home.
        run_concurrently(&mut clients, |client| {
            let mut counted = 0;
            while counted < 10 {
                client.expect(&[("WATCH watched", "+OK")]);
                let next = read_plus_one(client, "watched");
                client.expect(&[
                    ("MULTI", "+OK"),
                    (&format!("SET watched {next}"), "+QUEUED"),
                ]);
                counted += u32::from(client.call("EXEC") == "*[+OK]");
            }
        });
        clients[0].until("GET watched", |reply| reply == "\"20\"");
    }

    // Libraries of functions change at the home, and all sites have them.
    let library = "#!lua name=l\\nredis.register_function('swap', function(keys, args) return redis.call('SET', keys[1], args[1], 'GET') end)";
    let load = format!("FUNCTION LOAD \"{library}\"");
    assert_eq!(clients[1].call(&load), "\"l\"");
    assert_eq!(clients[0].call(&load), "-ERR Library 'l' already exists");
    clients[1].expect(&[
        ("FCALL swap 1 swapped a", NULL),
        ("FCALL swap 1 swapped b", "\"a\""),
    ]);

    // A site runs a script locally if its keys have no home, or if it only reads.
    clients[0].expect(&[("QUIPU.HOME rate: NONE", "+OK")]);
    clients[1].until("QUIPU.HOME", |homes| homes.contains("NONE"));

    drop(paris);
    clients[1].until("INFO replication", |info| !info.contains("link=up"));
    clients[1].expect(&[
        ("EVAL \"return redis.call('INCR', KEYS[1])\" 1 rate:1", ":1"),
        (
            "EVAL_RO \"return redis.call('GET', KEYS[1])\" 1 watched",
            "\"20\"",
        ),
        (
            "EVAL \"return redis.call('INCR', KEYS[1])\" 1 n",
            UNREACHABLE,
        ),
    ]);
    assert!(
        clients[1]
            .call("EVAL \"return redis.call('SETNX', 'n', 1)\" 1 rate:1")
            .starts_with("-CROSSSLOT ")
    );
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_home_moves_by_a_command_by_a_stop_and_by_force() {
    let mut paris = Site::start("paris", "--consistency decisions");
    let mut tokyo = Site::join("tokyo", &paris);
    let until_home_is = |site: &Site, name: &str| {
        site.client().until("QUIPU.HOME", |homes| {
            homes.contains(&format!("[\"*\" \"{name}\"]"))
        });
    };

    until_home_is(&tokyo, "paris");
    let mut client = tokyo.client();
    assert_eq!(retry_while_loading(&mut client, "SET lock zero NX"), "+OK");
    let first = fencing_token(&mut client);

    // After its restart, paris has another port, and must know tokyo.
    client.expect(&[("DEL lock", ":1"), ("SET k 1", "+OK"), ("WAIT 1 0", ":1")]);
    paris.kill();
    client.until("INFO replication", |info| !info.contains("link=up"));
    client.expect(&[
        ("SET lock one NX", UNREACHABLE),
        ("SET k v", "+OK"),
        ("QUIPU.HOME cache: NONE FORCE", "+OK"),
    ]);
    client.expect(&[("SETNX cache:1 v", ":1")]);

    move_home(&tokyo, &["tokyo", "--force"]);
    assert_eq!(retry_while_loading(&mut client, "SET lock two NX"), "+OK");
    let second = fencing_token(&mut client);
    assert!(second > first, "{first} {second}");

    paris.restart();
    until_home_is(&paris, "tokyo");
    assert_eq!(
        retry_while_loading(&mut paris.client(), "SET lock three NX"),
        NULL
    );

    move_home(&paris, &["paris"]);
    until_home_is(&tokyo, "paris");
    assert_eq!(retry_while_loading(&mut client, "SET lock four NX"), NULL);

    move_home(&paris, &["tokyo"]);
    // Only a site that already acts as the home can pass the home on.
    until_home_is(&tokyo, "tokyo");
    assert_eq!(retry_while_loading(&mut client, "SET lock five NX"), NULL);

    assert_eq!(tokyo.stop(), Some(0));
    until_home_is(&paris, "paris");
    let mut client = paris.client();
    assert_eq!(
        (
            fencing_token(&mut client),
            retry_while_loading(&mut client, "GETDEL lock")
        ),
        (second, "\"two\"".to_owned())
    );

    client.expect(&[
        ("MULTI", "+OK"),
        ("SET lock six NX", "+QUEUED"),
        ("QUIPU.FENCE lock", "+QUEUED"),
    ]);
    let reply = client.call("EXEC");
    let third = reply
        .strip_prefix("*[+OK :")
        .and_then(|reply| reply.strip_suffix(']'));
    assert!(
        third.and_then(|third| third.parse().ok()) > Some(second),
        "{second} {reply}"
    );
}
