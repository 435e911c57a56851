//! `quipu doctor`, `QUIPU.RACES` and the metrics of races, with real sites.

use std::fs;

use quipu_testkit::{Proxy, Run, Site, free_port, quipu_command, temp_dir, wait_for};
use serde_json::Value;

use crate::{printed, production, run_quipu_at, spawn_server};

/// Runs `quipu` against a site, and returns its exit code and output.
fn quipu(site: &Site, args: &str) -> (i32, String) {
    let (code, output) = run_quipu_at(site, args);
    (code.unwrap(), output)
}

/// Returns the exit code of `quipu doctor`, and its findings.
fn doctor(site: &Site, options: &str) -> (i32, Vec<Value>) {
    let line = format!("doctor --json --server 127.0.0.1:{} {options}", site.port);
    let output = quipu_command(line.trim_end()).run();
    (
        output.status.code().unwrap(),
        serde_json::from_slice::<Value>(&output.stdout).unwrap()["findings"]
            .as_array()
            .unwrap()
            .clone(),
    )
}

/// Returns one line for each finding about races: its severity, its prefix and the kind of its first race.
fn races(findings: &[Value]) -> Vec<String> {
    let races = findings.iter().filter(|finding| finding["check"] == "race");
    let line = |race: &Value| {
        format!(
            "{} {} {}",
            race["severity"], race["prefix"], race["races"][0]["kind"]
        )
    };
    races.map(|race| line(race).replace('"', "")).collect()
}

/// Two sites behind proxies.
struct ProxiedPair {
    sites: [Site; 2],
    proxies: [Proxy; 2],
}

impl ProxiedPair {
    fn start() -> Self {
        let proxies = [Proxy::start(), Proxy::start()];
        let [one, two] = proxies
            .each_ref()
            .map(|proxy| format!("127.0.0.1:{}", proxy.port));
        let options = format!("--announce {one} --failover no");
        let paris = Site::start("paris", &options);
        // The setting `consistency` would make each later change of a mode a drift.
        paris
            .client()
            .expect(&[("QUIPU.CONSISTENCY * DECISIONS", "+OK")]);
        proxies[0].set_target(paris.port);
        let tokyo = Site::start("tokyo", &format!("--announce {two} --peer {one}"));
        proxies[1].set_target(tokyo.port);
        tokyo.until_member();
        Self {
            sites: [paris, tokyo],
            proxies,
        }
    }

    /// Runs the commands at both sites during a partition, heals it, and waits until the doctor reports only races.
    fn race(&self, commands: &[&str]) {
        self.proxies.iter().for_each(Proxy::cut);
        self.run_at_both_sites(commands);
        self.proxies.iter().for_each(Proxy::heal);
        self.sync();

        let is_race = |finding: &Value| finding["check"] == "race";
        wait_for("healthy links", || {
            doctor(&self.sites[0], "")
                .1
                .iter()
                .all(is_race)
                .then_some(())
        });
    }

    /// Runs the commands at each site in turn, and checks that none fails. `$` stands for the site's name.
    fn run_at_both_sites(&self, commands: &[&str]) {
        for site in &self.sites {
            let mut client = site.client();
            for command in commands {
                let reply = client.call(&command.replace('$', &site.name));
                assert!(!reply.starts_with('-'), "{command}: {reply}");
            }
        }
    }

    /// Waits until each site has all writes of the other one.
    fn sync(&self) {
        for (from, to) in [(0, 1), (1, 0)] {
            let token = self.sites[from]
                .client()
                .call("QUIPU.TOKEN")
                .replace('"', "");
            self.sites[to]
                .client()
                .until(&format!("QUIPU.READ-AFTER {token} 1000"), |reply| {
                    reply == "+OK"
                });
        }
    }
}

#[test]
#[ignore = "slow: waits in real time"]
fn the_doctor_finds_races_and_its_suggested_command_prevents_them() {
    let mut cluster = ProxiedPair::start();
    let mut operator = cluster.sites[0].client();
    operator.expect(&[("QUIPU.CONSISTENCY 'a\"b:' local", "+OK")]);
    cluster.sync();

    let batch = [
        "MULTI",
        "ZADD batch-7f9c2ba4.parts 1 $",
        "ZCOUNT batch-7f9c2ba4.parts -inf +inf",
        "EXEC",
    ];
    cluster.race(
        &[
            &batch[..],
            &["ZADD tick:report:done 1 noon", "INCR 'a\"b:7'"],
        ]
        .concat(),
    );

    let [paris, tokyo] = &cluster.sites;
    let (code, findings) = doctor(tokyo, "");
    assert_eq!(
        races(&findings),
        [
            "warning batch- count",
            "warning tick: add",
            r"note a\b: increment"
        ]
    );
    assert_eq!((code, &findings[1]["races"][0]["count"]), (1, &2.into()));

    assert_eq!(
        paris.metric(r#"quipu_races_total{kind="add",prefix="(other)"}"#),
        1,
        "metrics show only configured prefixes"
    );
    assert_eq!(
        paris.metric(r#"quipu_races_total{kind="increment",prefix="a\\"b:"}"#),
        1
    );
    assert_eq!(paris.info("total_races"), 3);

    let (_, text) = quipu(tokyo, "doctor");
    assert!(
        text.contains(r#"key "tick:report:done", member "noon""#),
        "{text}"
    );

    let command = findings[1]["command"].as_str().unwrap();
    let (fix, _) = command
        .strip_prefix("quipu ")
        .unwrap()
        .split_once(" --server ")
        .unwrap();
    assert_eq!(quipu(tokyo, fix).0, 0, "{command}");

    cluster.sync();
    let (code, findings) = doctor(tokyo, "--ignore batch- --reset");
    assert_eq!(
        (code, &races(&findings)[1][..]),
        (0, "note tick: add"),
        "{findings:?}"
    );

    // The home orders these commands, although the writes of the sites cross on the link.
    cluster
        .proxies
        .iter()
        .for_each(|proxy| proxy.shape(40, None));
    cluster.run_at_both_sites(&[
        "INCR $",
        "ZADD tick:report:done 2 night",
        "INCR tick:count",
        "RPUSH tick:list $",
        "INCR $",
    ]);

    cluster.sync();
    cluster
        .sites
        .iter()
        .for_each(|site| site.client().expect(&[("QUIPU.RACES", "*[]")]));

    // The WAL contains the frames that raced. Replaying them must not count the races again.
    cluster.sites[1].kill();
    cluster.sites[1].restart();
    let error = "-ERR syntax error: the only option of QUIPU.RACES is RESET";
    cluster.sites[1]
        .client()
        .expect(&[("QUIPU.RACES", "*[]"), ("QUIPU.RACES x", error)]);
}

#[test]
#[ignore = "slow: waits in real time"]
fn the_doctor_does_not_reset_a_server_that_it_does_not_report() {
    let stranger = ProxiedPair::start();
    stranger.race(&["ZADD tick:report:done 1 noon"]);

    // New connections to the address of tokyo reach a site of the other cluster.
    let cluster = ProxiedPair::start();
    cluster.race(&[]);
    cluster.proxies[1].set_target(stranger.sites[0].port);

    let (_, report) = quipu(&cluster.sites[0], "doctor --json --reset");
    assert!(report.contains("is the address of paris"), "{report}");
    let kept = stranger.sites[0].client().call("QUIPU.RACES");
    assert!(kept.contains("tick:report:done"), "{kept}");
}

#[test]
fn a_plain_write_concurrent_with_a_watch_at_the_home_is_a_race() {
    let cluster = ProxiedPair::start();
    let [mut paris, mut tokyo] = cluster.sites.each_ref().map(Site::client);
    paris.expect(&[("SET k 1", "+OK")]);
    cluster.sync();

    cluster.proxies.iter().for_each(Proxy::cut);
    tokyo.expect(&[("INCR k", ":2")]);
    paris.expect(&[
        ("WATCH k", "+OK"),
        ("MULTI", "+OK"),
        ("SET k 20", "+QUEUED"),
        ("EXEC", "*[+OK]"),
    ]);
    cluster.proxies.iter().for_each(Proxy::heal);
    cluster.sync();

    assert!(tokyo.call("QUIPU.RACES").contains("\"watch\""));
}

#[test]
fn the_doctor_reports_a_lost_home_and_unsafe_settings() {
    let mut paris = Site::start("paris", "");
    let tokyo = Site::join("tokyo", &paris);
    tokyo.until_member();
    wait_for("a healthy cluster that lacks a third voter", || {
        let (code, findings) = doctor(&paris, "");
        (code == 0 && findings.len() == 1 && findings[0]["check"] == "failover").then_some(())
    });

    tokyo
        .client()
        .call("CONFIG SET maxmemory 1gb maxmemory-policy allkeys-lru");
    tokyo.client().call("LPOP jobs");
    paris.kill();

    let checks = || {
        doctor(&tokyo, "")
            .1
            .into_iter()
            .map(|finding| finding["check"].clone())
            .collect::<Vec<_>>()
    };
    wait_for("the findings", || {
        checks()
            .starts_with(&["home", "link", "eviction", "unchecked"].map(Value::from))
            .then_some(())
    });

    let (code, text) = quipu(&paris, "doctor");
    assert!(code == 254 && text.contains("no answer from"), "{text}");
}

#[test]
fn the_doctor_has_nothing_to_say_about_one_site_without_settings() {
    let site = Site::start("paris", "");
    site.client().expect(&[("INCR n", ":1")]);
    assert_eq!(doctor(&site, ""), (0, Vec::new()));
    assert_eq!(site.metric("quipu_election_awaits_voters"), 0);
}

#[test]
fn the_user_of_the_manual_can_check_everything_and_change_nothing() {
    let manual =
        fs::read_to_string(quipu_testkit::root().join("docs/server/monitoring.md")).unwrap();
    let rules = manual
        .split('`')
        .find(|part| part.starts_with("+info"))
        .unwrap();
    let site = Site::start("paris", "");
    let mut client = site.client();
    client.expect(&[(&format!("ACL SETUSER monitor on >pass {rules}"), "+OK")]);

    let (code, findings) = doctor(&site, "--user monitor --requirepass pass");
    assert_eq!(code, 0, "{findings:?}");

    client.expect(&[("AUTH monitor pass", "+OK")]);
    for line in [
        "QUIPU.CONSISTENCY * LOCAL",
        "QUIPU.RACES RESET",
        "QUIPU.RECLAIM",
    ] {
        assert!(client.call(line).starts_with("-NOPERM"), "{line}");
    }
}

#[test]
fn the_doctor_logs_in_and_reports_checks_that_it_has_no_permission_for() {
    let site = Site::start("paris", "--remember-ids 0");
    site.client()
        .expect(&[("ACL SETUSER guest on >pass +info +quipu.members", "+OK")]);

    let (code, findings) = doctor(&site, "--user guest --requirepass pass");
    assert_eq!(
        (code, &findings[0]["check"], &findings[1]["check"]),
        (1, &"drift".into(), &"unchecked".into())
    );
    assert!(
        findings[1]["details"][0]
            .as_str()
            .unwrap()
            .contains("QUIPU.RACES fails with NOPERM")
    );
}

#[test]
#[ignore = "needs openssl"]
fn a_suggested_command_has_the_login_and_the_tls_flags_but_no_password() {
    let dir = temp_dir();
    production::install(dir.path());
    let port = free_port();
    let start = |name: &str, port: u16, options: &str| {
        let line = format!("--config quipu.conf --site {name} --data {name} --tls-port {port}");
        spawn_server(
            &dir,
            format!("{line} --announce 127.0.0.1:{port} {options}").trim_end(),
        )
    };
    let peer = format!("--peer 127.0.0.1:{port}");
    let _sites = [
        start("paris", port, "--failover no"),
        start("tokyo", free_port(), &peer),
        start("oslo", free_port(), &peer),
    ];

    let run = |line: &str| {
        let mut command = quipu_command(line);
        command.env("QUIPU_REQUIREPASS", "admin-password");
        command.current_dir(&dir).run()
    };
    let fix = |server| format!("home --auto --server {server}:{port} --user admin --cacert ca.crt");
    for (login, server) in [
        (
            "127.0.0.1:PORT --user admin --requirepass admin-password",
            "127.0.0.1",
        ),
        // This user may not run the fix.
        (
            "127.0.0.1:PORT --user doctor --requirepass doctor-password",
            "127.0.0.1",
        ),
        (
            "rediss://admin:admin-password@127.0.0.1:PORT",
            "rediss://127.0.0.1",
        ),
    ] {
        let login = login.replace("PORT", &port.to_string());
        let suggestion = format!("quipu {}\n", fix(server));
        let report = wait_for(&suggestion, || {
            let report = printed(&run(&format!("doctor --cacert ca.crt --server {login}")));
            report.contains(&suggestion).then_some(report)
        });
        assert!(
            report.contains("set QUIPU_REQUIREPASS") && !report.contains("admin-password"),
            "{report}"
        );
    }

    let output = wait_for("the fix", || {
        Some(run(&fix("127.0.0.1"))).filter(|output| output.status.success())
    });
    assert!(!printed(&output).contains("process list"));
}
