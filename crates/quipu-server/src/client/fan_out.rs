//! The shards of a command, on a server that has several.

use quipu_store::{CommandSpec, Database, Output};

use quipu_store::Shards as Routing;

use super::commands;
use crate::client::session::Session;
use crate::server::Server;
use crate::shard::Shard;
use crate::slots::slot;

/// The number of bits of a cursor of `SCAN` within a shard. The others are the number of the range.
const CURSOR: u32 = 32;

/// Moves a session to the shard of its next command.
pub(super) fn choose_shard(server: &mut Server, session: &mut Session, args: &[&[u8]]) {
    let (Some(command), Some(ranges)) = (commands::find(args), server.global.config.range(0)) else { return };
    let range = match command.keys_of(args).first() {
        Some(key) => ranges.of_slot(slot(key)).number,
        None if session.transaction.is_open() || command.shards == Routing::Previous => return,
        None => server.shards.first().range(),
    };
    session.move_to(server, range);
}

/// Runs a command that concerns several shards. Returns false if it is none.
pub(super) fn run(
    server: &mut Server,
    session: &mut Session,
    command: &'static CommandSpec,
    args: &[&[u8]],
) -> bool {
    let here = session.range();
    match command.shards {
        Routing::ByKey | Routing::Previous => return false,
        Routing::Only => session.out.error(
            "ERR this server holds several ranges of keys, and the command works for one (see --cores)",
        ),
        Routing::ByCursor => scan(server, session, command, args),
        Routing::Random => random_key(server, session, command, args),
        _ if command.needs_home(&session.shard(server).site.store, Database::STORED, &args[1..])
            && !server.shards.iter().all(Shard::decides_about_all) =>
        {
            session.out.error("ERR another site is the home of a range of keys: call the command there")
        }
        routing => {
            let mut replies = Vec::new();
            for range in server.shards.ranges() {
                session.move_to(server, range);
                let begin = session.out.bytes.len();
                session.run(server, command, args);
                replies.push(session.out.bytes.split_off(begin));
            }
            session.out.bytes.extend(joined(routing, replies));
        }
    }
    session.move_to(server, here);
    true
}

/// Continues with the next shard when one has no more keys.
fn scan(server: &mut Server, session: &mut Session, command: &'static CommandSpec, args: &[&[u8]]) {
    let cursor = std::str::from_utf8(args[1]).ok().and_then(|cursor| cursor.parse::<u64>().ok());
    let Some(cursor) = cursor else { return session.out.error("ERR invalid cursor") };
    let (wanted, place) = (cursor >> CURSOR, cursor & ((1 << CURSOR) - 1));
    let held = server.shards.ranges();
    let mut rest = held.into_iter().skip_while(|range| u64::from(*range) < wanted);
    let Some(range) = rest.next() else {
        session.out.array(2);
        session.out.bulk(b"0");
        return session.out.array(0);
    };
    session.move_to(server, range);
    let place = if u64::from(range) == wanted { place } else { 0 };
    let place = place.to_string();
    let begin = session.out.bytes.len();
    session.run(server, command, &[&[args[0], place.as_bytes()], &args[2..]].concat());
    let reply = session.out.bytes.split_off(begin);
    // The reply begins with the cursor: `*2`, its length, and its digits.
    let mut lines = reply.splitn(4, |byte| *byte == b'\n');
    let next = lines.nth(2).and_then(|line| std::str::from_utf8(line).ok()?.trim().parse::<u64>().ok());
    let (Some(next), Some(keys)) = (next, lines.next()) else {
        return session.out.bytes.extend(reply);
    };
    let next = match (next, rest.next()) {
        (0, None) => 0,
        (0, Some(following)) => u64::from(following) << CURSOR,
        (next, _) => u64::from(range) << CURSOR | next,
    };
    session.out.array(2);
    session.out.bulk(next.to_string().as_bytes());
    session.out.bytes.extend(keys);
}

/// Chooses a shard by its number of keys, so that each key is as likely as the others.
fn random_key(server: &mut Server, session: &mut Session, command: &'static CommandSpec, args: &[&[u8]]) {
    let sizes: Vec<(u16, usize)> = server
        .shards
        .iter()
        .map(|shard| (shard.range(), shard.site.store.keys_in(session.database).0))
        .collect();
    let mut place = fastrand::usize(..sizes.iter().map(|(_, keys)| keys).sum::<usize>().max(1));
    let chosen = sizes.iter().find(|(_, keys)| {
        let is_here = place < *keys;
        place = place.saturating_sub(*keys);
        is_here
    });
    if let Some((range, _)) = chosen {
        session.move_to(server, *range);
    }
    session.run(server, command, args);
}

/// Makes one reply of several.
fn joined(routing: Routing, mut replies: Vec<Vec<u8>>) -> Vec<u8> {
    let error = replies.iter().position(|reply| reply.starts_with(b"-"));
    let head = |reply: &[u8]| -> (i64, usize) {
        let end = reply.iter().position(|byte| *byte == b'\n').unwrap_or(reply.len());
        let number =
            reply.get(1..end).and_then(|digits| std::str::from_utf8(digits).ok()?.trim().parse().ok());
        (number.unwrap_or(0), (end + 1).min(reply.len()))
    };
    let total: i64 = replies.iter().map(|reply| head(reply).0).sum();
    match (error, routing) {
        (Some(at), _) => replies.swap_remove(at),

        (None, Routing::Sum) => format!(":{total}\r\n").into_bytes(),
        (None, Routing::Concat) => {
            let lists = replies.iter().flat_map(|reply| &reply[head(reply).1..]);
            format!("*{total}\r\n").into_bytes().into_iter().chain(lists.copied()).collect()
        }
        (None, _) => replies.into_iter().next().unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_of_several_shards_become_one() {
        let joined = |join, replies: &[&str]| {
            let replies = replies.iter().map(|reply| reply.as_bytes().to_vec()).collect();
            String::from_utf8(joined(join, replies)).unwrap()
        };
        assert_eq!(joined(Routing::Sum, &[":2\r\n", ":40\r\n"]), ":42\r\n");
        assert_eq!(
            joined(Routing::Concat, &["*1\r\n$1\r\na\r\n", "*0\r\n", "*1\r\n$1\r\nb\r\n"]),
            "*2\r\n$1\r\na\r\n$1\r\nb\r\n"
        );
        assert_eq!(joined(Routing::All, &["+OK\r\n", "-ERR no\r\n"]), "-ERR no\r\n");
    }
}
