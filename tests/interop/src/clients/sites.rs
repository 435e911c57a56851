//! Runs `quipu serve`: one site, or several with a delay between them.

use std::fs::OpenOptions;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result};
use quipu_testkit::{Client, Proxy, Run, Server, TIMEOUT};

use super::options::Options;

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
            let proxy = Proxy::start();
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

/// A running server. Its output is appended to `NAME.log` beside its data directory whenever it ends.
pub(crate) struct Site {
    name: String,
    program: PathBuf,
    log_file: PathBuf,
    server: Server,
    pub(crate) port: u16,
}

impl Drop for Site {
    fn drop(&mut self) {
        self.save_log();
    }
}

impl Site {
    /// Starts a server with its files in `data`, and waits until it serves.
    pub(crate) fn start(
        program: &Path,
        data: &Path,
        name: &str,
        options: &[String],
    ) -> Result<Self> {
        let mut command = Command::new(program);
        command
            .args(["serve", "--site", name, "--data"])
            .arg(data.join(name))
            .args(options);

        let server = Server::try_start(name, command)?;
        let site = Self {
            name: name.to_owned(),
            program: program.to_owned(),
            log_file: data.join(format!("{name}.log")),
            port: server.port(),
            server,
        };
        site.wait_for("PING", "+PONG")?;
        Ok(site)
    }

    pub(crate) fn kill(&mut self) {
        self.server.process.kill();
    }

    /// Starts the server again after it was killed.
    pub(crate) fn restart(&mut self) -> Result<()> {
        self.save_log();
        self.server.try_restart()?;
        self.wait_for("PING", "+PONG")
    }

    /// Writes this many small keys, whose prefix is `cart:`.
    pub(crate) fn fill(&self, keys: usize) -> Result<()> {
        const BATCH: usize = 1000;
        for first in (0..keys).step_by(BATCH) {
            let pairs = (first..first + BATCH).map(|key| format!("cart:{key} {key:060}"));
            let command = format!("MSET {}", pairs.collect::<Vec<_>>().join(" "));
            let mut client = Client::try_connect(self.port)?;
            client.try_send(&[command.split(' ').collect::<Vec<_>>()])?;
            client.try_reply()?.flatten()?;
        }
        Ok(())
    }

    /// Returns true if the latest start took long enough to answer clients with `LOADING`.
    pub(crate) fn has_loaded_slowly(&self) -> bool {
        self.server
            .process
            .log()
            .contains("loaded the data directory")
    }

    /// Runs `quipu home` with these arguments against this site.
    pub(crate) fn run_home_command(&self, args: &[&str]) -> Result<()> {
        let mut home = Command::new(&self.program);
        home.args(["home", "--server", &format!("127.0.0.1:{}", self.port)])
            .args(args)
            .try_run_expecting(&[0], TIMEOUT)?;
        Ok(())
    }

    /// Returns true if this site is the elected home.
    pub(crate) fn is_leader(&self) -> bool {
        let field = format!("home_leader:{}\\r", self.name);
        self.query("INFO").is_some_and(|info| info.contains(&field))
    }

    /// Waits until this site is the elected home.
    pub(crate) fn wait_until_leader(&self) -> Result<()> {
        let attempt = || self.is_leader().then_some(());
        Ok(self.server.process.try_until("its election", attempt)?)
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

    /// Repeats a command until its reply starts with `expected`.
    pub(crate) fn wait_for(&self, command: &str, expected: &str) -> Result<()> {
        let attempt = || {
            self.query(command)
                .filter(|reply| reply.starts_with(expected))
        };
        let reply = self
            .server
            .process
            .try_until(&format!("`{expected}`"), attempt);
        reply
            .map(drop)
            .with_context(|| format!("`{command}` is answered with {:?}", self.query(command)))
    }

    /// Sends a command on a new connection. Returns the text of the reply, or `None` after an I/O error.
    fn query(&self, command: &str) -> Option<String> {
        Client::try_connect(self.port).ok()?.try_call(command).ok()
    }

    fn save_log(&self) {
        let file = OpenOptions::new()
            .create(true)
            .append(true)
            .open(&self.log_file);
        // The log only helps to explain a failure, so its loss is not one.
        let _ = file.and_then(|mut file| file.write_all(self.server.process.log().as_bytes()));
    }
}
