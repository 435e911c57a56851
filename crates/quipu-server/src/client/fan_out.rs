//! Commands that concern all shards of a server.

use quipu_store::Output;

use crate::client::commands::Known;
use crate::client::session::Session;
use crate::server::Server;

/// The way in which the replies of all shards become one.
#[derive(Clone, Copy)]
enum Join {
    /// The first reply, or an error.
    First,
    Sum,
    Lists,
}

const COMMANDS: [(&str, Join); 20] = [
    ("acl|deluser", Join::First),
    ("acl|load", Join::First),
    ("acl|setuser", Join::First),
    ("bgsave", Join::First),
    ("config|resetstat", Join::First),
    ("config|set", Join::First),
    ("dbsize", Join::Sum),
    ("flushall", Join::First),
    ("flushdb", Join::First),
    ("function|delete", Join::First),
    ("function|flush", Join::First),
    ("function|load", Join::First),
    ("function|restore", Join::First),
    ("keys", Join::Lists),
    ("quipu.forget", Join::Sum),
    ("quipu.home", Join::First),
    ("quipu.members", Join::Lists),
    ("script|flush", Join::First),
    ("script|load", Join::First),
    ("swapdb", Join::First),
];

/// Commands whose result is that of one range.
const SINGLE: [&str; 4] = ["quipu.read-after", "quipu.token", "save", "sync"];

/// The number of bits of a cursor of `SCAN` within a shard. The others are the number of the range.
const CURSOR: u32 = 32;

impl Session {
    /// Runs a command that concerns all shards. Returns false if it is none.
    pub(crate) fn run_everywhere(&mut self, server: &mut Server, command: Known, args: &[&[u8]]) -> bool {
        let (name, here) = (command.name(), self.range);
        match name {
            "scan" => self.scan(server, command, args),
            "randomkey" => self.random_key(server, command, args),
            _ if SINGLE.contains(&name) => self.out.error(
                "ERR this server holds several ranges of keys, and the command works for one (see --cores)",
            ),
            _ => {
                let Some((_, join)) = COMMANDS.iter().find(|(known, _)| *known == name) else { return false };
                if decides(name, args) && server.shards().any(|shard| !shard.decides_about_all()) {
                    self.out.error("ERR another site is the home of a range of keys: call the command there");
                    return true;
                }
                let mut replies = Vec::new();
                for range in server.held() {
                    self.move_to(server, range);
                    let begin = self.out.bytes.len();
                    self.run(server, command, args);
                    replies.push(self.out.bytes.split_off(begin));
                }
                self.out.bytes.extend(joined(*join, replies));
            }
        }
        self.move_to(server, here);
        true
    }

    /// Continues with the next shard when one has no more keys.
    fn scan(&mut self, server: &mut Server, command: Known, args: &[&[u8]]) {
        let cursor = std::str::from_utf8(args[1]).ok().and_then(|cursor| cursor.parse::<u64>().ok());
        let Some(cursor) = cursor else { return self.out.error("ERR invalid cursor") };
        let (wanted, place) = (cursor >> CURSOR, cursor & ((1 << CURSOR) - 1));
        let held = server.held();
        let mut rest = held.into_iter().skip_while(|range| u64::from(*range) < wanted);
        let Some(range) = rest.next() else {
            self.out.array(2);
            self.out.bulk(b"0");
            return self.out.array(0);
        };
        self.move_to(server, range);
        let place = if u64::from(range) == wanted { place } else { 0 };
        let place = place.to_string();
        let begin = self.out.bytes.len();
        self.run(server, command, &[&[args[0], place.as_bytes()], &args[2..]].concat());
        let reply = self.out.bytes.split_off(begin);
        // The reply begins with the cursor: `*2`, its length, and its digits.
        let mut lines = reply.splitn(4, |byte| *byte == b'\n');
        let next = lines.nth(2).and_then(|line| std::str::from_utf8(line).ok()?.trim().parse::<u64>().ok());
        let (Some(next), Some(keys)) = (next, lines.next()) else {
            return self.out.bytes.extend(reply);
        };
        let next = match (next, rest.next()) {
            (0, None) => 0,
            (0, Some(following)) => u64::from(following) << CURSOR,
            (next, _) => u64::from(range) << CURSOR | next,
        };
        self.out.array(2);
        self.out.bulk(next.to_string().as_bytes());
        self.out.bytes.extend(keys);
    }

    /// Chooses a shard by its number of keys, so that each key is as likely as the others.
    fn random_key(&mut self, server: &mut Server, command: Known, args: &[&[u8]]) {
        let sizes: Vec<(u16, usize)> =
            server.shards().map(|shard| (shard.range, shard.site.store.keys_in(self.database).0)).collect();
        let mut place = fastrand::usize(..sizes.iter().map(|(_, keys)| keys).sum::<usize>().max(1));
        let chosen = sizes.iter().find(|(_, keys)| {
            let is_here = place < *keys;
            place = place.saturating_sub(*keys);
            is_here
        });
        if let Some((range, _)) = chosen {
            self.move_to(server, *range);
        }
        self.run(server, command, args);
    }
}

/// Returns true for commands that the home of all keys runs.
fn decides(name: &str, args: &[&[u8]]) -> bool {
    // The list of homes has fewer arguments, and a move by force more.
    name.starts_with("function|") || name == "quipu.home" && args.len() == 3
}

/// Makes one reply of several.
fn joined(join: Join, mut replies: Vec<Vec<u8>>) -> Vec<u8> {
    let error = replies.iter().position(|reply| reply.starts_with(b"-"));
    let head = |reply: &[u8]| -> (i64, usize) {
        let end = reply.iter().position(|byte| *byte == b'\n').unwrap_or(reply.len());
        let number =
            reply.get(1..end).and_then(|digits| std::str::from_utf8(digits).ok()?.trim().parse().ok());
        (number.unwrap_or(0), (end + 1).min(reply.len()))
    };
    let total: i64 = replies.iter().map(|reply| head(reply).0).sum();
    match (error, join) {
        (Some(at), _) => replies.swap_remove(at),
        (None, Join::First) => replies.into_iter().next().unwrap_or_default(),
        (None, Join::Sum) => format!(":{total}\r\n").into_bytes(),
        (None, Join::Lists) => {
            let lists = replies.iter().flat_map(|reply| &reply[head(reply).1..]);
            format!("*{total}\r\n").into_bytes().into_iter().chain(lists.copied()).collect()
        }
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
        assert_eq!(joined(Join::Sum, &[":2\r\n", ":40\r\n"]), ":42\r\n");
        assert_eq!(
            joined(Join::Lists, &["*1\r\n$1\r\na\r\n", "*0\r\n", "*1\r\n$1\r\nb\r\n"]),
            "*2\r\n$1\r\na\r\n$1\r\nb\r\n"
        );
        assert_eq!(joined(Join::First, &["+OK\r\n", "-ERR no\r\n"]), "-ERR no\r\n");
    }
}
