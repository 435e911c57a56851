//! Rows of the tables: a task, the libraries that perform it, and the targets for ours.
//!
//! A *peer* is another library that performs the same task.

use crate::Error;
use crate::measure::Meter;

/// The library that the others are compared with.
pub const OURS: &str = "quipu";

/// Takes one sample, in the unit of the row. Returns an error if the result of the task is wrong.
pub type Sampler = Box<dyn FnMut(&Meter) -> Result<f64, Error>>;

/// Creates a sampler, when its row is about to be measured.
type Prepare = Box<dyn FnOnce() -> Result<Sampler, Error>>;

/// A task that several libraries perform.
pub struct Row {
    /// The table that contains the row.
    pub group: &'static str,
    /// A description of the task.
    pub work: String,
    /// The unit of the measurements. Less is always better.
    pub unit: Unit,
    /// The libraries that perform the task.
    pub entries: Vec<Entry>,
    /// The targets for our library, which must meet all of them.
    pub targets: Vec<Target>,
    /// True if a quick run leaves it out.
    pub is_long: bool,
}

/// One library in a row.
pub struct Entry {
    /// The library's name, which is the title of its column.
    pub library: &'static str,
    /// The meaning of the measurement.
    pub role: Role,
    /// Creates the sampler.
    pub prepare: Prepare,
}

/// The meaning of a measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The result of a library, ours or a peer.
    Library,
    /// A lower bound: only a part was measured, and scaled up.
    AtLeast,
    /// The cost of a minimal implementation of the task. It is a lower bound, and does not count as a peer.
    Floor,
}

/// The unit of a measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// CPU time, in nanoseconds.
    Time,
    /// A size, in bytes.
    Bytes,
    /// A size per element or per edit, in bytes.
    BytesEach,
    /// A percentage.
    Percent,
}

/// A target for our library.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Target {
    /// Less than every peer. Up to 2 % more is accepted, because such a difference is within the noise.
    Fastest,
    /// At most this many times the best peer.
    WithinBest(f64),
    /// At most this many times a floor, named by its column.
    WithinFloor(f64, &'static str),
    /// At most this much, in the unit of the row.
    AtMost(f64),
    /// Less than a peer by at least this factor.
    TimesLess(f64, &'static str),
}

impl Row {
    /// Creates a row without entries.
    pub fn new(group: &'static str, work: impl Into<String>, unit: Unit) -> Self {
        let work = work.into();
        Self {
            group,
            work,
            unit,
            entries: Vec::new(),
            targets: Vec::new(),
            is_long: false,
        }
    }

    /// Adds our library.
    pub fn ours(self, prepare: impl FnOnce() -> Result<Sampler, Error> + 'static) -> Self {
        self.entry(OURS, Role::Library, prepare)
    }

    /// Adds a peer.
    pub fn peer(
        self,
        library: &'static str,
        prepare: impl FnOnce() -> Result<Sampler, Error> + 'static,
    ) -> Self {
        self.entry(library, Role::Library, prepare)
    }

    /// Adds a floor.
    pub fn floor(
        self,
        library: &'static str,
        prepare: impl FnOnce() -> Result<Sampler, Error> + 'static,
    ) -> Self {
        self.entry(library, Role::Floor, prepare)
    }

    /// Adds a library or a floor, which becomes a column of the table.
    pub fn entry(
        mut self,
        library: &'static str,
        role: Role,
        prepare: impl FnOnce() -> Result<Sampler, Error> + 'static,
    ) -> Self {
        self.entries.push(Entry {
            library,
            role,
            prepare: Box::new(prepare),
        });
        self
    }

    /// Adds a target.
    pub fn target(mut self, target: Target) -> Self {
        self.targets.push(target);
        self
    }

    /// Leaves the row out of a quick run.
    pub fn long(mut self) -> Self {
        self.is_long = true;
        self
    }

    /// Returns the group and the task, by which rows are selected.
    pub fn name(&self) -> String {
        format!("{}: {}", self.group, self.work)
    }
}

/// Creates a sampler from a closure.
pub fn sampler(
    sample: impl FnMut(&Meter) -> Result<f64, Error> + 'static,
) -> Result<Sampler, Error> {
    Ok(Box::new(sample))
}

/// Creates a sampler that always returns the same value, such as a size.
pub fn constant(value: usize) -> Result<Sampler, Error> {
    sampler(move |_| Ok(value as f64))
}

/// Returns an error unless the condition holds. If the result of a task is wrong, its time means nothing.
pub fn ensure(holds: bool, what: &str) -> Result<(), Error> {
    if holds {
        Ok(())
    } else {
        Err(Error::WrongResult(what.to_owned()))
    }
}
