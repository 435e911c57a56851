//! Opens pages in the system's browser.

use std::ffi::OsStr;
use std::process::{Child, Command, ExitStatus};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

/// The time in which a system without a browser says so. On some systems, the program that opens pages becomes the
/// browser itself, and ends when the user closes it.
const REFUSES_WITHIN: Duration = Duration::from_secs(3);

/// Opens a file or an address, and does not wait until it is closed. Returns the reason if there is no browser.
pub(crate) fn open(page: impl AsRef<OsStr>) -> Result<(), String> {
    let page = page.as_ref();
    let words: &[&str] = match std::env::consts::OS {
        "macos" => &["open"],
        // The empty word is the title of a window.
        "windows" => &["cmd", "/c", "start", ""],
        _ => &["xdg-open"],
    };
    let why = match Command::new(words[0])
        .args(&words[1..])
        .arg(page)
        .spawn()
        .map(refusal)
    {
        Ok(None) => return Ok(()),
        Ok(Some(status)) => format!("`{}` failed ({status})", words[0]),
        Err(error) => format!("`{}` cannot be run ({error})", words[0]),
    };
    Err(format!(
        "no browser was opened: {why}; open {} yourself",
        page.display()
    ))
}

/// The status of a program that fails soon. None if it succeeds or still runs.
fn refusal(mut opener: Child) -> Option<ExitStatus> {
    let (ended, end) = mpsc::channel();
    let waiter = thread::spawn(move || {
        let status = opener.wait();
        let _ = ended.send(());
        status
    });
    end.recv_timeout(REFUSES_WITHIN).ok()?;
    let status = waiter.join().ok()?.ok()?;
    (!status.success()).then_some(status)
}
