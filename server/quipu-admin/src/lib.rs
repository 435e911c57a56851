//! The operation of Quipu's server: the work behind `quipu doctor`, `members`, `home`, `import` and the like.
//!
//! This crate is internal to Quipu: its items may change in any release. It has no flags. Its functions return their
//! results, and pass their progress to a callback. The crate `quipu` prints both. Only a service writes its own log.
//!
//! ```no_run
//! use quipu_admin::Access;
//! use quipu_admin::sites::Membership;
//!
//! let access = Access::new("127.0.0.1:6379".parse()?);
//! for member in Membership::fetch(&access)?.members {
//!     println!("{} is {}", member.name, member.state);
//! }
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Code map
//! - `connection.rs`: the address and login of a running server. `error.rs`: the failures of an operation on it.
//! - `sites/`: members, homes, elections and range moves. `doctor/`: the checks of a cluster.
//! - `init/`: writes the settings, certificates and passwords of a cluster.
//! - `import.rs`: loads the files of Redis. `data_dir.rs`: backup, restore and repair.
//! - `service/`: runs a server with its log, its pid file and its worker processes.
//! - `dashboard/`: `quipu demo --sites`.
//! - `units.rs`: sizes and the clock.

mod connection;
pub mod dashboard;
pub mod data_dir;
pub mod doctor;
mod error;
pub mod import;
pub mod init;
pub mod service;
pub mod sites;
#[cfg(test)]
mod testing;
mod units;

pub use connection::Access;
pub use error::{AdminError, Shortfall};
pub use units::format_size;
