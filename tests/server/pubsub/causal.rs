//! A message never arrives before the writes that preceded it.

use quipu_testkit::{Client, Proxy, Site, wait_for};

use super::{Cluster, message, send_all};
use crate::nats::Nats;
use crate::ranges::Machine;
use crate::shared_log::start_with_replica;

/// The bandwidth of slow links, and the size of a value that keeps one busy for a fifth of a second.
const BYTES_PER_SECOND: u32 = 1 << 20;
const LARGE: usize = 200_000;

/// Returns a `SET` of `size` bytes in RESP, without the final line break, which the client appends.
fn set_large(key: &str, size: usize) -> String {
    format!(
        "*3\r\n$3\r\nSET\r\n${}\r\n{key}\r\n${size}\r\n{}",
        key.len(),
        "x".repeat(size)
    )
}

/// Checks that a large value is there when the message that names its key arrives.
fn expect_value(subscriber: &mut Client, reader: &mut Client, key: &str) {
    assert_eq!(subscriber.reply(), message("changed", key));
    assert_eq!(
        reader.call(&format!("STRLEN {key}")),
        format!(":{LARGE}"),
        "the message has overtaken {key}"
    );
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_message_follows_the_writes_of_its_pipeline_transaction_or_script() {
    let cluster = Cluster::<2>::start("");
    let mut subscriber = cluster.subscribe(1, "changed");
    let [mut paris, mut tokyo] = cluster.clients();
    cluster.shape(Some(BYTES_PER_SECOND));

    send_all(
        &mut paris,
        &format!("{}; PUBLISH changed a", set_large("a", LARGE)),
    );
    expect_value(&mut subscriber, &mut tokyo, "a");

    send_all(
        &mut paris,
        &format!("MULTI; PUBLISH changed b; {}; EXEC", set_large("b", LARGE)),
    );
    expect_value(&mut subscriber, &mut tokyo, "b");

    let script = format!(
        "EVAL \"redis.call('set', KEYS[1], string.rep('x', {LARGE})) return redis.call('publish', 'changed', KEYS[1])\" 1"
    );
    paris.expect(&[(&format!("{script} c"), ":1")]);
    expect_value(&mut subscriber, &mut tokyo, "c");

    let mut forwarder = cluster.sites[1].client();
    forwarder.send(format!("{script} d\r\n").as_bytes());
    expect_value(&mut subscriber, &mut tokyo, "d");
    assert_eq!(forwarder.reply(), ":1");
}

#[test]
fn a_message_follows_a_write_of_a_third_site_that_its_publisher_has_read() {
    // Tokyo and oslo cannot connect to each other, so paris relays their frames, after a delay.
    let paris = Site::start("paris", "");
    let dead_end = Proxy::start();
    dead_end.cut();
    let options = format!(
        "--peer 127.0.0.1:{} --announce 127.0.0.1:{}",
        paris.port, dead_end.port
    );

    let sites = ["tokyo", "oslo"].map(|name| Site::start(name, &options));
    let [mut tokyo, mut oslo] = sites.each_ref().map(Site::client);
    let mut publisher = paris.client();
    let mut subscriber = sites[1].client();
    for client in [&mut tokyo, &mut oslo] {
        client.until("LPOP none", |reply| reply == "$-1");
    }

    subscriber.call("SUBSCRIBE changed");
    tokyo.call(&set_large("a", LARGE));
    publisher.until("EXISTS a", |reply| reply == ":1");
    publisher.call("PUBLISH changed a");
    expect_value(&mut subscriber, &mut oslo, "a");
}

#[test]
fn a_forwarded_message_follows_an_earlier_one_of_its_publisher() {
    let cluster = Cluster::<2>::start("");
    let subscribers = [0, 1].map(|index| cluster.subscribe(index, "news"));
    let lines =
        "INCR n; PUBLISH news 1; EVAL \"redis.call('publish', 'news', 2)\" 0; PUBLISH news 3";
    send_all(&mut cluster.sites[1].client(), lines);
    for mut subscriber in subscribers {
        assert_eq!(
            [(); 3].map(|()| subscriber.reply()),
            ["1", "2", "3"].map(|number| message("news", number))
        );
    }
}

#[test]
#[ignore = "slow: waits in real time"]
fn publishers_wait_while_the_other_site_holds_their_messages() {
    let cluster = Cluster::<2>::start("");
    let mut subscriber = cluster.subscribe(1, "changed");
    let [mut paris, mut tokyo] = cluster.clients();
    cluster
        .proxies
        .iter()
        .for_each(|proxy| proxy.shape(0, Some(40 * BYTES_PER_SECOND)));

    // Messages and frames share the link, so the messages would all arrive long before the value.
    paris.call(&set_large("blob", 24 << 20));
    let publish = format!(
        "*3\r\n$7\r\nPUBLISH\r\n$7\r\nchanged\r\n$1000000\r\n{}",
        "x".repeat(1_000_000)
    );
    for _ in 0..12 {
        paris.expect(&[(&publish, ":1")]);
    }

    tokyo.expect(&[("EXISTS blob", ":1")]);
    assert!((0..12).all(|_| subscriber.reply().starts_with("*[\"message\"")));
}

#[test]
fn a_subscriber_is_disconnected_if_a_held_message_is_lost() {
    let mut cluster = Cluster::<2>::start("");
    let subscriber = cluster.subscribe(1, "changed");
    let before = cluster.sites[1].info("mem_clients_slaves");
    cluster.shape(Some(BYTES_PER_SECOND / 4));

    let transaction = format!(
        "MULTI; {}; PUBLISH changed a; EXEC",
        set_large("a", 4 << 20)
    );
    send_all(&mut cluster.sites[0].client(), &transaction);
    wait_for("the first chunk", || {
        (cluster.sites[1].info("mem_clients_slaves") > before + (1 << 20)).then_some(())
    });

    cluster.sites[0].kill();
    assert_eq!(subscriber.read_until_closed(), "");
    assert_eq!(cluster.sites[1].metric("quipu_pubsub_dropped_total"), 1);
}

/// Checks that a message follows a large write.
fn check_order(mut publisher: Client, mut subscriber: Client, mut reader: Client) {
    subscriber.call("SUBSCRIBE changed");
    publisher.until("SET bar 1", |reply| reply == "+OK");
    reader.until("GET bar", |reply| reply == "\"1\"");
    send_all(
        &mut publisher,
        &format!("{}; PUBLISH changed bar", set_large("bar", LARGE)),
    );
    expect_value(&mut subscriber, &mut reader, "bar");
}

#[test]
#[ignore = "needs nats-server"]
fn a_message_follows_its_write_through_the_shared_log() {
    let nats = Nats::start();
    let (proxy, [paris, replica]) = start_with_replica(&nats, true);
    let tokyo = Site::start("tokyo", &nats.option());
    tokyo.client().until("LPOP none", |reply| reply == "$-1");
    proxy.shape(0, Some(BYTES_PER_SECOND));
    for site in [tokyo, replica] {
        check_order(paris.client(), site.client(), site.client());
    }
}

#[test]
#[ignore = "needs nats-server"]
fn a_message_follows_its_write_to_another_holder_of_the_range() {
    let nats = Nats::start();
    let proxy = Proxy::slow(nats.port, 20, BYTES_PER_SECOND);
    let paris = Machine::start(&format!(
        "--ranges 3 --hold 0 --site paris {}",
        Nats::option_at(proxy.port)
    ));
    paris.client(0).until("SET bar 0", |reply| reply == "+OK");

    let tokyo = Machine::holding(&nats, "tokyo", "0");
    paris.client(0).until("CLUSTER NODES", |nodes| {
        nodes.matches("connected").count() == 2
    });
    check_order(paris.client(0), tokyo.client(0), tokyo.client(0));
}
