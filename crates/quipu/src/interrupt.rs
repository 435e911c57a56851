//! Ctrl-C and SIGTERM. The first Ctrl-C asks the command to stop and print its results so far. The second one exits.
//!
//! Stopping is cooperative: a command calls [`listen`], and then polls [`is_requested`] or [`break_if_requested`].

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use crate::exit::Status;
use crate::terminal::{eprint_line, now};

/// True once Ctrl-C was pressed.
static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// True once SIGTERM was received.
static IS_TERMINATED: AtomicBool = AtomicBool::new(false);

/// Time after which SIGTERM ends a command that has not stopped.
const GRACE_PERIOD: Duration = Duration::from_secs(5);

/// Signals within this time count as one, because `timeout -s INT` signals its command and then its process group.
const DEBOUNCE_INTERVAL: Duration = Duration::from_millis(300);

/// Installs the handler for Ctrl-C. Use it only in commands that poll for an interrupt regularly.
pub(crate) fn listen() {
    listen_to(&[SIGINT]);
}

/// Like [`listen`], but SIGTERM also asks the command to stop. The process exits after [`GRACE_PERIOD`] at the latest.
pub(crate) fn listen_with_sigterm() {
    listen_to(&[SIGINT, SIGTERM]);
}

fn listen_to(signals: &[i32]) {
    // Without a handler, Ctrl-C ends the program.
    let Ok(mut signals) = Signals::new(signals) else {
        return;
    };

    std::thread::spawn(move || {
        let mut first_interrupt: Option<Instant> = None;
        for signal in signals.forever() {
            match first_interrupt {
                _ if signal == SIGTERM => {
                    IS_TERMINATED.store(true, Ordering::Relaxed);
                    eprint_line("terminated: stopping with the results so far");
                    let begin = now();
                    while let Some(remaining) = GRACE_PERIOD.checked_sub(begin.elapsed()) {
                        std::thread::park_timeout(remaining);
                    }
                    std::process::exit(Status::Terminated.code().into());
                }
                None => {
                    first_interrupt = Some(now());
                    IS_INTERRUPTED.store(true, Ordering::Relaxed);
                    eprint_line(
                        "\ninterrupted: stopping with the results so far; press Ctrl-C again to quit \
                        at once",
                    );
                }
                Some(at) if at.elapsed() > DEBOUNCE_INTERVAL => {
                    std::process::exit(Status::Interrupted.code().into())
                }
                Some(_) => {}
            }
        }
    });
}

/// Returns true once Ctrl-C or SIGTERM has asked the command to stop.
pub(crate) fn is_requested() -> bool {
    IS_INTERRUPTED.load(Ordering::Relaxed) || IS_TERMINATED.load(Ordering::Relaxed)
}

/// Returns `Break` after an interrupt. A long computation then stops with its results so far.
pub(crate) fn break_if_requested() -> ControlFlow<()> {
    if is_requested() {
        ControlFlow::Break(())
    } else {
        ControlFlow::Continue(())
    }
}

/// Returns the status of the signal if the command was interrupted, and `otherwise` if not.
pub(crate) fn status_or(otherwise: Status) -> Status {
    if IS_TERMINATED.load(Ordering::Relaxed) {
        Status::Terminated
    } else if IS_INTERRUPTED.load(Ordering::Relaxed) {
        Status::Interrupted
    } else {
        otherwise
    }
}
