//! Settings by name: their one table, and everything that follows from it.
//!
//! An entry of the table has a setting's name and help, and the functions that connect its text to a field. From the
//! table come the flags of `quipu serve`, their environment variables, the directives of the configuration file,
//! `CONFIG`, and the manual's page. The rest of the server reads only the typed fields in `config/`.
//!
//! - `table.rs`: the table. `setting.rs`: the form of an entry.
//! - `values.rs`: the parsers and formats of values. `setters.rs`: the longer functions of entries.
//! - `directives.rs`: the directives of Redis that are not in the table.
//! - `sources.rs`: turns flags, variables and a file into a [`Config`](crate::Config). `layers.rs`: the lines of each.
//! - `file.rs`: reads and rewrites the configuration file. `syntax.rs`: parses one of its lines.
//! - `running.rs`: reads and changes the settings of a running server. `comparison.rs`: compares them with the present file.

pub(crate) mod comparison;
pub mod directives;
mod error;
pub(crate) mod file;
mod layers;
pub(crate) mod running;
mod setters;
mod setting;
mod sources;
mod syntax;
mod table;
#[cfg(test)]
mod tests;
mod values;

pub use error::LoadError;
pub(crate) use error::SettingError;
pub use setting::{Arity, Privacy, Section, Setting};
pub use sources::{Loaded, Sources, load};
pub use syntax::{ParsedLine, SyntaxError, parse_line, quote};
pub use table::{SECTIONS, find, is_credential};
