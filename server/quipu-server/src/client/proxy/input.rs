//! Splits a client's input into *units*, each of which must run on a single server, and matches replies to them.

use quipu_store::{CommandSpec, flag};

use crate::acl::{Renames, Renaming};
use crate::client::commands;
use crate::net::resp::{Request, parse};
use crate::slots::{Range, slot};

/// A command, or a whole transaction.
pub(super) struct InputUnit<'a> {
    pub(super) bytes: &'a [u8],
    pub(super) calls: Vec<ParsedCall<'a>>,
    /// The range of the first key. `None` if the unit has no key or can block, and so always runs on this server.
    pub(super) range: Option<u16>,
}

/// A parsed command. `args` includes its name. `spec` is `None` if it is unknown or has the wrong number of arguments.
pub(super) struct ParsedCall<'a> {
    pub(super) spec: Option<&'static CommandSpec>,
    pub(super) args: Vec<&'a [u8]>,
}

/// Splits an input into units. Returns `None` if the whole input must run on this server: it has `WATCH`, an
/// unfinished transaction, or anything other than complete RESP commands.
pub(super) fn split_input<'a>(
    mut input: &'a [u8],
    ranges: Range,
    renames: &Renames,
) -> Option<Vec<InputUnit<'a>>> {
    let mut units = Vec::new();
    while !input.is_empty() {
        let mut calls = Vec::new();
        let mut length = 0;
        let mut is_open = false;
        while calls.is_empty() || is_open {
            let Request::Command(args, size) = parse(&input[length..], true) else {
                return None;
            };
            let call = ParsedCall::new(args.into_vec(), renames);
            match call.name() {
                // The holder would run the transaction without checking the watched keys.
                "watch" => return None,
                "multi" => is_open = true,
                "exec" | "discard" => is_open = false,
                _ => {}
            }
            calls.push(call);
            length += size;
        }

        // A request to a holder cannot be cancelled, so a blocking pop could take an element after its client has left.
        let waits =
            matches!(&calls[..], [ParsedCall { spec: Some(spec), args }] if spec.waits(&args[1..]));
        let key = if waits {
            None
        } else {
            calls.iter().flat_map(ParsedCall::keys).next()
        };
        let range = key.map(|key| ranges.of_slot(slot(key)).number);

        units.push(InputUnit {
            bytes: &input[..length],
            calls,
            range,
        });
        input = &input[length..];
    }
    Some(units)
}

impl<'a> InputUnit<'a> {
    pub(super) fn has_script(&self) -> bool {
        self.calls
            .iter()
            .any(|call| call.spec.is_some_and(CommandSpec::is_script))
    }

    /// Returns the keys of the unit's read-only commands, for `CLIENT TRACKING`.
    pub(super) fn read_keys(&self) -> impl Iterator<Item = &'a [u8]> {
        self.calls
            .iter()
            .filter(|call| call.spec.is_some_and(|spec| !spec.writes))
            .flat_map(ParsedCall::keys)
    }

    /// Removes the unit's replies from the front of `replies`, and returns them. Some are missing if `replies` ends
    /// early. Push messages among them are discarded.
    pub(super) fn take_replies<'b>(&self, replies: &mut &'b [u8]) -> Vec<&'b [u8]> {
        let mut taken = Vec::new();
        while taken.len() < self.calls.len() && !replies.is_empty() {
            let (reply, rest) = replies.split_at(reply_length(replies).unwrap_or(replies.len()));
            // A push message is not a reply.
            if !reply.starts_with(b">") {
                taken.push(reply);
            }
            *replies = rest;
        }
        taken
    }
}

impl<'a> ParsedCall<'a> {
    fn new(args: Vec<&'a [u8]>, renames: &Renames) -> Self {
        let spec = args
            .split_first()
            .and_then(|(name, rest)| match renames.lookup(name) {
                Renaming::Unchanged => commands::find(&args),
                Renaming::To(usual) => commands::find(&[&[usual.as_bytes()], rest].concat()),
                Renaming::Removed => None,
            });
        Self {
            spec: spec.filter(|spec| spec.takes(args.len())),
            args,
        }
    }

    /// Returns the command's original name, even if it was renamed. It is empty if there is no `spec`.
    pub(super) fn name(&self) -> &'static str {
        self.spec.map_or("", |spec| spec.name)
    }

    fn keys(&self) -> Vec<&'a [u8]> {
        // The argument of a command that moves a home is a key prefix, which spans all ranges.
        let spec = self.spec.filter(|spec| !spec.has(flag::MOVES_HOME));
        spec.map(|spec| spec.keys_of(&self.args))
            .unwrap_or_default()
    }
}

/// Returns the length of the first reply, if it is complete.
fn reply_length(bytes: &[u8]) -> Option<usize> {
    let mut at = 0;
    let mut missing = 1_usize;
    while missing > 0 {
        let line = bytes.get(at..)?;
        let end = line.iter().position(|byte| *byte == b'\r')?;
        let (type_byte, content) = line[..end].split_first()?;
        let count = str::from_utf8(content)
            .ok()
            .and_then(|digits| digits.parse::<u32>().ok());

        at += end + 2;
        missing -= 1;
        match (type_byte, count.map(|count| count as usize)) {
            (b'$' | b'=', Some(length)) => at += length + 2,
            (b'*' | b'~' | b'>', Some(count)) => missing += count,
            (b'%', Some(pairs)) => missing += 2 * pairs,
            _ => {}
        }
    }
    (at <= bytes.len()).then_some(at)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::resp::encode;

    /// Returns the number of commands and the range of each unit. `bar` is in range 0 of 2, and `foo` in range 1.
    fn units(lines: &str) -> Option<Vec<(usize, Option<u16>)>> {
        let input: Vec<u8> = lines
            .split(", ")
            .flat_map(|line| encode(&line.split(' ').collect::<Vec<_>>()))
            .collect();
        let units = split_input(
            &input,
            Range {
                number: 0,
                count: 2,
            },
            &Renames::default(),
        )?;
        Some(
            units
                .iter()
                .map(|unit| (unit.calls.len(), unit.range))
                .collect(),
        )
    }

    #[test]
    fn a_transaction_stays_together() {
        let expected = [(1, Some(0)), (4, Some(1)), (1, None), (1, None), (1, None)];
        assert_eq!(
            units("GET bar, MULTI, PING, INCR foo, EXEC, PING, GET, BLPOP foo 0").unwrap(),
            expected
        );
        assert_eq!(units("WATCH foo, MULTI, INCR foo, EXEC"), None);
        assert_eq!(units("GET foo, MULTI, INCR foo"), None);
    }

    #[test]
    fn replies_end_where_the_next_begins() {
        for reply in [
            "+OK\r\n",
            ":12\r\n",
            "$-1\r\n",
            "$3\r\n\r\n-\r\n",
            "*2\r\n%1\r\n_\r\n,1\r\n*0\r\n",
        ] {
            assert_eq!(
                reply_length(format!("{reply}+next\r\n").as_bytes()),
                Some(reply.len()),
                "{reply}"
            );
            assert_eq!(
                reply_length(&reply.as_bytes()[..reply.len() - 1]),
                None,
                "{reply}"
            );
        }
    }
}
