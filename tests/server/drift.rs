//! Settings that differ from the truth show in `quipu doctor`, in a metric and in the log, each with its cure.

use std::fs;
use std::process::Command;

use quipu_testkit::{Run, Site, TempDir, free_ports, temp_dir, wait_for};

use crate::readiness::until_probe;
use crate::run_quipu_at;
use crate::tls::create_certificates;

fn metric(site: &Site, check: &str) -> u64 {
    site.metric(&format!("quipu_config_drift{{check=\"{check}\"}}"))
}

/// Waits until the metric, the doctor and the log show a difference. Returns the doctor's report, on one line.
fn until_reported(site: &Site, check: &str, problem: &str) -> String {
    site.process.until_logged(problem);
    assert_eq!(metric(site, check), 1);

    let (code, report) = run_quipu_at(site, "doctor");
    let report = report.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(code == Some(1) && report.contains(problem), "{report}");
    report
}

fn until_cured(site: &Site, check: &str) {
    wait_for("the cure", || (metric(site, check) == 0).then_some(()));
}

/// Three sites on fixed ports, which can all be given the same list of peers.
struct Listed {
    first_port: u16,
}

impl Listed {
    fn options(&self, index: u16) -> String {
        let port = self.first_port + index;
        let peers = [0, 1, 2].map(|index| format!("--peer 127.0.0.1:{}", self.first_port + index));
        format!(
            "--merge likes --port {port} --metrics 127.0.0.1:{} {}",
            port + 3,
            peers.join(" ")
        )
    }

    /// Starts a site that has created a cluster of its own at another address, and has got the list afterwards.
    fn start_stray(&self, name: &str, index: u16) -> Site {
        let mut site = Site::start(name, "--merge likes");
        site.stop();
        site.options = self.options(index);
        site.restart();
        site
    }

    fn until_ready(&self, index: u16, status: &str) {
        until_probe(self.first_port + index + 3, "/ready", status);
    }
}

#[test]
#[ignore = "slow: waits in real time"]
fn sites_of_different_clusters_grant_no_lock() {
    let first_port = free_ports(6);
    let listed = Listed { first_port };
    let sites = [("paris", 0), ("tokyo", 1), ("oslo", 2)];
    let mut sites = sites.map(|(name, index)| listed.start_stray(name, index));

    for (index, site) in (0..).zip(&sites) {
        site.process.until_logged("to another cluster");
        listed.until_ready(index, " 503 ");
        let reply = site.client().call("SET lock me NX");
        assert!(
            reply.starts_with("-LOADING this site decides nothing"),
            "{reply}"
        );
        site.client().expect(&[("INCR likes", ":1")]);
    }
    until_reported(&sites[0], "peers", "belong to another cluster");

    // A partition does not lift the refusal. The cure does.
    for site in &mut sites[1..] {
        site.stop();
    }
    assert!(
        sites[0]
            .client()
            .call("SET lock me NX")
            .starts_with("-LOADING")
    );
    for site in &mut sites[1..] {
        fs::remove_dir_all(site.dir.path().join("data")).unwrap();
        site.restart();
    }
    until_cured(&sites[0], "peers");
    listed.until_ready(0, " 200 ");
    sites[0]
        .client()
        .until("SET lock me NX", |reply| reply == "+OK");
}

#[test]
#[ignore = "slow: waits in real time"]
fn one_stray_server_stops_only_itself() {
    let first_port = free_ports(6);
    let listed = Listed { first_port };
    let paris = listed.start_stray("paris", 0);
    let tokyo = Site::start("tokyo", &listed.options(1));
    tokyo.until_member();
    let oslo = listed.start_stray("oslo", 2);

    let problem = format!(
        "the peer 127.0.0.1:{} belongs to another cluster",
        oslo.port
    );
    let report = until_reported(&paris, "peers", &problem);
    assert!(report.contains("This cluster keeps serving"), "{report}");
    for (index, status) in [(0, " 200 "), (1, " 200 "), (2, " 503 ")] {
        listed.until_ready(index, status);
    }
    tokyo.client().expect(&[("SET lock me NX", "+OK")]);
    assert!(oslo.client().call("SET lock me NX").starts_with("-LOADING"));
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_prefix_that_is_deleted_from_the_setting_is_reported_with_its_cure() {
    let mut site = Site::start("paris", "--consistency strong,cart:=local");
    assert_eq!(metric(&site, "modes"), 0);
    site.stop();
    site.options = "--consistency strong".to_owned();
    site.restart();

    let report = until_reported(&site, "modes", "the keys cart:* have the mode local");
    let cure = "home --prefix cart: --mode strong";
    assert!(report.contains(cure), "{report}");
    assert_eq!(run_quipu_at(&site, cure).0, Some(0));
    until_cured(&site, "modes");
    site.process.until_logged("all settings are in effect");
}

#[test]
#[ignore = "slow: waits in real time"]
fn users_are_compared_with_the_present_file() {
    let dir = temp_dir();
    let file = dir.path().join("users.acl");
    let write = |password| fs::write(&file, format!("user app on >{password} ~* +@all\n")).unwrap();
    write("first-password");
    let site = Site::start_in(dir, "paris", "--aclfile users.acl");
    assert_eq!(metric(&site, "users"), 0);

    write("second-password");
    let report = until_reported(&site, "users", "differ from `users.acl`: app");
    assert!(!report.contains("-password"), "{report}");
    site.client().expect(&[("ACL LOAD", "+OK")]);
    assert_eq!(metric(&site, "users"), 0);

    site.client().expect(&[("ACL SETUSER guest on", "+OK")]);
    // The server may be unable to write the file.
    let report = until_reported(&site, "users", "differ from `users.acl`: guest");
    assert!(report.contains("ACL LIST") && !report.contains("ACL SAVE"));
    let lines = site.client().request("ACL LIST").flatten().unwrap();
    fs::write(&file, lines.join(&b'\n')).unwrap();
    assert_eq!(metric(&site, "users"), 0);

    fs::write(&file, "app on").unwrap();
    until_reported(&site, "users", "the ACL file is unreadable or invalid");
}

/// Starts a site with a configuration file. Returns it with a function that replaces the file.
fn start_with_file(name: &str, text: &str, flags: &str) -> (Site, impl Fn(&str) + use<>) {
    let dir = temp_dir();
    let file = dir.path().join("quipu.conf");
    let write = move |text: &str| {
        let new = file.with_extension("new");
        fs::write(&new, text).unwrap();
        fs::rename(&new, &file).unwrap();
    };
    write(text);
    let options = format!("--config quipu.conf {flags}");
    (Site::start_in(dir, name, &options), write)
}

/// Waits until exactly these settings are reported. Returns the report.
fn until_differing(site: &Site, names: &[&str]) -> String {
    site.client().until("INFO safety", |info| {
        let is_named = |name: &&str| info.contains(&format!("_problem:`{name}`"));
        info.matches(":settings").count() == names.len() && names.iter().all(is_named)
    })
}

#[test]
#[ignore = "slow: waits in real time"]
fn each_setting_of_the_present_file_is_compared_with_its_value_in_effect() {
    let first = "maxmemory 2gb\nconsistency strong cart:=local\ntimeout 0\nmaxclients 50\n";
    let (mut site, write) = start_with_file("paris", first, "--maxclients 60");

    // Another spelling, a default and an overridden line change nothing.
    write(
        "maxmemory 2048\nconsistency strong,cart:=local\nmaxclients 70\nslowlog-max-len 128\nfsync everysec\n",
    );
    until_differing(&site, &["fsync"]);

    let second = "maxmemory 1gb\nconsistency strong\nsecret hunter2\nrename-command keys \"\"\n";
    write(second);
    let names = ["consistency", "maxmemory", "rename-command", "secret"];
    assert!(!until_differing(&site, &names).contains("hunter2"));
    let problem = "`consistency` is `strong` in the configuration file, but `strong cart:=local`";
    until_reported(&site, "settings", problem);

    site.client().expect(&[
        ("CONFIG SET maxmemory 1024mb lua-time-limit 9", "+OK"),
        ("CONFIG SET notify-keyspace-events KEA", "+OK"),
    ]);
    write(&format!("{second}notify-keyspace-events KEA\n"));
    let names = [names[0], names[2], names[3], "busy-reply-threshold"];
    until_differing(&site, &names);

    site.stop();
    site.restart();
    site.client().expect(&[
        ("CONFIG SET timeout 5 maxmemory 3gb", "+OK"),
        ("CONFIG SET maxmemory 1gb", "+OK"),
    ]);
    until_differing(&site, &["timeout"]);
    site.client().expect(&[("CONFIG REWRITE", "+OK")]);
    until_differing(&site, &[]);

    for (text, cause) in [
        ("hunter2\n", "line 1 is invalid"),
        ("fsync hunter2\n", "the value of `fsync` is invalid"),
    ] {
        write(text);
        let info = site.client().until("INFO safety", |it| it.contains(cause));
        assert!(!info.contains("hunter2"), "{info}");
    }
}

#[test]
#[ignore = "slow: waits in real time"]
fn a_new_peer_is_in_effect_once_it_is_a_member_and_a_removed_one_is_not() {
    let [own, other] = [free_ports(1), free_ports(1)];
    let (paris, write) = start_with_file("paris", "timeout 0\n", &format!("--port {own}"));
    write(&format!("peer 127.0.0.1:{own} 127.0.0.1:{other}\n"));
    until_differing(&paris, &["peer"]);

    let peer = format!("peer 127.0.0.1:{own}\n");
    let (tokyo, write) = start_with_file("tokyo", &peer, &format!("--port {other}"));
    until_differing(&paris, &[]);
    write("timeout 0\n");
    until_differing(&tokyo, &["peer"]);
}

#[test]
#[ignore = "slow: waits in real time"]
fn user_lines_are_compared_as_they_are_now() {
    let (site, write) = start_with_file("paris", "user app on >pw\n", "");
    write("user app on >pw\nuser guest on\n");
    until_reported(&site, "users", "differ from the `user` lines: guest");
    site.client().expect(&[("ACL SETUSER guest on", "+OK")]);
    assert_eq!(metric(&site, "users"), 0);
}

#[test]
#[ignore = "slow: waits in real time"]
fn an_empty_file_of_secrets_is_reported() {
    let dir = temp_dir();
    let file = dir.path().join("secrets");
    fs::write(&file, "sesame").unwrap();
    let site = Site::start_in(dir, "paris", "--secret-file secrets");

    fs::write(&file, "").unwrap();
    until_reported(&site, "settings", "the changed secrets are not loaded");
    fs::write(&file, "sesame").unwrap();
    until_cured(&site, "settings");
}

#[test]
fn forgetting_ids_at_once_is_reported() {
    let site = Site::start("paris", "--remember-ids 0");
    until_reported(&site, "ids", "`remember-ids` is 0");
    site.client()
        .expect(&[("CONFIG SET remember-ids 60", "+OK")]);
    assert_eq!(metric(&site, "ids"), 0);
}

/// Runs `openssl req` in `dir`, for a certificate of a key that exists.
fn issue(dir: &TempDir, options: &str) {
    let line = format!("req -x509 {options}");
    let output = Command::new("openssl")
        .args(line.split(' '))
        .current_dir(dir)
        .run();
    assert!(output.status.success(), "{line}");
}

#[test]
#[ignore = "needs openssl"]
fn the_loaded_certificates_are_reported_until_they_are_renewed() {
    const SITE: &str =
        "-key site.key -subj /CN=site -CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE";

    let dir = temp_dir();
    create_certificates(dir.path(), &["site"]);
    issue(&dir, "-key ca.key -subj /CN=ca -days 2 -out ca.crt");
    issue(&dir, &format!("{SITE} -days 20 -out site.crt"));
    let options = "--tls-cert-file site.crt --tls-key-file site.key --tls-ca-cert-file ca.crt --tls-cluster yes";
    let site = Site::start_in(dir, "paris", options);
    let path = |name: &str| site.dir.path().join(name);
    let end = || site.metric("quipu_certificate_expiry_timestamp_seconds{certificate=\"server\"}");

    until_reported(
        &site,
        "certificate",
        "CA certificate `ca.crt` expires within",
    );
    until_reported(
        &site,
        "certificate",
        "certificate `site.crt` expires within",
    );
    let first_end = end();

    // The files keep their times while the key is away, as they do when only its permissions are wrong.
    fs::rename(path("site.key"), path("away.key")).unwrap();
    issue(&site.dir, "-key ca.key -subj /CN=ca -days 365 -out ca.crt");
    let renewed = SITE.replace("site.key", "away.key");
    issue(&site.dir, &format!("{renewed} -days 90 -out site.crt"));
    until_reported(
        &site,
        "certificate",
        "the changed certificates are not loaded",
    );
    assert_eq!(end(), first_end);

    fs::rename(path("away.key"), path("site.key")).unwrap();
    until_cured(&site, "certificate");
    assert!(end() > first_end);

    let usage = "-addext extendedKeyUsage=serverAuth";
    issue(&site.dir, &format!("{SITE} {usage} -days 90 -out site.crt"));
    until_reported(&site, "certificate", "`site.crt` lacks clientAuth");
}
