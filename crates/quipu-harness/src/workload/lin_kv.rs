//! `lin-kv`: registers by key, each of which must be linearizable.

use std::collections::BTreeMap;

use quipu_histories::register::{self, Access, Verdict, Violation};
use quipu_histories::{Completion, Operation as CheckerOperation};
use quipu_maelstrom::ReplyShape;
use quipu_node::{ErrorKind, KvRequest, Reply, Request, Value};
use serde_json::json;

use super::{ClientView, Generator, Rules, with_type_mismatch};
use crate::check::{Finding, FindingName, Incarnations, Proof, ReadCheck, ReadCheckName, Validity};
use crate::history::{Action, Answer, Operation, Outcome};

/// Each key gets this many operations, one key after the other. So clients always compete for the same register, and an
/// operation without an answer affects only its own key.
const OPERATIONS_PER_KEY: u64 = 100;

/// Number of different values. It is small, so that old values return.
const VALUES: u64 = 5;

pub(super) struct LinKv;

impl Rules for LinKv {
    fn draw(&self, generator: &mut Generator) -> Action {
        let key = generator.next_number() / OPERATIONS_PER_KEY;
        let to = generator.rng.below(VALUES);
        match generator.rng.below(8) {
            0..4 => Action::ReadKey(key),
            // This swap usually fails.
            4 => Action::SwapKey {
                key,
                from: generator.rng.below(VALUES),
                to,
            },
            draw => {
                // The last value drawn is probably still there.
                let from = std::mem::replace(&mut generator.last_value, to);
                if draw == 5 {
                    Action::WriteKey { key, value: to }
                } else {
                    Action::SwapKey { key, from, to }
                }
            }
        }
    }

    fn request(&self, action: &Action, _: &ClientView) -> Option<(Request, ReplyShape)> {
        let (request, shape) = match *action {
            Action::ReadKey(key) => (KvRequest::Read { key: key.into() }, ReplyShape::ReadKey),
            Action::WriteKey { key, value } => (
                KvRequest::Write {
                    key: key.into(),
                    value: value.into(),
                },
                ReplyShape::WriteKey,
            ),
            Action::SwapKey { key, from, to } => {
                let request = KvRequest::CompareAndSwap {
                    key: key.into(),
                    from: from.into(),
                    to: to.into(),
                    create_if_not_exists: false,
                };
                (request, ReplyShape::SwapKey)
            }
            _ => return None,
        };
        Some((Request::Kv(request), shape))
    }

    fn check_history(&self, _: &Incarnations, history: &[Operation]) -> Finding {
        let accesses: Vec<_> = history.iter().filter_map(access).collect();
        let verdicts = register::check(&accesses);
        let violations: Vec<&Violation> = verdicts.values().filter_map(violation).collect();
        let unknown = verdicts
            .values()
            .filter(|verdict| **verdict == Verdict::Unknown)
            .count();

        let (validity, sentence) = match violations.first() {
            Some(first) => {
                let sentence = format!("key {}: {}", first.key, first.reason);
                (
                    Validity::Invalid,
                    Some(with_type_mismatch(
                        sentence,
                        history.iter().filter_map(shown),
                    )),
                )
            }
            None if unknown > 0 => (
                Validity::Unknown,
                Some(format!("{unknown} keys took too long to check")),
            ),
            None if accesses.iter().any(CheckerOperation::is_ok) => (Validity::Valid, None),
            None => (Validity::Unknown, Some("no operation succeeded".into())),
        };

        let details = json!({
            "key-count": verdicts.len(),
            "unknown-count": unknown,
            "violations": violations
                .iter()
                .map(|found| json!({ "key": found.key, "ops": found.operations, "why": found.reason.to_string() }))
                .collect::<Vec<_>>(),
        });
        let kinds = if violations.is_empty() {
            vec![]
        } else {
            vec!["a register is not linearizable"]
        };
        let blamed = violations
            .iter()
            .flat_map(|found| &found.operations)
            .copied()
            .collect();
        let proofs = violations.iter().map(|found| proof(found)).collect();
        Finding {
            blamed,
            proofs,
            kinds,
            ..Finding::new(FindingName::Workload, validity, details, sentence)
        }
    }

    /// Checks the compare-and-swaps that were refused because of the register's value. A linearizability checker
    /// ignores failed operations, so it accepts a node that refuses at random.
    fn check_reads(&self, _: &Incarnations, history: &[Operation]) -> Vec<ReadCheck> {
        let mut by_key: BTreeMap<u64, Accesses> = BTreeMap::new();
        for access in history
            .iter()
            .filter_map(access)
            .filter(|it| it.completion != Completion::Failed)
        {
            by_key.entry(access.action.key).or_default().push(access);
        }

        let mut check = ReadCheck::new(ReadCheckName::CasRefusals);
        for (index, op) in history
            .iter()
            .enumerate()
            .filter(|(_, op)| [MISMATCH, ABSENT].contains(&op.answer))
        {
            let Action::SwapKey { key, from, .. } = op.action else {
                continue;
            };
            let constant_value = by_key
                .get(&key)
                .and_then(|accesses| accesses.value_throughout(op));
            let text = || {
                format!(
                    "n{} refused `{}`, although the value was {from} all the time",
                    op.node, op.action
                )
            };
            check.record(
                index,
                (constant_value.map(i128::from) == Some(from.into())).then(text),
            );
        }
        vec![check]
    }

    fn has_final_reads(&self) -> bool {
        false
    }

    fn reuses_client(&self) -> bool {
        true
    }

    fn may_refuse(&self, action: &Action) -> bool {
        matches!(action, Action::ReadKey(_) | Action::SwapKey { .. })
    }

    fn is_read_only(&self, action: &Action) -> bool {
        matches!(action, Action::ReadKey(_))
    }
}

/// The accesses to one register that did not fail, in the order of invocation.
#[derive(Default)]
struct Accesses {
    list: Vec<CheckerOperation<Access>>,
    /// For each prefix of `list`, the end and the value of the two writes of different values that end last.
    last_writes: Vec<[Option<(u64, i64)>; 2]>,
}

impl Accesses {
    fn push(&mut self, access: CheckerOperation<Access>) {
        let mut last = self.last_writes.last().copied().unwrap_or_default();
        if let register::Action::Write(value) | register::Action::CompareAndSwap { to: value, .. } =
            access.action.action
        {
            // The write competes with the one of its own value, or else with the one that ends earlier.
            let same_value = last
                .iter()
                .position(|write| write.is_some_and(|(_, other)| other == value));
            let slot = &mut last[same_value.unwrap_or(0)];
            *slot = (*slot).max(Some((access.completed().unwrap_or(u64::MAX), value)));
            last.sort_unstable();
        }

        self.last_writes.push(last);
        self.list.push(access);
    }

    /// The value that the register certainly had during the whole of `op`.
    ///
    /// The latest operation that ended before `op` proves a value. It stays if no write of another value can have taken
    /// effect between that operation and the end of `op`.
    fn value_throughout(&self, op: &Operation) -> Option<i64> {
        let count = self
            .list
            .partition_point(|access| access.invoked <= op.completed.as_nanos());
        let proof = self.list[..count].iter().rfind(|access| {
            access
                .completed()
                .is_some_and(|end| end < op.invoked.as_nanos())
        })?;
        let value = match proof.action.action {
            register::Action::Read(value) => value?,
            register::Action::Write(value) | register::Action::CompareAndSwap { to: value, .. } => {
                value
            }
        };

        let mut writes = self.last_writes[count - 1].into_iter().flatten();
        writes
            .all(|(end, other)| other == value || end < proof.invoked)
            .then_some(value)
    }
}

/// The value that a read returned.
const fn shown(op: &Operation) -> Option<&Value> {
    match &op.outcome {
        Outcome::Ok(Reply::Kv(quipu_node::Answer::Value(value))) => Some(value),
        _ => None,
    }
}

/// Converts an operation for the checker.
fn access(op: &Operation) -> Option<CheckerOperation<Access>> {
    let value = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
    let completion = match &op.outcome {
        Outcome::Ok(_) => Completion::Ok(op.completed.as_nanos()),
        Outcome::Fail(_) => Completion::Failed,
        Outcome::Info(_) => Completion::Indeterminate,
    };

    let (key, action, completion) = match op.action {
        // The error is the result: there is no value. Some nodes answer null instead.
        Action::ReadKey(key) if op.answer == ABSENT || op.outcome == NULL => (
            key,
            register::Action::Read(None),
            Completion::Ok(op.completed.as_nanos()),
        ),
        Action::ReadKey(key) => {
            // Anything but an integer counts as a value that no client has written.
            let shown = op
                .counter()
                .map_or(-1, |shown| i64::try_from(shown).unwrap_or(-1));
            (key, register::Action::Read(Some(shown)), completion)
        }
        Action::WriteKey {
            key,
            value: written,
        } => (key, register::Action::Write(value(written)), completion),
        Action::SwapKey { key, from, to } => (
            key,
            register::Action::CompareAndSwap {
                from: value(from),
                to: value(to),
            },
            completion,
        ),
        _ => return None,
    };
    Some(CheckerOperation {
        process: op.process,
        invoked: op.invoked.as_nanos(),
        completion,
        action: Access { key, action },
    })
}

const ABSENT: Answer = Answer::Rejection(ErrorKind::KeyDoesNotExist);
const MISMATCH: Answer = Answer::Rejection(ErrorKind::PreconditionFailed);
const NULL: Outcome = Outcome::Ok(Reply::Kv(quipu_node::Answer::Value(Value::Null)));

fn proof(found: &Violation) -> Proof {
    Proof {
        sentence: format!("Key {}: {}", found.key, found.reason),
        operations: found.operations.clone(),
        sources: found.sources.clone(),
        links: Vec::new(),
    }
}

fn violation(verdict: &Verdict) -> Option<&Violation> {
    match verdict {
        Verdict::Impossible(violation) => Some(violation),
        Verdict::Linearizable | Verdict::Unknown => None,
    }
}
