//! Streams of several sites: clients that wait for entries, and consumer groups.

use std::collections::BTreeSet;

use quipu_testkit::{Client, Site};

/// Returns the value of the field `job` of each stream entry in a reply.
fn jobs(reply: &str) -> Vec<String> {
    reply
        .split("*[\"job\" \"")
        .skip(1)
        .filter_map(|rest| Some(rest.split_once('"')?.0.to_owned()))
        .collect()
}

#[test]
fn xread_blocks_at_its_own_site_and_sees_entries_of_all_sites() {
    let paris = Site::start("paris", "");
    let tokyo = Site::join("tokyo", &paris);
    let sites = [&paris, &tokyo];

    let mut waiting = sites.map(|site| {
        let mut client = site.client();
        client.send(b"XREAD BLOCK 0 STREAMS none x 0 $\r\n");
        site.client()
            .until("INFO clients", |info| info.contains("blocked_clients:1\\r"));
        client
    });

    tokyo.client().call("XADD x * job one");
    for client in &mut waiting {
        assert_eq!(jobs(&client.reply()), ["one"]);
    }

    let mut client = paris.client();
    client.expect(&[
        ("XREAD BLOCK 10 STREAMS x $", "*-1"),
        ("XREAD BLOCK 10 STREAMS none +", "*-1"),
    ]);
    assert_eq!(jobs(&client.call("XREAD STREAMS x +")), ["one"]);
}

#[test]
fn removing_a_group_unblocks_its_consumers_with_an_error() {
    let paris = Site::start("paris", "");
    let tokyo = Site::join("tokyo", &paris);
    for removal in ["DEL x", "FLUSHALL", "SET x text", "XGROUP DESTROY x g"] {
        let mut client = paris.client();
        client.call("DEL x");
        client.expect(&[("XGROUP CREATE x g $ MKSTREAM", "+OK")]);

        let mut waiting = tokyo.client();
        waiting.send(b"XREADGROUP GROUP g c BLOCK 0 STREAMS x >\r\n");
        client.until("INFO clients", |info| {
            info.contains("clients_waiting_at_home:1\\r")
        });
        assert_eq!(tokyo.info("total_blocking_keys_on_nokey"), 1);

        client.call(removal);
        let reply = waiting.reply();
        let code = if removal.starts_with("SET") {
            "-WRONGTYPE "
        } else {
            "-NOGROUP "
        };
        assert!(reply.starts_with(code), "{removal}: {reply}");
    }
}

#[test]
#[ignore = "slow: sustained load"]
fn each_entry_of_a_group_has_one_consumer_and_a_new_home_continues() {
    let paris = Site::start("paris", "");
    let tokyo = Site::join("tokyo", &paris);
    let sites = [&paris, &tokyo];
    tokyo
        .client()
        .expect(&[("XGROUP CREATE x g $ MKSTREAM", "+OK")]);

    let delivered: Vec<String> = std::thread::scope(|scope| {
        let take = |site: &Site, name: &str| {
            let mut client = site.client();
            let mut delivered = Vec::new();
            let line = format!(
                "XREADGROUP GROUP g {}-{name} COUNT 2 BLOCK 3000 STREAMS x >",
                site.name
            );
            loop {
                let new = jobs(&client.call(&line));
                if new.is_empty() {
                    return delivered;
                }
                delivered.extend(new);
            }
        };

        let workers: Vec<_> = sites
            .into_iter()
            .flat_map(|site| ["a", "b"].map(|name| scope.spawn(move || take(site, name))))
            .collect();

        for site in sites {
            scope.spawn(move || {
                let mut client = site.client();
                for job in 0..100 {
                    client.call(&format!("XADD x * job {}-{job}", site.name));
                    if job == 50 && site.name == "paris" {
                        client.call("QUIPU.HOME * tokyo");
                    }
                }
            });
        }

        workers
            .into_iter()
            .flat_map(|worker| worker.join().unwrap())
            .collect()
    });

    assert_eq!(
        (
            delivered.len(),
            delivered.iter().collect::<BTreeSet<_>>().len()
        ),
        (200, 200)
    );
    for site in sites {
        let mut client: Client = site.client();
        client.until("XPENDING x g", |reply| reply.starts_with("*[:200 "));
    }
}

#[test]
fn a_script_reads_with_block_and_does_not_wait() {
    let site = Site::start("paris", "");
    let mut client = site.client();
    let read = "EVAL \"return redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'BLOCK', 0, 'STREAMS', 'x', '>')\" 1 x";
    client.expect(&[("XGROUP CREATE x g $ MKSTREAM", "+OK"), (read, "$-1")]);
    client.call("XADD x * job one");
    assert_eq!(jobs(&client.call(read)), ["one"]);
}

#[test]
fn a_new_site_cannot_join_if_its_ids_would_be_those_of_a_member() {
    let paris = Site::start("paris", "");
    let first = Site::join("site129", &paris);
    first.until_member();

    let second = Site::start("site376", &format!("--peer 127.0.0.1:{}", paris.port));
    second.until_reported("site376 and site129 would generate the same stream IDs");
    assert!(second.client().call("XADD s * f v").starts_with("-LOADING"));
}

#[test]
fn a_site_that_is_renamed_to_the_ids_of_a_member_refuses_writes_and_is_reported() {
    let first = Site::start("site129", "");
    let mut second = Site::join("tokyo", &first);
    second.until_member();
    second.stop();

    "site376".clone_into(&mut second.name);
    second.restart();
    second.client().until("XADD s * f v", |reply| {
        reply.starts_with("-MISCONF this site and site129 would generate")
    });
    first
        .client()
        .until("QUIPU.MEMBERS", |members| members.contains("site376"));
    let (_, report) = crate::run_quipu_at(&first, "doctor");
    assert!(
        report.contains("site129 and site376 generate the same stream IDs"),
        "{report}"
    );
}
