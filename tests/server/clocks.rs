//! Servers with a wrong wall clock, simulated with libfaketime.

use std::path::PathBuf;

use quipu_testkit::{Proxy, Site, TempDir, program, temp_dir, write_script};

/// A host whose wall clock can be set.
struct Host(TempDir);

impl Host {
    fn new(offset: &str) -> Self {
        let host = Self(temp_dir());
        host.set_offset(offset);
        let script = format!(
            "#!/bin/sh\nexport LD_PRELOAD='{}' FAKETIME_TIMESTAMP_FILE='{}' FAKETIME_NO_CACHE=1 FAKETIME_DONT_FAKE_MONOTONIC=1\n\
             exec '{}' \"$@\"\n",
            faketime_library().display(),
            host.0.path().join("offset").display(),
            program().display(),
        );
        write_script(&host.program(), &script);
        host
    }

    /// Returns the wrapper script that runs `quipu` with this host's clock.
    fn program(&self) -> PathBuf {
        self.0.path().join("quipu")
    }

    /// Sets the offset from the real time, such as `+1h`. It also applies to running servers.
    fn set_offset(&self, offset: &str) {
        std::fs::write(self.0.path().join("next"), offset).unwrap();
        std::fs::rename(self.0.path().join("next"), self.0.path().join("offset")).unwrap();
    }
}

fn faketime_library() -> PathBuf {
    let name = format!(
        "/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1",
        std::env::consts::ARCH
    );
    assert!(
        std::fs::exists(&name).unwrap(),
        "this test needs `{name}`; `cargo xtask setup` provides it"
    );
    name.into()
}

/// Waits until the key exists, and checks that its TTL is still close to the 600 seconds that the tests set.
fn expect_ttl(site: &Site, key: &str) {
    let reply = site
        .client()
        .until(&format!("TTL {key}"), |reply| reply != ":-2");
    assert!(
        (500..=602).contains(&reply[1..].parse::<i64>().unwrap()),
        "{key} at {}: {reply}",
        site.name
    );
}

#[test]
#[ignore = "needs faketime"]
fn a_home_whose_clock_jumps_keeps_keys_and_locks() {
    let host = Host::new("+0");
    let paris = Site::start_as(host.program().as_os_str(), "paris", "");
    let tokyo = Site::join("tokyo", &paris);
    paris.client().expect(&[("SET lock mine NX EX 600", "+OK")]);

    host.set_offset("+1h");
    paris
        .client()
        .expect(&[("SET lock yours NX", "$-1"), ("SET new v EX 600", "+OK")]);
    paris.until_reported("the clock of this host is wrong");

    assert!(
        paris
            .client()
            .call("INFO replication")
            .contains("clock_status:wrong")
    );
    tokyo.client().until("INFO replication", |reply| {
        reply.contains("clock_wrong_at:paris")
    });

    host.set_offset("+0");
    paris.until_reported("the clock of this host is used again");
    for site in [&paris, &tokyo] {
        expect_ttl(site, "lock");
        expect_ttl(site, "new");
    }
}

#[test]
#[ignore = "needs faketime"]
fn a_site_that_starts_with_a_wrong_clock_uses_the_right_time_and_does_not_become_the_home() {
    for offset in ["+1h", "-1h"] {
        let mut paris = Site::start("paris", "--merge old new");
        let host = Host::new(offset);
        paris.client().expect(&[("SET old v EX 600", "+OK")]);

        let tokyo = Site::start_as(
            host.program().as_os_str(),
            "tokyo",
            &format!("--peer 127.0.0.1:{}", paris.port),
        );
        assert_eq!(
            tokyo
                .client()
                .until("EXISTS old", |reply| reply.starts_with(':')),
            ":1"
        );
        tokyo.client().expect(&[("SET new v EX 600", "+OK")]);
        expect_ttl(&paris, "new");

        assert!(
            paris
                .client()
                .call("QUIPU.HOME * tokyo")
                .starts_with("-ERR the clock of tokyo is wrong")
        );

        assert_eq!(paris.stop(), Some(0));
        assert!(tokyo.client().call("QUIPU.HOME").contains("paris"));
        expect_ttl(&tokyo, "old");
    }
}

#[test]
#[ignore = "needs faketime"]
fn a_site_that_starts_with_a_wrong_clock_waits_for_a_slow_handshake() {
    let host = Host::new("+0");
    let proxy = Proxy::start();
    let address = format!("127.0.0.1:{}", proxy.port);
    let paris = Site::start("paris", &format!("--announce {address}"));
    proxy.set_target(paris.port);
    paris.client().expect(&[("SET quota 50 EX 600", "+OK")]);

    let options = format!("--announce 127.0.0.1:0 --peer {address}");
    let mut tokyo = Site::start_as(host.program().as_os_str(), "tokyo", &options);
    tokyo.client().until("GET quota", |reply| reply == "\"50\"");

    tokyo.stop();
    host.set_offset("+1h");
    proxy.shape(1200, None);
    tokyo.restart_as(host.program().as_os_str());
    tokyo.client().expect(&[("INCR quota", ":51")]);
}
