//! The simulator and the grader for the course in the browser, as WebAssembly.
//!
//! This crate is internal to Quipu: its items may change in any release.
//!
//! The course tests the learner's own node. Its source runs in JavaScript; everything else (clients, network, faults,
//! services, checks, shrinking, requirements, stories and pages) is [`quipu_lessons::grade`], as in `quipu check`.
//!
//! ```
//! use quipu_lessons::grade;
//!
//! let options = grade::parse_options(r#"{"workload": "g-counter", "rate": 20, "timeLimit": 2}"#)?;
//! let lossy = quipu_web::subject::built_in("lossy")?;
//!
//! assert!(grade::many(&lossy, &options, 10, false)?.failed > 0);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Code map
//! - [`subject`]: built-in nodes. [`cluster`]: the scripted runs behind the course's figures.
//!   [`lesson`]: a lesson of `quipu learn`, measured in the browser. [`shape`]: the shapes of replies.
//! - `learner.rs`: the adapter between [`quipu_node::Node`] and the learner's function in JavaScript. `exports.rs`: the
//!   functions that JavaScript calls. Both are compiled only for WebAssembly, so native builds need no `wasm-bindgen`.
//!
//! `web/engine` has the other side, and the Web Workers that run this module.

pub mod cluster;
mod error;
#[cfg(target_family = "wasm")]
pub mod exports;
#[cfg(target_family = "wasm")]
pub mod learner;
pub mod lesson;
pub mod shape;
pub mod subject;

pub use error::Error;
