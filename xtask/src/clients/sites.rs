//! Runs `quipu serve`: one site, or two with a delay between them.

use std::fs::OpenOptions;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use super::options::Options;
use crate::command::run_quietly;

#[expect(dead_code, clippy::unwrap_used, reason = "the file belongs to tests")]
#[path = "../../../crates/quipu/tests/serve/proxy.rs"]
mod proxy;
use proxy::Proxy;

/// Held from the choice of a free port until its server listens, so that no other site or proxy takes the port.
static PORTS: Mutex<()> = Mutex::new(());

/// Two sites that are linked through proxies. The first is the home.
pub(crate) struct Pair {
    pub(crate) sites: [Site; 2],
    proxies: [Proxy; 2],
}

impl Pair {
    /// Starts the home, configures it, and starts the other site. Returns when that site has the home's data.
    pub(crate) fn start(
        options: &Options,
        data: &Path,
        round_trip_ms: u64,
        configure: impl Fn(&Site) -> Result<(), String>,
    ) -> Result<Self, String> {
        let proxies = [(); 2].map(|()| {
            let _ports = PORTS.lock().unwrap_or_else(PoisonError::into_inner);
            Proxy::start()
        });
        let address = |proxy: &Proxy| format!("127.0.0.1:{}", proxy.port);
        let start = |name, proxy: &Proxy, mut arguments: Vec<String>| {
            arguments.extend(["--announce".to_owned(), address(proxy)]);
            proxy.shape(round_trip_ms / 2, None);
            Site::start(&options.program, data, name, &arguments).inspect(|site| proxy.lead_to(site.port))
        };
        let paris = start("paris", &proxies[0], options.of_first_site())?;
        configure(&paris)?;
        let tokyo = start("tokyo", &proxies[1], vec!["--peer".to_owned(), address(&proxies[0])])?;
        paris.wait_for("SET linked 1", "+OK")?;
        tokyo.wait_for("EXISTS linked", ":1")?;
        tokyo.wait_for("DEL linked", ":")?;
        paris.wait_for("EXISTS linked", ":0")?;
        Ok(Self { sites: [paris, tokyo], proxies })
    }

    pub(crate) fn ports(&self) -> [u16; 2] {
        self.sites.each_ref().map(|site| site.port)
    }

    /// Cuts the link for a while.
    pub(crate) fn partition(&self, duration: Duration) {
        self.proxies.iter().for_each(Proxy::cut);
        thread::sleep(duration);
        self.proxies.iter().for_each(Proxy::heal);
    }
}

/// A running server.
pub(crate) struct Site {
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
    pub(crate) fn start(program: &Path, data: &Path, name: &str, options: &[String]) -> Result<Self, String> {
        let log = std::fs::create_dir_all(data)
            .and_then(|()| {
                OpenOptions::new().create(true).append(true).open(data.join(format!("{name}.log")))
            })
            .map_err(|error| format!("cannot write into {}: {error}", data.display()))?;
        let ports = PORTS.lock().unwrap_or_else(PoisonError::into_inner);
        let free = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
        let port = free.map_err(|error| format!("no free port: {error}"))?.port();
        let mut command = Command::new(program);
        command.args(["serve", "--site", name, "--port", &port.to_string(), "--data"]).arg(data.join(name));
        command.args(options).stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        let child =
            command.spawn().map_err(|error| format!("cannot start {}: {error}", program.display()))?;
        let site = Self { command, child, port };
        let failed = |error| format!("{error}; see {name}.log in {}", data.display());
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
    pub(crate) fn restart(&mut self) -> Result<(), String> {
        self.child = self.command.spawn().map_err(|error| format!("cannot restart a site: {error}"))?;
        self.wait_for("PING", "+PONG")
    }

    /// Runs `quipu home` with these arguments.
    pub(crate) fn configure(&self, arguments: &[&str]) -> Result<(), String> {
        let mut home = Command::new(self.command.get_program());
        home.args(["home", "--server", &format!("127.0.0.1:{}", self.port)]).args(arguments);
        run_quietly(&mut home, &[0]).map(drop)
    }

    pub(crate) fn set_mode(&self, prefix: &str, mode: &str) -> Result<(), String> {
        self.wait_for(&format!("QUIPU.CONSISTENCY {prefix} {mode}"), "+OK")
    }

    /// Repeats a command for 30 seconds, until its reply starts with `expected`.
    pub(crate) fn wait_for(&self, command: &str, expected: &str) -> Result<(), String> {
        for _ in 0..600 {
            if self.ask(command).is_some_and(|reply| reply.starts_with(expected)) {
                return Ok(());
            }
            thread::sleep(Duration::from_millis(50));
        }
        Err(format!("the server at port {} answers `{command}` with {:?}", self.port, self.ask(command)))
    }

    /// Returns the first line of a command's reply.
    fn ask(&self, command: &str) -> Option<String> {
        let mut stream = TcpStream::connect(("127.0.0.1", self.port)).ok()?;
        stream.set_read_timeout(Some(Duration::from_secs(30))).ok()?;
        stream.write_all(format!("{command}\r\n").as_bytes()).ok()?;
        BufReader::new(stream).lines().next()?.ok()
    }
}
