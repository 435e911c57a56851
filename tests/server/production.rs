//! The files of `quipu init`, for the tests of whole clusters.
//!
//! All sites share one directory, so flags give them their names and addresses.
//! The password of each user is its name followed by `-password`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, LazyLock, Mutex};

use quipu_testkit::{Client, Stream, root, temp_dir, tool_command, try_connect};
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::{
    ClientConfig, ClientConnection, RootCertStore, StreamOwned, crypto, version,
};

use crate::run_quipu;

/// The flags with which a command such as `quipu move` logs in, in a directory that has the configuration.
pub(crate) const ADMIN_FLAGS: &str = "--cacert ca.crt --user admin --requirepass admin-password";
pub(crate) const DOCTOR_FLAGS: &str = "--cacert ca.crt --user doctor --requirepass doctor-password";

/// The release of NATS that the templates use.
const NATS: &str = "nats-server-2.12";

/// The settings that the flags of each test replace.
const OF_ONE_SITE: [&str; 6] = [
    "site ",
    "announce ",
    "shared-log ",
    "data ",
    "tls-port ",
    "metrics ",
];

/// The names and contents of the files of one site and one NATS server. All clusters of a process share them.
static FILES: LazyLock<BTreeMap<&str, String>> = LazyLock::new(|| {
    let dir = temp_dir();
    write_passwords(dir.path());
    let (code, printed) = run_quipu(&dir, "init --dir . site=127.0.0.1 --nats nats=127.0.0.1");
    assert_eq!(code, Some(0), "{printed}");

    let read = |path: &str| fs::read_to_string(dir.path().join(path)).unwrap();
    let paths = [
        "ca.crt",
        "ca.key",
        "site/site.crt",
        "site/site.key",
        "site/secrets",
        "site/users.acl",
        "nats/nats.crt",
        "nats/nats.key",
    ];
    let mut files =
        BTreeMap::from(paths.map(|path| (path.rsplit('/').next().unwrap(), read(path))));

    let own_directory = format!("{}/site/", dir.path().canonicalize().unwrap().display());
    let settings = read("site/quipu.conf").replace(&own_directory, "");
    let is_shared = |line: &&str| !OF_ONE_SITE.iter().any(|name| line.starts_with(name));
    let shared: String = settings.split_inclusive('\n').filter(is_shared).collect();
    files.insert("quipu.conf", shared + "metrics 127.0.0.1:0\n");
    files
});

/// The TLS settings for each port, with its latest session.
static TLS: Mutex<BTreeMap<u16, Arc<ClientConfig>>> = Mutex::new(BTreeMap::new());

/// Tests open thousands of connections. TLS 1.2 resumes a session without a key exchange, which is slow unoptimized.
fn tls_config() -> Arc<ClientConfig> {
    let mut roots = RootCertStore::empty();
    let authority = CertificateDer::from_pem_slice(FILES["ca.crt"].as_bytes()).unwrap();
    roots.add(authority).unwrap();

    #[expect(deprecated, reason = "the server has only this provider")]
    let builder = ClientConfig::builder_with_provider(crypto::ring::default_provider().into());
    let builder = builder.with_protocol_versions(&[&version::TLS12]).unwrap();
    builder
        .with_root_certificates(roots)
        .with_no_client_auth()
        .into()
}

/// Writes `quipu.conf` and the files that it names. A server in that directory needs `--config` and `--tls-port`.
pub(crate) fn install(dir: &Path) {
    for (name, content) in &*FILES {
        fs::write(dir.join(name), content).unwrap();
    }
}

/// Prepares a new directory for `quipu init`, so that the clients of this module can connect to its sites.
pub(crate) fn provide_authority_and_passwords(dir: &Path) {
    fs::create_dir(dir).unwrap();
    write_passwords(dir);
    for name in ["ca.crt", "ca.key"] {
        fs::write(dir.join(name), &FILES[name]).unwrap();
    }
}

fn write_passwords(dir: &Path) {
    for user in ["admin", "app", "doctor"] {
        fs::write(
            dir.join(format!("{user}.password")),
            format!("{user}-password\n"),
        )
        .unwrap();
    }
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
pub(crate) struct Encrypted(pub(crate) StreamOwned<ClientConnection, TcpStream>);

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
