//! The leader's speculative store under a memory limit.

use super::{Voters, retry_while_loading};

/// `LREM` removes an element from every chunk of the list, so the speculative store copies the whole list.
#[test]
#[ignore = "slow: large data"]
fn a_decision_that_copies_a_large_key_neither_evicts_keys_nor_fills_the_memory() {
    for policy in ["allkeys-lru", "noeviction"] {
        let voters = Voters::start_merging();
        let leader = &voters.sites[voters.roles()[0]];
        let mut client = leader.client();
        let jobs = format!(" {}", "x".repeat(1000)).repeat(50);
        for _ in 0..300 {
            assert!(
                retry_while_loading(&mut client, &format!("RPUSH jobs mark{jobs}"))
                    .starts_with(':')
            );
        }
        client.expect(&[("SET other value", "+OK"), ("WAIT 2 0", ":2")]);

        let limit = leader.info("used_memory") + (8 << 20);
        client.expect(&[
            (&format!("CONFIG SET maxmemory-policy {policy}"), "+OK"),
            (&format!("CONFIG SET maxmemory {limit}"), "+OK"),
            (
                "EVAL \"return redis.call('LREM',KEYS[1],0,'mark')\" 1 jobs",
                ":300",
            ),
            ("SET lock me NX", "+OK"),
            ("DBSIZE", ":3"),
            ("LLEN jobs", ":15000"),
        ]);
    }
}
