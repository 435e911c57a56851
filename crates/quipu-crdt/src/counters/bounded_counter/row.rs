//! The rights that one replica created, consumed and gave away. Only the replica changes its row, and the row
//! only grows.

use alloc::collections::BTreeMap;
use core::fmt;

use crate::causality::slots::{Count, Slots};
use crate::{Lattice, ReplicaId};

#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct Row {
    pub(super) created: u64,
    pub(super) consumed: u64,
    /// The sum of the transfers to each other replica.
    pub(super) given: Slots<Count>,
}

impl Row {
    /// The balance of this row, ignoring incoming transfers. It is below 0 if the replica has spent transferred rights.
    pub(super) fn own_balance(&self) -> i128 {
        i128::from(self.created) - i128::from(self.consumed) - self.given.total().cast_signed()
    }

    /// Adds the effects of this row, which belongs to `owner`, to the rights of each replica.
    pub(super) fn add_to_balances(
        &self,
        owner: ReplicaId,
        balances: &mut BTreeMap<ReplicaId, i128>,
    ) {
        *balances.entry(owner).or_default() += self.own_balance();
        for (to, Count(amount)) in self.given.iter() {
            *balances.entry(to).or_default() += i128::from(amount);
        }
    }
}

impl Lattice for Row {
    fn join(&mut self, other: &Self) {
        self.created = self.created.max(other.created);
        self.consumed = self.consumed.max(other.consumed);
        self.given.join(&other.given);
    }

    fn includes(&self, other: &Self) -> bool {
        self.created >= other.created
            && self.consumed >= other.consumed
            && self.given.includes(&other.given)
    }

    /// Returns the whole row or nothing. A row without its outgoing transfers would show rights that are gone.
    fn difference(&self, known: &Self) -> Self {
        if known.includes(self) {
            Self::default()
        } else {
            self.clone()
        }
    }
}

impl fmt::Debug for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "+{} -{}", self.created, self.consumed)?;
        self.given
            .iter()
            .try_for_each(|(to, Count(amount))| write!(f, " {to}:{amount}"))
    }
}

/// Checks the laws for every order of the numbers, including rows that no single replica can have: a join
/// only compares.
#[cfg(test)]
mod tests {
    extern crate std;

    use super::*;
    use crate::NodeName;

    fn laws(a: &Row, b: &Row, c: &Row) {
        let ab = a.clone().joined(b);
        assert_eq!(ab, b.clone().joined(a));
        assert_eq!(ab.clone().joined(c), a.clone().joined(&b.clone().joined(c)));
        assert_eq!(a.clone().joined(a), *a);
        assert_eq!(a.includes(b), ab == *a);
        assert_eq!(b.clone().joined(&a.difference(b)), ab);
        assert_eq!(a.difference(b).is_bottom(), b.includes(a));
    }

    type Shape = fn(u64, u64, [ReplicaId; 2]) -> Row;

    /// Checks three rows of two numbers each. Numbers from 0 to 6 cover every weak order of six, absent
    /// numbers included.
    #[test]
    #[ignore = "slow: exhaustive search"]
    fn the_laws_hold_for_every_order_of_the_numbers() {
        let [n1, n2] = ["n1", "n2"].map(|name| ReplicaId::new(NodeName::new(name), 1));
        let shapes: [Shape; 4] = [
            |created, consumed, _| Row {
                created,
                consumed,
                ..Row::default()
            },
            |created, gift, [n1, _]| Row {
                created,
                given: Slots::of(n1, Count(gift)),
                ..Row::default()
            },
            |consumed, gift, [n1, _]| Row {
                consumed,
                given: Slots::of(n1, Count(gift)),
                ..Row::default()
            },
            |one, two, [n1, n2]| {
                let given = Slots::of(n1, Count(one)).joined(&Slots::of(n2, Count(two)));
                Row {
                    given,
                    ..Row::default()
                }
            },
        ];

        let mut cases = 0;
        for shape in shapes {
            for code in 0..7_u64.pow(6) {
                let number = |digit: u32| code / 7_u64.pow(digit) % 7;
                let [a, b, c] = [0, 2, 4].map(|at| shape(number(at), number(at + 1), [n1, n2]));
                laws(&a, &b, &c);
                cases += 1;
            }
        }

        std::println!("{cases} orders of a bounded counter's rows");
        assert_eq!(cases, 4 * 117_649);
    }
}
