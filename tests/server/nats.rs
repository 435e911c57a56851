//! A NATS server and a NATS cluster for the tests of the shared log. The log is named `shop`.

use std::io::{BufRead, BufReader, Read, Write};
use std::path::PathBuf;
use std::time::Duration;

use quipu_testkit::{
    Ports, Server, Signal, TIMEOUT, TempDir, temp_dir, tool_command, try_connect, try_wait_for,
    wait_for,
};
use serde_json::Value;

use crate::production;

/// A running NATS server.
pub(crate) struct Nats {
    server: Server,
    pub(crate) port: u16,
    pub(crate) dir: TempDir,
}

impl Nats {
    pub(crate) fn start() -> Self {
        Self::start_in(temp_dir())
    }

    /// Starts a server with the streams that are stored in `dir`, and with its configuration file `conf` if it exists.
    pub(crate) fn start_in(dir: TempDir) -> Self {
        let mut command = tool_command("nats-server");
        command
            .args(["--addr", "127.0.0.1", "--user", "ann", "--pass", "s3cret"])
            .args(["--jetstream", "--store_dir"])
            .arg(dir.path());
        let settings = dir.path().join("conf");
        if settings.exists() {
            command.arg("--config").arg(settings);
        }

        let server = Server::start("nats-server", command);
        let port = server.port();
        Self { server, port, dir }
    }

    /// Kills the server and starts it again with the same directory.
    pub(crate) fn restart(&mut self) {
        self.server.restart();
    }

    /// Kills the server, if it still runs.
    pub(crate) fn stop(&mut self) {
        self.server.process.kill();
    }

    /// Returns what the server has logged.
    pub(crate) fn log(&self) -> String {
        self.server.process.log()
    }

    /// Returns the flag that makes a site use the shared log on this server.
    pub(crate) fn option(&self) -> String {
        Self::option_at(self.port)
    }

    /// Returns the flag for a log at another port, such as that of a proxy.
    pub(crate) fn option_at(port: u16) -> String {
        format!("--log nats://ann:s3cret@127.0.0.1:{port}/shop")
    }

    /// Sends a NATS request, and returns the JSON reply. Panics if the reply is an error.
    pub(crate) fn request(&self, subject: &str, body: &str) -> Value {
        let reply = try_request(self.port, subject, body, TIMEOUT).unwrap();
        assert!(reply["error"].is_null(), "{subject}: {reply}");
        reply
    }

    /// Changes a setting of a stream.
    pub(crate) fn configure(&self, stream: &str, setting: &str, value: impl Into<Value>) {
        let mut config =
            self.request(&format!("$JS.API.STREAM.INFO.{stream}"), "")["config"].take();
        config[setting] = value.into();
        self.request(
            &format!("$JS.API.STREAM.UPDATE.{stream}"),
            &config.to_string(),
        );
    }

    /// Makes a stream refuse messages beyond a size.
    pub(crate) fn limit(&self, stream: &str, bytes: i64) {
        self.configure(stream, "discard", "new");
        self.configure(stream, "max_bytes", bytes);
    }

    /// Returns one subject for each snapshot: the one that holds its chunks.
    pub(crate) fn snapshots(&self) -> Vec<String> {
        let info = self.request(
            "$JS.API.STREAM.INFO.OBJ_shop",
            r#"{"subjects_filter":"$O.shop.C.>"}"#,
        );
        info["state"]["subjects"]
            .as_object()
            .into_iter()
            .flat_map(|subjects| subjects.keys().cloned())
            .collect()
    }

    /// Returns the directory with the messages of a stream.
    pub(crate) fn messages_dir(&self, stream: &str) -> PathBuf {
        self.dir
            .path()
            .join("jetstream/$G/streams")
            .join(stream)
            .join("msgs")
    }
}

/// Three clustered NATS servers, the *nodes* 0, 1 and 2.
pub(crate) struct NatsCluster {
    nodes: [Server; 3],
    /// False for a node that is killed, frozen or draining.
    is_healthy: [bool; 3],
    is_production: bool,
    _routes: Ports,
    _dir: TempDir,
}

impl NatsCluster {
    /// Starts the nodes, and waits until they can keep a stream with three replicas.
    pub(crate) fn start() -> Self {
        // A node that has lost the race described at `try_start` never recovers, so the cluster is replaced.
        (0..5)
            .find_map(|_| Self::try_start(false))
            .expect("a NATS cluster")
    }

    /// Starts nodes with the [`production`] configuration, whose log is named `quipu`.
    pub(crate) fn in_production() -> Self {
        (0..5)
            .find_map(|_| Self::try_start(true))
            .expect("a NATS cluster")
    }

    /// NATS 2.10.23 to 2.10.29 start the goroutine that sends Raft messages before they store the account that it reads.
    /// If it runs too early, the node sends no Raft message until it restarts. With one thread, that takes a preemption
    /// within a few instructions. The setting also covers [`Self::restart`].
    fn try_start(is_production: bool) -> Option<Self> {
        let dir = temp_dir();
        let ports = Ports::reserve(3);
        let route = |node: u16| format!("nats://127.0.0.1:{}", ports.first() + node);

        let nodes = [0, 1, 2].map(|node| {
            let name = format!("nats-{node}");
            let store = dir.path().join(&name);
            let mut command = if is_production {
                production::nats_command(&store)
            } else {
                let mut command = tool_command("nats-server-2.10");
                command
                    .args(["--addr", "127.0.0.1", "--user", "ann", "--pass", "s3cret"])
                    .args(["--jetstream", "--store_dir"])
                    .arg(store);
                command
            };
            command
                .env("GOMAXPROCS", "1")
                .args(["--name", &name, "--cluster_name", "test"])
                .args(["--cluster", &route(node)])
                .args(["--routes", &[0, 1, 2].map(route).join(",")]);
            Server::start(&name, command)
        });

        let cluster = Self {
            nodes,
            is_healthy: [true; 3],
            is_production,
            _routes: ports,
            _dir: dir,
        };
        let stream = r#"{"name":"ready","num_replicas":3}"#;
        let create = || cluster.attempt("$JS.API.STREAM.CREATE.ready", stream);
        try_wait_for("a stream", TIMEOUT / 2, create).ok()?;
        Some(cluster)
    }

    /// Returns the flag that makes a site use the shared log on any of the nodes.
    pub(crate) fn option(&self) -> String {
        if self.is_production {
            let urls = [0, 1, 2].map(|node| production::nats_url(self.port(node)));
            return format!("--log {}", urls.join(","));
        }

        let url = |node| format!("nats://ann:s3cret@127.0.0.1:{}", self.port(node));
        format!("--log {}/shop", [0, 1, 2].map(url).join(","))
    }

    pub(crate) const fn port(&self, node: usize) -> u16 {
        self.nodes[node].port()
    }

    /// Kills a node with `KILL`, freezes it with `STOP`, or drains it with `USR2` (lame duck mode).
    pub(crate) fn fail(&mut self, node: usize, signal: Signal) {
        self.nodes[node].process.signal(signal);
        self.is_healthy[node] = false;
    }

    pub(crate) fn until_logged(&self, node: usize, text: &str) {
        self.nodes[node].process.until_logged(text);
    }

    /// Starts a node again after it was killed.
    pub(crate) fn restart(&mut self, node: usize) {
        self.nodes[node].restart();
        self.is_healthy[node] = true;
    }

    /// Waits until a healthy node leads a stream, and returns that node.
    pub(crate) fn leader(&self, stream: &str) -> usize {
        wait_for("a leader", || {
            let info = self.request(&format!("$JS.API.STREAM.INFO.{stream}"), "");
            (0..3).find(|node| {
                self.is_healthy[*node] && info["cluster"]["leader"] == format!("nats-{node}")
            })
        })
    }

    /// Repeats a request at a healthy node until it succeeds, and returns the JSON reply.
    pub(crate) fn request(&self, subject: &str, body: &str) -> Value {
        wait_for(subject, || self.attempt(subject, body))
    }

    fn attempt(&self, subject: &str, body: &str) -> Option<Value> {
        let node = (0..3).find(|node| self.is_healthy[*node])?;
        let request = if self.is_production {
            try_request_in_production
        } else {
            try_request
        };
        request(self.port(node), subject, body, Duration::from_millis(500))
            .filter(|reply| reply["error"].is_null())
    }
}

/// Sends a NATS request, and returns the JSON reply if one arrives in time.
pub(crate) fn try_request(
    port: u16,
    subject: &str,
    body: &str,
    timeout: Duration,
) -> Option<Value> {
    let stream = try_connect(port).ok()?;
    stream.set_read_timeout(Some(timeout)).ok()?;
    exchange(stream, "ann", subject, body)
}

fn try_request_in_production(
    port: u16,
    subject: &str,
    body: &str,
    timeout: Duration,
) -> Option<Value> {
    let stream = try_connect(port).ok()?;
    stream.set_read_timeout(Some(timeout)).ok()?;

    // NATS introduces itself before TLS begins.
    BufReader::new(&stream).read_line(&mut String::new()).ok()?;
    exchange(production::encrypt(stream), "quipu", subject, body)
}

fn exchange(mut stream: impl Read + Write, user: &str, subject: &str, body: &str) -> Option<Value> {
    let login = format!(r#"CONNECT {{"verbose":false,"user":"{user}","pass":"s3cret"}}"#);
    let inbox = format!("_INBOX.{}", fastrand::u64(..));
    let size = body.len();
    write!(
        stream,
        "{login}\r\nSUB {inbox} 1\r\nPUB {subject} {inbox} {size}\r\n{body}\r\n"
    )
    .ok()?;

    let mut lines = BufReader::new(stream).lines().map_while(Result::ok);
    lines.find(|line| line.starts_with("MSG"))?;
    serde_json::from_str(&lines.next()?).ok()
}
