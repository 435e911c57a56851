//! A child process with its output.

use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Mutex;
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use crate::error::{Error, or_panic};
use crate::log::Log;
use crate::{Client, TIMEOUT, try_wait_for};

/// A child process. Dropping it kills the process, and prints its output if the test has failed.
#[derive(Debug)]
pub struct Process {
    name: String,
    child: Mutex<Child>,
    log: Log,
    timeout: Duration,
}

impl Process {
    /// Starts a program without input, and collects its stdout and stderr. `name` identifies it in messages.
    #[track_caller]
    pub fn spawn(name: &str, command: &mut Command) -> Self {
        or_panic(Self::try_spawn(name, command))
    }

    /// Like [`Self::spawn`], but returns an error if the program cannot be started.
    pub fn try_spawn(name: &str, command: &mut Command) -> Result<Self, Error> {
        let started = Log::new().and_then(|(log, pipe)| {
            command.stdin(Stdio::null());
            command.stdout(pipe.try_clone()?).stderr(pipe);
            Ok((log, command.spawn()?))
        });
        let (log, child) = started.map_err(|error| Error::Start(name.to_owned(), error))?;

        Ok(Self {
            name: name.to_owned(),
            child: Mutex::new(child),
            log,
            timeout: TIMEOUT,
        })
    }

    /// Sets the timeout of each later wait for this process.
    pub const fn set_timeout(&mut self, timeout: Duration) {
        self.timeout = timeout;
    }

    /// Returns the process id.
    pub fn id(&self) -> u32 {
        self.child.lock().unwrap().id()
    }

    /// Returns everything that the process has written so far.
    pub fn log(&self) -> String {
        self.log.text()
    }

    /// Returns the exit status, or `None` while the process runs.
    pub fn status(&self) -> Option<ExitStatus> {
        self.child.lock().unwrap().try_wait().unwrap()
    }

    /// Sends a signal. The process must be running.
    pub fn signal(&self, signal: Signal) {
        // The id of a process that has exited may belong to another one.
        assert_eq!(self.status(), None, "{} has exited", self.name);
        self::signal(self.id(), signal);
    }

    /// Sends SIGTERM, waits until the process has exited, and returns its exit code.
    #[must_use]
    #[track_caller]
    pub fn stop(&self) -> Option<i32> {
        self.signal(Signal::TERM);
        self.until_exited()
    }

    /// Sends SIGKILL unless the process has exited, and waits until it is gone.
    #[track_caller]
    pub fn kill(&self) {
        self.child.lock().unwrap().kill().unwrap();
        self.until_exited();
    }

    /// Waits until the process has exited. Returns its exit code, or `None` if a signal has ended it.
    #[track_caller]
    pub fn until_exited(&self) -> Option<i32> {
        or_panic(self.try_until("its exit", || self.status())).code()
    }

    /// Waits until the output contains `text`, and returns the whole output.
    #[track_caller]
    pub fn until_logged(&self, text: &str) -> String {
        let find = || Some(self.log()).filter(|log| log.contains(text));
        or_panic(self.try_until(&format!("the message `{text}`"), find))
    }

    /// Waits until the process listens on `port`, and connects.
    #[track_caller]
    pub fn client(&self, port: u16) -> Client {
        or_panic(self.try_until(&format!("port {port}"), || Client::try_connect(port).ok()))
    }

    /// Repeats `attempt` until it returns `Some`. Fails at the deadline, or as soon as the process has exited. The error
    /// contains `what` and the output of the process.
    pub fn try_until<T>(
        &self,
        what: &str,
        mut attempt: impl FnMut() -> Option<T>,
    ) -> Result<T, Error> {
        let outcome = try_wait_for(what, self.timeout, || {
            // The status is read first, so that the last attempt sees everything that the process has done.
            let status = self.status();
            let exited = |status| {
                let what = what.to_owned();
                Err(Error::Exited { what, status })
            };
            attempt().map(Ok).or_else(|| status.map(exited))
        });

        outcome
            .flatten()
            .map_err(|error| error.in_process(&self.name, self.log()))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!("the output of {}:\n{}", self.name, self.log());
        }

        // A panic here would hide the failure of the test.
        if let Ok(child) = self.child.get_mut() {
            let _ = child.kill();
            let _ = try_wait_for("its exit", TIMEOUT, || child.try_wait().transpose());
        }
    }
}

/// Sends a signal to a process that a [`Process`] has started, such as a worker of `quipu serve --cores`.
#[track_caller]
pub fn signal(id: u32, signal: Signal) {
    let id = Pid::from_raw(id.try_into().unwrap()).unwrap();
    kill_process(id, signal).unwrap();
}

/// Limits the size of a process's files to simulate a full disk. `bytes` is a number or `unlimited`.
#[cfg(target_os = "linux")]
pub fn limit_file_size(id: u32, bytes: &str) {
    use rustix::process::{Resource, Rlimit, prlimit};

    let id = Pid::from_raw(id.try_into().unwrap()).unwrap();
    let limit = Rlimit {
        current: (bytes != "unlimited").then(|| bytes.parse().unwrap()),
        maximum: None,
    };
    prlimit(Some(id), Resource::Fsize, limit).unwrap();
}

#[cfg(test)]
mod tests {
    use std::panic::{AssertUnwindSafe, catch_unwind};

    use super::*;
    use crate::{Run, free_port};

    /// Starts a process that logs a line, and then neither listens nor obeys SIGTERM.
    fn stubborn() -> Process {
        let script = "trap '' TERM; echo 'disk on fire' >&2; exec sleep 600";
        let process = Process::spawn("paris", Command::new("sh").args(["-c", script]));
        process.until_logged("fire\n");
        process
    }

    #[test]
    fn each_wait_ends_at_its_deadline_and_shows_the_log() {
        let mut process = stubborn();
        process.set_timeout(Duration::from_millis(20));
        let port = free_port();

        let check = |what: &str, wait: &dyn Fn()| {
            let panic = catch_unwind(AssertUnwindSafe(wait)).unwrap_err();
            let expected =
                format!("paris: still waiting for {what} after 20ms; its output:\ndisk on fire\n");
            assert_eq!(panic.downcast_ref(), Some(&expected));
        };
        check("the message `ready`", &|| _ = process.until_logged("ready"));
        check(&format!("port {port}"), &|| _ = process.client(port));
        check("its exit", &|| _ = process.until_exited());
        check("its exit", &|| _ = process.stop());
    }

    #[test]
    fn an_exit_ends_a_wait_before_its_deadline() {
        let process = Process::spawn("paris", Command::new("sh").args(["-c", "echo bye; exit 3"]));
        let error = process.try_until("a miracle", || None::<()>).unwrap_err();
        assert_eq!(
            error.to_string(),
            "paris: ended with exit status: 3 while waiting for a miracle; its output:\nbye\n"
        );
    }

    #[test]
    fn a_failed_test_prints_the_log_of_its_processes() {
        const MUST_FAIL: &str = "TESTKIT_MUST_FAIL";
        if std::env::var_os(MUST_FAIL).is_some() {
            let _process = stubborn();
            panic!("an assertion has failed");
        }

        let mut test = Command::new(std::env::current_exe().unwrap());
        test.args(["--nocapture", "a_failed_test_prints_the_log"]);
        let stderr = String::from_utf8(test.env(MUST_FAIL, "yes").run().stderr).unwrap();
        assert!(
            stderr.contains("the output of paris:\ndisk on fire"),
            "{stderr}"
        );
    }
}
