//! Plain ropes, which show the cost of editing without replication.

use std::rc::Rc;

use super::session::{Patch, Session};
use crate::Error;
use crate::measure::Batch;
use crate::row::{Sampler, ensure, sampler};

/// Measures `jumprope`, with its buffer of the last edits.
pub(crate) fn jumprope(session: &Rc<Session>) -> Result<Sampler, Error> {
    edit_sampler(
        session,
        jumprope::JumpRopeBuf::new,
        |rope, Patch(position, deleted, inserted)| {
            if *deleted > 0 {
                rope.remove(*position..*position + *deleted);
            }
            if !inserted.is_empty() {
                rope.insert(*position, inserted);
            }
        },
        ToString::to_string,
    )
}

/// Measures `crop`.
pub(crate) fn crop(session: &Rc<Session>) -> Result<Sampler, Error> {
    edit_sampler(
        session,
        crop::Rope::new,
        |rope, Patch(position, deleted, inserted)| {
            rope.replace(*position..*position + *deleted, inserted);
        },
        ToString::to_string,
    )
}

/// Returns a `Sampler`, which times all edits of a recorded editing session on a new rope, and checks the final text.
fn edit_sampler<R: 'static>(
    session: &Rc<Session>,
    new: fn() -> R,
    edit: fn(&mut R, &Patch),
    text: fn(&R) -> String,
) -> Result<Sampler, Error> {
    let session = Rc::clone(session);
    sampler(move |meter| {
        meter.time_checked(
            Batch::ONE,
            new,
            |rope| {
                session
                    .transactions
                    .iter()
                    .flat_map(|transaction| &transaction.patches)
                    .for_each(|patch| edit(rope, patch));
            },
            |rope| ensure(text(rope) == session.end, "the text"),
        )
    })
}
