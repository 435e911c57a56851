//! Tasks: the commands that a home runs for a client of any site.

use std::collections::BTreeSet;
use std::panic::RefUnwindSafe;
use std::sync::Arc;

use quipu_store::{Caller, Command, Gauges, Output, Recording, Replies, Reply, Store, play};
use serde::{Deserialize, Serialize};
use serde_bytes::{ByteBuf, Bytes};

use crate::home::blocked::is_null;
use crate::home::requests::is_digest;
use crate::home::routing::{Place, SEVERAL};
use crate::protocol::message::Message;
use crate::shared_log::READERS;
use crate::site::Effect;
use crate::{Peer, Site};

/// The error in place of a reply beyond the limit.
const TOO_LARGE: &str =
    "ERR the reply is too large for a command that runs at the home: ask for less at a time";

/// The same for a command that may have changed something.
const RAN_TOO_LARGE: &str = "ERR the command has run at the home, but its reply is too large to be returned";

/// The error for a command that would take something after the reply of its transaction has reached the limit.
const NOT_RUN: &str =
    "ERR the command has not run, because the reply of its transaction is too large for the home";

/// Bytes that each command of a transaction may reply with beyond the limit, so that short replies always arrive.
const MIN_REPLY: usize = 256;

/// Commands that a home runs together.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    /// A key whose home decides.
    pub key: ByteBuf,
    /// The database of the client.
    pub database: usize,
    /// The commands. There are none if the client does not wait any more.
    pub commands: Vec<Vec<ByteBuf>>,
    /// The watched keys of a transaction, as they are stored, each with the [digest](Site::watch_digest) that the client relies on.
    pub watched: Option<Vec<(ByteBuf, [u8; 20])>>,
    /// The user of the client, if the home must check what the commands do. Otherwise empty.
    pub user: String,
}

impl Task {
    /// The error for a task for which a site has no [room](Site::has_room_for).
    pub const NO_ROOM: &str =
        "OOM too many bytes of commands wait for their home or for an element: the command has not run";

    /// Returns true if the task is one command that may take something.
    pub(crate) fn can_put_back(&self) -> bool {
        let [args] = &self.commands[..] else { return false };
        self.pieces().is_some() || hands_out(&args.iter().map(|arg| &arg[..]).collect::<Vec<_>>())
    }

    /// Returns the approximate memory of the task, in bytes.
    pub(crate) fn size(&self) -> usize {
        let args = self.commands.iter().flatten().chain(self.watched.iter().flatten().map(|(name, _)| name));
        size_of::<Self>() + self.key.len() + args.map(|arg| size_of::<ByteBuf>() + arg.len()).sum::<usize>()
    }
}

/// Knows what users may do.
pub trait Guard: Send + Sync + RefUnwindSafe {
    /// Returns the error if a user may not run a command, which can be one of a script.
    fn refuse(&self, user: &str, args: &[&[u8]]) -> Option<String>;

    /// Returns true if a user may run a command, or `None` if there is no such command. The empty name may run all.
    fn allows(&self, user: &str, args: &[&[u8]]) -> Option<bool>;

    /// Returns the host's measures for the budgets of scripts.
    fn gauges(&self) -> Gauges;
}

impl Site {
    /// Executes a task, and returns the recorded reply.
    pub(crate) fn run(&mut self, task: &Task, out: &mut Vec<Effect>) -> Vec<u8> {
        let mut reply = Recording::default();
        if let Some(watched) = &task.watched {
            if watched.iter().any(|(name, digest)| !is_digest(digest) || self.store.digest(name) != *digest) {
                reply.null_array();
                return reply.0;
            }
            reply.array(task.commands.len());
        }
        let mut client = Client {
            site: self,
            database: task.database,
            user: &task.user,
            is_full: false,
            ceiling: None,
            out,
        };
        for args in &task.commands {
            let (args, begin): (Vec<&[u8]>, _) = (args.iter().map(|arg| &arg[..]).collect(), reply.0.len());
            client.execute_within_limit(&args, &mut reply);
            if task.watched.is_some() && begins_batch(&args) && !is_status(&reply.0[begin..]) {
                return batch_refusal(reply.0.split_off(begin));
            }
        }
        reply.0
    }

    /// Puts back what a task has taken for a client that has gone. An element of a list returns to the end from which it came. One
    /// that was moved to another list stays there, where programs look for unfinished work.
    pub fn put_back(&mut self, task: &Task, reply: &[u8]) {
        let Some(args) = task.commands.first().filter(|_| task.can_put_back()) else { return };
        let args: Vec<&[u8]> = args.iter().map(|arg| &arg[..]).collect();
        let mut replies = Replies::default();
        play(reply, &mut replies);
        let replies = replies.take();
        let addition = match (task.pieces(), &replies[..]) {
            // A buyer with an id asks again.
            (Some(_), [Reply::Integer(_)]) if args.len() == 4 => {
                Some([args[0], b"ADD", args[2], args[3]].map(<[u8]>::to_vec).into())
            }
            _ => addition_of(&args, replies.iter().flat_map(texts).collect()),
        };
        if let Some(args) = addition.filter(|_| self.store.select(task.database).is_ok()) {
            self.call(&args.iter().map(Vec::as_slice).collect::<Vec<_>>());
            self.store.select_all();
        }
    }
}

/// Returns true for a command that says whether the rest of its transaction runs: the events of a log may be counted already. It is
/// the first command.
pub fn begins_batch(args: &[&[u8]]) -> bool {
    args.len() > 2 && args[0].eq_ignore_ascii_case(b"quipu.from")
}

/// Returns a recorded error.
pub(crate) fn error(text: &str) -> Vec<u8> {
    let mut reply = Recording::default();
    reply.error(text);
    reply.0
}

/// Returns true if the reply of a call may be the only snapshot of something. Such a reply is no larger than the call's keys, or has the
/// limit of scripts.
fn hands_out(args: &[&[u8]]) -> bool {
    let Some(command) = Command::find(args) else { return false };
    match command.name {
        "getdel" | "getset" | "lmove" | "blmove" => true,
        "set" => args.iter().skip(3).any(|arg| arg.eq_ignore_ascii_case(b"get")),
        "xreadgroup" => {
            let mut streams = BTreeSet::new();
            command.keys_in(&args[1..]).all(|at| streams.insert(args[at + 1]))
        }
        name => name.contains("pop") || command.is_script() && command.writes,
    }
}

/// Returns the reply to a transaction that this reply to its first command has ended: an error, or null as after `WATCH`.
fn batch_refusal(reply: Vec<u8>) -> Vec<u8> {
    if !is_null(&reply) {
        return reply;
    }
    let mut null = Recording::default();
    null.null_array();
    null.0
}

fn is_status(reply: &[u8]) -> bool {
    let mut replies = Replies::default();
    play(reply, &mut replies);
    matches!(replies.take()[..], [Reply::Status(_)])
}

/// Returns the texts in a reply.
fn texts(reply: &Reply) -> Vec<Vec<u8>> {
    match reply {
        Reply::Bulk(text) => vec![text.clone()],
        Reply::Array(parts) => parts.iter().flat_map(texts).collect(),
        _ => Vec::new(),
    }
}

/// Returns the command that adds again what another one has taken.
fn addition_of(args: &[&[u8]], mut taken: Vec<Vec<u8>>) -> Option<Vec<Vec<u8>>> {
    let name = args.first()?.to_ascii_lowercase();
    let is = |arg: &&&[u8], end: &str| arg.eq_ignore_ascii_case(end.as_bytes());
    let end = args.iter().rfind(|arg| is(arg, "left") || is(arg, "right"));
    let command: &[u8] = match &name[..] {
        _ if taken.is_empty() => return None,
        b"spop" => b"SADD",
        b"lpop" | b"blpop" => b"LPUSH",
        b"lmpop" | b"blmpop" if end.is_some_and(|end| is(&end, "left")) => b"LPUSH",
        b"rpop" | b"brpop" | b"lmpop" | b"blmpop" => b"RPUSH",
        b"zpopmin" | b"zpopmax" | b"zmpop" | b"bzpopmin" | b"bzpopmax" | b"bzmpop" => b"ZADD",
        _ => return None,
    };
    let names_key = name.starts_with(b"b") || name.ends_with(b"mpop");
    let key = if names_key { taken.remove(0) } else { args[1].to_vec() };
    // What was taken last comes first, and a score before its member.
    taken.reverse();
    Some([vec![command.to_vec(), key], taken].concat())
}

/// The memory that a forwarded transaction may take beyond its arguments, in bytes. Its changes cannot move to the disk meanwhile.
const MAX_GROWTH: u64 = 256 << 20;

/// Executes commands as those of a client.
struct Client<'a> {
    site: &'a mut Site,
    database: usize,
    user: &'a str,
    /// True once a reply was too large. Further attempts would each take the time to fill the limit.
    is_full: bool,
    /// The allocated memory beyond which commands that need more fail. It is set by the first of them.
    ceiling: Option<u64>,
    out: &'a mut Vec<Effect>,
}

impl Client<'_> {
    /// Executes a command, and appends its reply. If all replies would exceed the limit, it appends an error instead. What a
    /// command hands out is never dropped: it either does not run, or may exceed the limit.
    fn execute_within_limit(&mut self, args: &[&[u8]], reply: &mut Recording) {
        if !self.has_memory_for(args) {
            return reply
                .error("OOM this transaction needs too much memory at the home: the command has not run");
        }
        let (begin, limit) = (reply.0.len(), self.site.requests.limits.reply);
        if hands_out(args) {
            return if begin < limit { self.execute(args, reply) } else { reply.error(NOT_RUN) };
        }
        let limit = (begin + MIN_REPLY).max(if self.is_full { 0 } else { limit });
        if !reply.within(limit, |reply| self.execute(args, reply)) {
            self.is_full = true;
            let writes = Command::find(args).is_none_or(|command| command.writes);
            reply.error(if writes { RAN_TOO_LARGE } else { TOO_LARGE });
        }
    }

    /// Returns false if a command needs memory, and the earlier ones have taken far more than their arguments.
    fn has_memory_for(&mut self, args: &[&[u8]]) -> bool {
        let grows = || Command::find(args).is_some_and(|command| command.grows);
        let allocated = self.site.guard.as_ref().and_then(|guard| guard.gauges().allocated);
        let Some(allocated) = allocated.filter(|_| grows()).map(|allocated| allocated()) else { return true };
        let ceiling = self.ceiling.get_or_insert(allocated + MAX_GROWTH);
        // An argument is also copied into the key and into the frame.
        *ceiling += args.iter().map(|arg| 4 * (arg.len() as u64 + 32)).sum::<u64>();
        allocated <= *ceiling
    }

    fn execute(&mut self, args: &[&[u8]], out: &mut dyn Output) {
        match Command::find(args) {
            Some(command) if command.is_script() && command.takes(args.len()) => {
                match self.site.store.begin_script(command, &args[1..]) {
                    Ok(mut script) => script.run_at_once(self, out),
                    Err(problem) => out.error(&problem),
                }
            }
            Some(command) => self.call(command, args, out),
            None if args.first().is_some_and(|name| name.eq_ignore_ascii_case(b"function")) => {
                self.site.store.function(&args[1..], out);
            }
            None if self.call_other(args, out) => {}
            None => out.error("ERR a home cannot run this command"),
        }
    }

    fn refusal(&self, args: &[&[u8]]) -> Option<String> {
        let guard = self.site.guard.as_ref().filter(|_| !self.user.is_empty())?;
        guard.refuse(self.user, args)
    }

    /// Delivers a message at this site, and sends it to all linked ones.
    fn publish(&mut self, channel: &[u8], payload: &[u8]) {
        let message = Message::Published { channel: Bytes::new(channel), payload: Bytes::new(payload) };
        let linked = self.site.peers().filter(|(_, peer)| Peer::is_linked(peer));
        self.out.extend(linked.map(|(name, _)| Effect::Send(name, message.encode())));
        if self.site.shared_log.is_some() {
            self.out.push(Effect::Send(READERS.into(), message.encode()));
        }
        self.out.push(Effect::Publish { channel: channel.to_vec(), payload: payload.to_vec() });
    }
}

impl Caller for Client<'_> {
    fn store(&mut self) -> &mut Store {
        &mut self.site.store
    }

    fn call(&mut self, command: &'static Command, args: &[&[u8]], out: &mut dyn Output) {
        if self.site.refusal(command.grows && !self.site.store.allows_oom()).is_some() {
            return out.error("OOM command not allowed when used memory > 'maxmemory' of the home.");
        }
        if let Some(problem) = self.refusal(args) {
            return out.error(&problem);
        }
        if let Err(problem) = self.site.store.select(self.database) {
            return out.error(problem);
        }
        match self.site.refuse_elsewhere(command, &args[1..]) {
            Some(problem) => out.error(&problem),
            None => self.site.store.run(command, &args[1..], out),
        }
        self.site.store.select_all();
    }

    fn admit(&mut self, args: &[&[u8]]) -> Result<(), String> {
        self.refusal(args).map_or(Ok(()), Err)
    }

    fn allows(&self, args: &[&[u8]]) -> Option<bool> {
        self.site
            .guard
            .as_ref()
            .map_or_else(|| self.site.store.allows(args), |guard| guard.allows(self.user, args))
    }

    fn database(&self) -> usize {
        self.database
    }

    fn is_full(&self) -> bool {
        self.site.refusal(true).is_some()
    }

    fn is_remote(&self) -> bool {
        true
    }

    fn gauges(&self) -> Option<Gauges> {
        self.site.guard.as_ref().map(|guard| guard.gauges())
    }

    fn call_other(&mut self, args: &[&[u8]], out: &mut dyn Output) -> bool {
        match args {
            [name, channel, payload] if name.eq_ignore_ascii_case(b"publish") => {
                if let Some(problem) = self.refusal(args) {
                    out.error(&problem);
                } else {
                    self.publish(channel, payload);
                    out.integer(0);
                }
                true
            }
            _ => false,
        }
    }
}

impl Site {
    /// Sets what users may do. `None` allows everything.
    pub fn set_guard(&mut self, guard: Option<Arc<dyn Guard>>) {
        self.guard = guard;
    }

    /// Returns the error for a command that a script or a transaction cannot run here, because its keys have another home.
    pub fn refuse_elsewhere(&self, command: &Command, arguments: &[&[u8]]) -> Option<String> {
        if !self.may_forward() {
            return None;
        }
        match self.place(command, arguments, true) {
            place if self.is_here(&place) => None,
            Place::Home { site, .. } => {
                Some(format!("CROSSSLOT {site} decides about this key: pass it to the script in KEYS"))
            }
            _ => Some(SEVERAL.to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A buyer can leave at the moment at which it is served.
    #[test]
    fn pieces_of_a_buyer_who_has_gone_are_sold_again() {
        let mut paris = crate::snapshot::tests::site("paris");
        let buy = ["QUIPU.STOCK", "TAKE", "k", "3"].map(|arg| ByteBuf::from(arg.as_bytes()));
        let task = Task { key: ByteBuf::from("k"), commands: vec![buy.into()], ..Task::default() };
        paris.call(&[b"QUIPU.STOCK", b"ADD", b"k", b"5"]);
        let reply = paris.run(&task, &mut Vec::new());
        assert_eq!(paris.store.stock(b"k").here, 2);
        let refusal = paris.run(&task, &mut Vec::new());
        for reply in [reply, refusal] {
            paris.put_back(&task, &reply);
            assert_eq!(paris.store.stock(b"k").here, 5);
        }
    }

    #[test]
    fn what_was_taken_is_added_again() {
        for (line, taken, addition) in [
            ("SPOP s", "a", "SADD s a"),
            ("LPOP l 2", "a b", "LPUSH l b a"),
            ("rpop l", "c", "RPUSH l c"),
            ("BLPOP k l 0", "l a", "LPUSH l a"),
            ("BRPOP left 0", "left c", "RPUSH left c"),
            ("BLMPOP 0 2 k l RIGHT COUNT 2", "l c b", "RPUSH l b c"),
            ("LMPOP 1 l LEFT", "l a", "LPUSH l a"),
            ("ZPOPMIN z 2", "a 1 b 2", "ZADD z 2 b 1 a"),
            ("BZPOPMAX z 0", "z b 2", "ZADD z 2 b"),
            ("BZMPOP 0 1 z MIN", "z a 1", "ZADD z 1 a"),
            ("BLMOVE l m LEFT RIGHT 0", "a", ""),
            ("BLPOP k l 0", "", ""),
            ("GETDEL k", "v", ""),
        ] {
            let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            let taken = taken.split_whitespace().map(|arg| arg.as_bytes().to_vec()).collect();
            let args = addition_of(&args, taken).unwrap_or_default().join(&b' ');
            assert_eq!(String::from_utf8_lossy(&args), addition, "{line}");
        }
    }
}
