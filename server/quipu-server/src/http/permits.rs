//! The commands that a web page's token (a JWT) allows, and the limits on their rate and on the size of their keys.
//!
//! A page is not trusted, so it gets a short list of commands. Each has one key, and cannot add more to it
//! than the bytes of its arguments.

use super::caller::HttpClient;
use super::error::AccessError;
use super::json::Reply;
use super::token::{Grant, Right};
use crate::client::proxy::is_unavailable;
use crate::clock;
use crate::server::Server;
use crate::server::quotas::Account;

/// The effect of a command on the size of its key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    Reads,
    /// Removes something, or changes a number. The IDs of increments do not count, because they expire by themselves.
    Keeps,
    Replaces,
    Adds,
}

const COMMANDS: [(Effect, &str); 4] = [
    (
        Effect::Reads,
        "GET HGET HGETALL SISMEMBER SMEMBERS ZCARD ZREVRANGE ZREVRANK ZSCORE",
    ),
    (
        Effect::Keeps,
        "DECR DECRBY DEL HDEL INCR INCRBY INCRBYFLOAT QUIPU.INCRBY SREM ZREM",
    ),
    (Effect::Replaces, "SET"),
    (Effect::Adds, "HINCRBY HINCRBYFLOAT HSET SADD ZADD ZINCRBY"),
];

/// The estimated memory of a field or a member in addition to its bytes.
const ENTRY_OVERHEAD: usize = 40;

/// Returns the effect and the key of a command, if it is on the list. Returns `None` for a `DEL` of several keys.
pub(super) fn effect_of<'a>(args: &[&'a [u8]]) -> Option<(Effect, &'a [u8])> {
    let [name, key, rest @ ..] = args else {
        return None;
    };
    let is_named = |known: &str| name.eq_ignore_ascii_case(known.as_bytes());
    let (effect, _) = COMMANDS
        .iter()
        .find(|(_, names)| names.split(' ').any(is_named))?;

    // The rights are checked for one key only.
    if is_named("DEL") && !rest.is_empty() {
        return None;
    }
    Some((*effect, key))
}

/// A checker for the commands of one request with a token.
pub(super) struct Permits<'a> {
    grant: &'a Grant,
    /// The key and the estimated size of each write that was permitted, and has not run yet.
    added: Vec<(Vec<u8>, usize)>,
}

impl<'a> Permits<'a> {
    pub(super) const fn new(grant: &'a Grant) -> Self {
        Self {
            grant,
            added: Vec::new(),
        }
    }

    /// Checks that the token allows a command. A write also counts against the rate of its key, and must keep the
    /// estimated size of that key within `http-max-key-size`.
    pub(super) async fn check(
        &mut self,
        caller: &mut HttpClient,
        args: &[&[u8]],
    ) -> Result<(), AccessError> {
        let (effect, key) = effect_of(args).ok_or(AccessError::CommandDenied)?;
        if effect == Effect::Reads {
            return self.grant.require(Right::Read, key);
        }
        admit_write(&mut caller.server.borrow_mut(), self.grant, key)?;

        let mut size = key.len();
        if effect != Effect::Keeps {
            size += args[2..]
                .iter()
                .map(|arg| ENTRY_OVERHEAD + arg.len())
                .sum::<usize>();
        }
        let added = size;

        if effect == Effect::Adds {
            let pending = self
                .added
                .iter()
                .filter(|(other, _)| other == key)
                .map(|(_, size)| size);
            size += pending.sum::<usize>();
            size += measure(caller, key).await?;
        }

        let limit = max_key_size(&caller.server.borrow());
        if size > limit {
            return Err(AccessError::KeyTooLarge { size, limit });
        }
        self.added.push((key.to_vec(), added));
        Ok(())
    }
}

/// Returns the size of a key in bytes, whatever commands the caller may use. A key of unknown size must not grow.
async fn measure(caller: &mut HttpClient, key: &[u8]) -> Result<usize, AccessError> {
    let command: &[&[u8]] = &[b"MEMORY", b"USAGE", key];
    caller.session.client().set_measuring(true);
    let reply = caller.call(command).await;
    caller.session.client().set_measuring(false);

    match reply {
        Reply::Integer(used) => Ok(usize::try_from(used).unwrap_or(0)),
        Reply::Error(error) if is_unavailable(error.as_bytes()) => {
            Err(AccessError::Unavailable(error))
        }
        Reply::Error(error) => Err(AccessError::Unmeasured(error)),
        _ => Ok(0),
    }
}

/// Checks the right to write a key, and counts the write against the key's rate.
pub(super) fn admit_write(
    server: &mut Server,
    grant: &Grant,
    key: &[u8],
) -> Result<(), AccessError> {
    grant.require(Right::Write, key)?;

    let limit = server.tunables.http_key_rate;
    let account = Account::Key(key.to_vec());
    if !server
        .quotas
        .try_charge(account, 1, limit, clock::monotonic())
    {
        return Err(AccessError::KeyRate { limit });
    }
    Ok(())
}

/// Counts a request against the client's rate limit, or fails if the limit is reached.
pub(super) fn admit_request(server: &mut Server, grant: &Grant) -> Result<(), AccessError> {
    let limit = server.tunables.http_client_rate;
    let account = Account::Client(grant.client().to_owned());
    if !server
        .quotas
        .try_charge(account, 1, limit, clock::monotonic())
    {
        return Err(AccessError::ClientRate { limit });
    }
    Ok(())
}

/// Counts the further commands or keys of an admitted request. They delay the client's later requests.
///
/// Refusing them would starve a busy client: each retry would use up the credit for its own admission.
pub(super) fn charge_requests(server: &mut Server, grant: &Grant, count: u64) {
    let rate = server.tunables.http_client_rate;
    server.quotas.charge(
        Account::Client(grant.client().to_owned()),
        count,
        rate,
        clock::monotonic(),
    );
}

/// Returns the size up to which a key may grow, in bytes.
pub(super) fn max_key_size(server: &Server) -> usize {
    // Commands take their numbers as signed integers.
    let unlimited = isize::MAX.unsigned_abs();
    match usize::try_from(server.tunables.http_max_key_size) {
        Ok(0) | Err(_) => unlimited,
        Ok(size) => size,
    }
}
