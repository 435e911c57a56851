//! Clusters of earlier releases become clusters with an elected home.

use quipu_testkit::{Site, root, temp_dir, wait_for};

use super::{NAMES, add_jobs, quipu, retry_while_loading, until_spare_voters};
use crate::formats::copy_directory;
use crate::run_quipu_at;
use crate::upgrade::previous;

/// Switches the cluster to an elected home. Repeats `quipu home --auto` until it succeeds.
fn elect(site: &Site) {
    wait_for("the election", || {
        (run_quipu_at(site, "home --auto").0 == Some(0)).then_some(())
    });
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_directory_of_format_5_opens_and_elects() {
    let dir = temp_dir();
    copy_directory(
        &root().join("tests/server/recorded/5/folder"),
        &dir.path().join("data"),
    );

    let mut tokyo = Site::start_in(dir, "tokyo", "");
    quipu(&tokyo, "forget paris --force");
    let others = ["lima", "rome"].map(|name| Site::join(name, &tokyo));

    // The cluster keeps its mode and its fixed home, until the doctor's commands change them.
    assert!(
        tokyo
            .client()
            .call("QUIPU.CONSISTENCY")
            .starts_with(r#"*[*["*" "decisions"]"#)
    );
    wait_for("both commands", || {
        let report = run_quipu_at(&tokyo, "doctor").1;
        let has = |command| report.contains(command);
        (has("quipu home --auto") && has("quipu home --mode strong")).then_some(())
    });
    quipu(&tokyo, "home --mode strong");
    assert_eq!(tokyo.info("mode_inherited"), 0);
    elect(&tokyo);
    until_spare_voters(&others[0], 1);

    let tags = tokyo.client().call("SCARD tags");
    tokyo.client().expect(&[("SET new-lock me NX", "+OK")]);
    tokyo.kill();
    others[0]
        .client()
        .expect(&[("SET new-lock other NX", "$-1"), ("SCARD tags", &tags)]);
}

#[test]
#[ignore = "slow: waits in real time"]
fn sites_of_the_previous_release_link_until_the_home_is_elected() {
    let previous = previous();
    let mut paris = Site::start_as(&previous, NAMES[0], "--failover no");
    let peer = format!("--peer 127.0.0.1:{}", paris.port);
    let mut others = [NAMES[1], NAMES[2]].map(|name| Site::start(name, &peer));
    add_jobs(&others[0], 3);
    assert_eq!(
        retry_while_loading(&mut others[1].client(), "LPOP jobs"),
        "\"0\""
    );

    quipu(&others[0], "home tokyo");
    assert_eq!(
        retry_while_loading(&mut paris.client(), "LPOP jobs"),
        "\"1\""
    );

    // The cluster first runs decisions with voters of both releases.
    elect(&others[1]);
    until_spare_voters(&paris, 1);
    quipu(&paris, "home paris");
    assert_eq!(
        retry_while_loading(&mut others[0].client(), "SETNX lock a"),
        ":1"
    );
    quipu(&paris, "home oslo");
    assert_eq!(
        retry_while_loading(&mut paris.client(), "SETNX lock b"),
        ":0"
    );

    paris.stop();
    paris.restart();
    elect(&others[1]);
    until_spare_voters(&paris, 1);

    quipu(&paris, "home tokyo");
    others[0].kill();
    paris.client().expect(&[("LPOP jobs", "\"2\"")]);
}
