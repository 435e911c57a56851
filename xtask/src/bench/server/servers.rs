//! The processes under test, and `redis-benchmark`.

use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use super::Options;
use super::client::Client;
use crate::bench::processor_seconds;
use crate::command::{answers_version, run_quietly};

/// A server that is killed when this value is dropped.
pub(crate) struct Server {
    command: Command,
    process: Child,
    pub(crate) port: u16,
}

/// The settings of one run of `redis-benchmark`.
#[derive(Clone, Copy)]
pub(super) struct Load {
    pub(super) cores: &'static str,
    pub(super) connections: u32,
    pub(super) pipeline: u32,
    pub(super) requests: u32,
    /// The number of different values of `__rand_int__`.
    pub(super) names: u32,
}

impl Load {
    pub(super) const fn new(pipeline: u32, requests: u32) -> Self {
        Self {
            cores: "1",
            connections: 50,
            pipeline,
            requests,
            names: 100_000,
        }
    }
}

impl Server {
    /// Starts a program on some cores, and waits until it answers.
    pub(super) fn start(cores: &str, words: &[&str]) -> Result<Self, String> {
        let port = free_port()?;
        let mut command = Command::new("taskset");
        command
            .args(["--cpu-list", cores])
            .args(words)
            .args(["--port", &port.to_string()]);
        command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let process = command
            .spawn()
            .map_err(|error| format!("cannot start {}: {error}", words[0]))?;
        let server = Self {
            command,
            process,
            port,
        };
        server.wait_until("answers", || Ok(server.number(&["DBSIZE"]).is_ok()))?;
        Ok(server)
    }

    /// Kills the server, starts it again, and waits until it has loaded its data.
    pub(super) fn restart(&mut self) -> Result<(), String> {
        self.kill();
        self.process = self
            .command
            .spawn()
            .map_err(|error| format!("cannot restart a server: {error}"))?;
        self.wait_until("answers again", || Ok(self.number(&["DBSIZE"]).is_ok()))
    }

    /// Shuts the server down, and waits until it has ended.
    pub(super) fn shut_down(&mut self) -> Result<(), String> {
        self.ask(&["SHUTDOWN", "NOSAVE", "NOW"])?;
        for _ in 0..900 {
            if matches!(self.process.try_wait(), Ok(Some(_))) {
                return Ok(());
            }
            thread::sleep(Duration::from_millis(100));
        }
        Err(format!(
            "the server on port {} does not shut down",
            self.port
        ))
    }

    fn kill(&mut self) {
        // It may have ended by itself.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }

    /// Returns the reply to a command, which may be an error, as `redis-cli` prints it.
    pub(crate) fn ask(&self, words: &[&str]) -> Result<String, String> {
        let mut command = Command::new("redis-cli");
        run_quietly(
            command.args(["-p", &self.port.to_string()]).args(words),
            &[0],
        )
        .map(|ended| ended.printed)
    }

    pub(crate) fn number(&self, words: &[&str]) -> Result<f64, String> {
        let reply = self.ask(words)?;
        number(&reply).ok_or_else(|| format!("`{}` was answered with {reply}", words.join(" ")))
    }

    /// Returns the value of a line of `INFO`.
    pub(super) fn info(&self, name: &str) -> Result<f64, String> {
        let all = self.ask(&["INFO"])?;
        let value = all
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
            .and_then(number);
        value.ok_or_else(|| format!("INFO has no number {name}"))
    }

    /// Returns the CPU time of the server so far: in the program, and in the kernel.
    pub(super) fn processor_seconds(&self) -> Result<[f64; 2], String> {
        processor_seconds(self.process.id()).ok_or_else(|| "the server has ended".to_owned())
    }

    pub(super) fn cpu_seconds(&self) -> Result<f64, String> {
        self.processor_seconds()
            .map(|[program, kernel]| program + kernel)
    }

    /// Returns the peak resident size since the start or the previous call, in bytes.
    pub(super) fn take_peak(&self) -> Result<f64, String> {
        let folder = PathBuf::from(format!("/proc/{}", self.process.id()));
        let status = fs::read_to_string(folder.join("status")).unwrap_or_default();
        let peak = status
            .lines()
            .find_map(|line| number(line.strip_prefix("VmHWM:")?.strip_suffix("kB")?));
        fs::write(folder.join("clear_refs"), "5")
            .map_err(|error| format!("cannot reset the peak: {error}"))?;
        peak.map(|kilobytes| kilobytes * 1024.0)
            .ok_or_else(|| "the server has ended".to_owned())
    }

    /// Repeats a command, and returns the requests per second. Fails unless the server has run all without an error.
    pub(super) fn benchmark(&self, load: Load, words: &[&str]) -> Result<f64, String> {
        let counts = || {
            Ok::<_, String>((
                self.info("total_commands_processed")?,
                self.info("total_error_replies")?,
            ))
        };
        let before = counts()?;
        let mut command = Command::new("taskset");
        command.args(["--cpu-list", load.cores, "redis-benchmark", "--csv"]);
        let Load {
            connections,
            pipeline,
            requests,
            names,
            ..
        } = load;
        let port = self.port.into();
        for (flag, value) in [
            ("-p", port),
            ("-c", connections),
            ("-P", pipeline),
            ("-n", requests),
            ("-r", names),
        ] {
            command.args([flag, &value.to_string()]);
        }
        let printed = run_quietly(command.args(words), &[0])?.printed;
        let after = counts()?;
        let (commands, errors) = (after.0 - before.0, after.1 - before.1);
        if commands < requests.into() || errors > 0.0 {
            return Err(format!(
                "{requests} times {}: {commands} commands ran, with {errors} errors",
                words[0]
            ));
        }
        // The rate is followed by six latencies. The command before it can contain anything.
        let rate = printed
            .lines()
            .filter_map(|row| number(row.rsplit("\",\"").nth(6)?))
            .next_back();
        let rate = rate.filter(|rate| rate.is_finite());
        rate.ok_or_else(|| format!("redis-benchmark printed no result: {printed}"))
    }

    /// Waits until a replica has all writes so far.
    pub(super) fn wait_for_replica(&self) -> Result<(), String> {
        // `WAIT` covers only what precedes the last write of its own connection.
        let mut client = Client::new(self.port)?;
        client.call(&["SET", "replicated", "1"])?;
        self.wait_until("reaches its replica", || {
            Ok(client.call(&["WAIT", "1", "10000"])? == [b"1"])
        })
    }

    pub(crate) fn wait_until(
        &self,
        what: &str,
        mut holds: impl FnMut() -> Result<bool, String>,
    ) -> Result<(), String> {
        let begin = Instant::now();
        while !holds()? {
            if begin.elapsed() > Duration::from_secs(90) {
                return Err(format!("the server on port {} never {what}", self.port));
            }
            thread::sleep(Duration::from_millis(20));
        }
        Ok(())
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Starts two sites that replicate to each other. The second one shares its core with the benchmark.
pub(super) fn quipu_pair(
    options: &Options,
    folder: &Path,
    fsync: &str,
) -> Result<[Server; 2], String> {
    let program = options.program();
    let one = start_quipu(&program, folder, "one", "0", &["--fsync", fsync])?;
    let peer = format!("127.0.0.1:{}", one.port);
    let other = start_quipu(
        &program,
        folder,
        "other",
        "1",
        &["--fsync", fsync, "--peer", &peer],
    )?;
    Ok([one, other])
}

/// Starts a site on some cores.
pub(crate) fn start_quipu(
    program: &Path,
    folder: &Path,
    site: &str,
    cores: &str,
    more: &[&str],
) -> Result<Server, String> {
    let data = folder.join(site);
    let words = [
        &*program.to_string_lossy(),
        "serve",
        "--site",
        site,
        "--data",
        &*data.to_string_lossy(),
    ];
    Server::start(cores, &[&words[..], more].concat())
}

/// Starts Redis without snapshots. `append` is `no`, or `yes` for a log that is synced before each reply.
pub(crate) fn start_redis(folder: &Path, name: &str, append: &str) -> Result<Server, String> {
    let data = created(folder, name)?;
    Server::start(
        "0",
        &[
            "redis-server",
            "--dir",
            &data,
            "--save",
            "",
            "--appendonly",
            append,
            "--appendfsync",
            "always",
        ],
    )
}

/// Starts Valkey and a replica, which shares its core with the benchmark. Both sync their log every second.
pub(super) fn valkey_pair(
    options: &Options,
    folder: &Path,
    more: &[&str],
) -> Result<[Server; 2], String> {
    let program = valkey_program(&options.root, options.valkey.clone())?;
    let start = |name: &str, core: &str, role: &[&str]| {
        let (program, data) = (program.to_string_lossy(), created(folder, name)?);
        let log = [
            "--save",
            "",
            "--appendonly",
            "yes",
            "--appendfsync",
            "everysec",
            "--dir",
            &data,
        ];
        Server::start(core, &[&[&*program], &log[..], more, role].concat())
    };
    let valkey = start("valkey", "0", &["--repl-diskless-sync-delay", "0"])?;
    let replica = start(
        "valkey-replica",
        "1",
        &["--replicaof", &format!("127.0.0.1 {}", valkey.port)],
    )?;
    replica.wait_until("follows Valkey", || {
        Ok(replica
            .ask(&["INFO", "replication"])?
            .contains("master_link_status:up"))
    })?;
    Ok([valkey, replica])
}

/// Returns the path of `valkey-server`. If it is neither `given` nor installed, installs it from conda-forge into the folder
/// `target`.
pub(crate) fn valkey_program(root: &Path, given: Option<PathBuf>) -> Result<PathBuf, String> {
    const NAME: &str = "valkey-server";
    if let Some(program) = given.or_else(|| answers_version(NAME, &[]).then(|| NAME.into())) {
        return Ok(program);
    }
    let folder = root.join("target/xtask/valkey");
    let program = folder.join("bin").join(NAME);
    if !program.exists() {
        let installers = ["micromamba", "mamba", "conda"];
        let installer = installers
            .into_iter()
            .find(|installer| answers_version(installer, &[]));
        let installer = installer.ok_or("install valkey-server 9, or micromamba, and try again")?;
        eprintln!("{NAME}: missing; installing it from conda-forge with {installer}");
        let mut command = Command::new(installer);
        command
            .args(["create", "--yes", "--channel", "conda-forge", "--prefix"])
            .arg(&folder)
            .arg(NAME);
        run_quietly(&mut command, &[0])?;
    }
    Ok(program)
}

/// Returns an empty folder for data.
pub(crate) fn emptied(root: &Path, name: &str) -> Result<PathBuf, String> {
    let folder = root.join("target/xtask").join(name);
    if folder.exists() {
        fs::remove_dir_all(&folder)
            .map_err(|error| format!("cannot empty {}: {error}", folder.display()))?;
    }
    Ok(folder)
}

fn created(folder: &Path, name: &str) -> Result<String, String> {
    let data = folder.join(name);
    fs::create_dir_all(&data)
        .map_err(|error| format!("cannot make {}: {error}", data.display()))?;
    Ok(data.to_string_lossy().into_owned())
}

fn number(text: &str) -> Option<f64> {
    text.trim().trim_start_matches("(integer) ").parse().ok()
}

fn free_port() -> Result<u16, String> {
    let listener = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
    listener
        .map(|address| address.port())
        .map_err(|error| format!("no free port: {error}"))
}
