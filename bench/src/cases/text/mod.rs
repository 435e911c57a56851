//! The rows for text, measured on recorded editing sessions.
//!
//! A *row* of the benchmark's tables is one task on one session, with a result for each library. A *floor* is the cost
//! of a minimal implementation, here a rope without replication.

mod automerge;
mod cola;
mod diamond_types;
pub mod heap;
mod library;
mod loro;
mod quipu;
mod ropes;
mod session;
mod works;
mod yrs;

use crate::row::{Role, Row, Target, Unit};

use library::Library;
use session::{CONCURRENT, SEQUENTIAL_LONG, SEQUENTIAL_SHORT};
use works::{Prepare, SharedSession, Work};

pub(crate) const LOCAL: &str = "Text: local edits";
pub(crate) const REMOTE: &str = "Text: remote changes from bytes, one by one";
pub(crate) const WIRE: &str = "Text: bytes of a change on the wire";
pub(crate) const HISTORY: &str = "Text: whole history from bytes to live document";
pub(crate) const SAVE: &str = "Text: save";
pub(crate) const LOAD: &str = "Text: load what was saved, and read it";
pub(crate) const RESUME: &str = "Text: load what was saved, and edit it";
pub(crate) const COMPACT: &str = "Text: bytes after dropping deleted text";
pub(crate) const HEAP_LIVE: &str = "Text: heap after local edits";
pub(crate) const HEAP_PEAK: &str = "Text: peak heap while loading";

pub(crate) const NOTES_LOCAL: &str = "\
One replica replays a session, with one commit for each recorded transaction. All characters are ASCII, so each \
library can count positions in its own unit without a conversion. cola stores no text, so it is paired with the rope \
crop. The floors are the ropes jumprope and crop alone.";
pub(crate) const NOTES_REMOTE: &str = "\
A live document receives one transaction at a time, as in an editor. cola's messages are encoded in postcard. \
automerge receives only the first 1,000 changes, and its time is extrapolated. This is a lower bound, because its cost \
grows with the document.";
pub(crate) const NOTES_WIRE: &str = "\
The mean size over the session, without transport overhead. quipu encodes changes with `Text::encode_short`. Each \
library has its default ids: 49 random bits in quipu, 53 in yrs, 64 in cola and loro, and 128 in automerge. In \
diamond-types, the application chooses the names of the agents.";
pub(crate) const NOTES_HISTORY: &str = "\
The time includes reading the text once. The input is the format in which replicas exchange a whole history. For loro, \
this is all updates. quipu and yrs leave out deleted text, so they read less than the others. automerge and \
diamond-types have only one format.";
pub(crate) const NOTES_SAVE: &str = "\
Each library uses its format for stored documents: `Text::save` for quipu, the snapshot with history for loro, an \
update in the faster format version 1 for yrs, and the index and the text for cola. quipu and loro defer loading the \
history until the first edit needs it. The saved document has just been replayed, because loro caches what it has \
encoded before.";
pub(crate) const NOTES_COMPACT: &str = "\
The size without deleted text. The document can still be edited and joined. For diamond-types, this is the graph \
without inserted text, plus the final text in LZ4; this version can write that format but not read it. For loro, it is \
the state without the history.";
pub(crate) const NOTES_HEAP: &str = "Measured with a counting allocator, in a separate process.";

/// Returns the rows of all sessions, one session after the other, so that the data of each is dropped before the next
/// begins.
pub(crate) fn rows() -> Vec<Row> {
    let short = SEQUENTIAL_SHORT
        .into_iter()
        .flat_map(|name| rows_of(name, true));
    let long = SEQUENTIAL_LONG
        .into_iter()
        .flat_map(|name| rows_of(name, true))
        .map(Row::long);
    let concurrent = CONCURRENT.into_iter().flat_map(|name| rows_of(name, false));
    short.chain(long).chain(concurrent).collect()
}

/// A library that can be prepared for any task on one session.
struct Contestant {
    library: &'static str,
    prepare: Box<dyn Fn(Work) -> Option<(Role, Prepare)>>,
}

fn contestant<L: Library>(session: &SharedSession) -> Contestant {
    let recording = works::lazy_recording::<L>(session);
    let session = session.clone();
    let prepare = move |work| works::prepare(work, &session, &recording);
    Contestant {
        library: L::NAME,
        prepare: Box::new(prepare),
    }
}

/// Returns the rows of one session. `is_sequential` is false if its authors edit concurrently.
fn rows_of(name: &'static str, is_sequential: bool) -> Vec<Row> {
    let session = SharedSession::new(name);
    let contestants = [
        contestant::<quipu::Quipu>(&session),
        contestant::<diamond_types::DiamondTypes>(&session),
        contestant::<cola::Cola>(&session),
        contestant::<yrs::Yrs>(&session),
        contestant::<loro::Loro>(&session),
        contestant::<automerge::Automerge>(&session),
    ];

    let mut rows = Vec::new();
    for work in Work::ALL
        .into_iter()
        .filter(|work| is_sequential || work.is_for_concurrent_sessions())
    {
        let label = if is_sequential {
            name.to_owned()
        } else {
            format!("{name} (concurrent)")
        };
        let mut row = Row::new(work.group(), label, work.unit());

        for contestant in &contestants {
            if let Some((role, prepare)) = (contestant.prepare)(work) {
                row = row.entry(contestant.library, role, prepare);
            }
        }

        if work == Work::Local {
            let one = session.clone();
            let other = session.clone();
            row = row.floor("jumprope", move || ropes::jumprope(&one.get()?));
            row = row.floor("crop", move || ropes::crop(&other.get()?));
        }
        rows.push(work.targets().into_iter().fold(row, Row::target));
    }
    rows
}

impl Work {
    fn group(self) -> &'static str {
        match self {
            Self::Local => LOCAL,
            Self::Remote => REMOTE,
            Self::Wire => WIRE,
            Self::History => HISTORY,
            Self::Save => SAVE,
            Self::Load => LOAD,
            Self::Resume => RESUME,
            Self::Compact => COMPACT,
            Self::HeapLive => HEAP_LIVE,
            Self::HeapPeak => HEAP_PEAK,
        }
    }

    fn unit(self) -> Unit {
        match self {
            Self::Local | Self::Remote | Self::History | Self::Save | Self::Load | Self::Resume => {
                Unit::Time
            }
            Self::Wire => Unit::BytesEach,
            Self::Compact | Self::HeapLive | Self::HeapPeak => Unit::Bytes,
        }
    }

    fn targets(self) -> Vec<Target> {
        let below = |times| {
            ["yrs", "automerge", "loro"]
                .map(|peer| Target::TimesLess(times, peer))
                .to_vec()
        };

        match self {
            Self::Local => below(10.0),
            Self::Remote => below(1.0),
            Self::History => vec![Target::AtMost(5e6)],
            Self::Wire
            | Self::Save
            | Self::Load
            | Self::Resume
            | Self::Compact
            | Self::HeapLive
            | Self::HeapPeak => Vec::new(),
        }
    }

    /// Returns false for tasks that replay only local edits. In a concurrent session, the positions of one author's
    /// edits refer to a text that the other author changes too.
    fn is_for_concurrent_sessions(self) -> bool {
        !matches!(self, Self::Local | Self::HeapLive)
    }
}
