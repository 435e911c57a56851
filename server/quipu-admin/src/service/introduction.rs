//! The first message of a server: where it listens, and how to try it.

use std::path::PathBuf;

use quipu_server::{Config, DEFAULT_PORT, Fsync, Ready, Tls, TlsRule};

/// The parts of the first message that depend on the settings.
pub(super) struct Introduction {
    host: String,
    socket: Option<PathBuf>,
    data: PathBuf,
    fsync: Fsync,
    peers: Vec<String>,
    /// The flag with which other sites join.
    join_flag: &'static str,
    /// The options with which `redis-cli` logs in.
    login: &'static str,
    /// The command that the message suggests.
    example: &'static str,
    /// The line about encrypted connections, and the options with which `redis-cli` needs them.
    tls: (String, &'static str),
}

impl Introduction {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            host: config
                .bind
                .first()
                .map_or_else(String::new, ToString::to_string),
            socket: config
                .unix_socket
                .as_ref()
                .map(|socket| socket.path.clone()),
            data: config.data.clone(),
            fsync: config.fsync,
            peers: config.peers.clone(),
            join_flag: if config.shared_log.is_some() || config.ranges.is_some() {
                "the same --shared-log"
            } else {
                "--peer"
            },
            login: login(config),
            example: if config.is_witness() {
                "INFO replication"
            } else if config.shared_log.as_ref().is_some_and(|log| log.only_reads) {
                "GET likes:42"
            } else if config.ranges.is_some() {
                "-c INCR likes:42"
            } else {
                "INCR likes:42"
            },
            tls: tls_hints(&config.tls, config.has_only_tls()),
        }
    }

    /// Returns the message, with the port, name and peers that the server has reported.
    pub(super) fn text(
        &self,
        Ready {
            site,
            port,
            others,
            http,
            ..
        }: &Ready,
    ) -> String {
        let Self {
            host,
            socket,
            data,
            fsync,
            peers,
            join_flag,
            login,
            example,
            tls: (encrypted, tls),
        } = self;

        let peers = if others.is_empty() { peers } else { others };
        let peers = if peers.is_empty() {
            format!("none yet; others join with {join_flag}")
        } else {
            peers.join(", ")
        };
        let http: String = http.iter().flat_map(|line| ["\n", line.as_str()]).collect();

        let option = if *port == DEFAULT_PORT {
            String::new()
        } else {
            format!(" -p {port}")
        };
        let (endpoint, option) = match socket.as_ref().map(|path| path.display()) {
            Some(path) if *port == 0 => (path.to_string(), format!(" -s {path}")),
            Some(path) => (format!("{host}:{port}\nsocket {path}"), option),
            None => (format!("{host}:{port}"), option),
        };
        format!(
            "site {site} listens on {endpoint}{encrypted}\ndata   {} (fsync {fsync})\npeers  {peers}{http}\ntry    redis-cli{option}{tls}{login} {example}",
            data.display()
        )
    }
}

/// Returns the options with which `redis-cli` logs in, or an empty string.
pub(super) const fn login(config: &Config) -> &'static str {
    if config.password.is_some() {
        " -a PASSWORD"
    } else if config.acl_file.is_some() || !config.users.is_empty() {
        " --user USER -a PASSWORD"
    } else {
        ""
    }
}

/// Returns the startup message's line about TLS, and the options that `redis-cli` needs to connect. Either can be
/// empty.
fn tls_hints(tls: &Tls, has_only_tls: bool) -> (String, &'static str) {
    match tls.port {
        Some(_) if has_only_tls && tls.auth_clients() == TlsRule::Yes => (
            "\ntls    required".to_owned(),
            " --tls --cacert CA_FILE --cert CERT_FILE --key KEY_FILE",
        ),
        Some(_) if has_only_tls => ("\ntls    required".to_owned(), " --tls --cacert CA_FILE"),
        Some(port) => (format!("\ntls    port {port}"), ""),
        None if tls.cert_file.is_some() => ("\ntls    accepted".to_owned(), ""),
        None => (String::new(), ""),
    }
}
