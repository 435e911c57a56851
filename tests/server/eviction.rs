//! `maxmemory`: the eviction of keys, and the memory that counts against the limit.

use quipu_testkit::{Client, Site, wait_for};

use crate::status::until_status_at;

fn used_memory(client: &mut Client) -> u64 {
    until_status_at(client, |_| true).used_memory
}

#[test]
#[ignore = "slow: large data"]
fn a_cache_evicts_old_keys_and_rejects_no_write() {
    const LIMIT: u64 = 12 << 20;
    let site = Site::start("paris", "--maxmemory 12 --maxmemory-policy allkeys-lru");
    let mut client = site.client();
    let small = "s".repeat(500);
    let large = "l".repeat(300_000);
    client.expect(&[(
        "CONFIG GET maxmemory-policy",
        "*[\"maxmemory-policy\" \"allkeys-lru\"]",
    )]);
    client.expect(&[("SET hot 1", "+OK")]);

    for round in 0..9 {
        let lines: Vec<String> = (0..3000)
            .map(|key| format!("SET {round}:{key} {small}"))
            .collect();
        assert!(client.pipeline(&lines).iter().all(|reply| reply == "+OK"));
        client.expect(&[("GET hot", "\"1\"")]);
    }

    assert!(used_memory(&mut client) < LIMIT + (1 << 20));
    let evicted = until_status_at(&mut client, |_| true).evicted_keys.unwrap();
    assert!(evicted > 5000, "{evicted}");

    // One large value evicts hundreds of small ones.
    for number in 0..60 {
        client.send(
            format!("*3\r\n$3\r\nSET\r\n$3\r\n{number:03}\r\n$300000\r\n{large}\r\n").as_bytes(),
        );
        assert_eq!(client.reply(), "+OK");
    }
    wait_for("room", || (used_memory(&mut client) <= LIMIT).then_some(()));

    client.expect(&[
        ("SET hot 1", "+OK"),
        ("OBJECT FREQ hot", "-ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust."),
        ("CONFIG SET maxmemory-policy allkeys-lfu", "+OK"),
        ("SET new 1", "+OK"),
        ("OBJECT FREQ new", ":5"),
        ("CONFIG SET maxmemory-policy volatile-ttl maxmemory 1mb", "+OK"),
    ]);

    // No key has an expiry.
    assert!(client.call("SET new 2").starts_with("-OOM"));
}

#[test]
fn an_eviction_removes_the_key_at_all_sites() {
    let paris = Site::start("paris", "");
    let tokyo = Site::join("tokyo", &paris);
    let mut here = paris.client();
    let mut there = tokyo.client();
    there.expect(&[("CONFIG SET notify-keyspace-events Ee", "+OK")]);
    let mut listener = tokyo.client();
    listener.call("SUBSCRIBE __keyevent@0__:evicted");

    here.expect(&[("SET k 1", "+OK"), ("WAIT 1 30000", ":1")]);
    there.expect(&[(
        "CONFIG SET maxmemory-policy allkeys-random maxmemory 1",
        "+OK",
    )]);
    assert_eq!(
        listener.reply(),
        "*[\"message\" \"__keyevent@0__:evicted\" \"k\"]"
    );
    here.until("EXISTS k", |reply| reply == ":0");
}

#[test]
fn consumer_groups_can_be_removed_while_memory_is_full() {
    let site = Site::start("paris", "");
    let mut client = site.client();
    client.expect(&[
        ("XGROUP CREATE s g 0 MKSTREAM", "+OK"),
        ("CONFIG SET maxmemory 1", "+OK"),
    ]);
    client.until("XGROUP CREATECONSUMER s g ann", |reply| {
        reply.starts_with("-OOM")
    });
    client.expect(&[
        ("XGROUP DELCONSUMER s g ann", ":0"),
        ("XGROUP DESTROY s g", ":1"),
    ]);
}

#[test]
#[ignore = "slow: large data"]
fn a_client_needs_no_memory_for_replies_that_it_has_read() {
    let site = Site::start("paris", "");
    let mut client = site.client();
    client.expect(&[("SETRANGE k 999999 x", ":1000000")]);
    let before = used_memory(&mut client);

    let mut readers: Vec<Client> = (0..10).map(|_| site.client()).collect();
    assert!(
        readers
            .iter_mut()
            .all(|reader| reader.call("GET k").ends_with("x\""))
    );
    wait_for("the memory", || {
        (used_memory(&mut client) < before + 1_000_000).then_some(())
    });
}

#[test]
#[ignore = "slow: large data"]
fn spare_capacity_of_the_wal_buffer_does_not_count_as_used_memory() {
    let site = Site::start("paris", "");
    let mut client = site.client();
    client.expect(&[("SET k v", "+OK")]);
    let before = used_memory(&mut client);

    let lines: Vec<String> = (0..20_000).map(|value| format!("SET k {value}")).collect();
    site.client().pipeline(&lines);
    wait_for("the sync", || {
        (used_memory(&mut client) < before + 100_000).then_some(())
    });
}

#[test]
#[ignore = "slow: large data"]
fn a_range_without_old_keys_gets_the_memory_of_the_others() {
    let site = Site::start(
        "paris",
        "--ranges 2 --maxmemory 12 --maxmemory-policy allkeys-lru",
    );
    let mut client = site.client();
    let value = "v".repeat(5000);

    // The hash tag `foo` belongs to the second range, and `bar` to the first.
    for (tag, keys) in [("foo", 3000), ("bar", 500)] {
        for batch in 0..keys / 100 {
            let lines: Vec<String> = (0..100)
                .map(|key| format!("SET {{{tag}}}{batch}:{key} {value}"))
                .collect();
            assert!(
                client.pipeline(&lines).iter().all(|reply| reply == "+OK"),
                "{tag} {batch}"
            );
        }
    }

    let newest: Vec<String> = (0..500)
        .map(|key| format!("EXISTS {{bar}}{}:{}", key / 100, key % 100))
        .collect();
    let kept = client
        .pipeline(&newest)
        .iter()
        .filter(|reply| *reply == ":1")
        .count();
    assert!(site.info("evicted_keys") > 500 && kept > 450, "{kept}");
}
