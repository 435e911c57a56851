//! `quipu demo --sites`: three servers and a page that controls them.

use std::path::Path;

use quipu_admin::dashboard::{self, DashboardError, LaunchError};
use quipu_harness::world::servers::{Cluster, Start};

use crate::browser;
use crate::exit::{Exit, Status};
use crate::terminal::{eprint_line, print_line};

/// Starts the sites and serves the page until Ctrl-C.
pub(crate) fn show(port: Option<u16>, open_browser: bool) -> Result<Status, Exit> {
    let ready = |address: &str| {
        print_line(format!(
            "Paris, Tokyo and Oslo run on this machine. Dashboard: {address}\nCtrl-C stops them and removes their data."
        ));
        if open_browser && let Err(error) = browser::open(address) {
            eprint_line(error.to_string());
        }
    };

    match dashboard::show::<HarnessCluster>(port, &ready) {
        Ok(()) => Ok(Status::Passed),
        Err(error @ DashboardError::Listen(_)) => Err(Exit::usage(error)),
        Err(error) => Err(Exit::crash(error)),
    }
}

/// The dashboard's servers, run by the harness.
struct HarnessCluster(Cluster);

impl dashboard::Cluster for HarnessCluster {
    fn start(
        command: String,
        names: Vec<String>,
        directory: &Path,
        first_port: Option<u16>,
    ) -> Result<Self, LaunchError> {
        let start = Start {
            command,
            logs: directory.to_owned(),
            directories: directory.to_owned(),
        };
        Ok(Self(Cluster::start(start, names, first_port)?))
    }

    fn ports(&self) -> &[u16] {
        self.0.ports()
    }

    fn is_running(&self, site: u16) -> bool {
        self.0.is_running(site)
    }

    fn kill(&mut self, site: u16) {
        self.0.kill_site(site);
    }

    fn restart(&mut self, site: u16) -> Result<(), LaunchError> {
        Ok(self.0.start_again(site)?)
    }

    fn set_cut(&self, one: u16, other: u16, is_cut: bool) {
        self.0.set_cut(one, other, is_cut);
    }
}
