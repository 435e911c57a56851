//! Runs a test in this process, in virtual time.

use std::ops::ControlFlow;

use super::run;
use crate::cause::check_run;
use crate::check::Checked;
use crate::history::{Options, Plan, Progress, Run, SetupError};
use crate::world::{MakeNode, VirtualWorld};

/// Runs the nodes that `make` creates in virtual time, and checks the run.
pub fn simulate(
    options: &Options,
    plan: &Plan,
    world_seed: u64,
    make: &MakeNode,
    trace: bool,
) -> Result<(Run, Checked), SetupError> {
    simulate_watched(options, plan, world_seed, make, trace, &mut |_| {
        ControlFlow::Continue(())
    })
}

/// Like [`simulate`], but reports progress to `watch`, which can end the run.
pub fn simulate_watched(
    options: &Options,
    plan: &Plan,
    world_seed: u64,
    make: &MakeNode,
    trace: bool,
    watch: &mut dyn FnMut(Progress<'_>) -> ControlFlow<()>,
) -> Result<(Run, Checked), SetupError> {
    let mut world = VirtualWorld::new(options, world_seed, make, trace);
    let run = run(options, plan, &mut world, watch)?;
    let checked = check_run(options, &run);
    Ok((run, checked))
}

/// The seed of the simulated world for a test's seed.
///
/// The two differ, so that the world's draws do not repeat the workload's.
pub const fn world_seed(seed: u64) -> u64 {
    seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) ^ 0x5157_4950_5500_0001
}
