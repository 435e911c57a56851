//! Previews: the replies that a site's own store gives to the reads of a request.
//!
//! The result of a request is stored in the WAL of every site, so large values that were only read should stay out of
//! it. The asking site therefore runs the read on its own store first, and sends the digest of that reply with the
//! request. If the leader's reply has the same digest, the result contains only a marker. Otherwise, as after a
//! concurrent change, it contains the whole reply.
//!
//! This serves the reads that need an entry, such as those between writes. `election/reads.rs` answers the others.

use quipu_store::{CommandSpec, Recording, Store, digest_of_reply, elements_of, split_replies};

use super::executor::status;
use crate::protocol::{Task, arg_slices};

/// The size below which a reply is not worth a digest, in bytes.
const MIN_REPLY: usize = 32;

/// The status in place of a reply that equals its preview. No read replies with it.
const SAME: &str = "=";

/// The digests of a request's previews, each with the index of its command, in order.
pub(crate) type PreviewDigests = Vec<(usize, [u8; 20])>;

/// The previews of one request, each with the index of its command, in order.
#[derive(Default)]
pub(super) struct Previews(Vec<(usize, Vec<u8>)>);

impl Previews {
    /// Runs the reads of a task on the site's own store. Their replies take about `room` bytes at most.
    pub(super) fn of(task: &Task, store: &mut Store, mut room: usize) -> Self {
        let Ok(database) = store.database(task.database) else {
            return Self::default();
        };
        let mut previews = Vec::new();
        for (at, args) in task.commands.iter().enumerate() {
            if room == 0 {
                break;
            }

            let args = arg_slices(args);
            let is_read = |command: &&CommandSpec| {
                !command.writes
                    && !command.is_script()
                    && command.blocking.is_none()
                    && command.is_store()
            };
            let Some(command) = CommandSpec::find(&args).filter(is_read) else {
                continue;
            };

            let mut reply = Recording::default();
            if !reply.within(room, |reply| {
                quipu_store::run(store, database, command, &args[1..], reply);
            }) {
                // Each further attempt could take as long.
                break;
            }
            if reply.0.len() >= MIN_REPLY {
                room = room.saturating_sub(reply.0.len());
                previews.push((at, reply.0));
            }
        }
        Self(previews)
    }

    pub(super) fn bytes(&self) -> usize {
        self.0.iter().map(|(_, reply)| reply.capacity()).sum()
    }

    pub(super) fn digests(&self) -> PreviewDigests {
        self.0
            .iter()
            .map(|(at, reply)| (*at, digest_of_reply(reply)))
            .collect()
    }

    /// Puts the previews in place of the markers in a result.
    pub(super) fn expand(&self, task: &Task, result: Vec<u8>) -> Vec<u8> {
        if self.0.is_empty() {
            return result;
        }
        let marker = status(SAME);
        replace(task.watched.is_some(), &result, |at, reply| {
            let preview = find(&self.0, at)?;
            (reply == marker).then_some(preview.as_slice())
        })
    }
}

/// Replaces each reply in a result with a marker, if the asking site has an equal preview.
pub(super) fn abbreviate(task: &Task, digests: &PreviewDigests, result: Vec<u8>) -> Vec<u8> {
    if digests.is_empty() {
        return result;
    }
    let marker = status(SAME);
    replace(task.watched.is_some(), &result, |at, reply| {
        let digest = find(digests, at)?;
        (*digest == digest_of_reply(reply)).then_some(&marker[..])
    })
}

/// Returns a result in which some replies are replaced. `new` gets each one with the index of its command.
fn replace<'a>(
    is_transaction: bool,
    result: &[u8],
    new: impl Fn(usize, &[u8]) -> Option<&'a [u8]>,
) -> Vec<u8> {
    let replies = if is_transaction {
        elements_of(result).unwrap_or_default()
    } else {
        result
    };
    let mut replaced = result[..result.len() - replies.len()].to_vec();
    for (at, reply) in split_replies(replies).enumerate() {
        replaced.extend_from_slice(new(at, reply).unwrap_or(reply));
    }
    replaced
}

fn find<T>(by_index: &[(usize, T)], at: usize) -> Option<&T> {
    let found = by_index.binary_search_by_key(&at, |(at, _)| *at).ok()?;
    Some(&by_index[found].1)
}
