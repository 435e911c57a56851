//! Errors of the disk that the server survives are still reported.

use std::fs;
use std::process::Command;

use crate::tools::write_script;
use crate::{Site, TempDir, program, wait_for};

/// A library that makes one `fdatasync` of the log fail for each time that the file `fail` is created.
const FAILING_SYNC: &str = r#"
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

int fdatasync(int file) {
    char link[64], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    if (readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/log-") && unlink("fail") == 0) {
        errno = EIO;
        return -1;
    }
    return fsync(file);
}
"#;

#[test]
fn a_failed_fsync_is_logged_and_loses_nothing() {
    let tools = TempDir::new();
    fs::write(tools.0.join("sync.c"), FAILING_SYNC).unwrap();
    let mut compile = Command::new("cc");
    compile.args(["-shared", "-fPIC", "-o", "sync.so", "sync.c"]).current_dir(&tools.0);
    assert!(compile.status().unwrap().success());
    let (wrapper, library) = (tools.0.join("quipu"), tools.0.join("sync.so"));
    let script =
        format!("#!/bin/sh\nLD_PRELOAD='{}' exec '{}' \"$@\"\n", library.display(), program().display());
    write_script(&wrapper, &script);

    let mut site = Site::start_as(wrapper.as_os_str(), "paris", "--fsync always");
    fs::write(site.dir.0.join("fail"), "").unwrap();
    site.client().expect(&[("INCR n", ":1")]);
    site.until_reported("fsync of the write-ahead log failed");
    assert!(site.metric("quipu_disk_errors_total") >= 1);
    site.kill();
    site.restart();
    site.client().expect(&[("GET n", "\"1\"")]);
}

#[test]
fn bgrewriteaof_takes_a_snapshot_or_reports_why_not() {
    let [working, broken] = ["paris", "tokyo"].map(|name| Site::start(name, ""));
    fs::create_dir(broken.dir.0.join("data/copy-unfinished")).unwrap();
    for site in [&working, &broken] {
        site.client().expect(&[
            ("SET k v", "+OK"),
            ("BGREWRITEAOF", "+Background append only file rewriting started"),
        ]);
    }
    wait_for("the snapshot", || (working.info("aof_base_size") > 0).then_some(()));
    broken.until_reported("a snapshot cannot be written");
    broken.client().until("INFO persistence", |info| info.contains("aof_last_bgrewrite_status:err"));
    assert!(working.client().call("INFO persistence").contains("aof_last_bgrewrite_status:ok"));
}
