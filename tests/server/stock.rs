//! Bounded counters (`QUIPU.STOCK`): concurrent sales at several sites never exceed the stock.

#[cfg(target_os = "linux")]
use std::process::Command;

#[cfg(target_os = "linux")]
use quipu_testkit::Run;
use quipu_testkit::{Site, wait_for};

use crate::nats::Nats;
use crate::ranges::{Machine, cluster_call};
use crate::{run_quipu, run_quipu_at};

/// Lets many clients of several sites buy one unit at a time until they are refused. Returns the number of sales.
fn sell_out(sites: &[&Site]) -> usize {
    std::thread::scope(|scope| {
        let buyers: Vec<_> = (0..8)
            .map(|number| {
                let mut client = sites[number % sites.len()].client();
                scope.spawn(move || {
                    (0..1000).find(|_| !client.call("QUIPU.STOCK TAKE tickets 1").starts_with(':'))
                })
            })
            .collect();
        buyers
            .into_iter()
            .filter_map(|buyer| buyer.join().unwrap())
            .sum()
    })
}

#[test]
#[ignore = "slow: sustained load"]
fn each_unit_is_sold_once_and_at_every_site() {
    let paris = Site::start("paris", "--merge tickets");
    let mut tokyo = Site::join("tokyo", &paris);

    paris
        .client()
        .expect(&[("QUIPU.STOCK ADD tickets 300", ":300")]);
    tokyo
        .client()
        .until("QUIPU.STOCK SHOW tickets", |reply| reply.contains(":300"));
    assert_eq!(sell_out(&[&paris, &tokyo]), 300);
    for site in [&paris, &tokyo] {
        site.client()
            .expect(&[("QUIPU.STOCK TAKE tickets 1", "-SOLDOUT 0 left")]);
    }

    // The share of another site can be bought only while that site is linked.
    let mut client = tokyo.client();
    client.expect(&[
        ("QUIPU.STOCK ADD tickets 5", ":5"),
        ("QUIPU.STOCK TAKE tickets 1", ":4"),
    ]);
    paris
        .client()
        .until("QUIPU.STOCK SHOW tickets", |reply| reply.contains(":4"));

    tokyo.kill();
    let mut client = paris.client();
    client.until("QUIPU.STOCK TAKE tickets 1", |reply| {
        reply == "-UNREACHABLE 0 left at reachable sites; no link to tokyo (4)"
    });

    tokyo.restart();
    client.until("QUIPU.STOCK TAKE tickets 4", |reply| reply == ":0");
}

#[test]
fn a_site_that_is_removed_in_order_leaves_its_units_on_sale() {
    let paris = Site::start("paris", "");
    let mut tokyo = Site::join("tokyo", &paris);
    tokyo
        .client()
        .expect(&[("QUIPU.STOCK ADD tickets 5", ":5")]);

    assert_eq!(tokyo.stop(), Some(0));
    assert_eq!(run_quipu_at(&paris, "forget tokyo").0, Some(0));
    paris
        .client()
        .expect(&[("QUIPU.STOCK TAKE tickets 5", ":0")]);
}

#[test]
#[ignore = "slow: starts many processes"]
fn lost_units_are_reported_until_they_are_reclaimed_or_written_off() {
    let paris = Site::start("paris", "--merge tickets seats");
    let mut tokyo = Site::join("tokyo", &paris);
    tokyo.client().expect(&[
        ("QUIPU.STOCK ADD tickets 300", ":300"),
        // This hash only looks like a stock.
        ("HINCRBY visits user:0123456789abcdef 9", ":9"),
        ("SELECT 2", "+OK"),
        ("QUIPU.STOCK ADD seats 7", ":7"),
        ("WAIT 1 0", ":1"),
    ]);
    tokyo.kill();

    let expect = |line: &str, succeeds: bool, part: &str| {
        let (code, output) = run_quipu_at(&paris, line);
        assert!(
            (code == Some(0)) == succeeds && output.contains(part),
            "{line}: {code:?} {output}"
        );
    };
    expect("reclaim", false, "tokyo may know of further sales");
    expect("forget tokyo --force", true, "");
    expect("doctor", false, "tickets (300), seats in database 2 (7)");
    assert_eq!(paris.metric("quipu_stock_lost_units"), 307);

    expect("reclaim --discard seats", true, "7 units are written off");
    expect("reclaim", true, "300 units are on sale again");
    expect("reclaim", true, "no lost units");
    assert_eq!(paris.metric("quipu_stock_lost_units"), 0);
    paris.client().expect(&[
        (
            "QUIPU.STOCK SHOW tickets",
            r#"*["left" :300 "here" :300 "others" *[] "lost" :0]"#,
        ),
        ("HVALS visits", r#"*["9"]"#),
        ("SELECT 2", "+OK"),
        ("QUIPU.STOCK TAKE seats 1", "-SOLDOUT 0 left"),
    ]);
}

#[test]
#[ignore = "needs nats-server"]
fn servers_without_disks_keep_their_units_in_a_stop_and_one_reclaim_covers_all_ranges() {
    // Each key is in another range.
    const KEYS: [&str; 3] = ["b", "c", "foo"];

    let nats = Nats::start();
    let start = || {
        [("ann", "0,2"), ("bob", "1")]
            .map(|(name, hold)| Machine::holding(&nats, name, &format!("{hold} --fsync log")))
    };
    let expect = |machine: &Machine, action: &str, count: u8, reply: &str| {
        for key in KEYS {
            wait_for("the range", || {
                let shown = cluster_call(machine.port, &format!("QUIPU.STOCK SHOW {key}"));
                shown.starts_with('*').then_some(())
            });
            let line = format!("QUIPU.STOCK {action} {key} {count}");
            assert_eq!(cluster_call(machine.port, &line), reply, "{line}");
        }
    };

    let mut machines = start();
    expect(&machines[0], "ADD", 5, ":5");
    for machine in &mut machines {
        machine.stop();
    }
    machines = start();
    expect(&machines[0], "TAKE", 1, ":4");
    // The count also moves the parked units to the new directories.
    for machine in &machines {
        assert!(
            machine
                .client(0)
                .call("QUIPU.LOST")
                .starts_with(r#"*["units" :0"#)
        );
    }
    expect(&machines[0], "TAKE", 1, ":3");

    drop(machines);
    let [ann, _bob] = start();
    expect(&ann, "TAKE", 1, "-SOLDOUT 0 left");
    let (code, output) = run_quipu(
        &ann.dir,
        &format!("reclaim --server 127.0.0.1:{}", ann.port),
    );
    assert!(code == Some(0) && output.contains("9 units"), "{output}");
    expect(&ann, "TAKE", 3, ":0");
}

/// Stops a site, and replaces its data directory by a copy of it.
#[cfg(target_os = "linux")]
fn replace_by_a_copy(site: &mut Site) {
    assert_eq!(site.stop(), Some(0));
    let dir = site.dir.path().to_owned();
    for args in [
        ["cp", "-a", "data", "copy"],
        ["mv", "-T", "data", "original"],
        ["mv", "-T", "copy", "data"],
    ] {
        assert!(
            Command::new(args[0])
                .args(&args[1..])
                .current_dir(&dir)
                .run()
                .status
                .success()
        );
    }
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow: waits in real time"]
fn a_copy_that_ran_beside_its_original_never_takes_over_its_units() {
    let mut site = Site::start("paris", "--merge tickets");
    site.client().expect(&[("QUIPU.STOCK ADD tickets 5", ":5")]);
    replace_by_a_copy(&mut site);

    for options in ["--new-site lima", "--moved"] {
        crate::backups::expect_exit(&site, &format!("restore --data data {options}"), 0);
        "lima".clone_into(&mut site.name);
        site.restart();
        let shares = r#"*["left" :5 "here" :0 "others" *["paris" :5] "lost" :0]"#;
        site.client()
            .expect(&[("QUIPU.STOCK SHOW tickets", shares)]);
        site.kill();
    }
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow: waits in real time"]
fn a_site_has_its_stock_at_once_after_a_kill_and_a_copy_of_its_directory_has_none() {
    let mut paris = Site::start("paris", "");
    paris.client().expect(&[
        ("QUIPU.STOCK ADD tickets 5", ":5"),
        ("QUIPU.STOCK TAKE tickets 2", ":3"),
    ]);

    paris.kill();
    paris.restart();
    paris
        .client()
        .expect(&[("QUIPU.STOCK TAKE tickets 1", ":2")]);

    replace_by_a_copy(&mut paris);
    paris.restart();
    let shown = r#"*["left" :0 "here" :0 "others" *[] "lost" :2]"#;
    paris.client().expect(&[
        ("QUIPU.STOCK SHOW tickets", shown),
        ("QUIPU.STOCK TAKE tickets 1", "-SOLDOUT 0 left"),
    ]);

    paris.kill();
    // With `--moved`, the operator promises that the original is never used again.
    crate::backups::expect_exit(&paris, "restore --data data --moved", 0);
    paris.restart();
    paris
        .client()
        .expect(&[("QUIPU.STOCK TAKE tickets 2", ":0")]);
}

#[test]
fn a_strong_stock_is_sold_out_although_another_site_is_away() {
    let paris = Site::start("paris", "");
    let mut tokyo = Site::join("tokyo", &paris);
    tokyo
        .client()
        .expect(&[("QUIPU.STOCK ADD tickets 30", ":30")]);
    assert_eq!(sell_out(&[&paris, &tokyo]), 30);

    tokyo.kill();
    paris
        .client()
        .expect(&[("QUIPU.STOCK TAKE tickets 1", "-SOLDOUT 0 left")]);
}

#[test]
fn invalid_calls_are_refused() {
    let paris = Site::start("paris", "");
    let no_count = "-ERR the number of units must be a positive integer";
    let usage = "-ERR QUIPU.STOCK is called with ADD key n, TAKE key n [ID id], RETURN key n ID id, GIVE key n site or SHOW key";
    paris.client().expect(&[
        ("QUIPU.STOCK SELL tickets", usage),
        ("QUIPU.STOCK SHOW", usage),
        ("QUIPU.STOCK TAKE tickets 2 order:7", usage),
        (
            "QUIPU.STOCK HELP",
            "*[+QUIPU.STOCK <subcommand> [<arg> ...]. Subcommands are: +ADD key n +TAKE key n [ID id] +RETURN key n ID id +GIVE key n site +SHOW key]",
        ),
        ("QUIPU.STOCK ADD tickets 0", no_count),
        ("QUIPU.STOCK TAKE tickets -1", no_count),
        ("QUIPU.STOCK ADD tickets 5", ":5"),
        (
            "QUIPU.STOCK GIVE tickets 1 paris",
            "-ERR paris is this site: name the one that gets the units",
        ),
        ("QUIPU.STOCK GIVE tickets 6 oslo", "-ERR this site has only 5 to give"),
        (
            "QUIPU.STOCK GIVE tickets 5 oslo",
            "-ERR no linked site has this name: QUIPU.MEMBERS lists the sites",
        ),
        ("HSET user name ann", ":1"),
        ("QUIPU.STOCK ADD user 5", "-WRONGTYPE Operation against a key holding the wrong kind of value"),
        ("QUIPU.STOCK TAKE tickets 1 ID order:7", ":4"),
        ("QUIPU.STOCK TAKE tickets 1 ID order:7", ":4"),
        ("QUIPU.STOCK TAKE tickets 2 ID order:7", "-ERR this id was counted with 1"),
        ("QUIPU.STOCK ADD tickets 1", ":5"),
        ("MULTI", "+OK"),
        ("QUIPU.STOCK TAKE tickets 2", "+QUEUED"),
        ("QUIPU.STOCK TAKE tickets 4", "+QUEUED"),
        ("EXEC", "*[:3 $-1]"),
    ]);
}

#[test]
fn a_transaction_with_a_command_that_its_mode_forbids_changes_nothing() {
    let paris = Site::start("paris", "--consistency cart:=local");
    let mut client = paris.client();
    for line in ["QUIPU.STOCK RETURN cart:1 1 ID 7", "QUIPU.FENCE cart:1"] {
        client.expect(&[("MULTI", "+OK"), ("INCR n", "+QUEUED"), (line, "+QUEUED")]);
        let reply = client.call("EXEC");
        assert!(
            reply.starts_with("-EXECABORT") && reply.contains("mode local"),
            "{reply}"
        );
    }
    client.expect(&[("EXISTS n", ":0")]);
}

#[test]
fn a_user_who_may_not_write_cannot_write_off_units() {
    let site = Site::start("paris", "");
    let mut client = site.client();
    client.expect(&[
        ("ACL SETUSER viewer on nopass ~* +@all -@write", "+OK"),
        ("AUTH viewer any", "+OK"),
    ]);
    assert!(client.call("QUIPU.RECLAIM DISCARD").starts_with("-NOPERM"));
}
