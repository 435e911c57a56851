//! Opens pages in the system's browser.

use std::ffi::OsStr;
use std::io;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

/// The time to wait for the launcher to fail. A longer wait could block: on some systems, the launcher becomes the
/// browser itself, and exits only when the user closes it.
const LAUNCH_TIMEOUT: Duration = Duration::from_secs(3);

/// The system's launcher did not open a page.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OpenError {
    #[error("no browser was opened: `{launcher}` failed ({status}); open {page} yourself")]
    Failed {
        launcher: &'static str,
        status: ExitStatus,
        page: PathBuf,
    },
    #[error("no browser was opened: `{launcher}` cannot be run ({source}); open {page} yourself")]
    Spawn {
        launcher: &'static str,
        source: io::Error,
        page: PathBuf,
    },
}

/// Opens a file or a URL. Waits at most [`LAUNCH_TIMEOUT`] for the launcher, and then assumes success.
pub(crate) fn open(page: impl AsRef<OsStr>) -> Result<(), OpenError> {
    let page = PathBuf::from(page.as_ref());
    let (launcher, args): (_, &[&str]) = match std::env::consts::OS {
        "macos" => ("open", &[]),
        // The empty argument is the title of a window.
        "windows" => ("cmd", &["/c", "start", ""]),
        _ => ("xdg-open", &[]),
    };

    let spawned = Command::new(launcher).args(args).arg(&page).spawn();
    match spawned.map(wait_for_failure) {
        Ok(None) => Ok(()),
        Ok(Some(status)) => Err(OpenError::Failed {
            launcher,
            status,
            page,
        }),
        Err(source) => Err(OpenError::Spawn {
            launcher,
            source,
            page,
        }),
    }
}

/// Returns the exit status if the launcher fails within [`LAUNCH_TIMEOUT`].
fn wait_for_failure(mut launcher: Child) -> Option<ExitStatus> {
    let (exit_sender, exit_receiver) = mpsc::channel();
    let waiter = thread::spawn(move || {
        let status = launcher.wait();
        let _ = exit_sender.send(());
        status
    });

    exit_receiver.recv_timeout(LAUNCH_TIMEOUT).ok()?;
    let status = waiter.join().ok()?.ok()?;
    (!status.success()).then_some(status)
}
