//! A program that is ready to run in virtual time, with a pool of the [`Host`] processes that run it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::host::Host;
use super::runtime::Runtime;
use crate::world::process::{LaunchError, LaunchErrorKind};

/// A program and its idle hosts. Clones share the hosts, also between threads.
///
/// A host that has already compiled the program starts a node several times faster than a new one. The pool never has
/// more hosts than once ran at the same time.
#[derive(Clone, Debug)]
pub struct Program {
    runtime: Runtime,
    step_timeout: Duration,
    idle: Arc<Mutex<Vec<Host>>>,
}

impl Program {
    /// Creates a program whose steps may each take `step_timeout` of real time.
    pub fn new(runtime: Runtime, step_timeout: Duration) -> Self {
        Self {
            runtime,
            step_timeout,
            idle: Arc::default(),
        }
    }

    /// The command line and environment that start a host of the program.
    pub const fn runtime(&self) -> &Runtime {
        &self.runtime
    }

    pub(super) const fn step_timeout(&self) -> Duration {
        self.step_timeout
    }

    /// Takes an idle host, or starts one for a node with this seed.
    pub(super) fn acquire(&self, seed: u64) -> Result<Host, LaunchError> {
        if let Some(host) = self.idle().pop() {
            #[cfg(target_os = "linux")]
            super::affinity::move_to_current_cores(host.id());
            return Ok(host);
        }

        let command = self.runtime.command(seed);
        let program = command.get_program().into();
        Host::spawn(command, self.step_timeout).map_err(|error| LaunchError {
            program,
            kind: LaunchErrorKind::Os(error.to_string()),
        })
    }

    /// Returns a host to the pool if it can run another node, and kills it otherwise. The host must be waiting for a
    /// command.
    pub(super) fn release(&self, host: Host) {
        if self.runtime.is_reusable() {
            self.idle().push(host);
        }
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Host>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
