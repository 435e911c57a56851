//! The port for metrics and probes: its own limits, and its protection.

use std::io::{Read, Write};
use std::net::Ipv4Addr;
use std::path::Path;

use quipu_testkit::{Run, connect, free_ports, quipu_command, temp_dir};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned, crypto};

use crate::readiness::probe;
use crate::{printed, production, spawn_server};

const CERTIFICATE: &str = "--tls-cert-file site.crt --tls-key-file site.key";

fn expect_answers(port: u16) {
    for path in ["/health", "/ready", "/metrics"] {
        let response = probe(port, path);
        assert!(response.contains(" 200 OK"), "{path}: {response}");
    }
}

#[test]
fn probes_neither_need_nor_take_the_places_of_clients() {
    for limit in ["--maxclients 1", "--maxclients-per-address 1"] {
        let (dir, port) = (temp_dir(), free_ports(2));
        let server = spawn_server(
            &dir,
            &format!("--port {port} --metrics {} {limit}", port + 1),
        );
        server.until_logged("/metrics");

        // These are more than the port has places for.
        let _idle: Vec<_> = (0..50).map(|_| connect(port + 1)).collect();
        let mut client = server.client(port);
        client.expect(&[("INCR orders", ":1")]);

        expect_answers(port + 1);
        assert!(probe(port + 1, "/metrics").contains("quipu_connected_clients 1\\n"));
    }
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "slow: waits in real time"]
fn probes_are_answered_when_clients_have_all_open_files() {
    use rustix::process::{Pid, Resource, Rlimit, prlimit};

    let (dir, port) = (temp_dir(), free_ports(2));
    let server = spawn_server(&dir, &format!("--port {port} --metrics {}", port + 1));
    server.until_logged("/metrics");
    expect_answers(port + 1);

    let id = Pid::from_raw(server.id().try_into().unwrap());
    let limit = Rlimit {
        current: Some(60),
        maximum: Some(60),
    };
    prlimit(id, Resource::Nofile, limit).unwrap();

    // The last of these wait for any descriptor that a probe frees.
    let _clients: Vec<_> = (0..100).map(|_| connect(port)).collect();
    quipu_testkit::wait_for("the last file", || {
        (open_files(&server) >= 60).then_some(())
    });
    for _ in 0..5 {
        expect_answers(port + 1);
    }
}

#[test]
#[cfg(target_os = "linux")]
fn connections_beyond_maxclients_keep_few_files() {
    let (dir, port) = (temp_dir(), free_ports(1));
    production::install(dir.path());
    let options = format!("--port 0 --tls-port {port} --maxclients 1 {CERTIFICATE}");
    let server = spawn_server(&dir, &options);
    server.until_logged("listens on");

    // A connection that does not begin its handshake could keep its descriptor for ten seconds.
    let _silent: Vec<_> = (0..120).map(|_| connect(port)).collect();
    let mut last = production::connect_anonymously(port).unwrap();
    assert_eq!(last.reply(), "-ERR max number of clients reached");
    assert!(open_files(&server) < 100);
}

#[cfg(target_os = "linux")]
fn open_files(server: &quipu_testkit::Process) -> usize {
    let files = std::fs::read_dir(format!("/proc/{}/fd", server.id()));
    files.unwrap().count()
}

/// Requests `/metrics` with TLS, and with the site's certificate if `shows_certificate`. Returns what has arrived.
fn scrape(dir: &Path, port: u16, shows_certificate: bool) -> String {
    let certificate = |name: &str| CertificateDer::from_pem_file(dir.join(name)).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(certificate("ca.crt")).unwrap();

    #[expect(deprecated, reason = "the server has only this provider")]
    let builder = ClientConfig::builder_with_provider(crypto::ring::default_provider().into());
    let builder = builder.with_safe_default_protocol_versions().unwrap();
    let builder = builder.with_root_certificates(roots);
    let config = if shows_certificate {
        let key = PrivateKeyDer::from_pem_file(dir.join("site.key")).unwrap();
        let chain = vec![certificate("site.crt")];
        builder.with_client_auth_cert(chain, key).unwrap()
    } else {
        builder.with_no_client_auth()
    };

    let session = ClientConnection::new(config.into(), Ipv4Addr::LOCALHOST.into());
    exchange(StreamOwned::new(session.unwrap(), connect(port)))
}

fn exchange(mut stream: impl Read + Write) -> String {
    let mut response = Vec::new();
    // A refusal is an error, and so is the end of a connection without the alert of TLS.
    _ = stream.write_all(b"GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n");
    _ = stream.read_to_end(&mut response);
    String::from_utf8_lossy(&response).into_owned()
}

#[test]
fn a_private_port_answers_only_clients_with_a_certificate() {
    for (setting, answered) in [("no", [true; 3]), ("yes", [false, false, true])] {
        let (dir, port) = (temp_dir(), free_ports(2));
        production::install(dir.path());
        let options = format!(
            "--port {} --metrics {port} {CERTIFICATE} --tls-ca-cert-file ca.crt --tls-auth-clients no --tls-metrics {setting}",
            port + 1
        );
        let server = spawn_server(&dir, &options);
        server.until_logged("/metrics");

        let responses = [
            exchange(connect(port)),
            scrape(dir.path(), port, false),
            scrape(dir.path(), port, true),
        ];
        assert_eq!(responses.map(|text| text.contains("quipu_keys")), answered);
    }
}

#[test]
fn a_private_port_needs_a_certificate_and_an_authority() {
    let dir = temp_dir();
    production::install(dir.path());
    for (flags, missing) in [("", "--tls-cert-file"), (CERTIFICATE, "--tls-ca-cert-file")] {
        let line = format!("serve --port 0 --metrics 0 --tls-metrics yes {flags}");
        let output = quipu_command(&line).current_dir(&dir).run();
        assert!(!output.status.success());
        assert!(printed(&output).contains(missing), "{}", printed(&output));
    }
}
