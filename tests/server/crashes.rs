//! Durability across clean stops, kills and full disks.

use std::fs;
#[cfg(target_os = "linux")]
use std::fs::Permissions;
#[cfg(target_os = "linux")]
use std::os::unix::fs::PermissionsExt;
#[cfg(target_os = "linux")]
use std::sync::atomic::AtomicBool;
use std::sync::atomic::{AtomicI64, Ordering};

#[cfg(target_os = "linux")]
use quipu_testkit::program;
use quipu_testkit::{Site, wait_for};

#[cfg(target_os = "linux")]
use crate::run_then_stop;
use crate::settings::startup_error;

#[cfg(target_os = "linux")]
#[test]
fn a_site_keeps_its_data_across_a_clean_stop() {
    let mut site = Site::start("paris", "");
    site.client().expect(&[
        ("INCRBY likes:42 5", ":5"),
        ("SADD tags a b", ":2"),
        ("SET s v EX 1000", "+OK"),
    ]);

    assert_eq!(site.stop(), Some(0));
    site.restart();
    let mut client = site.client();
    client.expect(&[
        ("INCRBY likes:42 5", ":10"),
        ("SCARD tags", ":2"),
        ("GET s", "\"v\""),
    ]);
    assert!(
        client
            .call("TTL s")
            .trim_start_matches(':')
            .parse::<i64>()
            .unwrap()
            > 900
    );
}

#[test]
#[ignore = "slow: sustained load"]
fn a_kill_loses_nothing_that_was_acknowledged() {
    for fsync in ["always", "everysec", "no"] {
        kill_while_clients_write(&format!("--fsync {fsync}"));
    }
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow: sustained load"]
fn a_full_disk_and_a_kill_lose_nothing_that_was_acknowledged() {
    for fsync in ["always", "everysec", "no"] {
        let mut site = Site::start("paris", &format!("--fsync {fsync}"));
        site.limit_file_size("2000");

        let acknowledged = AtomicI64::new(0);
        let is_over = AtomicBool::new(false);
        std::thread::scope(|scope| {
            for _ in 0..8 {
                let client = site.client();
                scope.spawn(|| {
                    let mut client = client;
                    while !is_over.load(Ordering::Relaxed)
                        && client
                            .try_call("INCR n")
                            .is_ok_and(|reply| reply.starts_with(':'))
                    {
                        acknowledged.fetch_add(1, Ordering::Relaxed);
                    }
                });
            }
            run_then_stop(&is_over, || {
                site.client()
                    .until("INFO persistence", |info| info.contains("log_problem:File"));
                site.kill();
            });
        });

        site.restart();
        let value: i64 = site
            .client()
            .call("GET n")
            .replace('"', "")
            .parse()
            .unwrap();
        let min = acknowledged.load(Ordering::Relaxed);
        assert!(
            (min..=min + 8).contains(&value),
            "--fsync {fsync}: {value} after {min}"
        );
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_site_with_a_full_disk_acknowledges_no_replicated_write() {
    let paris = Site::start("paris", "");
    paris.client().expect(&[("SET k v", "+OK")]);
    let tokyo = Site::join("tokyo", &paris);
    paris
        .client()
        .expect(&[("INCR n", ":1"), ("WAIT 1 30000", ":1")]);

    tokyo.limit_file_size("0");
    let mut client = paris.client();
    client.expect(&[("SET k w", "+OK"), ("WAIT 1 500", ":0")]);

    tokyo.limit_file_size("unlimited");
    client.expect(&[("WAIT 1 30000", ":1")]);
}

#[test]
fn zeros_at_the_end_of_the_log_are_an_incomplete_write() {
    let mut site = Site::start("paris", "");
    site.client().expect(&[("SET k v", "+OK")]);

    site.kill();
    let log = site.open_newest("log");
    log.set_len(log.metadata().unwrap().len() + 4096).unwrap();
    site.restart();
    site.client().expect(&[("GET k", "\"v\"")]);
}

#[test]
#[ignore = "slow: starts many processes"]
fn a_missing_or_truncated_file_prevents_the_start_and_is_named() {
    let paris = Site::start("paris", "--merge k l");
    paris.client().call("SET k v");
    let mut site = Site::join("tokyo", &paris);
    site.client().expect(&[("SET l v", "+OK")]);
    assert_eq!(site.stop(), Some(0));
    drop(paris);

    let data = site.dir.path().join("data");
    for name in site
        .files()
        .filter(|name| name.starts_with("log-") || name.starts_with("copy-"))
    {
        let path = data.join(&name);
        let whole = fs::read(&path).unwrap();
        for part in [None, Some(0), Some(whole.len() / 2), Some(whole.len() - 1)] {
            match part {
                None => fs::remove_file(&path).unwrap(),
                Some(length) => fs::write(&path, &whole[..length]).unwrap(),
            }
            let error = startup_error(&site.dir, "--data data");
            assert!(
                error.contains(&name) && error.contains("quipu repair"),
                "{part:?}: {error}"
            );
        }
        fs::write(&path, whole).unwrap();
    }

    site.restart();
    site.client()
        .expect(&[("GET k", "\"v\""), ("GET l", "\"v\"")]);
}

/// Kills and restarts a site five times while eight clients increment a counter. Each time, the recovered value must
/// lie between the numbers of acknowledged and of sent increments.
fn kill_while_clients_write(options: &str) {
    let mut site = Site::start("paris", options);
    let sent = AtomicI64::new(0);
    let acknowledged = AtomicI64::new(0);
    for round in 1..=5 {
        std::thread::scope(|scope| {
            for _ in 0..8 {
                let mut client = site.client();
                let sent = &sent;
                let acknowledged = &acknowledged;
                scope.spawn(move || {
                    loop {
                        sent.fetch_add(1, Ordering::Relaxed);
                        if !client
                            .try_call("INCR n")
                            .is_ok_and(|reply| reply.starts_with(':'))
                        {
                            break;
                        }
                        acknowledged.fetch_add(1, Ordering::Relaxed);
                    }
                });
            }

            wait_for("writes", || {
                (acknowledged.load(Ordering::Relaxed) > round * 200).then_some(())
            });
            site.kill();
        });

        site.restart();
        let value: i64 = site
            .client()
            .call("GET n")
            .replace('"', "")
            .parse()
            .unwrap();

        let min = acknowledged.load(Ordering::Relaxed);
        let max = sent.load(Ordering::Relaxed);
        assert!(
            (min..=max).contains(&value),
            "{options}: {value} after {min} acknowledged and {max} sent"
        );
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_full_disk_stops_writes_and_nothing_else() {
    for fsync in ["always", "everysec"] {
        let site = Site::start("paris", &format!("--fsync {fsync}"));
        let mut client = site.client();
        client.expect(&[("SET k v", "+OK")]);

        site.limit_file_size("0");
        // The server notices the full disk when it writes this. The reply comes when the write is durable.
        let mut writer = site.client();
        writer.send(b"INCR n\r\n");
        client.until("INFO persistence", |info| info.contains("log_problem:File"));
        assert!(
            client.call("INCR n").starts_with("-MISCONF "),
            "--fsync {fsync}"
        );
        client.expect(&[("GET k", "\"v\""), ("PING", "+PONG")]);

        site.limit_file_size("unlimited");
        assert_eq!(writer.reply(), ":1");
        client.until("INCR n", |reply| reply == ":2");
    }
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow: waits in real time"]
fn a_server_that_stops_with_a_full_disk_logs_the_lost_keys() {
    let mut site = Site::start("paris", "");
    site.client().expect(&[("SET k v", "+OK")]);

    site.limit_file_size("0");
    let mut writer = site.client();
    writer.send(b"INCR n\r\n");
    site.client()
        .until("INFO persistence", |info| info.contains("log_problem:File"));

    assert_eq!(site.stop(), Some(255));
    site.process.until_logged("has them: `n`");

    site.restart();
    site.client()
        .expect(&[("GET k", "\"v\""), ("GET n", "$-1")]);
}

#[cfg(target_os = "linux")]
#[test]
fn a_site_whose_disk_is_full_at_the_start_can_be_read() {
    let mut site = Site::start("paris", "");
    site.client().expect(&[("SET k v", "+OK")]);
    site.kill();

    // With SIGXFSZ ignored, a file size limit of 0 behaves like a full disk.
    let full = site.dir.path().join("full");
    let script = format!("trap '' XFSZ; ulimit -S -f 0; exec {:?} \"$@\"", program());
    fs::write(&full, format!("#!/bin/sh\n{script}\n")).unwrap();
    fs::set_permissions(&full, Permissions::from_mode(0o755)).unwrap();
    site.restart_as(full.as_os_str());

    site.client().expect(&[("GET k", "\"v\"")]);
    assert!(site.client().call("SET k w").starts_with("-MISCONF"));
    site.limit_file_size("unlimited");
    site.client().until("SET k w", |reply| reply == "+OK");
}
