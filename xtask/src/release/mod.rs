//! Builds, installs and records a release, and builds previous releases for the upgrade tests.

pub(crate) mod dist;
pub(crate) mod packages;
pub(crate) mod previous;
pub(crate) mod record;
