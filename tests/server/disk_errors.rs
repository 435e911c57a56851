//! Disk errors that the server survives must still be reported.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use quipu_testkit::{Run, Site, TempDir, program, temp_dir, wait_for, write_script};

/// The C source of a preloaded library that injects faults into `fdatasync` of the WAL.
///
/// Files in the server's working directory control it. Creating `fail` makes one call fail. All calls hang while `hang`
/// exists, and fail while `broken` exists.
const FAILING_SYNC: &str = r#"
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

int fdatasync(int file) {
    char link[64], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    int is_log = readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/log-");
    while (is_log && access("hang", F_OK) == 0) usleep(1000);
    if (is_log && (unlink("fail") == 0 || access("broken", F_OK) == 0)) {
        errno = EIO;
        return -1;
    }
    return fsync(file);
}
"#;

/// Compiles [`FAILING_SYNC`], and returns the path of a script that runs `quipu` with it.
fn build_failing_sync_wrapper(tools: &TempDir) -> PathBuf {
    fs::write(tools.path().join("sync.c"), FAILING_SYNC).unwrap();
    let mut compile = Command::new("cc");
    compile
        .args(["-shared", "-fPIC", "-o", "sync.so", "sync.c"])
        .current_dir(tools);
    assert!(compile.run().status.success());

    let wrapper = tools.path().join("quipu");
    let library = tools.path().join("sync.so");
    let script = format!(
        "#!/bin/sh\nLD_PRELOAD='{}' exec '{}' \"$@\"\n",
        library.display(),
        program().display()
    );
    write_script(&wrapper, &script);
    wrapper
}

#[test]
fn a_failed_fsync_is_logged_and_loses_nothing() {
    let tools = temp_dir();
    let wrapper = build_failing_sync_wrapper(&tools);
    let mut site = Site::start_as(wrapper.as_os_str(), "paris", "--fsync always");

    fs::write(site.dir.path().join("fail"), "").unwrap();
    site.client().expect(&[("INCR n", ":1")]);
    site.until_reported("fsync of the write-ahead log failed");
    assert!(site.metric("quipu_disk_errors_total") >= 1);

    site.kill();
    site.restart();
    site.client().expect(&[("GET n", "\"1\"")]);
}

#[test]
#[ignore = "slow: waits in real time"]
fn waitaof_does_not_count_a_site_whose_fsync_hangs_or_fails() {
    let tools = temp_dir();
    let wrapper = build_failing_sync_wrapper(&tools);
    let paris = Site::start_as(
        wrapper.as_os_str(),
        "paris",
        "--fsync no --consistency decisions",
    );
    let options = format!("--fsync no --peer 127.0.0.1:{}", paris.port);
    let tokyo = Site::start_as(wrapper.as_os_str(), "tokyo", &options);
    tokyo.until_member();

    let mut client = paris.client();
    for (site, fault) in [
        (&tokyo, "hang"),
        (&paris, "hang"),
        (&tokyo, "broken"),
        (&paris, "broken"),
    ] {
        let is_local = site.port == paris.port;
        client.expect(&[("SET k v", "+OK"), ("WAIT 1 30000", ":1")]);
        fs::write(site.dir.path().join(fault), "").unwrap();

        if !is_local {
            client.expect(&[
                ("WAITAOF 1 0 30000", "*[:1 :0]"),
                ("WAITAOF 1 1 200", "*[:1 :0]"),
            ]);
        } else if fault == "hang" {
            client.expect(&[("WAITAOF 1 0 200", "*[:0 :0]")]);
        }

        client.send(b"WAITAOF 1 1 30000\r\n");
        if fault == "broken" {
            site.until_reported("the write-ahead log cannot be written");
        }
        paris
            .client()
            .until("CLIENT LIST", |list| list.contains(" flags=b "));

        fs::remove_file(site.dir.path().join(fault)).unwrap();
        assert_eq!(client.reply(), "*[:1 :1]", "{fault}");
    }
}

#[test]
fn bgrewriteaof_takes_a_snapshot_or_reports_why_not() {
    let [working, broken] = ["paris", "tokyo"].map(|name| Site::start(name, ""));
    fs::create_dir(broken.dir.path().join("data/copy-unfinished")).unwrap();
    for site in [&working, &broken] {
        site.client().expect(&[
            ("SET k v", "+OK"),
            (
                "BGREWRITEAOF",
                "+Background append only file rewriting started",
            ),
        ]);
    }

    wait_for("the snapshot", || {
        (working.info("aof_base_size") > 0).then_some(())
    });
    broken.until_reported("a snapshot cannot be written");
    broken.client().until("INFO persistence", |info| {
        info.contains("aof_last_bgrewrite_status:err")
    });
    assert!(
        working
            .client()
            .call("INFO persistence")
            .contains("aof_last_bgrewrite_status:ok")
    );
}

#[test]
fn info_reports_the_disk_errors_of_every_range() {
    let site = Site::start("paris", "--ranges 3");
    let mut client = site.client();

    // Only the files of the last range exceed the limit.
    client.expect(&[(&format!("SET foo {}", "x".repeat(30_000)), "+OK")]);
    assert!(site.info("log_bytes") > 30_000);
    site.limit_file_size("20000");

    let mut writer = site.client();
    writer.send(b"SET foo 1\r\n");
    client.until("INFO persistence", |info| {
        info.contains("aof_last_write_status:err") && info.contains("log_problem:File")
    });
}

#[test]
fn keys_are_not_listed_while_the_disk_lacks_a_write() {
    for options in ["", "--ranges 3"] {
        let site = Site::start("paris", options);
        site.client().until("SET foo 1", |reply| reply == "+OK");
        site.limit_file_size("0");
        let mut writer = site.client();
        writer.send(b"DEL foo\r\n");
        site.client()
            .until("INFO persistence", |info| info.contains("log_problem:File"));

        let reads = [("KEYS *", "*[]"), ("DBSIZE", ":0")];
        let mut readers = reads.map(|(line, reply)| {
            let mut reader = site.client();
            reader.send(format!("{line}\r\n").as_bytes());
            reader.expect_silence();
            (reader, reply)
        });

        site.limit_file_size("unlimited");
        for (reader, reply) in &mut readers {
            assert_eq!(reader.reply(), *reply, "{options}");
        }
    }
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_site_that_cannot_write_still_sends_what_a_returning_site_lacks() {
    let paris = Site::start("paris", "--consistency decisions");
    let mut tokyo = Site::join("tokyo", &paris);
    tokyo.until_member();
    tokyo.kill();

    // This is more than a link sends without a confirmation.
    let mut client = paris.client();
    for key in 0..120 {
        client.expect(&[(&format!("SET {key} {}", "v".repeat(50_000)), "+OK")]);
    }
    paris.limit_file_size("0");
    client.send(b"INCR n\r\n");
    paris.until_reported("the write-ahead log cannot be written");

    tokyo.restart();
    tokyo.client().until("EXISTS 119", |reply| reply == ":1");
    tokyo
        .client()
        .expect(&[("SET late 1", "+OK"), ("WAIT 1 200", ":0")]);

    paris.limit_file_size("unlimited");
    paris.client().until("EXISTS late", |reply| reply == ":1");
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_write_that_the_disk_lacks_is_never_shown_and_its_clients_are_disconnected() {
    let site = Site::start("paris", "");
    site.client().expect(&[("SET saved 1", "+OK")]);
    site.limit_file_size("0");

    let [mut writer, mut reader] = [site.client(), site.client()];
    writer.send(b"SET unsaved 1\r\n");
    site.until_reported("the write-ahead log cannot be written");
    reader.send(b"GET unsaved\r\n");
    site.client().expect(&[("GET saved", "\"1\"")]);

    // `quipu doctor` sends this call of a write command, which only reads.
    let modes = site.client().call("QUIPU.CONSISTENCY");
    assert!(modes.to_lowercase().contains("strong"), "{modes}");

    for mut client in [writer, reader] {
        client.set_timeout(2 * quipu_testkit::TIMEOUT);
        assert_eq!(client.read_until_closed(), "");
    }
}
