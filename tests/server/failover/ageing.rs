//! Real processes live through many kills, replaced disks and constant expiry. `QUIPU_RESTARTS` sets the number of
//! restarts. The simulator has the long version of this test.

#[path = "../../simulation/ageing/types.rs"]
mod types;

use std::time::Duration;

use quipu_testkit::{Proxy, Site, wait_for};

use super::{NAMES, Voters, retry_while_loading};

const RESTARTS: usize = 24;

/// The number of restarts after which a disk is replaced.
const PERIOD: usize = 20;

/// The number of keys that stay for the whole test.
const KEYS: usize = 5000;

/// The number of writes whose traffic is averaged.
const WRITES: u64 = 100;

#[test]
#[ignore = "slow: starts many processes"]
fn an_old_cluster_costs_what_a_new_one_does() {
    let restarts = std::env::var("QUIPU_RESTARTS").map_or(RESTARTS, |count| count.parse().unwrap());
    let mut voters = Voters::start_merging();
    let lines: Vec<_> = (0..KEYS)
        .map(|key| format!("SET user:{key} {key:0200}"))
        .collect();
    voters.sites[0].client().pipeline(&lines);
    let first = measure(&mut voters);

    for round in 1..=restarts {
        let index = round % NAMES.len();
        if round % PERIOD == 0 {
            replace_disk(&mut voters, index);
        } else {
            voters.sites[index].kill();
            voters.restart(index);
        }

        let mut client = voters.sites[index].client();
        assert!(retry_while_loading(&mut client, "INCR likes").starts_with(':'));
        client.expect(&[
            (&format!("SET session:{round} value PX 500"), "+OK"),
            ("WAIT 2 20000", ":2"),
        ]);
    }

    let last = measure(&mut voters);
    for site in &voters.sites {
        site.client()
            .expect(&[("GET likes", &format!("\"{restarts}\""))]);
    }

    println!("| bytes | new | after {restarts} restarts |");
    for ((name, first), (_, last)) in first.into_iter().zip(last) {
        println!("| {name} | {first} | {last} |");
        // On a busy machine, more heartbeats fall into a measurement. The simulator checks the exact bound.
        assert!(last < 2 * first, "{name} has grown from {first} to {last}");
    }
}

#[test]
#[ignore = "slow: starts many processes"]
fn no_type_grows_with_restarts() {
    let mut voters = Voters::start_merging();
    let restarts = 3 * NAMES.len();
    for round in 0..restarts {
        let index = round % NAMES.len();
        voters.sites[index].kill();
        voters.restart(index);
        voters.until_healthy();

        let viewers: Vec<_> = (0..1500).map(|user| format!("{round}-{user}")).collect();
        let mut client = voters.sites[index].client();
        retry_while_loading(
            &mut client,
            &format!("PFADD aged:viewers {}", viewers.join(" ")),
        );
        client.pipeline(&types::writes(round).collect::<Vec<_>>());
        client.until("WAIT 2 1000", |reply| reply == ":2");
    }

    let mut client = voters.sites[0].client();
    let mut number = |line: &str| client.call(line).strip_prefix(':')?.parse::<usize>().ok();
    wait_for("compact keys", || {
        let sizes = types::check_memory(restarts, &mut number);
        println!("{sizes:?}");
        sizes.ok()
    });
}

fn replace_disk(voters: &mut Voters, index: usize) {
    voters.until_healthy();
    voters.sites[index].kill();

    let [own, other] = [index, (index + 1) % NAMES.len()].map(|at| voters.proxies[at].port);
    let options = format!("--announce 127.0.0.1:{own} --peer 127.0.0.1:{other}");
    voters.sites[index] = Site::start(NAMES[index], &options);
    voters.proxies[index].set_target(voters.sites[index].port);
    voters.until_healthy();
}

/// Returns the costs of the cluster, in bytes. Memory is that of a follower that has just started.
#[expect(clippy::disallowed_methods, reason = "servers run in real time")]
fn measure(voters: &mut Voters) -> [(&'static str, u64); 3] {
    let [leader, follower, _] = voters.roles();
    let write = |site: &Site, count| {
        let mut client = site.client();
        for _ in 0..count {
            client.call("INCR measured");
            client.expect(&[("WAIT 2 20000", ":2")]);
        }
    };
    write(&voters.sites[leader], 1);
    voters.sites[follower].kill();
    voters.restart(follower);
    voters.until_healthy();
    std::thread::sleep(Duration::from_secs(1));

    let traffic = || voters.proxies.iter().map(Proxy::traffic).sum::<u64>();
    let began = traffic();
    std::thread::sleep(Duration::from_secs(1));
    let idle = traffic();
    write(&voters.sites[follower], WRITES);

    [
        ("traffic for a write with WAIT", (traffic() - idle) / WRITES),
        ("idle traffic a second", idle - began),
        ("memory", voters.sites[follower].info("used_memory")),
    ]
}
