//! Users and their permissions, at all sites.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};

use quipu_testkit::{Site, temp_dir};

const KEY_DENIED: &str =
    "-NOPERM this user has no permissions to access one of the keys used as arguments";

#[test]
fn other_users_of_the_machine_cannot_read_a_new_data_directory() {
    let site = Site::start("paris", "");
    let data = site.dir.path().join("data");
    let mode = |name: &str| fs::metadata(data.join(name)).unwrap().permissions().mode();

    assert_eq!(mode(".") & 0o077, 0);
    let wal = site.files().find(|name| name.starts_with("log")).unwrap();
    assert_eq!(mode(&wal) & 0o007, 0);

    site.client().expect(&[("SAVE", "+OK")]);
    assert_eq!(mode("dump.rdb"), mode(&wal));
}

#[test]
fn all_sites_have_the_same_users() {
    let paris = Site::start("paris", "");
    let mut tokyo = Site::join("tokyo", &paris);
    let mut admin = paris.client();
    let mut client = tokyo.client();
    admin.expect(&[("ACL SETUSER ana on >pw ~a:* &a +@all -flushall", "+OK")]);
    client.until("AUTH ana pw", |reply| reply == "+OK");
    client.expect(&[
        ("SET a:1 v", "+OK"),
        ("SET b:1 v", KEY_DENIED),
        (
            "FLUSHALL",
            "-NOPERM this user has no permissions to run the 'flushall' command",
        ),
        (
            "PUBLISH b hello",
            "-NOPERM this user has no permissions to access one of the channels used as arguments",
        ),
        ("ACL WHOAMI", "\"ana\""),
    ]);

    // These run at the home, which is paris.
    client.expect(&[
        ("SETNX a:2 v", ":1"),
        ("SETNX b:2 v", KEY_DENIED),
        (
            "EVAL \"return redis.call('SET', KEYS[1], 'v')\" 1 a:3",
            "+OK",
        ),
        ("EVAL \"return redis.pcall('PUBLISH', 'a', 'v')\" 0", ":0"),
    ]);

    for call in ["'SET', 'b:3', 'v'", "'FLUSHALL'", "'PUBLISH', 'b', 'v'"] {
        let reply = client.call(&format!("EVAL \"return redis.call({call})\" 0"));
        assert!(
            reply.contains("The user executing the script can't "),
            "{reply}"
        );
    }

    admin.expect(&[("FLUSHALL", "+OK"), ("EXISTS a:3 b:3", ":0")]);

    tokyo.kill();
    tokyo.restart();
    let mut client = tokyo.client();
    client.expect(&[(
        "AUTH ana wrong",
        "-WRONGPASS invalid username-password pair or user is disabled.",
    )]);
    client.until("AUTH ana pw", |reply| reply == "+OK");

    admin.expect(&[("ACL DELUSER ana ana", ":1")]);
    assert!(
        client.read_until_closed().is_empty(),
        "the client is disconnected"
    );
}

#[test]
fn users_come_from_a_file() {
    let dir = temp_dir();
    let file = dir.path().join("users.acl");
    fs::write(&file, "user default off\nuser ana on >pw ~* &* +@all\n").unwrap();
    let mut site = Site::start("paris", &format!("--aclfile {}", file.display()));
    let mut client = site.client();
    client.expect(&[
        ("GET k", "-NOAUTH Authentication required."),
        ("AUTH ana pw", "+OK"),
        ("ACL SETUSER bob on nopass +get ~*", "+OK"),
        ("ACL USERS", "*[\"ana\" \"bob\" \"default\"]"),
    ]);

    // A start does not apply the file again.
    assert_eq!(site.stop(), Some(0));
    site.restart();
    let mut client = site.client();
    client.expect(&[
        ("AUTH bob x", "+OK"),
        ("GET k", "$-1"),
        ("AUTH ana pw", "+OK"),
        ("ACL SAVE", "+OK"),
    ]);

    let text = fs::read_to_string(&file).unwrap();
    assert!(
        text.contains("user bob on nopass ~* resetchannels -@all +get\n"),
        "{text}"
    );

    fs::write(&file, "user ana on >pw ~* &* +@all\n").unwrap();
    client.expect(&[("ACL LOAD", "+OK"), ("ACL USERS", "*[\"ana\" \"default\"]")]);
}

#[test]
fn acl_save_keeps_the_permissions_of_the_file() {
    let dir = temp_dir();
    let file = dir.path().join("users.acl");
    fs::write(&file, "").unwrap();
    let site = Site::start_in(dir, "paris", "--aclfile users.acl");

    for mode in [0o600, 0o640] {
        fs::set_permissions(&file, fs::Permissions::from_mode(mode)).unwrap();
        site.client().expect(&[("ACL SAVE", "+OK")]);
        let saved = fs::metadata(&file).unwrap().permissions();
        assert_eq!(saved.mode() & 0o777, mode);
    }
}

#[test]
fn acl_save_writes_to_the_target_of_a_symbolic_link() {
    let dir = temp_dir();
    let [link, target] = ["users.acl", "target.acl"].map(|name| dir.path().join(name));
    fs::write(&target, "").unwrap();
    symlink("target.acl", &link).unwrap();
    let site = Site::start_in(dir, "paris", "--aclfile users.acl");

    site.client()
        .expect(&[("ACL SETUSER ana on", "+OK"), ("ACL SAVE", "+OK")]);
    assert!(link.is_symlink());
    assert!(fs::read_to_string(target).unwrap().contains("user ana on"));
}

#[test]
fn the_home_checks_the_script_of_a_user_who_was_just_created() {
    let paris = Site::start("paris", "");
    let tokyo = Site::join("tokyo", &paris);
    let mut client = tokyo.client();
    client.until("SETNX ready 1", |reply| reply.starts_with(':'));
    client.expect(&[
        ("ACL SETUSER ana on nopass ~* -@all +eval +get", "+OK"),
        ("AUTH ana x", "+OK"),
    ]);

    let reply = client.call("EVAL \"return redis.call('SET', 'b', 1)\" 1 b");
    assert!(
        reply.contains("The user executing the script can't run this command"),
        "{reply}"
    );
    client.expect(&[("EVAL \"return redis.call('GET', 'b')\" 1 b", "$-1")]);
}

#[test]
fn denials_are_numbered_and_counted() {
    let site = Site::start("paris", "");
    let mut admin = site.client();
    let mut client = site.client();
    admin.expect(&[("ACL SETUSER ana on nopass ~* +@all", "+OK")]);
    assert!(
        client
            .call("HELLO 2 AUTH ana x nonsense")
            .starts_with("-ERR Syntax")
    );

    client.expect(&[("ACL WHOAMI", "\"default\""), ("AUTH ana x", "+OK")]);
    client.send(b"BLPOP jobs 0\r\n");
    admin.until("INFO clients", |info| info.contains("blocked_clients:1"));
    admin.expect(&[("ACL SETUSER ana resetkeys", "+OK"), ("RPUSH jobs a", ":1")]);
    assert_eq!(client.reply(), KEY_DENIED);

    client.expect(&[
        ("GET a", KEY_DENIED),
        ("GET b", KEY_DENIED),
        ("GET a", KEY_DENIED),
    ]);
    let latest = admin.call("ACL LOG 1");
    assert!(
        latest.contains("\"count\" :2") && latest.contains("\"entry-id\" :0"),
        "{latest}"
    );
    assert_eq!(
        ["acl_access_denied_key", "acl_access_denied_cmd"].map(|name| site.info(name)),
        [3, 0]
    );
}
