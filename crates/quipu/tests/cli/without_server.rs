//! A build without the feature `server`.

use crate::Folder;

#[test]
fn each_use_of_the_server_names_the_command_that_installs_it() {
    let folder = Folder::new();
    for words in [
        "serve",
        "serve --help",
        "members",
        "demo --sites",
        "test -w g-counter --node store",
    ] {
        let ended = folder.quipu(words);
        assert_eq!(ended.code, Some(254), "quipu {words}: {ended:?}");
        assert!(
            ended.stderr.contains("cargo install --locked"),
            "quipu {words}: {ended:?}"
        );
    }
}

#[test]
fn the_demo_and_a_challenge_need_no_server() {
    let folder = Folder::new();
    for words in ["demo", "challenge 4 --seed 7"] {
        let ended = folder.quipu(words);
        assert_eq!(ended.code, Some(0), "quipu {words}: {ended:?}");
    }
}
