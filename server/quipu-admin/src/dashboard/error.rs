//! The failures of the dashboard's start.

use std::io;

use super::cluster::LaunchError;

/// The reason why the dashboard cannot start.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum DashboardError {
    #[error("the dashboard cannot listen: {0}; choose another port with --port")]
    Listen(io::Error),
    #[error("cannot create a temporary directory: {0}")]
    TempDir(io::Error),
    #[error(transparent)]
    Launch(LaunchError),
    #[error("{site} exited during startup:\n{log}")]
    Exited { site: &'static str, log: String },
    #[error("the sites did not become ready in time")]
    NotReady,
    #[error(transparent)]
    Io(#[from] io::Error),
}
