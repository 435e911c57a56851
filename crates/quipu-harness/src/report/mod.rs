//! The outputs of a run: the terminal summary, the HTML page, the result files, and the directory that holds them.

mod abridged;
mod brief;
#[cfg(not(target_family = "wasm"))]
pub mod catalog;
#[cfg(not(target_family = "wasm"))]
pub mod edn;
pub mod messages;
mod messages_spent;
mod outage;
pub mod page;
pub mod results;
#[cfg(not(target_family = "wasm"))]
pub mod store;
pub mod summary;

pub use abridged::abridged_story;
pub use brief::brief_story;
pub use messages_spent::MessagesSpent;
