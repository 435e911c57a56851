//! Dependencies and anomalies of transactions over lists.

use std::collections::BTreeMap;

use super::anomaly::{Cause, Finding};
use super::writes::Writes;
use super::{Action, Evidence, Transaction};

/// The maximum number of unseen elements of a list that get dependencies. An element is *unseen* if the longest read
/// does not contain it.
const MAX_UNSEEN: usize = 64;

/// The known versions of one list.
struct List<'a> {
    /// The longest read, which shows the order of the elements.
    order: &'a [i64],
    /// The transaction of that read.
    reader: usize,
    /// False if an element occurs twice.
    is_distinct: bool,
    /// For each position in `order`, the first element from there on whose writer is committed: that writer, and the
    /// element's position.
    next_writer: Vec<Option<(usize, usize)>>,
    /// The transactions that read the whole order.
    final_readers: Vec<usize>,
}

/// All reads of successful transactions: the transaction, the index in it, the key and the elements.
fn reads(history: &[Transaction<Vec<i64>>]) -> impl Iterator<Item = (usize, usize, u64, &[i64])> {
    let successful = history
        .iter()
        .enumerate()
        .filter(|(_, operation)| operation.is_ok());
    successful.flat_map(|(transaction, operation)| {
        operation
            .action
            .iter()
            .enumerate()
            .filter_map(move |(number, action)| match action {
                Action::Read { key, result } => {
                    Some((transaction, number, *key, result.as_slice()))
                }
                Action::Write { .. } => None,
            })
    })
}

/// Infers the order of each list from its longest read, and from that the dependencies and anomalies. Marks the
/// elements of that read as seen in `write_index`.
pub(super) fn infer(history: &[Transaction<Vec<i64>>], write_index: &mut Writes) -> Evidence {
    let mut lists: BTreeMap<u64, List<'_>> = BTreeMap::new();
    for (reader, _, key, order) in reads(history) {
        let longest = lists.get(&key).map_or(0, |list| list.order.len());
        if order.len() > longest || !lists.contains_key(&key) {
            let next_writer = Vec::new();
            lists.insert(
                key,
                List {
                    order,
                    reader,
                    is_distinct: true,
                    next_writer,
                    final_readers: Vec::new(),
                },
            );
        }
    }

    for (key, list) in &lists {
        for value in list.order {
            write_index.mark_seen(*key, *value);
        }
    }

    let mut evidence = Evidence::default();
    for (key, list) in &mut lists {
        list.infer_order(*key, write_index, &mut evidence);
    }

    let mut by_key = ActionsByKey::default();
    for (transaction, number, key, elements) in reads(history) {
        by_key.load(transaction, &history[transaction].action);
        let read = Read {
            transaction,
            number,
            key,
            elements,
            actions: &history[transaction].action,
            earlier: by_key.before(key, number),
            precedes_append: by_key.has_append_after(key, number),
        };
        if let Some(list) = lists.get_mut(&key) {
            read.infer(list, write_index, &mut evidence);
        }
    }

    link_unseen(&mut lists, write_index, &mut evidence);
    evidence
}

impl List<'_> {
    /// Reports one duplicate and all unwritten and aborted elements, and fills `next_writer`. Unless there is a
    /// duplicate, adds a ww dependency from each committed writer to the next.
    fn infer_order(&mut self, key: u64, write_index: &Writes, evidence: &mut Evidence) {
        let mut sorted = self.order.to_vec();
        sorted.sort_unstable();
        if let Some(pair) = sorted.windows(2).find(|pair| pair[0] == pair[1]) {
            self.is_distinct = false;
            let finding = Finding::DuplicateElement {
                transaction: self.reader,
                key,
                value: pair[0],
            };
            evidence.findings.push(finding);
        }

        let mut next = None;
        self.next_writer = vec![None; self.order.len() + 1];
        for (position, value) in self.order.iter().enumerate().rev() {
            match write_index.get(key, *value) {
                None => evidence.findings.push(Finding::UnwrittenRead {
                    transaction: self.reader,
                    key,
                    value: *value,
                }),
                Some(write) if write_index.is_committed[write.transaction] => {
                    if self.is_distinct
                        && let Some((later, at)) = next
                    {
                        let cause = Cause::Overwrite {
                            key,
                            before: *value,
                            after: self.order[at],
                        };
                        evidence.edges.add(write.transaction, later, cause);
                    }
                    next = Some((write.transaction, position));
                }
                Some(failed) => evidence.findings.push(match next {
                    Some((later, at)) => Finding::DirtyUpdate {
                        transactions: [failed.transaction, later],
                        key,
                        values: [*value, self.order[at]],
                    },
                    None => Finding::AbortedRead {
                        transactions: [self.reader, failed.transaction],
                        key,
                        value: *value,
                    },
                }),
            }
            self.next_writer[position] = next;
        }
    }
}

/// The actions of one transaction as sorted pairs of key and index, so that a read need not scan all actions.
#[derive(Default)]
struct ActionsByKey {
    transaction: Option<usize>,
    all: Vec<(u64, usize)>,
    appends: Vec<(u64, usize)>,
}

impl ActionsByKey {
    /// Indexes a transaction, unless it is the current one.
    fn load(&mut self, transaction: usize, actions: &[Action<Vec<i64>>]) {
        if self.transaction.replace(transaction) == Some(transaction) {
            return;
        }
        self.all.clear();
        self.all.extend(actions.iter().map(Action::key).zip(0..));
        self.all.sort_unstable();

        self.appends.clone_from(&self.all);
        self.appends
            .retain(|(_, number)| matches!(actions[*number], Action::Write { .. }));
    }

    /// The actions on a key before the action `number`.
    fn before(&self, key: u64, number: usize) -> &[(u64, usize)] {
        let position = |number| self.all.partition_point(|other| *other < (key, number));
        &self.all[position(0)..position(number)]
    }

    fn has_append_after(&self, key: u64, number: usize) -> bool {
        let next = self.appends.partition_point(|other| *other < (key, number));
        self.appends
            .get(next)
            .is_some_and(|(other, _)| *other == key)
    }
}

/// A read of a successful transaction.
struct Read<'a> {
    transaction: usize,
    /// Its index in the transaction.
    number: usize,
    key: u64,
    elements: &'a [i64],
    actions: &'a [Action<Vec<i64>>],
    /// The transaction's earlier actions on the list, as key and index.
    earlier: &'a [(u64, usize)],
    /// True if the transaction appends to the list after this read.
    precedes_append: bool,
}

impl Read<'_> {
    /// Checks the read against the list's order and its own transaction, and adds its wr and rw dependencies. Adds the
    /// transaction to `final_readers` if it read the whole order, and to the candidates for lost updates if
    /// [`Self::is_update`] holds.
    ///
    /// Stops early, without dependencies or the check for an intermediate read, if the read shows a later append of its
    /// own transaction, if it is not a prefix of the order, or if the order has a duplicate.
    fn infer(&self, list: &mut List<'_>, write_index: &Writes, evidence: &mut Evidence) {
        let Self {
            transaction,
            key,
            elements,
            ..
        } = *self;
        if let Some(value) = self.future_element(write_index) {
            evidence.findings.push(Finding::FutureRead {
                transaction,
                key,
                value,
            });
            return;
        }

        if !self.agrees_with_earlier() {
            evidence.findings.push(Finding::Internal {
                transaction,
                action: self.number,
                key,
            });
        }

        let known = &list.order[..elements.len()];
        if known != elements {
            let differing = known
                .iter()
                .zip(elements)
                .find(|(known, element)| known != element);
            let (known, element) = differing.unwrap_or((&0, &0));
            evidence.findings.push(Finding::IncompatibleOrder {
                transactions: [transaction, list.reader],
                key,
                values: [*element, *known],
            });
            return;
        }

        if !list.is_distinct {
            return;
        }
        if elements.len() == list.order.len() {
            list.final_readers.push(transaction);
        }

        let writer = |value: &&i64| write_index.get(key, **value).map(|write| write.transaction);
        let last_foreign_element = elements
            .iter()
            .rev()
            .find(|value| writer(value) != Some(transaction));
        let last_writer = last_foreign_element.and_then(|value| {
            let write = write_index.get(key, *value)?;
            if write.is_replaced && elements.last() == Some(value) {
                let transactions = [transaction, write.transaction];
                evidence.findings.push(Finding::IntermediateRead {
                    transactions,
                    key,
                    value: *value,
                });
            }
            let writer = write_index.committed_writer(key, *value)?;
            evidence
                .edges
                .add(writer, transaction, Cause::Read { key, value: *value });
            Some(writer)
        });

        // After an intermediate read, the next writer is the transaction whose value was read.
        if let Some((next, at)) =
            list.next_writer[elements.len()].filter(|(next, _)| Some(*next) != last_writer)
        {
            evidence.edges.add(
                transaction,
                next,
                Cause::Miss {
                    key,
                    value: list.order[at],
                },
            );
        }

        if self.is_update() {
            evidence
                .updates
                .push((key, elements.last().copied(), transaction));
        }
    }

    /// Among the elements that the read shows, the first that its transaction appends afterwards.
    fn future_element(&self, write_index: &Writes) -> Option<i64> {
        if !self.precedes_append {
            return None;
        }
        let appends = self.elements.iter().filter_map(|&value| {
            let action =
                write_index.later_action(self.key, value, self.transaction, self.number)?;
            Some((action, value))
        });
        appends.min().map(|(_, value)| value)
    }

    /// True if the result is consistent with the transaction's earlier reads and appends.
    fn agrees_with_earlier(&self) -> bool {
        let mut rest = self.elements;
        for (_, number) in self.earlier.iter().rev() {
            match &self.actions[*number] {
                Action::Write { value, .. } => match rest.split_last() {
                    Some((last, before)) if last == value => rest = before,
                    _ => return false,
                },
                Action::Read { result, .. } => return result == rest,
            }
        }
        true
    }

    /// True if this read is the transaction's first action on the list, and an append follows.
    fn is_update(&self) -> bool {
        self.earlier.is_empty() && self.precedes_append
    }
}

/// Adds dependencies for committed elements that the longest read does not show. Their writers come after the last
/// known writer (ww), and after the readers of the whole list (rw). Skips lists that have a duplicate or no read.
fn link_unseen(lists: &mut BTreeMap<u64, List<'_>>, write_index: &Writes, evidence: &mut Evidence) {
    // The writes come in the order of their keys, so one count at a time is enough.
    let mut current_key = None;
    let mut count = 0;
    for ((key, value), write) in &write_index.by_value {
        let Some(list) = lists.get(key).filter(|list| list.is_distinct) else {
            continue;
        };
        if write.is_seen || !write_index.is_committed[write.transaction] {
            continue;
        }

        count = if current_key.replace(*key) == Some(*key) {
            count + 1
        } else {
            1
        };
        if count > MAX_UNSEEN {
            continue;
        }

        let transaction = write.transaction;
        let value = *value;
        let newest = list
            .order
            .iter()
            .rev()
            .find_map(|before| Some((write_index.committed_writer(*key, *before)?, *before)));
        if let Some((writer, before)) = newest {
            evidence.edges.add(
                writer,
                transaction,
                Cause::Overwrite {
                    key: *key,
                    before,
                    after: value,
                },
            );
        }
        if newest.is_none_or(|(writer, _)| writer != transaction) {
            for reader in &list.final_readers {
                evidence
                    .edges
                    .add(*reader, transaction, Cause::Miss { key: *key, value });
            }
        }
    }
}
