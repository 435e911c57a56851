//! A program that is ready to run in virtual time, with a pool of the [`Host`] processes that run it.
//!
//! Starting an interpreter takes longer than a short run, so a host runs one node after another. Each node must get the
//! run that a new process would give it. Native programs start within milliseconds, and always get a new process.
//!
//! A fresh node is a new instance in WASI, and a `fork` of the host in Python. In Node, it is a new evaluation of the
//! program's modules, after a snapshot has restored the globals.
//!
//! Some changes in Node cannot be undone, such as a frozen prototype or an open file. The host then exits at `stop`,
//! and the simulator starts another. A `vm` context for each node would not isolate more, because contexts share Node's
//! modules.
//!
//! Python fixes its hash seed when it starts. Each node therefore has a hash seed of its own, which is the same in all
//! runs and changes when the node restarts. A saved run may instead ask for a new one at each start.
//!
//! The runtimes of `quipu new` load their own code only once, through the hooks `sys.quipu_become_node` and
//! `process.quipuOnNextNode`.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::host::Host;
use super::runtime::Runtime;
use crate::world::HashSeeds;
use crate::world::process::scheduler::NodeStart;
use crate::world::process::{LaunchError, LaunchErrorKind};

/// Additional real time for the first step, in which the host loads and compiles the program.
const LOAD_TIME: Duration = Duration::from_secs(20);

/// A program and its idle hosts. Clones share the hosts, also between threads.
///
/// Starting an interpreter takes longer than a short run, so a host runs one node after another. For each hash seed,
/// the pool never has more hosts than once ran at the same time.
#[derive(Clone, Debug)]
pub struct Program {
    runtime: Arc<Runtime>,
    step_timeout: Duration,
    load_time: Duration,
    hash_seeds: HashSeeds,
    idle: Arc<Mutex<Vec<(HashSeed, Host)>>>,
}

/// The seed with which Python hashes strings. It is fixed when a host starts. `None` in other languages.
pub(super) type HashSeed = Option<u64>;

impl Program {
    /// The default of `--step-timeout`.
    pub const STEP_TIMEOUT: Duration = Duration::from_secs(10);

    /// Creates a program whose steps may each take `step_timeout` of real time.
    pub fn new(runtime: Runtime, step_timeout: Duration) -> Self {
        Self {
            runtime: Arc::new(runtime),
            step_timeout,
            load_time: LOAD_TIME,
            hash_seeds: HashSeeds::PerNode,
            idle: Arc::default(),
        }
    }

    /// Replaces [`HashSeeds::PerNode`] with the rule of a saved run.
    pub fn with_hash_seeds(self, hash_seeds: HashSeeds) -> Self {
        Self { hash_seeds, ..self }
    }

    /// Returns the same program with this limit for each step, including the first.
    pub(super) fn with_step_timeout(&self, limit: Duration) -> Self {
        Self {
            step_timeout: limit,
            load_time: Duration::ZERO,
            ..self.clone()
        }
    }

    /// The command line and environment that start a host of the program.
    pub fn runtime(&self) -> &Runtime {
        &self.runtime
    }

    pub(super) const fn step_timeout(&self) -> Duration {
        self.step_timeout
    }

    pub(super) const fn load_time(&self) -> Duration {
        self.load_time
    }

    /// The hash seed of a node that starts with `seed`.
    pub(super) fn hash_seed(&self, start: &NodeStart, seed: u64) -> HashSeed {
        self.runtime.has_hash_seed().then(|| match self.hash_seeds {
            HashSeeds::PerStart => seed % u64::from(u32::MAX),
            HashSeeds::PerNode => 1 + 2 * u64::from(start.node) + start.incarnation as u64 % 2,
        })
    }

    /// Takes an idle host with this hash seed, or starts one.
    pub(super) fn acquire(&self, hash_seed: HashSeed) -> Result<Host, LaunchError> {
        if let Some(host) = self.take_idle(hash_seed) {
            #[cfg(target_os = "linux")]
            super::affinity::move_to_current_cores(host.id());
            return Ok(host);
        }

        let command = self.runtime.command(hash_seed);
        let program = command.get_program().into();
        Host::spawn(command, self.step_timeout).map_err(|error| LaunchError {
            program,
            kind: LaunchErrorKind::Os(error.to_string()),
        })
    }

    fn take_idle(&self, hash_seed: HashSeed) -> Option<Host> {
        let mut idle = self.idle();
        let index = idle.iter().rposition(|(seed, _)| *seed == hash_seed)?;
        Some(idle.remove(index).1)
    }

    /// Returns a host to the pool if it can run another node, and kills it otherwise. Its last answer must have been
    /// `exit`.
    pub(super) fn release(&self, hash_seed: HashSeed, host: Host) {
        let seed_recurs = hash_seed.is_none() || self.hash_seeds == HashSeeds::PerNode;
        if self.runtime.is_reusable() && seed_recurs {
            self.idle().push((hash_seed, host));
        }
    }

    fn idle(&self) -> MutexGuard<'_, Vec<(HashSeed, Host)>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
