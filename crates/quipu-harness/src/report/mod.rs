//! The outputs of a run: the terminal summary, the HTML page, the result files, and the directory that holds them.

mod abridged;
#[cfg(not(target_family = "wasm"))]
pub mod catalog;
#[cfg(not(target_family = "wasm"))]
pub mod edn;
pub mod messages;
mod outage;
pub mod page;
pub mod results;
#[cfg(not(target_family = "wasm"))]
pub mod store;
pub mod summary;

pub use abridged::abridged_story;
