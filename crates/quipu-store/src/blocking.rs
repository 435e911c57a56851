//! Commands that wait for an element. Here they do not wait, as in a script or a transaction: if there is no element, the reply is
//! a null. A host lets its client wait then.

use crate::command::Command;
use crate::keyspace::Content;
use crate::protocol::{Result, milliseconds, seconds};
use crate::store::Store;
use crate::types::Kind;
use crate::types::stock::commands::TIMEOUT;
use crate::types::stream::commands::reading::Reading;
use crate::types::stream::id::Arrival;

/// The content that a client waits for under one key. A key offers either something or nothing to all clients with equal ones.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Wanted(What);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum What {
    /// An element of a list.
    Element,
    /// A member of a sorted set.
    Member,
    /// Entries after a place in a stream.
    Entries(Arrival),
    /// An entry for the consumer group with this name.
    Undelivered(Vec<u8>),
    /// This many pieces in this site's part of a stock.
    Pieces(i64),
}

impl Command {
    /// Returns true if the command can wait.
    pub fn can_wait(&self) -> bool {
        self.pauses && !self.is_script()
    }

    /// Returns true if a call waits for an element or an entry.
    pub fn waits(&self, arguments: &[&[u8]]) -> bool {
        match self.name {
            "quipu.stock" => self.pieces(arguments).is_some(),
            _ if self.reads_streams() => {
                self.reading(arguments).is_some_and(|reading| reading.block.is_some())
            }
            _ => self.can_wait(),
        }
    }

    /// Returns the positions of the keys that can have an element for the command, among the arguments.
    pub fn sources(&self, arguments: &[&[u8]]) -> impl Iterator<Item = usize> + use<> {
        let has_target = matches!(self.name, "blmove" | "brpoplpush");
        self.keys_in(arguments).take(if has_target { 1 } else { usize::MAX })
    }

    /// Returns the time for which a command waits, in milliseconds. 0 means no limit.
    ///
    /// # Errors
    /// The error reply, if the timeout is invalid.
    pub fn timeout(&self, arguments: &[&[u8]]) -> Result<u64, String> {
        let reading = self.reading(arguments);
        let time = match reading.and_then(|reading| reading.block) {
            Some(millis) => milliseconds(millis),
            None if self.name == "quipu.stock" => Ok(TIMEOUT),
            None if self.counts_after_timeout() => seconds(arguments.first().copied().unwrap_or_default()),
            None => seconds(arguments.last().copied().unwrap_or_default()),
        };
        time.map_err(|failure| failure.to_string())
    }

    /// Returns true if the timeout is the first argument, and the number of keys the second one.
    pub(crate) fn counts_after_timeout(&self) -> bool {
        matches!(self.name, "blmpop" | "bzmpop")
    }
}

impl Store {
    /// Returns the stored names of the keys that a call waits for in the selected database, each with the content.
    pub fn wanted(&self, command: &Command, arguments: &[&[u8]]) -> Vec<(Vec<u8>, Wanted)> {
        let what = match (command.pieces(arguments), command.reading(arguments)) {
            (Some(count), _) => What::Pieces(count),
            (_, Some(Reading { group: Some((group, _)), .. })) => What::Undelivered(group.to_vec()),
            (_, Some(reading)) => {
                let places = self.places(&reading).into_iter();
                return places.map(|(name, place)| (name, Wanted(What::Entries(place)))).collect();
            }
            _ if command.name.starts_with("bz") => What::Member,
            _ => What::Element,
        };
        let names = command.sources(arguments).map(|at| self.name_of(arguments[at]).into_owned());
        names.map(|name| (name, Wanted(what.clone()))).collect()
    }

    /// Returns true if a key has what a client waits for. The key has its stored name.
    pub fn offers(&self, name: &[u8], wanted: &Wanted) -> bool {
        match &wanted.0 {
            // If the group has gone, the command fails.
            What::Undelivered(group) => match self.group(name, group, "") {
                Ok((stream, group)) => stream.undelivered(group).next().is_some(),
                // The client must not wait for ever.
                Err(_) => true,
            },
            What::Pieces(count) => self.can_take_stock(name, *count),
            What::Element => self.get(name).and_then(Content::kind) == Some(Kind::List),
            What::Member => self.get(name).and_then(Content::kind) == Some(Kind::SortedSet),
            What::Entries(place) => {
                matches!(self.stream(name), Ok(Some(stream)) if stream.arrived_after(*place).next().is_some())
            }
        }
    }

    /// Returns the error for a client that has waited for a consumer group which is gone.
    pub fn lost(&self, name: &[u8], wanted: &Wanted) -> Option<&'static str> {
        let What::Undelivered(group) = &wanted.0 else { return None };
        let Ok(Some(stream)) = self.stream(name) else {
            return Some("UNBLOCKED the stream key no longer exists");
        };
        let is_there = stream.group(group).is_some();
        (!is_there).then_some("NOGROUP the consumer group this client was blocked on no longer exists")
    }
}
