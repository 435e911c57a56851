//! Builds and installs a release, and records its API and samples of its stored data. Also builds previous releases for
//! the upgrade tests.

pub(crate) mod debian;
pub(crate) mod dist;
mod files;
pub(crate) mod packages;
pub(crate) mod previous;
pub(crate) mod record;
