//! `kafka`: logs by key. Clients append messages, poll them in order, and commit how far they have read.
//!
//! Operations and keys are drawn as in Maelstrom, with two differences. A client without logs is first assigned some,
//! because its polls would return nothing. Clients crash after a number of operations, not after a time, so that short
//! runs have crashes too.

mod commits;
mod offsets;

use std::collections::BTreeMap;

use quipu_histories::log::{self, Anomaly, Message, Report};
use quipu_histories::{Completion, Operation as CheckerOperation};
use quipu_maelstrom::ReplyShape;
use quipu_node::{LogRequest, Reply, Request, Value};
use serde_json::json;

use super::{
    ClientView, Generator, Rules, element_of, probe_keys, with_client_views, with_type_mismatch,
};
use crate::check::{Finding, FindingName, Incarnations, ReadCheck, ReadCheckName, Validity};
use crate::history::{Action, Operation, Options, Outcome};
use crate::text::counted;
use offsets::{Numbers, Offset, name};

/// One operation in this many assigns other logs to a client, and one is done by a new client after a crash.
const ASSIGN_EVERY: u64 = 64;

/// The number of polls in a row without a new message after which a client stops waiting for the end of a log.
const MAX_EMPTY_POLLS: u32 = 10;

pub(super) struct Kafka;

impl Rules for Kafka {
    fn draw(&self, generator: &mut Generator) -> Action {
        match generator.rng.below(ASSIGN_EVERY) {
            0 => assign(generator, true),
            1 => assign(generator, false),
            draw if draw % 2 == 0 => {
                let key = generator.keys.draw_write(&mut generator.rng).0;
                Action::Send {
                    key,
                    message: generator.next_number(),
                }
            }
            _ => Action::Poll,
        }
    }

    fn draw_for(&self, client: &ClientView, generator: &mut Generator) -> Action {
        if client.consumer.next.is_empty() {
            assign(generator, false)
        } else if client.consumer.uncommitted.is_empty() {
            self.draw(generator)
        } else {
            Action::CommitOffsets
        }
    }

    fn request(&self, action: &Action, client: &ClientView) -> Option<(Request, ReplyShape)> {
        let consumer = &client.consumer;
        Some(match action {
            Action::Send { key, message } => {
                let request = LogRequest::Send {
                    key: name(*key),
                    message: (*message).into(),
                };
                (Request::Log(request), ReplyShape::Send)
            }
            Action::Poll => (
                offsets::request(LogRequest::Poll, &consumer.next),
                ReplyShape::Poll,
            ),
            Action::PollAll(ends) => {
                let begin = ends.keys().map(|key| (name(*key), 0)).collect();
                (Request::Log(LogRequest::Poll(begin)), ReplyShape::Poll)
            }
            Action::CommitOffsets => {
                let request = offsets::request(LogRequest::CommitOffsets, &consumer.uncommitted);
                (request, ReplyShape::CommitOffsets)
            }
            Action::Assign { keys, .. } => {
                let keys = keys.iter().map(|key| name(*key)).collect();
                (
                    Request::Log(LogRequest::ListCommittedOffsets(keys)),
                    ReplyShape::ListCommittedOffsets,
                )
            }
            _ => return None,
        })
    }

    fn check_history(&self, _: &Incarnations, history: &[Operation]) -> Finding {
        let (report, numbers) = check(history);
        let describe = |found: &log::Finding| describe(found, &numbers);
        let has = |anomaly| report.findings.iter().any(|found| found.anomaly == anomaly);
        // `check_reads` reports offsets that were never committed.
        let is_violation = |anomaly| anomaly != Anomaly::UncommittedOffset;

        // Without a poll at the end, nobody knows what the logs contain.
        let was_polled_at_end = was_polled_at_end(history);
        let counts =
            |anomaly| is_violation(anomaly) && (was_polled_at_end || anomaly != Anomaly::Unseen);
        let mut found: Vec<_> = report
            .findings
            .iter()
            .filter(|found| counts(found.anomaly))
            .collect();
        // List lost messages first. Most other anomalies are their causes.
        found.sort_by_key(|found| !matches!(found.anomaly, Anomaly::LostWrite | Anomaly::Unseen));
        let left_out = report
            .left_out
            .iter()
            .filter(|(anomaly, _)| counts(**anomaly));
        let count = found.len() + left_out.map(|(_, count)| count).sum::<usize>();

        let (validity, sentence) = match found.first() {
            Some(first) if count == 1 => (Validity::Invalid, Some(describe(first))),
            Some(first) => {
                let more = counted(count - 1, "more problem");
                (
                    Validity::Invalid,
                    Some(format!("{}; {more}", describe(first))),
                )
            }
            None if !was_polled_at_end => (
                Validity::Unknown,
                Some("no client could read the logs at the end".into()),
            ),
            None if !history.iter().any(|op| sent_offset(op).is_some()) => {
                (Validity::Unknown, Some("no message was sent".into()))
            }
            None => (Validity::Valid, None),
        };
        let sentence = sentence
            .map(|sentence| with_type_mismatch(sentence, history.iter().flat_map(contents)));

        let kinds = found.iter().map(|found| kind(found.anomaly)).collect();
        let details = json!({
            "problem-count": count,
            "problems": found
                .iter()
                .map(|found| json!({ "type": found.anomaly.to_string(), "ops": found.operations, "why": describe(found) }))
                .collect::<Vec<_>>(),
        });
        let blamed = found
            .iter()
            .flat_map(|found| &found.operations)
            .copied()
            .collect();

        // The checker of Maelstrom fails on a message without a sender.
        let maelstrom = if has(Anomaly::UnsentMessage) {
            Validity::Unknown
        } else {
            Validity::of(
                !report
                    .findings
                    .iter()
                    .any(|found| is_violation(found.anomaly)),
            )
        };

        let polls = found
            .first()
            .into_iter()
            .flat_map(|found| &found.operations);
        let wrong_reply = polls
            .copied()
            .filter(|index| matches!(history[*index].action, Action::Poll | Action::PollAll(_)))
            .max();
        Finding {
            maelstrom,
            blamed,
            wrong_reply,
            kinds,
            ..Finding::new(FindingName::Workload, validity, details, sentence)
        }
    }

    /// Checks that nodes invent no committed offsets, because new clients would skip messages, and that they
    /// lose none.
    fn check_reads(&self, incarnations: &Incarnations, history: &[Operation]) -> Vec<ReadCheck> {
        let mut invented: BTreeMap<usize, String> = BTreeMap::new();
        let (report, numbers) = check(history);
        for found in report
            .findings
            .iter()
            .filter(|found| found.anomaly == Anomaly::UncommittedOffset)
        {
            invented
                .entry(found.operations[0])
                .or_insert_with(|| describe(found, &numbers));
        }

        let mut check = ReadCheck::new(ReadCheckName::CommittedOffsets);
        for (index, op) in history.iter().enumerate() {
            if matches!(op.action, Action::Assign { .. }) && op.is_ok() {
                check.record(index, invented.remove(&index));
            }
        }
        [check]
            .into_iter()
            .chain(commits::check(incarnations, history))
            .collect()
    }

    /// Lists the committed offsets of a sample of the logs. Clients soon move on to other logs, so the load itself
    /// rarely asks for an offset that had time to spread.
    fn probes(&self, options: &Options, history: &[Operation], _: u16) -> Vec<Action> {
        let keys = probe_keys(commits::by_log(history).keys().copied().collect());
        let chunks = keys.chunks(usize::try_from(options.key_count).unwrap_or(usize::MAX));
        chunks
            .map(|keys| Action::Assign {
                keys: keys.to_vec(),
                crashed: false,
            })
            .collect()
    }

    /// Polls all logs from the beginning, up to the highest offset that any reply has named.
    fn final_read(&self, history: &[Operation]) -> Action {
        let mut ends: BTreeMap<u64, u64> = BTreeMap::new();
        let mut extend_to = |key, offset: Offset| {
            // Polls begin at 0, so they never reach a negative offset.
            let offset = u64::try_from(offset.max(0)).unwrap_or(u64::MAX);
            let end = ends.entry(key).or_default();
            *end = offset.max(*end);
        };

        for op in history {
            if let (Action::Send { key, .. }, Some(offset)) = (&op.action, sent_offset(op)) {
                extend_to(*key, offset);
            }
            for (key, messages) in polled(op) {
                for (offset, _) in messages {
                    extend_to(key, offset);
                }
            }
        }
        Action::PollAll(ends)
    }

    /// Polls again while a log has not been read up to its end, unless too many polls in a row were empty.
    fn next_final_read(&self, client: &ClientView) -> Option<Action> {
        let Consumer {
            next,
            ends,
            empty_polls,
            ..
        } = &client.consumer;
        let lacks = |(key, end): (&u64, &u64)| {
            next.get(key)
                .is_some_and(|next| *next <= Offset::from(*end))
        };
        (*empty_polls < MAX_EMPTY_POLLS && ends.iter().any(lacks)).then_some(Action::Poll)
    }

    fn is_read_only(&self, action: &Action) -> bool {
        matches!(action, Action::Assign { .. })
    }

    fn accepts_custom_reply(&self, kind: &str) -> bool {
        // These replies contain offsets, which may be any integers.
        ["send_ok", "poll_ok", "list_committed_offsets_ok"].contains(&kind)
    }
}

/// Assigns a log to a client, and one time in three all logs in use.
fn assign(generator: &mut Generator, crashed: bool) -> Action {
    let key = generator.keys.draw(&mut generator.rng);
    let all = generator.rng.below(3) == 0;
    Action::Assign {
        keys: if all {
            generator.keys.all().collect()
        } else {
            vec![key]
        },
        crashed,
    }
}

/// A client's position in the logs that are assigned to it.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Consumer {
    /// The next offset of each assigned log.
    next: BTreeMap<u64, Offset>,
    /// The last offset of each log that was polled since the last commit.
    uncommitted: BTreeMap<u64, Offset>,
    /// The offsets that the client must reach in its final polls.
    ends: BTreeMap<u64, u64>,
    /// The number of polls since the last one with a new message.
    empty_polls: u32,
}

impl Consumer {
    /// Updates the offsets after an operation. `reply` is `None` if the operation failed.
    pub(crate) fn record(&mut self, action: &Action, reply: Option<&Reply>) {
        match (action, reply) {
            (Action::Assign { keys, .. }, reply) => {
                // As in Maelstrom, a client begins at the committed offset, not after it. So nodes may commit the last
                // message that was read or the next one.
                let begin = reply.map(offsets::committed).unwrap_or_default();
                let next = |key| {
                    self.next
                        .get(key)
                        .or_else(|| begin.get(key))
                        .copied()
                        .unwrap_or(0)
                };
                self.next = keys.iter().map(|key| (*key, next(key))).collect();
            }
            (Action::PollAll(ends), Some(reply)) => {
                self.ends.clone_from(ends);
                self.next = ends.keys().map(|key| (*key, 0)).collect();
                self.advance(reply);
            }
            (Action::Poll, Some(reply)) => self.advance(reply),
            // Clear the offsets even after a failure, so that a node that rejects commits is not asked forever.
            (Action::CommitOffsets, _) => self.uncommitted.clear(),
            _ => {}
        }
    }

    /// Moves past the messages that a poll returned, and marks their offsets for the next commit.
    fn advance(&mut self, reply: &Reply) {
        self.empty_polls += 1;
        for (key, messages) in offsets::polled(reply) {
            let last = messages.iter().map(|(offset, _)| *offset).max();
            if let (Some(next), Some(last)) = (self.next.get_mut(&key), last)
                && last >= *next
            {
                // Maelstrom's clients never continue below 0.
                *next = last.saturating_add(1).max(0);
                self.uncommitted.insert(key, last.max(0));
                self.empty_polls = 0;
            }
        }
    }
}

/// True if the last final poll of some worker succeeded.
fn was_polled_at_end(history: &[Operation]) -> bool {
    let finals = history
        .iter()
        .filter(|op| op.is_final && !matches!(op.action, Action::Assign { .. }));
    let last: BTreeMap<u32, &Operation> = finals.map(|op| (op.worker, op)).collect();
    last.values().any(|op| op.is_ok())
}

/// The offset that a successful send got.
fn sent_offset(op: &Operation) -> Option<Offset> {
    match (&op.action, &op.outcome) {
        (Action::Send { .. }, Outcome::Ok(reply)) => offsets::sent(reply),
        _ => None,
    }
}

/// The messages of each log that a poll returned.
fn polled(op: &Operation) -> Vec<(u64, Vec<(Offset, &Value)>)> {
    match (&op.action, &op.outcome) {
        (Action::Poll | Action::PollAll(_), Outcome::Ok(reply)) => offsets::polled(reply),
        _ => Vec::new(),
    }
}

/// The contents of the messages that a poll returned.
fn contents(op: &Operation) -> impl Iterator<Item = &Value> {
    polled(op)
        .into_iter()
        .flat_map(|(_, messages)| messages)
        .map(|(_, message)| message)
}

/// Converts a message to the checker's type. -1 stands for a message that no client sends.
fn to_checker_value(message: u64) -> i64 {
    i64::try_from(message).unwrap_or(-1)
}

/// Checks a history with the log checker. The findings contain indices into `history`, and offsets as renumbered by the
/// returned [`Numbers`].
fn check(history: &[Operation]) -> (Report, Numbers) {
    let numbers = Numbers::of(history.iter().flat_map(known_offsets).collect());
    let mut operations = Vec::new();
    let mut entries = Vec::new();
    for (index, (op, client)) in with_client_views(history).enumerate() {
        for (action, is_local) in checker_actions(op, &client, &numbers) {
            let completion = match op.outcome {
                Outcome::Info(_) => Completion::Indeterminate,
                Outcome::Fail(_) if !is_local => Completion::Failed,
                _ => Completion::Ok(op.completed.as_nanos()),
            };
            operations.push(index);
            entries.push(CheckerOperation {
                process: op.process,
                invoked: op.invoked.as_nanos(),
                completion,
                action,
            });
        }
    }

    let mut report = log::check(&entries);
    for found in &mut report.findings {
        found
            .operations
            .iter_mut()
            .for_each(|operation| *operation = operations[*operation]);
    }
    (report, numbers)
}

/// The offsets in the reply of an operation. Clients commit no others, except 0.
fn known_offsets(op: &Operation) -> Vec<Offset> {
    let Outcome::Ok(reply) = &op.outcome else {
        return Vec::new();
    };
    match &op.action {
        Action::Send { .. } => offsets::sent(reply).into_iter().collect(),
        Action::Poll | Action::PollAll(_) => polled(op)
            .into_iter()
            .flat_map(|(_, messages)| messages)
            .map(|(offset, _)| offset)
            .collect(),
        Action::Assign { .. } => offsets::committed(reply).into_values().collect(),
        _ => Vec::new(),
    }
}

/// Converts an operation to the checker's actions. The flag is true for an action of the client alone, which happens
/// whatever the node answers.
fn checker_actions(
    op: &Operation,
    client: &ClientView,
    numbers: &Numbers,
) -> Vec<(log::Action, bool)> {
    let numbered = |offsets: &BTreeMap<u64, Offset>| {
        offsets
            .iter()
            .map(|(key, offset)| (*key, numbers.number(*offset)))
            .collect()
    };
    let poll = || {
        let message = |(offset, message): (Offset, &Value)| {
            // Anything but a number that a client can send counts as a message that nobody sent.
            Message {
                offset: numbers.number(offset),
                value: element_of(message).map_or(-1, to_checker_value),
            }
        };
        let log =
            |(key, messages): (u64, Vec<_>)| (key, messages.into_iter().map(message).collect());
        log::Action::Poll {
            messages: polled(op).into_iter().map(log).collect(),
        }
    };

    match &op.action {
        Action::Send { key, message } => {
            let offset = sent_offset(op).map(|offset| numbers.number(offset));
            vec![(
                log::Action::Send {
                    key: *key,
                    value: to_checker_value(*message),
                    offset,
                },
                false,
            )]
        }
        Action::Poll => vec![(poll(), false)],
        Action::PollAll(ends) => vec![
            (
                log::Action::Assign {
                    keys: ends.keys().copied().collect(),
                    from_start: true,
                },
                true,
            ),
            (poll(), false),
        ],
        Action::CommitOffsets => {
            vec![(
                log::Action::CommitOffsets {
                    offsets: numbered(&client.consumer.uncommitted),
                },
                false,
            )]
        }
        Action::Assign { keys, .. } => {
            let offsets = match &op.outcome {
                Outcome::Ok(reply) => numbered(&offsets::committed(reply)),
                _ => BTreeMap::new(),
            };
            vec![
                (log::Action::ListCommittedOffsets { offsets }, false),
                (
                    log::Action::Assign {
                        keys: keys.clone(),
                        from_start: false,
                    },
                    true,
                ),
            ]
        }
        _ => Vec::new(),
    }
}

/// The finding in one sentence.
fn describe(found: &log::Finding, numbers: &Numbers) -> String {
    let text = found.describe(|number| numbers.offset(number).to_string());
    let offset = found
        .messages
        .first()
        .map_or(0, |message| numbers.offset(message.offset));
    match found.anomaly {
        Anomaly::LostWrite if offset < 0 => format!("{text}; clients read logs from offset 0"),
        Anomaly::Unseen if offset < 0 => {
            format!("{text}; its offset is {offset}, and clients read logs from offset 0")
        }
        _ => text,
    }
}

/// The kind of failure, in a few words.
const fn kind(anomaly: Anomaly) -> &'static str {
    match anomaly {
        Anomaly::InconsistentOffsets => "two messages have the same offset",
        Anomaly::Duplicate => "a message has two offsets",
        Anomaly::LostWrite | Anomaly::Unseen => "an acknowledged message is lost",
        Anomaly::FailedSend => "a message is polled although its send had failed",
        Anomaly::UnsentMessage => "a message is polled that nobody sent",
        Anomaly::NonmonotonicPoll | Anomaly::InternalNonmonotonicPoll => {
            "a client polls messages out of order"
        }
        Anomaly::PollSkip | Anomaly::InternalPollSkip => "a client's polls skip messages",
        Anomaly::NonmonotonicSend => "a client's messages are not in the order of its sends",
        Anomaly::UncommittedOffset => "a committed offset was never committed",
    }
}
