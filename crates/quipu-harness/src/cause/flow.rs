//! Tracks which events can have influenced a node, by Lamport's happened-before order of a run's messages.
//!
//! If no path of messages leads from an add to a read, the read cannot contain the add, whatever the program does. A
//! crash erases a node's knowledge. A node that writes to a disk may keep more, so callers verify a cause against
//! the read: by its sum, or by its missing elements.

use std::collections::{BTreeMap, BTreeSet};

use quipu_sim::{Endpoint, LossCause};

use super::timeline::{Timeline, Transmission};
use super::{Cause, CauseKind, Support, Suspect};

/// A node with the number of its incarnation, or a service with 0.
type Participant = (Endpoint, usize);

/// The causal past of a node at some moment in the trace.
#[derive(Debug)]
pub(super) struct CausalPast {
    /// For each participant, the last moment in the trace that is in the causal past.
    until: BTreeMap<Participant, usize>,
}

impl CausalPast {
    /// Computes the causal past of `node` at `moment`, by following messages backwards. Messages from and
    /// to clients do not count.
    pub(super) fn back_from(timeline: &Timeline<'_>, node: u16, moment: usize) -> Self {
        let end = (Endpoint::Node(node), timeline.incarnation(node, moment));
        let mut until = BTreeMap::new();
        until.insert(end, moment);

        let mut arrivals: Vec<(usize, &Transmission)> = Vec::new();
        for transmission in timeline.transmissions.values() {
            let involves_client = transmission.from.is_client() || transmission.to.is_client();
            let received = transmission
                .received
                .iter()
                .filter(|at| !involves_client && **at < moment);
            arrivals.extend(received.map(|at| (*at, transmission)));
        }

        // Latest first, so that one pass finds all paths that end at the node.
        arrivals.sort_by_key(|(at, _)| std::cmp::Reverse(*at));
        let participant = |endpoint, at| match endpoint {
            Endpoint::Node(node) => (endpoint, timeline.incarnation(node, at)),
            Endpoint::Client(_) | Endpoint::Service(_) => (endpoint, 0),
        };
        for (at, transmission) in arrivals {
            if until
                .get(&participant(transmission.to, at))
                .is_some_and(|until| *until >= at)
            {
                let last_moment = until
                    .entry(participant(transmission.from, transmission.sent))
                    .or_default();
                *last_moment = (*last_moment).max(transmission.sent);
            }
        }

        Self { until }
    }

    /// True if the event at `node` at `moment` is in this causal past.
    pub(super) fn covers(&self, timeline: &Timeline<'_>, node: u16, moment: usize) -> bool {
        let participant = (Endpoint::Node(node), timeline.incarnation(node, moment));
        self.until
            .get(&participant)
            .is_some_and(|until| *until >= moment)
    }
}

/// An acknowledged operation other than a read.
#[derive(Clone, Copy, Debug)]
pub(super) struct AckedChange {
    /// Its index in the history.
    pub(super) operation: usize,
    pub(super) node: u16,
    /// The moment at which its request reached the node.
    pub(super) received: usize,
}

/// All acknowledged changes, in the order of the history.
fn acked_changes(timeline: &Timeline<'_>) -> impl Iterator<Item = AckedChange> {
    let changes = timeline
        .run
        .history
        .iter()
        .zip(&timeline.operations)
        .enumerate();
    let changes = changes.filter(|(_, (op, _))| op.is_ok() && op.action.name() != "read");
    changes.filter_map(|(operation, (op, op_messages))| {
        Some(AckedChange {
            operation,
            node: op.node,
            received: op_messages.received?,
        })
    })
}

/// The acknowledged changes outside the causal past of a read's reply, in the order of the history. Empty if the read
/// has no reply.
pub(super) fn unreached(timeline: &Timeline<'_>, read: usize) -> Vec<AckedChange> {
    let Some((_, replied)) = timeline.operations[read].reply else {
        return Vec::new();
    };
    let past = CausalPast::back_from(timeline, timeline.run.history[read].node, replied);
    acked_changes(timeline)
        .filter(|it| !past.covers(timeline, it.node, it.received))
        .collect()
}

/// The changes that nodes received within [`SPREAD_SECONDS`] before they were killed: one list per incarnation, newest
/// first. A message sent after a change need not have contained it, so a node may have lost more than [`unreached`]
/// reports.
pub(super) fn changes_before_crashes(timeline: &Timeline<'_>) -> Vec<Vec<AckedChange>> {
    let mut by_incarnation: BTreeMap<(u16, usize), Vec<AckedChange>> = BTreeMap::new();
    for change in acked_changes(timeline) {
        let crash = timeline.crash_after(change.node, change.received);
        if let Some(crash) =
            crash.filter(|crash| timeline.seconds(change.received, *crash) < SPREAD_SECONDS)
        {
            by_incarnation
                .entry((change.node, crash))
                .or_default()
                .push(change);
        }
    }

    let newest_first = |mut changes: Vec<AckedChange>| {
        changes.sort_by_key(|change| std::cmp::Reverse(change.received));
        changes
    };
    by_incarnation.into_values().map(newest_first).collect()
}

/// Maximum number of messages that a cause shows from the time after a lost change.
pub(super) const MAX_SENT: usize = 4;

/// Changes that are older than this when their node is killed have usually spread.
const SPREAD_SECONDS: f64 = 3.0;

/// Explains why the `missing` changes never reached a read. They are grouped by node and reason, and the cause
/// is about the largest group. Its support presumes that the read lacks exactly these changes.
/// `describe` names a group, for example `3 adds (sum 7)`.
pub(super) fn explain(
    timeline: &Timeline<'_>,
    read: usize,
    missing: &[AckedChange],
    describe: impl Fn(&[AckedChange]) -> String,
) -> Option<Cause> {
    let mut groups: BTreeMap<(CauseKind, u16), Vec<AckedChange>> = BTreeMap::new();
    let reader = timeline.run.history[read].node;
    let mut pasts: Option<BTreeMap<u16, CausalPast>> = None;
    let mut reached_only_others = |change: &AckedChange| {
        let pasts = pasts.get_or_insert_with(|| final_pasts(timeline));
        let covers = |past: &CausalPast| past.covers(timeline, change.node, change.received);
        pasts.get(&reader).is_some_and(|past| !covers(past)) && pasts.values().any(covers)
    };

    let losses = Losses::new(timeline, reader);
    for change in missing {
        let kind = loss_kind(timeline, change, &losses, || reached_only_others(change));
        groups.entry((kind, change.node)).or_default().push(*change);
    }

    let ((kind, source), group) = groups.into_iter().max_by_key(|(_, group)| group.len())?;
    let changes = describe(&group);
    let last = group.last()?;
    let lost_message = lost_after(timeline, last, reader);
    let seconds_left = timeline.seconds(last.received, timeline.operations[read].reply?.1);
    let is_counter = timeline.run.history[last.operation].delta().is_some();
    let spread_lesson = match (timeline.uses_service(source), is_counter) {
        (true, _) => "",
        (false, true) => "g-counter",
        (false, false) => "gossip",
    };

    let (lesson, sentence) = match kind {
        CauseKind::Forgotten => {
            let when = timeline.crash_after(source, last.received)?;
            let seconds = timeline.seconds(last.received, when);
            let mut sentence = format!(
                "n{source} was killed {seconds:.1} s after it had received {changes}, which n{reader}'s read lacks"
            );

            // The trace cannot tell whether a later message to another node contained the changes.
            if !group.iter().any(reached_only_others) {
                sentence.push_str("; no node that kept running had received them");
            }
            ("amnesia", sentence)
        }
        CauseKind::MessageLost => {
            let (_, cause) = lost_message?;
            let sentence = format!(
                "n{reader} never received {changes} from n{source}: a message sent afterwards was lost ({}), and no \
                 later one arrived within the {seconds_left:.1} s until the read",
                loss_reason(cause)
            );
            (spread_lesson, sentence)
        }
        _ => {
            let sentence = format!(
                "n{reader} did not receive {changes} from n{source} in time: {}",
                describe_delay(timeline, last, seconds_left)
            );
            (spread_lesson, sentence)
        }
    };

    let message = match lost_message {
        Some((id, _)) if kind == CauseKind::MessageLost => Some(id),
        _ => None,
    };
    let op_messages = timeline.operations[last.operation];
    let reply = op_messages.reply.map(|(id, _)| id);
    let read_messages = timeline.operations[read];
    let evidence = [
        Some(op_messages.request),
        reply,
        message,
        Some(read_messages.request),
    ];
    let evidence = evidence
        .into_iter()
        .chain([read_messages.reply.map(|(id, _)| id)])
        .flatten();
    let sent = timeline
        .sent_by(source)
        .filter(|(_, it)| it.sent > last.received && it.is_between_nodes());
    let evidence = evidence
        .chain(sent.take(MAX_SENT).map(|(id, _)| id))
        .collect();

    let support = match (kind, message) {
        (CauseKind::Forgotten, _) => Support::Suspected(Suspect::Kills),
        (_, Some(id)) => Support::Suspected(timeline.transmissions[&id].suspect()),
        // A reader that was killed may have received the changes before.
        _ => Support::Trace.provided(timeline.crash_after(reader, last.received).is_none()),
    };
    Some(Cause {
        kind,
        sentence,
        support,
        lesson,
        operation: Some(read),
        message,
        evidence,
        requests: Vec::new(),
        delivered_at: None,
    })
}

/// For each node that answered a final read, its causal past at the last such reply.
fn final_pasts(timeline: &Timeline<'_>) -> BTreeMap<u16, CausalPast> {
    let replies: BTreeMap<u16, usize> = timeline
        .run
        .history
        .iter()
        .zip(&timeline.operations)
        .filter(|(op, _)| op.is_final)
        .filter_map(|(op, op_messages)| Some((op.node, op_messages.reply?.1)))
        .collect();
    replies
        .into_iter()
        .map(|(node, replied)| (node, CausalPast::back_from(timeline, node, replied)))
        .collect()
}

/// The lost messages between nodes, each as its sender and the moment of its sending.
#[derive(Default)]
struct Losses {
    all: BTreeSet<(Endpoint, usize)>,
    to_reader: BTreeSet<(Endpoint, usize)>,
}

impl Losses {
    fn new(timeline: &Timeline<'_>, reader: u16) -> Self {
        let mut losses = Self::default();
        let is_lost = |it: &&Transmission| {
            it.is_between_nodes() && it.lost.is_some() && it.received.is_empty()
        };
        for lost in timeline.transmissions.values().filter(is_lost) {
            losses.all.insert((lost.from, lost.sent));
            if lost.to == Endpoint::Node(reader) {
                losses.to_reader.insert((lost.from, lost.sent));
            }
        }
        losses
    }
}

/// Guesses why a change did not spread: its node crashed at any later time, one of the node's later messages to a peer
/// was lost, or else the node did not send it.
///
/// A crash is not the reason if a message to the reader was lost before it, and the change outlived it at other nodes.
/// `reached_only_others` tests the latter, and is called only if needed because it is expensive.
fn loss_kind(
    timeline: &Timeline<'_>,
    change: &AckedChange,
    losses: &Losses,
    reached_only_others: impl FnOnce() -> bool,
) -> CauseKind {
    let crash = timeline.crash_after(change.node, change.received);
    let sender = Endpoint::Node(change.node);
    let until_crash = (sender, change.received)..(sender, crash.unwrap_or(usize::MAX));

    if crash.is_some() {
        if losses.to_reader.range(until_crash).next().is_some() && reached_only_others() {
            CauseKind::MessageLost
        } else {
            CauseKind::Forgotten
        }
    } else if losses.all.range(until_crash).next().is_some() {
        CauseKind::MessageLost
    } else {
        CauseKind::NeverSent
    }
}

/// The id of the first lost message that a node sent to a peer after a change, and why it was lost. A message to
/// `reader` is preferred.
fn lost_after(
    timeline: &Timeline<'_>,
    change: &AckedChange,
    reader: u16,
) -> Option<(u64, LossCause)> {
    let from = Endpoint::Node(change.node);
    let lost = timeline.transmissions.iter().filter_map(|(id, it)| {
        let is_lost = it.from == from && it.sent > change.received && it.received.is_empty();
        let to_node = matches!(it.to, Endpoint::Node(_));
        if !is_lost || !to_node {
            return None;
        }
        Some((it.to != Endpoint::Node(reader), *id, it.lost?))
    });
    lost.min_by_key(|(elsewhere, id, _)| (*elsewhere, *id))
        .map(|(_, id, cause)| (id, cause))
}

/// Describes the messages of a node whose change did not arrive. The trace cannot tell a slow timer from a missing one.
fn describe_delay(timeline: &Timeline<'_>, change: &AckedChange, seconds_left: f64) -> String {
    let node = change.node;
    let within = format!("in the {seconds_left:.1} s before the read");
    if timeline.uses_service(node) {
        return format!("nothing that n{node} stored or sent {within} reached it");
    }

    match timeline
        .sent_by(node)
        .rfind(|(_, it)| it.is_between_nodes())
    {
        Some((_, last)) if last.sent > change.received => {
            format!(
                "no message that n{node} sent {within} reached it, not even through other nodes"
            )
        }
        Some(_) => {
            format!("n{node} sent no message to another node {within}, so it must send more often")
        }
        None => format!(
            "n{node} sent no message to another node {within}, so it gossips too slowly or not at all"
        ),
    }
}

/// The reason why a message was lost, in a few words.
pub(super) const fn loss_reason(cause: LossCause) -> &'static str {
    match cause {
        LossCause::Partition => "cut off by a partition",
        LossCause::Loss => "lost by the network",
        LossCause::Down => "the receiver was down",
        LossCause::NoSuchNode => "unknown receiver",
    }
}
