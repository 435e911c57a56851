//! `quipu serve` in a temporary directory.

use std::ffi::OsStr;
use std::fs::{self, File};

use crate::error::or_panic;
use crate::programs::command_without_settings;
use crate::{Client, Process, TempDir, program, temp_dir};

/// The environment variable that shortens a server's delays, and its value for a [`Site`]. Timeouts and TTLs stay as
/// they are. Servers that are started in other ways run without it.
pub const SPEEDUP: (&str, &str) = ("QUIPU_TEST_SPEEDUP", "5");

/// A `quipu serve` process. Dropping it kills the process and removes its directory.
#[derive(Debug)]
pub struct Site {
    /// The latest process.
    pub process: Process,
    /// The port for clients and other sites.
    pub port: u16,
    /// The working directory. The data directory is its subdirectory `data`.
    pub dir: TempDir,
    /// The value of `--site`.
    pub name: String,
    /// More arguments, separated by spaces. A test can change them before a restart.
    pub options: String,
}

impl Site {
    /// Starts a server on a free port, and waits until it listens.
    #[track_caller]
    pub fn start(name: &str, options: &str) -> Self {
        Self::start_in(temp_dir(), name, options)
    }

    /// Like [`Self::start`], but runs `program`, such as another release or a wrapper script.
    #[track_caller]
    pub fn start_as(program: &OsStr, name: &str, options: &str) -> Self {
        Self::new(program, temp_dir(), name, options)
    }

    /// Starts a server on the subdirectory `data` of `dir`.
    #[track_caller]
    pub fn start_in(dir: TempDir, name: &str, options: &str) -> Self {
        Self::new(&program(), dir, name, options)
    }

    /// Starts a server that joins the cluster of `other`, and waits until it has the cluster's data and accepts writes.
    #[track_caller]
    pub fn join(name: &str, other: &Self) -> Self {
        let site = Self::start(name, &format!("--peer 127.0.0.1:{}", other.port));
        let mut client = site.client();
        client.until("EXISTS k", |reply| reply.starts_with(':'));
        // This write changes nothing, and fails for its argument only after a member has recorded the join.
        client.until("INCRBY k x", |reply| !reply.starts_with("-LOADING"));
        site
    }

    /// Starts a program in a directory, which may have data.
    #[track_caller]
    pub fn new(program: &OsStr, dir: TempDir, name: &str, options: &str) -> Self {
        let (process, port) = launch(program, &dir, name, options);
        Self {
            process,
            port,
            dir,
            name: name.to_owned(),
            options: options.to_owned(),
        }
    }

    /// Sends SIGKILL, and waits until the process has exited.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    /// Sends SIGTERM, waits until the process has exited, and returns its exit code.
    #[track_caller]
    pub fn stop(&mut self) -> Option<i32> {
        self.process.stop()
    }

    /// Starts the server again with the same directory and options. The previous process must have exited. The port
    /// changes, unless the options set one.
    #[track_caller]
    pub fn restart(&mut self) {
        self.restart_as(&program());
    }

    /// Like [`Self::restart`], but with the program of another release.
    #[track_caller]
    pub fn restart_as(&mut self, program: &OsStr) {
        (self.process, self.port) = launch(program, &self.dir, &self.name, &self.options);
    }

    /// Opens a new connection.
    #[track_caller]
    pub fn client(&self) -> Client {
        Client::connect(self.port)
    }

    /// Returns the server's output since its latest start.
    pub fn log(&self) -> String {
        self.process.log()
    }

    /// Waits until the server has logged `text`, and checks that it has done so only once.
    #[track_caller]
    pub fn until_reported(&self, text: &str) {
        let log = self.process.until_logged(text);
        assert_eq!(log.matches(text).count(), 1, "{text}");
    }

    /// Waits until this site accepts writes and another site has acknowledged one, so that the cluster knows it as a
    /// member. Sets and deletes the key `member`.
    #[track_caller]
    pub fn until_member(&self) {
        let mut client = self.client();
        client.until("SET member 1", |reply| reply == "+OK");
        client.expect(&[("DEL member", ":1")]);
        client.until("WAIT 1 0", |reply| reply.starts_with(':'));
    }

    /// Returns a number from `INFO`.
    pub fn info(&self, name: &str) -> u64 {
        let value = self.client().info("everything", name);
        let number = value.as_ref().and_then(|value| value.parse().ok());
        number.unwrap_or_else(|| panic!("`{name}` of INFO is {value:?}"))
    }

    /// Returns the value of a metric. `name` includes the labels, if there are any.
    pub fn metric(&self, name: &str) -> u64 {
        let mut scraper = self.client();
        scraper.send(b"GET /metrics HTTP/1.1\r\n\r\n");
        let text = scraper.read_until_closed().replace("\\\"", "\"");

        let value = text
            .split("\\n")
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok());
        value.unwrap_or_else(|| panic!("no metric `{name}` in {text}"))
    }

    /// Calls [`limit_file_size`](crate::limit_file_size) for the server.
    #[cfg(target_os = "linux")]
    pub fn limit_file_size(&self, bytes: &str) {
        crate::limit_file_size(self.process.id(), bytes);
    }

    /// Returns the names of the files in the data directory, ascending.
    pub fn files(&self) -> impl Iterator<Item = String> {
        let files = fs::read_dir(self.dir.path().join("data")).unwrap();
        let mut names: Vec<String> = files
            .map(|file| file.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort_unstable();
        names.into_iter()
    }

    /// Opens the newest file of the data directory whose name starts with `prefix`, for reading and writing. WAL
    /// segments start with `log-`, and snapshots with `copy-`.
    pub fn open_newest(&self, prefix: &str) -> File {
        let name = self.files().filter(|name| name.starts_with(prefix)).last();
        let path = self.dir.path().join("data").join(name.unwrap());
        File::options().read(true).write(true).open(path).unwrap()
    }
}

/// Starts `quipu serve` in `dir`, and waits until it logs the port that the system has chosen.
#[track_caller]
fn launch(program: &OsStr, dir: &TempDir, name: &str, options: &str) -> (Process, u16) {
    let mut command = command_without_settings(program);
    command
        .args(["serve", "--port", "0", "--data", "data", "--site", name])
        .args(options.split_whitespace())
        .envs([SPEEDUP])
        .current_dir(dir);

    let process = Process::spawn(name, &mut command);
    let port = or_panic(process.try_until("its port", || logged_port(&process.log())));
    (process, port)
}

/// Finds the port in a line such as `site paris listens on 127.0.0.1:6379`. The line must be complete.
fn logged_port(log: &str) -> Option<u16> {
    let (_, rest) = log.split_once(" listens on ")?;
    let (address, _) = rest.split_once('\n')?;
    address.rsplit_once(':')?.1.parse().ok()
}
