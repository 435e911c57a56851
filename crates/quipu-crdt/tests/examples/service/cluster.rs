//! Three processes of the example `service`, on a network that a test can partition.

#![expect(clippy::disallowed_methods, reason = "real processes need real time")]

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::{blocks, command};

const NAMES: [&str; 3] = ["paris", "tokyo", "lima"];
pub(super) const TIMEOUT: Duration = Duration::from_secs(20);

/// A start may have to compile the example.
const START_TIMEOUT: Duration = Duration::from_mins(5);

/// A running process. Dropping this value kills it.
pub(super) struct Process(Child);

impl Process {
    /// Starts a service. Returns it with its replica id and address, or else its error message.
    pub(super) fn start(command: &mut Command) -> Result<(Self, String, SocketAddr), String> {
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut process = Self(command.spawn().expect("the example starts"));

        let stdout = BufReader::new(process.0.stdout.take().expect("piped"));
        let (sender, receiver) = mpsc::channel();
        thread::spawn(move || sender.send(stdout.lines().next()));

        if let Some(Ok(line)) = receiver
            .recv_timeout(START_TIMEOUT)
            .expect("it listens or exits")
        {
            let (id, address) = line.split_once(" listens on ").expect("a greeting");
            return Ok((process, id.to_owned(), address.parse().expect("an address")));
        }

        let mut message = String::new();
        let stderr = process.0.stderr.as_mut().expect("piped");
        stderr.read_to_string(&mut message).expect("text");
        Err(message)
    }
}

impl Drop for Process {
    /// Sends `SIGKILL`, like `kill -9`. Cargo has replaced itself by the program.
    fn drop(&mut self) {
        self.0.kill().expect("a child");
        self.0.wait().expect("a child");
    }
}

#[derive(Default)]
struct Network {
    addresses: [Option<SocketAddr>; 3],
    is_partitioned: bool,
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
        let lines = blocks("service").swap_remove(0);
        let (line, _) = lines.split_once(" -- ").expect("has arguments");
        let mut command = command(line, self.root.path());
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

    /// Separates all nodes from each other. Clients still reach them.
    pub(super) fn partition(&self) {
        self.network().is_partitioned = true;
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

    pub(super) fn connect(&self, node: usize) -> TcpStream {
        let address = self.network().addresses[node].expect("it runs");
        TcpStream::connect_timeout(&address, TIMEOUT).expect("it listens")
    }

    pub(super) fn ask(&self, node: usize, request: &str) -> String {
        ask(&self.connect(node), request).expect("it answers")
    }

    /// Polls until all nodes give the expected reply.
    #[track_caller]
    pub(super) fn wait_for(&self, request: &str, expected: &str) {
        let deadline = Instant::now() + TIMEOUT;
        for (node, name) in NAMES.iter().enumerate() {
            let mut reply = self.ask(node, request);
            while reply != expected && Instant::now() < deadline {
                thread::sleep(Duration::from_millis(10));
                reply = self.ask(node, request);
            }
            assert_eq!(reply, expected, "`{request}` at {name}");
        }
    }

    fn network(&self) -> MutexGuard<'_, Network> {
        self.network.lock().expect("not poisoned")
    }
}

/// Starts a proxy that passes one request of each connection to `node`. Returns its address.
fn start_proxy(node: usize, network: Arc<Mutex<Network>>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("bound");

    thread::spawn(move || {
        for peer in listener.incoming().flatten() {
            // The lock is held during the request, so none reaches a node after a partition has begun.
            let network = network.lock().expect("not poisoned");
            if let (Some(target), false) = (network.addresses[node], network.is_partitioned) {
                // A peer may be killed during its request.
                let _ = forward(&peer, target);
            }
        }
    });
    address
}

fn forward(mut peer: &TcpStream, target: SocketAddr) -> io::Result<()> {
    let request = read_line(peer)?;
    let reply = ask(&TcpStream::connect_timeout(&target, TIMEOUT)?, &request)?;
    peer.write_all(format!("{reply}\n").as_bytes())
}

pub(super) fn ask(mut stream: &TcpStream, request: &str) -> io::Result<String> {
    stream.write_all(format!("{request}\n").as_bytes())?;
    read_line(stream)
}

pub(super) fn read_line(stream: &TcpStream) -> io::Result<String> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    let line = BufReader::new(stream).lines().next();
    line.ok_or(io::ErrorKind::UnexpectedEof)?
}
