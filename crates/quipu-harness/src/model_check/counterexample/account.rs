//! Matches the changes of a stored sum with the adds of the clients.
//!
//! A program may keep its sum in one key or in many, as numbers or in a field. Each such *layout* gives an *account*, in
//! which a change is *explained* if its amount is that of some adds that have begun and are not stored yet. An account
//! counts as evidence only if its total is a sum that the execution shows.

use std::collections::BTreeSet;

use quipu_node::{KvRequest, Time, Value};
use quipu_sim::{Endpoint, Observation, TraceKind, key_of};

use super::Failure;
use crate::history::Action;

/// The maximum number of adds whose subsets are tried as the explanation of a change.
const MAX_CANDIDATES: usize = 10;

/// The maximum number of keys, and of fields, that are tried as the place of the sum.
const MAX_PLACES: usize = 16;

/// The changes of the sum in one layout.
#[derive(Default)]
pub(super) struct Account {
    /// The sum in the end.
    pub(super) total: i128,
    /// The indices of the calls whose adds are stored.
    pub(super) stored: Vec<usize>,
    pub(super) unexplained: Vec<UnexplainedChange>,
}

/// A change of the sum that no open add explains.
pub(super) struct UnexplainedChange {
    pub(super) at: Time,
    /// The amount of the adds that it stores again, if its node has stored them before.
    pub(super) repeated: Option<i128>,
}

/// The place of the sum in the stores.
#[derive(Clone, Copy)]
struct SumLayout<'a> {
    /// Without a key, all keys that some node reads are added up.
    key: Option<&'a Value>,
    /// Without a field, a value is a number, or a map of numbers that are added up.
    field: Option<&'a str>,
}

/// An add of a client.
#[derive(Clone, Copy)]
struct ClientAdd {
    call: usize,
    node: Endpoint,
    invoked: Time,
    amount: i128,
}

impl SumLayout<'_> {
    /// The part of the sum in a value. `None` if the value does not fit this layout.
    fn amount(self, value: &Value) -> Option<i128> {
        match (value, self.field) {
            (Value::Map(fields), Some(field)) => fields.get(field)?.as_int(),
            (Value::Map(fields), None) => {
                let mut numbers = fields.values().map(Value::as_int);
                numbers.try_fold(0, |sum: i128, number| sum.checked_add(number?))
            }
            (_, None) => value.as_int(),
            (_, Some(_)) => None,
        }
    }

    fn increment(self, seen: &Observation) -> Option<i128> {
        let old = seen.held.as_ref().map_or(Some(0), |old| self.amount(old))?;
        self.amount(written(seen)?)?.checked_sub(old)
    }
}

impl Failure {
    /// The account up to a time whose total passes `is_total`. Of several, the one that explains the most is returned.
    pub(super) fn account(&self, until: Time, is_total: impl Fn(i128) -> bool) -> Option<Account> {
        let requests = || self.observations().map(|(_, seen)| seen);
        let read_keys = self.keys_of_sum();

        let fields = requests().filter_map(|seen| match written(seen)? {
            Value::Map(fields) => Some(fields.keys().map(|name| &**name)),
            _ => None,
        });
        let fields: BTreeSet<_> = fields.flatten().collect();

        let mut accounts = Vec::new();
        for key in places(&read_keys) {
            for field in places(&fields) {
                accounts.extend(self.account_in(SumLayout { key, field }, &read_keys, until));
            }
        }
        accounts.retain(|account| is_total(account.total));
        accounts
            .into_iter()
            .min_by_key(|it| (it.stored.is_empty(), it.unexplained.len()))
    }

    /// The keys that may hold the sum: those that the last read has asked for, or else all that some node reads. Nobody
    /// reads the key of a fence.
    fn keys_of_sum(&self) -> BTreeSet<&Value> {
        fn read_by<'a>(requests: impl Iterator<Item = &'a Observation>) -> BTreeSet<&'a Value> {
            let reading = requests.filter(|seen| !matches!(seen.request, KvRequest::Write { .. }));
            reading.filter_map(|seen| key_of(&seen.request)).collect()
        }

        let calls = &self.cluster.calls;
        let last_read = calls.iter().rposition(|call| call.is_final);
        let of_read =
            last_read.map(|it| read_by(self.observations_during(it).map(|(_, seen)| seen)));
        of_read
            .filter(|keys| !keys.is_empty())
            .unwrap_or_else(|| read_by(self.observations().map(|(_, seen)| seen)))
    }

    /// The account in one layout. `None` if some value does not fit it.
    fn account_in(
        &self,
        layout: SumLayout<'_>,
        read_keys: &BTreeSet<&Value>,
        until: Time,
    ) -> Option<Account> {
        let has_sum = |key| {
            layout
                .key
                .map_or_else(|| read_keys.contains(key), |it| it == key)
        };
        let changes = self.observations().filter(|(event, seen)| {
            event.at <= until && seen.changed && key_of(&seen.request).is_some_and(has_sum)
        });
        let may_forward = self.has_messages_between_nodes();

        let mut account = Account::default();
        let mut open = self.adds();
        // Each stored add, with the node that has stored it.
        let mut stored: Vec<ClientAdd> = Vec::new();
        for (event, seen) in changes {
            let (at, node, increment) = (event.at, event.to, layout.increment(seen)?);
            account.total = account.total.checked_add(increment)?;

            let begun = || open.iter().copied().filter(|add| add.invoked <= at);
            let own: Vec<_> = begun().filter(|add| add.node == node).collect();
            let forwarded = || subset_with_sum(&begun().collect::<Vec<_>>(), increment);
            let mut adds = subset_with_sum(&own, increment);
            if adds.is_none() && may_forward {
                adds = forwarded();
            }

            let adds = adds.unwrap_or_else(|| {
                let earlier = stored.iter().rev().filter(|add| add.node == node);
                let candidates: Vec<_> = own.iter().chain(earlier).copied().collect();
                let adds = subset_with_sum(&candidates, increment).unwrap_or_default();
                let (old, new): (Vec<_>, _) = adds
                    .into_iter()
                    .partition(|add| account.stored.contains(&add.call));
                let repeated = (!old.is_empty()).then(|| old.iter().map(|add| add.amount).sum());
                account.unexplained.push(UnexplainedChange { at, repeated });
                new
            });
            for add in adds {
                open.retain(|other| other.call != add.call);
                account.stored.push(add.call);
                stored.push(ClientAdd { node, ..add });
            }
        }
        Some(account)
    }

    fn adds(&self) -> Vec<ClientAdd> {
        let calls = self.cluster.calls.iter().enumerate();
        let adds = calls.filter_map(|(index, call)| match call.action {
            Action::Add(delta) => Some(ClientAdd {
                call: index,
                node: Endpoint::Node(call.node),
                invoked: call.invoked,
                amount: delta.into(),
            }),
            _ => None,
        });
        adds.collect()
    }

    pub(super) fn has_messages_between_nodes(&self) -> bool {
        self.recording.trace.iter().any(|event| {
            event.kind == TraceKind::Received
                && matches!(
                    (event.from, event.to),
                    (Endpoint::Node(_), Endpoint::Node(_))
                )
        })
    }
}

/// `None`, and then the first of some keys or fields.
fn places<T: Copy>(all: &BTreeSet<T>) -> impl Iterator<Item = Option<T>> {
    let each = all.iter().copied().take(MAX_PLACES).map(Some);
    std::iter::once(None).chain(each)
}

/// The value that a request tries to store.
const fn written(seen: &Observation) -> Option<&Value> {
    match &seen.request {
        KvRequest::Write { value, .. } | KvRequest::CompareAndSwap { to: value, .. } => Some(value),
        KvRequest::Read { .. } | KvRequest::Timestamp => None,
    }
}

/// Some of the adds whose amounts come to `sum`. Earlier ones are preferred.
fn subset_with_sum(adds: &[ClientAdd], sum: i128) -> Option<Vec<ClientAdd>> {
    let adds = &adds[..adds.len().min(MAX_CANDIDATES)];
    let subset = |bits: u32| {
        let members = (0..).zip(adds).filter(move |(bit, _)| bits >> bit & 1 == 1);
        members.map(|(_, add): (u32, _)| *add)
    };
    let has_sum = |bits: &u32| subset(*bits).map(|add| add.amount).sum::<i128>() == sum;
    Some(subset((0..1 << adds.len()).find(has_sum)?).collect())
}
