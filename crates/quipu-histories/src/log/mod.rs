//! Logs in the style of Kafka: clients append messages to logs and consume them in order.
//!
//! The definitions are those of Jepsen's Kafka workload, as Maelstrom uses it. Each message is sent once per log, so a
//! poll names the send that it saw. Offsets may have gaps. Servers need not show a message at once, so the last polls
//! of a history should read all logs to their ends; otherwise messages count as [unseen](Anomaly::Unseen).
//!
//! ```
//! use quipu_histories::Operation;
//! use quipu_histories::log::{Action, Message, check};
//!
//! let send = |value, offset| Action::Send { key: 1, value, offset: Some(offset) };
//! let history = [
//!     Operation::ok(0, 0, 1, send(7, 0)),
//!     Operation::ok(0, 2, 3, send(8, 1)),
//!     Operation::ok(1, 4, 5, Action::Poll { messages: vec![(1, vec![Message { offset: 1, value: 8 }])] }),
//! ];
//!
//! let report = check(&history);
//! assert_eq!(report.findings[0].anomaly.to_string(), "lost-write");
//! assert_eq!(
//!     report.findings[0].to_string(),
//!     "message 7 got offset 0 of log 1, but no poll returned it, although one returned offset 1"
//! );
//! ```
//!
//! Only two checks depend on time: the order of the operations of one client, and the commits that precede a listing of
//! committed offsets. The time to check grows with the number of messages (n log n), not with the size of the offsets.
//!
//! # Limits
//! An operation sends or polls once, as in Maelstrom, so there are no transactions that mix sends and polls. A server
//! may forget commits or delay them; a listed offset is wrong only if it skips a known message that no commit covers.
//! A history that lists committed offsets has to contain all commits.

mod anomaly;
mod clients;
mod commits;

use std::collections::BTreeMap;

pub use anomaly::{Anomaly, Finding, Message};

use crate::{Completion, Operation};

/// An action of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Append a message to a log.
    Send {
        /// The log.
        key: u64,
        /// The message, which no other action sends to this log.
        value: i64,
        /// The offset that the server chose, if the client knows it.
        offset: Option<u64>,
    },
    /// Read the next messages of the assigned logs. The result counts only if the poll succeeded.
    Poll {
        /// The messages of each log, in the order of the reply.
        messages: Vec<(u64, Vec<Message>)>,
    },
    /// Choose the logs to poll. In logs that were already assigned, the client continues at its position. In newly
    /// assigned logs, it begins at the committed offset.
    Assign {
        /// The logs.
        keys: Vec<u64>,
        /// True if the client begins all logs at offset 0.
        from_start: bool,
    },
    /// Store the offsets up to which the client has processed each log.
    CommitOffsets {
        /// The offset for each log.
        offsets: BTreeMap<u64, u64>,
    },
    /// Ask for the committed offsets.
    ListCommittedOffsets {
        /// The offset for each log, if there is one.
        offsets: BTreeMap<u64, u64>,
    },
}

/// The anomalies in a history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// At most [`MAX_FINDINGS`] of each kind.
    pub findings: Vec<Finding>,
    /// The number of findings left out, by kind.
    pub left_out: BTreeMap<Anomaly, usize>,
}

/// The maximum number of findings of one kind in a report.
pub const MAX_FINDINGS: usize = 16;

/// A message at an offset, and the index of a send or poll that showed it there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    message: Message,
    operation: usize,
}

/// All that a history shows about one log.
#[derive(Default)]
struct Log {
    /// The messages of successful sends and polls, sorted by offset. Each pair of an offset and a value occurs once.
    entries: Vec<Entry>,
    /// For each polled value, the index of the first poll that returned it.
    polled: BTreeMap<i64, usize>,
    /// The message with the highest offset that was polled.
    last_polled: Option<Entry>,
    /// For each value, the index of its send, whether or not that succeeded.
    sends: BTreeMap<i64, usize>,
}

/// Checks a history. The operations of each process must be in order.
pub fn check(history: &[Operation<Action>]) -> Report {
    let logs = group_by_log(history);
    let mut findings = Vec::new();
    for (key, log) in &logs {
        log.check_offsets(*key, &mut findings);
        log.check_sends(*key, history, &mut findings);
    }
    clients::check(history, &logs, &mut findings);
    commits::check(history, &logs, &mut findings);

    let mut report = Report::default();
    let mut counts: BTreeMap<Anomaly, usize> = BTreeMap::new();
    for finding in findings {
        let count = counts.entry(finding.anomaly).or_default();
        *count += 1;
        if *count <= MAX_FINDINGS {
            report.findings.push(finding);
        } else {
            *report.left_out.entry(finding.anomaly).or_default() += 1;
        }
    }
    report
}

/// Groups the sends and the polled messages by log.
fn group_by_log(history: &[Operation<Action>]) -> BTreeMap<u64, Log> {
    let mut logs: BTreeMap<u64, Log> = BTreeMap::new();
    for (operation, entry) in history.iter().enumerate() {
        let Operation {
            action, completion, ..
        } = entry;
        match action {
            Action::Send { key, value, offset } => {
                let log = logs.entry(*key).or_default();
                log.sends.insert(*value, operation);
                if let (Some(offset), Completion::Ok(_)) = (*offset, completion) {
                    log.entries.push(Entry {
                        message: Message {
                            offset,
                            value: *value,
                        },
                        operation,
                    });
                }
            }
            Action::Poll { messages } if matches!(completion, Completion::Ok(_)) => {
                for (key, messages) in messages {
                    let log = logs.entry(*key).or_default();
                    for message in messages {
                        let entry = Entry {
                            message: *message,
                            operation,
                        };
                        log.entries.push(entry);
                        log.polled.entry(message.value).or_insert(operation);
                        log.last_polled = log.last_polled.max(Some(entry));
                    }
                }
            }
            _ => {}
        }
    }

    for log in logs.values_mut() {
        log.entries.sort_unstable();
        log.entries.dedup_by_key(|entry| entry.message);
    }
    logs
}

impl Log {
    /// Checks that each offset has one message, and each message one offset.
    fn check_offsets(&self, key: u64, findings: &mut Vec<Finding>) {
        let mut add = |anomaly, pair: &[Entry]| {
            let operations = pair.iter().map(|entry| entry.operation).collect();
            let messages = pair.iter().map(|entry| entry.message).collect();
            findings.push(Finding {
                anomaly,
                key,
                operations,
                messages,
            });
        };
        for pair in self
            .entries
            .windows(2)
            .filter(|pair| pair[0].message.offset == pair[1].message.offset)
        {
            add(Anomaly::InconsistentOffsets, pair);
        }

        let mut by_value = self.entries.clone();
        by_value.sort_by_key(|entry| entry.message.value);
        for pair in by_value
            .windows(2)
            .filter(|pair| pair[0].message.value == pair[1].message.value)
        {
            add(Anomaly::Duplicate, pair);
        }
    }

    /// Checks that every acknowledged message was polled, and that every polled message has a send that did not fail.
    fn check_sends(&self, key: u64, history: &[Operation<Action>], findings: &mut Vec<Finding>) {
        for (value, send) in &self.sends {
            let Action::Send { offset, .. } = history[*send].action else {
                continue;
            };
            let polled = self.polled.get(value);

            let message = Message {
                offset: offset.unwrap_or(0),
                value: *value,
            };
            let later = self
                .last_polled
                .filter(|last| offset.is_some_and(|offset| offset < last.message.offset));
            let (anomaly, proof) = match (history[*send].completion, polled, later) {
                (Completion::Failed, Some(poll), _) => (
                    Anomaly::FailedSend,
                    Some(Entry {
                        message,
                        operation: *poll,
                    }),
                ),
                (Completion::Ok(_), None, Some(later)) => (Anomaly::LostWrite, Some(later)),
                (Completion::Ok(_), None, None) => (Anomaly::Unseen, None),
                _ => continue,
            };

            let operations = [*send]
                .into_iter()
                .chain(proof.map(|entry| entry.operation))
                .collect();
            let messages = [message]
                .into_iter()
                .chain(proof.map(|entry| entry.message))
                .collect();
            findings.push(Finding {
                anomaly,
                key,
                operations,
                messages,
            });
        }

        for entry in self
            .entries
            .iter()
            .filter(|entry| !self.sends.contains_key(&entry.message.value))
        {
            let operations = vec![entry.operation];
            let messages = vec![entry.message];
            findings.push(Finding {
                anomaly: Anomaly::UnsentMessage,
                key,
                operations,
                messages,
            });
        }
    }

    /// The first known message with an offset above `lower` and below `upper`. Without `lower`, starts at the beginning
    /// of the log.
    fn first_between(&self, lower: Option<u64>, upper: u64) -> Option<Entry> {
        let next = self
            .entries
            .partition_point(|entry| Some(entry.message.offset) <= lower);
        self.entries
            .get(next)
            .copied()
            .filter(|entry| entry.message.offset < upper)
    }
}
