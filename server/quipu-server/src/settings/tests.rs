//! Tests of the table as a whole, and of the precedence of the sources.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::table::{all, find};
use super::{LoadError, Loaded, Sources, directives, load, running};
use crate::client::commands::catalog;
use crate::config::Config;
use crate::config::network::TlsRule;
use crate::lifecycle::start;
use crate::logging::Logger;
use crate::net::tls::Certificates;
use crate::server::{Server, Startup};
use crate::shard::Global;

/// Loads flags, variables and a file. Each is a list such as `port 1; site a`.
fn loaded(flags: &str, variables: &str, file: &str) -> Result<Loaded, LoadError> {
    let pairs = |list: &str| -> Vec<(String, String)> {
        let entries = list.split_terminator("; ");
        let pairs = entries.map(|entry| entry.split_once(' ').unwrap_or((entry, "")));
        pairs
            .map(|(name, value)| (name.into(), value.into()))
            .collect()
    };
    let variables = pairs(variables);

    let dir = quipu_testkit::temp_dir();
    let path = dir.path().join("quipu.conf");
    fs::write(&path, file.replace("; ", "\n")).unwrap();
    load(&Sources {
        flags: pairs(flags),
        variable: &|wanted| Some(variables.iter().find(|(name, _)| name == wanted)?.1.clone()),
        file: Some(path),
    })
}

fn config(flags: &str, variables: &str, file: &str) -> Config {
    loaded(flags, variables, file).unwrap().config
}

fn error(flags: &str, variables: &str, file: &str) -> String {
    loaded(flags, variables, file).err().unwrap().to_string()
}

/// Runs a test with a server that has this configuration and a new data directory, and does not listen.
fn with_server(name: &str, mut config: Config, test: impl FnOnce(&mut Server)) {
    let data = std::env::temp_dir().join(format!("quipu-{name}-{}", std::process::id()));
    config.data.clone_from(&data);

    let logger = Logger::new(Rc::new(|_, _| {}), config.level);
    let opened = start::open_all(
        &config,
        config.port,
        &[0],
        &logger,
        &mut Vec::new(),
        &|_| {},
    );
    let (shards, _) = opened.unwrap().unwrap();
    let certificates = Certificates::load(&config.tls).unwrap();
    let startup = Startup {
        port: config.port,
        memory: 0,
    };
    let deferred = std::mem::take(&mut config.more);
    let (sender, _) = tokio::sync::mpsc::channel(1);
    let global = Global::new(config, logger);
    let mut server = Server::new(global, shards, catalog(), certificates, startup, sender);
    running::write_all(&mut server, &deferred).unwrap();

    test(&mut server);
    drop(server);
    // The threads of the disk can still be writing the manifest.
    assert!((0..100).any(|_| fs::remove_dir_all(&data).is_ok()));
}

#[test]
fn every_entry_is_complete_and_no_name_occurs_twice() {
    let mut names = BTreeSet::new();
    for name in all()
        .flat_map(super::Setting::names)
        .chain(directives::names())
    {
        assert!(names.insert(name), "{name} occurs twice");
    }

    for setting in all() {
        let (name, field) = (setting.name, setting.field);
        assert!(!setting.help.is_empty(), "{name} has no help");
        assert!(
            field.at_start.is_some() || field.set.is_some(),
            "{name} is stored nowhere"
        );
        assert!(
            field.get.is_some() || field.set.is_none(),
            "a failed CONFIG SET cannot restore {name}"
        );
    }
}

/// Sets each setting to the default that the table states. A default in prose, such as `no limit`, is skipped.
#[test]
fn the_stated_defaults_are_those_of_the_fields() {
    with_server("defaults", Config::default(), |server| {
        let mut compared = 0;
        for setting in all().filter(|setting| !setting.arity.is_list() && setting.name != "data") {
            let before = running::read(server, setting.name).unwrap_or_default();
            let Some(stated) = setting.default.filter(|_| !before.is_empty()) else {
                continue;
            };

            // A remark can follow a comma.
            let value = stated.split(',').next().unwrap();
            let result = match setting.field.set {
                Some(set) => set(server, value),
                None => setting.apply(&mut server.global.config, value),
            };
            if result.is_ok() {
                assert_eq!(
                    running::read(server, setting.name).unwrap(),
                    before,
                    "{}",
                    setting.name
                );
                compared += 1;
            }
        }
        assert!(compared >= 35, "only {compared} defaults were compared");
    });
}

#[test]
fn a_flag_overrides_a_variable_then_the_file_then_the_image() {
    let port = |flags, variables, file| config(flags, variables, file).port;
    let variables = "QUIPU_PORT 2; QUIPU_DEFAULT_PORT 4";
    assert_eq!(port("port 9; port 1", variables, "port 3"), 1);
    assert_eq!(port("", variables, "port 3"), 2);
    assert_eq!(port("", "QUIPU_DEFAULT_PORT 4", "port 9; port 3"), 3);
    assert_eq!(port("", "QUIPU_DEFAULT_PORT 4", ""), 4);

    // A flag hides its variable. An empty value leaves the setting to the file.
    assert_eq!(port("port 1", "QUIPU_PORT none", ""), 1);
    assert_eq!(port("port", variables, "port 3"), 3);
    assert_eq!(port("", "QUIPU_PORT", "port 3"), 3);
    assert_eq!(port("port", "", "port 3; port"), 6379);
}

#[test]
fn a_list_comes_from_one_source() {
    let peers = |flags, variables| config(flags, variables, "peer a:1 b:2; peer c:3").peers;
    assert_eq!(peers("", ""), ["a:1", "b:2", "c:3"]);
    assert_eq!(peers("", "QUIPU_PEER d:4,,e:5"), ["d:4", "e:5"]);
    assert_eq!(
        peers("peer f:6; peer g:7", "QUIPU_PEER d:4"),
        ["f:6", "g:7"]
    );
}

#[test]
fn settings_of_the_running_server_come_from_every_source_and_under_every_name() {
    let config = config(
        "lua-time-limit 1; client-output-buffer-limit normal 5 0 0; masterauth",
        "QUIPU_BUSY_REPLY_THRESHOLD 2; QUIPU_HTTP_TIMEOUT 3; QUIPU_APPENDFSYNC no",
        "http-timeout 4; slowlog-max-len 6; client-output-buffer-limit pubsub 7 0 0; primaryauth old; hz 8",
    );
    with_server("sources", config, |server| {
        let limits = "normal 5 0 0 slave 268435456 67108864 60 pubsub 7 0 0";
        for (name, value) in [
            ("busy-reply-threshold", "1"),
            ("lua-time-limit", "1"),
            ("http-timeout", "3"),
            ("fsync", "no"),
            ("slowlog-max-len", "6"),
            ("client-output-buffer-limit", limits),
            ("masterauth", ""),
            ("hz", "8"),
        ] {
            assert_eq!(running::read(server, name).unwrap(), value, "{name}");
        }
    });
}

#[test]
fn config_get_has_all_its_names_and_no_secret_of_the_cluster() {
    let config = config(
        "secret hunter2; token-secret hunter2-hunter2-hunter2-hunter2-",
        "",
        "",
    );
    with_server("secrets", config, |server| {
        let config = &mut server.global.config;
        config.shared_log.get_or_insert_default().address = "nats://hunter2@host".into();

        for name in running::names() {
            let value = running::read(server, name).unwrap();
            assert!(!value.contains("hunter2"), "{name}");
        }
        for name in ["secret", "token-secret", "log", "shared-log", "replicaof"] {
            assert_eq!(running::read(server, name), None);
        }
    });
}

#[test]
fn dir_is_the_base_of_flags_and_variables_only_if_it_is_a_flag() {
    let paths = |flags| {
        let config = config(
            flags,
            "QUIPU_DATA data; QUIPU_PIDFILE pid",
            "dir file; aclfile acl",
        );
        [
            config.data,
            config.service.pid_file.unwrap(),
            config.acl_file.unwrap(),
        ]
    };
    assert_eq!(paths(""), ["data", "pid", "file/acl"].map(PathBuf::from));
    assert_eq!(
        paths("dir flag; data other"),
        ["other", "flag/pid", "flag/acl"].map(PathBuf::from)
    );
    assert_eq!(paths("dir .")[0], Path::new("."));
}

#[test]
fn an_invalid_value_is_reported_with_its_origin_even_if_it_is_overridden() {
    assert!(
        error("port 1", "", "site a; port x")
            .contains("line 2: invalid value 'x' for '--port <PORT>'")
    );
    assert!(error("", "QUIPU_DEFAULT_PORT x", "").starts_with("QUIPU_DEFAULT_PORT: invalid value"));

    let redacted = error("", "QUIPU_SHARED_LOG http://hunter2@host", "");
    assert!(
        redacted.contains("nats://") && !redacted.contains("hunter2"),
        "{redacted}"
    );
}

#[test]
fn a_password_on_a_line_of_its_own_is_not_printed() {
    let error = error("", "", "requirepass; hunter2");
    assert!(
        error.contains("line 2: ") && !error.contains("hunter2"),
        "{error}"
    );
}

#[test]
fn a_limit_of_no_clients_is_accepted_with_a_warning() {
    let warnings = loaded("maxclients 0", "", "").unwrap().warnings;
    assert!(warnings.concat().ends_with("refuses every client"));
}

#[test]
fn a_number_outside_its_range_is_refused_with_the_bound() {
    with_server("bounds", Config::default(), |server| {
        for (value, message) in [
            ("-1", "argument must be at least 0"),
            ("1x", "argument couldn't be parsed into an integer"),
            ("9999999999", "argument is too large"),
        ] {
            let set = find("tcp-keepalive").unwrap().field.set.unwrap();
            assert_eq!(set(server, value).unwrap_err().to_string(), message);
        }
    });
}

#[test]
fn a_password_in_the_file_that_has_no_effect_is_reported() {
    let warnings = |variables, file| loaded("", variables, file).unwrap().warnings.join("\n");

    assert!(warnings("", "requirepass").ends_with("`requirepass` has no value, so none is set"));
    assert!(
        warnings("QUIPU_REQUIREPASS old", "requirepass new")
            .ends_with("line 1: `requirepass` is overridden by QUIPU_REQUIREPASS")
    );

    assert_eq!(warnings("", "requirepass \"\""), "");
    assert_eq!(warnings("QUIPU_REQUIREPASS old", "requirepass"), "");
    assert_eq!(warnings("QUIPU_REQUIREPASS same", "requirepass same"), "");
}

#[test]
fn settings_that_need_or_exclude_each_other_are_checked() {
    for (flags, message) in [
        (
            "log-credentials f",
            "--log-credentials requires a shared log",
        ),
        ("read-only yes", "--read-only requires a shared log"),
        (
            "shared-log-domain d",
            "--shared-log-domain requires a shared log",
        ),
        (
            "shared-log-max-bytes 1gb",
            "--shared-log-max-bytes requires a shared log",
        ),
        ("vote no; witness yes", "omit --vote no or --witness"),
        (
            "peer rediss://a:1; tls-cluster optional",
            "needs --tls-cluster yes",
        ),
    ] {
        assert!(error(flags, "", "").contains(message), "{flags}");
    }

    assert!(config("read-only no", "", "").shared_log.is_none());
    assert!(
        config(
            "read-only yes",
            "",
            "shared-log nats://h; shared-log-credentials f"
        )
        .is_read_replica()
    );
    assert!(config("vote yes; witness yes", "", "").is_witness());
    assert_eq!(
        config("peer rediss://a:1", "", "").tls.cluster,
        TlsRule::Yes
    );
}

#[test]
fn a_small_amount_of_disk_space_without_a_unit_gets_a_warning() {
    let warnings = |file| loaded("", "", file).unwrap().warnings.len();
    assert_eq!(warnings("wal-retention 100; disk-reserve 500"), 2);
    assert_eq!(warnings("wal-retention 100mb; disk-reserve 0"), 0);
}

#[test]
fn modes_without_a_comma_between_them_get_a_warning() {
    let warnings = |modes: &str| {
        let flag = format!("consistency {modes}");
        loaded(&flag, "", "port 1").unwrap().warnings.concat()
    };
    assert!(warnings("strong cart:=local").contains("`strong` has no effect"));
    assert!(warnings("a:=strong b:=local").contains("`a:=strong` has no effect"));

    assert_eq!(warnings("strong, cart:=local"), "");
    assert_eq!(warnings("my cart:=local"), "");
}

#[test]
fn merge_is_short_for_the_mode_decisions() {
    let config = loaded("", "", "merge likes: cart:*; consistency ids:=strong")
        .unwrap()
        .config;
    let modes = config.chosen_modes();
    let modes: Vec<_> = modes
        .map(|(prefix, mode)| format!("{}={mode}", prefix.escape_ascii()))
        .collect();
    assert_eq!(
        modes,
        ["ids:=strong", "likes:=decisions", "cart:=decisions"]
    );

    for flag in ["merge likes: cart:", "merge likes:=local", "merge strong"] {
        let error = loaded(flag, "", "port 1").err().unwrap().to_string();
        assert!(error.contains("only prefixes"), "{flag}: {error}");
    }
    let both = loaded("merge a:", "", "consistency a:=local").unwrap();
    assert!(both.config.check().is_err());
}

#[test]
fn a_secret_in_a_flag_gets_a_warning_that_names_the_file_option() {
    for (line, option) in [
        ("secret hunter2", "--secret-file"),
        ("requirepass hunter2", "--aclfile"),
        ("user ann on >hunter2", "--aclfile"),
        ("masterauth hunter2", "--config"),
        ("token-secret hunter2-hunter2-hunter2-hunter2-", "--config"),
        ("log nats://ann:hunter2@host", "--shared-log-credentials"),
    ] {
        let warning = loaded(line, "", "port 1").unwrap().warnings.concat();
        assert!(
            warning.contains(option) && !warning.contains("hunter2"),
            "{line}"
        );
        assert_eq!(loaded("", "", line).unwrap().warnings.concat(), "");
    }
}
