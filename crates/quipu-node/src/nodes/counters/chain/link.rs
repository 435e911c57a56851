//! A link: one version of the stored value, with the counter's sum and each node's latest tally.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::{KvError, Value};

/// The running totals of all operations that one incarnation of a node has received so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::nodes::counters) struct Tally {
    /// The boot number of the incarnation.
    pub(in crate::nodes::counters) boot: u64,
    /// The number of operations, reads included.
    pub(in crate::nodes::counters) count: u64,
    /// The sum of their deltas.
    pub(in crate::nodes::counters) sum: i128,
}

/// A tally that a node asks to put into the chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::nodes::counters) struct Proposal {
    pub(in crate::nodes::counters) tally: Tally,
    /// The boot number of the earlier incarnation whose tally this proposal replaces, if the node has seen such a tally
    /// in the chain.
    pub(in crate::nodes::counters) replaces: Option<u64>,
}

/// One version of the value under the chain's key, both encoded and parsed.
#[derive(Clone, Debug)]
pub(in crate::nodes::counters) struct Link {
    /// The encoded link, which a swap must present as the expected value.
    value: Value,
    count: u64,
    sum: i128,
    /// The latest tally of each node, by its name.
    last: BTreeMap<Arc<str>, Tally>,
}

/// The exclusive upper bound of a tally's count. It is far below `u64::MAX`, so further operations cannot overflow.
const COUNT_LIMIT: u64 = 1 << 48;

impl Proposal {
    /// Returns true if the proposal may replace `stored`, the node's tally in the chain.
    ///
    /// Within an incarnation, the new tally must count more operations. A new incarnation must name the boot number of
    /// the stored tally in `replaces`, which proves that it is the later incarnation.
    fn can_replace(&self, stored: Option<&Tally>) -> bool {
        match stored {
            Some(stored) if stored.boot == self.tally.boot => stored.count < self.tally.count,
            stored => stored.map(|stored| stored.boot) == self.replaces,
        }
    }
}

impl Tally {
    /// Creates another node's tally. Returns `None` if the count is impossibly high.
    pub(in crate::nodes::counters) fn checked(boot: u64, count: u64, sum: i128) -> Option<Self> {
        (count < COUNT_LIMIT).then_some(Self { boot, count, sum })
    }

    fn parse(value: &Value) -> Option<Self> {
        let (count, sum) = parse_totals(value)?;
        Self::checked(u64_field(value, "boot")?, count, sum)
    }
}

impl Link {
    /// Parses a stored value. Only nodes write the key, but an unexpected value must not crash a node.
    pub(in crate::nodes::counters) fn parse(value: Value) -> Result<Self, KvError> {
        let (Some((count, sum)), Some(last)) = (parse_totals(&value), parse_tallies(&value)) else {
            let message = format!("`{value}` is not a link of the chain");
            return Err(KvError::Malformed(message.into()));
        };
        Ok(Self {
            value,
            count,
            sum,
            last,
        })
    }

    /// Creates the successor of `base`, or the first link, by applying every proposal that may replace its node's
    /// tally. Returns `None` if no proposal applies.
    pub(in crate::nodes::counters) fn after<'w>(
        base: Option<&Self>,
        proposals: impl IntoIterator<Item = (&'w Arc<str>, &'w Proposal)>,
    ) -> Option<Self> {
        let mut count = base.map_or(0, |base| base.count);
        let mut sum = base.map_or(0, |base| base.sum);
        let mut last = base.map_or_else(BTreeMap::new, |base| base.last.clone());

        let mut is_new = false;
        for (node, proposal) in proposals {
            let stored = last.get(node);
            if !proposal.can_replace(stored) {
                continue;
            }

            // Tallies are running totals. Add only the part that the link does not contain yet.
            let (old_count, old_sum) = match stored {
                Some(old) if old.boot == proposal.tally.boot => (old.count, old.sum),
                _ => (0, 0),
            };
            count = count.saturating_add(proposal.tally.count - old_count);
            // 128 bits have room for 2^64 of the largest deltas.
            sum = sum.wrapping_add(proposal.tally.sum.wrapping_sub(old_sum));
            last.insert(Arc::clone(node), proposal.tally);
            is_new = true;
        }

        if !is_new {
            return None;
        }
        Some(Self {
            value: encode_link(count, sum, &last),
            count,
            sum,
            last,
        })
    }

    /// The link as it is written to the store.
    pub(in crate::nodes::counters) const fn value(&self) -> &Value {
        &self.value
    }

    /// The number of operations in this link and all earlier ones. It grows with every link, so it also orders links.
    pub(in crate::nodes::counters) const fn count(&self) -> u64 {
        self.count
    }

    /// The counter's value.
    pub(in crate::nodes::counters) const fn sum(&self) -> i128 {
        self.sum
    }

    /// The tally of a node in this link.
    pub(in crate::nodes::counters) fn tally(&self, node: &str) -> Option<&Tally> {
        self.last.get(node)
    }

    /// Returns true if the proposal needs no more work, because this link contains it or makes it obsolete.
    pub(in crate::nodes::counters) fn resolves(&self, node: &str, proposal: &Proposal) -> bool {
        !proposal.can_replace(self.last.get(node))
    }
}

fn parse_tallies(link: &Value) -> Option<BTreeMap<Arc<str>, Tally>> {
    let Value::Map(last) = link.get("last")? else {
        return None;
    };

    let mut tallies = BTreeMap::new();
    for (node, tally) in last.iter() {
        tallies.insert(Arc::clone(node), Tally::parse(tally)?);
    }
    Some(tallies)
}

fn encode_link(count: u64, sum: i128, last: &BTreeMap<Arc<str>, Tally>) -> Value {
    let last = Value::map(
        last.iter()
            .map(|(node, tally)| (Arc::clone(node), encode_tally(tally))),
    );
    Value::map([
        ("count", count.into()),
        ("sum", encode_sum(sum)),
        ("last", last),
    ])
}

fn encode_tally(tally: &Tally) -> Value {
    Value::map([
        ("boot", tally.boot.into()),
        ("count", tally.count.into()),
        ("sum", encode_sum(tally.sum)),
    ])
}

/// Encodes a sum. A sum beyond 64 bits becomes text, because JSON would turn it into a floating-point number.
fn encode_sum(sum: i128) -> Value {
    match i64::try_from(sum) {
        Ok(small) => Value::from(small),
        Err(_) => Value::text(sum.to_string()),
    }
}

/// Parses the fields `count` and `sum` of a link or a tally.
fn parse_totals(map: &Value) -> Option<(u64, i128)> {
    let sum = match map.get("sum")? {
        Value::Text(digits) => digits.parse().ok()?,
        sum => sum.as_int()?,
    };
    Some((u64_field(map, "count")?, sum))
}

fn u64_field(map: &Value, key: &str) -> Option<u64> {
    map.get(key)?
        .as_int()
        .and_then(|int| u64::try_from(int).ok())
}
