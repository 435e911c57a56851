//! The counters of events in a sliding window.

use std::ops::{Deref, DerefMut};

use js_sys::Date;
use quipu_crdt::{Added, Lattice, Versioned, WindowedCounter, wire};
use wasm_bindgen::prelude::*;

use crate::failure::{Failure, unsigned};
use crate::replica::{Change, Replica};

/// A replica that keeps events from the future out of its state, where they would close the present window.
struct Window<const WIDTH: u64, const WINDOW: u64, const LATENESS: u64> {
    replica: Replica<WindowedCounter<WIDTH, WINDOW, LATENESS>>,
    /// The events that wait for this device's clock. Like any such counter, it keeps only its newest buckets.
    early: WindowedCounter<WIDTH, WINDOW, LATENESS>,
}

impl<const WIDTH: u64, const WINDOW: u64, const LATENESS: u64> Window<WIDTH, WINDOW, LATENESS> {
    fn new(name: Option<&str>, incarnation: Option<f64>) -> Result<Self, Failure> {
        Ok(Self {
            replica: Replica::new(name, incarnation)?,
            early: WindowedCounter::new(),
        })
    }

    fn add(&mut self, amount: u64, time: Option<u64>) -> Change {
        let now = self.follow_clock();
        let not_after = now + LATENESS * WIDTH;
        self.replica.change(|counter, id| {
            counter
                .add(id, time.unwrap_or(now), amount, not_after)
                .map(Added::into_delta)
        })
    }

    fn join(&mut self, bytes: &[u8]) -> Result<bool, Failure> {
        let mut due: WindowedCounter<WIDTH, WINDOW, LATENESS> = wire::decode(bytes)?;
        let early = due.split_off_early(self.follow_clock());

        let is_new = !self.replica.includes(&due) || !self.early.includes(&early);
        if is_new {
            self.replica.state_mut().join(&due);
            self.early.join(&early);
        }
        Ok(is_new)
    }

    /// Admits the events that are due, sets aside those that a corrected clock has made early, and returns the time.
    fn follow_clock(&mut self) -> u64 {
        let now = now();
        self.early = self.replica.state.join_at(&self.early, now);
        now
    }

    /// The state that `follow_clock` would leave at this time.
    fn state_at(&self, time: u64) -> WindowedCounter<WIDTH, WINDOW, LATENESS> {
        let mut state = self.replica.state.clone();
        state.join_at(&self.early, time);
        state
    }

    fn early_events(&self) -> u128 {
        let early = self.replica.state.clone().join_at(&self.early, now());
        early.buckets().map(|(_, events)| events).sum()
    }

    fn encode(&self) -> Vec<u8> {
        wire::encode(&self.state_at(now()))
    }

    fn version(&self) -> Vec<u8> {
        wire::encode(&self.state_at(now()).version())
    }

    fn since(&self, version: &[u8]) -> Change {
        Ok(wire::encode(
            &self.state_at(now()).since(&wire::decode(version)?),
        ))
    }
}

impl<const WIDTH: u64, const WINDOW: u64, const LATENESS: u64> Deref
    for Window<WIDTH, WINDOW, LATENESS>
{
    type Target = Replica<WindowedCounter<WIDTH, WINDOW, LATENESS>>;

    fn deref(&self) -> &Self::Target {
        &self.replica
    }
}

impl<const WIDTH: u64, const WINDOW: u64, const LATENESS: u64> DerefMut
    for Window<WIDTH, WINDOW, LATENESS>
{
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.replica
    }
}

/// This device's time in milliseconds. A clock before 1970 reads 0.
fn now() -> u64 {
    unsigned("time", Date::now().floor()).unwrap_or(0)
}

/// Implements a class around a [`Window`].
macro_rules! windowed {
    ($class:ident) => {
        replica!($class, Window);

        #[wasm_bindgen]
        impl $class {
            /// Counts `amount` events, by default 1, and returns the delta. They happened at `time` in
            /// milliseconds, by default now.
            ///
            /// Throws if `time` is in the future by more than the lateness.
            pub fn add(&mut self, amount: Option<f64>, time: Option<f64>) -> Change {
                let amount = unsigned("amount", amount.unwrap_or(1.0))?;
                let time = time.map(|time| unsigned("time", time)).transpose()?;
                self.0.add(amount, time)
            }

            /// The number of events in the window that ends now.
            #[wasm_bindgen(getter)]
            pub fn value(&self) -> Result<f64, Failure> {
                let now = now();
                Ok(self.0.state_at(now).value(now)? as f64)
            }

            /// The number of events in the window that ends at `time`, in milliseconds.
            ///
            /// Throws if this window begins before the oldest events that are kept.
            pub fn at(&self, time: f64) -> Result<f64, Failure> {
                let time = unsigned("time", time)?;
                Ok(self.0.state_at(now().max(time)).value(time)? as f64)
            }

            /// The number of late events, which count in no window.
            #[wasm_bindgen(getter)]
            pub fn late(&self) -> f64 {
                self.0.late() as f64
            }

            /// The number of events that wait, because they are ahead of this device's clock by more than the
            /// lateness. If it is not 0, a clock is wrong. `encode` and `since` leave them out until they are due.
            #[wasm_bindgen(getter)]
            pub fn early(&self) -> f64 {
                self.0.early_events() as f64
            }
        }
    };
}

/// The number of events in the last minute, by seconds.
///
/// Events count by the time at which they happened. Those more than 10 one-second buckets before the
/// newest event's bucket are late.
#[wasm_bindgen]
pub struct MinuteCounter(Window<1000, 60, 10>);

windowed!(MinuteCounter);

/// The number of events in the last hour, by minutes.
///
/// Events count by the time at which they happened. Those more than 5 one-minute buckets before the
/// newest event's bucket are late.
#[wasm_bindgen]
pub struct HourCounter(Window<60_000, 60, 5>);

windowed!(HourCounter);

/// The number of events in the last 24 hours, by hours.
///
/// Events count by the time at which they happened. They are kept in one-hour buckets. Those more than one
/// bucket before the newest event's bucket are late.
#[wasm_bindgen]
pub struct DayCounter(Window<3_600_000, 24, 1>);

windowed!(DayCounter);
