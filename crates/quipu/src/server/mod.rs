//! The parts of the command line that need the feature `server`: the flags and the output of its commands, tests of
//! Redis-compatible servers, the nodes that contain the store, and the allocator. `quipu-server` and `quipu-admin` do
//! the work of the commands.
//!
//! The rest of the crate uses only the items of this file. `without_server.rs` has a stand-in for each.

mod backup;
mod connection;
mod dashboard;
mod doctor;
mod home;
mod import;
mod init;
mod memory;
mod progress;
mod reclaim;
mod repair;
mod restore;
mod serve;
mod sites;
mod split;
mod store_node;
mod testing;
mod token;

pub(crate) use backup::BackupCommand;
pub(crate) use dashboard::show as show_dashboard;
pub(crate) use doctor::DoctorCommand;
pub(crate) use home::HomeCommand;
pub(crate) use import::ImportCommand;
pub(crate) use init::InitCommand;
pub(crate) use quipu_harness::world::servers::Address;
pub(crate) use reclaim::ReclaimCommand;
pub(crate) use repair::RepairCommand;
pub(crate) use restore::RestoreCommand;
pub(crate) use serve::{ServeCommand, respell};
pub(crate) use sites::{DrainCommand, ForgetCommand, MembersCommand, MoveCommand};
pub(crate) use split::SplitCommand;
pub(crate) use testing::{check_workload, run_test};
pub(crate) use token::TokenCommand;

use quipu_admin::AdminError;
use quipu_node::Node;
use quipu_node::nodes::{BuiltIn, Settings};

use crate::exit::Exit;
use store_node::{Serves, StoreNode};

/// Returns the server's part of `--version`.
pub(crate) fn version() -> String {
    format!("storage format {}", quipu_server::FORMAT)
}

/// Succeeds, because this build has the server. The stand-in fails, and names `_usage` in its message.
#[expect(clippy::unnecessary_wraps, reason = "the stand-in fails")]
pub(crate) const fn require(_usage: &str) -> Result<(), Exit> {
    Ok(())
}

/// Creates any built-in node, including `store` and `store-set`, which [`BuiltIn::build`] lacks.
pub fn build_node(node: BuiltIn, settings: &Settings) -> Box<dyn Node> {
    match node {
        BuiltIn::Store => Box::new(StoreNode::new(settings, Serves::Counter)),
        BuiltIn::StoreSet => Box::new(StoreNode::new(settings, Serves::Set)),
        other => other.build(settings),
    }
}

impl From<AdminError> for Exit {
    fn from(error: AdminError) -> Self {
        if error.is_usage() {
            Self::usage(error)
        } else {
            Self::crash(error)
        }
    }
}
