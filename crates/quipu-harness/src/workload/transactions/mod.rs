//! `txn-list-append` and `txn-rw-register`: transactions over lists or registers, checked against consistency models.

mod finished;
mod maelstrom;
mod own_writes;
mod replication;

use quipu_histories::transaction::{
    self, Anomaly, Cause, ConsistencyModel, Cycle, Order, RepeatedWrite, Report, Transaction,
    check_lists, check_registers, find_write_cycles,
};
use quipu_histories::{Completion, Operation as CheckerOperation};
use quipu_maelstrom::ReplyShape;
use quipu_node::{MicroKind, MicroOperation, Reply, Request, Value};
use serde_json::json;

use super::{ClientView, Generator, Rules, with_type_mismatch};
use crate::check::reads::MIN_ANSWERS;
use crate::check::{
    Finding, FindingName, Incarnations, Link, Proof, ReadCheck, ReadCheckName, Validity,
};
use crate::history::{Action, Challenge, Operation, Options, Outcome};
use finished::Writes;

pub(super) struct Transactions {
    /// The operation of transactions besides reads: appends to lists, or writes of registers.
    pub(super) change: MicroKind,
}

impl Rules for Transactions {
    fn draw(&self, generator: &mut Generator) -> Action {
        let Generator {
            rng,
            keys,
            max_txn_length,
            ..
        } = generator;
        let length = 1 + rng.below(*max_txn_length);
        let draw = |_| {
            if rng.below(2) == 0 {
                let (key, value) = keys.draw_write(rng);
                MicroOperation {
                    kind: self.change,
                    key: key.into(),
                    value: value.into(),
                }
            } else {
                MicroOperation {
                    kind: MicroKind::Read,
                    key: keys.draw(rng).into(),
                    value: Value::Null,
                }
            }
        };
        Action::Transact((0..length).map(draw).collect())
    }

    fn request(&self, action: &Action, _: &ClientView) -> Option<(Request, ReplyShape)> {
        let Action::Transact(operations) = action else {
            return None;
        };
        let is_known = |operation: &MicroOperation| {
            let is_number =
                |value: &Value| value.as_int().is_some_and(|int| i64::try_from(int).is_ok());
            let is_read = operation.kind == MicroKind::Read;
            number(&operation.key).is_some()
                && (is_read || operation.kind == self.change && is_number(&operation.value))
        };

        let shape = if self.change == MicroKind::Append {
            ReplyShape::TransactLists
        } else {
            ReplyShape::TransactRegisters
        };
        let request = || (Request::Transact(operations.as_slice().into()), shape);
        operations.iter().all(is_known).then(request)
    }

    fn check_history(&self, incarnations: &Incarnations, history: &[Operation]) -> Finding {
        if let Some(index) = history.iter().position(|op| results(op).is_none()) {
            let location = location(&history[index]);
            let sentence = format!(
                "the reply of {location} does not repeat the operations of its request; `txn_ok` must list the same \
                 operations in the same order, and only fill in the values of reads"
            );
            let kinds = vec!["a reply does not repeat the operations of its request"];
            let details = json!({ "ops": [index] });
            let finding = Finding::new(
                FindingName::Workload,
                Validity::Invalid,
                details,
                Some(sentence),
            );
            return Finding {
                kinds,
                blamed: vec![index],
                wrong_reply: Some(index),
                ..finding
            };
        }

        let models = incarnations.options().consistency_models.list();
        let reports = if self.change == MicroKind::Append {
            let list = |value: &Value| {
                value
                    .as_list()
                    .unwrap_or_default()
                    .iter()
                    .map(integer)
                    .collect()
            };
            reports(models, history, list, check_lists)
        } else {
            let is_absent = absent_predicate(history);
            reports(
                models,
                history,
                |value| (!is_absent(value)).then(|| integer(value)),
                check_registers,
            )
        };

        match reports {
            Ok(reports) => {
                let mut finding = finding(models, &reports, history);
                let shown = history.iter().flat_map(shown);
                finding.sentence = finding
                    .sentence
                    .map(|sentence| with_type_mismatch(sentence, shown));
                finding.maelstrom = maelstrom::verdict(models, &reports, history, self.change);
                finding
            }
            // Only a script written by hand does this.
            Err(repeated) => Finding::new(
                FindingName::Workload,
                Validity::Unknown,
                json!({}),
                Some(repeated.to_string()),
            ),
        }
    }

    fn check_reads(&self, incarnations: &Incarnations, history: &[Operation]) -> Vec<ReadCheck> {
        let mut check = ReadCheck::new(ReadCheckName::AbsentRegisters);
        let is_absent = absent_predicate(history);
        for (index, op) in history.iter().enumerate() {
            for value in shown(op).filter(|value| is_absent(value)) {
                let text = || {
                    format!(
                        "n{} shows 0 for an absent key, whose value is null",
                        op.node
                    )
                };
                check.record(index, (*value != Value::Null).then(text));
            }
        }

        let options = incarnations.options();
        let is_alone = options.challenge == Some(Challenge::SingleNodeTransactions);
        [
            check,
            self.write_cycles(options, history),
            own_writes::check(history),
        ]
        .into_iter()
        .chain(is_alone.then(|| Writes::of(history).check_kept(history)))
        .filter(|check| check.violations > 0)
        .chain(replication::check(incarnations, history))
        .collect()
    }

    fn probes(&self, options: &Options, history: &[Operation], node: u16) -> Vec<Action> {
        if options.node_count == 1 {
            return Vec::new();
        }
        let max_length = usize::try_from(options.max_txn_length).unwrap_or(usize::MAX);
        replication::probes(history, self.change, max_length, node)
    }

    fn retry_probe(&self, history: &[Operation], failed: &Operation) -> Option<Action> {
        replication::retry(history, self.change, failed)
    }

    fn has_final_reads(&self) -> bool {
        false
    }

    fn may_refuse(&self, _: &Action) -> bool {
        true
    }

    fn reuses_client(&self) -> bool {
        true
    }
}

impl Transactions {
    /// Finds G0 cycles among register transactions that read another transaction's value after their own write, and
    /// those that a final read shows. Finds none for lists, or if no model forbids G0.
    fn write_cycles(&self, options: &Options, history: &[Operation]) -> ReadCheck {
        let mut check = ReadCheck::new(ReadCheckName::WriteCycles);
        let forbids =
            |model: &ConsistencyModel| model.forbids(Anomaly::Cycle(Cycle::G0, Order::Data));
        if self.change == MicroKind::Append
            || !options.consistency_models.list().iter().any(forbids)
        {
            return check;
        }

        let is_absent = absent_predicate(history);
        let register = |value: &Value| (!is_absent(value)).then(|| integer(value));
        let transactions: Vec<_> = history
            .iter()
            .map(|op| to_transaction(op, register))
            .collect();
        // The error is a repeated write, which the workload's own check reports.
        for cycle in find_write_cycles(&transactions).unwrap_or_default() {
            check.record(cycle.transactions()[0], Some(sentence(&cycle, history)));
        }

        let writes = Writes::of(history);
        for (index, last) in history.iter().enumerate().filter(|(_, op)| op.is_final) {
            if let Some(cycle) = writes.cycle_shown_by(last) {
                check.record(index, Some(cycle));
            }
        }
        check
    }
}

/// Checks a history under each model. `read` converts the result of a read.
fn reports<R>(
    models: &[ConsistencyModel],
    history: &[Operation],
    read: impl Fn(&Value) -> R,
    check: fn(&[Transaction<R>], &ConsistencyModel) -> Result<Report, RepeatedWrite>,
) -> Result<Vec<Report>, RepeatedWrite> {
    let history: Vec<_> = history.iter().map(|op| to_transaction(op, &read)).collect();
    models.iter().map(|model| check(&history, model)).collect()
}

/// The operations of a transaction with their results, or without if it did not succeed. `None` if the reply contains
/// other operations than the request.
pub(crate) fn results(op: &Operation) -> Option<&[MicroOperation]> {
    let Action::Transact(asked) = &op.action else {
        return None;
    };
    let Outcome::Ok(reply) = &op.outcome else {
        return Some(asked);
    };
    let Reply::Transacted(answered) = reply else {
        return None;
    };
    let is_same = |(asked, answered): (&MicroOperation, &MicroOperation)| {
        (asked.kind, &asked.key) == (answered.kind, &answered.key)
            && (asked.kind == MicroKind::Read || asked.value == answered.value)
    };
    let is_whole = asked.len() == answered.len() && asked.iter().zip(&**answered).all(is_same);
    is_whole.then_some(answered)
}

/// The values and elements that the reads of a transaction returned.
fn shown(op: &Operation) -> impl Iterator<Item = &Value> {
    let answered = if op.is_ok() { results(op) } else { None };
    let reads = answered
        .into_iter()
        .flatten()
        .filter(|operation| operation.kind == MicroKind::Read);
    reads.flat_map(|read| {
        read.value
            .as_list()
            .unwrap_or(std::slice::from_ref(&read.value))
    })
}

/// Converts an operation for the checkers.
fn to_transaction<R>(op: &Operation, read: impl Fn(&Value) -> R) -> Transaction<R> {
    let action = |operation: &MicroOperation| {
        let key = number(&operation.key).unwrap_or(u64::MAX);
        match operation.kind {
            MicroKind::Read => transaction::Action::Read {
                key,
                result: read(&operation.value),
            },
            _ => transaction::Action::Write {
                key,
                value: integer(&operation.value),
            },
        }
    };
    CheckerOperation {
        process: op.process,
        invoked: op.invoked.as_nanos(),
        completion: match op.outcome {
            Outcome::Ok(_) => Completion::Ok(op.completed.as_nanos()),
            Outcome::Fail(_) => Completion::Failed,
            Outcome::Info(_) => Completion::Indeterminate,
        },
        action: results(op).unwrap_or_default().iter().map(action).collect(),
    }
}

fn number(value: &Value) -> Option<u64> {
    value.as_int().and_then(|int| u64::try_from(int).ok())
}

/// The integer of a value. Anything else counts as one that no client has written.
fn integer(value: &Value) -> i64 {
    value
        .as_int()
        .and_then(|int| i64::try_from(int).ok())
        .unwrap_or(-1)
}

/// Combines the reports of all models into the workload's finding.
fn finding(models: &[ConsistencyModel], reports: &[Report], history: &[Operation]) -> Finding {
    let mut found: Vec<&transaction::Finding> = Vec::new();
    for finding in reports.iter().flat_map(|report| &report.findings) {
        if !found.contains(&finding) {
            found.push(finding);
        }
    }

    let reads_only_absent = found.is_empty() && reads_only_absent(history);
    let (validity, sentence) = match found.first() {
        Some(first) => (Validity::Invalid, Some(sentence(first, history))),
        None if !history.iter().any(Operation::is_ok) => {
            (Validity::Unknown, Some("no transaction succeeded".into()))
        }
        None if reports.iter().any(|report| !report.is_complete) => (
            Validity::Unknown,
            Some("too many transactions depend on each other to check all".into()),
        ),
        None if reads_only_absent => (
            Validity::Unknown,
            Some("no read returned anything, so the node may ignore all writes".into()),
        ),
        None => (Validity::Valid, None),
    };

    let violated = models
        .iter()
        .zip(reports)
        .filter(|(_, report)| !report.findings.is_empty());
    let anomaly = |found: &&transaction::Finding| {
        let name = found.anomaly().to_string();
        json!({ "type": name, "ops": found.transactions(), "why": found.to_string() })
    };
    let details = json!({
        "not": violated.map(|(model, _)| model.name()).collect::<Vec<_>>(),
        "anomalies": found.iter().map(anomaly).collect::<Vec<_>>(),
    });
    Finding {
        kinds: found.iter().map(|found| kind(found.anomaly())).collect(),
        blamed: found
            .iter()
            .flat_map(|found| found.transactions())
            .collect(),
        proofs: found.iter().map(|found| proof(found)).collect(),
        ..Finding::new(FindingName::Workload, validity, details, sentence)
    }
}

/// Returns a predicate for the value of an absent key: null, or 0 if no client wrote a 0. Nodes whose maps have a
/// default value answer 0, and Maelstrom accepts that.
fn absent_predicate(history: &[Operation]) -> impl Fn(&Value) -> bool {
    let zero = Value::from(0_i64);
    let writes = |op: &Operation| match &op.action {
        Action::Transact(asked) => asked
            .iter()
            .any(|operation| operation.kind != MicroKind::Read && operation.value == zero),
        _ => false,
    };
    let is_written = history.iter().any(writes);
    move |value| *value == Value::Null || (*value == zero && !is_written)
}

/// True if many transactions succeeded, but their reads found all keys absent. Weak models allow it.
fn reads_only_absent(history: &[Operation]) -> bool {
    history.iter().filter(|op| op.is_ok()).count() >= MIN_ANSWERS as usize
        && history
            .iter()
            .flat_map(shown)
            .all(absent_predicate(history))
}

/// Converts an anomaly into a [`Proof`]: the transactions that contradict each other, with a [`Link`] for each
/// dependency between them.
fn proof(found: &transaction::Finding) -> Proof {
    let operations = found.transactions();
    let link = |from: usize, cause: &Cause| {
        let label = match cause {
            Cause::Overwrite { key, .. } => format!("ww key {key}"),
            Cause::Read { key, .. } => format!("wr key {key}"),
            Cause::Miss { key, .. } => format!("rw key {key}"),
            Cause::Session => "same client".into(),
            Cause::RealTime => "real time".into(),
        };
        Link {
            from,
            label,
            description: cause.describe(from + 1, (from + 1) % operations.len() + 1),
        }
    };

    let links = match found {
        transaction::Finding::Cycle { dependencies, .. } => dependencies
            .iter()
            .enumerate()
            .map(|(from, dependency)| link(from, &dependency.cause))
            .collect(),
        transaction::Finding::AbortedRead { key, value, .. }
        | transaction::Finding::IntermediateRead { key, value, .. } => {
            vec![link(
                1,
                &Cause::Read {
                    key: *key,
                    value: *value,
                },
            )]
        }
        _ => Vec::new(),
    };
    let sentence = format!("{}: {found}", found.anomaly());
    Proof {
        sentence,
        sources: Vec::new(),
        links,
        operations,
    }
}

/// The anomaly in words, and where its transactions are.
fn sentence(found: &transaction::Finding, history: &[Operation]) -> String {
    let transactions = found.transactions();
    let locations = transactions.iter().enumerate();
    let locations =
        locations.map(|(index, op)| format!("T{}: {}", index + 1, location(&history[*op])));
    format!(
        "{}: {found}; {}",
        found.anomaly(),
        locations.collect::<Vec<_>>().join(", ")
    )
}

/// Identifies an operation by its node and the time of its invocation.
fn location(op: &Operation) -> String {
    format!(
        "n{} at {:.3} ms",
        op.node,
        op.invoked.as_secs_f64() * 1000.0
    )
}

/// The kind of failure.
const fn kind(anomaly: Anomaly) -> &'static str {
    match anomaly {
        Anomaly::Cycle(_, Order::RealTime) => "transactions contradict the order of time",
        Anomaly::Cycle(_, Order::Session) => "transactions contradict the order of a client",
        Anomaly::Cycle(Cycle::G0, _) => "transactions mixed their writes (G0)",
        Anomaly::Cycle(Cycle::G1c, _) => "transactions read from each other in a circle (G1c)",
        Anomaly::Cycle(Cycle::GSingle, _) => "a transaction saw a part of another one (G-single)",
        Anomaly::Cycle(Cycle::GNonadjacent | Cycle::G2Item, _) => {
            "transactions missed each other's writes (G2)"
        }
        Anomaly::AbortedRead => "a read shows a write of a failed transaction (G1a)",
        Anomaly::IntermediateRead => "a read shows a value that its writer replaced (G1b)",
        Anomaly::FutureRead => "a transaction reads what it writes later",
        Anomaly::UnwrittenRead => "a read shows a value that was never written",
        Anomaly::Internal => "a transaction does not see its own operations",
        Anomaly::DirtyUpdate => "a transaction builds on a failed one",
        Anomaly::LostUpdate => "an update was lost",
        Anomaly::IncompatibleOrder => "reads show the elements of a list in different orders",
        Anomaly::DuplicateElement => "a list has an element twice",
    }
}
