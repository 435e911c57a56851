//! One value of a chain: the counter's sum, and each node's last tally.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::{KvError, Value};

/// The operations of one incarnation of a node, from its first one up to a certain number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::nodes) struct Tally {
    /// The boot number of the incarnation.
    pub(in crate::nodes) boot: u64,
    /// The number of operations, reads included.
    pub(in crate::nodes) count: u64,
    /// The sum of their deltas.
    pub(in crate::nodes) sum: i128,
}

/// A tally that a node asks to put into the chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::nodes) struct Proposal {
    pub(in crate::nodes) tally: Tally,
    /// The earlier incarnation whose tally it replaces, if the node has seen one in the chain.
    pub(in crate::nodes) replaces: Option<u64>,
}

/// One value of a chain, with its parsed content.
#[derive(Clone, Debug)]
pub(in crate::nodes) struct Link {
    value: Value,
    count: u64,
    sum: i128,
    last: BTreeMap<Arc<str>, Tally>,
}

/// The limit of an incarnation's count. It leaves room for further operations without overflow.
const COUNT_END: u64 = 1 << 48;

impl Proposal {
    /// Returns true if the proposal may replace `standing`, the node's tally in the chain.
    ///
    /// A tally may only be replaced by a longer one of the same incarnation, or by one of an incarnation that has seen
    /// it.
    fn follows(&self, standing: Option<&Tally>) -> bool {
        match standing {
            Some(standing) if standing.boot == self.tally.boot => standing.count < self.tally.count,
            standing => standing.map(|standing| standing.boot) == self.replaces,
        }
    }
}

impl Tally {
    /// Creates another node's tally. Returns `None` if the count is impossibly high.
    pub(in crate::nodes) fn stated(boot: u64, count: u64, sum: i128) -> Option<Self> {
        (count < COUNT_END).then_some(Self { boot, count, sum })
    }

    fn parse(value: &Value) -> Option<Self> {
        let (count, sum) = totals(value)?;
        Self::stated(natural(value, "boot")?, count, sum)
    }
}

impl Link {
    /// Parses a stored value. Only nodes write the key, but an unexpected value must not crash a node.
    pub(in crate::nodes) fn parse(value: Value) -> Result<Self, KvError> {
        match totals(&value).zip(tallies(&value)) {
            Some(((count, sum), last)) => Ok(Self {
                value,
                count,
                sum,
                last,
            }),
            None => Err(KvError::Malformed(
                format!("`{value}` is not a link of the chain").into(),
            )),
        }
    }

    /// Creates the link after `base`, or the first link, with all proposals that may follow. Returns `None` if there
    /// are none.
    pub(in crate::nodes) fn after<'w>(
        base: Option<&Self>,
        proposals: impl IntoIterator<Item = (&'w Arc<str>, &'w Proposal)>,
    ) -> Option<Self> {
        let (mut count, mut sum) = base.map_or((0, 0), |base| (base.count, base.sum));
        let mut last = base.map_or_else(BTreeMap::new, |base| base.last.clone());
        let mut is_new = false;
        for (node, proposal) in proposals {
            let standing = last.get(node);
            if !proposal.follows(standing) {
                continue;
            }
            let counted = standing.filter(|standing| standing.boot == proposal.tally.boot);
            let counted = counted.map_or((0, 0), |counted| (counted.count, counted.sum));
            count = count.saturating_add(proposal.tally.count - counted.0);
            // 128 bits have room for 2^64 of the largest deltas.
            sum = sum.wrapping_add(proposal.tally.sum.wrapping_sub(counted.1));
            last.insert(Arc::clone(node), proposal.tally);
            is_new = true;
        }
        is_new.then(|| Self {
            value: value_of(count, sum, &last),
            count,
            sum,
            last,
        })
    }

    /// The stored form of the link.
    pub(in crate::nodes) const fn value(&self) -> &Value {
        &self.value
    }

    /// The number of operations in the link. It grows from link to link.
    pub(in crate::nodes) const fn count(&self) -> u64 {
        self.count
    }

    /// The counter's value.
    pub(in crate::nodes) const fn sum(&self) -> i128 {
        self.sum
    }

    /// The tally of a node in this link.
    pub(in crate::nodes) fn tally(&self, node: &str) -> Option<&Tally> {
        self.last.get(node)
    }

    /// Returns true if the proposal is done with: this link contains it, or it may not follow the link.
    pub(in crate::nodes) fn ends(&self, node: &str, proposal: &Proposal) -> bool {
        !proposal.follows(self.last.get(node))
    }
}

fn tallies(link: &Value) -> Option<BTreeMap<Arc<str>, Tally>> {
    let Value::Map(last) = link.get("last")? else {
        return None;
    };
    let mut tallies = BTreeMap::new();
    for (node, tally) in last.iter() {
        tallies.insert(Arc::clone(node), Tally::parse(tally)?);
    }
    Some(tallies)
}

fn value_of(count: u64, sum: i128, last: &BTreeMap<Arc<str>, Tally>) -> Value {
    let tally =
        |(node, tally): (&Arc<str>, &Tally)| (Arc::clone(node), Value::map(fields_of(tally)));
    let last = Value::map(last.iter().map(tally));
    Value::map([
        ("count", count.into()),
        ("sum", stored(sum)),
        ("last", last),
    ])
}

fn fields_of(tally: &Tally) -> [(&'static str, Value); 3] {
    [
        ("boot", tally.boot.into()),
        ("count", tally.count.into()),
        ("sum", stored(tally.sum)),
    ]
}

/// The stored form of an integer: text if it exceeds 64 bits, which JSON would turn into a floating-point number.
fn stored(sum: i128) -> Value {
    i64::try_from(sum).map_or_else(|_| Value::text(sum.to_string()), Value::from)
}

/// The count and the sum in a map.
fn totals(map: &Value) -> Option<(u64, i128)> {
    let sum = match map.get("sum")? {
        Value::Text(digits) => digits.parse().ok()?,
        sum => sum.as_int()?,
    };
    Some((natural(map, "count")?, sum))
}

fn natural(map: &Value, key: &str) -> Option<u64> {
    map.get(key)?
        .as_int()
        .and_then(|int| u64::try_from(int).ok())
}
