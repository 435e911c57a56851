//! The slot map of servers that hold the same ranges, as unchanged cluster clients see it.

use std::process::Command;

use quipu_testkit::{Run, free_port, tool_command, tools, wait_for};

use crate::nats::Nats;
use crate::printed;
use crate::ranges::Machine;

const REDIS_PY: &str = "
import redis, sys
client = redis.RedisCluster('127.0.0.1', int(sys.argv[1]))
client.flushall()
print(sum(client.exists(f'k{n}') for n in range(60)))
script = client.script_load('return redis.call(\"SET\", KEYS[1], 1)')
for n in range(60):
    client.evalsha(script, 1, f'k{n}')
print(len(list(client.scan_iter())), client.dbsize(target_nodes=client.PRIMARIES))";

const IOREDIS: &str = "
const cluster = new (require('ioredis').Cluster)([{ host: '127.0.0.1', port: process.argv[1] }]);
cluster.once('ready', async () => {
    const keys = await Promise.all(cluster.nodes('master').map((node) => node.keys('*')));
    console.log(String(keys.flat().length));
    cluster.disconnect();
});";

/// Starts a server that announces itself under a host name.
fn start(nats: &Nats, host: &str, flags: &str) -> Machine {
    let port = free_port();
    Machine::start_at(
        port,
        &format!(
            "--ranges 3 --announce {host}:{port} {flags} {}",
            nats.option()
        ),
    )
}

fn until_nodes(machine: &Machine, count: usize) {
    machine.client(0).until("CLUSTER INFO", |info| {
        info.contains("cluster_state:ok") && info.contains(&format!("known_nodes:{count}"))
    });
}

#[test]
#[ignore = "needs ioredis, nats-server, redis-cli and redis-py"]
fn cluster_clients_see_each_key_once() {
    let nats = Nats::start();
    let machines = [
        start(&nats, "127.0.0.1", "--site ann --hold 0,1"),
        start(&nats, "127.0.0.1", "--site bob --hold 1,2"),
        start(&nats, "localhost", "--site cyd --hold 0,2"),
    ];
    // A lock in each range shows that the server has loaded it, and reaches its home.
    for (machine, tags) in machines
        .iter()
        .zip([["bar", "c"], ["c", "foo"], ["bar", "foo"]])
    {
        until_nodes(machine, 3);
        for tag in tags {
            machine
                .client(0)
                .until(&format!("SET {tag} 1 NX"), |reply| !reply.starts_with('-'));
        }
    }
    wait_for("one map", || {
        let [ann, bob, cyd] = machines
            .each_ref()
            .map(|machine| machine.client(0).call("CLUSTER SLOTS"));
        (ann == bob && bob == cyd && machines[2].client(0).call("ROLE").contains("slave"))
            .then_some(())
    });

    for port in [0, 2].map(|seed| machines[seed].port.to_string()) {
        let mut python = Command::new(tools().join("python/bin/python"));
        assert_eq!(
            printed(&python.args(["-c", REDIS_PY, &port]).run()),
            "0\n60 60\n"
        );

        let mut node = Command::new("node");
        node.current_dir(tools().join("javascript"));
        assert_eq!(printed(&node.args(["-e", IOREDIS, &port]).run()), "60\n");

        let check = tool_command("redis-cli")
            .args(["--cluster", "check", &format!("127.0.0.1:{port}")])
            .run();
        let report = printed(&check);
        assert!(
            check.status.success() && report.contains("60 keys in 2 masters"),
            "{report}"
        );
    }

    let mut replica = machines[2].client(0);
    assert_eq!(replica.info("replication", "role").unwrap(), "slave");
    replica.expect(&[("INCR {foo}n", ":1")]);
}

#[test]
#[ignore = "needs nats-server"]
fn clients_stay_in_their_region_while_it_serves_all_ranges() {
    let nats = Nats::start();
    let [paris, osaka, tokyo] = [
        "--site paris --region eu",
        "--site osaka --region jp --hold 0,1",
        "--site tokyo --region jp --hold 2",
    ]
    .map(|flags| start(&nats, "127.0.0.1", flags));
    let until_moved = |to: &Machine| {
        osaka
            .client(0)
            .until("GET foo", |reply| reply.ends_with(&format!(":{}", to.port)));
    };

    until_moved(&tokyo);
    tokyo.client(0).until("INCR foo", |reply| reply == ":1");
    paris.client(0).until("GET foo", |reply| reply == "\"1\"");
    until_nodes(&paris, 1);
    until_nodes(&osaka, 2);

    drop(tokyo);
    until_moved(&paris);
    until_nodes(&paris, 2);
}
