//! Writes that lower a stored count although clients only add, or that raise it by the wrong amount.
//! Finding them needs no knowledge of how nodes compute a read.

use std::collections::BTreeSet;

use quipu_node::Value;

use super::reading::{is_lock_name, number};
use super::stale::{Key, key_of, last_change};
use super::timeline::{ServedRpc, Timeline};
use super::{Cause, CauseKind, Support, first_of_suffix};

/// A change of the store that lowered a count.
struct Lowering<'a> {
    write: ServedRpc<'a>,
    key: Key<'a>,
    /// The place of the count, such as `key sum`.
    place: String,
    from: i128,
    to: i128,
}

/// Names the first write before the reply to `read` that lowered a count. `fits` returns whether adding an amount makes
/// the read right.
pub(super) fn explain(
    timeline: &Timeline<'_>,
    read: usize,
    fits: impl Fn(i128) -> bool,
) -> Option<Cause> {
    if !timeline.only_adds() {
        return None;
    }

    let (reply, replied) = timeline.operations[read].reply?;
    let earlier = &timeline.rpcs[..timeline.rpcs.partition_point(|it| it.served_at < replied)];
    let keys = count_keys(earlier);
    let all = earlier.iter().filter_map(lowerings).flatten();
    let all: Vec<_> = all.filter(|it| keys.contains(&it.key)).collect();
    let lost = all.iter().try_fold(0, |sum: i128, it| {
        sum.checked_add(it.from.checked_sub(it.to)?)
    })?;

    let Lowering {
        write,
        key,
        place,
        from,
        to,
    } = all.first()?;
    let overwritten = last_change(timeline, *key, write.served_at)?;
    let (kind, lesson, when) = match timeline.incarnation(write.node, write.served_at) {
        0 => (CauseKind::LostUpdate, "lost-update", ""),
        _ => (CauseKind::Forgotten, "amnesia", " after its restart"),
    };
    let sentence = format!(
        "n{} lowered {place} in {} from {from} to {to}{when}, although clients only add{}",
        write.node,
        write.service,
        first_of_suffix(all.len())
    );

    let evidence = overwritten.messages().chain(write.messages());
    Some(Cause {
        support: Support::Sum.provided(fits(lost)),
        operation: Some(read),
        message: Some(write.request_id),
        evidence: evidence
            .chain([timeline.operations[read].request, reply])
            .collect(),
        ..Cause::possible(kind, lesson, sentence)
    })
}

/// Names the first add whose only change of a count is off by the error of the read, which `fits` recognizes. The
/// change may belong to another add, so the cause is unverified.
pub(super) fn explain_wrong_amount(
    timeline: &Timeline<'_>,
    fits: impl Fn(i128) -> bool,
) -> Option<Cause> {
    let keys = count_keys(&timeline.rpcs);
    let is_count =
        |it: &ServedRpc<'_>| key_of(it).is_some_and(|key| keys.contains(&(it.service, key)));

    timeline
        .run
        .history
        .iter()
        .enumerate()
        .find_map(|(operation, op)| {
            let delta = i128::from(op.delta()?);
            let mut changes = timeline.answers_during(operation);
            changes.retain(|it| it.observation.changed && is_count(it));
            let [write] = changes[..] else {
                return None;
            };
            let from = number(write.observation.latest.as_ref())?;
            let to = number(write.written_value())?;
            let right = from.checked_add(delta)?;
            if !fits(right.checked_sub(to)?) {
                return None;
            }

            let sentence = format!(
                "for `{}`, n{} changed key {} from {from} to {to}, and not to {right}",
                op.action,
                op.node,
                key_of(&write)?
            );
            Some(Cause {
                operation: Some(operation),
                message: Some(write.request_id),
                evidence: write
                    .messages()
                    .chain([timeline.operations[operation].request])
                    .collect(),
                ..Cause::possible(CauseKind::WrongAmount, "", sentence)
            })
        })
}

/// The keys that can hold counts. Nobody reads a fence, and a lock has a telling name or alternates between 0 and 1.
fn count_keys<'a>(rpcs: &[ServedRpc<'a>]) -> BTreeSet<Key<'a>> {
    let key = |rpc: &ServedRpc<'a>| Some((rpc.service, key_of(rpc)?));
    let read: BTreeSet<_> = rpcs
        .iter()
        .filter(|it| it.is_read())
        .filter_map(key)
        .collect();
    rpcs.iter()
        .filter(|it| !matches!(number(it.written_value()), Some(0 | 1)))
        .filter_map(key)
        .filter(|key| read.contains(key) && !is_lock_name(key.1))
        .collect()
}

/// The counts that an RPC lowered: the key's value, or entries of its map. `None` if it replaced no value.
fn lowerings<'a>(rpc: &ServedRpc<'a>) -> Option<Vec<Lowering<'a>>> {
    let key = key_of(rpc)?;
    let old = rpc.observation.latest.as_ref()?;
    let new = rpc.written_value()?;
    let lowering = |place: String, old: &Value, new: Option<&Value>| {
        let (from, to) = number(Some(old)).zip(number(new))?;
        (to < from).then_some(Lowering {
            write: *rpc,
            key: (rpc.service, key),
            place,
            from,
            to,
        })
    };

    Some(match old {
        Value::Map(entries) => entries
            .iter()
            .filter_map(|(name, old)| {
                lowering(format!("entry {name} of key {key}"), old, new.get(name))
            })
            .collect(),
        _ => lowering(format!("key {key}"), old, Some(new))
            .into_iter()
            .collect(),
    })
}
