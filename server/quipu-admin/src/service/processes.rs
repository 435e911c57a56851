//! The supervisor for `--cores`: starts one worker process for each share of the ranges, and restarts those that exit.
//!
//! A worker is this program with the same arguments, and with its index in [`PROCESS_VARIABLE`].
//! It reports its ranges on stdout, so that it restarts with them even if NATS is unreachable.

use std::io::{self, BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, ExitCode, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, sync_channel};
use std::thread::{self, JoinHandle, sleep};
use std::time::Duration;

use quipu_server::{Config, Holding, Level, format_ranges, numbers, random_secret};
use rustix::process::{Pid, Signal, getpid, kill_process};
use signal_hook::consts::{SIGCHLD, SIGHUP, SIGINT, SIGTERM, SIGUSR1};
use signal_hook::iterator::Signals;

use super::STOPPED;
use super::error::ServiceError;
use super::manager::Manager;
use super::messages::Messages;
use super::plan::{PLAN_VARIABLE, PROCESS_VARIABLE};

/// Time before a process that has ended is started again.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// The line that a process writes to stdout when it is ready.
const READY: &str = "ready";

/// The beginning of the line that a process writes when its ranges change.
const HOLDS: &str = "holds ";

/// The line that a process writes before it exits because it lacks the cluster's secret. A restart would not help.
const REFUSED: &str = "refused";

/// The reports of a process that has ended.
#[derive(Default)]
struct Reports {
    /// Its latest ranges.
    ranges: Option<Vec<u16>>,
    is_refused: bool,
}

/// A worker process.
struct Process {
    index: usize,
    child: Child,
    ready: Receiver<()>,
    /// The thread that reads its output.
    reader: JoinHandle<Reports>,
}

impl Process {
    fn start(
        program: &Path,
        plan: &Holding,
        index: usize,
        secret: Option<&str>,
    ) -> io::Result<Self> {
        let mut command = Command::new(program);
        command
            .args(std::env::args_os().skip(1))
            .envs(secret.map(|secret| ("QUIPU_SECRET", secret)))
            .env(PLAN_VARIABLE, serde_json::to_string(plan)?)
            .env(PROCESS_VARIABLE, index.to_string());
        let mut child = command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()?;
        let output = child.stdout.take().map(BufReader::new);
        let (is_ready, ready) = sync_channel(1);
        let reader = thread::Builder::new().spawn(move || {
            let mut reports = Reports::default();
            for line in output
                .into_iter()
                .flat_map(BufRead::lines)
                .map_while(Result::ok)
            {
                if let Some(list) = line.strip_prefix(HOLDS) {
                    reports.ranges = Some(numbers(list).unwrap_or_default());
                } else if line == READY {
                    _ = is_ready.try_send(());
                } else if line == REFUSED {
                    reports.is_refused = true;
                }
            }
            reports
        })?;
        Ok(Self {
            index,
            child,
            ready,
            reader,
        })
    }

    /// Waits until the process serves. Returns false if it has ended instead.
    fn wait_until_ready(&self) -> bool {
        self.ready.recv().is_ok()
    }

    /// Sends SIGTERM, without waiting for the process.
    fn stop(&self) {
        self.signal(Signal::TERM);
    }

    fn signal(&self, signal: Signal) {
        // It may have ended by itself.
        let _ = kill_process(Pid::from_child(&self.child), signal);
    }
}

/// Tells the parent that this worker serves. Stops the worker if the parent has exited in the meantime.
pub(super) fn report_ready() {
    if writeln!(io::stdout(), "{READY}").is_err() {
        // A process may always signal itself.
        let _ = kill_process(getpid(), Signal::TERM);
    }
}

/// Tells the parent which ranges this worker holds now.
pub(super) fn report_ranges(ranges: &[u16]) {
    // A parent that has exited restarts nothing.
    let _ = writeln!(io::stdout(), "{HOLDS}{}", format_ranges(ranges));
}

/// Tells the parent that this worker lacks the cluster's secret.
pub(super) fn report_refusal() {
    // A parent that has exited restarts nothing.
    let _ = writeln!(io::stdout(), "{REFUSED}");
}

/// Arranges that this process gets SIGTERM when its parent exits.
#[cfg(target_os = "linux")]
pub(super) fn end_with_parent() {
    // Without it, the process keeps running if its parent is killed.
    let _ = rustix::process::set_parent_process_death_signal(Some(Signal::TERM));
}

/// Arranges that this process gets SIGTERM when its parent exits. Only Linux does that by itself, so a thread polls.
#[cfg(not(target_os = "linux"))]
#[expect(clippy::disallowed_methods, reason = "the processes run in real time")]
pub(super) fn end_with_parent() {
    use rustix::process::getppid;

    const POLL_INTERVAL: Duration = Duration::from_millis(100);
    let parent = getppid();
    thread::spawn(move || {
        // An orphan gets a new parent.
        while getppid() == parent {
            sleep(POLL_INTERVAL);
        }
        // A process may always signal itself.
        let _ = kill_process(getpid(), Signal::TERM);
    });
}

/// Starts the workers, and restarts each one that exits. On SIGINT or SIGTERM, stops them and returns their exit code.
///
/// If a worker exits before all are ready, or lacks the secret, the others are stopped too. Fails if a worker cannot
/// be spawned, even for a restart. Ignores SIGHUP, and passes SIGUSR1 on. A worker that has given up all its ranges
/// is not restarted.
#[expect(clippy::disallowed_methods, reason = "the processes run in real time")]
pub(super) fn run(
    config: &Config,
    mut plan: Holding,
    messages: &Messages,
    manager: &Manager,
) -> Result<ExitCode, ServiceError> {
    // Resolved once, because Linux appends " (deleted)" to the path after an upgrade has replaced the file.
    let program = std::env::current_exe().map_err(ServiceError::Spawn)?;
    let mut signals =
        Signals::new([SIGCHLD, SIGHUP, SIGINT, SIGTERM, SIGUSR1]).map_err(ServiceError::Spawn)?;
    let secret = private_secret(config)?;
    let start = |plan: &Holding, index| Process::start(&program, plan, index, secret.as_deref());

    let mut processes = Vec::new();
    for index in 0..plan.processes.len() {
        match start(&plan, index) {
            Ok(process) => processes.push(process),
            Err(error) => {
                let _ = stop_all(processes);
                return Err(ServiceError::Spawn(error));
            }
        }
    }

    if !processes.iter().all(Process::wait_until_ready) {
        // The process has logged the reason.
        return Ok(stop_all(processes));
    }
    manager.report_ready(messages);
    if config.level <= Level::Notice {
        messages.write(Level::Notice, &introduction(config, &plan));
    }

    let mut is_stopping = false;
    let mut code = ExitCode::SUCCESS;
    for signal in signals.forever().filter(|signal| *signal != SIGHUP) {
        if signal == SIGUSR1 {
            for process in &processes {
                process.signal(Signal::USR1);
            }
        } else if signal != SIGCHLD {
            is_stopping = true;
            processes.iter().for_each(Process::stop);
        }
        let mut unchecked = std::mem::take(&mut processes).into_iter();
        while let Some(mut process) = unchecked.next() {
            match process.child.try_wait() {
                Ok(Some(status)) if is_stopping => {
                    if !status.success() {
                        code = code_of(status);
                    }
                }
                Ok(Some(status)) => {
                    let index = process.index;
                    let reports = process.reader.join().unwrap_or_default();
                    if reports.is_refused {
                        let _ = stop_all(unchecked.chain(processes).collect());
                        return Ok(code_of(status));
                    }
                    if let Some(ranges) = reports.ranges {
                        plan.processes[index] = ranges;
                    }
                    if plan.processes[index].is_empty() {
                        continue;
                    }

                    let message = format!("process {index} exited ({status}); restarting it");
                    messages.write(Level::Warning, &message);
                    sleep(RESTART_DELAY);
                    processes.push(start(&plan, index).map_err(ServiceError::Spawn)?);
                }
                _ => processes.push(process),
            }
        }
        if processes.is_empty() {
            break;
        }
    }

    if code == ExitCode::SUCCESS && config.level <= Level::Notice {
        messages.write(Level::Notice, STOPPED);
    }
    Ok(code)
}

/// Returns a random secret for workers that have none, and connect only to each other.
fn private_secret(config: &Config) -> Result<Option<String>, ServiceError> {
    let is_needed =
        config.secret.is_none() && config.secret_file.is_none() && config.shared_log.is_none();
    Ok(is_needed.then(random_secret).transpose()?)
}

/// Stops the processes and waits for them. Returns the exit code of the first that has failed, or success.
fn stop_all(processes: Vec<Process>) -> ExitCode {
    processes.iter().for_each(Process::stop);

    // Wait for all of them before the first failure is picked.
    let statuses: Vec<_> = processes
        .into_iter()
        .filter_map(|mut process| process.child.wait().ok())
        .collect();
    let failure = statuses.into_iter().find(|status| !status.success());
    failure.map_or(ExitCode::SUCCESS, code_of)
}

/// Returns the exit code of a process, or 255 if a signal has killed it.
fn code_of(status: ExitStatus) -> ExitCode {
    ExitCode::from(
        status
            .code()
            .and_then(|code| u8::try_from(code).ok())
            .unwrap_or(u8::MAX),
    )
}

/// Returns the supervisor's first message: the ports of the workers, and a command to try.
fn introduction(config: &Config, plan: &Holding) -> String {
    let host = config
        .bind
        .first()
        .map_or_else(String::new, ToString::to_string);
    let port = if config.has_only_tls() {
        config.tls.port.unwrap_or(0)
    } else {
        config.port
    };
    let indexes = 0..u16::try_from(plan.processes.len()).unwrap_or(u16::MAX);
    let ports: Vec<String> = indexes
        .map(|index| port.saturating_add(index).to_string())
        .collect();
    let login = super::introduction::login(config);

    format!(
        "{} processes listen on {host}, ports {}\ndata   {} (fsync {})\ntry    redis-cli -c -p {}{login} INCR likes:42",
        ports.len(),
        ports.join(" "),
        config.data.display(),
        config.fsync,
        ports[0],
    )
}
