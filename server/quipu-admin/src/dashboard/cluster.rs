//! The processes and links behind the dashboard. The caller provides them, so that this crate does not depend on the
//! harness.

use std::error::Error;
use std::path::Path;

/// The reason why a server could not be started.
pub type LaunchError = Box<dyn Error + Send + Sync>;

/// Running servers, numbered from 0, with a link between each two. Dropping the cluster kills them.
pub trait Cluster: Send + 'static {
    /// Runs a shell command for each name, without waiting until its server is ready.
    ///
    /// The servers keep their data and their logs, `n0.log` and so on, in `directory`. They listen on consecutive ports
    /// from `first_port`, where those are free.
    fn start(
        command: String,
        names: Vec<String>,
        directory: &Path,
        first_port: Option<u16>,
    ) -> Result<Self, LaunchError>
    where
        Self: Sized;

    /// The port of each server.
    fn ports(&self) -> &[u16];

    /// True if the process of a server runs.
    fn is_running(&self, site: u16) -> bool;

    /// Kills a server with `SIGKILL`.
    fn kill(&mut self, site: u16);

    /// Starts a stopped server with its port and its data.
    fn restart(&mut self, site: u16) -> Result<(), LaunchError>;

    /// Cuts or heals the link between two servers.
    fn set_cut(&self, one: u16, other: u16, is_cut: bool);
}
