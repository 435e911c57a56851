//! Causes of wrong final reads of a counter that is kept in a service.

use std::collections::BTreeMap;

use super::reading::number;
use super::stale::{ReadBasis, key_of};
use super::store_changes::{OverwritingWrite, RepeatedAdd, WriteMistakes};
use super::timeline::{ServedRpc, Timeline};
use super::{Cause, CauseKind, Support, first_of_suffix, swaps};
use crate::check::AcceptableSums;

/// Explains the first wrong final read that is based on answers of a service.
///
/// If the service's newest state is an acceptable sum, the only cause is a stale read. Lost updates and repeated adds
/// are verified causes if that state, plus what was overwritten, minus what was done twice, is acceptable. Otherwise
/// a lost update is a possible cause, and a cause about refused swaps can precede or replace it. In both cases, a stale read
/// can follow as a possible cause.
pub(super) fn find(
    timeline: &Timeline<'_>,
    acceptable: &AcceptableSums,
    wrong: &[usize],
) -> Vec<Cause> {
    let basis = wrong
        .iter()
        .find_map(|read| Some((*read, ReadBasis::find(timeline, *read)?)));
    let Some((read, basis)) = basis else {
        return Vec::new();
    };
    if acceptable.contains(basis.newest) {
        // A read that is wrong despite current answers shows that the node has another bug.
        let had_current_answers = |read: &usize| {
            let answers = timeline.answers_during(*read);
            !answers.is_empty()
                && answers
                    .iter()
                    .all(|it| it.observation.held == it.observation.latest)
        };
        let support = Support::Trace.provided(!wrong.iter().any(had_current_answers));
        return basis
            .stale_cause(timeline, read, support)
            .into_iter()
            .collect();
    }

    let mistakes = WriteMistakes::find(timeline, &basis.keys());
    let lost: i128 = mistakes.lost.iter().map(|lost| lost.amount).sum();
    let repeated: i128 = mistakes
        .repeated
        .iter()
        .map(|repeated| repeated.amount)
        .sum();
    let sure = acceptable.contains(basis.newest + lost - repeated);

    let lost_update = clearest_loss(timeline, &mistakes.lost)
        .filter(|_| lost != 0)
        .and_then(|(example, count)| lost_update_cause(example, read, count));

    // After a lost update, later changes can look like repeats. Only a sum that they make right proves them.
    let example = mistakes
        .repeated
        .iter()
        .find(|repeated| sure && repeated.is_unambiguous);
    let twice = example
        .and_then(|example| done_twice_cause(timeline, example, read, mistakes.repeated.len()));
    let mut causes: Vec<Cause> = lost_update.into_iter().chain(twice).collect();
    if repeated.abs() > lost.abs() {
        causes.reverse();
    }
    for cause in &mut causes {
        cause.support = Support::Sum.provided(sure);
    }

    if !sure {
        // If some adds have no successful swap, the swaps of other adds can look like repeats. So try the sum both with
        // and without the corrections.
        let sums = [basis.newest, basis.newest + lost - repeated];
        let fits = |amount: i128| {
            sums.iter()
                .any(|sum| acceptable.contains(sum.saturating_add(amount)))
        };
        match swaps::explain_missing_adds(timeline, fits) {
            Some(ignored) if ignored.is_sure() && lost == 0 => causes = vec![ignored],
            ignored => _ = causes.splice(0..0, ignored),
        }
    }
    causes.extend(basis.stale_cause(timeline, read, Support::Seen));
    causes
}

/// Returns the overwriting write that is easiest to follow, and the number of harmful ones.
fn clearest_loss<'w, 'a>(
    timeline: &Timeline<'a>,
    writes: &'w [OverwritingWrite<'a>],
) -> Option<(&'w OverwritingWrite<'a>, usize)> {
    let only_adds = timeline.only_adds();
    let is_harmful = |it: &&OverwritingWrite<'_>| it.amount > 0 || it.amount < 0 && !only_adds;
    let harmful: BTreeMap<usize, _> = writes
        .iter()
        .filter(is_harmful)
        .map(|it| (it.write.served_at, it))
        .collect();

    // At best, the victim did no harm itself, the write changed the value, and both writers had read the same one.
    let clearest = harmful.values().min_by_key(|it| {
        (
            harmful.contains_key(&it.overwritten.served_at),
            !it.write.observation.changed,
            number(it.overwritten.observation.held.as_ref()) != Some(it.base),
        )
    })?;
    Some((clearest, harmful.len()))
}

/// Explains a read that lacks exactly the counts under keys which its node has not asked for since it started.
pub(super) fn explain_unread_keys(
    timeline: &Timeline<'_>,
    acceptable: &AcceptableSums,
    read: usize,
) -> Option<Cause> {
    let op = &timeline.run.history[read];
    let op_messages = timeline.operations[read];
    let node = op.node;
    let value = op.counter()?;
    let (reply, replied) = op_messages.reply?;
    let incarnation = timeline.incarnation(node, replied);
    let earlier = || {
        timeline
            .rpcs
            .iter()
            .take_while(|rpc| rpc.served_at < replied)
    };
    let key = |rpc: &ServedRpc<'_>| Some((rpc.service, key_of(rpc)?.clone()));

    let mut unread: BTreeMap<_, _> = earlier()
        .filter(|it| it.observation.changed)
        .filter_map(|change| Some((key(change)?, change)))
        .collect();
    for own in earlier()
        .filter(|it| it.node == node && timeline.incarnation(node, it.served_at) == incarnation)
    {
        if let Some(key) = key(own) {
            unread.remove(&key);
        }
    }
    unread.retain(|_, change| number(change.written_value()).is_some_and(|count| count != 0));
    let missing = unread
        .values()
        .filter_map(|change| number(change.written_value()))
        .try_fold(0, i128::checked_add)?;
    let ((service, first), change) = unread.first_key_value()?;
    if !acceptable.contains(value.checked_add(missing)?) {
        return None;
    }

    let (kind, lesson, since) = match incarnation {
        0 => (CauseKind::NeverSent, "key-per-node", ""),
        _ => (CauseKind::Forgotten, "amnesia", " since its restart"),
    };
    let sentence = format!(
        "Key not read: n{node} answered {value}, but has not read key {first}{since}, which holds {} in {service}{}",
        change.written_value()?,
        first_of_suffix(unread.len())
    );
    Some(Cause {
        // A node that hears from its peers need not read their keys.
        support: Support::Sum.provided(!timeline.hears_from_peer(node, 0, replied)),
        operation: Some(read),
        message: Some(reply),
        evidence: change
            .messages()
            .chain([op_messages.request, reply])
            .collect(),
        ..Cause::possible(kind, lesson, sentence)
    })
}

/// Builds the unverified cause of `read` for one of `count` overwriting writes.
fn lost_update_cause(lost: &OverwritingWrite<'_>, read: usize, count: usize) -> Option<Cause> {
    let OverwritingWrite {
        write,
        overwritten,
        base_rpc,
        base,
        ..
    } = lost;
    // A write that changed nothing has no `written_value`, so use the value that the key held.
    let to = write.written_value().or(write.observation.held.as_ref())?;
    let key = key_of(write)?;
    let from = overwritten.written_value()?;
    let writer = write.node;
    let loser = overwritten.node;
    let is_own = writer == loser;

    let (kind, lesson, reason) = if base_rpc.is_none() {
        let reason = format!(
            "n{writer} was restarted and, without reading key {key} again, overwrote its value {from} with {to}"
        );
        (CauseKind::Forgotten, "amnesia", reason)
    } else {
        let who = if is_own {
            format!("another request at n{loser}")
        } else {
            format!("n{loser}")
        };
        let is_stale = base_rpc.is_some_and(|base_rpc| base_rpc.served_at > overwritten.served_at);
        let race = if is_stale {
            format!("{who} set key {key} to {from}, but n{writer} still got the old value {base}")
        } else {
            let is_absent =
                base_rpc.is_some_and(|it| it.is_read() && it.observation.held.is_none());
            let seen = if is_absent {
                "no value".into()
            } else {
                base.to_string()
            };
            format!("n{writer} saw {seen} in key {key}. Then {who} set the key to {from}")
        };
        let reason = format!(
            "Lost update: {race}. That change is lost, because n{writer} still counted from {base}, and overwrote the {from} with {to}"
        );
        (CauseKind::LostUpdate, "lost-update", reason)
    };

    let base_messages = base_rpc.iter().flat_map(ServedRpc::messages);
    Some(Cause {
        kind,
        sentence: reason + &first_of_suffix(count),
        support: Support::Seen,
        lesson,
        operation: Some(read),
        message: Some(write.request_id),
        evidence: base_messages
            .chain(overwritten.messages())
            .chain(write.messages())
            .collect(),
        requests: Vec::new(),
        delivered_at: None,
    })
}

/// Builds the unverified cause of `read` for one of `count` adds that changed the store twice.
fn done_twice_cause(
    timeline: &Timeline<'_>,
    repeated: &RepeatedAdd<'_>,
    read: usize,
    count: usize,
) -> Option<Cause> {
    let RepeatedAdd {
        operation,
        first,
        second,
        ..
    } = repeated;
    let op = &timeline.run.history[*operation];
    let steps = |rpc: &ServedRpc<'_>| {
        let held = rpc
            .observation
            .held
            .as_ref()
            .map_or_else(|| "nothing".into(), ToString::to_string);
        Some(format!("{held} -> {}", rpc.written_value()?))
    };

    let service = first.service;
    let node = op.node;
    let reason = match first
        .answer
        .and_then(|answer| timeline.transmissions.get(&answer))
    {
        Some(answer) if answer.received.is_empty() => {
            format!("the answer of {service} to the first change was lost, and n{node} retried")
        }
        Some(answer) if answer.received.first() > Some(&timeline.request_sent_at(second)) => {
            format!("the answer of {service} to the first change arrived after n{node} had retried")
        }
        _ => format!("n{node} changed {service} again after the first change had succeeded"),
    };

    let op_messages = timeline.operations[*operation];
    let evidence = [op_messages.request]
        .into_iter()
        .chain(first.messages())
        .chain(second.messages());
    Some(Cause {
        kind: CauseKind::DoneTwice,
        sentence: format!(
            "n{node} carried out `{}` twice ({}, {}): {reason}{}",
            op.action,
            steps(first)?,
            steps(second)?,
            first_of_suffix(count)
        ),
        support: Support::Seen,
        lesson: "retries",
        operation: Some(read),
        message: first.answer,
        evidence: evidence.collect(),
        requests: Vec::new(),
        delivered_at: None,
    })
}
