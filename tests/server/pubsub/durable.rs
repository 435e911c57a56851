//! No subscriber hears of a write that a crash can undo. A limit on the size of files keeps the write from the disk.

use quipu_testkit::{Client, Site, limit_file_size};

use super::Cluster;
use crate::ranges::Machine;

fn subscribe(mut client: Client, channel: &str) -> Client {
    client.call(&format!("SUBSCRIBE {channel}"));
    client
}

fn expect_message(subscriber: &mut Client, payload: &str) {
    let message = subscriber.reply();
    assert!(message.ends_with(&format!(" \"{payload}\"]")), "{message}");
}

fn until_disk_fails(mut client: Client) {
    client.until("INFO persistence", |info| info.contains("log_problem:File"));
}

#[test]
fn a_message_waits_until_the_write_before_it_is_durable() {
    for (channel, commands) in [
        ("news", "SET foo 1\r\nPUBLISH news set"),
        ("news", "MULTI\r\nPUBLISH news set\r\nSET foo 1\r\nEXEC"),
        (
            "news",
            "EVAL \"redis.call('SET', 'foo', 1) redis.call('PUBLISH', 'news', 'set')\" 1 foo",
        ),
        ("__keyspace@0__:foo", "SET foo 1"),
    ] {
        let site = Site::start("paris", "");
        let mut writer = site.client();
        writer.expect(&[("CONFIG SET notify-keyspace-events K$", "+OK")]);
        let mut subscriber = subscribe(site.client(), channel);

        site.limit_file_size("0");
        writer.send(format!("{commands}\r\n").as_bytes());
        until_disk_fails(site.client());
        subscriber.expect_silence();

        site.limit_file_size("unlimited");
        expect_message(&mut subscriber, "set");
    }
}

#[test]
fn a_message_waits_for_the_write_of_another_client_only_if_its_publisher_may_know_it() {
    let site = Site::start("paris", "");
    let mut subscriber = subscribe(site.client(), "news");
    let [mut writer, mut publisher] = [site.client(), site.client()];
    publisher.expect(&[("SET bar 1", "+OK")]);

    site.limit_file_size("0");
    writer.send(b"SET foo 1\r\n");
    until_disk_fails(site.client());
    publisher.expect(&[("PUBLISH news unrelated", ":1")]);
    expect_message(&mut subscriber, "unrelated");

    publisher.send(b"GET foo\r\nPUBLISH news read\r\n");
    subscriber.expect_silence();
    site.limit_file_size("unlimited");
    expect_message(&mut subscriber, "read");
}

#[test]
fn a_server_that_lacks_the_range_gets_a_message_once_its_write_is_durable() {
    let machine = Machine::start("--cores 3");
    let mut subscriber = subscribe(machine.client(0), "news");
    let (mut writer, process) = (machine.client(2), machine.process_id(2));
    writer.until("SET foo 1", |reply| reply == "+OK");
    writer.until("CLUSTER NODES", |nodes| nodes.matches('@').count() == 3);
    writer.call("PUBLISH news first");
    expect_message(&mut subscriber, "first");

    limit_file_size(process, "0");
    writer.send(b"SET foo 2\r\nPUBLISH news set\r\n");
    until_disk_fails(machine.client(2));
    subscriber.expect_silence();

    limit_file_size(process, "unlimited");
    expect_message(&mut subscriber, "set");
}

#[test]
fn a_message_of_another_site_waits_for_the_disk_here() {
    let cluster = Cluster::<2>::start("--merge likes:");
    let [mut paris, tokyo] = cluster.clients();
    let mut subscriber = subscribe(tokyo, "likes:news");
    paris.until("PUBSUB NUMSUB likes:news", |reply| reply.ends_with(":1]"));

    cluster.sites[1].limit_file_size("0");
    paris.send(b"INCR likes:1\r\nPUBLISH likes:news liked\r\n");
    until_disk_fails(cluster.sites[1].client());
    subscriber.expect_silence();

    cluster.sites[1].limit_file_size("unlimited");
    expect_message(&mut subscriber, "liked");
}
