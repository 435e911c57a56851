//! Keyspace notifications for forwarded commands and for the writes of other sites.

use quipu_testkit::{Client, Proxy, Site};

use super::{Cluster, send_all};
use crate::nats::Nats;

/// Applies one `CONFIG SET` at each site, and waits until all sites have a write that follows it. Returns a subscriber
/// to all keyspace events at each site.
fn subscribe_to_events<const N: usize>(cluster: &Cluster<N>, settings: [&str; N]) -> [Client; N] {
    let mut subscribers = cluster.clients();
    for (subscriber, settings) in subscribers.iter_mut().zip(settings) {
        subscriber.expect(&[(&format!("CONFIG SET {settings}"), "+OK")]);
        subscriber.call("INCR settings");
        subscriber.call(&format!("WAIT {} 0", N - 1));
    }

    for subscriber in &mut subscribers {
        subscriber.call("PSUBSCRIBE __keyevent@*");
    }
    subscribers
}

/// Publishes an end marker through `last`, and returns the events that each subscriber receives before it. The marker
/// follows all writes that the site of `last` has seen.
fn drain_events<const N: usize>(subscribers: &mut [Client; N], last: &mut Client) -> [String; N] {
    last.call("PUBLISH __keyevent@end x");
    subscribers.each_mut().map(|subscriber| {
        let events = std::iter::from_fn(|| {
            Some(
                subscriber
                    .reply()
                    .split_once("__:")?
                    .1
                    .replace(['"', ']'], ""),
            )
        });
        events.collect::<Vec<_>>().join(", ")
    })
}

const ALL_EVENTS: &str = "notify-keyspace-events EA";

#[test]
#[ignore = "slow: waits in real time"]
fn forwarded_commands_raise_events_once_at_the_home_and_at_their_client() {
    let cluster = Cluster::<3>::start("--consistency decisions --failover no");
    let mut subscribers = subscribe_to_events(&cluster, [ALL_EVENTS; 3]);
    let [mut paris, mut tokyo, _] = cluster.clients();

    for (lines, expected) in [
        ("SET lock a NX PX 60000", "set lock, expire lock"),
        (
            "EVAL \"redis.call('hset', KEYS[1], 'f', 1) redis.call('del', 'lock')\" 1 h",
            "hset h, del lock",
        ),
        ("MULTI; RPUSH q a; LPOP q; EXEC", "rpush q, lpop q, del q"),
    ] {
        send_all(&mut tokyo, lines);
        assert_eq!(
            drain_events(&mut subscribers, &mut tokyo),
            [expected, expected, ""],
            "{lines}"
        );
    }

    tokyo.send(b"BLPOP q 0\r\n");
    paris.call("RPUSH q a b");
    tokyo.reply();
    assert_eq!(
        drain_events(&mut subscribers, &mut tokyo),
        ["rpush q, lpop q", "lpop q", ""]
    );
}

#[test]
#[ignore = "slow: waits in real time"]
fn strong_keys_raise_events_at_all_sites_and_a_setting_includes_the_other_keys() {
    let cluster = Cluster::<3>::start("--consistency decisions,order:=strong --failover no");
    let all = format!("{ALL_EVENTS} notify-remote-writes yes");
    let mut subscribers =
        subscribe_to_events(&cluster, ["notify-keyspace-events Ex", ALL_EVENTS, &all]);
    let [mut paris, mut tokyo, _] = cluster.clients();

    send_all(&mut paris, "INCR order:1; SADD cart a; RENAME cart old");
    let everything = "incrby order:1, sadd cart, rename_from cart, rename_to old";
    assert_eq!(
        drain_events(&mut subscribers, &mut paris),
        ["", "incrby order:1", everything]
    );

    tokyo.call("DEL order:1");
    assert_eq!(
        drain_events(&mut subscribers, &mut tokyo),
        ["", "del order:1", "del order:1"]
    );
}

#[test]
fn the_events_of_a_partition_arrive_once_when_it_ends() {
    let cluster = Cluster::<2>::start("--consistency decisions --notify-remote-writes yes");
    let mut subscribers = subscribe_to_events(&cluster, [ALL_EVENTS; 2]);
    let [mut paris, _] = cluster.clients();
    cluster.proxies.iter().for_each(Proxy::cut);
    send_all(&mut paris, "SET a 1; DEL a");
    cluster.proxies.iter().for_each(Proxy::heal);
    paris.expect(&[("WAIT 1 0", ":1")]);
    assert_eq!(
        drain_events(&mut subscribers, &mut paris),
        ["set a, del a"; 2]
    );
}

#[test]
#[ignore = "needs nats-server"]
fn a_read_replica_raises_the_events_in_the_shared_log() {
    let nats = Nats::start();
    let options = format!(
        "{} --notify-keyspace-events EA --notify-remote-writes yes",
        nats.option()
    );
    let paris = Site::start("paris", &options);
    let mut writer = paris.client();
    writer.until("SET k v", |reply| reply == "+OK");

    let replica = Site::start("reader", &format!("{options} --read-only"));
    let mut subscriber = replica.client();
    subscriber.until("GET k", |reply| reply == "\"v\"");
    subscriber.call("PSUBSCRIBE __keyevent@*");

    send_all(&mut writer, "LPUSH q a; UNLINK k");
    assert_eq!(
        drain_events(&mut [subscriber], &mut writer),
        ["lpush q, del k"]
    );
}
