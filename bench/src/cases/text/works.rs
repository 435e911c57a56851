//! The measured tasks on a text, generic over the library. Each function returns the sampler of one task.
//!
//! A *session* is a recorded editing history of a text. A *recording* is the messages and the document that a library
//! produces from it. A *sampler* takes one measurement for a row of the report.

use std::cell::LazyCell;
use std::rc::Rc;

use super::heap;
use super::library::{Library, Recording, check_final_text};
use super::session::{Patch, Session};
use crate::Error;
use crate::measure::Batch;
use crate::row::{Role, Sampler, constant, ensure, sampler};

/// A task to perform with a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Work {
    /// The time to make all edits in one replica.
    Local,
    /// The time to receive all changes, one at a time.
    Remote,
    /// The mean size of a change.
    Wire,
    /// The time to decode the whole history and read the text.
    History,
    /// The time to save the document.
    Save,
    /// The time to load a saved document and read the text.
    Load,
    /// The time to load a saved document, make one edit, and read the text.
    Resume,
    /// The encoded size without deleted text.
    Compact,
    /// The heap of a document after all edits.
    HeapLive,
    /// The peak heap while a saved document is loaded.
    HeapPeak,
}

impl Work {
    pub(crate) const ALL: [Self; 10] = [
        Self::Local,
        Self::Remote,
        Self::Wire,
        Self::History,
        Self::Save,
        Self::Load,
        Self::Resume,
        Self::Compact,
        Self::HeapLive,
        Self::HeapPeak,
    ];
}

/// Creates a sampler, when its row is about to be measured.
pub(crate) type Prepare = Box<dyn FnOnce() -> Result<Sampler, Error>>;

/// A shared value, or its error, that is computed on first use.
type Lazy<T> = Rc<LazyCell<Result<T, Error>, Box<dyn FnOnce() -> Result<T, Error>>>>;

/// A session that is read when it is first needed.
#[derive(Clone)]
pub(crate) struct SharedSession {
    pub(crate) name: &'static str,
    read: Lazy<Rc<Session>>,
}

impl SharedSession {
    pub(crate) fn new(name: &'static str) -> Self {
        Self {
            name,
            read: Rc::new(LazyCell::new(Box::new(move || {
                Session::read(name).map(Rc::new)
            }))),
        }
    }

    pub(crate) fn get(&self) -> Result<Rc<Session>, Error> {
        LazyCell::force(&self.read).clone()
    }
}

/// A recording that is made when it is first needed.
pub(crate) struct SharedRecording<L: Library>(Lazy<Recording<L>>);

impl<L: Library> Clone for SharedRecording<L> {
    fn clone(&self) -> Self {
        Self(Rc::clone(&self.0))
    }
}

impl<L: Library> SharedRecording<L> {
    fn get(&self) -> Result<&Recording<L>, Error> {
        LazyCell::force(&self.0).as_ref().map_err(Clone::clone)
    }
}

pub(crate) fn lazy_recording<L: Library>(session: &SharedSession) -> SharedRecording<L> {
    let session = session.clone();
    SharedRecording(Rc::new(LazyCell::new(Box::new(move || {
        Recording::record(&*session.get()?)
    }))))
}

/// Returns the role of a library's result for a task, and a closure that creates its sampler. Returns `None` if the
/// library does not support the task.
pub(crate) fn prepare<L: Library>(
    work: Work,
    session: &SharedSession,
    recording: &SharedRecording<L>,
) -> Option<(Role, Prepare)> {
    let session = session.clone();
    let recording = recording.clone();
    let name = session.name;

    let prepare: Prepare = match work {
        Work::Local => Box::new(move || local::<L>(session.get()?)),
        Work::Remote => Box::new(move || remote(session.get()?, recording)),
        Work::Wire => Box::new(move || wire(recording.get()?)),
        Work::History if L::HAS_HISTORY => Box::new(move || {
            let bytes = L::encode_history(&recording.get()?.document)?;
            decode_and_read::<L>(session.get()?, bytes, L::replay)
        }),
        Work::Save => Box::new(move || save(&recording)),
        Work::Load => Box::new(move || {
            let bytes = L::save(&recording.get()?.document)?;
            decode_and_read::<L>(session.get()?, bytes, L::load)
        }),
        Work::Resume => {
            Box::new(move || resume::<L>(session.get()?, L::save(&recording.get()?.document)?))
        }
        Work::Compact if L::DROPS_DELETED => {
            Box::new(move || constant(L::encode_compact(&recording.get()?.document)?.len()))
        }
        Work::HeapLive => Box::new(move || {
            constant(heap::measure_in_child_process(L::NAME, name)?.live_after_edits)
        }),
        Work::HeapPeak => Box::new(move || {
            constant(heap::measure_in_child_process(L::NAME, name)?.peak_while_loading)
        }),
        Work::History | Work::Compact => return None,
    };

    let is_extrapolated = work == Work::Remote && L::MAX_REMOTE_CHANGES < usize::MAX;
    let role = if is_extrapolated {
        Role::AtLeast
    } else {
        Role::Library
    };
    Some((role, prepare))
}

fn local<L: Library>(session: Rc<Session>) -> Result<Sampler, Error> {
    sampler(move |meter| {
        meter.time_checked(
            Batch::ONE,
            || L::new(0),
            |document| {
                let Ok(document) = document else { return };
                for transaction in &session.transactions {
                    if let Err(error) = L::edit(document, &transaction.patches) {
                        panic!("{} refuses an edit of its own text: {error}", L::NAME);
                    }
                }
            },
            |document| check_final_text::<L>(&session, document.as_ref().map_err(Clone::clone)?),
        )
    })
}

/// Receives the changes one at a time. Beyond [`Library::MAX_REMOTE_CHANGES`], the time is extrapolated.
fn remote<L: Library>(
    session: Rc<Session>,
    recording: SharedRecording<L>,
) -> Result<Sampler, Error> {
    let count = recording.get()?.changes.len();
    let received = count.min(L::MAX_REMOTE_CHANGES);

    sampler(move |meter| {
        let changes = &recording.get()?.changes[..received];
        let took = meter.time_checked(
            Batch::ONE,
            || L::new(99),
            |document| {
                let document = document.as_mut().map_err(|error| error.clone())?;
                changes
                    .iter()
                    .try_for_each(|change| L::receive(document, change))
            },
            |document| {
                let document = document.as_ref().map_err(Clone::clone)?;
                if received == count {
                    check_final_text::<L>(&session, document)
                } else {
                    Ok(())
                }
            },
        )?;
        Ok(took * count as f64 / received as f64)
    })
}

fn wire<L: Library>(recording: &Recording<L>) -> Result<Sampler, Error> {
    let bytes: usize = recording.changes.iter().map(Vec::len).sum();
    let mean = bytes as f64 / recording.changes.len() as f64;
    sampler(move |_| Ok(mean))
}

/// Saves a freshly decoded document, because a library may cache what it has encoded before.
fn save<L: Library>(recording: &SharedRecording<L>) -> Result<Sampler, Error> {
    let document = &recording.get()?.document;
    let (bytes, read): (_, fn(&[u8]) -> _) = if L::HAS_HISTORY {
        (L::encode_history(document)?, L::replay)
    } else {
        (L::save(document)?, L::load)
    };

    sampler(move |meter| {
        meter.time_checked(
            Batch::ONE,
            || (read(&bytes), Vec::new()),
            |(document, saved)| {
                *saved = document
                    .as_ref()
                    .ok()
                    .and_then(|document| L::save(document).ok())
                    .unwrap_or_default();
            },
            |(_, saved)| ensure(!saved.is_empty(), "nothing was encoded"),
        )
    })
}

/// Loads a document, makes one edit, and reads the text.
fn resume<L: Library>(session: Rc<Session>, bytes: Vec<u8>) -> Result<Sampler, Error> {
    let load_and_edit = move || {
        let mut document = L::load(&bytes)?;
        L::edit(&mut document, &[Patch(0, 0, "x".to_owned())])?;
        Ok((L::text(&document), document))
    };

    sampler(move |meter| {
        meter.time_checked(
            Batch::ONE,
            // The placeholder allocates nothing, so replacing it adds no measured time.
            || Err(Error::WrongResult(String::new())),
            |result: &mut Result<_, Error>| *result = load_and_edit(),
            |result| {
                let (text, _) = result.as_ref().map_err(Clone::clone)?;
                ensure(
                    text.strip_prefix('x') == Some(session.end.as_str()),
                    "the text",
                )
            },
        )
    })
}

/// Decodes bytes into an editable document, and reads its text.
fn decode_and_read<L: Library>(
    session: Rc<Session>,
    bytes: Vec<u8>,
    read: fn(&[u8]) -> Result<L::Document, Error>,
) -> Result<Sampler, Error> {
    check_final_text::<L>(&session, &read(&bytes)?)?;
    sampler(move |meter| {
        meter.time_checked(
            Batch::ONE,
            || None,
            |document| {
                *document = read(&bytes)
                    .ok()
                    .map(|document| (L::text(&document), document))
            },
            |document| {
                ensure(
                    document
                        .as_ref()
                        .is_some_and(|(text, _)| *text == session.end),
                    "the text",
                )
            },
        )
    })
}
