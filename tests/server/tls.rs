//! TLS for clients and between sites, tested with `redis-cli`, redis-py and ioredis.

use std::path::Path;
use std::process::Command;

use quipu_testkit::{Client, Run, Site, free_port, quipu_command, temp_dir, tools, wait_for};

use crate::printed;

/// A script for `redis-py`. Its arguments are a port and the directory of the certificates.
const PYTHON: &str = "
import redis, sys
port, directory = int(sys.argv[1]), sys.argv[2]
files = {'ssl_ca_certs': f'{directory}/ca.crt', 'ssl_certfile': f'{directory}/client.crt', 'ssl_keyfile': f'{directory}/client.key'}
client = redis.Redis(port=port, ssl=True, **files)
pipe = client.pipeline(transaction=False)
for number in range(2000):
    pipe.set(f'k{number}', 'v' * 2000)
    pipe.get(f'k{number}')
assert pipe.execute()[1::2] == [b'v' * 2000] * 2000
client.set('large', b'x' * 20_000_000)
assert client.get('large') == b'x' * 20_000_000
messages = client.pubsub(ignore_subscribe_messages=True)
messages.subscribe('news')
messages.get_message(timeout=5)
client.publish('news', 'hello')
print(messages.get_message(timeout=5)['data'].decode())";

/// A script for `ioredis`, with the same arguments as [`PYTHON`].
const NODE: &str = "
const fs = require('node:fs'), { Redis } = require('ioredis');
const [port, directory] = process.argv.slice(1);
const read = (name) => fs.readFileSync(`${directory}/${name}`);
const tls = { ca: read('ca.crt'), cert: read('client.crt'), key: read('client.key') };
const client = new Redis({ port, tls });
client.pipeline().set('greeting', 'hello').get('greeting').exec().then(([, [, text]]) => {
  console.log(text);
  client.disconnect();
});";

/// Creates `NAME.crt` and `NAME.key` for each name with OpenSSL. They are signed by `ca.crt`,
/// which is created if it is missing.
pub(crate) fn create_certificates(dir: &Path, names: &[&str]) {
    let make = |name: &str, more: &str| {
        let files = format!(
            "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -keyout {name}.key -out {name}.crt"
        );
        let line = format!("req -x509 -nodes -days 30 -subj /CN={name} {files} {more}");
        let output = Command::new("openssl")
            .args(line.split(' '))
            .current_dir(dir)
            .run();
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
    };

    if !dir.join("ca.crt").exists() {
        make("ca", "-batch");
    }
    for name in names {
        make(
            name,
            "-CA ca.crt -CAkey ca.key -addext basicConstraints=critical,CA:FALSE \
             -addext subjectAltName=DNS:localhost,IP:127.0.0.1",
        );
    }
}

/// Runs a program that must print `hello`.
pub(crate) fn expect_hello(command: &mut Command) {
    let output = command.run();
    let has_hello = String::from_utf8_lossy(&output.stdout).contains("hello");
    assert!(
        has_hello,
        "{}: {}",
        command.get_program().display(),
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
#[ignore = "needs ioredis, node, openssl, python3, redis-cli and redis-py"]
fn clients_use_tls() {
    let dir = temp_dir();
    create_certificates(dir.path(), &["server", "client"]);
    let files = dir.path().display();
    let tls_port = free_port();

    let site = Site::start(
        "paris",
        &format!(
            "--tls-port {tls_port} --tls-cert-file {files}/server.crt --tls-key-file {files}/server.key \
             --tls-ca-cert-file {files}/ca.crt"
        ),
    );
    // With --port 0, as in Redis, there is no port without TLS.
    assert_eq!(site.port, tls_port);
    let port = tls_port.to_string();

    let cli = |options: &str| {
        let mut command = Command::new("redis-cli");
        command
            .args(["-p", &port, "--tls", "--cacert", "ca.crt"])
            .args(options.split_whitespace());
        command.current_dir(&dir);
        command
    };

    expect_hello(&mut cli("--cert client.crt --key client.key ECHO hello"));
    let output = cli("PING").run();
    assert!(
        !String::from_utf8_lossy(&output.stdout).contains("PONG"),
        "a client needs a certificate"
    );

    expect_hello(
        Command::new(tools().join("python/bin/python"))
            .args(["-c", PYTHON, &port])
            .arg(dir.path()),
    );
    let modules = tools().join("javascript/node_modules");
    expect_hello(
        Command::new("node")
            .env("NODE_PATH", modules)
            .args(["-e", NODE, &port])
            .arg(dir.path()),
    );

    let mut plain = Client::connect(tls_port);
    plain.send(b"PING\r\n");
    assert!(!plain.read_until_closed().contains("PONG"));
    site.until_reported("--tls --cacert CA_FILE --cert CERT_FILE --key KEY_FILE INCR likes:42");
}

#[test]
#[ignore = "needs openssl"]
fn commands_say_what_a_port_with_tls_needs() {
    let dir = temp_dir();
    create_certificates(dir.path(), &["server", "client"]);
    let files = dir.path().display();
    let tls_port = free_port();

    let identity = format!("--tls-cert-file {files}/server.crt --tls-key-file {files}/server.key");
    let plain = Site::start("oslo", "");
    let site = Site::start(
        "paris",
        &format!("--tls-port {tls_port} {identity} --tls-ca-cert-file {files}/ca.crt"),
    );

    let run = |line: &str, port: u16| {
        let server = format!("127.0.0.1:{port}");
        let output = quipu_command(line)
            .args(["--server", &server])
            .current_dir(&dir)
            .run();
        (output.status.code(), printed(&output))
    };

    std::fs::write(dir.path().join("dump.rdb"), b"REDIS0011\xff").unwrap();
    for (line, port, hint) in [
        ("members", site.port, "accepts only TLS: set --cacert"),
        ("home paris", site.port, "accepts only TLS: set --cacert"),
        ("forget tokyo", site.port, "accepts only TLS: set --cacert"),
        (
            "import dump.rdb",
            site.port,
            "accepts only TLS: set --cacert",
        ),
        (
            "members --cacert ca.crt",
            site.port,
            "requires a certificate: set --cert and --key",
        ),
        (
            "members --cacert client.crt",
            site.port,
            "not signed by a CA in --cacert",
        ),
        (
            "members --cacert ca.crt",
            plain.port,
            "does not use TLS: omit --cacert",
        ),
    ] {
        let (code, text) = run(line, port);
        assert!(
            code == Some(254) && text.contains(hint),
            "{line}: {code:?} {text}"
        );
    }

    let (code, text) = run(
        "members --cacert ca.crt --cert client.crt --key client.key",
        site.port,
    );
    assert!(code == Some(0) && text.contains("this site"), "{text}");
}

#[test]
#[ignore = "needs openssl"]
fn certificates_are_reloaded() {
    let dir = temp_dir();
    create_certificates(dir.path(), &["server", "other"]);
    let files = dir.path().display();
    let site = Site::start(
        "paris",
        &format!("--tls-cert-file {files}/server.crt --tls-key-file {files}/server.key"),
    );

    // Without `--tls-port`, the ordinary port accepts connections with and without TLS.
    let mut client = site.client();
    let served_subject = || {
        let port = site.port;
        let script = format!(
            "openssl s_client -connect 127.0.0.1:{port} </dev/null 2>/dev/null | grep '^subject'"
        );
        String::from_utf8(Command::new("sh").args(["-c", &script]).run().stdout).unwrap()
    };

    assert_eq!(served_subject().trim(), "subject=CN = server");
    for kind in ["crt", "key"] {
        std::fs::copy(
            dir.path().join(format!("other.{kind}")),
            dir.path().join(format!("server.{kind}")),
        )
        .unwrap();
    }
    wait_for("the new certificate", || {
        served_subject().contains("other").then_some(())
    });

    create_certificates(dir.path(), &["third"]);
    let change = format!("CONFIG SET tls-cert-file {files}/third.crt");
    assert!(
        client
            .call(&change)
            .contains("Unable to update TLS configuration"),
        "its key is missing"
    );

    client.expect(&[
        (&format!("{change} tls-key-file {files}/third.key"), "+OK"),
        ("CONFIG GET tls-port", "*[\"tls-port\" \"0\"]"),
    ]);
    assert!(served_subject().contains("third"));
}

#[test]
#[ignore = "needs openssl"]
fn sites_change_to_tls_one_after_the_other() {
    let dir = temp_dir();
    create_certificates(dir.path(), &["paris", "tokyo"]);
    let files = dir.path().display();

    let change = |site: &mut Site, rule: &str| {
        let name = &site.name;
        site.options = format!(
            "--tls-cert-file {files}/{name}.crt --tls-key-file {files}/{name}.key --tls-ca-cert-file {files}/ca.crt \
             --tls-auth-clients no --tls-cluster {rule}"
        );
        site.stop();
        site.restart();
    };

    let paris = Site::start("paris", "");
    let tokyo = Site::join("tokyo", &paris);
    let mut sites = [paris, tokyo];

    let count = |sites: &[Site; 2]| {
        let total = sites[0]
            .client()
            .until("INCR n", |reply| reply.starts_with(':'))
            .replace(':', "");
        for site in sites {
            site.client()
                .until("GET n", |reply| reply == format!("\"{total}\""));
        }
    };

    // At first, the other site has no TLS.
    for (site, rule) in [(1, "optional"), (0, "optional"), (1, "yes"), (0, "yes")] {
        change(&mut sites[site], rule);
        count(&sites);
    }

    let [paris, tokyo] = &sites;
    tokyo.client().until("INFO replication", |text| {
        text.contains("link=up") && text.contains("tls=1")
    });

    let oslo = Site::start("oslo", &format!("--peer 127.0.0.1:{}", paris.port));
    paris.until_reported("link to oslo: refused, because it does not use TLS with a certificate");
    assert!(oslo.client().call("GET n").starts_with("-LOADING"));

    let server = format!("127.0.0.1:{}", paris.port);
    let mut members = quipu_command("members");
    members
        .args(["--server", &server, "--cacert"])
        .arg(dir.path().join("ca.crt"));
    let output = String::from_utf8(members.run().stdout).unwrap();
    assert!(
        output.contains("this site") && output.contains("linked"),
        "{output}"
    );
}
