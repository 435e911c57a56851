//! Logging: messages for the operator.

mod events;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;
use std::str::FromStr;

use quipu_site::{IN_SYNC, Site};
use quipu_store::SiteNames;

use events::EventCollector;

/// The severity of a message. The names are those of Redis's `loglevel`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// Details for developers.
    Debug,
    /// Connections and actions of clients.
    Verbose,
    /// Events that operators should know.
    #[default]
    Notice,
    /// Failures that need attention.
    Warning,
}

const LEVELS: [(&str, Level); 4] = [
    ("debug", Level::Debug),
    ("verbose", Level::Verbose),
    ("notice", Level::Notice),
    ("warning", Level::Warning),
];

/// The error for a name that is not a [`Level`].
#[derive(Debug, thiserror::Error)]
#[error("`{name}` is not one of: debug, verbose, notice, warning")]
pub struct ParseLevelError {
    name: String,
}

impl FromStr for Level {
    type Err = ParseLevelError;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        let level = LEVELS
            .iter()
            .find(|(known, _)| name.eq_ignore_ascii_case(known))
            .map(|(_, level)| *level);
        level.ok_or_else(|| ParseLevelError {
            name: name.to_owned(),
        })
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(LEVELS[*self as usize].0)
    }
}

/// Formats a size for a message.
pub(crate) fn megabytes(bytes: u64) -> String {
    format!("{:.1} MB", bytes as f64 / 1e6)
}

/// Writes messages for the operator. It logs the state of a link only when that changes.
#[derive(Clone)]
pub(crate) struct Logger {
    sink: Rc<dyn Fn(Level, String)>,
    /// The minimum level of a message. The loggers of all shards share it.
    level: Rc<Cell<Level>>,
    /// The site names that are too long for a `NodeName`, which holds a hash in their place. Messages show the full
    /// names. The loggers of all shards share them.
    long_names: Rc<RefCell<SiteNames>>,
    /// The prefix of each message, if there are several ranges.
    prefix: String,
    /// The latest state of the link to each site or address.
    latest: BTreeMap<String, String>,
    /// True while the latest message about the WAL says that it cannot be written.
    is_wal_failing: bool,
    /// The collector of the site's events, once the level has been `debug`. Until then they cost nothing.
    events: Option<EventCollector>,
}

impl Logger {
    pub(crate) fn new(sink: Rc<dyn Fn(Level, String)>, level: Level) -> Self {
        let level = Rc::new(Cell::new(level));
        Self {
            sink,
            level,
            long_names: Rc::default(),
            prefix: String::new(),
            latest: BTreeMap::new(),
            is_wal_failing: false,
            events: None,
        }
    }

    /// Returns the logger of a shard. Its messages begin with the range, if there is one.
    pub(crate) fn of_shard(&self, range: Option<u16>) -> Self {
        let prefix = range
            .map(|range| format!("range {range}: "))
            .unwrap_or_default();
        Self {
            prefix,
            latest: BTreeMap::new(),
            ..self.clone()
        }
    }

    pub(crate) fn level(&self) -> Level {
        self.level.get()
    }

    pub(crate) fn set_level(&self, level: Level) {
        self.level.set(level);
    }

    /// Updates the long site names from a site's store. Messages show them in place of their hashes.
    pub(crate) fn read_names(&self, site: &Site) {
        site.collect_long_names(&mut self.long_names.borrow_mut());
    }

    /// Adds the name of a site, which the store may lack: a new site has not declared it yet, and a witness never does.
    pub(crate) fn add_name(&self, name: &str) {
        self.long_names.borrow_mut().add(name);
    }

    /// Returns the long site names that are known.
    pub(crate) fn long_names(&self) -> SiteNames {
        self.long_names.borrow().clone()
    }

    /// Writes a message, unless its level is too low.
    pub(crate) fn log(&self, level: Level, text: impl Into<String>) {
        if level >= self.level() {
            let text = self.long_names.borrow().spell_out(text);
            (self.sink)(level, format!("{}{text}", self.prefix));
        }
    }

    /// Runs `work`, and logs the site's `tracing` events at the level `debug`.
    #[inline]
    pub(crate) fn log_events<T>(&mut self, work: impl FnOnce() -> T) -> T {
        if self.level() == Level::Debug {
            self.events.get_or_insert_with(EventCollector::new);
        }

        // Keep the collector after the level has risen. `tracing` permanently disables an event that first occurs
        // without a subscriber.
        let Some(events) = &self.events else {
            return work();
        };
        let (result, lines) = events.collect(work);
        for line in lines {
            self.log(Level::Debug, line);
        }
        result
    }

    pub(crate) fn warn(&self, text: impl Into<String>) {
        self.log(Level::Warning, text);
    }

    pub(crate) fn notice(&self, text: impl Into<String>) {
        self.log(Level::Notice, text);
    }

    /// Logs the state of the link to a site or address, unless it is unchanged. Any but `IN_SYNC` is a warning.
    pub(crate) fn log_link_state(&mut self, peer: &str, state: &str) {
        if self.has_link_state(peer, state) {
            return;
        }

        self.latest.insert(peer.to_owned(), state.to_owned());
        let level = if state == IN_SYNC {
            Level::Notice
        } else {
            Level::Warning
        };
        self.log(level, format!("link to {peer}: {state}"));
    }

    /// Returns true if `state` is the latest logged state of the link to a site or address.
    pub(crate) fn has_link_state(&self, peer: &str, state: &str) -> bool {
        self.latest.get(peer).is_some_and(|latest| latest == state)
    }

    /// Returns the latest logged state of the link to a site or address.
    pub(crate) fn latest_link_state(&self, peer: &str) -> Option<&str> {
        self.latest.get(peer).map(String::as_str)
    }

    /// Forgets the latest state of a link, so that it is logged again if it recurs.
    pub(crate) fn forget_link_state(&mut self, peer: &str) {
        self.latest.remove(peer);
    }

    /// Sets the WAL's current error. Logs a message when the WAL starts failing, and when it recovers.
    pub(crate) fn set_wal_error(&mut self, error: Option<&str>) {
        if error.is_some() == self.is_wal_failing {
            return;
        }
        self.is_wal_failing = error.is_some();

        match error {
            Some(error) => self.warn(format!(
                "the write-ahead log cannot be written, so writes are refused: {error}"
            )),
            None => self.notice("the write-ahead log can be written again"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::rc::Rc;

    use super::*;

    #[test]
    fn a_state_is_reported_when_it_changes() {
        let messages = Rc::new(RefCell::new(Vec::new()));
        let lines = Rc::clone(&messages);
        let sink = move |level, text| lines.borrow_mut().push(format!("{level}: {text}"));
        let mut logger = Logger::new(Rc::new(sink), Level::Warning);

        for reason in ["refused", "refused", "closed"] {
            logger.log_link_state("oslo", reason);
        }
        logger.forget_link_state("oslo");
        logger.log_link_state("oslo", "closed");
        logger.log_link_state("oslo", IN_SYNC);

        for error in [None, Some("full"), Some("full"), None] {
            logger.set_wal_error(error);
        }

        assert_eq!(
            *messages.borrow(),
            [
                "warning: link to oslo: refused",
                "warning: link to oslo: closed",
                "warning: link to oslo: closed",
                "warning: the write-ahead log cannot be written, so writes are refused: full"
            ]
        );
    }
}
