//! The order in which each client sees and writes messages.

use std::collections::{BTreeMap, BTreeSet};

use super::{Action, Anomaly, Entry, Finding, Log, Message};
use crate::Operation;

/// For each log, the last message that a client polled and the last one that it sent.
#[derive(Default)]
struct Client {
    polled: BTreeMap<u64, Entry>,
    sent: BTreeMap<u64, Entry>,
}

/// Checks that each client's sends and polls advance through each log in order.
pub(super) fn check(
    history: &[Operation<Action>],
    logs: &BTreeMap<u64, Log>,
    findings: &mut Vec<Finding>,
) {
    let mut clients: BTreeMap<u32, Client> = BTreeMap::new();
    for (number, operation) in history.iter().enumerate() {
        if !operation.is_ok() {
            continue;
        }

        let client = clients.entry(operation.process).or_default();
        match &operation.action {
            Action::Send {
                key,
                value,
                offset: Some(offset),
            } => {
                let entry = Entry {
                    message: Message {
                        offset: *offset,
                        value: *value,
                    },
                    operation: number,
                };
                let last = client.sent.insert(*key, entry);
                if let Some(last) = last.filter(|last| last.message.offset >= *offset) {
                    findings.push(finding(Anomaly::NonmonotonicSend, *key, last, entry, None));
                }
            }
            Action::Poll { messages } => {
                for (key, messages) in messages {
                    check_poll(number, *key, messages, &logs[key], client, findings);
                }
            }
            Action::Assign { keys, from_start } => {
                let keys: BTreeSet<u64> = keys.iter().copied().collect();
                client
                    .polled
                    .retain(|key, _| keys.contains(key) && !from_start);
            }
            _ => {}
        }
    }
}

/// Checks the messages of one log in a poll: their order within the poll, and relative to the client's previous poll.
fn check_poll(
    operation: usize,
    key: u64,
    messages: &[Message],
    log: &Log,
    client: &mut Client,
    findings: &mut Vec<Finding>,
) {
    for message in messages {
        let entry = Entry {
            message: *message,
            operation,
        };
        let Some(last) = client.polled.insert(key, entry) else {
            continue;
        };

        let is_internal = last.operation == operation;
        if message.offset <= last.message.offset {
            let anomaly = if is_internal {
                Anomaly::InternalNonmonotonicPoll
            } else {
                Anomaly::NonmonotonicPoll
            };
            findings.push(finding(anomaly, key, last, entry, None));
        } else if let Some(skipped) = log.first_between(Some(last.message.offset), message.offset) {
            let anomaly = if is_internal {
                Anomaly::InternalPollSkip
            } else {
                Anomaly::PollSkip
            };
            findings.push(finding(anomaly, key, last, entry, Some(skipped)));
        }
    }
}

/// Builds the finding for two consecutive messages of a client, and the message between them that it skipped, if any.
fn finding(
    anomaly: Anomaly,
    key: u64,
    first: Entry,
    second: Entry,
    skipped: Option<Entry>,
) -> Finding {
    let entries = [first, second].into_iter().chain(skipped);
    let (mut operations, messages): (Vec<usize>, Vec<Message>) = entries
        .map(|entry| (entry.operation, entry.message))
        .unzip();
    operations.dedup();
    Finding {
        anomaly,
        key,
        operations,
        messages,
    }
}
