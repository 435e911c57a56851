//! A run for people and programs: summary, page, results, messages, and the directory with all of them.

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
