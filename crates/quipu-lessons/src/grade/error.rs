//! The reasons why a run has no verdict.

use std::fmt;
#[cfg(not(target_family = "wasm"))]
use std::{io, sync::Arc};

use quipu_harness::history::{Mistake, SetupError};
#[cfg(not(target_family = "wasm"))]
use quipu_harness::world::{lockstep::Escape, process::StartError};

/// The reason why a run has no verdict: the node does not start, crashes, or cannot be simulated.
#[derive(Clone, Debug)]
pub enum SubjectError {
    /// A node did not answer the set-up request correctly.
    Setup(Box<SetupError>),
    /// A node exited, or sent a malformed reply.
    Mistake(Box<Mistake>),
    /// The source of an interpreted node failed, with this message from its interpreter.
    Interpreter(String),
    /// Two runs with the same seed had different results.
    Unrepeatable,
    /// The search of short executions could not start or simulate a node, for this reason.
    Unusable(String),
    /// The temporary directory for a program's files could not be created.
    #[cfg(not(target_family = "wasm"))]
    TempDir(Arc<io::Error>),
    /// A program did not start.
    #[cfg(not(target_family = "wasm"))]
    Start(Arc<StartError>),
    /// A program did something that cannot be simulated.
    #[cfg(not(target_family = "wasm"))]
    Escape(Box<Escape>),
}

#[cfg(not(target_family = "wasm"))]
impl SubjectError {
    /// True if the machine is at fault, so that the error says nothing about the node.
    pub fn is_in_environment(&self) -> bool {
        match self {
            Self::TempDir(_) => true,
            Self::Start(error) => error.is_usage(),
            _ => false,
        }
    }
}

impl fmt::Display for SubjectError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Setup(error) => error.fmt(f),
            Self::Mistake(mistake) => mistake.fmt(f),
            Self::Interpreter(message) | Self::Unusable(message) => f.write_str(message),
            Self::Unrepeatable => f.write_str(
                "Two runs with the same seed had different results. The node must depend only on its messages, its \
                 timers and the random numbers of its runtime.",
            ),
            #[cfg(not(target_family = "wasm"))]
            Self::TempDir(error) => {
                let directory = std::env::temp_dir();
                write!(f, "cannot write to {}: {error}; set TMPDIR", directory.display())
            }
            #[cfg(not(target_family = "wasm"))]
            Self::Start(error) => error.fmt(f),
            #[cfg(not(target_family = "wasm"))]
            Self::Escape(escape) => escape.fmt(f),
        }
    }
}

impl std::error::Error for SubjectError {}
