//! Causes of wrong final reads of a counter that is kept in a service.

use std::collections::BTreeMap;

use super::reading::number;
use super::stale::{ReadBasis, key_of};
use super::store_changes::{Changes, Lost, RepeatedAdd};
use super::timeline::{Exchange, Timeline};
use super::{Cause, CauseKind, first_of, swaps};
use crate::check::AcceptableSums;

/// Explains the first wrong final read that is based on answers of a service.
///
/// The explanation is verified: the newest state, plus what was overwritten, minus what was done twice, must be an
/// acceptable sum.
pub(super) fn find(
    timeline: &Timeline<'_>,
    acceptable: &AcceptableSums,
    wrong: &[usize],
) -> Vec<Cause> {
    let basis = wrong
        .iter()
        .find_map(|read| Some((*read, ReadBasis::of(timeline, *read)?)));
    let Some((read, basis)) = basis else {
        return Vec::new();
    };
    if acceptable.contains(basis.newest) {
        return basis.stale(timeline, read, true).into_iter().collect();
    }

    let changes = Changes::of(timeline, &basis.keys());
    let lost: i128 = changes.lost.iter().map(|lost| lost.amount).sum();
    let again: i128 = changes.again.iter().map(|again| again.amount).sum();
    let sure = acceptable.contains(basis.newest + lost - again);

    // Prefer an example whose write changed the stored value. One that rewrote the same value is harder to follow.
    let has_clear = changes
        .lost
        .iter()
        .any(|lost| lost.amount != 0 && lost.write.seen.changed);
    let is_example = |lost: &&Lost<'_>| lost.amount != 0 && (lost.write.seen.changed || !has_clear);
    let mut examples = changes.lost.iter().filter(is_example);
    let losses = examples.clone().count();
    // The simplest example: both writers had read the same value.
    let is_plain = |lost: &&Lost<'_>| number(lost.victim.seen.held.as_ref()) == Some(lost.base);
    let example = examples.clone().find(is_plain).or_else(|| examples.next());
    let lost_update = example.and_then(|example| lost_update(example, read, losses));

    let clear = changes.again.iter().find(|again| again.clear);
    let twice = clear.and_then(|example| done_twice(timeline, example, read, changes.again.len()));
    let mut causes: Vec<Cause> = lost_update.into_iter().chain(twice).collect();
    if again.abs() > lost.abs() {
        causes.reverse();
    }
    for cause in &mut causes {
        cause.sure = sure;
    }

    if !sure {
        // If some adds have no successful swap, the swaps of other adds can look like repeats. So try the sum both with
        // and without the corrections.
        let sums = [basis.newest, basis.newest + lost - again];
        let fits = |amount: i128| {
            sums.iter()
                .any(|sum| acceptable.contains(sum.saturating_add(amount)))
        };
        match swaps::of_counter(timeline, fits) {
            Some(ignored) if ignored.sure && lost == 0 => causes = vec![ignored],
            ignored => _ = causes.splice(0..0, ignored),
        }
    }
    causes.extend(basis.stale(timeline, read, false));
    causes
}

/// Explains a read that lacks exactly the counts under keys which its node has not asked for since it started.
pub(super) fn of_unread_keys(
    timeline: &Timeline<'_>,
    acceptable: &AcceptableSums,
    read: usize,
) -> Option<Cause> {
    let op = &timeline.run.history[read];
    let asked = timeline.operations[read];
    let node = op.node;
    let value = op.counter()?;
    let (reply, replied) = asked.reply?;
    let incarnation = timeline.incarnation(node, replied);
    let earlier = || {
        timeline
            .exchanges
            .iter()
            .take_while(|exchange| exchange.served < replied)
    };
    let key = |exchange: &Exchange<'_>| Some((exchange.service, key_of(exchange)?.clone()));

    let mut unread: BTreeMap<_, _> = earlier()
        .filter(|it| it.seen.changed)
        .filter_map(|change| Some((key(change)?, change)))
        .collect();
    for own in earlier()
        .filter(|it| it.node == node && timeline.incarnation(node, it.served) == incarnation)
    {
        if let Some(key) = key(own) {
            unread.remove(&key);
        }
    }
    unread.retain(|_, change| number(change.put()).is_some_and(|count| count != 0));
    let missing = unread
        .values()
        .filter_map(|change| number(change.put()))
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
        change.put()?,
        first_of(unread.len())
    );
    Some(Cause {
        sure: true,
        operation: Some(read),
        message: Some(reply),
        evidence: change.messages().chain([asked.request, reply]).collect(),
        ..Cause::possible(kind, lesson, sentence)
    })
}

fn lost_update(lost: &Lost<'_>, read: usize, count: usize) -> Option<Cause> {
    let Lost {
        write,
        victim,
        seen,
        base,
        ..
    } = lost;
    // A write that changed nothing has no `put` value, so use the value that the key held.
    let to = write.put().or(write.seen.held.as_ref())?;
    let key = key_of(write)?;
    let from = victim.put()?;
    let writer = write.node;
    let loser = victim.node;
    let is_own = writer == loser;

    let (kind, lesson, reason) = if seen.is_none() {
        let reason = format!(
            "n{writer} was restarted and, without reading key {key} again, overwrote its value {from} with {to}"
        );
        (CauseKind::Forgotten, "amnesia", reason)
    } else {
        let who = if is_own {
            "another of its requests".to_owned()
        } else {
            format!("n{writer}")
        };
        let is_stale = seen.is_some_and(|seen| seen.served > victim.served);
        let read = if is_stale {
            format!("got the stale value {base}")
        } else {
            format!("had read {base} before it")
        };
        let reason = format!(
            "n{loser}'s change of key {key} to {from} is lost: {who} {read}, and overwrote it with {to}"
        );
        (CauseKind::LostUpdate, "lost-update", reason)
    };

    let known = seen.iter().flat_map(Exchange::messages);
    Some(Cause {
        kind,
        sentence: reason + &first_of(count),
        sure: false,
        lesson,
        operation: Some(read),
        message: Some(write.request_id),
        evidence: known
            .chain(victim.messages())
            .chain(write.messages())
            .collect(),
        requests: Vec::new(),
    })
}

fn done_twice(
    timeline: &Timeline<'_>,
    again: &RepeatedAdd<'_>,
    read: usize,
    count: usize,
) -> Option<Cause> {
    let RepeatedAdd {
        operation,
        first,
        second,
        ..
    } = again;
    let op = &timeline.run.history[*operation];
    let steps = |exchange: &Exchange<'_>| {
        let held = exchange
            .seen
            .held
            .as_ref()
            .map_or_else(|| "nothing".into(), ToString::to_string);
        Some(format!("{held} -> {}", exchange.put()?))
    };

    let service = first.service;
    let node = op.node;
    let reason = match first
        .answer
        .and_then(|answer| timeline.passages.get(&answer))
    {
        Some(answer) if answer.received.is_empty() => {
            format!("the answer of {service} to the first change was lost, and n{node} retried")
        }
        Some(answer) if answer.received.first() > Some(&timeline.request_sent_at(second)) => {
            format!("the answer of {service} to the first change arrived after n{node} had retried")
        }
        _ => format!("n{node} changed {service} again after the first change had succeeded"),
    };

    let asked = timeline.operations[*operation];
    let evidence = [asked.request]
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
            first_of(count)
        ),
        sure: false,
        lesson: "retries",
        operation: Some(read),
        message: first.answer,
        evidence: evidence.collect(),
        requests: Vec::new(),
    })
}
