//! A client of a running server.

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use quipu_server::{connect, unreadable};

use crate::exit::Exit;

/// A connection to a server. Errors of the kind [`ErrorKind::Other`] are replies of the server.
pub(super) struct Connection<S = TcpStream>(BufReader<S>);

impl Connection {
    pub(super) fn open(address: impl ToSocketAddrs) -> io::Result<Self> {
        TcpStream::connect(address).map(Self::new)
    }

    /// Limits the time that the server may take for a reply.
    pub(super) fn set_patience(&self, patience: Duration) -> io::Result<()> {
        self.0.get_ref().set_read_timeout(Some(patience))
    }
}

impl<S: Read + Write> Connection<S> {
    pub(super) fn new(stream: S) -> Self {
        Self(BufReader::new(stream))
    }

    /// Sends a command and returns the texts and numbers of its reply in order. Null has none.
    pub(super) fn ask(&mut self, words: &[&str]) -> io::Result<Vec<String>> {
        let mut request = Vec::new();
        write!(request, "*{}\r\n", words.len())?;
        words.iter().try_for_each(|word| write!(request, "${}\r\n{word}\r\n", word.len()))?;
        self.0.get_mut().write_all(&request)?;
        self.0.get_mut().flush()?;
        let mut parts = Vec::new();
        self.read(&mut parts)?;
        Ok(parts)
    }

    fn read(&mut self, parts: &mut Vec<String>) -> io::Result<()> {
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        let line = line.trim_end();
        let Some((mark, rest)) = line.split_at_checked(1) else {
            return Err(ErrorKind::UnexpectedEof.into());
        };
        let length = || rest.parse::<usize>().map_err(io::Error::other);
        match mark {
            "*" | "$" if rest == "-1" => {}
            "*" => (0..length()?).try_for_each(|_| self.read(parts))?,
            "$" => {
                let mut text = vec![0; length()? + 2];
                self.0.read_exact(&mut text)?;
                text.truncate(text.len() - 2);
                parts.push(String::from_utf8_lossy(&text).into_owned());
            }
            "-" => return Err(io::Error::other(rest.to_owned())),
            "+" | ":" => parts.push(rest.to_owned()),
            _ => return Err(unreadable(line.as_bytes()[0])),
        }
        Ok(())
    }
}

/// The address and password of a running server.
#[derive(Args, Clone, Debug)]
pub(super) struct Server {
    /// Address of any server in the cluster
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:6379")]
    pub(super) server: String,
    /// Password of the server
    #[arg(long, value_name = "PASSWORD", env = "QUIPU_REQUIREPASS", hide_env_values = true)]
    pub(super) requirepass: Option<String>,
}

/// Longest time in which a server must reply. A command for the home fails after 10 seconds.
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);

/// Parts of errors, with the cause and the cure.
const CURES: [(&str, &str); 5] = [
    ("NOAUTH", "requires a password: set --requirepass"),
    ("accepts only TLS", "accepts only TLS: set --cacert"),
    ("CertificateRequired", "requires a certificate: set --cert and --key"),
    ("UnknownIssuer", "has a certificate that is not signed by a CA in --cacert"),
    ("InvalidContentType", "does not use TLS: omit --cacert"),
];

/// The same, with what encrypted connections and users need.
#[derive(Args, Clone, Debug)]
pub(super) struct Access {
    #[command(flatten)]
    server: Server,
    /// User to authenticate as
    #[arg(long, value_name = "NAME", default_value = "default")]
    user: String,
    /// Use TLS, and trust the CA certificates in this file
    #[arg(long, value_name = "FILE")]
    cacert: Option<PathBuf>,
    /// Client certificate, if the server requires one
    #[arg(long, value_name = "FILE", requires_all = ["key", "cacert"])]
    cert: Option<PathBuf>,
    /// Private key of the client certificate
    #[arg(long, value_name = "FILE", requires = "cert")]
    key: Option<PathBuf>,
}

impl Access {
    /// Returns the server's address, for messages.
    pub(super) fn address(&self) -> String {
        self.server.server.clone()
    }

    /// Returns the same access to the server at another `HOST:PORT`.
    pub(super) fn at(&self, address: &str) -> Self {
        let mut access = self.clone();
        address.clone_into(&mut access.server.server);
        access
    }

    /// Sends a command and returns the texts and numbers of its reply in order.
    pub(super) fn ask(&self, words: &[&str]) -> Result<Vec<String>, Exit> {
        self.call(words).map_err(|error| Exit::usage(self.problem(&error)))
    }

    pub(super) fn call(&self, words: &[&str]) -> io::Result<Vec<String>> {
        if let Some(authorities) = &self.cacert {
            let identity = self.cert.as_deref().zip(self.key.as_deref());
            return self.talk(Connection::new(connect(&self.server.server, authorities, identity)?), words);
        }
        let connection = Connection::open(&self.server.server)?;
        connection.set_patience(REPLY_TIMEOUT)?;
        self.talk(connection, words)
    }

    fn talk<S: Read + Write>(
        &self,
        mut connection: Connection<S>,
        words: &[&str],
    ) -> io::Result<Vec<String>> {
        if let Some(password) = self.server.requirepass.as_ref().filter(|password| !password.is_empty()) {
            connection.ask(&["AUTH", &self.user, password])?;
        }
        connection.ask(words)
    }

    /// Describes an error of the connection, or one that the server has replied with.
    pub(super) fn problem(&self, error: &io::Error) -> String {
        let (server, text) = (&self.server.server, error.to_string());
        if let Some((_, cure)) = CURES.iter().find(|(part, _)| text.contains(part)) {
            format!("{server} {cure}")
        } else if error.kind() == ErrorKind::Other {
            format!("{server} refuses: {text}")
        } else {
            format!("no answer from {server}: {text}")
        }
    }
}
