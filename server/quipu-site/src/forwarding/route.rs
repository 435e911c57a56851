//! The destination of a connection's command, regardless of the commands before it.
//!
//! A local command is *carried* if it is sent to a home because the commands before and after it in a pipeline go
//! there.
//!
//! Running it locally and in order would cost another round trip. A local command at the end of a pipeline stays local.
//! Otherwise a busy connection would never return to local reads.

use quipu_store::host_commands::{FUNCTION, SCRIPT, SELECT};
use quipu_store::once::{self, NeedsHome, OnceKind};
use quipu_store::{CommandSpec, ELECTED, ErrorReply, Mode, PoppedKeys, Routing, flag};

use super::ForwardError;
use crate::home::routing::Placement;
use crate::site::Site;

/// Maximum size of the strings that a carried read may fetch from the home, in bytes.
const MAX_CARRIED_REPLY: usize = 64 << 10;

/// A command of a transaction, with its name and arguments.
pub type QueuedCommand = (&'static CommandSpec, Vec<Vec<u8>>);

/// The facts about a connection and its server on which the destination of a command depends.
#[derive(Clone, Copy, Default)]
pub struct Context<'a> {
    /// The range of the site to which the command was routed.
    pub range: u16,
    /// True if the server holds other ranges too.
    pub has_several_ranges: bool,
    /// The selected database.
    pub database: usize,
    /// True after `READONLY`: reading commands run here, even if their keys have a home.
    pub reads_here: bool,
    /// The commands since `MULTI`, if a transaction is open.
    pub queue: Option<&'a [QueuedCommand]>,
    /// The stored names of the watched keys. Only `EXEC` needs them.
    pub watched: &'a [&'a [u8]],
    /// True if the leader of the elected home is this site, or is linked to it. Only Pub/Sub commands need it.
    pub has_linked_leader: bool,
}

/// The destination of a command that cannot simply run here.
#[derive(Debug, PartialEq, Eq)]
pub enum Destination {
    /// The home of this key.
    Home(Vec<u8>),
    /// The home of the connection's pending batches.
    Same,
    /// This site, after a round trip to the home of this key.
    Barrier(Vec<u8>),
    /// None. The command fails with this error.
    Nowhere(ForwardError),
}

impl Destination {
    /// Returns the destination of commands with a placement, or `None` if they run at this site.
    #[inline]
    pub fn of(placement: Placement, site: &Site) -> Option<Self> {
        match placement {
            Placement::Everywhere => None,
            _ if site.can_run_here(&placement) || !site.may_forward() => None,
            Placement::Home { key, .. } => Some(Self::Home(key)),
            Placement::Several => Some(Self::Nowhere(ForwardError::SeveralHomes)),
        }
    }
}

impl Context<'_> {
    /// Returns the placement of a command outside a transaction. `args` begins with its name.
    #[inline]
    pub fn placement(&self, site: &Site, command: &CommandSpec, args: &[&[u8]]) -> Placement {
        if !command.is_store() {
            return if uses_script_cache(command) {
                site.placement_of_key(b"", Mode::Strong)
            } else if command.has(flag::PUBSUB) {
                site.placement_of_pubsub(args)
            } else {
                Placement::Everywhere
            };
        }

        // Without the database, the command fails here.
        let Ok(database) = site.store.database(self.database) else {
            return Placement::Everywhere;
        };
        site.placement(
            database,
            command,
            &args[1..],
            self.reads_here || site.is_read_replica(),
        )
    }

    /// Records an interim decision if the transaction needs its home. Call it before one that writes runs here: it can
    /// be a decision although none of its commands is.
    pub fn record_if_decision(&self, site: &mut Site) {
        if self.placement_of_transaction(site) != Placement::Everywhere {
            site.store.homes.interim.record_decision();
        }
    }

    /// Checks that a count with the option `LOCAL` needs no home, even if this site is the home.
    ///
    /// # Errors
    /// The reply to `EXEC`.
    pub fn check_local(&self, site: &Site) -> Result<(), ErrorReply> {
        if self.placement_of_transaction(site) == Placement::Everywhere {
            return Ok(());
        }

        let calls = self.queue.unwrap_or_default().iter();
        let mut keys = calls.flat_map(|(command, args)| command.keys_of(&slices(args)));
        if keys.any(|key| site.store.homes.mode_of(key) == Mode::Strong) {
            Err(NeedsHome::StrongKey.into())
        } else {
            Err(NeedsHome::Order.into())
        }
    }

    /// Returns the destination of a command, or `None` if it runs at this site. Also returns `None` for a command that
    /// can block, and for one that is not routed by key on a server with several ranges: the runtime forwards those
    /// itself.
    pub(super) fn destination(
        &self,
        site: &Site,
        command: &CommandSpec,
        args: &[&[u8]],
    ) -> Option<Destination> {
        let is_ordinary =
            command.is_store() && command.blocking.is_none() && !self.has_several_ranges;
        if is_ordinary {
            return Destination::of(self.placement(site, command, args), site);
        }
        if command.has(flag::RUNS_QUEUE) {
            if once::is_local(self.queue.unwrap_or_default()) {
                return None;
            }
            return Destination::of(self.placement_of_transaction(site), site);
        }

        // A blocked client has a request of its own, and the homes of several ranges have no common reply.
        if command.waits(&args[1..]) || self.has_several_ranges && command.routing != Routing::ByKey
        {
            return None;
        }

        // `WATCH` detects changes at this site, so this site must first have the home's changes.
        if command.has(flag::WATCHES) {
            let placements = args[1..]
                .iter()
                .map(|key| site.placement_of_key(key, Mode::Strong));
            return match Destination::of(
                placements.fold(Placement::Everywhere, Placement::and),
                site,
            ) {
                Some(Destination::Home(key)) => Some(Destination::Barrier(key)),
                destination => destination,
            };
        }

        let placement = match self.placement(site, command, args) {
            Placement::Everywhere if command.has(flag::PUBSUB) => {
                self.placement_of_numsub(site, args)
            }
            placement => placement,
        };
        Destination::of(placement, site)
    }

    /// Returns true if a command is local, and would have the same effect at a home. Returns false if it blocks, or if
    /// its expected reply exceeds [`MAX_CARRIED_REPLY`]. The replies of a transaction have no such limit.
    pub(super) fn can_carry(&self, site: &Site, command: &CommandSpec, args: &[&[u8]]) -> bool {
        if command.has(flag::RUNS_QUEUE) {
            let queue = self.queue.unwrap_or_default();
            return !once::is_local(queue)
                && queue.iter().all(|(command, _)| command.is_portable())
                && self.placement_of_transaction(site) == Placement::Everywhere;
        }

        command.is_portable()
            && !command.waits(&args[1..])
            && self.placement(site, command, args) == Placement::Everywhere
            && expected_reply_size(site, self.database, command, args) <= MAX_CARRIED_REPLY
    }

    /// Returns the common placement of the queued commands and the watched keys.
    fn placement_of_transaction(&self, site: &Site) -> Placement {
        let queue = self.queue.unwrap_or_default();
        let decided_keys = self.watched.iter().copied().chain(self.popped_keys(site));
        let mut placement = decided_keys
            .map(|name| site.placement_of_key(name, Mode::Decisions))
            .fold(Placement::Everywhere, Placement::and);

        if once::classify(queue) == Some(OnceKind::Decision) {
            placement = placement.and(site.placement_of_key(&queue[0].1[1], Mode::Local));
        }

        let mut cx = *self;
        for (command, args) in queue {
            let args = slices(args);
            if SELECT.is_called_by(&args)
                && let Ok(database) = String::from_utf8_lossy(args[1]).parse()
                && site.store.database(database).is_ok()
            {
                cx.database = database;
            }
            if changes_functions(command, self.has_several_ranges) {
                placement = placement.and(site.placement_of_key(b"", Mode::Decisions));
            }
            placement = placement.and(cx.placement(site, command, &args));
        }
        placement
    }

    /// Returns the keys that the queued commands read, and then overwrite or remove content from.
    fn popped_keys(&self, site: &Site) -> impl Iterator<Item = &[u8]> {
        let queue = self.queue.unwrap_or_default();
        let mut popped = PoppedKeys::default();
        if queue.iter().any(|(command, _)| command.may_replace()) {
            for (command, args) in queue {
                // A flush of several ranges has no common home.
                if command.routing == Routing::ByKey || !self.has_several_ranges {
                    popped.add(command, &slices(&args[1..]), site.store.now());
                }
            }
        }
        popped.into_keys()
    }

    /// Returns the placement of `PUBSUB NUMSUB` on an ordinary channel. A home without a link cannot count this site's
    /// subscribers, so the site then answers itself.
    fn placement_of_numsub(&self, site: &Site, args: &[&[u8]]) -> Placement {
        let is_linked = |home: &str| match home {
            ELECTED => self.has_linked_leader,
            fixed => site.is_reachable(fixed),
        };

        match site.placement_of_numsub(args) {
            Placement::Home { site: home, .. } if !is_linked(&home) => Placement::Everywhere,
            placement => placement,
        }
    }
}

/// Estimates the size of the home's reply to `GET` or `MGET` from the strings at this site. Other commands count 0.
pub(super) fn expected_reply_size(
    site: &Site,
    database: usize,
    command: &CommandSpec,
    args: &[&[u8]],
) -> usize {
    if !matches!(command.name, "get" | "mget") {
        return 0;
    }
    let Ok(database) = site.store.database(database) else {
        return 0;
    };

    args[1..]
        .iter()
        .map(|key| site.store.string_length(&database.name_of(key)))
        .sum()
}

/// Returns true for a command that changes the functions at the home. Several ranges have no common home for it.
pub(super) fn changes_functions(command: &CommandSpec, has_several_ranges: bool) -> bool {
    command.writes && FUNCTION.subcommand_name(command).is_some() && !has_several_ranges
}

pub(super) fn uses_script_cache(command: &CommandSpec) -> bool {
    matches!(
        SCRIPT.subcommand_name(command),
        Some("load" | "exists" | "flush")
    )
}

pub(super) fn slices(args: &[Vec<u8>]) -> Vec<&[u8]> {
    args.iter().map(Vec::as_slice).collect()
}
