//! Finds the step at which a wrong execution goes wrong.
//!
//! The *decisive* step is the first after which the result cannot be right: from the state before it, the execution still
//! ends well if the messages in flight arrive, or else if they are lost. From the state after it, it ends badly either
//! way. Reruns from those states find it.
//!
//! A learner can change only the program. So if a fault is decisive, but a step of a node does the damage, that step
//! gets the mark.
//!
//! A mark is a claim. A decisive step may be correct, as the swap of a rival is. It then gets no mark, and the execution
//! has none unless another step is shown to be wrong.

use std::collections::BTreeMap;
use std::mem::discriminant;

use quipu_node::{KvRequest, Reply, Time, Value};
use quipu_sim::{Endpoint, Observation, TraceEvent, TraceKind, key_of};

use super::account::Account;
use super::stall::is_refused;
use super::{Failure, final_sum, is_stale};
use crate::check::AcceptableSums;
use crate::history::Action;
use crate::model_check::cluster::{Call, Cluster, CrashKind};
use crate::model_check::ending::{Violation, Waits, has_wrong_commit};
use crate::model_check::nodes::{Halt, Nodes};

/// The step that goes wrong.
#[derive(Clone, Copy)]
pub(super) struct Mark {
    pub(super) at: Time,
    /// The id of its message. A kill has none.
    pub(super) message: Option<u64>,
    pub(super) mistake: Option<Mistake>,
}

/// A mistake that a marked step proves.
#[derive(Clone, Copy)]
pub(super) enum Mistake {
    /// A write replaces a value, and thereby changes the sum that nodes read.
    Overwrite,
    /// The call with this index relies on an old state of the store.
    StaleRead(usize),
    /// A node's last answer about a key before a read is stale, and the node does not ask again.
    StalePoll,
    /// The read with this index is wrong, although the store has the right sum.
    Misread(usize),
    /// A read of this node overtakes the node's own write.
    UnawaitedFence(u16),
    /// The call with this index fails as soon as the store reports a missing key.
    MissingKey(usize),
    /// A change stores adds with this amount for the second time.
    DoubledAdd(i128),
    /// A swap is repeated without end, although the store refuses it each time.
    EndlessRetry,
    /// The add with this index is acknowledged, although the store has refused its last swap.
    RefusedAdd(usize),
    /// The add with this index is acknowledged, although no store has it.
    EarlyReply(usize),
    /// A change of the sum has an amount that no adds explain.
    WrongAmount,
    /// The result is right without the kill, and wrong with it.
    Forgotten,
    /// A killed node has taken a lock, for which the call with this index waits.
    AbandonedLock(usize),
    /// A node does not react to an error of a store.
    UnhandledError,
    /// This node reports a panic or an exception, and sends nothing.
    Panic(u16),
    /// This node exits.
    Exit(u16),
    /// A reply does not have the form that its request demands.
    MalformedReply,
    /// The result can be right before this step, and cannot after it. Nothing more is known.
    Decisive,
    /// An old message changes a value.
    OldMessage { is_duplicate: bool },
}

impl Mark {
    pub(super) const fn proving(mut self, mistake: Mistake) -> Self {
        self.mistake = Some(mistake);
        self
    }
}

impl Failure {
    /// The step that goes wrong. `None` if no step can be singled out.
    pub(super) fn mark(&self, nodes: &mut Nodes<'_>) -> Result<Option<Mark>, Halt> {
        Ok(match &self.violation {
            Violation::Crash(crash) => match crash.kind {
                CrashKind::Exit(node) => Some(self.step(crash.at).proving(Mistake::Exit(node))),
                CrashKind::MalformedReply => self
                    .reply_at(crash.at)
                    .map(|mark| mark.proving(Mistake::MalformedReply)),
                CrashKind::Protocol => Some(self.step(crash.at)),
            },
            Violation::Unanswered(call) => self.mark_stall(&self.cluster.calls[*call]),
            Violation::Unserved(call) => self.mark_unserved(*call),
            Violation::MissedAdd { read, .. } => self.mark_missed_add(*read),
            Violation::Changed(old) => Some(self.step(old.arrived).proving(Mistake::OldMessage {
                is_duplicate: old.is_duplicate,
            })),
            Violation::Wrong => match self.wrong_listing() {
                Some(call) => self.reply(call),
                None => self.mark_wrong_result(nodes)?,
            },
        })
    }

    /// The call that lists committed offsets, if they are wrong. An execution has at most one.
    fn wrong_listing(&self) -> Option<&Call> {
        let mut calls = self.cluster.calls.iter();
        let listing = calls.find(|call| matches!(call.action, Action::Assign { .. }))?;
        has_wrong_commit(&self.checked()).then_some(listing)
    }

    fn mark_unserved(&self, index: usize) -> Option<Mark> {
        let call = &self.cluster.calls[index];
        let last_answer = call
            .reply
            .as_ref()
            .and_then(|(at, _)| self.observation_at(*at));
        if let Some((event, seen)) = last_answer
            && seen.held.is_none()
            && is_refused(seen)
        {
            return Some(self.step(event.at).proving(Mistake::MissingKey(index)));
        }

        // The search has tried the same operations without the kill.
        let kill = self.kill().map(|(at, _)| self.step(at));
        self.abandoned_lock(index)
            .or_else(|| self.reply(call))
            .or_else(|| self.mark_stall(call))
            .or(kill)
    }

    /// Marks the step that keeps an acknowledged add from the read with this index.
    fn mark_missed_add(&self, index: usize) -> Option<Mark> {
        let read = &self.cluster.calls[index];
        if let Some(stale) = self.stale_answer(index) {
            return Some(stale);
        }
        let Some((last_answer, _)) = self.observations_during(index).last() else {
            return self.reply(read);
        };

        let (replied, Reply::Counter(sum)) = read.reply.as_ref()? else {
            return None;
        };
        let account = self.account(*replied, |total| total == *sum);
        let of_account = account.and_then(|account| {
            self.only_wrong_change(&account)
                .or_else(|| self.only_unstored_add(&account, read.invoked))
        });
        of_account
            .or_else(|| self.misread(index))
            .or_else(|| self.early_acknowledgement(read, last_answer.at))
    }

    /// The first acknowledgement before a read of an add whose node has changed no store until this time.
    fn early_acknowledgement(&self, read: &Call, until: Time) -> Option<Mark> {
        let has_stored = |add: &Call| {
            self.observations().any(|(event, seen)| {
                seen.changed
                    && event.to == Endpoint::Node(add.node)
                    && (add.invoked..=until).contains(&event.at)
            })
        };
        let is_early = |add: &Call| {
            add.result() == Some(&Reply::AddOk) && add.precedes(read) && !has_stored(add)
        };
        self.unstored_add(self.cluster.calls.iter().position(is_early)?, true)
    }

    /// The index of a read from a store, before the final ones, that lacks an acknowledged add.
    fn incomplete_early_read(&self) -> Option<usize> {
        let is_incomplete = |(index, call): &(usize, &Call)| {
            let acknowledged: i128 = self.cluster.acknowledged(call.invoked).sum();
            matches!(call.result(), Some(Reply::Counter(sum)) if *sum < acknowledged)
                && self.observations_during(*index).next().is_some()
        };
        let has_ended_early = !self.cluster.calls.iter().any(|call| call.is_final);
        let mut calls = self.cluster.calls.iter().enumerate();
        let (index, _) = calls.rfind(is_incomplete).filter(|_| has_ended_early)?;
        Some(index)
    }

    fn mark_wrong_result(&self, nodes: &mut Nodes<'_>) -> Result<Option<Mark>, Halt> {
        let account = self
            .wrong_sum()
            .and_then(|(_, sum, _)| self.account(self.cluster.stamp(), |total| total == sum));
        let of_account = account.as_ref().and_then(|account| {
            self.doubled_add(account)
                .or_else(|| self.only_overwrite(account))
        });
        let evident = of_account
            .or_else(|| self.overtaken_read())
            .or_else(|| self.stale_answer(self.wrong_final_read()?))
            .or_else(|| self.stale_poll(self.wrong_final_read()?))
            .or_else(|| self.misread(self.wrong_final_read()?));
        if evident.is_some() {
            return Ok(evident);
        }

        let has_values = self.recording.probes.is_some();
        let may_lack_message = if has_values {
            self.ends_diverged()
        } else {
            self.observations().next().is_none()
        };
        if may_lack_message && let Some(mark) = self.harmful_delivery(nodes)? {
            // The values of replicas explain more.
            return Ok(Some(if has_values {
                mark
            } else {
                mark.proving(Mistake::Decisive)
            }));
        }

        // The values of replicas show the wrong merge itself, which may come long after the result is decided.
        if has_values {
            return Ok(None);
        }
        let decisive = match self.mark_decisive_step(nodes, account.as_ref()) {
            Err(Halt::Limit(_)) => None,
            decisive => decisive?,
        };
        let of_read = || self.mark_missed_add(self.incomplete_early_read()?);
        Ok(decisive.or_else(of_read).or_else(|| {
            let account = account.as_ref()?;
            self.only_wrong_change(account)
                .or_else(|| self.only_unstored_add(account, self.cluster.stamp()))
        }))
    }

    /// The first change that stores an add again, if the final sum is off in that direction.
    fn doubled_add(&self, account: &Account) -> Option<Mark> {
        let first = account.unexplained.first()?;
        let amount = first.repeated?;
        let (_, sum, acceptable) = self.wrong_sum()?;

        let mut bounds = acceptable
            .intervals()
            .iter()
            .flat_map(|(low, high)| [low, high]);
        let is_excess = acceptable.contains(sum.saturating_sub(amount))
            || bounds.all(|bound| sum.cmp(bound) == amount.cmp(&0));
        is_excess.then(|| self.step(first.at).proving(Mistake::DoubledAdd(amount)))
    }

    /// The write that loses an add, if all other changes of the sum are right. It needs no reruns.
    fn only_overwrite(&self, account: &Account) -> Option<Mark> {
        let mark = self.only_wrong_change(account)?;
        let is_overwrite = matches!(mark.mistake, Some(Mistake::Overwrite));
        (is_overwrite && !account.stored.is_empty()).then_some(mark)
    }

    /// The change of the sum that no add explains, if there is exactly one.
    fn only_wrong_change(&self, account: &Account) -> Option<Mark> {
        let [change] = &account.unexplained[..] else {
            return None;
        };
        let mistake = match self.replacement_at(change.at) {
            Some(_) => Mistake::Overwrite,
            None => Mistake::WrongAmount,
        };
        Some(self.step(change.at).proving(mistake))
    }

    /// The acknowledgement before a time of an add that was not stored, if nothing else is wrong with the account.
    fn only_unstored_add(&self, account: &Account, before: Time) -> Option<Mark> {
        let calls = self.cluster.calls.iter().enumerate();
        let mut unstored = calls.filter(|(index, call)| {
            matches!(call.reply, Some((at, Reply::AddOk)) if at < before)
                && !account.stored.contains(index)
        });
        // An account without a stored add may be that of another key.
        let is_sound = account.unexplained.is_empty() && !account.stored.is_empty();
        let (first, _) = unstored.next().filter(|_| is_sound)?;
        self.unstored_add(first, true)
            .filter(|_| unstored.next().is_none())
    }

    /// Marks the acknowledgement of the add with this index, which the sum lacks. With `is_unstored`, the caller has
    /// shown that the store does not have it.
    fn unstored_add(&self, add: usize, is_unstored: bool) -> Option<Mark> {
        let call = &self.cluster.calls[add];
        let reply = self.reply(call)?;
        let is_unstored = is_unstored || !self.may_have_stored(call, reply.at);
        let mistake = match self.last_refusal(add) {
            Some(_) => Some(Mistake::RefusedAdd(add)),
            None => is_unstored.then_some(Mistake::EarlyReply(add)),
        };
        Some(Mark { mistake, ..reply })
    }

    /// The last swap during a call, if the store has refused it. A node may serve several calls at once. So it must
    /// have replied to this one in the same step, or have changed nothing meanwhile.
    pub(super) fn last_refusal(&self, call: usize) -> Option<(&TraceEvent, &Observation)> {
        let (event, seen) = self
            .observations_during(call)
            .filter(|(_, seen)| matches!(seen.request, KvRequest::CompareAndSwap { .. }))
            .last()?;

        let is_own = matches!(self.cluster.calls[call].reply, Some((at, _)) if at == event.at)
            || !self.observations_during(call).any(|(_, seen)| seen.changed);
        (is_own && is_refused(seen)).then_some((event, seen))
    }

    /// True if the store has the sum of all adds that were acknowledged before a call, and no wrong change.
    fn has_right_sum_before(&self, call: &Call) -> bool {
        let acknowledged: i128 = self.cluster.acknowledged(call.invoked).sum();
        self.account(call.invoked, |total| total == acknowledged)
            .is_some_and(|it| it.unexplained.is_empty() && !it.stored.is_empty())
    }

    /// The wrong reply to the read with this index, if the store had the right sum before it began.
    fn misread(&self, index: usize) -> Option<Mark> {
        let read = &self.cluster.calls[index];
        let is_shown = self.has_right_sum_before(read) && self.cluster.faults.is_empty();
        let reply = self.reply(read).filter(|_| is_shown)?;
        Some(reply.proving(Mistake::Misread(index)))
    }

    /// The last stale answer that the node of a read got before it, unless a current one for that key has followed.
    fn stale_poll(&self, index: usize) -> Option<Mark> {
        let read = &self.cluster.calls[index];
        let (replied, _) = read.reply.as_ref()?;
        let answers = self
            .observations()
            .filter(|(event, _)| event.to == Endpoint::Node(read.node) && event.at <= *replied);
        let last: BTreeMap<_, _> = answers.map(|it| (key_of(&it.1.request), it)).collect();

        let stale = last.into_values().filter(|(_, seen)| is_stale(seen));
        let at = stale.map(|(event, _)| event.at).max()?;
        self.has_right_sum_before(read)
            .then(|| self.step(at).proving(Mistake::StalePoll))
    }

    /// Marks the decisive step, or a write that leads to it. The `account` is that of the wrong sum.
    fn mark_decisive_step(
        &self,
        nodes: &mut Nodes<'_>,
        account: Option<&Account>,
    ) -> Result<Option<Mark>, Halt> {
        let checkpoints = &self.recording.checkpoints;
        let mut waits = Waits::default();
        let is_doomed = |state: &Cluster| {
            Ok(self.fails_from(nodes, &mut waits, state)?
                && self.fails_from(nodes, &mut waits, &cut_off(state))?)
        };
        let Some(index) = bisect(checkpoints, is_doomed)? else {
            return Ok(None);
        };
        let decisive = checkpoints[index].stamp();

        if self.cluster.faults.iter().any(|(at, _)| *at == decisive) {
            let write = self.write_after_kill(nodes, &checkpoints[index..])?;
            let of_node = write.or_else(|| self.acknowledgement_before_kill());
            return Ok(of_node.or_else(|| Some(self.step(decisive).proving(Mistake::Forgotten))));
        }

        // An add that is overwritten before its acknowledgement is lost only by the latter. The overwrite explains more.
        let mut replies = self.cluster.calls.iter().flat_map(|call| &call.reply);
        let is_reply = replies.any(|(at, _)| *at == decisive);
        let first = if is_reply { 0 } else { index.saturating_sub(1) };
        if let Some(overwrite) = self.last_overwrite(nodes, &checkpoints[first..=index])? {
            return Ok(Some(overwrite));
        }

        // If a single update goes wrong by itself, its reader is as suspect as its writer.
        let updates = self
            .cluster
            .calls
            .iter()
            .filter(|call| call.action != Action::Read);
        if updates.count() <= 1 && self.recording.faults.is_empty() && (is_reply || index == 0) {
            return Ok(None);
        }
        if let Some(add) = self.lost_add_acknowledged_at(decisive) {
            let is_stored = account.is_some_and(|it| it.stored.contains(&add));
            return Ok(self
                .unstored_add(add, account.is_some())
                .filter(|_| !is_stored));
        }
        if index == 0
            || self.is_sound_change(nodes, &checkpoints[index - 1], &checkpoints[index])?
        {
            return Ok(None);
        }
        let mistake = match self.replacement_at(decisive) {
            Some(_) => Mistake::Overwrite,
            None => Mistake::Decisive,
        };
        Ok(Some(self.step(decisive).proving(mistake)))
    }

    /// True if the step before the state `after` changes a counter's store, but the sum only by adds of clients.
    fn is_sound_change(
        &self,
        nodes: &mut Nodes<'_>,
        before: &Cluster,
        after: &Cluster,
    ) -> Result<bool, Halt> {
        let seen = self.observation_at(after.stamp());
        if !after.spec().is_counter() || !seen.is_some_and(|(_, seen)| seen.changed) {
            return Ok(false);
        }

        let sums = sum_from(nodes, before)?.zip(sum_from(nodes, after)?);
        let open = after
            .calls
            .iter()
            .filter_map(|call| match (&call.action, &call.reply) {
                (_, Some((replied, _))) if *replied <= before.stamp() => None,
                (Action::Add(delta), _) => Some(*delta),
                _ => None,
            });
        let open: Vec<_> = open.collect();
        Ok(sums.is_none_or(|(old, new)| AcceptableSums::new(old, &open).contains(new)))
    }

    /// The index of the add that is acknowledged in the step at this time, and that the final sum lacks.
    fn lost_add_acknowledged_at(&self, time: Time) -> Option<usize> {
        let is_lost = |call: &Call| match (&call.action, &call.reply) {
            (Action::Add(delta), Some((at, Reply::AddOk))) => {
                *at == time && self.lacks((*delta).into())
            }
            _ => false,
        };
        self.cluster.calls.iter().rposition(is_lost)
    }

    /// The last write that changes the sum, unless its node merely adds what its clients have asked for. A swap does not
    /// count, because it replaces only a value that its node has named.
    fn last_overwrite(
        &self,
        nodes: &mut Nodes<'_>,
        checkpoints: &[Cluster],
    ) -> Result<Option<Mark>, Halt> {
        for [before, after] in checkpoints.array_windows().rev() {
            let at = after.stamp();
            let Some((event, _)) = self.replacement_at(at) else {
                continue;
            };
            let sums = sum_from(nodes, before)?.zip(sum_from(nodes, after)?);
            let Some((old, new)) = sums.filter(|(old, new)| old != new) else {
                continue;
            };

            let pending = after
                .calls
                .iter()
                .filter_map(|call| match (&call.action, &call.reply) {
                    (_, Some((replied, _))) if *replied < at => None,
                    (Action::Add(delta), _) if event.to == Endpoint::Node(call.node) => {
                        Some(*delta)
                    }
                    _ => None,
                });
            let pending: Vec<_> = pending.collect();
            let is_add = AcceptableSums::new(old, &pending).contains(new);
            return Ok((!is_add).then(|| self.step(at).proving(Mistake::Overwrite)));
        }
        Ok(None)
    }

    /// The first write after a kill that replaces a part of the sum which its node has not seen since. The checkpoints
    /// begin with the kill.
    fn write_after_kill(
        &self,
        nodes: &mut Nodes<'_>,
        checkpoints: &[Cluster],
    ) -> Result<Option<Mark>, Halt> {
        for [before, after] in checkpoints.array_windows() {
            let since_kill = checkpoints[0].stamp()..after.stamp();
            let Some((write, replaced)) = self.replacement_at(after.stamp()) else {
                continue;
            };
            let knows_key = self.observations().any(|(event, seen)| {
                since_kill.contains(&event.at)
                    && event.to == write.to
                    && key_of(&seen.request) == key_of(&replaced.request)
                    && !is_stale(seen)
            });
            if knows_key {
                continue;
            }

            // Undoing the write shows nothing if the node repeats it, but then the replaced number may.
            let mut undone = after.clone();
            undone.stores.clone_from(&before.stores);
            let number = replaced.held.as_ref().and_then(Value::as_int);
            if number.is_some_and(|number| self.lacks(number))
                || sum_from(nodes, &undone)? != sum_from(nodes, after)?
            {
                return Ok(Some(self.step(write.at).proving(Mistake::Overwrite)));
            }
        }
        Ok(None)
    }

    /// The write at this time, if it replaces a value that matters.
    fn replacement_at(&self, at: Time) -> Option<(&TraceEvent, &Observation)> {
        let (event, seen) = self.observation_at(at)?;
        let KvRequest::Write { key, .. } = &seen.request else {
            return None;
        };
        (seen.changed && seen.held.is_some() && self.is_read(key)).then_some((event, seen))
    }

    /// The message between nodes before which they recover from any loss, and after which they do not. An example is an
    /// old acknowledgement that ends the retransmission of a newer update.
    fn harmful_delivery(&self, nodes: &mut Nodes<'_>) -> Result<Option<Mark>, Halt> {
        let deliveries = &self.recording.deliveries;
        let mut waits = Waits::default();
        let first = bisect(deliveries, |(before, transit)| {
            let mut after = before.clone();
            after.deliver_copy(nodes, transit, TraceKind::Received)?;
            self.fails_from(nodes, &mut waits, &cut_off(&after))
        })?;
        let Some((before, _)) = first.map(|index| &deliveries[index]) else {
            return Ok(None);
        };

        let was_sound = !self.fails_from(nodes, &mut waits, &cut_off(before))?;
        Ok(was_sound.then(|| self.step(before.stamp())))
    }

    /// True if the execution fails in the same way when it ends from this state.
    fn fails_from(
        &self,
        nodes: &mut Nodes<'_>,
        waits: &mut Waits,
        state: &Cluster,
    ) -> Result<bool, Halt> {
        let violation = waits.judge(nodes, state, false)?;
        Ok(violation.as_ref().map(discriminant) == Some(discriminant(&self.violation)))
    }

    /// The overtaking read, if it is the only reason why final reads are wrong: another node's final read is right.
    fn overtaken_read(&self) -> Option<Mark> {
        let acceptable = self.acceptable_sums()?;
        let is_right =
            |node: u16| final_sum(&self.cluster, node).is_some_and(|sum| acceptable.contains(sum));
        let mut overtaken = self.recording.overtaken.iter().copied();
        let (node, at) = overtaken.find(|(node, _)| !is_right(*node))?;

        let mark = self.step(at).proving(Mistake::UnawaitedFence(node));
        self.cluster.nodes().any(is_right).then_some(mark)
    }

    /// The index of the first wrong final read of a counter.
    fn wrong_final_read(&self) -> Option<usize> {
        let (node, ..) = self.wrong_sum()?;
        let mut calls = self.cluster.calls.iter();
        calls.position(|call| call.is_final && call.node == node)
    }

    /// The last stale answer during a call, unless its node got a current one for the same key afterwards.
    fn stale_answer(&self, call: usize) -> Option<Mark> {
        let during: Vec<_> = self.observations_during(call).collect();
        let index = during.iter().rposition(|(_, seen)| is_stale(seen))?;
        let (event, stale) = during[index];

        let mut later = during[index + 1..].iter();
        let is_corrected = later.any(|(_, seen)| key_of(&seen.request) == key_of(&stale.request));
        (!is_corrected).then(|| self.step(event.at).proving(Mistake::StaleRead(call)))
    }

    /// Marks the event with which the step at this time begins.
    pub(super) fn step(&self, at: Time) -> Mark {
        let first = self.recording.trace.iter().find(|event| event.at == at);
        Mark {
            at,
            message: first.map(|event| event.id).filter(|id| *id != 0),
            mistake: None,
        }
    }

    /// Marks the reply that a client got at this time, and not the message that caused it.
    fn reply_at(&self, at: Time) -> Option<Mark> {
        let mut events = self.recording.trace.iter();
        let reply = events.rfind(|event| event.at == at && event.to.is_client())?;
        Some(Mark {
            at,
            message: Some(reply.id),
            mistake: None,
        })
    }

    /// Marks the reply to a call.
    pub(super) fn reply(&self, call: &Call) -> Option<Mark> {
        let mut events = self.recording.trace.iter();
        let request = events.find(|event| event.at == call.invoked && event.from.is_client())?;
        let reply = events.find(|event| event.to == request.from)?;
        Some(Mark {
            at: reply.at,
            message: Some(reply.id),
            mistake: None,
        })
    }
}

/// The index of the first bad item, provided that all later ones are bad too. It tries early items first, because
/// a rerun from a late state has to repeat the whole quiet time.
fn bisect<T>(
    items: &[T],
    mut is_bad: impl FnMut(&T) -> Result<bool, Halt>,
) -> Result<Option<usize>, Halt> {
    let (mut low, mut high) = (0, items.len());
    while low < high {
        let middle = low.midpoint(high).min(2 * low);
        if is_bad(&items[middle])? {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    Ok((low < items.len()).then_some(low))
}

/// The sum that n0 reads in the end, if the messages in flight in this state are lost.
fn sum_from(nodes: &mut Nodes<'_>, state: &Cluster) -> Result<Option<i128>, Halt> {
    let mut cluster = cut_off(state);
    cluster.complete_calls(nodes, false)?;
    cluster.read_after(nodes, cluster.spec().convergence_timeout)?;
    Ok(final_sum(&cluster, 0))
}

/// A state whose messages in flight are lost.
fn cut_off(state: &Cluster) -> Cluster {
    let mut cluster = state.clone();
    while !cluster.in_flight.is_empty() {
        cluster.lose(0);
    }
    cluster
}
