//! Limits for the connections that do not count as clients.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::{Rc, Weak};

use tokio::sync::Notify;

/// A small number of places for short connections. A new connection displaces the oldest, so idle ones block nobody.
pub(crate) struct ConnectionAllowance {
    limit: usize,
    /// The places, the oldest first. A dropped one is free.
    places: RefCell<VecDeque<Weak<Notify>>>,
}

/// The place of one connection in an [`ConnectionAllowance`].
pub(crate) struct AllowedPlace(Rc<Notify>);

impl ConnectionAllowance {
    pub(crate) const fn new(limit: usize) -> Self {
        Self {
            limit,
            places: RefCell::new(VecDeque::new()),
        }
    }

    /// Returns a place for a new connection. The caller must yield before it accepts the next one, so that a displaced
    /// connection can close.
    pub(crate) fn take(&self) -> AllowedPlace {
        let mut places = self.places.borrow_mut();
        places.retain(|place| place.strong_count() > 0);
        if places.len() >= self.limit
            && let Some(oldest) = places.pop_front().and_then(|place| place.upgrade())
        {
            oldest.notify_one();
        }

        let place = Rc::new(Notify::new());
        places.push_back(Rc::downgrade(&place));
        AllowedPlace(place)
    }
}

impl AllowedPlace {
    /// Runs `work`. Returns `None` if a newer connection takes the place first.
    pub(crate) async fn hold<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            result = work => Some(result),
            () = self.0.notified() => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn only_a_full_allowance_displaces_its_oldest_connection() {
        let is_displaced =
            |place: &AllowedPlace| place.hold(pending::<()>()).now_or_never().is_some();
        let allowance = ConnectionAllowance::new(2);

        let first = allowance.take();
        drop(allowance.take());
        let second = allowance.take();
        assert!(!is_displaced(&first));

        let third = allowance.take();
        assert_eq!(
            [&first, &second, &third].map(is_displaced),
            [true, false, false]
        );
    }
}
