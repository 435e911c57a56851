//! NATS as operators set it up: with several kinds of authentication, leaf nodes and limited accounts.

use std::fs;

use quipu_testkit::{
    Process, Site, TIMEOUT, TempDir, free_port, free_ports, quipu_command, temp_dir,
};

use crate::log_secret::store;
use crate::nats::{Nats, try_request};
use crate::tls::create_certificates;
use crate::{check_concurrently, run_quipu_at, spawn_server, spawn_tool};

/// An nkey that exists only for this test.
const SEED: &str = "SUALOF4ABWEQVFEXUA272QRFPRO2PADK3MXIEKND5EUWPZOGPNGB2EKICY";
const PUBLIC_KEY: &str = "UDS6PV4JLWNQ6VYL72GYTVYSVE5ASBZX4CX63HKQGAK23PKLDUYSTOBN";

/// Starts a NATS server with a configuration, and returns it with its port.
pub(crate) fn start_nats(dir: &TempDir, conf: &str) -> (Process, u16) {
    start_nats_as("nats-server", dir, conf)
}

/// Like [`start_nats`], for the release with this program name.
pub(crate) fn start_nats_as(program: &str, dir: &TempDir, conf: &str) -> (Process, u16) {
    let port = free_port();
    fs::write(dir.path().join(format!("{port}.conf")), conf).unwrap();
    let server = spawn_tool(
        dir,
        program,
        &format!("-a 127.0.0.1 -p {port} -c {port}.conf"),
    );
    server.client(port);
    (server, port)
}

/// Starts two sites with `options`. Checks that a write reaches the second site, that a command from there reaches the
/// home, and that the first site does not log the password.
fn check_replication(dir: &TempDir, options: &str) {
    let port = free_ports(2);
    let start = |name: &str, port: u16| {
        let line = format!("serve --site {name} --data {name}-{port} --port {port} {options}");
        Process::spawn(name, quipu_command(&line).current_dir(dir))
    };

    let paris = start("paris", port);
    let mut first = paris.client(port);
    first.until("SET k 1", |reply| reply == "+OK");

    let tokyo = start("tokyo", port + 1);
    let mut second = tokyo.client(port + 1);
    second.until("GET k", |reply| reply == "\"1\"");
    second.until("SET lock 1 NX", |reply| reply == "+OK");
    assert!(!paris.log().contains("hunter2"));
    assert_eq!(
        first.info("replication", "shared_log_warnings").unwrap(),
        ""
    );
}

/// Since 2.12, NATS refuses a request with an unknown field.
#[test]
#[ignore = "needs nats-server-2.12"]
fn sites_replicate_through_a_nats_that_validates_requests() {
    let dir = temp_dir();
    let port = free_port();
    let arguments = format!("-a 127.0.0.1 -p {port} --jetstream --store_dir nats");
    let nats = spawn_tool(&dir, "nats-server-2.12", &arguments);
    nats.client(port);

    check_replication(&dir, &format!("--shared-log nats://127.0.0.1:{port}"));
}

#[test]
#[ignore = "needs nats-server"]
fn sites_log_in_with_a_token_or_an_nkey() {
    let dir = temp_dir();
    let (_nats, port) = start_nats(
        &dir,
        "jetstream { store_dir: one }\nauthorization { token: \"hunter2/\" }",
    );
    check_replication(
        &dir,
        &format!("--shared-log nats://hunter2%2F@127.0.0.1:{port}"),
    );

    let conf = format!(
        "jetstream {{ store_dir: two }}\nauthorization {{ users: [{{ nkey: {PUBLIC_KEY} }}] }}"
    );
    let (_nats, port) = start_nats(&dir, &conf);
    fs::write(
        dir.path().join("user.nk"),
        format!("{SEED}\r\n{PUBLIC_KEY}\r\n"),
    )
    .unwrap();
    check_replication(
        &dir,
        &format!("--shared-log nats://127.0.0.1:{port} --shared-log-credentials user.nk"),
    );
}

#[test]
#[ignore = "needs nats-server"]
fn the_doctor_reports_unusable_credentials_behind_an_established_connection() {
    let nats_dir = temp_dir();
    let conf = format!(
        "jetstream {{ store_dir: one }}\nauthorization {{ users: [{{ nkey: {PUBLIC_KEY} }}] }}"
    );
    let (_nats, port) = start_nats(&nats_dir, &conf);

    let dir = temp_dir();
    let credentials = dir.path().join("user.nk");
    fs::write(&credentials, SEED).unwrap();
    let options = format!("--shared-log nats://127.0.0.1:{port} --shared-log-credentials user.nk");
    let paris = Site::start_in(dir, "paris", &options);
    paris.client().until("SET ready 1", |reply| reply == "+OK");
    paris.client().until("INFO routes", |routes| {
        routes.contains("to=NATS,address=shared-log,status=ok")
    });

    fs::remove_file(&credentials).unwrap();
    let (code, report) = run_quipu_at(&paris, "doctor");
    assert!(
        code == Some(1) && report.contains("warning: the route from paris to NATS is broken"),
        "{report}"
    );
}

#[test]
#[ignore = "needs nats-server and openssl"]
fn sites_trust_a_private_authority_and_present_certificates() {
    let dir = temp_dir();
    create_certificates(dir.path(), &["server", "client"]);
    let tls = "tls { cert_file: server.crt, key_file: server.key, ca_file: ca.crt, verify: true }";
    let (_nats, port) = start_nats(&dir, &format!("jetstream {{ store_dir: one }}\n{tls}"));

    let log = format!("--shared-log tls://localhost:{port}");
    spawn_server(&dir, &format!("--port 0 {log}"))
        .until_logged("not signed by a trusted CA; see --tls-ca-cert-file");
    spawn_server(
        &dir,
        &format!("--port 0 --data anonymous {log} --tls-ca-cert-file ca.crt"),
    )
    .until_logged("NATS requires a client certificate");

    check_replication(
        &dir,
        &format!(
            "{log} --tls-ca-cert-file ca.crt --tls-client-cert-file client.crt --tls-client-key-file client.key"
        ),
    );
}

#[test]
#[ignore = "needs nats-server"]
fn sites_use_the_jetstream_of_a_leaf_node_or_of_its_hub() {
    let dir = temp_dir();
    let leaves = free_port();
    let _hub = start_nats(
        &dir,
        &format!(
            "jetstream {{ store_dir: hub, domain: hub }}\nleafnodes {{ listen: \"127.0.0.1:{leaves}\" }}"
        ),
    );

    let remote = format!("leafnodes {{ remotes: [{{ url: \"nats://127.0.0.1:{leaves}\" }}] }}");
    let (_leaf, port) = start_nats(
        &dir,
        &format!("server_name: edge\njetstream {{ store_dir: edge, domain: edge }}\n{remote}"),
    );

    check_replication(&dir, &format!("--shared-log nats://127.0.0.1:{port}/near"));
    check_replication(
        &dir,
        &format!("--shared-log nats://127.0.0.1:{port}/far --shared-log-domain hub"),
    );

    for (server, stream) in [("edge", "near-0"), ("hub", "far-0"), ("hub", "OBJ_far")] {
        assert!(
            dir.path()
                .join(server)
                .join("jetstream/$G/streams")
                .join(stream)
                .exists(),
            "{server} {stream}"
        );
    }
}

#[test]
#[ignore = "needs nats-server"]
fn a_site_behind_a_leaf_node_connects_after_a_large_message() {
    let dir = temp_dir();
    let leaves = free_port();
    let (_hub, hub) = start_nats(
        &dir,
        &format!(
            "jetstream {{ store_dir: hub, domain: hub }}\nleafnodes {{ listen: \"127.0.0.1:{leaves}\" }}"
        ),
    );
    let remote = format!("leafnodes {{ remotes: [{{ url: \"nats://127.0.0.1:{leaves}\" }}] }}");
    let (_leaf, port) = start_nats(&dir, &remote);

    let log = Nats::option_at(port);
    let mut paris = Site::start(
        "paris",
        &format!("--secret one {log} --shared-log-domain hub"),
    );
    store(&paris, "before");
    paris.stop();

    // A stored message can have this size.
    let stored = try_request(hub, "shop.0.paris", &"x".repeat((768 << 10) + 1), TIMEOUT);
    assert!(stored.unwrap()["seq"].is_u64());
    paris.restart();
    store(&paris, "after");
}

#[test]
#[ignore = "needs nats-server"]
fn streams_get_a_size_if_the_account_requires_one() {
    let dir = temp_dir();
    let account = "jetstream { max_file: 800MB, max_bytes_required: true }, users: [{ user: ann, password: hunter2 }]";
    let (_nats, port) = start_nats(
        &dir,
        &format!(
            "jetstream {{ store_dir: one, max_file: 1GB }}\naccounts {{ shop {{ {account} }} }}"
        ),
    );

    let log = format!("--shared-log nats://ann:hunter2@127.0.0.1:{port}");
    spawn_server(&dir, &format!("--port 0 {log} --shared-log-max-bytes 5gb"))
        .until_logged("see --shared-log-max-bytes");
    check_replication(&dir, &log);
    check_replication(&dir, &format!("{log}/second --shared-log-max-bytes 128mb"));
}

#[test]
#[ignore = "needs nats-server-2.10 and openssl"]
fn sites_begin_with_tls_at_any_of_several_addresses_if_nats_does_not_greet() {
    let dir = temp_dir();
    let [port, down] = [free_port(), free_port()];
    create_certificates(dir.path(), &["server"]);
    let tls = "tls { cert_file: server.crt, key_file: server.key, handshake_first: true }";
    fs::write(dir.path().join("conf"), tls).unwrap();
    let _nats = spawn_tool(
        &dir,
        "nats-server-2.10",
        &format!("-a 127.0.0.1 -p {port} -js -sd one -c conf"),
    );

    let log = format!("--shared-log tls://localhost:{down},tls://localhost:{port}");
    let distrustful = spawn_server(&dir, &format!("--port 0 {log}"));
    check_replication(&dir, &format!("{log} --tls-ca-cert-file ca.crt"));
    distrustful.until_logged("not signed by a trusted CA");
}

#[test]
#[ignore = "needs nats-server"]
fn a_missing_permission_is_reported_with_its_subject() {
    let cases = [
        ("publish", "shop.0.paris"),
        ("publish", "$JS.API.STREAM.CREATE.OBJ_shop"),
        ("publish", "$JS.API.CONSUMER.MSG.NEXT.>"),
        ("subscribe", "shop.dial.paris"),
        ("subscribe", "_INBOX.>"),
    ];
    check_concurrently(cases, |(action, subject)| {
        let dir = temp_dir();
        let user = format!(
            r#"user: ann, password: s3cret, permissions {{ {action} {{ deny: "{subject}" }} }}"#
        );
        let (_nats, port) = start_nats(
            &dir,
            &format!("jetstream {{ store_dir: one }}\nauthorization {{ users: [{{ {user} }}] }}"),
        );

        let paris = Site::start("paris", &format!("--secret one {}", Nats::option_at(port)));
        paris
            .process
            .until_logged(&format!("to \"{}", subject.trim_end_matches('>')));
    });
}

#[test]
#[ignore = "needs nats-server"]
fn a_site_reads_without_a_consumer_and_deletes_its_own() {
    let nats = Nats::start();
    nats.request(
        "$JS.API.STREAM.CREATE.shop-0",
        r#"{"name":"shop-0","subjects":["shop.0.*"],"max_consumers":1}"#,
    );
    let mut paris = Site::start("paris", &nats.option());
    paris.client().until("SET k v", |reply| reply == "+OK");

    let tokyo = Site::start("tokyo", &nats.option());
    let mut client = tokyo.client();
    client.until("GET k", |reply| reply == "\"v\"");
    client.until("INFO replication", |info| info.contains("max_consumers"));
    paris.stop();
    client.until("INFO replication", |info| !info.contains("max_consumers"));
}

#[test]
#[ignore = "needs nats-server-2.12"]
fn asynchronous_persistence_gets_a_warning() {
    let dir = temp_dir();
    let (_nats, port) = start_nats_as("nats-server-2.12", &dir, "jetstream { store_dir: one }");
    let stream = r#"{"name":"shop-0","subjects":["shop.0.*"],"persist_mode":"async"}"#;
    try_request(port, "$JS.API.STREAM.CREATE.shop-0", stream, TIMEOUT).unwrap();
    Site::start("paris", &Nats::option_at(port)).until_reported("shop-0 has persist_mode async");
}
