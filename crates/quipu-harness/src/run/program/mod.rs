//! Runs a test of a user's program in virtual time, in the world [`lockstep`].

mod divergence;

use std::fmt;
use std::ops::ControlFlow;

use super::run;
use crate::history::{Options, Plan, Progress, Run, SetupError};
use crate::world::lockstep::{self, Escape, EscapeSlot, Program};
pub use crate::world::process::directories::scratch_directory;
use crate::world::process::{ProcessConfig, StartError};
pub use divergence::Divergence;
pub use tempfile::TempDir;

/// The reason why a run of a program has no verdict.
#[derive(Debug)]
pub enum ProgramError {
    /// A node did not start.
    Start(StartError),
    /// A node answered the workload's set-up request wrongly, or not in time.
    Setup(SetupError),
    /// A node did something that cannot be simulated.
    Escape(Box<Escape>),
    /// Two runs with the same seed differ.
    Divergence(Box<Divergence>),
}

impl fmt::Display for ProgramError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Start(error) => error.fmt(f),
            Self::Setup(error) => error.fmt(f),
            Self::Escape(escape) => escape.fmt(f),
            Self::Divergence(divergence) => divergence.fmt(f),
        }
    }
}

impl std::error::Error for ProgramError {}

/// Runs a program in virtual time. Reports progress to `watch`, which can end the run.
pub fn run_once(
    options: &Options,
    plan: &Plan,
    config: ProcessConfig<Program>,
    watch: &mut dyn FnMut(Progress<'_>) -> ControlFlow<()>,
) -> Result<Run, ProgramError> {
    let escape = EscapeSlot::default();
    let mut watch = |progress: Progress<'_>| match escape.get() {
        Some(_) => ControlFlow::Break(()),
        None => watch(progress),
    };
    let result = lockstep::start(config, &escape)
        .map_err(ProgramError::Start)
        .and_then(|mut world| {
            run(options, plan, &mut world, &mut watch).map_err(ProgramError::Setup)
        });

    // If a node did something that cannot be simulated, any other error is only a consequence of that.
    escape.get().map_or(result, |escape| {
        Err(ProgramError::Escape(Box::new(escape.clone())))
    })
}

/// Like [`run_once`], but runs the seed twice and fails if the nodes send different messages. This detects inputs that
/// the host does not control. The trace is always recorded.
pub fn run_twice(
    options: &Options,
    plan: &Plan,
    config: ProcessConfig<Program>,
    watch: &mut dyn FnMut(Progress<'_>) -> ControlFlow<()>,
) -> Result<Run, ProgramError> {
    let config = ProcessConfig {
        trace: true,
        ..config
    };
    let first = run_once(options, plan, config.clone(), watch)?;
    if first.interrupted {
        return Ok(first);
    }

    let second = run_once(
        options,
        plan,
        ProcessConfig {
            echo_stderr: false,
            ..config
        },
        watch,
    )?;

    match Divergence::between(&first, &second) {
        Some(divergence) if !second.interrupted => {
            Err(ProgramError::Divergence(Box::new(divergence)))
        }
        // Return the second run, because the logs on disk belong to it.
        _ => Ok(second),
    }
}
