//! The consistency modes `local`, `decisions` and `strong`, which select the commands that run at the home.

use quipu_testkit::{Proxy, Site};

use super::pipelines::DistantPair;
use super::{UNREACHABLE, move_home, run_concurrently};
use crate::run_quipu_at;

/// Runs `quipu home`, and returns its exit code and what it has printed.
fn run_home_command(site: &Site, options: &str) -> (Option<i32>, String) {
    run_quipu_at(site, &format!("home {options}"))
}

/// Returns the mode and the home in the row for a prefix in the table of `quipu home`.
fn mode_and_home(site: &Site, prefix: &str) -> String {
    let table = run_home_command(site, "").1;
    let mut rows = table
        .lines()
        .map(|line| line.split_whitespace().collect::<Vec<_>>());
    rows.find(|columns| columns[0] == prefix)
        .map_or_else(String::new, |columns| columns[1..3].join(" "))
}

#[test]
fn keys_are_strong_unless_their_prefix_merges() {
    let paris = Site::start("paris", "--merge likes: cart:");
    assert_eq!(
        ["*", "likes:", "cart:"].map(|prefix| mode_and_home(&paris, prefix)),
        ["strong paris", "decisions paris", "decisions paris"]
    );

    for mode in ["decisions", "remove"] {
        assert_eq!(
            run_home_command(&paris, &format!("--mode {mode}")).0,
            Some(0)
        );
    }
    assert_eq!(mode_and_home(&paris, "*"), "strong paris");
}

#[test]
#[ignore = "slow: waits in real time"]
fn strong_sites_behave_as_one_redis_except_for_local_prefixes() {
    let far = DistantPair::start("--consistency strong,cart:=local");
    let [mut paris, mut tokyo] = [&far.paris, &far.tokyo].map(Site::client);
    paris.expect(&[("SET k 1", "+OK")]);
    tokyo.expect(&[("GET k", "\"1\""), ("INCR k", ":2")]);
    paris.expect(&[("INCR k", ":3")]);

    // The write before `WATCH` is still on its way, and must not abort the transaction.
    tokyo.expect(&[
        ("WATCH k", "+OK"),
        ("MULTI", "+OK"),
        ("INCR k", "+QUEUED"),
        ("EXEC", "*[:4]"),
    ]);

    let hash = paris
        .call("SCRIPT LOAD return(7)")
        .trim_matches('"')
        .to_owned();
    tokyo.expect(&[
        (&format!("SCRIPT EXISTS {hash}"), "*[:1]"),
        (&format!("EVALSHA {hash} 0"), ":7"),
    ]);

    paris.expect(&[("SET other 1", "+OK")]);
    tokyo.expect(&[("DBSIZE", ":2")]);

    let mut replies = run_concurrently(&mut [paris, tokyo], |client| client.call("SADD s m"));
    replies.sort();
    assert_eq!(replies, [":0", ":1"]);

    far.proxies.iter().for_each(Proxy::cut);
    let mut tokyo = far.tokyo.client();
    tokyo.until("GET k", |reply| reply == UNREACHABLE);
    tokyo.expect(&[
        ("WATCH k", UNREACHABLE),
        ("RPUSH cart:1 a", ":1"),
        ("LPOP cart:1", "\"a\""),
    ]);

    move_home(&far.tokyo, &["tokyo", "--force"]);
    tokyo.until("GET k", |reply| reply == "\"4\"");
}

#[test]
fn a_client_that_caches_a_strong_key_learns_of_its_next_change() {
    let far = DistantPair::start("--consistency strong");
    let [mut paris, mut tokyo] = [&far.paris, &far.tokyo].map(Site::client);
    tokyo.call("HELLO 3");
    tokyo.expect(&[("CLIENT TRACKING ON", "+OK")]);
    paris.expect(&[("SET k 1", "+OK")]);
    tokyo.expect(&[("GET k", "\"1\"")]);
    paris.expect(&[("SET k 2", "+OK")]);
    assert_eq!(tokyo.reply(), ">[\"invalidate\" *[\"k\"]]");
}

#[test]
#[ignore = "slow: large data"]
fn modes_follow_the_home_and_outlast_restarts_and_snapshots() {
    let mut paris = Site::start("paris", "--consistency decisions");
    assert_eq!(mode_and_home(&paris, "*"), "decisions paris");
    assert_eq!(
        mode_and_home(&paris, "celery-taskset-meta-"),
        "strong paris"
    );

    assert_eq!(
        run_home_command(&paris, "--for BullMQ,django-cache").0,
        Some(0)
    );
    assert_eq!(
        run_home_command(&paris, "--prefix cron_job:* --mode remove").0,
        Some(0)
    );
    paris.until_reported("the consistency of bull:* is now strong");

    paris.client().call("BGREWRITEAOF");
    paris.kill();
    paris.restart();

    let tokyo = Site::join("tokyo", &paris);
    paris
        .client()
        .until("QUIPU.HOME * tokyo", |reply| reply == "+OK");
    tokyo
        .client()
        .until("QUIPU.HOME", |reply| reply.contains("tokyo"));
    assert_eq!(
        ["bull:", ":1:", "cron_job:"].map(|prefix| mode_and_home(&tokyo, prefix)),
        ["strong tokyo", "local tokyo", ""]
    );

    let (code, message) = run_home_command(&tokyo, "--for celery,unheard-of");
    assert!(
        code == Some(254) && message.contains("`unheard-of`"),
        "{message}"
    );
    assert_eq!(run_home_command(&tokyo, "--prefix a").0, Some(254));
    assert!(
        run_home_command(&tokyo, "--prefix user:*:id --mode strong")
            .1
            .contains("is a prefix, not a pattern")
    );
}

#[test]
#[ignore = "slow: starts many processes"]
fn a_start_sets_only_the_modes_that_have_changed_in_its_settings() {
    const FLAG: &str = "--consistency a:=strong,b:=strong";
    let modes = |site: &Site| ["a:", "b:"].map(|prefix| mode_and_home(site, prefix));
    let mut paris = Site::start("paris", FLAG);
    paris
        .client()
        .expect(&[("QUIPU.CONSISTENCY a: DECISIONS", "+OK")]);
    paris.kill();
    paris.restart();
    assert_eq!(modes(&paris), ["decisions paris", "strong paris"]);

    // A site that joins with the same settings changes nothing either.
    let mut tokyo = Site::start(
        "tokyo",
        &format!("{FLAG},c:=strong --peer 127.0.0.1:{}", paris.port),
    );
    paris.until_reported("the consistency of c:* is now strong");
    assert_eq!(modes(&paris), ["decisions paris", "strong paris"]);

    tokyo.stop();
    "--consistency a:=strong,b:=decisions".clone_into(&mut tokyo.options);
    tokyo.restart();
    paris.until_reported("the consistency of b:* is now decisions");
    assert_eq!(modes(&paris), ["decisions paris", "decisions paris"]);
}

#[test]
fn the_longest_prefix_applies_whether_it_sets_a_mode_or_a_home() {
    let paris = Site::start("paris", "--consistency local");
    let mut client = paris.client();
    client.expect(&[
        ("QUIPU.HOME a paris", "+OK"),
        ("QUIPU.CONSISTENCY ab DECISIONS", "+OK"),
        ("QUIPU.HOME abc NONE", "+OK"),
        (
            "QUIPU.CONSISTENCY",
            r#"*[*["*" "local"] *["a" "strong"] *["ab" "decisions"] *["abc" "local"]]"#,
        ),
        ("QUIPU.HOME ab paris", "+OK"),
    ]);

    assert_eq!(mode_and_home(&paris, "ab"), "strong paris");
    assert!(
        client
            .call("QUIPU.CONSISTENCY abcd STRONG")
            .starts_with("-ERR these keys have no home")
    );
    assert!(
        client
            .call("QUIPU.CONSISTENCY a QUICK")
            .contains("LOCAL|DECISIONS|STRONG")
    );
}
