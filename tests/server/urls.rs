//! URLs on the command line, and migrations with TLS and users.

use std::fs;

use quipu_testkit::{Site, free_port, free_ports, temp_dir};

use crate::tls::create_certificates;
use crate::{run_quipu, spawn_server, spawn_tool};

#[test]
#[ignore = "slow: starts many processes"]
fn urls_log_in_and_no_message_shows_their_passwords() {
    let dir = temp_dir();
    let site = Site::start("paris", "--requirepass hunter2@ --secret one");
    let port = site.port;
    for (line, code, text) in [
        (
            format!("members --server redis://:hunter2%40@127.0.0.1:{port}/0"),
            0,
            "this site",
        ),
        (
            format!("members --server redis://default:hunter2@@localhost:{port}"),
            0,
            "this site",
        ),
        (
            format!("members --server redis://:hunter2@127.0.0.1:{port}"),
            254,
            "WRONGPASS",
        ),
        (
            format!("members --server rediss://:hunter2@127.0.0.1:{port}"),
            254,
            "does not use TLS",
        ),
        (
            format!("import dump.rdb --server redis://:hunter2@127.0.0.1:{port}/3"),
            254,
            "remove the number",
        ),
        (
            format!(
                "members --server redis://:hunter2@127.0.0.1:{}",
                free_port()
            ),
            254,
            "no answer from 127.0.0.1",
        ),
        (
            "members --server redis://:hunter2@127.0.0.1:x".to_owned(),
            254,
            "HOST:PORT",
        ),
        (
            "move 1 --to hunter2@127.0.0.1:1".to_owned(),
            254,
            "HOST:PORT",
        ),
        (
            "serve --peer http://:hunter2@127.0.0.1:1".to_owned(),
            254,
            "HOST:PORT",
        ),
        (
            "serve --port 0 --peer rediss://:hunter2@127.0.0.1:1".to_owned(),
            254,
            "--tls-cert-file",
        ),
        (
            "serve --shared-log nat://ann:hunter2@127.0.0.1:1".to_owned(),
            254,
            "nats://HOST:PORT",
        ),
    ] {
        let (exit_code, output) = run_quipu(&dir, &line);
        assert!(
            exit_code == Some(code) && output.contains(text) && !output.contains("hunter2"),
            "{line}: {output}"
        );
    }

    let own = free_port();
    let tokyo = spawn_server(
        &dir,
        &format!("--port {own} --secret one --peer redis://:hunter2@127.0.0.1:{port}"),
    );
    let mut client = tokyo.client(own);
    assert!(
        !tokyo
            .until_logged("link to paris: in sync")
            .contains("hunter2")
    );

    assert!(
        client
            .call("REPLICAOF redis://:hunter2@127.0.0.1 1")
            .starts_with("-ERR give a host name")
    );
}

#[test]
#[ignore = "needs openssl and redis-server"]
fn migrations_use_tls_and_users_at_both_ends() {
    let dir = temp_dir();
    let port = free_ports(4);
    let redis_tls = port + 1;
    let own_tls = port + 2;
    let second = port + 3;
    create_certificates(dir.path(), &["server", "client"]);
    let identity = "--tls-cert-file server.crt --tls-key-file server.key --tls-ca-cert-file ca.crt";

    let redis = spawn_tool(
        &dir,
        "redis-server",
        &format!(
            "--bind 127.0.0.1 --port {port} --tls-port {redis_tls} {identity} --repl-diskless-sync-delay 0"
        ),
    );

    let mut source = redis.client(port);
    source.expect(&[
        ("SETRANGE large 3000000 x", ":3000001"),
        ("SET k 1", "+OK"),
        ("CONFIG SET rdbcompression no", "+OK"),
        ("SAVE", "+OK"),
    ]);
    source.expect(&[
        (
            "ACL SETUSER copier on >one +psync +replconf +ping +info",
            "+OK",
        ),
        ("ACL SETUSER default >two", "+OK"),
    ]);
    let users = "user default off\nuser ann on >three ~* &* +@all\n";

    // The server has no certificate of its own, and no default user.
    fs::write(dir.path().join("users"), users).unwrap();
    let options = "--aclfile users --tls-replication yes --masteruser copier --masterauth one --tls-ca-cert-file ca.crt \
        --tls-client-cert-file client.crt --tls-client-key-file client.key";
    let site = spawn_server(&dir, &format!("--port {second} --data follower {options}"));
    let mut client = site.client(second);
    client.expect(&[
        ("AUTH ann three", "+OK"),
        (&format!("REPLICAOF 127.0.0.1 {redis_tls}"), "+OK"),
    ]);

    client.until("INFO replication", |info| {
        info.contains("master_link_status:up")
    });
    source.expect(&[("INCR k", ":2")]);
    client.expect(&[
        ("REPLICAOF NO ONE", "+OK"),
        ("GET k", "\"2\""),
        ("STRLEN large", ":3000001"),
    ]);

    let site = spawn_server(
        &dir,
        &format!("--port 0 --tls-port {own_tls} --aclfile users --unixsocket s {identity}"),
    );
    site.until_logged("listens on");

    let import = |more: &str| run_quipu(&dir, &format!("import dump.rdb --replace {more}"));
    for access in [
        format!(
            "--server rediss://ann:three@localhost:{own_tls} --cert client.crt --key client.key"
        ),
        format!(
            "--server 127.0.0.1:{own_tls} --user ann --requirepass three --cacert ca.crt --cert client.crt --key client.key"
        ),
        "--server ./s --user ann --requirepass three".to_owned(),
    ] {
        let (code, output) = import(&access);
        assert!(
            code == Some(0) && output.contains("imported 2 keys"),
            "{access}: {output}"
        );
    }

    // A certificate from one of the system's authorities must name the server.
    let (code, output) = import(&format!(
        "--server rediss://ann:three@[::ffff:127.0.0.1]:{own_tls}"
    ));
    assert!(
        code == Some(254) && output.contains("subjectAltName"),
        "{output}"
    );
}

#[test]
fn a_misplaced_url_does_not_show_its_password() {
    let dir = temp_dir();
    let port = free_port();
    let address = format!("127.0.0.1:{port}");
    for (line, hint) in [
        (
            format!("serve --port 0 --peer {address}"),
            "--peer before each address",
        ),
        (format!("import --server {address}"), "REPLICAOF"),
        (
            format!("members --server {address}"),
            "unexpected argument 'redis://…'",
        ),
    ] {
        let (code, output) = run_quipu(&dir, &format!("{line} redis://:hunter2@{address}"));
        assert!(
            code == Some(254) && output.contains(hint) && !output.contains("hunter2"),
            "{output}"
        );
    }
}
