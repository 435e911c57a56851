//! Measures heap usage with a counting allocator.
//!
//! That allocator slows everything down, so it runs in the separate program `quipu-bench-heap`, which replays one
//! recorded editing session with one library and prints the result.

use std::hint::black_box;
use std::process::Command;

use super::automerge::Automerge;
use super::cola::Cola;
use super::diamond_types::DiamondTypes;
use super::library::{Library, Recording, check_final_text};
use super::loro::Loro;
use super::quipu::Quipu;
use super::session::Session;
use super::yrs::Yrs;
use crate::Error;

/// The counters of an allocator.
#[derive(Clone, Copy, Debug)]
pub struct Counter {
    /// Returns the bytes that are allocated now.
    pub now: fn() -> usize,
    /// Returns the peak of the allocated bytes since the last reset.
    pub peak: fn() -> usize,
    /// Resets `peak` to `now`.
    pub reset: fn(),
}

/// Heap of one library in one session, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Counted {
    /// Heap of the document after the session, or 0 if the session has several authors.
    pub live_after_edits: usize,
    /// Peak heap while the document is loaded from its stored encoding.
    pub peak_while_loading: usize,
}

/// Measures a library by its name, for `quipu-bench-heap`. Returns the fields of [`Counted`], separated by a space.
pub fn count(library: &str, session: &str, counter: Counter) -> Result<String, Error> {
    let Counted {
        live_after_edits,
        peak_while_loading,
    } = match library {
        Quipu::NAME => measure::<Quipu>(session, counter),
        DiamondTypes::NAME => measure::<DiamondTypes>(session, counter),
        Cola::NAME => measure::<Cola>(session, counter),
        Yrs::NAME => measure::<Yrs>(session, counter),
        Loro::NAME => measure::<Loro>(session, counter),
        Automerge::NAME => measure::<Automerge>(session, counter),
        unknown => Err(Error::Usage(format!("unknown library `{unknown}`"))),
    }?;
    Ok(format!("{live_after_edits} {peak_while_loading}"))
}

fn measure<L: Library>(session: &str, counter: Counter) -> Result<Counted, Error> {
    let session = Session::read(session)?;
    let (live_after_edits, stored) = if session.authors() == 1 {
        let before = (counter.now)();
        let mut document = L::new(0)?;
        for transaction in &session.transactions {
            L::edit(&mut document, &transaction.patches)?;
        }
        let live = (counter.now)().saturating_sub(before);
        check_final_text::<L>(&session, &document)?;
        (live, L::save(&document)?)
    } else {
        (0, L::save(&Recording::<L>::record(&session)?.document)?)
    };

    let before = (counter.now)();
    (counter.reset)();
    let loaded = L::load(&stored)?;
    black_box(&loaded);
    let peak_while_loading = (counter.peak)().saturating_sub(before);
    Ok(Counted {
        live_after_edits,
        peak_while_loading,
    })
}

/// Runs `quipu-bench-heap`, which must be in the same directory as this program, and parses its output.
pub(crate) fn measure_in_child_process(library: &str, session: &str) -> Result<Counted, Error> {
    let here = std::env::current_exe().map_err(|error| Error::Io(error.to_string()))?;
    let program = here.with_file_name("quipu-bench-heap");
    let output = Command::new(&program).args([library, session]).output();
    let output =
        output.map_err(|error| Error::Io(format!("cannot run {}: {error}", program.display())))?;

    let text = String::from_utf8_lossy(&output.stdout);
    let results: Vec<usize> = text
        .split_whitespace()
        .filter_map(|word| word.parse().ok())
        .collect();
    match results.as_slice() {
        [live_after_edits, peak_while_loading] if output.status.success() => Ok(Counted {
            live_after_edits: *live_after_edits,
            peak_while_loading: *peak_while_loading,
        }),
        _ => Err(Error::Io(format!(
            "the heap was not counted: {}",
            String::from_utf8_lossy(&output.stderr).trim()
        ))),
    }
}
