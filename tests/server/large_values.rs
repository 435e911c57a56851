//! Large values: a process holds at most two copies while it writes, replicates, saves or recovers one. A crash leaves
//! no part of a large write.

use quipu_testkit::{Client, Proxy, Site, wait_for};

use crate::buffers::peak_memory_mb;

/// The size of a value in megabytes. Writing two of them triggers a snapshot.
const SIZE: u64 = 40;

/// The maximum number of megabytes that a server may use beyond its idle size. A third copy would exceed it.
///
/// Besides its two copies, a site that loads a snapshot takes 15 to 21 MB for a moment.
const LIMIT: u64 = SIZE * 11 / 4;

/// Returns a value of [`SIZE`] megabytes that is filled with `byte`.
fn value(byte: u8) -> Vec<u8> {
    let mut value = vec![byte; usize::try_from(SIZE << 20).unwrap()];
    // The first byte differs, so that a wrong offset is noticed.
    value[0] = b'<';
    value
}

/// Sends a command in which `#` stands for the value.
fn send_with_value(client: &mut Client, line: &str, value: &[u8]) {
    client.send(format!("*{}\r\n", line.split(' ').count()).as_bytes());
    for word in line
        .split(' ')
        .map(|word| if word == "#" { value } else { word.as_bytes() })
    {
        client.send(format!("${}\r\n", word.len()).as_bytes());
        client.send(word);
        client.send(b"\r\n");
    }
}

/// Checks that the command `read` returns `value`, and that the site's peak memory is at most [`LIMIT`] megabytes above
/// `idle`.
#[track_caller]
fn check_value_and_memory(site: &Site, idle: u64, read: &str, value: &[u8]) {
    assert!(
        site.client().call_for_bytes(read) == value,
        "{read} at {}",
        site.name
    );
    assert!(
        peak_memory_mb(site) - idle <= LIMIT,
        "{} MB at {}",
        peak_memory_mb(site) - idle,
        site.name
    );
}

#[test]
#[ignore = "slow: large data"]
fn a_string_is_written_replicated_replaced_saved_and_recovered() {
    let mut paris = Site::start("paris", "--consistency decisions --failover no");
    let mut tokyo = Site::join("tokyo", &paris);
    tokyo.until_member();
    let idle = peak_memory_mb(&paris);
    let mut client = paris.client();
    let [first, second] = (*b"ab").map(value);

    for (line, value) in [("SET k #", &first), ("SET k # EX 1000", &second)] {
        send_with_value(&mut client, line, value);
        assert_eq!(client.reply(), "+OK");
        check_value_and_memory(&paris, idle, "GET k", value);
        client.expect(&[("WAITAOF 1 1 0", "*[:1 :1]")]);
        check_value_and_memory(&tokyo, idle, "GET k", value);
    }

    wait_for("a snapshot", || {
        paris.files().find(|name| name.starts_with("copy-0"))
    });
    check_value_and_memory(&paris, idle, "GET k", &second);
    check_value_and_memory(&Site::join("oslo", &paris), idle, "GET k", &second);

    for site in [&mut paris, &mut tokyo] {
        site.kill();
        site.restart();
        check_value_and_memory(site, idle, "GET k", &second);
    }
}

#[test]
#[ignore = "slow: large data"]
fn a_string_is_not_copied_when_it_is_received_sent_or_skipped_for_a_restarted_site() {
    let proxy = Proxy::start();
    let announce = format!("--announce 127.0.0.1:{}", proxy.port);
    let paris = Site::start("paris", &format!("{announce} --merge k"));
    proxy.set_target(paris.port);
    let mut tokyo = Site::start(
        "tokyo",
        &format!("--peer 127.0.0.1:{} --announce 127.0.0.1:0", proxy.port),
    );
    tokyo.until_member();

    let idle = peak_memory_mb(&paris);
    let value = value(b'a');
    let expect_one_copy = |step| {
        assert!(
            peak_memory_mb(&paris) - idle <= SIZE * 7 / 5,
            "{step}: {} MB",
            peak_memory_mb(&paris) - idle
        );
    };

    // Another value occupies the link, so the frame is on disk before the link takes it.
    proxy.shape(0, Some(200_000));
    let mut client = paris.client();
    for (line, value) in [
        ("SET other #", &value[..5 << 20]),
        ("SET k # EX 1000", &value),
    ] {
        send_with_value(&mut client, line, value);
        assert_eq!(client.reply(), "+OK");
    }
    assert!(client.call("WAITAOF 1 0 0").starts_with("*[:1"));
    client.expect(&[("INCR n", ":1")]);
    expect_one_copy("received");

    proxy.shape(0, None);
    client.expect(&[("WAITAOF 1 1 0", "*[:1 :1]")]);
    assert!(tokyo.client().call_for_bytes("GET k") == value);
    expect_one_copy("sent");

    // Paris searches its WAL from the beginning for what the new process lacks.
    tokyo.kill();
    tokyo.restart();
    client.expect(&[("INCR n", ":2"), ("WAIT 1 0", ":1")]);
    expect_one_copy("skipped");
}

#[test]
#[ignore = "slow: large data"]
fn a_field_is_written_in_a_transaction_and_recovered() {
    let mut site = Site::start("paris", "");
    let idle = peak_memory_mb(&site);
    let value = value(b'a');
    let mut client = site.client();
    client.expect(&[("HSET k small 1", ":1"), ("MULTI", "+OK")]);
    send_with_value(&mut client, "HSET k large #", &value);
    assert_eq!([client.reply(), client.call("EXEC")], ["+QUEUED", "*[:1]"]);
    check_value_and_memory(&site, idle, "HGET k large", &value);

    site.kill();
    site.restart();
    check_value_and_memory(&site, idle, "HGET k large", &value);
}

#[test]
#[ignore = "slow: large data"]
fn a_list_element_is_pushed_replaced_saved_and_recovered() {
    let mut site = Site::start("paris", "");
    let idle = peak_memory_mb(&site);
    let mut client = site.client();
    let [first, second] = (*b"ab").map(value);

    for (line, value) in [("RPUSH k before # after", &first), ("LSET k 1 #", &second)] {
        send_with_value(&mut client, line, value);
        assert!(!client.reply().starts_with('-'));
        // The list and the frame each hold a copy, until the frame is on disk.
        wait_for("the sync", || {
            (site.info("mem_aof_buffer") < SIZE << 19).then_some(())
        });
        check_value_and_memory(&site, idle, "LINDEX k 1", value);
    }

    wait_for("a snapshot", || {
        site.files().find(|name| name.starts_with("copy-0"))
    });
    check_value_and_memory(&site, idle, "LINDEX k 1", &second);

    site.stop();
    site.restart();
    check_value_and_memory(&site, idle, "LINDEX k 1", &second);
    let all = "*[\"before\" \"short\" \"after\"]";
    site.client()
        .expect(&[("LSET k 1 short", "+OK"), ("LRANGE k 0 -1", all)]);
}

/// The store and the frame share the allocation of a large value.
#[test]
#[ignore = "slow: large data"]
fn a_shared_value_counts_once_as_used_memory_and_can_be_changed() {
    let site = Site::start("paris", "");
    let mut client = site.client();
    send_with_value(&mut client, "SET k #", &value(b'a'));
    // These commands are in the same buffer as the value.
    client.send(b"GETRANGE k 0 1\r\nAPPEND k !\r\nGETRANGE k -2 -1\r\n");
    let length = format!(":{}", (SIZE << 20) + 1);
    assert_eq!(
        [(); 4].map(|()| client.reply()),
        ["+OK", "\"<a\"", &length, "\"a!\""]
    );

    send_with_value(&mut client, "SET k #", &value(b'b'));
    assert_eq!(client.reply(), "+OK");
    let used = site.info("used_memory") >> 20;
    assert!((SIZE..SIZE + 5).contains(&used), "{used} MB");
}

/// Kills a site, cuts the last bytes off its WAL as a crash in the last write does, and starts it again.
fn tear_last_write(site: &mut Site) {
    site.kill();
    let wal = site.open_newest("log-");
    wal.set_len(crate::wal_length(site) - 1).unwrap();
    site.restart();
}

/// Returns the commands that put 20 MB into the hash `rows`.
fn row_writes() -> Vec<String> {
    let value = "x".repeat(4000);
    (0..5000)
        .map(|row| format!("HSET rows {row} {value}"))
        .collect()
}

/// The options of a site that has not promised that its last write is on disk.
const UNSYNCED: &str = "--fsync no --failover no --consistency decisions";

#[test]
#[ignore = "slow: large data"]
fn a_crash_leaves_no_part_of_a_transaction() {
    let mut site = Site::start("paris", UNSYNCED);
    let mut client = site.client();
    client.expect(&[("MULTI", "+OK"), ("DECRBY from 100", "+QUEUED")]);
    client.pipeline(&row_writes());
    client.expect(&[("INCRBY to 100", "+QUEUED")]);
    assert!(client.call("EXEC").starts_with("*[:-100"));

    tear_last_write(&mut site);
    site.client().expect(&[("DBSIZE", ":0")]);
}

#[test]
#[ignore = "slow: large data"]
fn a_crash_leaves_no_part_of_a_script() {
    let mut site = Site::start("paris", UNSYNCED);
    let script =
        "for row = 1, 5000 do redis.call('HSET', 'rows', row, ('x'):rep(4000)) end return 1";
    site.client()
        .expect(&[(&format!("EVAL \"{script}\" 0"), ":1")]);

    tear_last_write(&mut site);
    site.client().expect(&[("DBSIZE", ":0")]);
}

#[test]
#[ignore = "slow: large data"]
fn a_crash_leaves_no_part_of_a_rename() {
    let mut site = Site::start("paris", UNSYNCED);
    let mut client = site.client();
    client.pipeline(&row_writes());
    client.expect(&[("HSET live old 1", ":1"), ("RENAME rows live", "+OK")]);

    tear_last_write(&mut site);
    site.client()
        .expect(&[("HLEN live", ":1"), ("HLEN rows", ":5000")]);
}

#[test]
#[ignore = "slow: large data"]
fn another_site_never_shows_a_part_of_a_transaction() {
    let paris = Site::start("paris", UNSYNCED);
    let tokyo = Site::start(
        "tokyo",
        &format!("{UNSYNCED} --peer 127.0.0.1:{}", paris.port),
    );
    tokyo.until_member();
    let mut client = paris.client();
    client.expect(&[("MULTI", "+OK")]);
    client.pipeline(&row_writes());
    client.send(b"EXEC\r\n");

    let first = tokyo.client().until("HLEN rows", |reply| reply != ":0");
    assert_eq!(first, ":5000");
}
