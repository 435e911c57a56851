//! `quipu backup`: a backup exists only if it is complete and intact, and can be verified later.

use std::fs;
use std::os::unix::fs::FileExt;

use quipu_testkit::{Run, Site, program, tool_command};

use crate::run_quipu;
use crate::settings::startup_error;

/// Runs `quipu` in the site's working directory, checks its exit code, and returns its output.
#[track_caller]
pub(crate) fn expect_exit(site: &Site, line: &str, code: i32) -> String {
    let (found, output) = run_quipu(&site.dir, line);
    assert_eq!(found, Some(code), "{line}: {output}");
    output
}

/// Starts a site with 20 keys, each in a synced record of 1 kB.
fn filled_site(options: &str) -> Site {
    let site = Site::start("paris", &format!("--fsync always {options}"));
    let mut client = site.client();
    for key in 0..20 {
        client.expect(&[(&format!("SET k{key} {}", "v".repeat(1000)), "+OK")]);
    }
    site
}

#[test]
#[ignore = "slow: large data"]
fn an_interrupted_backup_is_refused_and_can_be_repeated() {
    let site = filled_site("");
    fs::create_dir(site.dir.path().join("existing")).unwrap();

    for (name, leftover) in [("new", "new.unfinished"), ("existing", "existing")] {
        // The limit on the size of files ends the program with a signal.
        let script = format!("ulimit -c 0; ulimit -f 8; exec \"$0\" backup {name} --data data");
        let mut shell = tool_command("sh");
        shell
            .args(["-c", &script])
            .arg(program())
            .current_dir(&site.dir);
        assert_eq!(shell.run().status.code(), None);
        assert_eq!(site.dir.path().join(name).exists(), name == leftover);

        for error in [
            startup_error(&site.dir, &format!("--data {leftover} --site paris")),
            expect_exit(&site, &format!("backup --verify {leftover}"), 255),
            expect_exit(&site, &format!("restore {leftover} --data restored"), 254),
        ] {
            assert!(error.contains("is incomplete"), "{error}");
        }

        expect_exit(&site, &format!("backup {name} --data data"), 0);
        expect_exit(&site, &format!("backup --verify {name}"), 0);
    }
}

#[test]
fn an_interrupted_backup_of_an_earlier_release_does_not_start() {
    let mut site = filled_site("");
    site.stop();
    for name in site.files().filter(|name| !name.starts_with("log-")) {
        fs::remove_file(site.dir.path().join("data").join(name)).unwrap();
    }
    assert!(startup_error(&site.dir, "--data data --site paris").contains("is incomplete"));
}

#[test]
fn a_damaged_directory_yields_no_backup() {
    let mut site = filled_site("");
    site.kill();
    let log = site.open_newest("log-");
    let length = log.metadata().unwrap().len();

    for (at, byte) in [(4096, 0xff), (4096, 0), (length - 512, 0)] {
        let mut original = [0; 512];
        log.read_exact_at(&mut original, at).unwrap();
        log.write_all_at(&[byte; 512], at).unwrap();

        let error = expect_exit(&site, "backup saved --data data", 255);
        assert!(
            error.contains("`log-0") && error.contains("quipu repair data"),
            "{error}"
        );
        assert_eq!(fs::read_dir(&site.dir).unwrap().count(), 1);
        log.write_all_at(&original, at).unwrap();
    }

    // A write that is in progress is no damage.
    log.write_all_at(&[200, 0, 0, 0, 1, 2, 3, 4, 5], length)
        .unwrap();
    expect_exit(&site, "backup saved --data data", 0);
    assert!(expect_exit(&site, "restore saved --data restored", 0).contains("20 keys"));
}

#[test]
#[ignore = "slow: starts many processes"]
fn verification_finds_any_changed_truncated_or_missing_file() {
    let paris = filled_site("");
    let mut tokyo = Site::join("tokyo", &paris);
    tokyo.until_member();
    tokyo.stop();
    expect_exit(&tokyo, "backup saved --data data", 0);

    for entry in fs::read_dir(tokyo.dir.path().join("saved"))
        .unwrap()
        .collect::<Vec<_>>()
    {
        let path = entry.unwrap().path();
        let whole = fs::read(&path).unwrap();
        if whole.is_empty() || path.ends_with("SHA256SUMS") {
            continue;
        }

        let mut changed = whole.clone();
        changed[whole.len() / 2] ^= 1;
        for content in [Some(&changed[..]), Some(&whole[..whole.len() - 1]), None] {
            match content {
                Some(content) => fs::write(&path, content).unwrap(),
                None => fs::remove_file(&path).unwrap(),
            }
            expect_exit(&tokyo, "backup --verify saved", 255);
            expect_exit(&tokyo, "restore saved --data restored", 254);
            assert!(!tokyo.dir.path().join("restored").exists());
        }
        fs::write(&path, whole).unwrap();
    }

    // A repair reads a backup without changing it.
    expect_exit(&tokyo, "repair saved", 0);
    let report = expect_exit(&tokyo, "backup --verify saved --json", 0);
    assert!(report.contains("\"file_checksums\":true"), "{report}");
}

#[test]
#[ignore = "slow: starts many processes"]
fn a_backup_with_ranges_is_restored_only_with_all_of_them() {
    let mut site = filled_site("--ranges 3");
    expect_exit(&site, "backup saved --data data", 0);
    site.kill();
    fs::remove_dir_all(site.dir.path().join("data")).unwrap();

    expect_exit(&site, "restore saved --data data --new-cluster", 0);
    site.restart();
    site.client().until("DBSIZE", |reply| reply == ":20");

    fs::remove_dir_all(site.dir.path().join("saved/range-1-of-3")).unwrap();
    assert!(expect_exit(&site, "backup --verify saved", 255).contains("range-1-of-3"));
}
