//! `QUIPU.TOKEN` and `QUIPU.READ-AFTER`, as far as they need no waiting. `connection/tokens.rs` has the rest.

use quipu_store::Output;

use super::Session;
use crate::client::commands::{self, Response, Result};
use crate::client::pipeline::Stop;
use crate::client::token::{ALL_KEYS, SessionToken, SessionTokenError, TokenWait};
use crate::client::transaction::borrowed;
use crate::client::wait_for::knows;
use crate::cluster::Ranges;
use crate::server::Server;
use crate::slots::{Range, slot};

impl Session {
    /// `QUIPU.TOKEN [key]`: replies with a token for all changes that are visible in the key's range. Without a key, it
    /// covers all processes of this server, or this process in a transaction.
    pub(in crate::client) fn token(&mut self, server: &mut Server, args: &[&[u8]]) -> Result {
        let ranges = match args {
            [] => server.shards.ranges(),
            [key] => vec![range_of_key(server, key).number],
            _ => return Err("ERR QUIPU.TOKEN is called with [key]".into()),
        };

        // A token needs a commit, which would divide the transaction between two frames.
        if self.transaction.is_running() {
            self.deferred_tokens.push((self.out.bytes.len(), ranges));
            return Ok(Response::Written);
        }

        let token = commit(server, &ranges);
        let asks_siblings = args.is_empty() && !self.client.is_of_proxy() && token.names_ranges();
        let siblings = server.ranges.as_ref().filter(|_| asks_siblings);
        let siblings = siblings.map(Ranges::siblings).unwrap_or_default();
        if siblings.is_empty() {
            return Ok(token.to_string().into());
        }

        self.stop = Some(Stop::CollectTokens(Box::new(token), siblings));
        Ok(Response::Written)
    }

    /// Inserts the replies to the `QUIPU.TOKEN` calls of a transaction that has just run. Each covers all of it.
    pub(in crate::client) fn write_deferred_tokens(&mut self, server: &mut Server) {
        let deferred = std::mem::take(&mut self.deferred_tokens);
        let Some(&(start, _)) = deferred.first() else {
            return;
        };

        let replies = self.out.bytes.split_off(start.min(self.out.bytes.len()));
        let mut copied = 0;
        for (position, ranges) in deferred {
            // Beyond the output limit, replies are missing, and the client is disconnected.
            let before = replies.get(copied..position.saturating_sub(start));
            let Some(before) = before.filter(|_| !self.out.is_full()) else {
                return;
            };
            self.out.bytes.extend_from_slice(before);
            copied += before.len();
            self.out
                .bulk(commit(server, &ranges).to_string().as_bytes());
        }
        self.out.bytes.extend_from_slice(&replies[copied..]);
    }

    /// `QUIPU.READ-AFTER token milliseconds [key]`: waits until the key's range has all changes of a token. Without a
    /// key, it waits for all ranges of the token, or for those of this process in a transaction.
    pub(in crate::client) fn read_after(&mut self, server: &Server, args: &[&[u8]]) -> Result {
        let is_in_transaction = self.transaction.is_running();
        match plan_wait(server, args, is_in_transaction)? {
            None => self.out.status("OK"),
            // The transaction has waited before it began.
            Some(_) if is_in_transaction => return Err(SessionTokenError::Behind.into()),
            Some(wait) => self.stop = Some(Stop::ReadAfter(Box::new(wait))),
        }
        Ok(Response::Written)
    }

    /// Returns the next wait that must precede `EXEC`. An invalid call has none: it fails when the transaction runs.
    pub(in crate::client) fn next_token_wait(&mut self, server: &Server) -> Option<TokenWait> {
        loop {
            let (_, call) = self.transaction.next_precondition()?;
            if let Ok(Some(wait)) = plan_wait(server, &borrowed(call)[1..], true) {
                return Some(wait);
            }
        }
    }
}

/// Returns the wait that the arguments of `QUIPU.READ-AFTER` ask for, or `None` if it is already over.
fn plan_wait(
    server: &Server,
    args: &[&[u8]],
    is_in_transaction: bool,
) -> Result<Option<TokenWait>> {
    let token = SessionToken::parse(args[0])?;
    let millis = commands::timeout(args[1])?;

    let is_needed = |range: &Range| {
        server.shards.holds(range.number) || token.names_ranges() && !is_in_transaction
    };
    let mut ranges = match &args[2..] {
        [] => numbered(server, 0).all().filter(is_needed).collect(),
        [key] => vec![range_of_key(server, key)],
        _ => return Err("ERR QUIPU.READ-AFTER is called with token milliseconds [key]".into()),
    };

    ranges.retain(|range| {
        let shard = server.shards.get(range.number);
        let version = token.version_of(*range);
        version.is_some_and(|version| !shard.is_some_and(|shard| knows(shard, &version)))
    });
    Ok((!ranges.is_empty()).then_some(TokenWait {
        token,
        ranges,
        millis,
    }))
}

/// Commits the shards of some ranges, and returns a token for all changes that they have.
fn commit(server: &mut Server, ranges: &[u16]) -> SessionToken {
    let mut token = SessionToken::default();
    for &number in ranges {
        let range = numbered(server, number);
        if let Ok((shard, global)) = server.shard_mut(number) {
            shard.commit(global);
            token.merge(&SessionToken::new(range, shard.host.site().frontier()));
        }
    }
    token
}

fn numbered(server: &Server, number: u16) -> Range {
    server.global.config.range(number).unwrap_or(ALL_KEYS)
}

fn range_of_key(server: &Server, key: &[u8]) -> Range {
    numbered(server, 0).of_slot(slot(key))
}
