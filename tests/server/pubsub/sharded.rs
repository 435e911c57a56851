//! Shard channels, and the commands of `CLUSTER` about one slot.

use quipu_testkit::Site;

use super::Cluster;
use crate::ranges::Machine;

#[test]
fn shard_channels_reach_all_sites_and_are_separate_from_other_channels() {
    let cluster = Cluster::<2>::start("");
    let [mut paris, mut subscriber] = cluster.clients();
    subscriber.expect(&[
        ("PSUBSCRIBE *", "*[\"psubscribe\" \"*\" :1]"),
        ("SSUBSCRIBE news", "*[\"ssubscribe\" \"news\" :1]"),
    ]);

    paris.until("PUBSUB SHARDNUMSUB news", |reply| reply == "*[\"news\" :1]");
    paris.expect(&[("SPUBLISH news a", ":1"), ("PUBLISH news b", ":1")]);
    assert_eq!(subscriber.reply(), "*[\"smessage\" \"news\" \"a\"]");
    assert_eq!(subscriber.reply(), "*[\"pmessage\" \"*\" \"news\" \"b\"]");

    cluster.sites[1].client().expect(&[
        ("PUBSUB SHARDCHANNELS", "*[\"news\"]"),
        ("PUBSUB CHANNELS", "*[]"),
        (
            "EVAL \"return redis.call('SPUBLISH', 'news', 'c')\" 0",
            ":1",
        ),
    ]);
    assert_eq!(subscriber.reply(), "*[\"smessage\" \"news\" \"c\"]");
    subscriber.expect(&[("SUNSUBSCRIBE", "*[\"sunsubscribe\" \"news\" :0]")]);
}

#[test]
fn a_shard_channel_and_the_keys_of_a_slot_are_at_the_server_of_their_range() {
    let machine = Machine::start("--cores 3");
    let [mut other, mut client, mut subscriber] = [0, 2, 2].map(|range| machine.client(range));
    other.until("SSUBSCRIBE foo", |reply| reply.starts_with("-MOVED 12182 "));
    assert!(other.call("SPUBLISH foo x").starts_with("-MOVED 12182 "));
    assert!(
        subscriber
            .call("SSUBSCRIBE foo bar")
            .starts_with("-CROSSSLOT")
    );

    subscriber.call("SSUBSCRIBE foo");
    client.until("MSET {foo}1 1 {foo}2 2", |reply| reply == "+OK");
    client.expect(&[
        ("SPUBLISH foo x", ":1"),
        ("ASKING", "+OK"),
        ("SET a 1", "+OK"),
        ("CLUSTER COUNTKEYSINSLOT 12182", ":2"),
        ("CLUSTER GETKEYSINSLOT 15495 9", "*[\"a\"]"),
        ("CLUSTER GETKEYSINSLOT 12182 0", "*[]"),
        ("CLUSTER COUNTKEYSINSLOT 16384", "-ERR Invalid slot"),
        (
            "CLUSTER GETKEYSINSLOT 1 -1",
            "-ERR Invalid slot or number of keys",
        ),
    ]);

    assert_eq!(subscriber.reply(), "*[\"smessage\" \"foo\" \"x\"]");
    other.expect(&[("CLUSTER COUNTKEYSINSLOT 12182", ":0")]);
    Site::start("paris", "")
        .client()
        .expect(&[("ASKING", "-ERR This instance has cluster support disabled")]);
}
