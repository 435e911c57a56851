//! A build without the feature `server`.

use crate::TempDir;

#[test]
fn each_use_of_the_server_names_the_command_that_installs_it() {
    let dir = TempDir::new();
    for args in [
        "serve",
        "serve --help",
        "members",
        "demo --sites",
        "test -w g-counter --node store",
    ] {
        let outcome = dir.quipu(args);
        assert_eq!(outcome.code, Some(254), "quipu {args}: {outcome:?}");
        assert!(
            outcome.stderr.contains("cargo install --locked"),
            "quipu {args}: {outcome:?}"
        );
    }
}

#[test]
fn the_demo_and_a_challenge_need_no_server() {
    let dir = TempDir::new();
    for args in ["demo", "challenge 4 --seed 7"] {
        let outcome = dir.quipu(args);
        assert_eq!(outcome.code, Some(0), "quipu {args}: {outcome:?}");
    }
}
