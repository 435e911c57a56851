//! The configuration files and flags of Redis.

use std::fs;
use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixDatagram, UnixStream};
use std::path::Path;

use quipu_testkit::{
    Client, Process, Run, Signal, Site, TIMEOUT, TempDir, free_port, free_ports, quipu_command,
    temp_dir, tool_command, wait_for,
};

use crate::settings::startup_error;
use crate::{spawn_server, spawn_tool};

fn write(dir: &TempDir, name: &str, text: &str) {
    let path = dir.path().join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

fn expect_settings(client: &mut Client, settings: &[(&str, &str)]) {
    for (name, value) in settings {
        assert_eq!(
            client.call(&format!("CONFIG GET {name}")),
            format!("*[\"{name}\" \"{value}\"]")
        );
    }
}

/// Sends inline commands to a Unix socket, and returns all replies.
fn call_socket(path: &Path, commands: &str) -> String {
    let mut socket = wait_for("the socket", || UnixStream::connect(path).ok());
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    write!(socket, "{commands}\r\nQUIT\r\n").unwrap();
    let mut replies = String::new();
    socket.read_to_string(&mut replies).unwrap();
    replies
}

#[test]
fn settings_from_redis_conf_includes_and_flags_take_effect_or_are_reported() {
    let dir = temp_dir();
    let port = free_port();
    let conf = "bind 127.0.0.2 -::1\nport 1\ndaemonize yes\ndir var\npidfile quipu.pid\nlogfile quipu.log\n\
        appendonly no\nappendfsync Always\nsave 60 1\nsave 10 100\nmaxmemory 1073741824\ntimeout 7\n\
        oom-score-adj-values 0 200 800\nclient-output-buffer-limit pubsub 1mb 1kb 5\ninclude conf.d/*.conf\n";
    write(&dir, "redis.conf", conf);
    write(
        &dir,
        "var/conf.d/1.conf",
        "maxclients 5\nbind localhost\nuser ann on >one ~a:* +get\n",
    );
    write(
        &dir,
        "var/conf.d/2.conf",
        &format!("maxclients 6\nport {port}\nprimaryauth two\n"),
    );
    write(&dir, "var/conf.d/3.conf.off", "nonsense");

    let systemd = UnixDatagram::bind(dir.path().join("notify")).unwrap();
    systemd.set_read_timeout(Some(TIMEOUT)).unwrap();

    let flags = "serve redis.conf --supervised systemd --daemonize no --timeout 8 --save 5 5 --slowlog-log-slower-than -1";
    let env = [
        ("NOTIFY_SOCKET", "notify"),
        ("QUIPU_PORT", "tcp://127.0.0.1:1"),
        ("QUIPU_TLS_PORT", "tcp://127.0.0.1:2"),
    ];
    let server = Process::spawn("serve", quipu_command(flags).envs(env).current_dir(&dir));
    let mut client = server.client(port);

    expect_settings(
        &mut client,
        &[
            ("bind", "127.0.0.1"),
            ("dir", "var"),
            ("appendfsync", "always"),
            ("maxmemory", "1073741824"),
            ("timeout", "8"),
            ("maxclients", "6"),
            ("masterauth", "two"),
            ("slowlog-log-slower-than", "-1"),
        ],
    );
    client.expect(&[
        ("CONFIG SET maxclients 7", "+OK"),
        ("CONFIG REWRITE", "+OK"),
        ("AUTH ann one", "+OK"),
    ]);
    assert!(client.call("GET b").starts_with("-NOPERM"));

    let mut message = [0; 8];
    systemd.recv(&mut message).unwrap();
    assert_eq!(&message, b"READY=1\n");

    let read = |name: &str| fs::read_to_string(dir.path().join(name));
    assert_eq!(read("var/quipu.pid").unwrap(), format!("{}\n", server.id()));
    let log = read("var/quipu.log").unwrap();
    assert!(
        log.contains("no effect on this server: appendonly, save, oom-score-adj-values\n"),
        "{log}"
    );
    assert_eq!(log.matches("no effect").count(), 1);

    assert_eq!(server.stop(), Some(0));
    assert!(read("var/quipu.pid").is_err());
    expect_settings(
        &mut spawn_server(&dir, "redis.conf").client(port),
        &[("maxclients", "7")],
    );
}

#[test]
fn config_rewrite_and_acl_save_leave_other_files_alone() {
    let dir = temp_dir();
    write(&dir, "redis.conf", "timeout 0\n");
    write(&dir, "users.acl", "");
    let drafts = ["redis.new", "redis.conf.new", "users.new", "users.acl.new"];
    for name in drafts {
        write(&dir, name, "draft");
    }

    let site = Site::start_in(dir, "paris", "--config redis.conf --aclfile users.acl");
    site.client().expect(&[
        ("CONFIG SET timeout 100", "+OK"),
        ("CONFIG REWRITE", "+OK"),
        ("ACL SAVE", "+OK"),
    ]);

    for name in drafts {
        let text = fs::read_to_string(site.dir.path().join(name));
        assert_eq!(text.ok().as_deref(), Some("draft"), "{name}");
    }
}

#[test]
#[ignore = "slow: starts many processes"]
fn lines_that_are_unsafe_to_ignore_are_refused_with_their_location_and_a_hint() {
    let dir = temp_dir();
    write(&dir, "old/dump.rdb", "REDIS");
    for (line, hint) in [
        (
            "requirepass #hunter2",
            "line 2: the password can be read in two ways",
        ),
        (
            "rename-command FLUSHALL",
            "line 2: expected `rename-command NAME NEW-NAME`",
        ),
        ("rename-command FLUSHALL get", "that of another command"),
        ("slaveof 127.0.0.1 1", "REPLICAOF"),
        ("cluster-enabled yes", "--ranges"),
        ("min-replicas-to-write 1", "WAIT"),
        ("maxmemroy 1gb", "line 2: there is no setting `maxmemroy`"),
        ("maxmemory lots", "line 2: invalid value 'lots'"),
        ("include redis.conf", "cycle"),
        (
            "include missing.conf",
            "line 2: cannot include `missing.conf`",
        ),
        ("dir old", "quipu import old/dump.rdb"),
        ("data old", "quipu import old/dump.rdb"),
        ("protected-mode no\nbind ::ffff:127.0.0.1", "--requirepass"),
        ("unixsocket redis.conf", "not a socket"),
    ] {
        write(&dir, "redis.conf", &format!("# first\n{line}\n"));
        let error = startup_error(&dir, "redis.conf");
        assert!(
            error.contains(hint) && !error.contains("hunter2"),
            "{line}: {error}"
        );
    }

    assert!(startup_error(&dir, "--replicaof 127.0.0.1 1").contains("--replicaof: "));
}

#[test]
fn the_file_overrides_the_defaults_of_an_image_but_the_data_stays_in_its_volume() {
    let dir = temp_dir();
    let port = free_ports(2);
    let image = [
        ("QUIPU_DEFAULT_PORT", port.to_string()),
        ("QUIPU_DEFAULT_DATA", "volume".to_owned()),
    ];
    let in_image = |line| {
        Process::spawn(
            line,
            quipu_command(line).envs(image.clone()).current_dir(&dir),
        )
    };

    let server = in_image("serve");
    server.client(port).expect(&[("SET k v", "+OK")]);
    assert_eq!(server.stop(), Some(0));

    write(
        &dir,
        "redis.conf",
        &format!("port {}\ndir elsewhere\n", port + 1),
    );
    let server = in_image("serve redis.conf");
    server.client(port + 1).expect(&[("GET k", "\"v\"")]);
    server.until_logged("the data stays in `volume`");
    assert!(Client::try_connect(port).is_err());

    let _backup = in_image("backup copy");
    wait_for("a backup of the volume", || {
        dir.path().join("copy/site").exists().then_some(())
    });
}

#[test]
fn renamed_commands_are_unknown_to_clients_and_to_scripts_at_the_home() {
    let dir = temp_dir();
    let lines = "rename-command FLUSHALL \"\"\nrename-command \"DEL\" 'erase' # rare\nrename-command config \"\"\n\
        rename-command PFDEBUG \"\"\nconsistency strong\n";
    write(&dir, "redis.conf", lines);
    let file = dir.path().join("redis.conf").display().to_string();

    let paris = Site::start("paris", &file);
    let tokyo = Site::start("tokyo", &format!("{file} --peer 127.0.0.1:{}", paris.port));

    for site in [&paris, &tokyo] {
        let mut client = site.client();
        client.until("SET k v", |reply| reply == "+OK");
        for (line, error) in [
            ("flushall", "ERR unknown command 'flushall'"),
            ("DEL k", "ERR unknown command 'DEL'"),
            ("CONFIG GET port", "ERR unknown command 'CONFIG'"),
            (
                "EVAL \"return redis.call('FLUSHALL')\" 0",
                "ERR Unknown Redis command",
            ),
            (
                "EVAL \"return redis.call('del', 'k')\" 1 k",
                "ERR Unknown Redis command",
            ),
            ("QUIPU.REPLAY 0 FLUSHALL", "cannot be replayed"),
        ] {
            let reply = client.call(line);
            assert!(reply.contains(error), "{line}: {reply}");
        }
        client.expect(&[("MULTI", "+OK"), ("ERASE k", "+QUEUED"), ("EXEC", "*[:1]")]);
    }

    let port = free_port();
    let flags = [
        "--port",
        &port.to_string(),
        "--rename-command",
        "keys",
        "",
        "--rename-command FLUSHAL \"\"",
    ];

    let server = Process::spawn(
        "serve",
        quipu_command("serve").args(flags).current_dir(&dir),
    );
    assert!(
        server
            .client(port)
            .call("KEYS *")
            .starts_with("-ERR unknown command")
    );
    server.until_logged("commands that this server lacks: FLUSHAL");
}

#[test]
fn comments_in_other_encodings_are_skipped_and_survive_a_rewrite() {
    let dir = temp_dir();
    let port = free_port();
    let path = dir.path().join("redis.conf");
    // Latin-1, and GBK with a backslash as the second byte of a character.
    let text = |clients: &[u8]| {
        [
            b"# Gr\xf6\xdfe\nmaxclients ",
            clients,
            b" # \xd7\xee\xb4\xf3\x95\x5c\n",
        ]
        .concat()
    };

    fs::write(&path, text(b"5")).unwrap();
    let server = spawn_server(&dir, &format!("redis.conf --port {port}"));
    let mut client = server.client(port);
    expect_settings(&mut client, &[("maxclients", "5")]);

    client.expect(&[
        ("CONFIG SET maxclients 6", "+OK"),
        ("CONFIG REWRITE", "+OK"),
    ]);
    assert_eq!(fs::read(&path).unwrap(), text(b"6"));

    fs::write(&path, b"# first\nrequirepass Gr\xf6\xdfe\n").unwrap();
    assert!(
        startup_error(&dir, "redis.conf")
            .contains("line 2: only comments can have another encoding")
    );
}

#[test]
fn a_rewritten_memory_limit_gives_each_process_its_share_again() {
    let dir = temp_dir();
    let port = free_port();
    write(
        &dir,
        "redis.conf",
        &format!("port {port}\ncores 2\nmaxmemory 1000mb\n"),
    );

    let server = spawn_server(&dir, "redis.conf");
    server.client(port).expect(&[
        ("CONFIG SET maxmemory 600000000", "+OK"),
        ("CONFIG REWRITE", "+OK"),
    ]);
    assert_eq!(server.stop(), Some(0));

    let server = spawn_server(&dir, "redis.conf");
    expect_settings(&mut server.client(port), &[("maxmemory", "600000000")]);
    assert_eq!(server.stop(), Some(0));
}

#[test]
fn sighup_does_not_stop_the_server() {
    for options in ["", "--cores 2"] {
        let dir = temp_dir();
        let port = free_ports(2);
        let server = spawn_server(&dir, &format!("--port {port} {options}"));
        server.until_logged("redis-cli");
        server.signal(Signal::HUP);
        server.client(port).expect(&[("PING", "+PONG")]);
        assert_eq!(server.stop(), Some(0));
    }
}

#[cfg(target_os = "linux")]
#[test]
fn ambiguous_lines_keep_their_meaning_with_a_warning() {
    let dir = temp_dir();
    let port = free_port();
    write(
        &dir,
        "quipu.conf",
        "bind 127.0.0.1\nbind 127.0.0.2\nmaxmemory 2097152\n",
    );

    let server = spawn_server(&dir, &format!("--config quipu.conf --port {port}"));
    let mut client = server.client(port);
    expect_settings(
        &mut client,
        &[
            ("bind", "127.0.0.1 127.0.0.2"),
            ("maxmemory", "2199023255552"),
        ],
    );

    let output = server.log();
    assert_eq!(output.matches(" warning ").count(), 2, "{output}");
}

#[test]
fn a_single_server_needs_no_secret_and_nobody_can_join_it() {
    // The server treats this loopback address as one that other machines can reach.
    let options = "--bind ::ffff:127.0.0.1 --requirepass sesame";
    let mut paris = Site::start("paris", options);
    let peer = format!("--peer 127.0.0.1:{}", paris.port);
    Site::start("stranger", &peer)
        .process
        .until_logged("the cluster's secret");

    paris.stop();
    paris.options.clear();
    paris.restart();
    Site::join("tokyo", &paris).until_member();
    paris.stop();

    // Without its secret, a member would be cut off.
    assert!(startup_error(&paris.dir, &format!("--data data {options}")).contains("--secret"));
}

#[test]
fn a_unix_socket_serves_clients_and_is_replaced_only_if_it_is_stale() {
    let dir = temp_dir();
    let path = dir.path().join("s");
    let options = "--port 0 --unixsocket s --unixsocketperm 660";

    let server = spawn_server(&dir, options);
    let replies = call_socket(&path, "INCR k\r\nCLIENT INFO\r\nCONFIG GET port");
    assert!(
        [":1\r\n", "addr=s:0", "flags=U", "port\r\n$1\r\n0\r\n"]
            .iter()
            .all(|part| replies.contains(part)),
        "{replies}"
    );
    assert_eq!(
        fs::metadata(&path).unwrap().permissions().mode() & 0o777,
        0o660
    );

    assert!(startup_error(&dir, "--unixsocket s --data other").contains("another server listens"));

    drop(server);
    let server = spawn_server(&dir, options);
    server.until_logged("redis-cli -s s INCR");
    assert!(call_socket(&path, "INCR k").starts_with(":2"));

    assert_eq!(server.stop(), Some(0));
    assert!(!path.exists());
}

#[test]
#[ignore = "needs redis-cli and redis-server"]
fn every_setting_of_a_real_redis_starts_a_server_with_its_default_value() {
    let dir = temp_dir();
    let port = free_port();

    let redis = spawn_tool(
        &dir,
        "redis-server",
        &format!("--bind 127.0.0.1 --port {port} --logfile redis.log"),
    );
    redis.client(port);

    let settings = tool_command("redis-cli")
        .args(["-p", &port.to_string(), "CONFIG", "GET", "*"])
        .run();
    redis.kill();

    let settings = String::from_utf8(settings.stdout).unwrap();
    let settings: Vec<_> = settings.lines().collect();
    assert!(settings.len() > 200);
    let lines = settings
        .chunks(2)
        .map(|pair| format!("{} \"{}\"\n", pair[0], pair[1]));
    write(&dir, "redis.conf", &lines.collect::<Vec<_>>().concat());

    spawn_server(&dir, "redis.conf")
        .client(port)
        .expect(&[("INCR k", ":1")]);
}

#[test]
fn flags_are_read_as_compose_files_and_charts_spell_them() {
    let dir = temp_dir();
    let port = free_port();
    let flags = format!(
        "serve|--port {port}|--appendonly yes|--bind|127.0.0.1|-192.0.2.1|--maxclients|5|--MAXCLIENTS|6|\
         --requirepass|-hunter2|--user|ann|on|>one|+@all|-get"
    );

    let server = Process::spawn(
        "serve",
        quipu_command("").args(flags.split('|')).current_dir(&dir),
    );
    let mut client = server.client(port);
    client.expect(&[("AUTH -hunter2", "+OK"), ("AUTH ann one", "+OK")]);
    expect_settings(&mut client, &[("bind", "127.0.0.1"), ("maxclients", "6")]);
    assert!(client.call("GET k").starts_with("-NOPERM"));
}
