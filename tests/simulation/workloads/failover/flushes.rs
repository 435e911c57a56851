//! The check of `FLUSHDB` and `FLUSHALL`: each flush removes what was acknowledged before it, and nothing that was
//! written after it. It may miss the plain writes of other incarnations, and strong writes that had another home.

use quipu_crdt::ReplicaId;

/// A set in strong mode, and one that plain writes change. Their members are the numbers of the additions.
pub(crate) const STRONG_SET: &str = "xs:flushed";
pub(crate) const PLAIN_SET: &str = "flushed";

/// The commands on the database that is flushed. Times count events, so no two are equal.
#[derive(Default)]
pub(crate) struct Flushes {
    commands: Vec<Command>,
    events: u64,
    /// True if the strong set may have had a different home than the flushes. A flush is then not ordered with its
    /// additions.
    has_second_home: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Flush,
    StrongAddition,
    PlainAddition,
}

struct Command {
    kind: Kind,
    incarnation: ReplicaId,
    invoked: u64,
    /// The time of the reply. Without one, the command may run at any later time, or never.
    completed: Option<u64>,
    is_refused: bool,
}

impl Command {
    fn precedes(&self, other: &Self) -> bool {
        self.completed
            .is_some_and(|completed| completed < other.invoked)
    }
}

impl Flushes {
    /// Records a command of a client of this incarnation, and returns its number.
    pub(crate) fn invoke(&mut self, kind: Kind, incarnation: ReplicaId) -> usize {
        self.events += 1;
        self.commands.push(Command {
            kind,
            incarnation,
            invoked: self.events,
            completed: None,
            is_refused: false,
        });
        self.commands.len() - 1
    }

    pub(crate) fn complete(&mut self, number: usize) {
        self.events += 1;
        self.commands[number].completed = Some(self.events);
    }

    pub(crate) const fn record_second_home(&mut self) {
        self.has_second_home = true;
    }

    pub(crate) fn refuse(&mut self, number: usize) {
        self.commands[number].is_refused = true;
    }

    /// Records that a command was refused because its keys have several homes. Fails unless it is a flush and there may
    /// have been a second home.
    pub(crate) fn record_several_homes(&mut self, number: usize) -> Result<(), String> {
        self.refuse(number);

        let is_justified = self.has_second_home && self.commands[number].kind == Kind::Flush;
        if is_justified {
            Ok(())
        } else {
            Err(format!("{number} has one home, but was refused"))
        }
    }

    /// Checks `survivors`, the final members of both sets. `alive` has the incarnations that still run, and so have
    /// lost no write.
    pub(crate) fn check(&self, survivors: &[usize], alive: &[ReplicaId]) -> Result<(), String> {
        let flushes = || {
            self.commands
                .iter()
                .filter(|flush| flush.kind == Kind::Flush && !flush.is_refused)
        };

        for (number, addition) in self.commands.iter().enumerate() {
            let is_strong = match addition.kind {
                Kind::Flush => continue,
                kind => kind == Kind::StrongAddition,
            };

            let is_ordered = is_strong && !self.has_second_home;

            if survivors.contains(&number) {
                // A flush sees the plain writes of its own site, and maybe no others.
                let removes = |flush: &Command| {
                    flush.completed.is_some()
                        && addition.precedes(flush)
                        && (is_ordered || !is_strong && flush.incarnation == addition.incarnation)
                };
                if addition.is_refused || flushes().any(removes) {
                    return Err(format!("{number} was refused or flushed, but is there"));
                }
                continue;
            }

            let is_durable = addition.completed.is_some()
                && (is_strong || alive.contains(&addition.incarnation));
            // If an earlier strong addition has survived, all flushes ran before it, and so before this one.
            let follows_survivor = !self.has_second_home
                && survivors
                    .iter()
                    .map(|earlier| &self.commands[*earlier])
                    .any(|earlier| {
                        earlier.kind == Kind::StrongAddition && earlier.precedes(addition)
                    });
            if is_durable && (follows_survivor || flushes().all(|flush| flush.precedes(addition))) {
                return Err(format!("{number} was added after all flushes, but is lost"));
            }
        }
        Ok(())
    }
}
