//! The Redis protocol at a single server: transactions, RESP3, Pub/Sub, `MONITOR` and pipelines.

use std::io::{Read, Write};
use std::net::Shutdown;

use quipu_testkit::{Site, connect};

#[test]
fn a_transaction_runs_completely_or_not_at_all() {
    let site = Site::start("paris", "");
    let mut one = site.client();
    let mut other = site.client();
    one.expect(&[
        ("MULTI", "+OK"),
        ("INCR n", "+QUEUED"),
        ("GET n", "+QUEUED"),
    ]);
    assert_eq!(other.call("GET n"), "$-1");
    one.expect(&[("EXEC", "*[:1 \"1\"]"), ("EXEC", "-ERR EXEC without MULTI")]);

    one.expect(&[
        ("MULTI", "+OK"),
        ("INCR n", "+QUEUED"),
        ("DISCARD", "+OK"),
        ("GET n", "\"1\""),
    ]);

    one.expect(&[
        ("MULTI", "+OK"),
        ("INCR n", "+QUEUED"),
        ("INCR", "-ERR wrong number of arguments for 'incr' command"),
        (
            "EXEC",
            "-EXECABORT Transaction discarded because of previous errors.",
        ),
        ("GET n", "\"1\""),
    ]);

    // A command that fails during execution does not stop the others.
    one.expect(&[
        ("MULTI", "+OK"),
        ("SADD n x", "+QUEUED"),
        ("INCR n", "+QUEUED"),
    ]);
    let wrong = "-WRONGTYPE Operation against a key holding the wrong kind of value";
    assert_eq!(one.call("EXEC"), format!("*[{wrong} :2]"));
}

#[test]
fn a_watched_key_that_has_changed_aborts_the_transaction() {
    let site = Site::start("paris", "");
    let mut one = site.client();
    let mut other = site.client();
    let add = [("MULTI", "+OK"), ("INCR sum", "+QUEUED")];
    one.expect(&[("WATCH a b", "+OK"), ("GET a", "$-1")]);
    other.expect(&[("SET b 1", "+OK")]);
    one.expect(&add);
    one.expect(&[("EXEC", "*-1"), ("EXISTS sum", ":0")]);

    // Adding an existing member changes nothing, so it does not abort the transaction.
    one.expect(&[("SADD set x", ":1"), ("WATCH set", "+OK")]);
    other.expect(&[("SADD set x", ":0")]);
    one.expect(&[
        ("MULTI", "+OK"),
        ("SCARD set", "+QUEUED"),
        ("EXEC", "*[:1]"),
    ]);

    // The keys are not watched any more.
    other.expect(&[("SET b 2", "+OK")]);
    one.expect(&add);
    one.expect(&[("EXEC", "*[:1]"), ("WATCH a", "+OK"), ("UNWATCH", "+OK")]);
    other.expect(&[("SET a 1", "+OK")]);
    one.expect(&add);
    assert_eq!(one.call("EXEC"), "*[:2]");
}

#[test]
fn resp3_has_types_of_its_own_and_messages_between_replies() {
    let site = Site::start("paris", "");
    let mut one = site.client();
    let mut other = site.client();
    let hello = one.call("HELLO 3 SETNAME app");
    assert!(
        hello.starts_with("%[\"server\" \"redis\"") && hello.contains("\"proto\" :3"),
        "{hello}"
    );
    one.expect(&[
        ("CLIENT GETNAME", "\"app\""),
        ("HSET h f v", ":1"),
        ("HGETALL h", "%[\"f\" \"v\"]"),
        ("SADD s m", ":1"),
        ("SMEMBERS s", "~[\"m\"]"),
        ("GET none", "_"),
        ("SUBSCRIBE news", ">[\"subscribe\" \"news\" :1]"),
        // Ordinary commands stay allowed.
        ("GET none", "_"),
    ]);

    other.expect(&[("PUBLISH news hello", ":1")]);
    assert_eq!(one.reply(), ">[\"message\" \"news\" \"hello\"]");
    one.expect(&[
        ("UNSUBSCRIBE", ">[\"unsubscribe\" \"news\" :0]"),
        ("PING", "+PONG"),
    ]);

    assert!(one.call("HELLO 2").starts_with("*["));
    one.expect(&[
        ("GET none", "$-1"),
        ("HELLO 4", "-NOPROTO unsupported protocol version"),
    ]);
}

#[test]
fn no_push_message_follows_the_reply_to_reset_or_unsubscribe() {
    let site = Site::start("paris", "");
    let mut client = site.client();
    client.send(b"MONITOR\r\nPING\r\nRESET\r\nPING\r\n");
    assert_eq!([client.reply(), client.reply()], ["+OK", "+PONG"]);
    assert!(client.reply().ends_with("\"PING\""));
    assert_eq!([client.reply(), client.reply()], ["+RESET", "+PONG"]);

    client.call("HELLO 3");
    client.send(b"SUBSCRIBE news\r\nPUBLISH news hello\r\nUNSUBSCRIBE\r\nPING\r\n");
    for reply in [
        ">[\"subscribe\" \"news\" :1]",
        ":1",
        ">[\"message\" \"news\" \"hello\"]",
        ">[\"unsubscribe\" \"news\" :0]",
        "+PONG",
    ] {
        assert_eq!(client.reply(), reply);
    }
}

#[test]
fn subscribers_get_what_is_published_on_their_channels() {
    let site = Site::start("paris", "");
    let mut subscriber = site.client();
    let mut publisher = site.client();
    subscriber.expect(&[
        ("SUBSCRIBE news", "*[\"subscribe\" \"news\" :1]"),
        ("PSUBSCRIBE n*", "*[\"psubscribe\" \"n*\" :2]"),
        ("PING", "*[\"pong\" \"\"]"),
    ]);
    assert!(
        subscriber
            .call("GET k")
            .starts_with("-ERR Can't execute 'get'")
    );

    publisher.expect(&[
        ("PUBLISH news hello", ":2"),
        ("PUBLISH none hello", ":1"),
        ("PUBLISH other hello", ":0"),
        ("PUBSUB NUMSUB news", "*[\"news\" :1]"),
        ("PUBSUB NUMPAT", ":1"),
    ]);

    assert_eq!(subscriber.reply(), "*[\"message\" \"news\" \"hello\"]");
    assert_eq!(
        subscriber.reply(),
        "*[\"pmessage\" \"n*\" \"news\" \"hello\"]"
    );
    assert_eq!(
        subscriber.reply(),
        "*[\"pmessage\" \"n*\" \"none\" \"hello\"]"
    );

    drop(subscriber);
    publisher.until("PUBSUB NUMPAT", |reply| reply == ":0");
}

#[test]
fn subscribers_are_notified_of_new_and_expired_keys() {
    let site = Site::start("paris", "");
    let mut subscriber = site.client();
    let mut client = site.client();
    client.expect(&[
        ("CONFIG SET notify-keyspace-events Enx", "+OK"),
        (
            "CONFIG GET notify-keyspace-events",
            "*[\"notify-keyspace-events\" \"xnE\"]",
        ),
    ]);

    // Subscribing is confirmed although replies are switched off.
    subscriber.call("UNSUBSCRIBE");
    subscriber.send(b"CLIENT REPLY SKIP\r\nPING\r\nCLIENT REPLY OFF\r\nPING\r\n");
    assert_eq!(
        subscriber.call("PSUBSCRIBE *"),
        "*[\"psubscribe\" \"*\" :1]"
    );

    client.expect(&[("SET k v", "+OK"), ("SET k v PX 1", "+OK")]);
    assert_eq!(
        subscriber.reply(),
        "*[\"pmessage\" \"*\" \"__keyevent@0__:new\" \"k\"]"
    );
    assert_eq!(
        subscriber.reply(),
        "*[\"pmessage\" \"*\" \"__keyevent@0__:expired\" \"k\"]"
    );
}

#[test]
fn a_client_can_stop_the_server() {
    let mut site = Site::start("paris", "");
    let mut client = site.client();
    client.expect(&[
        ("MULTI", "+OK"),
        ("SHUTDOWN", "-ERR Command not allowed inside a transaction"),
        (
            "EXEC",
            "-EXECABORT Transaction discarded because of previous errors.",
        ),
        ("SHUTDOWN ABORT", "-ERR No shutdown in progress."),
        ("SET k v", "+OK"),
    ]);

    client.send(b"SHUTDOWN\r\n");
    assert_eq!(client.read_until_closed(), "");
    assert_eq!(site.process.until_exited(), Some(0));
    site.restart();
    assert_eq!(site.client().call("GET k"), "\"v\"");
}

#[test]
fn clients_can_be_monitored_listed_and_killed() {
    let site = Site::start("paris", "");
    let mut watcher = site.client();
    let mut worker = site.client();
    worker.expect(&[
        ("CLIENT SETNAME worker", "+OK"),
        ("CONFIG SET slowlog-log-slower-than 0", "+OK"),
    ]);

    watcher.expect(&[("MONITOR", "+OK")]);
    worker.expect(&[("SET k \"a b\"", "+OK"), ("AUTH default sesame", "+OK")]);
    assert!(watcher.reply().ends_with("\"SET\" \"k\" \"a b\""));
    assert!(
        watcher
            .reply()
            .ends_with("\"AUTH\" \"(redacted)\" \"(redacted)\"")
    );

    worker.expect(&[
        ("MULTI", "+OK"),
        ("DEL", "-ERR wrong number of arguments for 'del' command"),
    ]);
    assert!(worker.call("EXEC").starts_with("-EXECABORT"));
    assert!(watcher.reply().ends_with("\"MULTI\""));
    assert!(watcher.reply().ends_with("\"exec\""));

    assert!(
        worker
            .call("SLOWLOG GET 10")
            .contains("*[\"SET\" \"k\" \"a b\"]")
    );

    let mut admin = site.client();
    let list = admin.call("CLIENT LIST");
    assert!(
        list.contains(" name=worker ") && list.matches("id=").count() == 3,
        "{list}"
    );
    assert_eq!(admin.call("CLIENT KILL TYPE normal"), ":2");
    assert_eq!(worker.read_until_closed(), "");
}

#[test]
fn a_pipeline_of_any_depth_is_answered_in_order() {
    let site = Site::start("paris", "");
    let mut client = site.client();
    let count = 20_000;
    client.send("INCR n\r\n".repeat(count).as_bytes());
    for number in 1..=count {
        assert_eq!(client.reply(), format!(":{number}"));
    }
}

#[test]
#[ignore = "slow: large data"]
fn a_client_may_write_a_large_pipeline_before_it_reads() {
    let site = Site::start("paris", "");
    let mut stream = connect(site.port);

    // More than the operating system buffers in both directions.
    let count = 100;
    let text = format!("$1000000\r\n{}\r\n", "x".repeat(1_000_000));
    stream
        .write_all(
            format!("*2\r\n$4\r\nECHO\r\n{text}")
                .repeat(count)
                .as_bytes(),
        )
        .unwrap();
    stream.write_all(b"INCR n\r\n").unwrap();
    stream.shutdown(Shutdown::Write).unwrap();

    let mut replies = Vec::new();
    stream.read_to_end(&mut replies).unwrap();
    assert!(replies == (text.repeat(count) + ":1\r\n").as_bytes());
}
