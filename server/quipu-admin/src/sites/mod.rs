//! The sites of a running cluster.
//!
//! - `members.rs` lists and removes sites. `ranges/` moves ranges to other servers.
//! - `home.rs` changes homes and consistency modes, and `prefixes.rs` lists them.
//! - `election.rs` reads the state of an elected home. `stocks.rs` reclaims lost stock.

mod election;
mod home;
mod members;
mod prefixes;
mod ranges;
mod stocks;

use std::time::Duration;

pub use election::Election;
pub use home::HomeChange;
pub use members::{Member, Membership, forget};
pub use prefixes::{Prefix, Prefixes};
pub use ranges::{RangeMoved, drain, move_range};
pub use stocks::{LostUnits, reclaim};

/// The polling interval while a command waits for a link or a range.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
