//! Certificates and keys that Redis accepts: each one either works here, or is rejected with its cause.

use std::fs;
use std::process::Command;

use quipu_testkit::{Run, TempDir, free_port, temp_dir};

use crate::settings::startup_error;
use crate::tls::create_certificates;
use crate::{run_quipu, spawn_server};

/// Runs `openssl` in `dir`, and returns true if it succeeds.
fn openssl(dir: &TempDir, line: &str) -> bool {
    Command::new("openssl")
        .args(line.split(' '))
        .current_dir(dir)
        .run()
        .status
        .success()
}

/// Returns a directory with the certificates `server` and `client`, and with `v1.crt`, an X.509 version 1 certificate
/// for the server's key.
fn create_test_certificates() -> TempDir {
    let dir = temp_dir();
    create_certificates(dir.path(), &["server", "client"]);
    // OpenSSL 3.2 and later need `-x509v1` for version 1. Earlier versions lack that option, and use the fallback.
    let sign = "-key server.key -subj /CN=old -CA ca.crt -CAkey ca.key -out v1.crt";
    assert!(
        openssl(&dir, &format!("req -x509v1 -config /dev/null {sign}"))
            || openssl(&dir, "req -new -key server.key -subj /CN=old -out v1.csr")
                && openssl(
                    &dir,
                    "x509 -req -in v1.csr -CA ca.crt -CAkey ca.key -out v1.crt"
                )
    );
    dir
}

#[test]
#[ignore = "needs openssl"]
fn an_unusable_file_is_named_with_the_cause() {
    let dir = create_test_certificates();
    for (make, cause) in [
        (
            "pkey -in server.key -aes256 -passout pass:word",
            "encrypted",
        ),
        ("ec -in server.key -aes256 -passout pass:word", "encrypted"),
        ("pkey -in server.key -outform DER", "PEM"),
        (
            "genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-521",
            "P-521",
        ),
        ("ecparam -genkey -name secp256k1", "secp256k1"),
        ("genpkey -algorithm ED448", "Ed448"),
        (
            "genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:1024",
            "size of this RSA key",
        ),
        ("pkey -in client.key", "does not belong to the key"),
    ] {
        assert!(openssl(&dir, &format!("{make} -out bad.key")), "{make}");
        let error = startup_error(&dir, "--tls-cert-file v1.crt --tls-key-file bad.key");
        assert!(
            error.contains(cause) && error.contains("bad.key"),
            "{make}: {error}"
        );
    }

    let links = "--tls-cert-file v1.crt --tls-key-file server.key --tls-ca-cert-file ca.crt --tls-cluster yes";
    assert!(startup_error(&dir, links).contains("version 1"));
}

#[test]
#[ignore = "needs openssl"]
fn version_1_and_byte_order_marks_work_and_refused_clients_are_logged() {
    let dir = create_test_certificates();
    let port = free_port();
    let read = |name: &str| {
        fs::read_to_string(dir.path().join(name))
            .unwrap()
            .replace('\n', "\r\n")
    };
    let [certificate, key] = ["v1.crt", "server.key"].map(read);
    let all = dir.path().join("all.pem");

    // The parser would skip the block behind the second mark.
    fs::write(&all, format!("\u{feff}{certificate}\u{feff}{key}")).unwrap();
    let error = startup_error(&dir, "--tls-cert-file all.pem --tls-key-file all.pem");
    assert!(error.contains("begins with a byte order mark"), "{error}");
    fs::write(&all, format!("\u{feff}{certificate}{key}")).unwrap();

    fs::create_dir(dir.path().join("trusted")).unwrap();
    fs::write(dir.path().join("trusted/1.0"), read("ca.crt")).unwrap();
    let options = "--tls-cert-file all.pem --tls-key-file all.pem --tls-ca-cert-dir trusted --tls-protocols TLSv1.3";
    let site = spawn_server(&dir, &format!("--port {port} {options}"));
    site.until_logged("listens on");

    let connect = |more: &str| {
        openssl(
            &dir,
            &format!(
                "s_client -connect 127.0.0.1:{port} -CAfile ca.crt -verify_return_error {more}"
            ),
        )
    };

    assert!(connect("-cert client.crt -key client.key"));
    assert!(!connect("-cert client.crt -key client.key -tls1_2"));
    for (identity, cause) in [
        ("-cert v1.crt -key server.key", "version 1"),
        ("-cert ca.crt -key ca.key", "CA:FALSE"),
    ] {
        connect(identity);
        site.until_logged(cause);
    }

    let (_, output) = run_quipu(
        &dir,
        &format!("members --server 127.0.0.1:{port} --cacert ca.crt"),
    );
    assert!(output.contains("version 1"), "{output}");
}
