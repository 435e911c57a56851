//! The configuration of a world of child processes, and the errors of its start.

use std::fmt;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use quipu_sim::{NetworkConfig, SeqKvModel};

use super::launch::{Launch, LaunchError};
use super::names::NodeNames;
use crate::history::{Mistake, StderrTail};

/// A cluster of child processes that run the same program. `P` is the program: a [`Launch`] in real time.
#[derive(Clone, Debug)]
pub struct ProcessConfig<P = Launch> {
    /// The program to start.
    pub launch: P,
    /// Number of nodes: n0, n1, ...
    pub node_count: u16,
    /// The names of the nodes in messages.
    pub names: NodeNames,
    /// The network between them. In real time its `hop`, the processing time that is added to each delivery, should be
    /// zero: processes take their own time.
    pub network: NetworkConfig,
    /// Consistency model of `seq-kv`.
    pub seq_kv: SeqKvModel,
    /// Seed of the random choices of the network and the services. In real time it does not determine a run, because
    /// nodes behave randomly too.
    pub seed: u64,
    /// The directory for the nodes' logs. It must exist.
    pub logs: PathBuf,
    /// The directory that contains the working directories of the nodes: n0, n1, ... They are emptied at the start, and
    /// kept when a node is killed and restarted.
    pub directories: PathBuf,
    /// Maximum time for a node to answer `init`. Maelstrom allows 10 s.
    pub init_within: Duration,
    /// True if every message is recorded.
    pub trace: bool,
    /// True if a node is ignored after its first line that cannot be delivered, as in Maelstrom.
    pub like_maelstrom: bool,
    /// True if the stderr of nodes is repeated on our stderr.
    pub echo_stderr: bool,
}

impl<P> ProcessConfig<P> {
    /// Separates the program from the rest.
    pub(crate) fn split(self) -> (P, ProcessConfig<()>) {
        let rest = ProcessConfig {
            launch: (),
            node_count: self.node_count,
            names: self.names,
            network: self.network,
            seq_kv: self.seq_kv,
            seed: self.seed,
            logs: self.logs,
            directories: self.directories,
            init_within: self.init_within,
            trace: self.trace,
            like_maelstrom: self.like_maelstrom,
            echo_stderr: self.echo_stderr,
        };
        (self.launch, rest)
    }
}

/// The reason why a world of child processes could not be started.
#[derive(Debug)]
pub enum StartError {
    /// The program cannot be started, which is the user's mistake.
    Launch(LaunchError),
    /// A node's log or directory cannot be written.
    Unwritable {
        /// The path.
        path: PathBuf,
        /// The error.
        error: io::Error,
    },
    /// A node did not start correctly.
    NoInitOk {
        /// All mistakes of nodes so far. At least one node did not answer `init`, gave a wrong answer, or exited.
        mistakes: Vec<Mistake>,
        /// The last lines on stderr of nodes that had not exited.
        stderr_tails: Vec<StderrTail>,
    },
}

impl StartError {
    /// True if the command was wrong rather than the program. The exit code is then 254 instead of 255.
    pub const fn is_usage(&self) -> bool {
        matches!(self, Self::Launch(_) | Self::Unwritable { .. })
    }
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Launch(error) => error.fmt(f),
            Self::Unwritable { path, error } => {
                write!(f, "cannot write {}: {error}", path.display())
            }
            Self::NoInitOk {
                mistakes,
                stderr_tails,
            } => {
                let mut lines: Vec<String> = mistakes.iter().map(ToString::to_string).collect();
                if mistakes
                    .iter()
                    .any(|mistake| mistake.kind.makes_maelstrom_ignore_node())
                {
                    lines.push(
                        "Maelstrom ignores the node after such a line, including its init_ok"
                            .into(),
                    );
                }
                lines.extend(stderr_tails.iter().map(ToString::to_string));
                f.write_str(&lines.join("\n"))
            }
        }
    }
}

impl std::error::Error for StartError {}

impl From<LaunchError> for StartError {
    fn from(error: LaunchError) -> Self {
        Self::Launch(error)
    }
}
