//! A checker for histories of append-only logs.
//!
//! Every append adds a unique value, so the final content of a log shows the order in which the appends ran.
//! The reply to an append or a read shows its position in that order. No search is needed.

/// An append or a read, with the steps of the run at which it began and ended.
#[derive(Debug)]
pub(crate) struct Access {
    pub(crate) key: &'static str,
    /// The appended value, or `None` for a read. Values are unique.
    pub(crate) value: Option<usize>,
    pub(crate) site: usize,
    pub(crate) connection: usize,
    /// True if the client's site has routed the command to the home.
    pub(crate) is_at_home: bool,
    pub(crate) invoked: u64,
    pub(crate) completion: Completion,
}

/// A client's knowledge about its command.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Completion {
    /// The command may have run, or may still run.
    Unknown,
    /// The command has not run, and never will.
    Refused,
    /// An append has returned the length of the log.
    Appended { at: u64, length: usize },
    /// A read has returned the values of the log.
    Read { at: u64, values: Vec<usize> },
}

impl Access {
    /// Returns true if this access had its reply before another one began.
    fn precedes(&self, other: &Self) -> bool {
        match self.completion {
            Completion::Appended { at, .. } | Completion::Read { at, .. } => at < other.invoked,
            Completion::Unknown | Completion::Refused => false,
        }
    }

    /// Returns the rank of this access in the order of a log, or `None` for an append that is not in it. Appends have
    /// odd ranks, and reads the even ranks between them.
    fn position(&self, log: &[usize]) -> Option<usize> {
        match &self.completion {
            Completion::Read { values, .. } => Some(2 * values.len()),
            _ => log
                .iter()
                .position(|value| Some(*value) == self.value)
                .map(|index| 2 * index + 1),
        }
    }
}

/// Checks that each acknowledged append ran once, a refused one never, and any other at most once.
pub(crate) fn check_at_most_once(history: &[&Access], log: &[usize]) -> Result<(), String> {
    for access in history {
        let count = log
            .iter()
            .filter(|value| Some(**value) == access.value)
            .count();
        let allowed = match access.completion {
            Completion::Appended { .. } => 1..=1,
            Completion::Unknown => 0..=1,
            Completion::Refused | Completion::Read { .. } => 0..=0,
        };
        if !allowed.contains(&count) {
            return Err(format!("{access:?} ran {count} times: {log:?}"));
        }
    }
    Ok(())
}

/// Checks that a history is linearizable, and that the commands of each connection ran in the order in which they were
/// sent. `history` is in the order of invocation.
pub(crate) fn check_linearizable(history: &[&Access], log: &[usize]) -> Result<(), String> {
    for (index, access) in history.iter().enumerate() {
        let fits = match &access.completion {
            Completion::Appended { length, .. } => access.position(log) == Some(2 * length - 1),
            Completion::Read { values, .. } => log.starts_with(values),
            Completion::Unknown | Completion::Refused => true,
        };
        if !fits {
            return Err(format!("{access:?} contradicts the final order {log:?}"));
        }

        let Some(position) = access.position(log) else {
            continue;
        };
        let must_precede = |earlier: &&&Access| {
            earlier.precedes(access) || earlier.connection == access.connection
        };
        let mut earlier = history[..index].iter().filter(must_precede);
        if let Some(earlier) = earlier.find(|earlier| earlier.position(log) > Some(position)) {
            return Err(format!("{access:?} ran before {earlier:?}: {log:?}"));
        }
    }
    Ok(())
}

/// Checks the guarantees of every mode: a read sees all earlier appends of its own site, and a read at the home also
/// sees all appends that ran there.
pub(crate) fn check_visibility(history: &[&Access]) -> Result<(), String> {
    for read in history {
        let Completion::Read { values, .. } = &read.completion else {
            continue;
        };
        let is_missed = |append: &&&Access| {
            append.precedes(read)
                && (append.site == read.site || append.is_at_home && read.is_at_home)
                && append.value.is_some_and(|value| !values.contains(&value))
        };
        if let Some(append) = history.iter().find(is_missed) {
            return Err(format!("{read:?} misses {append:?}"));
        }
    }
    Ok(())
}
