//! Settings by name: the table of `CONFIG`, and the configuration file.

pub mod directives;
mod encoding;
mod error;
pub mod file;
pub(crate) mod table;

pub use error::LoadError;
