//! Channels in the mode `strong` behave as on one Redis, except on a sharded server. Two tests cover the counts of
//! subscribers in the default mode.

use quipu_testkit::{Client, Proxy, Site};

use super::{Cluster, message, send_all};

const STRONG: &str = "--consistency decisions,lock:=strong";

#[test]
#[ignore = "slow: waits in real time"]
fn a_forwarded_publish_counts_the_receivers_at_all_sites() {
    let cluster = Cluster::<3>::start("");
    let mut subscribers = [0, 1, 2].map(|index| cluster.subscribe(index, "wake"));
    let [mut paris, mut tokyo, _] = cluster.clients();
    subscribers[2].call("PSUBSCRIBE w*");
    paris.until("PUBLISH w x", |reply| reply == ":1");
    paris.until("PUBSUB NUMSUB wake", |reply| reply.ends_with(":3]"));
    tokyo.expect(&[(
        "EVAL \"return redis.call('PUBLISH', 'wake', 'up')\" 0",
        ":4",
    )]);
    assert_eq!(
        send_all(&mut tokyo, "MULTI; LPOP jobs; PUBLISH wake up; EXEC")[3],
        "*[$-1 :4]"
    );
}

#[test]
fn a_subscription_is_confirmed_once_the_home_counts_it() {
    let cluster = Cluster::<2>::start(STRONG);
    let [mut paris, mut subscriber] = cluster.clients();
    for (join, leave) in [
        ("SUBSCRIBE lock:1", "UNSUBSCRIBE"),
        ("PSUBSCRIBE lo*", "PUNSUBSCRIBE"),
    ] {
        // The first message is still on its way when the client subscribes, and the second when it leaves.
        paris.expect(&[("PUBLISH lock:1 early", ":0")]);
        assert!(subscriber.call(join).contains("subscribe"));
        paris.expect(&[("PUBLISH lock:1 counted", ":1")]);
        assert!(subscriber.call(leave).ends_with("\"counted\"]"));
        assert!(subscriber.reply().contains("unsubscribe"));
        paris.expect(&[("PUBLISH lock:1 late", ":0")]);
    }
    subscriber.expect(&[("PING", "+PONG")]);
}

#[test]
fn replies_keep_their_order_behind_a_deferred_confirmation() {
    let cluster = Cluster::<2>::start(STRONG);
    let lines = "SUBSCRIBE lock:1; SUBSCRIBE news; SUBSCRIBE; UNSUBSCRIBE lock:1; PING; UNSUBSCRIBE; ECHO x";
    let [mut paris, mut tokyo] = cluster.clients();
    assert_eq!(send_all(&mut tokyo, lines), send_all(&mut paris, lines));
}

#[test]
fn a_subscriber_is_disconnected_when_its_home_no_longer_counts_it() {
    let cluster = Cluster::<2>::start(STRONG);
    let [holder, mut other] = ["lock:1", "news"].map(|channel| cluster.subscribe(1, channel));
    cluster.proxies.iter().for_each(Proxy::cut);
    assert_eq!(holder.read_until_closed(), "");
    other.expect(&[("PSUBSCRIBE lo?x", "*[\"psubscribe\" \"lo?x\" :2]")]);

    // A new subscription waits for the home, and earlier ones still get their messages.
    let [mut paris, mut tokyo] = cluster.clients();
    let [_, mut waiting] = cluster.clients();
    for client in [&mut other, &mut waiting] {
        client.send(b"SUBSCRIBE lock:2\r\n");
    }
    tokyo.expect(&[("PUBLISH news local", ":1")]);
    assert_eq!(other.reply(), message("news", "local"));

    cluster.proxies.iter().for_each(Proxy::heal);
    assert_eq!(waiting.reply(), "*[\"subscribe\" \"lock:2\" :1]");
    paris.call("PUBLISH lock:2 again");
    assert_eq!(waiting.reply(), message("lock:2", "again"));
}

#[test]
#[ignore = "slow: waits in real time"]
fn all_subscribers_see_one_order_and_all_sites_one_count() {
    let cluster = Cluster::<3>::start("--consistency strong");
    let [mut paris, mut tokyo, mut oslo] = cluster.clients();
    let mut subscribers = cluster.clients();

    for (count, subscriber) in (1..).zip(&mut subscribers) {
        subscriber.call("SUBSCRIBE news");
        tokyo.expect(&[("PUBSUB NUMSUB news", &format!("*[\"news\" :{count}]"))]);
    }

    subscribers[2].call("PSUBSCRIBE x*");
    subscribers[2].call("SUBSCRIBE other");
    assert_eq!(
        send_all(&mut tokyo, "PUBSUB NUMPAT; PUBSUB CHANNELS o*"),
        [":1", "*[\"other\"]"]
    );

    for (name, publisher) in [("p", &mut paris), ("t", &mut tokyo), ("o", &mut oslo)] {
        publisher.send(format!("PUBLISH news {name}1\r\nPUBLISH news {name}2\r\n").as_bytes());
    }
    assert!(
        [&mut paris, &mut tokyo, &mut oslo]
            .iter_mut()
            .all(|one| [one.reply(), one.reply()] == [":3"; 2])
    );

    let orders = subscribers
        .each_mut()
        .map(|subscriber| [(); 6].map(|()| subscriber.reply()));
    assert!(orders.iter().all(|order| *order == orders[0]), "{orders:?}");

    assert_eq!(
        send_all(&mut oslo, "MULTI; PUBLISH news last; EXEC")[2],
        "*[:3]"
    );
    assert_eq!(subscribers[2].reply(), message("news", "last"));
}

#[test]
#[ignore = "slow: waits in real time"]
fn at_least_one_of_two_concurrent_subscribers_counts_both_in_the_mode_decisions() {
    let cluster = Cluster::<3>::start("--consistency decisions --failover no");
    for (channel, sites) in [("near", [0, 1]), ("far", [1, 2])] {
        let mut subscribers = sites.map(|index| cluster.sites[index].client());
        let mut counters = sites.map(|index| cluster.sites[index].client());

        for (subscriber, counter) in subscribers.iter_mut().zip(&mut counters) {
            subscriber.call(&format!("SUBSCRIBE {channel}"));
            counter.send(format!("PUBSUB NUMSUB {channel}\r\n").as_bytes());
        }
        let counts = counters.each_mut().map(Client::reply);
        assert!(
            counts.iter().any(|count| count.ends_with(":2]")),
            "{counts:?}"
        );
    }

    let _subscriber = cluster.subscribe(1, "alone");
    cluster.proxies.iter().for_each(Proxy::cut);
    cluster.sites[1]
        .client()
        .until("PUBSUB NUMSUB alone", |reply| reply.ends_with(":1]"));
}

#[test]
fn a_sharded_server_reports_that_its_strong_channels_are_ordinary() {
    let site = Site::start("paris", &format!("--ranges 2 {STRONG}"));
    let mut client = site.client();
    client.until("QUIPU.CONSISTENCY", |modes| modes.contains("lock:"));
    client.call("PUBLISH news x");
    assert_eq!(site.info("pubsub_weakened"), 0);

    client.call("PUBLISH lock:1 x");
    client.call("SUBSCRIBE lock:1");
    site.until_reported("the channel `lock:1` has the mode strong");
    assert_eq!(site.metric("quipu_pubsub_weakened_total"), 2);
}

#[test]
fn a_sharded_server_without_settings_reports_no_channel() {
    let site = Site::start("paris", "--ranges 2");
    site.client().expect(&[("PUBLISH news x", ":0")]);
    assert_eq!(site.info("pubsub_weakened"), 0);
}
