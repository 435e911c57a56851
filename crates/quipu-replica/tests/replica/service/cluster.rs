//! Three processes of the example `service`, on a network that a test can partition.

#![expect(clippy::disallowed_methods, reason = "real processes need real time")]

use std::io::{self, BufRead, BufReader};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, mpsc};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use tempfile::TempDir;

const NAMES: [&str; 3] = ["paris", "tokyo", "lima"];
pub(super) const TIMEOUT: Duration = Duration::from_mins(1);

/// The example's program. `cargo test` builds it, unless it is told to build only one test.
static PROGRAM: LazyLock<PathBuf> = LazyLock::new(|| {
    let test = env::current_exe().unwrap();
    // Cargo's lock marks `target/PROFILE`.
    let profile = test.ancestors().find(|it| it.join(".cargo-lock").exists());
    let profile = profile.unwrap();
    let program = profile.join("examples/service");

    let modified = |path: &Path| path.metadata().and_then(|file| file.modified()).ok();
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut sources = ["src", "examples"]
        .into_iter()
        .flat_map(|name| fs::read_dir(package.join(name)).unwrap());
    if sources.all(|source| modified(&source.unwrap().path()) < modified(&program)) {
        return program;
    }

    let target = profile.parent().unwrap();
    let mut cargo = Command::new(env!("CARGO"));
    cargo
        .args([
            "build",
            "--quiet",
            "--profile=test",
            "--example=service",
            "--target-dir",
        ])
        .arg(target);
    assert!(cargo.current_dir(package).status().unwrap().success());
    target.join("debug/examples/service")
});

/// A running process. Dropping this value kills it.
pub(super) struct Process(Child);

impl Process {
    /// Starts a service. Returns it with its replica id and address, or else its error message.
    pub(super) fn start(command: &mut Command) -> Result<(Self, String, SocketAddr), String> {
        let mut process = Self(command.stderr(Stdio::piped()).spawn().unwrap());
        let stderr = BufReader::new(process.0.stderr.take().unwrap());
        let (sender, receiver) = mpsc::channel();
        thread::spawn(move || {
            // Later lines are dropped, so that the pipe never fills.
            for line in stderr.lines().map_while(Result::ok) {
                let _ = sender.send(line);
            }
        });

        let line = receiver.recv_timeout(TIMEOUT).expect("it listens or exits");
        match line.split_once(" listens on ") {
            Some((id, address)) => Ok((process, id.to_owned(), address.parse().unwrap())),
            None => Err(line),
        }
    }
}

impl Drop for Process {
    /// Sends `SIGKILL`, like `kill -9`.
    fn drop(&mut self) {
        self.0.kill().expect("a child");
        self.0.wait().expect("a child");
    }
}

#[derive(Default)]
struct Network {
    addresses: [Option<SocketAddr>; 3],
    is_partitioned: bool,
    connections: Vec<TcpStream>,
}

pub(super) struct Cluster {
    processes: [Option<Process>; 3],
    /// Peers reach each process through a proxy, whose port stays bound while the process is down.
    proxies: [SocketAddr; 3],
    network: Arc<Mutex<Network>>,
    root: TempDir,
}

impl Cluster {
    /// Creates a cluster in which no process runs yet.
    pub(super) fn new() -> Self {
        let network = Arc::default();
        Self {
            processes: Default::default(),
            proxies: [0, 1, 2].map(|node| start_proxy(node, Arc::clone(&network))),
            network,
            root: tempfile::tempdir().expect("a directory"),
        }
    }

    pub(super) fn running() -> Self {
        let mut cluster = Self::new();
        for node in 0..3 {
            cluster.start(node);
        }
        cluster
    }

    /// The command that starts a node, without its peers.
    pub(super) fn command(&self, node: usize) -> Command {
        let mut command = Command::new(&*PROGRAM);
        command.current_dir(&self.root);
        command.args([NAMES[node], "127.0.0.1:0"]);
        command
    }

    /// Starts a node, and returns its replica id.
    pub(super) fn start(&mut self, node: usize) -> String {
        let peers = (0..3).filter(|&peer| peer != node);
        let mut command = self.command(node);
        command.args(peers.map(|peer| self.proxies[peer].to_string()));

        let (process, id, address) = Process::start(&mut command).expect("it starts");
        self.processes[node] = Some(process);
        self.network().addresses[node] = Some(address);
        id
    }

    pub(super) fn kill(&mut self, node: usize) {
        self.network().addresses[node] = None;
        self.processes[node] = None;
    }

    /// Sends `SIGTERM`, and waits until the process has ended.
    #[cfg(target_os = "linux")]
    pub(super) fn terminate(&mut self, node: usize) {
        let Process(child) = self.processes[node].as_mut().expect("it runs");
        let kill = format!("kill {}", child.id());
        assert!(
            Command::new("sh")
                .args(["-c", &kill])
                .status()
                .unwrap()
                .success()
        );

        let deadline = Instant::now() + TIMEOUT;
        while child.try_wait().unwrap().is_none() {
            assert!(Instant::now() < deadline, "the process does not end");
            thread::sleep(Duration::from_millis(10));
        }
        self.kill(node);
    }

    /// Separates all nodes from each other. Clients still reach them.
    pub(super) fn partition(&self) {
        let mut network = self.network();
        network.is_partitioned = true;
        for connection in network.connections.drain(..) {
            let _ = connection.shutdown(Shutdown::Both);
        }
    }

    pub(super) fn heal(&self) {
        self.network().is_partitioned = false;
    }

    pub(super) fn directory(&self, node: usize) -> PathBuf {
        self.root.path().join(format!("{}.data", NAMES[node]))
    }

    pub(super) fn log(&self, node: usize) -> PathBuf {
        self.directory(node).join("log")
    }

    pub(super) fn url(&self, node: usize, path: &str) -> String {
        format!(
            "http://{}{path}",
            self.network().addresses[node].expect("it runs")
        )
    }

    pub(super) fn get(&self, node: usize, path: &str) -> u32 {
        let mut response = http().get(self.url(node, path)).call().unwrap();
        response
            .body_mut()
            .read_to_string()
            .unwrap()
            .trim()
            .parse()
            .unwrap()
    }

    /// Polls until all nodes give the expected reply.
    #[track_caller]
    pub(super) fn wait_for(&self, path: &str, expected: u32) {
        let deadline = Instant::now() + TIMEOUT;
        for (node, name) in NAMES.iter().enumerate() {
            let mut reply = self.get(node, path);
            while reply != expected && Instant::now() < deadline {
                thread::sleep(Duration::from_millis(10));
                reply = self.get(node, path);
            }
            assert_eq!(reply, expected, "{path} at {name}");
        }
    }

    fn network(&self) -> MutexGuard<'_, Network> {
        self.network.lock().expect("not poisoned")
    }
}

/// Starts a proxy that passes connections to `node`. Returns its address.
fn start_proxy(node: usize, network: Arc<Mutex<Network>>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("bound");

    thread::spawn(move || {
        for peer in listener.incoming().flatten() {
            let mut network = network.lock().expect("not poisoned");
            if let (Some(target), false) = (network.addresses[node], network.is_partitioned)
                && let Ok(target) = TcpStream::connect_timeout(&target, TIMEOUT)
            {
                forward(&peer, &target);
                forward(&target, &peer);
                network.connections.push(target);
            }
        }
    });
    address
}

/// Copies bytes in the background, until either side is killed or cut off.
fn forward(from: &TcpStream, to: &TcpStream) {
    let (mut from, mut to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
    thread::spawn(move || {
        let _ = io::copy(&mut from, &mut to);
        let _ = to.shutdown(Shutdown::Both);
    });
}

pub(super) fn http() -> ureq::Agent {
    let config = ureq::config::Config::builder().proxy(None);
    config.timeout_global(Some(TIMEOUT)).build().new_agent()
}
