//! Users and passwords in configuration files and ACL files: a start applies them only to a cluster without users.

use std::fs;
use std::path::PathBuf;

use quipu_testkit::{Client, Signal, Site, TempDir, free_port, temp_dir, wait_for};

use crate::nats::Nats;
use crate::{run_quipu, spawn_server};

/// The SHA-256 of `old`.
const OLD_PASSWORD_HASH: &str = "cba06b5736faf67e54b07b561eae94395e774c517a7d910a54369e1263ccfbd4";

/// The flag that each site of a cluster with a login needs.
const SECRET: &str = "--secret sesame";

const NOAUTH: &str = "-NOAUTH Authentication required.";

fn write(dir: &TempDir, name: &str, text: &str) -> PathBuf {
    let path = dir.path().join(name);
    fs::write(&path, text).unwrap();
    path
}

/// Writes `text` to `redis.conf` in `dir`, and starts a site with that file.
fn start_with_config(dir: &TempDir, text: &str) -> Site {
    Site::start(
        "paris",
        &format!("--config {}", write(dir, "redis.conf", text).display()),
    )
}

/// Stops the site cleanly, and starts it again.
fn restart(site: &mut Site) {
    assert_eq!(site.stop(), Some(0));
    site.restart();
}

fn can_log_in(site: &Site, login: &str) -> bool {
    site.client().call(&format!("AUTH {login}")) == "+OK"
}

/// Returns a connection that has authenticated. `login` is the arguments of `AUTH`.
fn login(site: &Site, login: &str) -> Client {
    let mut client = site.client();
    client.expect(&[(&format!("AUTH {login}"), "+OK")]);
    client
}

#[test]
#[ignore = "needs nats-server"]
fn the_bootstrapping_site_on_a_shared_log_has_its_users_from_the_first_command() {
    let dir = temp_dir();
    let nats = Nats::start();
    let file = write(
        &dir,
        "users.acl",
        "user default off\nuser app on >pw ~* &* +@all\n",
    );
    let paris = Site::start(
        "paris",
        &format!("{SECRET} {} --aclfile {}", nats.option(), file.display()),
    );

    paris.client().expect(&[("SET k 1", NOAUTH)]);
    login(&paris, "app pw").until("SET k 1", |reply| reply == "+OK");

    let tokyo = Site::start("tokyo", &format!("{SECRET} {}", nats.option()));
    wait_for("the users", || {
        tokyo
            .client()
            .try_call("AUTH app pw")
            .ok()
            .filter(|reply| reply == "+OK")
    });
}

#[test]
fn a_site_that_has_not_joined_yet_uses_its_own_acl_file() {
    let dir = temp_dir();
    let file = write(
        &dir,
        "users.acl",
        "user default off\nuser app on >pw ~* &* +@all\n",
    );
    let site = Site::start(
        "tokyo",
        &format!(
            "{SECRET} --peer 127.0.0.1:{} --aclfile {}",
            free_port(),
            file.display()
        ),
    );

    site.client().expect(&[("CONFIG GET port", NOAUTH)]);
    assert!(login(&site, "app pw").call("GET k").starts_with("-LOADING"));
}

#[test]
fn a_client_that_connected_before_the_users_arrived_must_log_in() {
    let mut paris = Site::start("paris", &format!("{SECRET} --port {}", free_port()));
    paris.client().expect(&[("ACL SETUSER default >pw", "+OK")]);
    assert_eq!(paris.stop(), Some(0));

    let tokyo = Site::start(
        "tokyo",
        &format!("{SECRET} --peer 127.0.0.1:{}", paris.port),
    );
    let mut early = tokyo.client();
    early.expect(&[("ACL WHOAMI", "\"default\"")]);

    paris.restart();
    assert!(
        early.read_until_closed().is_empty(),
        "the client is disconnected"
    );
    tokyo.client().expect(&[("GET k", NOAUTH)]);
}

#[test]
fn no_start_replaces_the_users() {
    let dir = temp_dir();
    let text = "user default on nopass ~* &* +@all\nuser leaver on >pw ~* +@all\n";
    let [first, second] = ["paris.acl", "tokyo.acl"].map(|name| write(&dir, name, text));
    let paris = Site::start("paris", &format!("--aclfile {}", first.display()));
    let mut tokyo = Site::start(
        "tokyo",
        &format!(
            "--peer 127.0.0.1:{} --aclfile {}",
            paris.port,
            second.display()
        ),
    );
    tokyo.until_member();

    let changes = [
        ("ACL DELUSER leaver", ":1"),
        ("ACL SETUSER shop on >pw", "+OK"),
        ("ACL SAVE", "+OK"),
    ];
    paris
        .client()
        .expect(&[&changes[..], &[("WAIT 1 0", ":1")]].concat());

    for text in [text, "user till on >pw\n"] {
        fs::write(&second, text).unwrap();
        restart(&mut tokyo);
        tokyo.until_member();
        for site in [&paris, &tokyo] {
            site.client()
                .expect(&[("ACL USERS", "*[\"default\" \"shop\"]")]);
        }
    }

    tokyo.client().expect(&[("ACL LOAD", "+OK")]);
    paris
        .client()
        .until("ACL USERS", |users| users == "*[\"default\" \"till\"]");
}

#[test]
#[ignore = "slow: starts many processes"]
fn no_damaged_file_locks_the_cluster_out() {
    const USERS: &str = "user default off\nuser admin on >pw ~* &* +@all\nuser app on >pw +get\n";
    let dirs = [temp_dir(), temp_dir()];
    let [first, second] = dirs.each_ref().map(|dir| write(dir, "users.acl", USERS));
    let paris = Site::start("paris", &format!("{SECRET} --aclfile {}", first.display()));
    let options = format!(
        "{SECRET} --site tokyo --data data --peer 127.0.0.1:{} --aclfile users.acl",
        paris.port
    );
    let port = free_port();
    let start = || spawn_server(&dirs[1], &format!("{options} --port {port}"));
    let join = || {
        let tokyo = start();
        let mut client = tokyo.client(port);
        client.expect(&[("AUTH admin pw", "+OK")]);
        client.until("SETNX joined 1", |reply| reply.starts_with(':'));
        (tokyo, client)
    };

    let damaged = [
        "",
        "\n\n",
        "# users\n",
        "user default off\n",
        "user default off\nuser admin on >p",
        "user default off\nuser admin on >pw ~* &* +@a",
        "user default off\nuser admin off >pw +@all\nuser app off >pw\n",
        "user default off\nuser app on >pw +@all -@dangerous\n",
        "user app on >pw +get\n",
    ];
    let (tokyo, mut client) = join();
    for text in damaged {
        fs::write(&second, text).unwrap();
        let reply = client.call("ACL LOAD");
        assert!(reply.contains("no change to the previously"), "{reply}");
    }
    fs::write(&second, "").unwrap();
    assert!(client.call("INFO safety").contains("cannot be applied"));
    assert_eq!(tokyo.stop(), Some(0));

    let (_tokyo, mut client) = join();
    assert!(can_log_in(&paris, "admin pw") && can_log_in(&paris, "app pw"));

    // An ordinary edit applies, even one that removes a user.
    fs::write(&second, "user default off\nuser admin on >pw ~* &* +@all\n").unwrap();
    client.expect(&[("ACL LOAD", "+OK")]);
    wait_for("the edit", || (!can_log_in(&paris, "app pw")).then_some(()));
}

#[test]
#[ignore = "slow: starts many processes"]
fn a_new_site_locks_no_cluster_out() {
    let dir = temp_dir();
    let start = |name: &str, users: &str, options: &str| {
        let file = write(&dir, name, users);
        Site::start(
            name,
            &format!("{SECRET} --aclfile {} {options}", file.display()),
        )
    };

    let paris = Site::start("paris", SECRET);
    paris.client().expect(&[("SET k 1", "+OK")]);
    let peer = format!("--peer 127.0.0.1:{}", paris.port);
    let tokyo = start("tokyo", "user default off\n", &peer);
    tokyo.process.until_logged("no user who can log in");
    for site in [&paris, &tokyo] {
        site.client().expect(&[("GET k", "\"1\"")]);
    }
}

#[test]
fn a_signal_loads_the_file_if_all_passwords_are_lost() {
    let dir = temp_dir();
    let file = write(
        &dir,
        "users.acl",
        "user default off\nuser a on >lost +@all\n",
    );
    let site = Site::start_in(dir, "paris", "--aclfile users.acl");

    fs::write(file, "user default off\nuser a on >new +@all\n").unwrap();
    site.process.signal(Signal::USR1);
    wait_for("the users", || can_log_in(&site, "a new").then_some(()));
    assert!(!can_log_in(&site, "a lost"));
}

#[test]
fn a_start_brings_back_no_user_after_all_were_deleted() {
    let dir = temp_dir();
    let mut site = start_with_config(&dir, "user leaver on >pw\n");
    site.client().expect(&[("ACL DELUSER leaver", ":1")]);
    restart(&mut site);
    assert!(!can_log_in(&site, "leaver pw"));
}

#[test]
fn a_restored_site_brings_no_deleted_user_back() {
    let dir = temp_dir();
    let users = "user default on nopass ~* &* +@all\nuser leaver on >pw\n";
    let option = format!("--aclfile {}", write(&dir, "users.acl", users).display());
    let paris = Site::start("paris", &option);
    let mut tokyo = Site::start(
        "tokyo",
        &format!("--peer 127.0.0.1:{} {option}", paris.port),
    );
    tokyo.until_member();

    assert_eq!(
        run_quipu(&tokyo.dir, "backup backup --data data").0,
        Some(0)
    );

    write(&dir, "users.acl", &format!("{users}user shop on >pw\n"));
    paris
        .client()
        .expect(&[("ACL LOAD", "+OK"), ("ACL DELUSER leaver", ":1")]);

    assert_eq!(tokyo.stop(), Some(0));
    fs::remove_dir_all(tokyo.dir.path().join("data")).unwrap();
    fs::rename(
        tokyo.dir.path().join("backup"),
        tokyo.dir.path().join("data"),
    )
    .unwrap();
    tokyo.restart();

    tokyo
        .client()
        .until("ACL SETUSER till on", |reply| reply == "+OK");
    for site in [&paris, &tokyo] {
        let users = site
            .client()
            .until("ACL USERS", |users| users.contains("till"));
        assert_eq!(users, "*[\"default\" \"shop\" \"till\"]");
    }
}

#[test]
fn the_last_user_line_can_be_removed() {
    let dir = temp_dir();
    let mut site = start_with_config(&dir, "requirepass admin\nuser visitor on >pw ~* +@all\n");
    assert!(can_log_in(&site, "visitor pw"));

    write(&dir, "redis.conf", "requirepass admin\n");
    login(&site, "admin").expect(&[("ACL LOAD", "+OK")]);
    assert!(!can_log_in(&site, "visitor pw"));

    // A file that defines no users keeps the users that `ACL SETUSER` created.
    login(&site, "admin").expect(&[("ACL SETUSER shop on >pw", "+OK")]);
    restart(&mut site);
    assert!(can_log_in(&site, "shop pw"));
}

#[test]
fn a_rewrite_saves_changed_users_only() {
    let dir = temp_dir();
    let text = "user one on >pw ~* +@all\ntimeout 0\n";
    let mut site = start_with_config(&dir, text);
    let conf = || fs::read_to_string(dir.path().join("redis.conf")).unwrap();
    site.client().expect(&[("CONFIG REWRITE", "+OK")]);
    assert_eq!(conf(), text);

    site.client()
        .expect(&[("ACL SETUSER two on >pw", "+OK"), ("CONFIG REWRITE", "+OK")]);
    site.client()
        .expect(&[("ACL SETUSER unsaved on >pw", "+OK")]);
    restart(&mut site);
    assert!(can_log_in(&site, "unsaved pw"), "a start keeps the users");

    write(&dir, "redis.conf", &(conf() + "user three on >pw\n"));
    site.client().expect(&[("ACL LOAD", "+OK")]);
    site.client()
        .expect(&[("ACL USERS", "*[\"default\" \"one\" \"three\" \"two\"]")]);
    assert!(can_log_in(&site, "one pw") && can_log_in(&site, "two pw"));
}

#[test]
fn a_rewrite_does_not_duplicate_the_users_of_an_included_file() {
    let dir = temp_dir();
    let included = write(&dir, "users.conf", "user one on >pw\n");
    let site = start_with_config(&dir, &format!("include {}\n", included.display()));
    site.client()
        .expect(&[("CONFIG REWRITE", "+OK"), ("ACL SETUSER two on >pw", "+OK")]);
    assert!(
        site.client()
            .call("CONFIG REWRITE")
            .contains("move their lines to the main file")
    );
}

#[test]
fn config_set_replaces_the_password_of_the_default_user_and_a_restart_does_not() {
    let dir = temp_dir();
    let line =
        format!("user default on #{OLD_PASSWORD_HASH} sanitize-payload ~* &* alldbs +@all\n");
    let mut site = start_with_config(&dir, &format!("requirepass old\n{line}"));
    let valid_passwords = |site: &Site| {
        ["old", "new", "newer"]
            .into_iter()
            .filter(|it| can_log_in(site, it))
            .collect::<Vec<_>>()
    };

    let mut client = login(&site, "old");
    assert!(
        client
            .call("CONFIG SET requirepass new timeout x")
            .starts_with("-ERR")
    );
    assert_eq!(valid_passwords(&site), ["old"]);
    client.expect(&[("CONFIG SET requirepass new", "+OK")]);
    assert_eq!(valid_passwords(&site), ["new"]);

    for password in ["old", "newer"] {
        write(
            &dir,
            "redis.conf",
            &format!("requirepass {password}\n{line}"),
        );
        restart(&mut site);
        assert_eq!(valid_passwords(&site), ["new"]);
    }
}

#[test]
fn changing_the_permissions_of_the_default_user_keeps_the_password_of_each_site() {
    let paris = Site::start("paris", &format!("{SECRET} --requirepass one"));
    let tokyo = Site::start(
        "tokyo",
        &format!("{SECRET} --requirepass two --peer 127.0.0.1:{}", paris.port),
    );
    login(&tokyo, "two").until("EXISTS k", |reply| reply.starts_with(':'));
    login(&paris, "one").expect(&[("ACL SETUSER default -keys", "+OK"), ("WAIT 1 0", ":1")]);
    assert!(login(&tokyo, "two").call("KEYS *").starts_with("-NOPERM"));
    assert!(!can_log_in(&tokyo, "one"));
}

#[test]
fn files_without_an_effect_and_replaced_users_are_reported() {
    let other_password =
        format!("requirepass new\nuser default on #{OLD_PASSWORD_HASH} ~* +@all\n");
    for (flag, text, message) in [
        ("--config", "# nothing\n", "`file` has no settings"),
        ("--aclfile", "\n", "the ACL file `file` has no users"),
        (
            "--aclfile",
            "\u{feff}user ana on\r\n",
            "are now those of `file`: 1 defined, 0 removed",
        ),
        ("--config", &other_password, "`requirepass` has no effect"),
    ] {
        let dir = temp_dir();
        write(&dir, "file", text);
        spawn_server(&dir, &format!("--port 0 {flag} file")).until_logged(message);
    }
}
