//! Commands that a home runs for the clients of this site.

use quipu_site::{Place, SEVERAL, Task};
use quipu_store::{CommandSpec, Mode, ScriptSource, Store, flag};
use serde_bytes::ByteBuf;

use super::{HomeRequest, Session};
use crate::client::commands::Result;
use crate::client::fan_out::Routed;
use crate::client::pipeline::Stop;
use crate::client::transaction::Queued;
use crate::client::wait_for::{WaitFor, unreachable_home};
use crate::clock::now;
use crate::server::Server;
use crate::shard::Shard;

/// The stored names of watched keys, each with a digest of its value.
type Digests = Vec<(ByteBuf, [u8; 20])>;

impl Session {
    pub(super) fn place(&self, shard: &Shard, command: &CommandSpec, args: &[&[u8]]) -> Place {
        // Without the database, the command fails here.
        let Ok(database) = shard.site.store.database(self.database) else { return Place::Everywhere };
        shard.site.place(database, command, &args[1..], self.reads_here || shard.site.only_reads())
    }

    /// Returns the place of a command that must be forwarded. A transaction was forwarded as a whole.
    pub(super) fn remote_place(&self, shard: &Shard, command: &CommandSpec, args: &[&[u8]]) -> Option<Place> {
        (!self.transaction.is_running())
            .then(|| self.place(shard, command, args))
            .filter(|place| !shard.site.is_here(place))
    }

    pub(super) fn forward(&mut self, server: &mut Server, place: Place, call: Routed<'_>) -> Result<()> {
        let Routed { range, command, args } = call;
        let args = portable(&server.shard(range)?.site.store, command, args);
        self.ask(server, range, place, vec![args], None)
    }

    /// Passes a command without keys to the home of all keys. Returns false if it runs here.
    pub(in crate::client) fn forward_without_keys(
        &mut self,
        server: &mut Server,
        range: u16,
        args: &[&[u8]],
    ) -> Result<bool> {
        let shard = server.shard(range)?;
        if shard.decides_about_all() {
            return Ok(false);
        }
        if self.transaction.is_running() {
            return Err("ERR this command runs at the home: call it without MULTI".into());
        }
        let place = shard.site.place_of(b"", Mode::Decisions);
        self.ask(server, range, place, vec![to_owned(args)], None).map(|()| true)
    }

    /// Passes a transaction to the home of its commands and watched keys. Returns false if it runs here.
    pub(in crate::client) fn forward_all(
        &mut self,
        server: &mut Server,
        range: u16,
        queue: &[Queued],
    ) -> Result<bool> {
        let (shard, global) = server.shard_mut(range)?;
        if !shard.site.may_forward() {
            return Ok(false);
        }
        let homes = self
            .transaction
            .watched()
            .chain(taken_from(queue))
            .map(|name| shard.site.place_of(name, Mode::Decisions));
        let mut place = homes.fold(Place::Everywhere, Place::and);
        let mut commands = Vec::new();
        let mut local = None;
        for (command, args) in queue {
            let args: Vec<&[u8]> = args.iter().map(Vec::as_slice).collect();
            if command.is_store() {
                shard.track_reads(global, self.client.id, self.database, command, &args);
                place = place.and(self.place(shard, command, &args));
                commands.push(portable(&shard.site.store, command, &args));
            } else if command.publishes() {
                commands.push(to_owned(&args));
            } else {
                local = Some(command.name);
            }
        }
        if shard.site.is_here(&place) {
            return Ok(false);
        }
        if let (Some(name), Place::Home { site, .. }) = (local, &place) {
            let name = name.to_ascii_uppercase();
            let error =
                format!("EXECABORT {site} decides about these keys, and cannot run {name} for this site");
            return Err(error.into());
        }
        let watched = self
            .transaction
            .watched()
            .map(|name| (ByteBuf::from(name), shard.site.watch_digest(name)))
            .collect();
        self.ask(server, range, place, commands, Some(watched)).map(|()| true)
    }

    /// Returns the task with which the home of a key runs commands for this client.
    pub(super) fn task(
        &self,
        server: &Server,
        key: Vec<u8>,
        commands: Vec<Vec<ByteBuf>>,
        watched: Option<Digests>,
    ) -> Task {
        // The home checks the commands of scripts against the user's permissions, and against the range.
        let is_limited = server.acl.is_on() || server.ranges.is_some();
        let user = if is_limited { self.client.user().clone() } else { String::new() };
        Task { key: key.into(), database: self.database, commands, watched, user }
    }

    /// Asks a home to run commands. The client waits for the reply.
    fn ask(
        &mut self,
        server: &mut Server,
        range: u16,
        place: Place,
        commands: Vec<Vec<ByteBuf>>,
        watched: Option<Digests>,
    ) -> Result<()> {
        let Place::Home { key, .. } = place else { return Err(SEVERAL.into()) };
        let task = self.task(server, key, commands, watched);
        let (shard, _) = server.shard_mut(range)?;
        if !shard.site.has_room_for(&task) {
            return Err(Task::NO_ROOM.into());
        }
        let number = shard.site.ask(task.clone(), now()).map_err(|home| unreachable_home(&home))?;
        self.request = Some(HomeRequest { range, number, task });
        self.stop = Some(Stop::Wait(range, WaitFor::Answer(number), 0));
        // The link sends the request.
        shard.notify_progress();
        Ok(())
    }
}

/// Returns the collections in which a transaction both reads and removes. It hands out what it removes.
fn taken_from(queue: &[Queued]) -> impl Iterator<Item = &[u8]> {
    let keys =
        |flag| queue.iter().filter(move |(command, _)| command.has(flag)).map(|(_, args)| &args[1][..]);
    keys(flag::REMOVES).filter(move |key| keys(flag::SELECTS).any(|other| other == *key))
}

/// Returns the arguments of a command for another site, which may not know a script by its hash.
fn portable(store: &Store, command: &CommandSpec, args: &[&[u8]]) -> Vec<ByteBuf> {
    let mut args = to_owned(args);
    if command.script == Some(ScriptSource::Hash)
        && let Some(text) = store.scripts.text(&args[1])
    {
        args[0] = ByteBuf::from(if command.writes { "eval" } else { "eval_ro" });
        args[1] = ByteBuf::from(text);
    }
    args
}

pub(super) fn to_owned(args: &[&[u8]]) -> Vec<ByteBuf> {
    args.iter().map(|arg| ByteBuf::from(*arg)).collect()
}
