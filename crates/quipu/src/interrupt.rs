//! Ctrl-C: the first one asks the command to stop and print its results so far, the second one ends the program.

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, Instant};

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use crate::terminal::{complain, present};

/// The exit code of an interrupted command: 128 plus the number of the signal, as in shells.
pub(crate) const INTERRUPTED: u8 = 130;

/// The same after SIGTERM.
const TERMINATED: u8 = 143;

/// The exit code for the first signal, or 0.
static ASKED: AtomicU8 = AtomicU8::new(0);

/// Time after which SIGTERM ends a command that has not stopped.
const GRACE: Duration = Duration::from_secs(5);

/// Signals closer together count as one: `timeout -s INT` signals its command, and then the command's whole process group.
const ONE_SIGNAL: Duration = Duration::from_millis(300);

/// Installs the handler. Use it only in commands that check [`flow`] regularly.
pub(crate) fn listen() {
    listen_to(&[SIGINT]);
}

/// Does the same, and also stops the command after SIGTERM.
pub(crate) fn listen_with_sigterm() {
    listen_to(&[SIGINT, SIGTERM]);
}

fn listen_to(signals: &[i32]) {
    // Without a handler, Ctrl-C ends the program.
    let Ok(mut signals) = Signals::new(signals) else {
        return;
    };
    std::thread::spawn(move || {
        let mut first: Option<Instant> = None;
        for signal in signals.forever() {
            match first {
                _ if signal == SIGTERM => {
                    ASKED.store(TERMINATED, Ordering::Relaxed);
                    complain("terminated: stopping with the results so far");
                    let begin = present();
                    while let Some(rest) = GRACE.checked_sub(begin.elapsed()) {
                        std::thread::park_timeout(rest);
                    }
                    std::process::exit(TERMINATED.into());
                }
                None => {
                    first = Some(present());
                    ASKED.store(INTERRUPTED, Ordering::Relaxed);
                    complain(
                        "\ninterrupted: stopping with the results so far; press Ctrl-C again to quit \
                        at once",
                    );
                }
                Some(at) if at.elapsed() > ONE_SIGNAL => std::process::exit(INTERRUPTED.into()),
                Some(_) => {}
            }
        }
    });
}

/// True once Ctrl-C was pressed.
pub(crate) fn is_asked() -> bool {
    ASKED.load(Ordering::Relaxed) != 0
}

/// Tells a long computation to continue, or to stop with its results so far.
pub(crate) fn flow() -> ControlFlow<()> {
    if is_asked() {
        ControlFlow::Break(())
    } else {
        ControlFlow::Continue(())
    }
}

/// The exit code of a command that may have been interrupted.
pub(crate) fn code(otherwise: u8) -> u8 {
    if is_asked() {
        ASKED.load(Ordering::Relaxed)
    } else {
        otherwise
    }
}
