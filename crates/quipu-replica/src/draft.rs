//! The copy of the state on which updates run.
//!
//! The delta of an update is the difference between that copy and the state. The state itself changes only by joining
//! deltas that go to the log. So a closure that fails halfway or panics cannot make the state differ from the disk.

use crate::error::{CallError, Error};
use crate::state::{Delta, State};

#[derive(Default)]
pub(crate) struct Draft<T> {
    /// Missing before the first update, and after one that has left the copy different from the state.
    copy: Option<T>,
}

impl<T: State> Draft<T> {
    /// Runs an update. Returns its result, and the changes that the caller must apply to `state` or [discard](Self::discard).
    pub(crate) fn run<R, E>(
        &mut self,
        state: &T,
        change: impl FnOnce(&mut T) -> Result<R, E>,
    ) -> Result<(R, Delta<T>), CallError<E>> {
        // An early return or a panic drops the copy, which undoes the update.
        let mut copy = self.copy.take().unwrap_or_else(|| state.clone());
        let result = change(&mut copy);
        let delta = copy.take_changes(state);

        let result = match result {
            Ok(result) => result,
            Err(error) => {
                if let Some(delta) = delta {
                    copy.revert_changes(&delta, state);
                    self.copy = Some(copy);
                }
                return Err(CallError::Closure(error));
            }
        };
        let delta = delta.ok_or(Error::Overwritten)?;

        // Encoding can change a value, such as one with a skipped field.
        let stored = Delta::new(&delta)?;
        self.copy = have_same_changes(&stored.value, &delta).then_some(copy);
        Ok((result, stored))
    }

    /// Undoes the last update.
    pub(crate) fn discard(&mut self) {
        self.copy = None;
    }

    /// Joins a delta that the state has received from a peer.
    pub(crate) fn join(&mut self, delta: &T) {
        if let Some(copy) = &mut self.copy {
            copy.join(delta);
        }
    }
}

/// Equality is the faster test, but a state that holds a NaN does not equal itself.
fn have_same_changes<T: State>(one: &T, other: &T) -> bool {
    one == other || (one.includes(other) && other.includes(one))
}
