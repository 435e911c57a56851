//! End-to-end tests of `quipu serve`, with real processes, sockets and disks.
//!
//! Most tests start a [`Site`] and talk to it through a [`Client`]. The first site of a cluster, usually paris, is its
//! home. A [`proxy::Proxy`] between sites adds delays and partitions.
//!
//! A test that needs another program is marked `ignore`, and fails if it runs without that program. `cargo xtask setup`
//! provides the programs, and `cargo xtask test` runs the tests whose programs are present.

#![expect(clippy::unwrap_used, reason = "a test that cannot continue has failed")]

mod arguments;
mod blocking;
mod buffers;
mod certificates;
mod client;
mod clients;
#[cfg(target_os = "linux")]
mod clocks;
mod commands;
mod crashes;
mod credentials;
mod deploy;
#[cfg(target_os = "linux")]
mod disk_errors;
mod doctor;
mod eviction;
mod exactly_once;
mod failover;
mod following;
mod formats;
mod homes;
mod hostile;
mod http;
mod http_limits;
#[cfg(target_os = "linux")]
mod large_values;
mod log_faults;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod lua;
mod messages;
mod metrics;
mod migration;
mod nats;
mod nats_setups;
mod pairwise;
mod process;
mod prometheus;
mod protocol;
mod proxy;
mod pubsub;
mod ranges;
mod readiness;
mod redis;
mod redis_conf;
mod repair;
mod scripts;
mod sentinel;
mod settings;
mod sharded_http;
mod shared_log;
mod sites;
mod slow_link;
mod states;
mod stock;
mod streams;
mod tls;
mod tools;
mod tracking;
mod upgrade;
mod urls;
mod users;

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::{Duration, Instant};

use client::Client;
use tools::{tool, tool_command};

/// The timeout of polling, of sockets, and of waiting for a process to listen or to exit.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A `quipu serve` process. Dropping it kills the process and removes its directory.
struct Site {
    child: Child,
    port: u16,
    /// The working directory. The data directory is its subdirectory `data`.
    dir: TempDir,
    name: String,
    /// More arguments, separated by spaces. A test can change them before a restart.
    options: String,
    /// The server's stderr since its latest start, without the lines up to "listens on".
    log: Log,
}

type Log = Arc<Mutex<String>>;

impl Site {
    /// Starts a server on a free port and waits until it listens.
    fn start(name: &str, options: &str) -> Self {
        Self::start_as(&program(), name, options)
    }

    /// Like [`Self::start`], but runs `program`, such as another release or a wrapper script.
    fn start_as(program: &OsStr, name: &str, options: &str) -> Self {
        Self::launch(program, TempDir::new(), name, options)
    }

    /// Starts a server on the subdirectory `data` of `dir`.
    fn start_in(dir: TempDir, name: &str, options: &str) -> Self {
        Self::launch(&program(), dir, name, options)
    }

    fn launch(program: &OsStr, dir: TempDir, name: &str, options: &str) -> Self {
        let (child, port, log) = launch(program, &dir, name, options);
        Self {
            child,
            port,
            dir,
            name: name.to_owned(),
            options: options.to_owned(),
            log,
        }
    }

    /// Starts a server that joins the cluster of `other`, and waits until it has loaded the cluster's data.
    fn join(name: &str, other: &Self) -> Self {
        let site = Self::start(name, &format!("--peer 127.0.0.1:{}", other.port));
        site.client()
            .until("EXISTS k", |reply| reply.starts_with(':'));
        site
    }

    /// Waits until this site accepts writes and another site has acknowledged one, so that the cluster knows it as a
    /// member. Sets and deletes the key `member`.
    fn until_member(&self) {
        let mut client = self.client();
        client.until("SET member 1", |reply| reply == "+OK");
        client.expect(&[("DEL member", ":1"), ("WAIT 1 0", ":1")]);
    }

    /// Opens a new connection.
    fn client(&self) -> Client {
        Client::connect(self.port)
    }

    /// Waits until the server has logged `text`, and checks that it has done so only once.
    fn until_reported(&self, text: &str) {
        let count = || self.log.lock().unwrap().matches(text).count();
        wait_for(text, || (count() > 0).then_some(()));
        assert_eq!(count(), 1);
    }

    /// Returns a number from `INFO`.
    fn info(&self, name: &str) -> u64 {
        let info = self.client().call("INFO everything");
        let value = info
            .split(&format!("\\n{name}:"))
            .nth(1)
            .and_then(|rest| rest.split('\\').next());
        value
            .and_then(|value| value.parse().ok())
            .unwrap_or_else(|| panic!("no number `{name}` in {info}"))
    }

    /// Returns the value of a metric. `name` includes the labels, if there are any.
    fn metric(&self, name: &str) -> u64 {
        let mut scraper = self.client();
        scraper.send(b"GET /metrics HTTP/1.1\r\n\r\n");
        let text = scraper.read_until_closed().replace("\\\"", "\"");
        let value = text
            .split("\\n")
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok());
        value.unwrap_or_else(|| panic!("no metric `{name}` in {text}"))
    }

    /// Limits the size of the server's files to simulate a full disk. `bytes` is a number or `unlimited`.
    #[cfg(target_os = "linux")]
    fn limit_file_size(&self, bytes: &str) {
        let arguments = [
            format!("--pid={}", self.child.id()),
            format!("--fsize={bytes}:unlimited"),
        ];
        assert!(
            Command::new("prlimit")
                .args(arguments)
                .status()
                .unwrap()
                .success()
        );
    }

    /// Sends SIGKILL, and waits until the process has exited.
    fn kill(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    /// Sends SIGTERM, waits until the process has exited, and returns its exit code.
    fn stop(&mut self) -> Option<i32> {
        let id = self.child.id().to_string();
        assert!(Command::new("kill").arg(&id).status().unwrap().success());
        wait_for("the server's exit", || self.child.try_wait().unwrap()).code()
    }

    /// Returns the names of the files in the data directory, ascending.
    fn files(&self) -> impl Iterator<Item = String> {
        let files = std::fs::read_dir(self.dir.0.join("data")).unwrap();
        let mut names: Vec<String> = files
            .map(|file| file.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort_unstable();
        names.into_iter()
    }

    /// Opens the newest file of the data directory whose name starts with `prefix`, for reading and writing. WAL
    /// segments start with `log-`, and snapshots with `copy-`.
    fn open_newest(&self, prefix: &str) -> File {
        let name = self
            .files()
            .filter(|name| name.starts_with(prefix))
            .last()
            .unwrap();
        let path = self.dir.0.join("data").join(name);
        File::options().read(true).write(true).open(path).unwrap()
    }

    /// Starts the server again with the same directory and options. The previous process must have exited. The port
    /// changes, unless the options set one.
    fn restart(&mut self) {
        self.restart_as(&program());
    }

    /// Like [`Self::restart`], but with the program of another release.
    fn restart_as(&mut self, program: &OsStr) {
        (self.child, self.port, self.log) = launch(program, &self.dir, &self.name, &self.options);
    }
}

impl Drop for Site {
    #[expect(clippy::print_stderr, reason = "the messages explain a failure")]
    fn drop(&mut self) {
        if std::thread::panicking()
            && let Ok(log) = self.log.lock()
        {
            eprintln!("{} has reported:\n{log}", self.name);
        }
        // It may have ended by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The program under test. `$QUIPU_PROGRAM` can name another release.
fn program() -> OsString {
    std::env::var_os("QUIPU_PROGRAM").unwrap_or_else(|| env!("CARGO_BIN_EXE_quipu").into())
}

/// Starts `quipu serve` in `dir`, and waits until it listens. Returns the process, its port and its log.
fn launch(program: &OsStr, dir: &TempDir, name: &str, options: &str) -> (Child, u16, Log) {
    let mut command = Command::new(program);
    command
        .args(["serve", "--port", "0", "--data", "data", "--site", name])
        .args(options.split_whitespace());
    let mut child = command
        .current_dir(&dir.0)
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();

    let mut lines = BufReader::new(child.stderr.take().unwrap())
        .lines()
        .map_while(Result::ok);
    let log = Log::default();
    let log_writer = Arc::clone(&log);
    let (sender, address) = mpsc::channel();
    std::thread::spawn(move || {
        let found = lines.find_map(|line| Some(line.split_once(" listens on ")?.1.to_owned()));
        // The test may have given up.
        let _ = sender.send(found);
        // The rest of the output must be read, or the server could block on writing it.
        lines.for_each(|line| *log_writer.lock().unwrap() += &(line + "\n"));
    });

    let Ok(Some(address)) = address.recv_timeout(TIMEOUT) else {
        // It may have ended by itself.
        let _ = child.kill();
        panic!("{name} does not listen; {}", child.wait().unwrap());
    };
    let port = address.rsplit_once(':').unwrap().1.parse().unwrap();
    (child, port, log)
}

/// A temporary directory that is removed on drop.
struct TempDir(PathBuf);

impl TempDir {
    fn new() -> Self {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        let path =
            std::env::temp_dir().join(format!("quipu-serve-{}-{number}", std::process::id()));
        // A killed test with the same process id may have left its data here.
        if path.exists() {
            std::fs::remove_dir_all(&path).unwrap();
        }
        std::fs::create_dir_all(&path).unwrap();
        Self(path)
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        // A directory that is left over does no harm.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// Reserves ten consecutive free ports below the ephemeral range, and returns the first one.
///
/// Tests may run in several processes, so a file lock reserves the ports until this process ends.
fn free_ports() -> u16 {
    const BLOCKS: u32 = 1000;
    static TRIED: AtomicU32 = AtomicU32::new(0);
    static LOCKS: Mutex<Vec<File>> = Mutex::new(Vec::new());

    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("ports");
    std::fs::create_dir_all(&dir).unwrap();

    wait_for("free ports", || {
        let block = (std::process::id() + TRIED.fetch_add(1, Ordering::Relaxed)) % BLOCKS;
        let first = 21_000 + 10 * u16::try_from(block).unwrap();
        let lock = File::create(dir.join(format!("{first}.lock"))).unwrap();
        lock.try_lock().ok()?;
        let is_free =
            (first..first + 10).all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok());
        is_free.then(|| {
            LOCKS.lock().unwrap().push(lock);
            first
        })
    })
}

/// Runs `action`, and then sets `is_over`, even after a panic. A scope waits for its threads before it reports a panic,
/// so it would hang if they kept running.
fn run_then_stop(is_over: &AtomicBool, action: impl FnOnce()) {
    let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(action));
    is_over.store(true, Ordering::Relaxed);
    result.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
}

/// Polls `attempt` until it returns `Some`. Panics after [`TIMEOUT`], with `what` in the message.
#[expect(clippy::disallowed_methods, reason = "servers run in real time")]
fn wait_for<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let begin = Instant::now();
    loop {
        if let Some(result) = attempt() {
            return result;
        }
        assert!(begin.elapsed() < TIMEOUT, "still waiting: {what}");
        std::thread::sleep(Duration::from_millis(2));
    }
}
