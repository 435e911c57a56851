//! The rotation of the cluster's secret.

use std::fs;

use quipu_testkit::{Site, temp_dir, wait_for};

use crate::settings::startup_error;

/// The contents of the file during a rotation.
pub(crate) const STEPS: [&str; 4] = ["old", "old\nnew", "new\nold", "new"];

/// Starts a site with a file of secrets. Other sites cannot dial it, unless they have it as a peer.
pub(crate) fn start(name: &str, secrets: &str, options: &str) -> Site {
    let dir = temp_dir();
    fs::write(dir.path().join("secrets"), secrets).unwrap();
    Site::start_in(
        dir,
        name,
        &format!("--secret-file secrets --announce 127.0.0.1:0 {options}"),
    )
}

fn peer(site: &Site) -> String {
    format!("--peer 127.0.0.1:{}", site.port)
}

/// Replaces the secrets of a running site, and waits until it has loaded them.
pub(crate) fn replace(site: &Site, secrets: &str) {
    let ids = || {
        site.client()
            .info("everything", "cluster_secret_ids")
            .unwrap()
    };
    let before = ids();
    fs::write(site.dir.path().join("secrets"), secrets).unwrap();
    wait_for("the reload", || (ids() != before).then_some(()));
}

#[test]
#[ignore = "slow: starts many processes"]
fn sites_that_are_one_step_apart_link_in_both_directions() {
    for pair in STEPS.windows(2) {
        for (accepting, dialing) in [(pair[0], pair[1]), (pair[1], pair[0])] {
            let paris = start("paris", accepting, "");
            start("tokyo", dialing, &peer(&paris)).until_member();
        }
    }
}

#[test]
#[ignore = "slow: starts many processes"]
fn a_rotation_keeps_the_links_and_locks_out_the_old_secret() {
    let paris = start("paris", STEPS[0], "");
    let tokyo = Site::start("tokyo", &format!("--secret old {}", peer(&paris)));
    tokyo.until_member();
    for secrets in &STEPS[1..] {
        replace(&paris, secrets);
        tokyo.until_member();
    }

    let rome = start("rome", "old", &peer(&paris));
    rome.process
        .until_logged("does not have the cluster's secret");
    replace(&rome, "\u{feff}# since Monday\r\n\r\n new \r\n");
    rome.until_member();
}

#[test]
fn an_invalid_file_prevents_a_start_but_a_running_site_keeps_its_secrets() {
    let paris = start("paris", "old", "");
    for (content, cause) in [
        ("\n", "has no secret"),
        ("new\nsesame # old", "line 2 of `secrets`"),
    ] {
        fs::write(paris.dir.path().join("secrets"), content).unwrap();
        paris.process.until_logged(cause);

        let error = startup_error(&paris.dir, "--data other --secret-file secrets");
        assert!(
            error.contains(cause) && !error.contains("sesame"),
            "{error}"
        );
    }
    start("tokyo", "old", &peer(&paris)).until_member();
}
