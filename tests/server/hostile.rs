//! Broken, slow and hostile clients, which must not harm the server or other clients.

use std::io::{Read, Write};
use std::net::TcpListener;

use quipu_testkit::{Client, Site, accept, connect, wait_for};

/// Returns the server's `used_memory`, in megabytes.
fn used_memory_mb(client: &mut Client) -> u64 {
    let info = client.call("INFO memory");
    let used = info
        .split("used_memory:")
        .nth(1)
        .and_then(|rest| rest.split('\\').next());
    used.unwrap().parse::<u64>().unwrap() >> 20
}

#[test]
fn a_protocol_error_is_reported_and_closes_the_connection() {
    let site = Site::start("paris", "");
    for (bytes, error) in [
        (&b"*1000000000\r\n"[..], "invalid multibulk length"),
        (b"*1\r\n$99999999999999999999\r\n", "invalid bulk length"),
        (b"*1\r\n$-5\r\n", "invalid bulk length"),
        (
            b"*2\r\n$3\r\nGET\r\n:1\r\n",
            "expected \\'$\\', got \\':\\'",
        ),
        (b"SET k \"v\r\n", "unbalanced quotes in request"),
        (&b"x".repeat(70_000), "too big inline request"),
    ] {
        let mut client = site.client();
        client.send(bytes);
        assert_eq!(
            client.read_until_closed(),
            format!("-ERR Protocol error: {error}\\r\\n")
        );
    }

    // A malicious page can make a browser send this request to the port for RESP.
    let mut client = site.client();
    client.send(b"POST / HTTP/1.1\r\nHost: localhost\r\n\r\nSET k v\r\n");
    assert_eq!(client.read_until_closed(), "");
    assert_eq!(site.client().call("EXISTS k"), ":0");
}

#[test]
fn random_bytes_do_not_stop_the_server() {
    let site = Site::start("paris", "");
    let mut rng = fastrand::Rng::with_seed(1);
    for _ in 0..300 {
        let bytes: Vec<u8> = (0..200)
            .map(|_| *rng.choice(b"*$:\r\n019- QUIPU.LINK\0\xff").unwrap())
            .collect();
        let mut stream = connect(site.port);
        // The server may have closed the connection already.
        let _ = stream.write_all(&bytes);
    }
    assert_eq!(site.client().call("PING"), "+PONG");
}

#[test]
fn a_declared_length_allocates_no_memory() {
    let site = Site::start("paris", "");
    let mut client = site.client();
    let before = used_memory_mb(&mut client);

    let waiting: Vec<Client> = (0..50)
        .map(|_| {
            let mut half = site.client();
            half.send(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$500000000\r\nbeginning");
            half
        })
        .collect();

    client.until("CLIENT LIST", |list| {
        list.matches(" qbuf=41 ").count() == waiting.len()
    });
    assert!(used_memory_mb(&mut client) < before + 20);

    drop(waiting);
    assert_eq!(client.call("EXISTS k"), ":0");
}

#[test]
fn a_request_may_come_in_chunks() {
    let site = Site::start("paris", "");
    let mut client = site.client();
    for byte in b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$4\r\n\r\n\r\n\r\n" {
        client.send(&[*byte]);
    }
    assert_eq!(client.reply(), "+OK");
    assert_eq!(client.call("GET k"), "\"\\r\\n\\r\\n\"");
}

#[test]
fn a_client_that_does_not_read_gets_backpressure() {
    let site = Site::start("paris", "");
    let mut client = site.client();
    client.call(&format!("SET k {}", "x".repeat(60_000)));
    let before = used_memory_mb(&mut client);

    let mut greedy = connect(site.port);
    greedy.set_nonblocking(true).unwrap();
    let requests = b"GET k\r\n".repeat(10_000);
    // The replies take 600 MB. The server stops reading requests while the client does not read replies.
    let _ = greedy.write(&requests);

    for _ in 0..100 {
        assert_eq!(client.call("PING"), "+PONG");
    }
    assert!(used_memory_mb(&mut client) < before + 50);
}

#[test]
fn a_subscriber_that_does_not_read_is_disconnected() {
    let site = Site::start("paris", "");
    let mut publisher = site.client();
    let before = used_memory_mb(&mut publisher);
    let mut lazy = site.client();
    lazy.call("SUBSCRIBE news");

    let message = format!(
        "*3\r\n$7\r\nPUBLISH\r\n$4\r\nnews\r\n$1000000\r\n{}\r\n",
        "x".repeat(1_000_000)
    );
    wait_for("the subscriber's end", || {
        publisher.send(message.as_bytes());
        (publisher.reply() == ":0").then_some(())
    });
    assert!(used_memory_mb(&mut publisher) < before + 100);
}

#[test]
fn an_unauthenticated_peer_cannot_send_a_large_message() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let site = Site::start(
        "paris",
        &format!("--peer {}", listener.local_addr().unwrap()),
    );

    let mut link = accept(&listener);
    let mut greeting = [0; 22];
    link.read_exact(&mut greeting).unwrap();
    assert_eq!(&greeting, b"*2\r\n$10\r\nQUIPU.LINK\r\n$");

    // This announces an answer of 500 MB. The server disconnects instead of reading it.
    let _ = link.write_all(&500_000_000_u32.to_le_bytes());
    let part = vec![0; 1 << 20];
    let mut sent = 0;
    while link.write_all(&part).is_ok() {
        sent += 1;
        assert!(sent < 50, "the server still reads");
    }

    assert!(site.client().call("PING").starts_with("-LOADING"));
}

#[test]
fn a_site_with_full_memory_can_be_emptied_and_written_again() {
    let site = Site::start("paris", "--maxmemory 24mb");
    let mut client = site.client();
    client.expect(&[("SADD s a", ":1"), ("SET small 1", "+OK")]);
    let value = "x".repeat(1 << 20);

    // Memory is measured every tenth of a second.
    let fill = |client: &mut Client| {
        (10..99).position(|number| {
            let head = format!("*3\r\n$3\r\nSET\r\n$6\r\nbig:{number}\r\n$1048576\r\n");
            client.send(&[head.as_bytes(), value.as_bytes(), b"\r\n"].concat());
            client.reply().starts_with("-OOM")
        })
    };

    let written = fill(&mut client);
    assert!(written.is_some_and(|number| number > 5), "{written:?}");

    client.expect(&[
        ("SREM s a", ":1"),
        ("EXPIRE small 100", ":1"),
        ("DEL big:11 big:12 big:13 big:14", ":4"),
    ]);
    client.until("SET small 3", |reply| reply == "+OK");

    assert!(fill(&mut client).is_some());
    client.expect(&[("FLUSHALL", "+OK")]);
    client.until("SET small 4", |reply| reply == "+OK");
}

#[test]
#[ignore = "slow: large data"]
fn a_write_right_after_a_deletion_can_use_the_freed_memory() {
    let site = Site::start("paris", "--maxmemory 8mb");
    let mut client = site.client();
    let value = "x".repeat(500);
    for (fill, removal, reply) in [
        ("SET", "*1\r\n$8\r\nFLUSHALL\r\n", "+OK"),
        ("HSET large", "*2\r\n$3\r\nDEL\r\n$5\r\nlarge\r\n", ":1"),
    ] {
        let is_full = (0..100).any(|round| {
            let lines: Vec<_> = (0..1000)
                .map(|number| format!("{fill} {round}:{number} {value}"))
                .collect();
            client
                .pipeline(&lines)
                .last()
                .is_some_and(|reply| reply.starts_with("-OOM"))
        });
        assert!(is_full);

        // Commands in this encoding are read together.
        client.send(format!("{removal}*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n").as_bytes());
        assert_eq!(
            [client.reply(), client.reply()],
            [reply, "+OK"],
            "{removal}"
        );
    }
}
