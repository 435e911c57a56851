//! The settings of the operating system's processes: their number, their log, and their service manager.

use std::path::PathBuf;
use std::time::Duration;

/// The maximum number of ranges. Each has a stream in NATS, which is slow with more.
pub(crate) const MAX_RANGES: u16 = 1000;

/// The settings that the caller of [`serve`](crate::serve) applies. The server only reports them, in `CONFIG GET`.
#[derive(Clone, Debug)]
pub struct ServiceConfig {
    /// The number of server processes on this machine.
    pub cores: u16,
    /// The number of ranges in the cluster. `None` takes the number of processes.
    pub ranges: Option<u16>,
    /// The ranges of this machine, ascending. `None` stands for all.
    pub hold: Option<Vec<u16>>,
    /// The region of this machine, or empty. Each region that holds all ranges has its own slot map.
    pub region: String,
    /// The file for log messages. `None` stands for stderr.
    pub log_file: Option<PathBuf>,
    /// The format of log messages. `None` takes text, or only the message on a terminal.
    pub log_format: Option<LogFormat>,
    /// The file that holds the process id.
    pub pid_file: Option<PathBuf>,
    /// True if systemd is told when the server is ready.
    pub notifies_systemd: bool,
    /// A function that a long start calls every few seconds while it advances. Its argument is the time for which the
    /// start is about to wait on purpose.
    pub on_start_progress: Option<fn(Duration)>,
}

impl Default for ServiceConfig {
    fn default() -> Self {
        Self {
            cores: 1,
            ranges: None,
            hold: None,
            region: String::new(),
            log_file: None,
            log_format: None,
            pid_file: None,
            notifies_systemd: false,
            on_start_progress: None,
        }
    }
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// A timestamp, the level and the message.
    Text,
    /// The same three, as a JSON object.
    Json,
}

impl LogFormat {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Json => "json",
        }
    }
}
