//! Sentinel clients, Pub/Sub, blocking commands, `WAIT` and long scripts with an elected home.

use quipu_testkit::{Signal, Site, wait_for};

use super::{Voters, leader_at, quipu, retry_while_loading, term_at};
use crate::check_concurrently;
use crate::status::until_status;

#[test]
#[ignore = "slow: waits in real time"]
fn sentinel_clients_follow_the_leader() {
    let mut voters = Voters::start();
    let [leader, one, other] = voters.roles();
    let address = |index: usize| format!("127.0.0.1 {}", voters.proxies[index].port);
    let [mut client, mut subscriber] = [(); 2].map(|()| voters.sites[one].client());
    let is_named = |reply: &str, index| reply.replace('"', "") == format!("*[{}]", address(index));

    client.until("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", |reply| {
        is_named(reply, leader)
    });
    assert!(
        client
            .call("SENTINEL CKQUORUM mymaster")
            .starts_with("+OK 3 usable")
    );

    subscriber.call("SUBSCRIBE +switch-master");
    voters.sites[leader].kill();
    let message = subscriber.reply();
    let is_next = |index: &usize| {
        message.ends_with(&format!(
            "mymaster {} {}\"]",
            address(leader),
            address(*index)
        ))
    };

    let next = [one, other]
        .into_iter()
        .find(is_next)
        .unwrap_or_else(|| panic!("{message}"));
    assert_eq!(leader_at(&voters.sites[one]), voters.sites[next].name);
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_site_without_a_leader_names_no_healthy_master_and_takes_local_writes() {
    check_concurrently([0, 1], |survivor| {
        let mut voters = Voters::start_with(["--merge likes", "", ""]);
        let mut roles = voters.roles();
        roles.swap(0, survivor);
        voters.sites[roles[1]].kill();
        voters.sites[roles[2]].kill();

        let mut client = voters.sites[roles[0]].client();
        client.until("SENTINEL MASTERS", |reply| {
            !reply.contains("\"flags\" \"master\"")
        });
        client.until("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", |reply| {
            reply == "*-1"
        });
        client.expect(&[("SENTINEL MASTERS", "*[]"), ("INCR likes", ":1")]);
    });
}

#[test]
#[ignore = "slow: waits in real time"]
fn strong_channels_follow_the_leader() {
    let mut voters = Voters::start_with(["--consistency decisions,lock:=strong", "", ""]);
    let [leader, one, other] = voters.roles();
    let mut publisher = voters.sites[other].client();

    let subscribe = |voters: &Voters, index: usize| {
        let mut subscriber = voters.sites[index].client();
        subscriber.expect(&[("SUBSCRIBE lock:1", "*[\"subscribe\" \"lock:1\" :1]")]);
        subscriber
    };

    let [_at_leader, mut subscriber] = [leader, one].map(|index| subscribe(&voters, index));
    publisher.expect(&[("PUBLISH lock:1 first", ":2")]);
    assert_eq!(subscriber.reply(), "*[\"message\" \"lock:1\" \"first\"]");

    voters.sites[leader].kill();
    // The subscriber is disconnected, because it may have missed a message. Its next subscription waits for the
    // election.
    assert_eq!(subscriber.read_until_closed(), "");

    let mut subscriber = subscribe(&voters, one);
    publisher.expect(&[("PUBLISH lock:1 second", ":1")]);
    assert_eq!(subscriber.reply(), "*[\"message\" \"lock:1\" \"second\"]");
}

#[test]
#[ignore = "slow: waits in real time"]
fn blocked_clients_and_wait_work_across_a_change_of_the_leader() {
    let voters = Voters::start();
    let [leader, one, other] = voters.roles().map(|index| &voters.sites[index]);
    let mut blocked = leader.client();
    blocked.send(b"BLPOP jobs 0\r\n");
    quipu(leader, &format!("home {}", one.name));
    other.client().expect(&[("RPUSH jobs a", ":1")]);
    assert_eq!(blocked.reply(), "*[\"jobs\" \"a\"]");

    for (site, key) in [(leader, "a"), (one, "b")] {
        let lock = format!("SETNX {key} 1");
        site.client().expect(&[
            (&lock, ":1"),
            ("WAIT 2 0", ":2"),
            ("WAITAOF 1 2 0", "*[:1 :2]"),
        ]);
    }
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_blocking_pop_that_may_still_be_committed_gets_no_empty_reply() {
    let voters = Voters::start();
    let [leader, one, other] = voters.roles().map(|index| &voters.sites[index]);
    let mut worker = leader.client();
    worker.expect(&[("BLPOP jobs 0.01", "*-1"), ("RPUSH jobs a", ":1")]);

    for site in [one, other] {
        site.process.signal(Signal::STOP);
    }
    let reply = worker.call("BLMOVE jobs active LEFT LEFT 0.1");
    for site in [one, other] {
        site.process.signal(Signal::CONT);
    }
    assert!(reply.starts_with("-TIMEOUT"), "{reply}");
}

#[test]
#[ignore = "slow: waits in real time"]
#[expect(clippy::disallowed_methods, reason = "servers run in real time")]
fn a_paused_script_causes_no_election() {
    let voters = Voters::start_merging();
    let [leader, other, _] = voters.roles().map(|index| &voters.sites[index]);
    let term = term_at(leader);
    let [mut script, mut waiting] = [leader.client(), other.client()];
    let mut operator = leader.client();
    operator.expect(&[
        ("CONFIG SET busy-reply-threshold 1", "+OK"),
        ("SETBIT bits 8000000 1", ":0"),
    ]);

    // Without slow commands, the script would reach its limit of instructions too soon.
    script.send(b"EVAL_RO \"while true do redis.call('bitcount', 'bits') end\" 0\r\n");
    operator.until("GET k", |reply| reply.starts_with("-BUSY"));
    waiting.send(b"SETNX lock 1\r\n");
    std::thread::sleep(std::time::Duration::from_millis(1800));

    operator.expect(&[("SCRIPT KILL", "+OK")]);
    assert_eq!(waiting.reply(), ":1");
    until_status(other, |it| it.home_term == Some(term));
}

/// Checks that a script which blocks the leader for more than two election timeouts leaves the term as it is.
pub(super) fn check_long_script(site: &Site) {
    let mut client = site.client();
    assert_eq!(
        retry_while_loading(&mut client, "SETBIT bits 8000000 1"),
        ":0"
    );
    // A site lists the voters before the first term has begun. A decision waits for that term.
    assert_eq!(client.call("SETNX started 1"), ":1");
    let term = term_at(site);

    // The script ends by the clock, because the limit on its CPU time can take far longer on a busy machine.
    let script = "local stop = os.clock() + 2.5 \
        while os.clock() < stop do redis.call('bitcount', KEYS[1]) end return 1";
    assert_eq!(client.call(&format!("EVAL \"{script}\" 1 bits")), ":1");
    client.until("SETNX lock 1", |reply| reply.starts_with(':'));
    assert_eq!(term_at(site), term);
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_long_script_causes_no_election() {
    let voters = Voters::start();
    check_long_script(&voters.sites[voters.roles()[1]]);
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_scan_returns_all_keys_although_a_restarted_site_becomes_the_leader() {
    let mut voters = Voters::start();
    let [_, next, asking] = voters.roles();
    let mut client = voters.sites[asking].client();
    let writes = (0..400).map(|key| format!("SET key:{key} 1"));
    let removals = (0..200).map(|key| format!("DEL key:{key}"));
    client.pipeline(&writes.chain(removals).collect::<Vec<_>>());

    // The snapshot has no gaps for the deleted keys.
    let site = &voters.sites[next];
    site.client().until("DBSIZE", |size| size == ":200");
    let snapshots = || {
        site.files()
            .filter(|name| name.starts_with("copy-") && !name.contains('.'))
            .max()
    };
    let before = snapshots();
    site.client().call("BGREWRITEAOF");
    wait_for("the snapshot", || (snapshots() != before).then_some(()));
    voters.sites[next].stop();
    voters.restart(next);
    voters.until_healthy();

    let mut pages = client.call("SCAN 0 COUNT 100");
    let mut cursor = pages.split('"').nth(1).unwrap().to_owned();
    let name = super::NAMES[next];
    quipu(&voters.sites[asking], &format!("home {name}"));
    until_status(&voters.sites[asking], |it| {
        it.home_leader.as_deref() == Some(name)
    });

    while cursor != "0" {
        let page = client.call(&format!("SCAN {cursor} COUNT 100"));
        page.split('"').nth(1).unwrap().clone_into(&mut cursor);
        pages += &page;
    }
    let missed = (200..400).filter(|key| !pages.contains(&format!("\"key:{key}\"")));
    assert_eq!(missed.count(), 0);
}
