//! Commands that a home runs for the clients of this site.

use quipu_site::{Outcome, Place, SEVERAL, Task};
use quipu_store::{Command, Output, play};
use serde_bytes::ByteBuf;

use crate::client::commands::Known;
use crate::client::session::{After, Session};
use crate::client::wait_for::WaitFor;
use crate::clock::now;
use crate::net::resp::Writer;
use crate::registry::buffers::Buffers;
use crate::server::{Client, Server};

/// The error for a command whose outcome is unknown.
const UNKNOWN: &str =
    "TIMEOUT the home of this key does not answer: the command may have run, so check before you repeat it";

impl Session {
    /// Passes a command to the home at which it has to run. Returns false if it runs here.
    pub(crate) fn forward(&mut self, server: &mut Server, command: &Command, args: &[&[u8]]) -> bool {
        if self.transaction.is_running() {
            return false;
        }
        let place = self.place(server, command, args);
        if server.site.is_here(&place) {
            return false;
        }
        self.ask(server, place, vec![portable(server, command, args)], None);
        true
    }

    /// Passes a command without keys to the home of all keys. Returns false if it runs here.
    pub(crate) fn forward_without_keys(&mut self, server: &mut Server, args: &[&[u8]]) -> bool {
        let place = server.site.place_of(b"", true, true);
        if !server.site.may_forward() || server.site.is_here(&place) {
            return false;
        }
        if self.transaction.is_running() {
            self.out.error("ERR this command runs at the home: call it without MULTI");
        } else {
            self.ask(server, place, vec![to_owned(args)], None);
        }
        true
    }

    /// Passes a transaction to the home of its commands and of the watched keys. Returns false if it runs here.
    pub(crate) fn forward_all(&mut self, server: &mut Server, queue: &[(Known, Vec<Vec<u8>>)]) -> bool {
        if !server.site.may_forward() {
            return false;
        }
        let names: Vec<Vec<u8>> = self.transaction.watched().map(<[u8]>::to_vec).collect();
        let homes = names.iter().map(|name| server.site.place_of(name, true, true));
        let mut place = homes.fold(Place::Everywhere, Place::and);
        for key in taken_from(queue) {
            place = place.and(server.site.place_of(key, true, true));
        }
        let (mut commands, mut unknown) = (Vec::new(), None);
        for (command, args) in queue {
            let args: Vec<&[u8]> = args.iter().map(Vec::as_slice).collect();
            match command.of_store() {
                Some(command) => {
                    server.note_reads(self.client.id, self.database, command, &args);
                    place = place.and(self.place(server, command, &args));
                    commands.push(portable(server, command, &args));
                }
                None if command.name() == "publish" => commands.push(to_owned(&args)),
                None => unknown = Some(command.name()),
            }
        }
        if server.site.is_here(&place) {
            return false;
        }
        if let (Some(name), Place::Home { site, .. }) = (unknown, &place) {
            let name = name.to_ascii_uppercase();
            self.out.error(&format!(
                "EXECABORT {site} decides about these keys, and cannot run {name} for this site"
            ));
            return true;
        }
        let digests = names.into_iter().map(|name| {
            let digest = server.site.watch_digest(&name);
            (ByteBuf::from(name), digest)
        });
        let watched = digests.collect();
        self.ask(server, place, commands, Some(watched));
        true
    }

    /// Returns the place of a command in the client's database.
    pub(crate) fn place(&self, server: &mut Server, command: &Command, args: &[&[u8]]) -> Place {
        if server.site.store.select(self.database).is_err() {
            // The command fails here.
            return Place::Everywhere;
        }
        let reads_here = self.reads_here || server.site.only_reads();
        let place = server.site.place(
            server.site.store.database(self.database).unwrap_or(quipu_store::Database::STORED),
            command,
            &args[1..],
            reads_here,
        );
        server.site.store.select_all();
        place
    }

    /// Asks a home to run commands. The client waits for the reply.
    fn ask(
        &mut self,
        server: &mut Server,
        place: Place,
        commands: Vec<Vec<ByteBuf>>,
        watched: Option<Vec<(ByteBuf, [u8; 20])>>,
    ) {
        let Place::Home { key, .. } = place else { return self.out.error(SEVERAL) };
        let task = Task {
            key: ByteBuf::from(key),
            database: self.database,
            commands,
            watched,
            user: server.limited_user(&self.client),
        };
        if !server.site.has_room_for(&task) {
            return self.out.error(Task::NO_ROOM);
        }
        match server.site.ask(task.clone(), now()) {
            Ok(number) => {
                self.asked = Some((number, task));
                self.after = After::Wait(WaitFor::Answer(number), 0);
                // The link sends the request.
                server.news.send_modify(|times| *times += 1);
            }
            Err(home) => self.out.error(&unreachable(&home)),
        }
    }
}

/// Returns the lists, sorted sets and streams in which a transaction both reads and removes. It hands out what it removes.
fn taken_from(queue: &[(Known, Vec<Vec<u8>>)]) -> impl Iterator<Item = &[u8]> {
    let keys = |names: &'static [&str]| {
        let is_wanted = |name: &str| names.iter().any(|wanted| name.starts_with(wanted));
        queue.iter().filter(move |(command, _)| is_wanted(command.name())).map(|(_, args)| &args[1][..])
    };
    let read = move || keys(&["zrange", "zrevrange", "lrange", "lindex", "xrange", "xrevrange"]);
    keys(&["zrem", "lrem", "ltrim", "xdel", "xtrim"]).filter(move |key| read().any(|other| other == *key))
}

/// Returns the arguments of a command for another site, which may not know a script by its hash.
fn portable(server: &Server, command: &Command, args: &[&[u8]]) -> Vec<ByteBuf> {
    let mut args = to_owned(args);
    if let Some(name) = command.name.strip_prefix("evalsha")
        && let Some(text) = server.site.store.script_text(&args[1])
    {
        (args[0], args[1]) = (ByteBuf::from(format!("eval{name}")), ByteBuf::from(text));
    }
    args
}

pub(crate) fn to_owned(args: &[&[u8]]) -> Vec<ByteBuf> {
    args.iter().map(|arg| ByteBuf::from(*arg)).collect()
}

impl Server {
    /// Writes the end of a request. It stays among the answers, for the case that it exceeds the client's output limit.
    pub(crate) fn write_answer(&self, number: u64, out: &mut Writer) {
        match self.answers.get(&number) {
            Some(Outcome::Reply(reply)) => play(reply, out),
            Some(Outcome::Refused(home)) => out.error(&unreachable(home)),
            Some(Outcome::Unknown) | None => out.error(UNKNOWN),
        }
    }

    /// Applies the output limit of an ordinary client to the replies that this site collects for others.
    pub(crate) fn limit_forwarded_replies(&mut self) {
        let limit = self.reply_limit(&Client { buffers: Buffers::new(&self.budget), ..Client::default() });
        self.site.limit_replies(limit);
    }
}

fn unreachable(home: &str) -> String {
    format!(
        "LOADING {home} decides about this key and cannot be reached: try again, or move the home with `quipu home`"
    )
}
