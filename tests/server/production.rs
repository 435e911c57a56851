//! The production configuration of `deploy/`, for the tests of whole clusters.
//!
//! Only addresses, paths and passwords are replaced. The password of each user is its name followed by `-password`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, LazyLock, Mutex};

use quipu_testkit::{Client, Stream, root, temp_dir, tool_command, try_connect};
use sha2::{Digest, Sha256};
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::{
    ClientConfig, ClientConnection, RootCertStore, StreamOwned, crypto, version,
};

use crate::tls::create_certificates;

/// The flags with which a command such as `quipu move` logs in, in a directory that has the configuration.
pub(crate) const ADMIN_FLAGS: &str = "--cacert ca.crt --user admin --requirepass admin-password";
pub(crate) const DOCTOR_FLAGS: &str = "--cacert ca.crt --user doctor --requirepass doctor-password";

/// The release of NATS that the templates use.
const NATS: &str = "nats-server-2.12";

/// The names and contents of the files for TLS, beginning with the authority. All clusters of a process share them.
static CERTIFICATES: LazyLock<[(&str, Vec<u8>); 5]> = LazyLock::new(|| {
    let dir = temp_dir();
    create_certificates(dir.path(), &["site", "nats"]);
    ["ca.crt", "site.crt", "site.key", "nats.crt", "nats.key"]
        .map(|name| (name, fs::read(dir.path().join(name)).unwrap()))
});

/// The TLS settings for each port, with its latest session.
static TLS: Mutex<BTreeMap<u16, Arc<ClientConfig>>> = Mutex::new(BTreeMap::new());

/// Tests open thousands of connections. TLS 1.2 resumes a session without a key exchange, which is slow unoptimized.
fn tls_config() -> Arc<ClientConfig> {
    let mut roots = RootCertStore::empty();
    let authority = CertificateDer::from_pem_slice(&CERTIFICATES[0].1).unwrap();
    roots.add(authority).unwrap();

    let builder = ClientConfig::builder_with_provider(crypto::ring::default_provider().into());
    let builder = builder.with_protocol_versions(&[&version::TLS12]).unwrap();
    builder
        .with_root_certificates(roots)
        .with_no_client_auth()
        .into()
}

fn template(name: &str) -> String {
    fs::read_to_string(root().join("deploy").join(name)).unwrap()
}

/// Writes `quipu.conf` and the files that it names. A server in that directory needs `--config` and `--tls-port`.
pub(crate) fn install(dir: &Path) {
    let write = |name, content: &[u8]| fs::write(dir.join(name), content).unwrap();
    for (name, content) in &*CERTIFICATES {
        write(*name, content);
    }
    write("secrets", b"the-secret-of-the-cluster\n");

    let settings = template("quipu.conf")
        .replace("/etc/quipu/", "")
        .replace("0.0.0.0", "127.0.0.1")
        .replace(":9100", ":0");
    write("quipu.conf", settings.as_bytes());

    let mut users = template("users.acl");
    for user in ["admin", "app", "doctor"] {
        let mut hash = String::new();
        for byte in Sha256::digest(format!("{user}-password")) {
            write!(hash, "{byte:02x}").unwrap();
        }
        users = users.replace(&format!("SHA256_OF_{user}"), &hash);
    }
    write("users.acl", users.as_bytes());
}

/// Returns the command for a NATS server with `deploy/nats.conf` in a new directory. It still needs `--port`.
pub(crate) fn nats_command(dir: &Path) -> Command {
    fs::create_dir(dir).unwrap();
    install(dir);

    let mut command = tool_command(NATS);
    command
        .args(["--addr", "127.0.0.1", "--config"])
        .arg(root().join("deploy/nats.conf"))
        .env("NATS_PASSWORD", "s3cret")
        .current_dir(dir);
    command
}

pub(crate) fn nats_url(port: u16) -> String {
    format!("tls://quipu:s3cret@127.0.0.1:{port}")
}

/// Begins TLS on a connection to Quipu or NATS.
pub(crate) fn encrypt(socket: TcpStream) -> Encrypted {
    let port = socket.peer_addr().map_or(0, |address| address.port());
    let config = Arc::clone(TLS.lock().unwrap().entry(port).or_insert_with(tls_config));
    let session = ClientConnection::new(config, Ipv4Addr::LOCALHOST.into());
    Encrypted(StreamOwned::new(session.unwrap(), socket))
}

#[derive(Debug)]
pub(crate) struct Encrypted(StreamOwned<ClientConnection, TcpStream>);

impl Stream for Encrypted {
    fn socket(&self) -> &TcpStream {
        &self.0.sock
    }
}

impl Read for Encrypted {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.0.read(bytes)
    }
}

impl Write for Encrypted {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

pub(crate) fn connect_anonymously(port: u16) -> io::Result<Client> {
    try_connect(port).map(encrypt).map(Client::new)
}

/// Connects and logs in. Fails while the server is down or starting.
pub(crate) fn connect_as(port: u16, user: &str) -> io::Result<Client> {
    let mut client = connect_anonymously(port)?;
    match &*client.try_call(&format!("AUTH {user} {user}-password"))? {
        "+OK" => Ok(client),
        error => Err(io::Error::other(error)),
    }
}

/// Connects as the user that may run all commands.
pub(crate) fn connect(port: u16) -> io::Result<Client> {
    connect_as(port, "admin")
}

/// Sends a command as the user `app`. Each thread keeps its connections until they fail, as an application does.
pub(crate) fn call_as_app(port: u16, command: &str) -> io::Result<String> {
    thread_local! {
        static POOL: RefCell<BTreeMap<u16, Client>> = const { RefCell::new(BTreeMap::new()) };
    }

    POOL.with_borrow_mut(|pool| {
        let mut client = pool
            .remove(&port)
            .map_or_else(|| connect_as(port, "app"), Ok)?;
        let reply = client.try_call(command)?;
        pool.insert(port, client);
        Ok(reply)
    })
}

#[test]
fn the_manual_shows_the_configuration() {
    let manual = fs::read_to_string(root().join("docs/server/deploy.md")).unwrap();
    let settings = template("quipu.conf");
    let (_title, settings) = settings.split_once('\n').unwrap();
    assert!(manual.contains(settings) && manual.contains(&template("users.acl")));
}
