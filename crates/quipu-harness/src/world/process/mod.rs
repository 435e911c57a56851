//! A world of child processes in any language: real time and real pipes, with the simulator's network and services.
//! The module `lockstep` runs the same world in virtual time, with another scheduler.
//!
//! One loop makes all decisions ([`ProcessWorld`]); threads only move bytes (`children`). Messages from nodes are
//! checked as strictly as in Maelstrom. Where Maelstrom stops listening to a node, this world names and counts the
//! mistake and continues ([`crate::history::MistakeKind`]).
//!
//! Each node runs in its own directory, which serves as its disk: it is kept when the node is killed and restarted.
//! Disk failures are not simulated: everything that a process wrote to a file is there after a crash.

mod budget;
pub(crate) mod children;
mod clients;
pub(crate) mod clock;
pub(crate) mod directories;
pub(crate) mod group;
pub(super) mod language;
mod launch;
pub(crate) mod mistakes;
mod monitor;
mod names;
mod noise;
mod probing;
mod replies;
mod routing;
pub(crate) mod scheduler;
pub(crate) mod slot;
pub(crate) mod source;
mod start;
pub(crate) mod tail;
mod world;

pub(crate) use launch::absolute_argument;
pub use launch::{Launch, LaunchError, LaunchErrorKind};
pub use names::{NameError, NodeNames};
pub use start::{ProcessConfig, StartError};
pub use world::ProcessWorld;
