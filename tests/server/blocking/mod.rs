//! Blocking commands such as `BLPOP`. Their clients wait at the home, whichever site they are connected to.

mod stops;

use std::collections::BTreeSet;

use quipu_testkit::{Client, Proxy, Site};

/// The reply of a blocking command that has timed out.
const NULL_ARRAY: &str = "*-1";

/// Sends a blocking command to `site` on a new connection, and waits until `home` has `waiting` blocked clients.
fn start_blocked_client(site: &Site, line: &str, home: &Site, waiting: usize) -> Client {
    let mut client = site.client();
    client.send(format!("{line}\r\n").as_bytes());
    until_waiting(home, waiting);
    client
}

/// Waits until exactly this many clients are blocked at `home`.
fn until_waiting(home: &Site, clients: usize) {
    let wanted = format!("clients_waiting_at_home:{clients}\\r");
    home.client()
        .until("INFO clients", |info| info.contains(&wanted));
}

#[test]
fn waiting_clients_of_all_sites_are_served_in_the_order_in_which_they_came() {
    let paris = Site::start("paris", "");
    let tokyo = Site::join("tokyo", &paris);
    let mut waiting = [
        start_blocked_client(&tokyo, "BLPOP none jobs 0", &paris, 1),
        start_blocked_client(&paris, "BRPOP jobs 0", &paris, 2),
        start_blocked_client(&tokyo, "BLMOVE jobs active LEFT RIGHT 0", &paris, 3),
        start_blocked_client(&tokyo, "BLMPOP 0 1 jobs LEFT COUNT 5", &paris, 4),
        start_blocked_client(&paris, "BZPOPMIN scores 0", &paris, 5),
    ];

    let mut client = tokyo.client();
    assert!(client.call("INFO clients").contains("blocked_clients:3\\r"));
    client.expect(&[("RPUSH jobs a b c d e", ":5"), ("ZADD scores 7 x", ":1")]);
    let replies = waiting.each_mut().map(Client::reply);
    assert_eq!(
        replies,
        [
            "*[\"jobs\" \"a\"]",
            "*[\"jobs\" \"e\"]",
            "\"b\"",
            "*[\"jobs\" *[\"c\" \"d\"]]",
            "*[\"scores\" \"x\" \"7\"]"
        ]
    );

    for site in [&paris, &tokyo] {
        let mut client = site.client();
        client.until("EXISTS jobs scores", |reply| reply == ":0");
        client.until("LRANGE active 0 -1", |reply| reply == "*[\"b\"]");
    }
}

#[test]
fn a_client_that_disconnects_times_out_or_is_unblocked_pops_nothing() {
    let paris = Site::start("paris", "");
    let tokyo = Site::join("tokyo", &paris);
    for site in [&paris, &tokyo] {
        let mut client = site.client();
        client.expect(&[
            ("BLPOP jobs 0.05", NULL_ARRAY),
            ("BLMOVE jobs other LEFT LEFT 0.05", NULL_ARRAY),
        ]);
        drop(start_blocked_client(site, "BLPOP jobs 0", &paris, 1));
        until_waiting(&paris, 0);
        for (reason, reply) in [
            ("TIMEOUT", NULL_ARRAY),
            ("ERROR", "-UNBLOCKED client unblocked via CLIENT UNBLOCK"),
        ] {
            let id = client.call("CLIENT ID");
            client.send(b"BZPOPMAX jobs 0\r\n");
            until_waiting(&paris, 1);
            let unblock = format!("CLIENT UNBLOCK {} {reason}", &id[1..]);
            assert_eq!(
                (site.client().call(&unblock), client.reply()),
                (":1".to_owned(), reply.to_owned())
            );
            until_waiting(&paris, 0);
        }

        client.expect(&[("RPUSH jobs a", ":1")]);
        // The home knows the element by now.
        assert_eq!(client.call("LPOP jobs"), "\"a\"");
    }
}

#[test]
fn keyspace_events_report_the_pops_of_blocked_clients() {
    let paris = Site::start("paris", "");
    let mut client = paris.client();
    let mut subscriber = paris.client();
    client.call("CONFIG SET notify-keyspace-events Elg");
    subscriber.call("PSUBSCRIBE __keyevent*");

    let mut waiting = [
        start_blocked_client(&paris, "BRPOP a 0", &paris, 1),
        start_blocked_client(&paris, "BLMOVE a b LEFT RIGHT 0", &paris, 2),
    ];

    client.expect(&[("RPUSH a 1 2", ":2")]);
    assert_eq!(
        waiting.each_mut().map(Client::reply),
        ["*[\"a\" \"2\"]", "\"1\""]
    );

    let mut event = || {
        let event = subscriber.reply();
        event.rsplit_once("__:").unwrap().1.replace(['"', ']'], "")
    };
    let events: Vec<String> = (0..5).map(|_| event()).collect();
    assert!(
        events.contains(&"rpop a".to_owned()) && events.contains(&"rpush b".to_owned()),
        "{events:?}"
    );
}

#[test]
#[ignore = "slow: sustained load"]
fn each_element_has_one_receiver() {
    let paris = Site::start("paris", "");
    let tokyo = Site::join("tokyo", &paris);
    let oslo = Site::join("oslo", &paris);
    let sites = [&paris, &tokyo, &oslo];

    let popped: Vec<String> = std::thread::scope(|scope| {
        let take = |site: &Site, name: &str| {
            let mut client = site.client();
            let line = format!("{name} jobs 2");
            std::iter::from_fn(|| Some(client.call(&line)).filter(|job| job != NULL_ARRAY))
                .collect::<Vec<_>>()
        };
        let workers: Vec<_> = sites
            .into_iter()
            .flat_map(|site| ["BLPOP", "BRPOP"].map(|name| scope.spawn(move || take(site, name))))
            .collect();

        for site in sites {
            scope.spawn(move || {
                let mut client = site.client();
                for job in 0..100 {
                    client.call(&format!("LPUSH jobs {}-{job}", site.name));
                }
            });
        }

        workers
            .into_iter()
            .flat_map(|worker| worker.join().unwrap())
            .collect()
    });

    assert_eq!(
        (popped.len(), popped.iter().collect::<BTreeSet<_>>().len()),
        (300, 300)
    );
}

#[test]
fn clients_wait_while_the_home_cannot_be_reached() {
    let proxy = Proxy::start();
    let paris = Site::start(
        "paris",
        &format!("--merge jobs --announce 127.0.0.1:{}", proxy.port),
    );
    proxy.set_target(paris.port);
    // Tokyo announces an unusable address, so that paris cannot bypass the proxy.
    let tokyo = Site::start(
        "tokyo",
        &format!("--announce 127.0.0.1:0 --peer 127.0.0.1:{}", proxy.port),
    );

    let mut client = tokyo.client();
    client.until("EXISTS k", |reply| reply.starts_with(':'));

    let mut early = start_blocked_client(&tokyo, "BLPOP jobs 0", &paris, 1);
    proxy.cut();
    client.until("INFO replication", |info| !info.contains("link=up"));

    let mut late = tokyo.client();
    late.send(b"BRPOP jobs 0\r\n");
    client.expect(&[("BLPOP jobs 0.05", NULL_ARRAY), ("RPUSH jobs a b", ":2")]);
    assert!(
        client
            .call("LPOP jobs")
            .starts_with("-LOADING paris decides")
    );

    proxy.heal();
    let mut popped = [early.reply(), late.reply()];
    popped.sort_unstable();
    assert_eq!(popped, ["*[\"jobs\" \"a\"]", "*[\"jobs\" \"b\"]"]);
}

#[test]
fn info_shows_each_queue_with_its_home_and_length() {
    let paris = Site::start("paris", "");
    let tokyo = Site::join("tokyo", &paris);
    let mut client = tokyo.client();
    let mut waiting = tokyo.client();
    client.expect(&[
        ("RPUSH jobs a b c", ":3"),
        ("BLPOP jobs 0", "*[\"jobs\" \"a\"]"),
    ]);

    waiting.send(b"BZPOPMIN a,b 0\r\n");
    let lines = "queue0:home=paris,db=0,key=jobs,length=2,waiting_clients=0\\r\\n\
                 queue1:home=paris,db=0,key=a%2Cb,length=0,waiting_clients=1\\r\\n";
    client.until("INFO queues", |info| info.contains(lines));
}

#[test]
fn swapdb_wakes_the_clients_of_all_sites() {
    let paris = Site::start("paris", "");
    let tokyo = Site::join("tokyo", &paris);
    let mut waiting = [
        start_blocked_client(&tokyo, "BLPOP jobs 0", &paris, 1),
        start_blocked_client(&paris, "BLPOP jobs 0", &paris, 2),
    ];

    tokyo.client().expect(&[
        ("SELECT 1", "+OK"),
        ("RPUSH jobs a b", ":2"),
        ("SWAPDB 0 1", "+OK"),
    ]);
    assert_eq!(
        waiting.each_mut().map(Client::reply),
        ["*[\"jobs\" \"a\"]", "*[\"jobs\" \"b\"]"]
    );
}

#[test]
fn a_forwarded_reply_has_the_output_limit_and_loses_no_element() {
    let paris = Site::start("paris", "");
    let tokyo = Site::join("tokyo", &paris);

    let limit = (
        "CONFIG SET client-output-buffer-limit \"normal 10kb 0 0\"",
        "+OK",
    );
    let job = "x".repeat(20_000);
    paris.client().expect(&[
        limit,
        ("QUIPU.HOME big: paris", "+OK"),
        ("SETRANGE big:k 8000 x", ":8001"),
    ]);

    tokyo.client().until("MGET big:k big:k", |reply| {
        reply.starts_with("-ERR the reply is too large")
    });

    tokyo
        .client()
        .expect(&[limit, (&format!("RPUSH jobs {job}"), ":1")]);
    for (site, line) in [
        (&tokyo, "LPOP jobs"),
        (&tokyo, "BLPOP jobs 0"),
        (&paris, "BLPOP jobs 0"),
    ] {
        let mut worker = site.client();
        worker.send(format!("{line}\r\n").as_bytes());
        assert_eq!(worker.read_until_closed(), "");
        site.client().expect(&[("LLEN jobs", ":1")]);
        paris.client().until("LLEN jobs", |reply| reply == ":1");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_home_with_a_full_disk_hands_out_no_element() {
    let paris = Site::start("paris", "");
    let tokyo = Site::join("tokyo", &paris);

    let mut workers: Vec<Client> = (1..=5)
        .map(|count| start_blocked_client(&paris, "BLPOP jobs 0", &paris, count))
        .collect();

    paris.limit_file_size("0");
    tokyo.client().expect(&[("RPUSH jobs a a a a a", ":5")]);
    paris.until_reported("the write-ahead log cannot be written");

    let clients = paris.client().call("CLIENT LIST");
    let is_served = |line: &&str| {
        line.contains("cmd=blpop") && line.contains(" omem=0 ") && !line.contains("flags=b")
    };
    assert_eq!(
        clients.split("\\n").filter(is_served).count(),
        0,
        "{clients}"
    );

    paris.limit_file_size("unlimited");
    for worker in &mut workers {
        assert_eq!(worker.reply(), "*[\"jobs\" \"a\"]");
    }
}
