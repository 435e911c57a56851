//! Starts a command in real time, sends it `init`, and observes the process that answers.

use std::ffi::OsString;
use std::fs::{self, File, Metadata};
use std::io::{BufRead, BufReader, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, SystemTime};

use quipu_node::Time;

use super::processes::Family;
use crate::world::lockstep::runtime::{Invocation, WrapperError};
use crate::world::lockstep::trial::{Conduct, INIT, INIT_TIMEOUT, files_in, message_type};
use crate::world::process::Launch;
use crate::world::process::clock::Clock;
use crate::world::process::directories::scratch_directory;
use crate::world::process::group::Group;
use crate::world::process::mistakes::quoted;
use crate::world::process::tail::Tail;

/// The time that a wrapper gets to delete its temporary files, once its stdin has ended.
const CLEANUP_TIMEOUT: Duration = Duration::from_millis(200);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The maximum length of a line. The rest counts as another line.
const LINE_BYTES_MAX: u64 = 1 << 16;

/// Variables in which shells and npm note where they started.
const PLACE_VARIABLES: [&str; 3] = ["PWD", "OLDPWD", "INIT_CWD"];

/// The result of one start.
#[derive(Debug)]
pub(super) struct Observation {
    pub(super) conduct: Conduct,
    /// The process that has answered, or the reason why it is unknown.
    pub(super) answerer: Result<Answerer, WrapperError>,
    /// The executables of all processes of the command, parents first.
    pub(super) executables: Vec<PathBuf>,
}

/// The process that has answered `init`.
#[derive(Debug)]
pub(super) struct Answerer {
    /// Its start, with `.` in place of the node's directory.
    pub(super) invocation: Invocation,
    /// Its executable, which stays readable after the wrapper has deleted it.
    pub(super) executable: File,
    pub(super) version: Version,
}

/// The identity of a file, and the time of its last change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Version {
    device: u64,
    inode: u64,
    modified: Option<SystemTime>,
}

impl Version {
    pub(super) fn of(file: &Metadata) -> Self {
        Self {
            device: file.dev(),
            inode: file.ino(),
            modified: file.modified().ok(),
        }
    }
}

/// Starts a command as a node, and ends it after its first message. It must read `init` within `read_timeout`.
pub(super) fn observe(
    launch: &Launch,
    read_timeout: Duration,
) -> Result<Observation, WrapperError> {
    // Nodes usually run below the current directory, and tools such as Cargo search upwards for their project.
    let scratch =
        scratch_directory(Path::new(".")).or_else(|_| scratch_directory(&std::env::temp_dir()))?;
    let directory = fs::canonicalize(scratch.path())?.join("n0");
    fs::create_dir(&directory)?;

    let probe = Probe::start(launch, &directory)?;
    let message_type = probe.first_message_type(read_timeout)?;
    let family = Family::of(probe.child.id());
    let mut files = files_in(&directory);

    let answerer = match family.sole_user_of(probe.pipes) {
        _ if !cfg!(target_os = "linux") => Err(WrapperError::NotLinux),
        None => Err(WrapperError::Filtered),
        Some(process) => {
            let found = process.invocation().zip(process.open_executable());
            let (invocation, executable) = found.ok_or(WrapperError::Hidden)?;
            let version = Version::of(&executable.metadata()?);

            // The simulation has its own copy of the executable, and its own log.
            let needless = [Some(invocation.executable.clone()), process.stderr()];
            files.retain(|file| !needless.contains(&Some(directory.join(file))));
            for_any_node(invocation, &directory).map(|invocation| Answerer {
                invocation,
                executable,
                version,
            })
        }
    };

    Ok(Observation {
        conduct: Conduct {
            message_type,
            files,
        },
        answerer,
        executables: family.executables(),
    })
}

/// Removes the directory of the observed node from an invocation.
fn for_any_node(mut invocation: Invocation, own: &Path) -> Result<Invocation, WrapperError> {
    let own_text = own.to_string_lossy();
    let mentions_own = |text: &OsString| text.to_string_lossy().contains(&*own_text);

    invocation.directory.take_if(|directory| directory == own);
    invocation.environment.retain(|name, value| {
        !(PLACE_VARIABLES.iter().any(|place| name == place) && mentions_own(value))
    });

    let values = invocation.environment.values_mut();
    for text in invocation.arguments.iter_mut().chain(values) {
        if !mentions_own(text) {
            continue;
        }
        if invocation.directory.is_some() {
            return Err(WrapperError::Varies("path".to_owned()));
        }
        *text = text.to_string_lossy().replace(&*own_text, ".").into();
    }
    Ok(invocation)
}

/// A running command. It is killed when this value is dropped.
struct Probe {
    child: Child,
    group: Group,
    stdin: Option<ChildStdin>,
    /// The inodes of its stdin and its stdout.
    pipes: [u64; 2],
    /// The first line of its stdout. The channel closes with that stream.
    stdout: Receiver<String>,
    stderr: Arc<Tail>,
}

impl Probe {
    /// Starts the command, and sends it `init`.
    fn start(launch: &Launch, directory: &Path) -> Result<Self, WrapperError> {
        let mut child = launch.start(directory, &[])?;
        let (sender, receiver) = mpsc::sync_channel(1);
        let streams = (child.stdin.take(), child.stdout.take(), child.stderr.take());
        let (Some(mut stdin), Some(stdout), Some(stderr)) = streams else {
            unreachable!("a launch has pipes for all streams");
        };
        let pipes = [inode(&stdin), inode(&stdout)];

        // A command that has exited already is noticed by the end of its stdout.
        let _ = stdin.write_all(INIT.as_bytes());
        let probe = Self {
            group: Group::of(&child),
            child,
            stdin: Some(stdin),
            pipes,
            stdout: receiver,
            stderr: Arc::default(),
        };

        // Both threads end with the command, and read until then so that it never blocks.
        thread::Builder::new().spawn(move || {
            let mut lines = lines(stdout);
            let _ = lines.next().map(|first| sender.send(first));
            lines.for_each(drop);
        })?;
        let tail = Arc::clone(&probe.stderr);
        thread::Builder::new().spawn(move || {
            lines(stderr).for_each(|line| tail.push(&line, Time::ZERO));
            tail.close();
        })?;
        Ok(probe)
    }

    /// Waits for the first line on stdout. A node may well ask a service before it answers `init`.
    fn first_message_type(&self, read_timeout: Duration) -> Result<String, WrapperError> {
        let clock = Clock::start();
        let mut deadline = Time::ZERO + read_timeout;
        while clock.now() < deadline {
            match self.stdout.recv_timeout(POLL_INTERVAL) {
                Ok(line) => {
                    return message_type(&line).ok_or_else(|| WrapperError::Garbage(quoted(&line)));
                }
                Err(RecvTimeoutError::Disconnected) => break,
                Err(RecvTimeoutError::Timeout) if self.has_read_init() => {
                    deadline = deadline.min(clock.now() + INIT_TIMEOUT);
                }
                Err(RecvTimeoutError::Timeout) => {}
            }
        }

        let stderr = self.stderr.lines();
        Err(WrapperError::Silent {
            stderr: stderr.iter().map(|line| quoted(line)).collect(),
        })
    }

    fn has_read_init(&self) -> bool {
        let unread = self.stdin.as_ref().map(rustix::io::ioctl_fionread);
        !matches!(unread, Some(Ok(1..)))
    }
}

impl Drop for Probe {
    fn drop(&mut self) {
        self.stdin = None;
        // The result is the end of stdout, or the timeout.
        let _ = self.stdout.recv_timeout(CLEANUP_TIMEOUT);
        self.group.end();
        let _ = self.child.wait();
    }
}

/// Returns the inode of a pipe, or 0, which no pipe has.
fn inode(pipe: impl AsFd) -> u64 {
    rustix::fs::fstat(pipe).map_or(0, |stat| stat.st_ino)
}

/// Returns the lines of a stream, up to its end or an error.
fn lines(stream: impl Read) -> impl Iterator<Item = String> {
    let mut reader = BufReader::new(stream);
    std::iter::from_fn(move || {
        let mut line = Vec::new();
        let mut limited = (&mut reader).take(LINE_BYTES_MAX);
        let count = limited.read_until(b'\n', &mut line).ok()?;
        (count > 0).then(|| String::from_utf8_lossy(line.trim_ascii_end()).into_owned())
    })
}
