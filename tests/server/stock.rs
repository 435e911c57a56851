//! Bounded counters (`QUIPU.STOCK`): concurrent sales at several sites never exceed the stock.

#[cfg(target_os = "linux")]
use std::process::Command;

#[cfg(target_os = "linux")]
use quipu_testkit::Run;
use quipu_testkit::Site;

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
    let paris = Site::start("paris", "");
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
    let mut site = Site::start("paris", "");
    site.client().expect(&[("QUIPU.STOCK ADD tickets 5", ":5")]);
    replace_by_a_copy(&mut site);

    for options in ["--beside", "--moved"] {
        options.clone_into(&mut site.options);
        site.restart();
        site.client()
            .expect(&[("QUIPU.STOCK TAKE tickets 1", "-SOLDOUT 0 left")]);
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
    "--moved".clone_into(&mut paris.options);
    paris.restart();
    paris
        .client()
        .expect(&[("QUIPU.STOCK TAKE tickets 2", ":0")]);
}

#[test]
fn invalid_calls_are_refused() {
    let paris = Site::start("paris", "");
    let no_count = "-ERR the number of units must be a positive integer";
    let usage = "-ERR QUIPU.STOCK is called with ADD key n, TAKE key n [ID id], GIVE key n site or SHOW key";
    paris.client().expect(&[
        ("QUIPU.STOCK SELL tickets", usage),
        ("QUIPU.STOCK SHOW", usage),
        ("QUIPU.STOCK TAKE tickets 2 order:7", usage),
        (
            "QUIPU.STOCK HELP",
            "*[+QUIPU.STOCK <subcommand> [<arg> ...]. Subcommands are: +ADD key n +TAKE key n [ID id] +GIVE key n site +SHOW key]",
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
