//! The vertical positions of events in a message diagram. Time runs down, but not to scale.
//!
//! Messages come in bursts of milliseconds, with seconds of silence in between. So every event time gets its own row,
//! longer spans get somewhat more room, and very long spans become marked breaks.
//!
//! Events are ordered by time and then by rank, so that a message that arrives when it was sent still points down.

use std::collections::BTreeMap;

use super::data::{PageData, PageMessage};

/// A time, and the rank among the events at that time.
pub(super) type Moment = (u64, u32);

/// A long span that is not shown to scale.
#[derive(Clone, Copy, Debug)]
pub(super) struct Break {
    /// The vertical middle of the break.
    pub(super) y: f64,
    /// The duration in nanoseconds.
    pub(super) nanos: u64,
}

/// The vertical position of every moment.
#[derive(Clone, Debug)]
pub(super) struct Rows {
    /// In ascending order.
    positions: Vec<(Moment, f64)>,
    pub(super) breaks: Vec<Break>,
    pub(super) bottom: f64,
}

/// A message with the moments of its sending and arrivals.
#[derive(Clone, Debug)]
pub(super) struct Flight<'a> {
    pub(super) message: &'a PageMessage,
    pub(super) sent: Moment,
    pub(super) received: Vec<Moment>,
}

const ROW_HEIGHT: f64 = 27.0;
/// The most height that a long gap adds to a row, in pixels.
const MAX_STRETCH: f64 = 32.0;
const BREAK_HEIGHT: f64 = 52.0;

/// Gives each message its moments. One that arrives at the time of its sending gets a higher rank at its receiver,
/// and so do the messages that the receiver then sends.
pub(super) fn flights(messages: &[PageMessage]) -> Vec<Flight<'_>> {
    let mut ranks: BTreeMap<(&str, u64), u32> = BTreeMap::new();
    let mut flights = Vec::new();
    for message in messages {
        let rank = ranks
            .get(&(message.from.as_str(), message.sent))
            .copied()
            .unwrap_or(0);
        let mut received = Vec::new();
        for &at in &message.received {
            let min_rank = if at == message.sent { rank + 1 } else { 0 };
            let known = ranks.entry((&message.to, at)).or_insert(0);
            *known = (*known).max(min_rank);
            received.push((at, min_rank));
        }
        flights.push(Flight {
            message,
            sent: (message.sent, rank),
            received,
        });
    }
    flights
}

impl Rows {
    /// Places the moments of all messages and events, which define the shown time span. Adds the starts and ends of
    /// faults within that span, and the completions of client operations from its start on.
    pub(super) fn new(data: &PageData, flights: &[Flight<'_>], top: f64) -> Self {
        let mut moments: Vec<Moment> = flights
            .iter()
            .flat_map(|flight| flight.received.iter().copied().chain([flight.sent]))
            .collect();
        moments.extend(data.events.iter().map(|event| (event.at, 0)));

        let first = moments.iter().min().copied();
        let last = moments.iter().max().copied();
        let shown = first.map_or(0, |m| m.0)..=last.map_or(0, |m| m.0);
        let ends = data.faults.iter().flat_map(|fault| [fault.from, fault.to]);
        moments.extend(ends.filter(|at| shown.contains(at)).map(|at| (at, 0)));
        // An operation without an answer ends when its client gives up. That moment gets its own row.
        moments.extend(
            data.operations
                .iter()
                .map(|op| (op.completed, 0))
                .filter(|m| m.0 >= *shown.start()),
        );
        moments.sort_unstable();
        moments.dedup();

        let typical = typical_gap(&moments);
        let mut rows = Self {
            positions: Vec::new(),
            breaks: Vec::new(),
            bottom: top,
        };
        let mut previous: Option<Moment> = None;
        for moment in moments {
            if let Some(previous) = previous {
                rows.advance(moment.0 - previous.0, typical);
            }
            rows.positions.push((moment, rows.bottom));
            previous = Some(moment);
        }
        rows
    }

    /// Moves `bottom` down for a gap of `gap` nanoseconds. A gap above 20 ms and 30 times the typical one becomes a
    /// break. Other gaps get a row, whose height grows with their logarithm.
    fn advance(&mut self, gap: u64, typical: f64) {
        let ratio = gap as f64 / typical;
        if ratio > 30.0 && gap > 20_000_000 {
            self.breaks.push(Break {
                y: self.bottom + BREAK_HEIGHT / 2.0,
                nanos: gap,
            });
            self.bottom += BREAK_HEIGHT;
        } else {
            self.bottom += ROW_HEIGHT + MAX_STRETCH * ((1.0 + ratio).log2() / 6.0).min(1.0);
        }
    }

    /// The vertical position of a moment; interpolated if it lies between two rows.
    pub(super) fn y(&self, moment: Moment) -> f64 {
        let above =
            self.positions[..self.positions.partition_point(|(row, _)| *row <= moment)].last();
        let below = self
            .positions
            .get(self.positions.partition_point(|(row, _)| *row < moment));
        match (above, below) {
            (Some((from, low)), Some((to, high))) if to.0 > from.0 => {
                low + (high - low) * ((moment.0 - from.0) as f64 / (to.0 - from.0) as f64)
            }
            (Some((_, y)), _) | (None, Some((_, y))) => *y,
            (None, None) => self.bottom,
        }
    }

    /// The distinct times with their vertical positions, from top to bottom.
    pub(super) fn times(&self) -> impl Iterator<Item = (u64, f64)> {
        self.positions
            .iter()
            .filter(|((_, rank), _)| *rank == 0)
            .map(|((at, _), y)| (*at, *y))
    }
}

/// The median of the gaps between moments in nanoseconds, at least a microsecond; a millisecond if there are none.
fn typical_gap(moments: &[Moment]) -> f64 {
    let mut gaps: Vec<_> = moments
        .windows(2)
        .map(|pair| pair[1].0 - pair[0].0)
        .filter(|gap| *gap > 0)
        .collect();
    gaps.sort_unstable();
    gaps.get(gaps.len() / 2)
        .map_or(1e6, |gap| (*gap as f64).max(1e3))
}
