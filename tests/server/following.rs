//! `REPLICAOF` against a fake Redis, so that each test controls the timing of the replication stream.
//!
//! *Promotion* is `REPLICAOF NO ONE`. It asks the Redis for its offset with `INFO`, waits for the changes up to there,
//! and reports anything that may be missing.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

use quipu_testkit::{Client, Signal, Site, accept};

use crate::ranges::Machine;

/// The bytes of an RDB file before its keys, and after them. The checksum is disabled.
const RDB_HEADER: &[u8] = b"REDIS0010\xfe\x00";
const RDB_FOOTER: &[u8] = b"\xff\0\0\0\0\0\0\0\0";

/// The delimiter of a snapshot in diskless replication.
const EOF_MARK: &[u8] = b"0123456789012345678901234567890123456789";

/// A listener that stands in for the primary that a site replicates.
struct FakeRedis(TcpListener);

impl FakeRedis {
    /// Starts a fake Redis, and makes `site` its replica. Also returns the client that has sent `REPLICAOF`.
    fn attach(site: &Site) -> (Self, Client) {
        Self::attach_through(site.client())
    }

    /// Like [`Self::attach`], but sends `REPLICAOF` through `client`.
    fn attach_through(mut client: Client) -> (Self, Client) {
        let source = Self(TcpListener::bind("127.0.0.1:0").unwrap());

        let port = source.0.local_addr().unwrap().port();
        client.expect(&[(&format!("REPLICAOF 127.0.0.1 {port}"), "+OK")]);
        (source, client)
    }

    /// Accepts a connection, and replies `+OK` to its commands until one contains `word`. That one is left unanswered.
    fn accept(&self, word: &str) -> TcpStream {
        let mut stream = accept(&self.0);

        let mut bytes = [0; 1000];
        loop {
            let length = stream.read(&mut bytes).unwrap();
            assert!(length > 0, "the connection has ended before {word}");
            if bytes[..length].escape_ascii().to_string().contains(word) {
                return stream;
            }
            stream.write_all(b"+OK\r\n").unwrap();
        }
    }

    /// Accepts the replication connection, and sends a snapshot. `keys` are entries in RDB encoding.
    fn full_sync(&self, keys: &[u8]) -> TcpStream {
        let mut link = self.accept("PSYNC");
        let head = [
            b"+FULLRESYNC name 0\r\n$EOF:",
            EOF_MARK,
            b"\r\n",
            RDB_HEADER,
        ]
        .concat();
        link.write_all(&[&head, keys, RDB_FOOTER, EOF_MARK].concat())
            .unwrap();
        link
    }
}

/// Encodes a command, whose arguments are separated by spaces, as a RESP array.
pub(crate) fn encode_command(line: &str) -> String {
    let args: Vec<String> = line
        .split(' ')
        .map(|word| format!("${}\r\n{word}\r\n", word.len()))
        .collect();
    format!("*{}\r\n{}", args.len(), args.concat())
}

#[test]
fn promotion_waits_for_changes_in_transit() {
    let site = Site::start("paris", "");
    let (source, mut client) = FakeRedis::attach(&site);
    let mut link = source.full_sync(b"");
    let before = encode_command("SET a 1");
    let after = encode_command("SET b 2");
    link.write_all(before.as_bytes()).unwrap();
    client.until("GET a", |reply| reply == "\"1\"");

    client.send(b"REPLICAOF NO ONE\r\n");
    let mut info_request = source.accept("INFO");
    let info = format!("master_repl_offset:{}\r\n", before.len() + after.len());
    info_request
        .write_all(format!("${}\r\n{info}\r\n", info.len()).as_bytes())
        .unwrap();
    link.write_all(after.as_bytes()).unwrap();
    assert_eq!(client.reply(), "+OK");
    client.expect(&[("GET b", "\"2\"")]);
}

#[test]
fn promotion_warns_if_the_redis_does_not_report_its_offset() {
    let site = Site::start("paris", "");
    let (source, mut client) = FakeRedis::attach(&site);
    let _link = source.full_sync(b"");
    client.until("INFO replication", |reply| {
        reply.contains("master_link_status:up")
    });

    client.send(b"REPLICAOF NO ONE\r\n");
    drop(source.accept("INFO"));
    assert!(client.reply().ends_with("its last changes may be missing"));
}

#[test]
fn the_reported_offset_counts_only_executed_changes() {
    let site = Site::start("paris", "");
    let (source, mut client) = FakeRedis::attach(&site);
    let mut link = source.full_sync(b"");
    let change = encode_command("SET a 1");
    client.until("INFO replication", |reply| {
        reply.contains("master_link_status:up")
    });

    client.expect(&[("CLIENT PAUSE 500 WRITE", "+OK")]);
    link.write_all(change.as_bytes()).unwrap();
    let offset = format!("slave_repl_offset:{}\\r", change.len());
    client.until("INFO replication", |reply| reply.contains(&offset));
    client.expect(&[("GET a", "\"1\"")]);
}

#[test]
#[ignore = "slow: large data"]
fn promotion_can_interrupt_the_first_snapshot() {
    let site = Site::start("paris", "");
    let (source, mut client) = FakeRedis::attach(&site);
    let mut link = source.accept("PSYNC");
    link.write_all(
        &[
            b"+FULLRESYNC name 0\r\n$EOF:",
            EOF_MARK,
            b"\r\n",
            RDB_HEADER,
        ]
        .concat(),
    )
    .unwrap();

    // The snapshot never ends.
    let writer = std::thread::spawn(move || while link.write_all(b"\x00\x01k\x01v").is_ok() {});
    client.until("INFO replication", |reply| {
        reply.contains("master_sync_in_progress:1")
    });
    client.until("GET k", |reply| reply == "\"v\"");

    let reply = client.call("REPLICAOF NO ONE");
    assert!(
        reply.starts_with("+OK, but the snapshot is incomplete"),
        "{reply}"
    );
    assert!(client.call("INFO replication").contains("role:master"));
    writer.join().unwrap();
}

#[test]
fn a_second_full_sync_loads_into_the_same_databases() {
    let site = Site::start("paris", "");
    let (source, mut client) = FakeRedis::attach(&site);
    let mut link = source.full_sync(b"\x00\x01k\x011");
    // The link is lost within a transaction.
    link.write_all(
        ["SELECT 3", "SET a 1", "MULTI"]
            .map(encode_command)
            .concat()
            .as_bytes(),
    )
    .unwrap();

    client.expect(&[("SELECT 3", "+OK")]);
    client.until("GET a", |reply| reply == "\"1\"");

    drop(link);
    let _link = source.full_sync(b"\x00\x01k\x012");
    client.expect(&[("SELECT 0", "+OK")]);
    client.until("GET k", |reply| reply == "\"2\"");
    client.until("DBSIZE", |reply| reply == ":1");
}

#[test]
fn a_second_full_sync_does_not_undo_the_writes_of_another_site() {
    let paris = Site::start("paris", "");
    let tokyo = Site::join("tokyo", &paris);
    let (source, mut client) = FakeRedis::attach(&paris);
    let link = source.full_sync(b"\x00\x01k\x011");
    tokyo.client().until("GET k", |reply| reply == "\"1\"");
    tokyo.client().expect(&[("SET own 1", "+OK")]);
    client.until("GET own", |reply| reply == "\"1\"");

    drop(link);
    let _link = source.full_sync(b"\x00\x01k\x012");
    client.until("INFO replication", |reply| {
        reply.contains("would undo what clients have written")
    });
    client.expect(&[("GET own", "\"1\"")]);

    let reply = client.call("REPLICAOF NO ONE");
    assert!(
        reply.starts_with("+OK, but the replication has failed") && reply.contains("would undo"),
        "{reply}"
    );
}

#[test]
fn promotion_reports_a_missing_permission() {
    let site = Site::start("paris", "");
    let (source, mut client) = FakeRedis::attach(&site);
    let _link = source.full_sync(b"");
    client.until("INFO replication", |reply| {
        reply.contains("master_link_status:up")
    });

    client.send(b"REPLICAOF NO ONE\r\n");
    source
        .accept("INFO")
        .write_all(b"-NOPERM no info\r\n")
        .unwrap();
    assert!(
        client
            .reply()
            .ends_with("Redis refuses INFO: NOPERM no info")
    );
}

#[test]
#[ignore = "slow: large data"]
fn deletions_are_reported_only_if_another_site_can_evict() {
    let paris = Site::start("paris", "--merge k");
    let tokyo = Site::join("tokyo", &paris);
    let warning = "+OK, but left out: 1 (another site has evicted or deleted keys)";
    for (policy, peers, reply) in [("noeviction", 0, "+OK"), ("allkeys-lru", 1, warning)] {
        tokyo.client().expect(&[(
            &format!("CONFIG SET maxmemory 1gb maxmemory-policy {policy}"),
            "+OK",
        )]);
        paris.client().until("INFO replication", |info| {
            info.contains(&format!("evicting_peers:{peers}"))
        });

        let (source, mut client) = FakeRedis::attach(&paris);
        let mut link = source.full_sync(b"");
        let info = send_changes(&mut link, "SET k 1");
        tokyo.client().until("DEL k", |reply| reply == ":1");
        client.until("EXISTS k", |reply| reply == ":0");
        assert_eq!(promote(&source, &mut client, &info), reply);
    }
}

#[test]
fn promotion_reports_a_site_that_is_down() {
    let paris = Site::start("paris", "");
    let mut tokyo = Site::join("tokyo", &paris);
    tokyo.until_member();

    let (source, mut client) = FakeRedis::attach(&paris);
    let mut link = source.full_sync(b"");
    tokyo.kill();
    client.until("INFO replication", |info| {
        info.contains("name=tokyo,link=down")
    });

    let info = send_changes(&mut link, "SET k 1");
    let warning = "+OK, but left out: 1 (sites that do not have all data yet): tokyo";
    assert_eq!(promote(&source, &mut client, &info), warning);
}

#[test]
#[ignore = "slow: waits in real time"]
fn neither_the_offset_nor_the_promotion_confirms_data_that_a_linked_site_lacks() {
    let paris = Site::start("paris", "");
    let tokyo = Site::join("tokyo", &paris);
    let (source, mut client) = FakeRedis::attach(&paris);
    let mut link = source.full_sync(b"");
    client.until("INFO replication", |info| {
        info.contains("master_link_status:up")
    });

    let first = send_changes(&mut link, "SET k 1");
    let offset = encode_command("SET k 1").len();
    let is_first = |info: &str| info.contains(&format!("slave_repl_offset:{offset}\\r"));
    client.until("INFO replication", is_first);

    tokyo.process.signal(Signal::STOP);
    send_changes(&mut link, "SET k 2");
    client.until("GET k", |reply| reply == "\"2\"");
    assert!(is_first(&client.call("INFO replication")));

    let reply = promote(&source, &mut client, &first);
    let warning = "+OK, but left out: 1 (sites that do not have all data yet)";
    assert!(reply.starts_with(warning), "{reply}");
}

#[test]
fn a_consumer_group_continues_after_the_entries_that_the_redis_has_delivered() {
    let site = Site::start("paris", "");
    let (source, mut client) = FakeRedis::attach(&site);
    let mut link = source.full_sync(b"");

    let claim = |id| {
        format!("XCLAIM x g ann 0 {id} TIME 1700000000000 RETRYCOUNT 1 FORCE JUSTID LASTID {id}")
    };
    for line in [
        "XADD x 1-1 f a",
        "XADD x 2-1 f b",
        "XADD x 3-1 f c",
        "XGROUP CREATE x g 0",
        &claim("1-1"),
        &claim("2-1"),
    ] {
        link.write_all(encode_command(line).as_bytes()).unwrap();
    }

    client.until("XINFO GROUPS x", |reply| {
        reply.ends_with("\"entries-read\" :2 \"lag\" :1]]")
    });
    client.expect(&[(
        "XREADGROUP GROUP g ann STREAMS x >",
        "*[*[\"x\" *[*[\"3-1\" *[\"f\" \"c\"]]]]]",
    )]);
}

/// Sends `REPLICAOF NO ONE`, answers the site's `INFO` request with `info`, and returns the command's reply.
fn promote(source: &FakeRedis, client: &mut Client, info: &str) -> String {
    client.send(b"REPLICAOF NO ONE\r\n");
    source
        .accept("INFO")
        .write_all(format!("${}\r\n{info}\r\n", info.len()).as_bytes())
        .unwrap();
    client.reply()
}

/// Sends commands, separated by `; `, as the replication stream. Returns the line of `INFO` with the offset after them,
/// assuming that they are the first ones after the snapshot.
fn send_changes(link: &mut TcpStream, lines: &str) -> String {
    let bytes: String = lines.split("; ").map(encode_command).collect();
    link.write_all(bytes.as_bytes()).unwrap();
    format!("master_repl_offset:{}\r\n", bytes.len())
}

/// RDB entries for the keys `k` and `old`, which expired in 1970.
const EXPIRED_KEYS: &[u8] =
    b"\xfc\x05\0\0\0\0\0\0\0\x00\x01k\x011\xfc\x05\0\0\0\0\0\0\0\x00\x03old\x011";

#[test]
fn no_site_expires_a_key_before_the_promotion_or_a_crash() {
    for crashes in [false, true] {
        let mut paris = Site::start("paris", "");
        let tokyo = Site::join("tokyo", &paris);
        let (source, mut client) = FakeRedis::attach(&paris);
        let mut link = source.full_sync(EXPIRED_KEYS);
        let mut other = tokyo.client();
        other.until("EXISTS k old", |reply| reply == ":2");

        let info = send_changes(&mut link, "PEXPIREAT k 9000000000000");
        other.until("PEXPIRETIME k", |reply| reply == ":9000000000000");
        other.expect(&[("TTL old", ":0")]);

        if crashes {
            paris.kill();
            paris.options = format!("--peer 127.0.0.1:{}", tokyo.port);
            paris.restart();
            let reply = paris.client().call("REPLICAOF NO ONE");
            assert!(
                reply.starts_with("+OK, but a restart has ended the replication"),
                "{reply}"
            );
        } else {
            assert_eq!(promote(&source, &mut client, &info), "+OK");
        }

        other.until("KEYS *", |reply| reply == "*[\"k\"]");
        paris.client().expect(&[
            ("PEXPIRETIME k", ":9000000000000"),
            ("REPLICAOF NO ONE", "+OK"),
        ]);
    }
}

#[test]
fn promotion_reports_skipped_commands_and_the_others_are_applied() {
    let site = Site::start("paris", "");
    let (source, mut client) = FakeRedis::attach(&site);
    let mut link = source.full_sync(b"");
    let lines = "SET a 1; MULTI; INCR a; ARSET array 0 x; SELECT 20; SET far 1; FLUSHDB; SELECT 0; INCR a; EXEC";
    let info = send_changes(&mut link, lines);

    client.until("INFO replication", |reply| {
        reply.contains("master_sync_left_out:2")
    });
    site.until_reported("1 (there is no database 20): far");

    let reply = "+OK, but left out: 1 (ERR unknown command 'ARSET'): ARSET array; left out: 1 (there is no database 20): far";
    assert_eq!(promote(&source, &mut client, &info), reply);
    client.expect(&[("GET a", "\"3\""), ("DBSIZE", ":1")]);
    assert!(
        client
            .call("INFO replication")
            .contains("last_master_result:OK, but left out")
    );
}

#[test]
fn promotion_warns_without_a_snapshot_or_a_confirmed_offset() {
    let site = Site::start("paris", "");
    let (_source, mut client) = FakeRedis::attach(&site);
    assert!(
        client
            .call("REPLICAOF NO ONE")
            .starts_with("+OK, but the snapshot is incomplete")
    );

    let (source, mut client) = FakeRedis::attach(&site);
    let _link = source.full_sync(b"");
    client.until("INFO replication", |reply| {
        reply.contains("master_link_status:up")
    });

    client.send(b"REPLICAOF NO ONE\r\n");
    // The primary has restarted, and the link has not noticed it.
    let mut info_request = source.accept("INFO");
    info_request
        .write_all(b"$43\r\nmaster_replid:other\r\nmaster_repl_offset:0\r\n\r\n")
        .unwrap();

    assert!(
        site.client()
            .call("REPLICAOF NO ONE")
            .ends_with("its last changes may be missing")
    );
    assert!(client.reply().ends_with("its last changes may be missing"));
}

#[test]
fn a_transaction_that_a_disconnect_has_interrupted_is_requested_again() {
    let site = Site::start("paris", "");
    let (source, mut client) = FakeRedis::attach(&site);
    let mut link = source.full_sync(b"");
    send_changes(&mut link, "INCR n; MULTI; INCR n");
    client.until("GET n", |reply| reply == "\"1\"");

    drop(link);
    let mut link = source.accept(&format!("\\n{}\\r", encode_command("INCR n").len() + 1));
    link.write_all(b"+CONTINUE\r\n").unwrap();
    send_changes(&mut link, "MULTI; INCR n; INCR n; EXEC; SET done 1");
    client.until("EXISTS done", |reply| reply == ":1");
    client.expect(&[("GET n", "\"3\"")]);
}

#[test]
fn a_shard_applies_its_part_of_commands_on_several_keys() {
    let machine = Machine::start("--cores 2");
    let (source, mut client) = FakeRedis::attach_through(machine.client(0));
    let mut link = source.full_sync(b"");

    // The first process has `b`, `c` and `f`, and the second one `a` and `d`.
    let info = send_changes(
        &mut link,
        "MSET a 1 b 2 c 3 d 4; MULTI; DEL a b; RENAME c f; EXEC; RENAME d c",
    );
    client.until("INFO replication", |reply| {
        reply.contains("master_sync_left_out:1")
    });

    let reply = promote(&source, &mut client, &info);
    assert!(
        reply.contains("1 (ERR the command reads a key of another shard): RENAME c;"),
        "{reply}"
    );
    assert!(
        reply.ends_with(&format!(
            "has not run REPLICAOF): 127.0.0.1:{}",
            machine.port + 1
        )),
        "{reply}"
    );
    client.expect(&[("KEYS *", "*[\"f\"]")]);
}
