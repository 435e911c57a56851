//! Evictions: a site whose memory is full removes keys for all sites.

use quipu_store::{COMMANDS, Database, EvictionOrder, Policy, Replies, execute};

use super::{BEGIN, Sites, show};

/// Checks one case: both sites know `before`. Then the first one evicts all keys, while the other executes `line`.
fn case(before: &str, line: &str, query: &str, answer: &str) {
    let mut sites = Sites::new();
    sites.call_all(0, before);
    sites.heal();

    sites.stores[0].set_policy(Policy::All(EvictionOrder::Random), 5);
    while sites.stores[0].evict().is_some() {}
    sites.call(1, line);
    sites.heal();

    for site in 0..2 {
        assert_eq!(
            show(&sites.call(site, query)),
            answer,
            "{before} | eviction || {line}, site {site}"
        );
    }
}

#[test]
fn an_eviction_removes_only_the_writes_that_its_site_had_seen() {
    case("SET k v", "GET k", "GET k", "nothing");
    case("SET k v", "SET k w", "GET k", "w");
    case("SET n 10", "INCR n", "GET n", "1");
    case("SADD s x", "SADD s y", "SMEMBERS s", "{y}");
    case("SET k v; EXPIRE k 100", "EXPIRE k 500", "EXISTS k", "0");
}

#[test]
fn keys_that_another_site_uses_are_not_evicted_first() {
    for (policy, line) in [
        ("allkeys-lru", "SET KEY w"),
        ("allkeys-lfu", "SET KEY w"),
        ("allkeys-lru", "GET KEY"),
        ("allkeys-lfu", "GET KEY"),
    ] {
        let mut sites = Sites::new();
        for store in &mut sites.stores {
            store.set_policy(policy.parse().unwrap(), 10);
        }
        for key in 0..100 {
            sites.call(0, &format!("SET {key} v"));
        }
        sites.heal();

        for minute in 1..20 {
            sites.set_time(BEGIN + minute * 60_000);
            for key in 0..20 {
                sites.call(1, &line.replace("KEY", &(key % 10).to_string()));
            }
            let read = sites.stores[1].keys.take_recent_reads();
            // Each key is reported once a minute.
            assert_eq!(read.len(), if line.starts_with("GET") { 10 } else { 0 });
            sites.stores[0].keys.record_remote_reads(&read);
            sites.heal();
        }

        for _ in 0..80 {
            _ = sites.stores[0].evict();
        }
        sites.heal();
        let kept = (0..10)
            .filter(|key| show(&sites.call(1, &format!("EXISTS {key}"))) == "1")
            .count();
        assert!(kept >= 9, "{policy}, {line}: {kept}");
    }
}

#[test]
fn every_command_answers_a_call_with_few_arguments_while_uses_are_recorded() {
    for command in COMMANDS {
        let mut sites = Sites::new();
        sites.stores[0].set_policy(Policy::All(EvictionOrder::Idle), 5);
        for arguments in ["", " k", " k 1"] {
            let line = command.name.replace('|', " ") + arguments;
            let args: Vec<_> = line.split(' ').map(str::as_bytes).collect();
            let mut replies = Replies::default();
            execute(&mut sites.stores[0], Database::STORED, &args, &mut replies);
            assert_eq!(replies.take().len(), 1, "{line}");
        }
    }
}
