//! The progress of work on a data directory, some of whose steps report nothing for a long time.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use quipu_admin::data_dir::CopyStep;
use quipu_admin::format_size;

use crate::terminal::{ProgressLine, now};

/// The longest time between two updates of the line.
const INTERVAL: Duration = Duration::from_millis(200);

/// Runs `work`, and meanwhile shows its latest message and the elapsed time.
pub(super) fn with_messages<T>(work: impl FnOnce(&dyn Fn(String)) -> T) -> T {
    let (sender, messages) = mpsc::channel();
    let show = move || {
        let begin = now();
        let mut line = ProgressLine::new();
        let mut latest = "opening".to_owned();
        loop {
            match messages.recv_timeout(INTERVAL) {
                Ok(message) => latest = message,
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return line.finish(),
            }
            line.update(|| format!("{latest} ({} s)", begin.elapsed().as_secs()));
        }
    };

    thread::scope(|scope| {
        scope.spawn(show);
        work(&move |message| _ = sender.send(message))
    })
}

/// Like [`with_messages`], for work that reports its steps.
pub(super) fn with_steps<T>(work: impl FnOnce(&mut dyn FnMut(CopyStep)) -> T) -> T {
    with_messages(|show| work(&mut |step| show(describe(step))))
}

fn describe(step: CopyStep) -> String {
    match step {
        CopyStep::Copying(size) => format!("copying: {}", format_size(size)),
        CopyStep::Verifying(size) => format!("verifying records: {}", format_size(size)),
        CopyStep::Hashing(size) => format!("computing checksums: {}", format_size(size)),
        CopyStep::Loading => "loading the data".to_owned(),
    }
}
