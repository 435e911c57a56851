//! `quipu demo --sites`: three servers and a page that controls them. The page's files are in `assets`.
//!
//! The page is a small shop, with a counter of likes, a cart, a stock of lamps (a bounded counter) and a lock.
//!
//! - `page.rs` serves the page and its requests.
//! - `sites.rs` runs the servers, and polls them. `cluster.rs` is its interface to their processes.
//! - `state.rs` has the result of a poll. `story.rs` describes its changes in sentences.
//! - `temp_dir.rs` has the directory for the servers' data. `error.rs` has the errors.

mod cluster;
mod error;
mod page;
mod sites;
mod state;
mod story;
mod temp_dir;

pub use cluster::{Cluster, LaunchError};
pub use error::DashboardError;
pub use page::show;
