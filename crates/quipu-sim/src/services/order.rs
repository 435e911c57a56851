//! A total order with insertion in the middle: order maintenance by labels.
//!
//! Each position has a 64-bit label, and labels grow along the order, so comparing two positions compares two numbers.
//! If no label is free between two neighbours, all labels are spread evenly again; positions stay valid.

/// A position in an [`Order`]. Positions compare by their creation; their labels give the order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position(u32);

/// The order itself: a linked list in an arena. Nothing is ever removed.
#[derive(Debug)]
pub(super) struct Order {
    links: Vec<Link>,
    last: Position,
}

#[derive(Clone, Copy, Debug)]
struct Link {
    label: u64,
    next: Option<Position>,
}

/// The usual distance between labels. It is small compared with the range of labels, so that appending does not use up
/// the range, and large enough for many insertions at one position.
const STRIDE: u64 = 1 << 32;

impl Order {
    /// The position before everything.
    pub(super) const START: Position = Position(0);

    pub(super) fn new() -> Self {
        Self {
            links: vec![Link {
                label: 0,
                next: None,
            }],
            last: Self::START,
        }
    }

    /// The position after everything so far.
    pub(super) const fn last(&self) -> Position {
        self.last
    }

    /// The position that follows.
    pub(super) fn next(&self, position: Position) -> Option<Position> {
        self.link(position).next
    }

    /// The label of a position, for comparison. Insertions may change all labels, but never their order.
    pub(super) fn label(&self, position: Position) -> u64 {
        self.link(position).label
    }

    /// The later of two positions.
    pub(super) fn later(&self, one: Position, other: Position) -> Position {
        if self.label(one) >= self.label(other) {
            one
        } else {
            other
        }
    }

    /// Creates a position directly after `before`. Takes constant time, or linear time if no label is free there and
    /// all positions must be relabelled.
    pub(super) fn insert_after(&mut self, before: Position) -> Position {
        if self.room_after(before) < 2 {
            self.relabel();
        }

        let label = self.label(before) + (self.room_after(before) / 2).min(STRIDE);
        let position = Position(
            u32::try_from(self.links.len()).expect("a run has fewer than 2^32 operations"),
        );
        let next = self.next(before);
        self.links.push(Link { label, next });
        self.links[before.0 as usize].next = Some(position);

        if next.is_none() {
            self.last = position;
        }
        position
    }

    /// The distance to the next label.
    fn room_after(&self, position: Position) -> u64 {
        let end = self
            .next(position)
            .map_or(u64::MAX, |next| self.label(next));
        end - self.label(position)
    }

    /// Relabels all positions at equal distances.
    fn relabel(&mut self) {
        let stride = u64::MAX / (self.links.len() as u64 + 1);
        let mut label = 0;
        let mut at = Some(Self::START);
        while let Some(position) = at {
            self.links[position.0 as usize].label = label;
            label += stride;
            at = self.next(position);
        }
    }

    fn link(&self, position: Position) -> &Link {
        &self.links[position.0 as usize]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quipu_node::Rng;

    fn walk(order: &Order) -> Vec<Position> {
        std::iter::successors(Some(Order::START), |position| order.next(*position)).collect()
    }

    #[test]
    fn labels_follow_a_plain_list_wherever_things_are_inserted() {
        for seed in 0..20 {
            let mut rng = Rng::new(seed);
            let mut order = Order::new();
            let mut list = vec![Order::START];
            for _ in 0..2000 {
                // Mostly around one position, so that labels run out.
                let index = if rng.chance(0.9) {
                    0
                } else {
                    rng.index(list.len())
                };
                let position = order.insert_after(list[index]);
                list.insert(index + 1, position);
            }
            assert_eq!(walk(&order), list, "seed {seed}");
            assert!(
                list.is_sorted_by_key(|position| order.label(*position)),
                "seed {seed}"
            );
            assert_eq!(order.last(), list[list.len() - 1]);
        }
    }
}
