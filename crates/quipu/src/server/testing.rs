//! `quipu test --redis` and `--start`: runs a workload against Redis-compatible servers.

use quipu_harness::history::{Options, Plan, Run, Workload};
use quipu_harness::report::store::RunDirectory;
use quipu_harness::run::run;
use quipu_harness::world::servers::{
    Address, ServerConfig, ServerError, ServerWorld, Start, serves,
};

use crate::commands::with_progress;
use crate::exit::Exit;
use crate::interrupt;

/// Refuses a workload that has no Redis commands.
pub(crate) fn check_workload(workload: Workload) -> Result<(), Exit> {
    if !serves(workload) {
        return Err(Exit::usage(format!(
            "--workload: Redis has no commands for {workload}"
        )));
    }
    Ok(())
}

/// Tests the servers that the shell command `start` starts, or else the `running` ones.
pub(crate) fn run_test(
    start: Option<&str>,
    running: &[Address],
    options: &Options,
    dir: &RunDirectory,
) -> Result<Run, Exit> {
    let config = match start {
        Some(command) => {
            let start = Start {
                command: command.to_owned(),
                logs: dir.node_logs(),
                directories: dir.node_files(),
            };
            ServerConfig::Start(start, options.node_count)
        }
        None => ServerConfig::Running(running.to_vec()),
    };

    let mut world = ServerWorld::start(config, options).map_err(|error| match error {
        ServerError::NotReady { .. } => Exit::crash(error),
        _ => Exit::usage(error),
    })?;
    with_progress(interrupt::break_if_requested, |watch| {
        run(options, &Plan::Random, &mut world, watch)
    })
    .map_err(Exit::crash)
}
