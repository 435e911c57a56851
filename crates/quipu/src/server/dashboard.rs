//! `quipu demo --sites`: three servers and a page that controls them.

use quipu_admin::dashboard::{self, DashboardError};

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

    match dashboard::show(port, &ready) {
        Ok(()) => Ok(Status::Passed),
        Err(error @ DashboardError::Listen(_)) => Err(Exit::usage(error)),
        Err(error) => Err(Exit::crash(error)),
    }
}
