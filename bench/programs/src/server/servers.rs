//! Starts the servers under test, queries them, and runs `redis-benchmark` against them.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use quipu_testkit::Run;

use super::Options;
use super::client::Client;
use crate::measurement::cpu_times;

/// The timeout of each wait for a server.
const TIMEOUT: Duration = Duration::from_mins(4);

/// The timeout of one run of `redis-benchmark`.
const LOAD_TIMEOUT: Duration = Duration::from_mins(20);

/// A server that is killed when this value is dropped.
pub(super) struct Server {
    inner: quipu_testkit::Server,
    pub(super) port: u16,
}

/// The settings of one run of a load generator.
#[derive(Clone, Copy)]
pub(super) struct Load {
    /// The cores of the generator, as a list for `taskset`.
    pub(super) cores: &'static str,
    pub(super) connections: u32,
    pub(super) pipeline: u32,
    pub(super) requests: u32,
    /// The number of different values of `__rand_int__`.
    pub(super) keyspace: u32,
}

impl Load {
    pub(super) const fn new(pipeline: u32, requests: u32) -> Self {
        Self {
            cores: "1",
            connections: 50,
            pipeline,
            requests,
            keyspace: 100_000,
        }
    }
}

/// Restricts the calling thread to one core.
pub(super) fn pin_current_thread(core: &str) -> Result<()> {
    let link = fs::read_link("/proc/thread-self").context("cannot read the thread's id")?;
    let id = link.file_name().unwrap_or_default();

    let mut taskset = Command::new("taskset");
    taskset
        .args(["--pid", "--cpu-list", core])
        .arg(id)
        .try_run_expecting(&[0], TIMEOUT)?;
    Ok(())
}

impl Server {
    /// Runs the command line `args` with a free `--port`, pinned to `cores`, and waits until the server answers.
    pub(super) fn start(cores: &str, args: &[&str]) -> Result<Self> {
        let mut command = Command::new("taskset");
        command.args(["--cpu-list", cores]).args(args);

        let inner = quipu_testkit::Server::try_start(args[0], command)?;
        let port = inner.port();
        let mut server = Self { inner, port };
        server.wait_until_loaded()?;
        Ok(server)
    }

    fn wait_until_loaded(&mut self) -> Result<()> {
        self.inner.process.set_timeout(TIMEOUT);
        self.wait_until("answers", || Ok(self.number(&["DBSIZE"]).is_ok()))
    }

    /// Sends a command on a new connection, and returns the text of its reply. An error reply becomes an `Err`.
    pub(super) fn query(&self, args: &[&str]) -> Result<String> {
        let reply = Client::new(self.port)?.call(args)?;
        Ok(String::from_utf8_lossy(&reply.concat()).into_owned())
    }

    /// Sends a command, and parses its reply as a number.
    pub(super) fn number(&self, args: &[&str]) -> Result<f64> {
        let reply = self.query(args)?;
        parse_number(&reply)
            .with_context(|| format!("`{}` was answered with {reply}", args.join(" ")))
    }

    /// Returns a numeric field of `INFO`.
    pub(super) fn info(&self, name: &str) -> Result<f64> {
        let all = self.query(&["INFO"])?;
        let value = all
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
            .and_then(parse_number);
        value.with_context(|| format!("INFO has no number {name}"))
    }

    /// Returns the server's user and system CPU time so far, in seconds.
    pub(super) fn cpu_times(&self) -> Result<[f64; 2]> {
        cpu_times(self.inner.process.id()).context("the server has ended")
    }

    /// Returns the sum of [`Self::cpu_times`].
    pub(super) fn cpu_seconds(&self) -> Result<f64> {
        self.cpu_times().map(|[user, system]| user + system)
    }

    /// Returns the resident set size in bytes.
    pub(super) fn resident(&self) -> Result<f64> {
        let file = format!("/proc/{}/status", self.inner.process.id());
        let status = fs::read_to_string(file).unwrap_or_default();
        let kilobytes = status
            .lines()
            .find_map(|line| parse_number(line.strip_prefix("VmRSS:")?.strip_suffix("kB")?));
        Ok(1024.0 * kilobytes.context("the server has ended")?)
    }

    /// Runs a command with `redis-benchmark`, and returns the requests per second. Fails unless the server has executed
    /// every request without an error.
    pub(super) fn benchmark(&self, load: Load, args: &[&str]) -> Result<f64> {
        self.benchmark_with(Path::new("redis-benchmark"), load, args)
    }

    /// Like [`Self::benchmark`], with a compatible program.
    pub(super) fn benchmark_with(&self, program: &Path, load: Load, args: &[&str]) -> Result<f64> {
        let commands_before = self.info("total_commands_processed")?;
        let errors_before = self.info("total_error_replies")?;

        let rate = run_benchmark(program, self.port, load, args)?;

        let requests = load.requests;
        let commands = self.info("total_commands_processed")? - commands_before;
        let errors = self.info("total_error_replies")? - errors_before;
        if commands < requests.into() || errors > 0.0 {
            bail!(
                "{requests} times {}: {commands} commands ran, with {errors} errors",
                args[0]
            );
        }
        Ok(rate)
    }

    /// Writes the key `replicated`, and waits until a replica has that write and all previous ones.
    pub(super) fn wait_for_replica(&self) -> Result<()> {
        self.wait_for_replicas(1)
    }

    /// Like [`Self::wait_for_replica`], for a server with this many replicas.
    pub(super) fn wait_for_replicas(&self, count: usize) -> Result<()> {
        let count = count.to_string();
        // `WAIT` covers only what precedes the last write of its own connection.
        let mut client = Client::new(self.port)?;
        client.call(&["SET", "replicated", "1"])?;
        self.wait_until("reaches its replica", || {
            Ok(client.call(&["WAIT", &count, "10000"])? == [count.as_bytes()])
        })
    }

    /// Polls `condition` until it is true. `what` completes the words "a server that ...".
    pub(super) fn wait_until(
        &self,
        what: &str,
        mut condition: impl FnMut() -> Result<bool>,
    ) -> Result<()> {
        let attempt = || match condition() {
            Ok(is_met) => is_met.then_some(Ok(())),
            Err(error) => Some(Err(error)),
        };
        let what = format!("a server that {what}");
        self.inner.process.try_until(&what, attempt)?
    }
}

/// Runs `redis-benchmark` or a compatible program, and returns the requests per second.
pub(super) fn run_benchmark(program: &Path, port: u16, load: Load, args: &[&str]) -> Result<f64> {
    let mut command = Command::new("taskset");
    command
        .args(["--cpu-list", load.cores])
        .arg(program)
        .arg("--csv");
    let Load {
        connections,
        pipeline,
        requests,
        keyspace,
        ..
    } = load;
    for (flag, value) in [
        ("-p", port.into()),
        ("-c", connections),
        ("-P", pipeline),
        ("-n", requests),
        ("-r", keyspace),
    ] {
        command.args([flag, &value.to_string()]);
    }
    let printed = command.args(args).try_run_expecting(&[0], LOAD_TIMEOUT)?;

    // A CSV row has the command, the rate and six latencies. The command may contain commas, so count backwards.
    let rate = printed
        .lines()
        .filter_map(|row| parse_number(row.rsplit("\",\"").nth(6)?))
        .next_back();
    let rate = rate.filter(|rate| rate.is_finite());
    rate.with_context(|| format!("redis-benchmark printed no result: {printed}"))
}

/// Starts two sites that replicate to each other. The second one shares its core with the benchmark.
pub(super) fn start_quipu_pair(
    options: &Options,
    directory: &Path,
    fsync: &str,
) -> Result<[Server; 2]> {
    let program = options.program();
    let one = start_quipu(&program, directory, "one", "0", &["--fsync", fsync])?;
    let peer = format!("127.0.0.1:{}", one.port);
    let other = start_quipu(
        &program,
        directory,
        "other",
        "1",
        &["--fsync", fsync, "--peer", &peer],
    )?;
    Ok([one, other])
}

/// Starts three linked sites that share two cores, and sync their logs every second.
pub(super) fn start_quipu_trio(options: &Options, directory: &Path) -> Result<[Server; 3]> {
    let start = |site, peer: &[&str]| {
        let args = [&["--fsync", "everysec"], peer].concat();
        start_quipu(&options.program(), directory, site, "0,1", &args)
    };
    let paris = start("paris", &[])?;
    let peer = ["--peer", &format!("127.0.0.1:{}", paris.port)];

    let sites = [paris, start("tokyo", &peer)?, start("oslo", &peer)?];
    sites
        .iter()
        .try_for_each(|site| site.wait_for_replicas(2))?;
    Ok(sites)
}

/// Starts `quipu serve` with merging keys and a fixed home, pinned to `cores`, with its data in `directory/SITE`.
fn start_quipu(
    program: &Path,
    directory: &Path,
    site: &str,
    cores: &str,
    extra_args: &[&str],
) -> Result<Server> {
    let data = directory.join(site);
    let args = [
        &*program.to_string_lossy(),
        "serve",
        "--site",
        site,
        "--data",
        &*data.to_string_lossy(),
    ];
    let merging = ["--consistency", "decisions", "--failover", "no"];
    Server::start(cores, &[&args[..], &merging, extra_args].concat())
}

/// Starts Valkey, pinned to `cores`, with an AOF that is synced every second.
pub(super) fn start_valkey(
    options: &Options,
    directory: &Path,
    name: &str,
    cores: &str,
    extra_args: &[&str],
) -> Result<Server> {
    let program = options.valkey();
    let data = create_data_dir(directory, name)?;
    let args = [
        &*program.to_string_lossy(),
        "--save",
        "",
        "--appendonly",
        "yes",
        "--appendfsync",
        "everysec",
        "--dir",
        &data,
    ];
    Server::start(cores, &[&args[..], extra_args].concat())
}

/// Starts Valkey and a replica, which shares its core with the benchmark. Both sync their log every second.
pub(super) fn start_valkey_pair(
    options: &Options,
    directory: &Path,
    extra_args: &[&str],
) -> Result<[Server; 2]> {
    let start = |name, cores, role: &[&str]| {
        start_valkey(
            options,
            directory,
            name,
            cores,
            &[extra_args, role].concat(),
        )
    };
    let valkey = start("valkey", "0", &["--repl-diskless-sync-delay", "0"])?;
    let replica = start(
        "valkey-replica",
        "1",
        &["--replicaof", &format!("127.0.0.1 {}", valkey.port)],
    )?;

    replica.wait_until("follows Valkey", || {
        Ok(replica
            .query(&["INFO", "replication"])?
            .contains("master_link_status:up"))
    })?;
    Ok([valkey, replica])
}

/// Starts Valkey and two replicas that share two cores, and sync their logs every second.
pub(super) fn start_valkey_trio(options: &Options, directory: &Path) -> Result<[Server; 3]> {
    let start = |name, role: &[&str]| start_valkey(options, directory, name, "0,1", role);
    let primary = start("valkey", &["--repl-diskless-sync-delay", "0"])?;
    let role = ["--replicaof", &format!("127.0.0.1 {}", primary.port)];

    let servers = [
        primary,
        start("replica-1", &role)?,
        start("replica-2", &role)?,
    ];
    servers[0].wait_for_replicas(2)?;
    Ok(servers)
}

/// Creates a server's data directory, and returns its path as an argument.
fn create_data_dir(directory: &Path, name: &str) -> Result<String> {
    let data = directory.join(name);
    fs::create_dir_all(&data).with_context(|| format!("cannot create {}", data.display()))?;
    Ok(data.to_string_lossy().into_owned())
}

fn parse_number(text: &str) -> Option<f64> {
    text.trim().parse().ok()
}
