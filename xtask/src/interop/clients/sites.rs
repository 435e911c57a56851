//! Runs `quipu serve`: one site, or several with a delay between them.

use std::fs::OpenOptions;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};

use super::options::Options;
use crate::bench::server::Client;
use crate::command::run_quietly;

#[expect(dead_code, clippy::unwrap_used, reason = "the file belongs to tests")]
#[path = "../../../../tests/server/proxy.rs"]
mod proxy;
pub(crate) use proxy::Proxy;

/// Held from the choice of a free port until its server listens, so that no other site or proxy takes the port.
static PORTS: Mutex<()> = Mutex::new(());

/// The names of the sites, in the order of their start.
const NAMES: [&str; 3] = ["paris", "tokyo", "oslo"];

/// Two or three sites that are linked through proxies. The first is the home.
pub(crate) struct Cluster {
    pub(crate) sites: Vec<Site>,
    proxies: Vec<Proxy>,
}

impl Cluster {
    /// Starts the home, configures it, and starts the other sites: one, or two with `--failover`. Returns when they
    /// have the home's data.
    pub(crate) fn start(
        options: &Options,
        data: &Path,
        round_trip_ms: u64,
        configure: impl Fn(&Site) -> Result<()>,
    ) -> Result<Self> {
        let mut cluster = Self {
            sites: Vec::new(),
            proxies: Vec::new(),
        };
        let address = |proxy: &Proxy| format!("127.0.0.1:{}", proxy.port);
        let site_count = if options.has_failover { 3 } else { 2 };

        for name in &NAMES[..site_count] {
            let proxy = {
                let _ports = PORTS.lock().unwrap_or_else(PoisonError::into_inner);
                Proxy::start()
            };
            proxy.shape(round_trip_ms / 2, None);

            let mut args = match cluster.proxies.first() {
                Some(home) => vec!["--peer".to_owned(), address(home)],
                None => options.first_site_args(),
            };
            args.extend(["--announce".to_owned(), address(&proxy)]);
            let site = Site::start(&options.program, data, name, &args)?;
            proxy.set_target(site.port);

            match cluster.sites.first() {
                Some(home) => home.wait_for_link(&site)?,
                None => configure(&site)?,
            }
            cluster.sites.push(site);
            cluster.proxies.push(proxy);
        }
        Ok(cluster)
    }

    /// The ports of the first two sites.
    pub(crate) fn ports(&self) -> [u16; 2] {
        [0, 1].map(|site| self.sites[site].port)
    }

    /// Cuts all links, sleeps for `duration`, and heals them.
    pub(crate) fn partition(&self, duration: Duration) {
        self.proxies.iter().for_each(Proxy::cut);
        thread::sleep(duration);
        self.proxies.iter().for_each(Proxy::heal);
    }
}

/// A running server.
pub(crate) struct Site {
    name: String,
    command: Command,
    child: Child,
    pub(crate) port: u16,
}

impl Drop for Site {
    fn drop(&mut self) {
        self.kill();
    }
}

impl Site {
    /// Starts a server on a free port, and waits until it serves. Its log is `NAME.log` in `data`.
    pub(crate) fn start(
        program: &Path,
        data: &Path,
        name: &str,
        options: &[String],
    ) -> Result<Self> {
        let log = std::fs::create_dir_all(data)
            .and_then(|()| {
                OpenOptions::new()
                    .create(true)
                    .append(true)
                    .open(data.join(format!("{name}.log")))
            })
            .with_context(|| format!("cannot write into {}", data.display()))?;

        let ports = PORTS.lock().unwrap_or_else(PoisonError::into_inner);
        let free = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
        let port = free.context("no free port")?.port();

        let mut command = Command::new(program);
        command
            .args([
                "serve",
                "--site",
                name,
                "--port",
                &port.to_string(),
                "--data",
            ])
            .arg(data.join(name));
        command
            .args(options)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log);
        let child = command
            .spawn()
            .with_context(|| format!("cannot start {}", program.display()))?;
        let site = Self {
            name: name.to_owned(),
            command,
            child,
            port,
        };

        let failed = |error| anyhow!("{error:#}; see {name}.log in {}", data.display());
        // Any reply shows that the server has bound its port.
        site.wait_for("PING", "").map_err(failed)?;

        drop(ports);
        site.wait_for("PING", "+PONG").map_err(failed)?;
        Ok(site)
    }

    pub(crate) fn kill(&mut self) {
        // It may have ended by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// Starts the server again after it was killed.
    pub(crate) fn restart(&mut self) -> Result<()> {
        self.child = self.command.spawn().context("cannot restart a site")?;
        self.wait_for("PING", "+PONG")
    }

    /// Runs `quipu home` with these arguments against this site.
    pub(crate) fn run_home_command(&self, args: &[&str]) -> Result<()> {
        let mut home = Command::new(self.command.get_program());
        home.args(["home", "--server", &format!("127.0.0.1:{}", self.port)])
            .args(args);
        run_quietly(&mut home, &[0]).map(drop)
    }

    /// Fails unless this site is the elected home.
    pub(crate) fn ensure_leader(&self) -> Result<()> {
        let info = Client::new(self.port)?.call(&["INFO"])?.concat();
        let info = String::from_utf8_lossy(&info);
        let field = |name| info.lines().find_map(|line| line.strip_prefix(name));
        match field("home_leader:") {
            Some(leader) if leader == self.name => Ok(()),
            leader => Err(anyhow!(
                "the elected home is {}, not {}",
                leader.unwrap_or("missing"),
                self.name
            )),
        }
    }

    /// Waits for at most 30 seconds until this site is the elected home.
    pub(crate) fn wait_until_leader(&self) -> Result<()> {
        for _ in 0..600 {
            if self.ensure_leader().is_ok() {
                break;
            }
            thread::sleep(Duration::from_millis(50));
        }
        self.ensure_leader()
    }

    /// Sets the consistency mode of the keys with this prefix.
    pub(crate) fn set_mode(&self, prefix: &str, mode: &str) -> Result<()> {
        self.wait_for(&format!("QUIPU.CONSISTENCY {prefix} {mode}"), "+OK")
    }

    /// Waits until replication works in both directions between this site and `other`.
    fn wait_for_link(&self, other: &Self) -> Result<()> {
        self.wait_for("SET linked 1", "+OK")?;
        other.wait_for("EXISTS linked", ":1")?;
        other.wait_for("DEL linked", ":")?;
        self.wait_for("EXISTS linked", ":0")
    }

    /// Repeats an inline command for up to 30 seconds, until its raw RESP reply starts with `expected`.
    pub(crate) fn wait_for(&self, command: &str, expected: &str) -> Result<()> {
        for _ in 0..600 {
            if self
                .query(command)
                .is_some_and(|reply| reply.starts_with(expected))
            {
                return Ok(());
            }
            thread::sleep(Duration::from_millis(50));
        }
        Err(anyhow!(
            "the server at port {} answers `{command}` with {:?}",
            self.port,
            self.query(command)
        ))
    }

    /// Sends an inline command on a new connection. Returns the first line of the reply, or `None` after an I/O error.
    fn query(&self, command: &str) -> Option<String> {
        let mut stream = TcpStream::connect(("127.0.0.1", self.port)).ok()?;
        stream
            .set_read_timeout(Some(Duration::from_secs(30)))
            .ok()?;
        stream.write_all(format!("{command}\r\n").as_bytes()).ok()?;
        BufReader::new(stream).lines().next()?.ok()
    }
}
