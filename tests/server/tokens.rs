//! Session tokens in transactions, and at servers with several ranges and processes.

use std::time::{Duration, Instant};

use quipu_testkit::{Client, Proxy, Signal, Site, free_ports, signal};

use crate::nats::Nats;
use crate::ranges::{KEYS, Machine};

const BEHIND: &str = "-TIMEOUT this site does not have all changes of the token yet";

fn token(client: &mut Client, key: &str) -> String {
    let reply = client.until(&format!("QUIPU.TOKEN {key}"), |reply| {
        !reply.starts_with('-')
    });
    reply.replace('"', "")
}

/// Opens a transaction, and queues its commands.
fn queue(client: &mut Client, commands: &[&str]) {
    client.expect(&[("MULTI", "+OK")]);
    for command in commands {
        client.expect(&[(command, "+QUEUED")]);
    }
}

fn until_blocked(mut observer: Client) {
    observer.until("CLIENT LIST", |list| list.contains("cmd=exec"));
}

/// Connects to the process that has a key, at a machine with two.
fn holder_of(machine: &Machine, key: &str) -> Client {
    quipu_testkit::wait_for("a process with the key", || {
        (0..2).find_map(|process| {
            let mut client = Client::try_connect(machine.port + process).ok()?;
            client
                .call(&format!("EXISTS {key}"))
                .starts_with(':')
                .then_some(client)
        })
    })
}

#[test]
fn a_transaction_waits_for_its_token_before_it_runs() {
    let ways = [Proxy::start(), Proxy::start()];
    let [to_paris, to_tokyo] = ways.each_ref().map(|way| format!("127.0.0.1:{}", way.port));
    let paris = Site::start("paris", &format!("--merge n --announce {to_paris}"));
    ways[0].set_target(paris.port);
    let tokyo = Site::start("tokyo", &format!("--announce {to_tokyo} --peer {to_paris}"));
    ways[1].set_target(tokyo.port);
    paris.client().expect(&[("INCR n", ":1")]);
    tokyo.client().until("GET n", |reply| reply == "\"1\"");

    ways.iter().for_each(Proxy::cut);
    paris.client().expect(&[("INCR n", ":2")]);
    let token = token(&mut paris.client(), "");

    let mut client = tokyo.client();
    queue(
        &mut client,
        &[&format!("QUIPU.READ-AFTER {token} 20"), "GET n"],
    );
    client.expect(&[("EXEC", &format!("*[{BEHIND} \"1\"]"))]);

    queue(
        &mut client,
        &[&format!("QUIPU.READ-AFTER {token} 0"), "GET n"],
    );
    client.send(b"EXEC\r\n");
    until_blocked(tokyo.client());
    ways.iter().for_each(Proxy::heal);
    assert_eq!(client.reply(), "*[+OK \"2\"]");
}

#[test]
fn a_token_in_a_transaction_covers_all_of_it() {
    let paris = Site::start("paris", "");
    let mut client = paris.client();
    let before = token(&mut client, "");

    queue(
        &mut client,
        &["QUIPU.TOKEN", "INCR n", "QUIPU.TOKEN n", "INCR n"],
    );
    let reply = client.call("EXEC");
    let token = reply.split('"').nth(1).unwrap();
    assert_eq!(reply, format!("*[\"{token}\" :1 \"{token}\" :2]"));
    assert_ne!(token, before);
}

#[test]
fn each_process_makes_and_takes_tokens_for_the_whole_server() {
    let machine = Machine::start("--ranges 3 --cores 2");
    for key in KEYS {
        let mut client = holder_of(&machine, key);
        client.expect(&[(&format!("INCR {key}"), ":1")]);
        assert_eq!(token(&mut client, key).split('.').count(), 1);
    }

    for (from, to) in [(0, 1), (1, 0)] {
        let token = token(&mut machine.client(from), "");
        assert_eq!(token.split('.').count(), 3, "{token}");
        machine
            .client(to)
            .expect(&[(&format!("QUIPU.READ-AFTER {token} 30000"), "+OK")]);
    }
}

#[test]
#[ignore = "needs nats-server"]
fn a_client_reads_its_own_writes_in_a_region_with_other_processes() {
    let nats = Nats::start();
    let way = Proxy::start();
    way.set_target(nats.port);
    let start = |name: &str, log: String| {
        let machine = Machine::start(&format!(
            "--site {name} --region {name} --ranges 3 --cores 2 --consistency decisions {log}"
        ));
        for key in KEYS {
            holder_of(&machine, key).until(&format!("SET {key} old"), |reply| reply == "+OK");
        }
        machine
    };
    let paris = start("paris", Nats::option_at(way.port));
    let tokyo = start("tokyo", nats.option());
    let joined = token(&mut tokyo.client(0), "");
    for key in KEYS {
        holder_of(&paris, key).expect(&[(&format!("QUIPU.READ-AFTER {joined} 0 {key}"), "+OK")]);
    }

    way.cut();
    for key in KEYS {
        let mut writer = holder_of(&paris, key);
        writer.expect(&[(&format!("SET {key} new"), "+OK")]);
        let wait = format!("QUIPU.READ-AFTER {} 20", token(&mut writer, key));

        holder_of(&tokyo, key).expect(&[(&format!("{wait} {key}"), BEHIND)]);
        for process in 0..2 {
            tokyo.client(process).until(&wait, |reply| reply == BEHIND);
        }
    }

    let token = token(&mut paris.client(1), "");
    way.heal();
    tokyo
        .client(0)
        .expect(&[(&format!("QUIPU.READ-AFTER {token} 0"), "+OK")]);
    for key in KEYS {
        holder_of(&tokyo, key).expect(&[(&format!("GET {key}"), "\"new\"")]);
    }
}

#[test]
#[ignore = "needs nats-server"]
#[expect(
    clippy::disallowed_methods,
    reason = "a silent process is forgotten after a time"
)]
fn a_token_is_awaited_at_a_stalled_process_of_the_machine() {
    let nats = Nats::start();
    // `MOVED` leads to the server with the lowest port.
    let first_port = free_ports(4);
    let start = |name: &str, offset: u16, cores: u16| {
        let log = nats.option();
        let options =
            format!("--site {name} --ranges 3 --cores {cores} --consistency decisions {log}");
        let machine = Machine::start_at(first_port + offset, &options);
        holder_of(&machine, "foo").until("SET foo old", |reply| reply == "+OK");
        machine
    };
    let [paris, tokyo] = [start("paris", 0, 1), start("tokyo", 2, 2)];
    let mut reader = tokyo.client(0);
    let sibling = format!(":{}@", tokyo.port + 1);
    let other = format!(":{}@", paris.port);
    reader.until("CLUSTER NODES", |nodes| {
        nodes.contains(&sibling) && nodes.contains(&other)
    });

    let stalled = tokyo.process_id(1);
    let since = Instant::now();
    signal(stalled, Signal::STOP);
    let mut writer = paris.client(0);
    writer.until("SET foo new", |reply| reply == "+OK");
    let token = token(&mut writer, "foo");

    let may_be_forgotten = since.elapsed() > Duration::from_secs(1);
    let reply = reader.call(&format!("QUIPU.READ-AFTER {token} 1"));
    signal(stalled, Signal::CONT);
    assert!(reply == BEHIND || may_be_forgotten, "{reply}");
}
