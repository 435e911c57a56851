//! The copy of the state on which updates run.
//!
//! The state itself changes only by joining deltas that go to the log. So a closure that fails halfway, panics or
//! forgets a delta cannot make the state differ from the disk.

use std::collections::BTreeMap;
use std::panic::Location;

use crate::error::{CallError, Error};
use crate::state::{Delta, State};

/// Checking a delta for completeness reads the whole state. The first updates of each call site are checked, until
/// they have read this many bytes of it.
const FIRST_CHECKED_BYTES: usize = 256 << 10;

/// Later checks are spaced so that they read about this many bytes of the state per update.
const CHECKED_BYTES_PER_CALL: usize = 128;

#[derive(Default)]
pub(crate) struct Draft<T> {
    /// Missing before the first update, and after one that has left the copy different from the state.
    copy: Option<T>,
    /// The number of updates from each place in the program.
    calls: BTreeMap<&'static Location<'static>, usize>,
}

impl<T: State> Draft<T> {
    /// Runs an update, and returns the delta that the caller must join into `state`. `state_bytes` is an estimate.
    pub(crate) fn run<E>(
        &mut self,
        state: &T,
        state_bytes: usize,
        call_site: &'static Location<'static>,
        change: impl FnOnce(&mut T) -> Result<T, E>,
    ) -> Result<Delta<T>, CallError<E>> {
        // An early return or a panic drops the copy, which undoes the update.
        let mut copy = self.copy.take().unwrap_or_else(|| state.clone());
        let delta = match change(&mut copy) {
            Ok(delta) => delta,
            Err(error) => {
                self.copy = (copy == *state).then_some(copy);
                return Err(CallError::Closure(error));
            }
        };

        // The closure may return a delta from elsewhere, which it has not applied.
        copy.join(&delta);

        if self.is_check_due(call_site, state_bytes)
            && !have_same_changes(&copy, &state.clone().joined(&delta))
        {
            self.calls.clear();
            return Err(Error::IncompleteDelta.into());
        }

        // Encoding can change a value, such as one with a skipped field.
        let stored = Delta::new(&delta)?;
        self.copy = have_same_changes(&stored.value, &delta).then_some(copy);
        Ok(stored)
    }

    /// Joins a delta that the state has received from a peer.
    pub(crate) fn join(&mut self, delta: &T) {
        if let Some(copy) = &mut self.copy {
            copy.join(delta);
        }
    }

    fn is_check_due(&mut self, call_site: &'static Location<'static>, state_bytes: usize) -> bool {
        let calls = self.calls.entry(call_site).or_default();
        let earlier = *calls;
        *calls = earlier.wrapping_add(1);

        let is_early = earlier.saturating_mul(state_bytes) < FIRST_CHECKED_BYTES;
        is_early || earlier.is_multiple_of(1 + state_bytes / CHECKED_BYTES_PER_CALL)
    }
}

/// Equality is the faster test, but a state that holds a NaN does not equal itself.
fn have_same_changes<T: State>(one: &T, other: &T) -> bool {
    one == other || (one.includes(other) && other.includes(one))
}
