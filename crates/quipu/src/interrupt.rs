//! Ctrl-C and SIGTERM. The first Ctrl-C asks the command to stop and print its results so far. The second one exits.
//!
//! Stopping is cooperative: a command calls [`listen`], and then polls [`is_requested`] or [`break_if_requested`].

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, Instant};

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use crate::terminal::{eprint_line, now};

/// The exit code of an interrupted command: 128 plus the number of the signal, as in shells.
pub(crate) const INTERRUPTED: u8 = 130;

/// The exit code after SIGTERM.
const TERMINATED: u8 = 143;

/// The exit code for the signal that was received, or 0 before any signal.
static SIGNAL_EXIT_CODE: AtomicU8 = AtomicU8::new(0);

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
                    SIGNAL_EXIT_CODE.store(TERMINATED, Ordering::Relaxed);
                    eprint_line("terminated: stopping with the results so far");
                    let begin = now();
                    while let Some(remaining) = GRACE_PERIOD.checked_sub(begin.elapsed()) {
                        std::thread::park_timeout(remaining);
                    }
                    std::process::exit(TERMINATED.into());
                }
                None => {
                    first_interrupt = Some(now());
                    SIGNAL_EXIT_CODE.store(INTERRUPTED, Ordering::Relaxed);
                    eprint_line(
                        "\ninterrupted: stopping with the results so far; press Ctrl-C again to quit \
                        at once",
                    );
                }
                Some(at) if at.elapsed() > DEBOUNCE_INTERVAL => {
                    std::process::exit(INTERRUPTED.into())
                }
                Some(_) => {}
            }
        }
    });
}

/// Returns true once Ctrl-C or SIGTERM has asked the command to stop.
pub(crate) fn is_requested() -> bool {
    SIGNAL_EXIT_CODE.load(Ordering::Relaxed) != 0
}

/// Returns `Break` after an interrupt. A long computation then stops with its results so far.
pub(crate) fn break_if_requested() -> ControlFlow<()> {
    if is_requested() {
        ControlFlow::Break(())
    } else {
        ControlFlow::Continue(())
    }
}

/// Returns the exit code of the signal if the command was interrupted, and `otherwise` if not.
pub(crate) fn exit_code_or(otherwise: u8) -> u8 {
    if is_requested() {
        SIGNAL_EXIT_CODE.load(Ordering::Relaxed)
    } else {
        otherwise
    }
}
