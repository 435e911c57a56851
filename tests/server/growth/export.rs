//! The state that an RDB file cannot hold.

use quipu_testkit::Site;

use crate::run_quipu_at;

/// Saves a site's data, and imports it into a new server.
fn export_and_import(site: &Site) -> (Option<i32>, String) {
    site.client().expect(&[("SAVE", "+OK")]);
    let file = site.dir.path().join("data/dump.rdb");
    run_quipu_at(
        &Site::start("new", "--ranges 2"),
        &format!("import {}", file.display()),
    )
}

#[test]
#[ignore = "slow: starts many processes"]
fn an_export_and_its_import_name_what_they_leave_out() {
    for (command, omission) in [
        (
            "QUIPU.INCRBY likes 5 ID click",
            "the IDs that make retries safe",
        ),
        ("QUIPU.STOCK ADD tickets 5", "the right to sell stocks"),
        ("SET lock me NX", "fencing tokens"),
        ("QUIPU.FROM topic 7", "the protection of positions"),
        ("ACL SETUSER eve on", "ACL users"),
        ("QUIPU.CONSISTENCY account:* strong", "consistency modes"),
    ] {
        let site = Site::start("old", "");
        assert!(!site.client().call(command).starts_with('-'), "{command}");

        let (code, output) = export_and_import(&site);
        assert!(
            code == Some(1) && output.contains(omission),
            "{command}: {output}"
        );
        site.until_reported(omission);
    }
}

#[test]
fn an_export_of_plain_data_lacks_nothing() {
    let site = Site::start("old", "");
    site.client().expect(&[
        ("SET a 1", "+OK"),
        ("INCR b", ":1"),
        ("HINCRBY c d 1", ":1"),
    ]);
    let (code, output) = export_and_import(&site);
    assert_eq!(code, Some(0), "{output}");
}

#[test]
fn an_export_without_a_list_of_omissions_is_imported_with_a_warning() {
    let site = Site::start("new", "");
    let header = b"REDIS0010\xfa\x09redis-ver\x067.0.15\xfa\x0aredis-bits\x0264";
    let content = b"\xfe\0\0\x05likes\x017\xff\0\0\0\0\0\0\0\0";
    let file = [&header[..], content].concat();
    std::fs::write(site.dir.path().join("old.rdb"), file).unwrap();

    let (code, output) = run_quipu_at(&site, "import old.rdb");
    assert!(
        code == Some(0)
            && output.contains("warning: old.rdb does not list what its export left out"),
        "{output}"
    );
    site.client().expect(&[("GET likes", "\"7\"")]);

    // Now the key exists, so a part of the file is left out.
    let (code, output) = run_quipu_at(&site, "import old.rdb --json");
    assert!(
        code == Some(1) && output.contains(r#""warnings":["old.rdb does not list"#),
        "{output}"
    );
}
