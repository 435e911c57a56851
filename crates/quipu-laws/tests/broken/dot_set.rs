//! A simple add-wins set with an optional mistake.

use std::collections::{BTreeMap, BTreeSet};

use quipu_laws::{Past, Replica, Subject};

/// The replica that made an add, and that replica's counter.
type Dot = (Replica, u32);

/// The mistakes of a [`DotSet`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mistake {
    None,
    /// If both sides have an element, a join keeps all its dots, even those that one side has removed.
    KeepsWhatBothHave,
    /// A join merges the other side's causal context after the first element, instead of after the last.
    AdvancedContext,
    /// The newest dot of a replica counts as unseen: the test for a seen dot has `>` instead of `>=`.
    GreaterOrEqual,
    /// Seeing a dot counts as having seen all earlier ones, although deltas may arrive out of order.
    NoGaps,
    /// A remove's delta is the remover's whole state, not only the removed dots.
    RemoveClaimsAll,
    /// After losing its state, a node keeps its old replica id.
    SameIdAfterLoss,
    /// The delta of the changes that another replica lacks leaves out removals.
    DeltaWithoutRemovals,
    /// The encoding drops removed dots from the causal context.
    EncodesOnlyLiveDots,
    /// Removed elements are dropped from the context, to save space.
    ForgetsRemovedDots,
}

/// All mistakes. [`DotSet`] takes an index into this array, because a const parameter cannot be an enum.
pub(crate) const MISTAKES: [Mistake; 10] = [
    Mistake::None,
    Mistake::KeepsWhatBothHave,
    Mistake::AdvancedContext,
    Mistake::GreaterOrEqual,
    Mistake::NoGaps,
    Mistake::RemoveClaimsAll,
    Mistake::SameIdAfterLoss,
    Mistake::DeltaWithoutRemovals,
    Mistake::EncodesOnlyLiveDots,
    Mistake::ForgetsRemovedDots,
];

/// An add-wins set with the mistake `MISTAKES[MISTAKE]`.
#[derive(Clone, Debug)]
pub(crate) struct DotSet<const MISTAKE: usize> {
    replica: Replica,
    state: State,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct State {
    /// The elements, each with the dots of its adds that are not removed.
    alive: BTreeMap<u8, BTreeSet<Dot>>,
    /// The causal context.
    seen: BTreeSet<Dot>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Add(u8),
    Remove(u8),
}

use Operation::{Add, Remove};

impl<const MISTAKE: usize> DotSet<MISTAKE> {
    const ACTIVE_MISTAKE: Mistake = MISTAKES[MISTAKE];

    fn next_dot(&self) -> Dot {
        let mine = self
            .state
            .seen
            .iter()
            .filter(|(replica, _)| *replica == self.replica);
        (
            self.replica,
            mine.map(|(_, number)| *number).max().unwrap_or(0) + 1,
        )
    }

    fn has_seen(state: &State, dot: Dot) -> bool {
        match Self::ACTIVE_MISTAKE {
            Mistake::NoGaps => state
                .seen
                .iter()
                .any(|seen| seen.0 == dot.0 && seen.1 >= dot.1),
            Mistake::GreaterOrEqual => state
                .seen
                .iter()
                .any(|seen| seen.0 == dot.0 && seen.1 > dot.1),
            _ => state.seen.contains(&dot),
        }
    }

    fn join(&mut self, other: &State) {
        let ours = self.state.clone();
        let mut seen_here = ours.clone();
        let elements: BTreeSet<u8> = ours
            .alive
            .keys()
            .chain(other.alive.keys())
            .copied()
            .collect();

        for element in elements {
            let nothing = BTreeSet::new();
            let mine = ours.alive.get(&element).unwrap_or(&nothing);
            let theirs = other.alive.get(&element).unwrap_or(&nothing);
            let keeps_all = Self::ACTIVE_MISTAKE == Mistake::KeepsWhatBothHave
                && !mine.is_empty()
                && !theirs.is_empty();
            let live = |dot: &Dot| match (mine.contains(dot), theirs.contains(dot)) {
                (true, false) => keeps_all || !Self::has_seen(other, *dot),
                (false, true) => keeps_all || !Self::has_seen(&seen_here, *dot),
                (here, there) => here && there,
            };

            let kept: BTreeSet<Dot> = mine.union(theirs).copied().filter(live).collect();
            if kept.is_empty() {
                self.state.alive.remove(&element);
            } else {
                self.state.alive.insert(element, kept);
            }
            if Self::ACTIVE_MISTAKE == Mistake::AdvancedContext {
                seen_here.seen.extend(&other.seen);
            }
        }

        self.state.seen.extend(&other.seen);
    }

    fn add(&mut self, element: u8) -> State {
        let dot = self.next_dot();
        let replaced = self
            .state
            .alive
            .insert(element, BTreeSet::from([dot]))
            .unwrap_or_default();
        self.state.seen.insert(dot);
        let mut delta = State::default();
        delta.alive.insert(element, BTreeSet::from([dot]));
        delta.seen = replaced;
        delta.seen.insert(dot);
        delta
    }

    fn remove(&mut self, element: u8) -> State {
        let removed = self.state.alive.remove(&element).unwrap_or_default();
        if Self::ACTIVE_MISTAKE == Mistake::ForgetsRemovedDots {
            self.state.seen.retain(|dot| !removed.contains(dot));
        }
        let claims_all = Self::ACTIVE_MISTAKE == Mistake::RemoveClaimsAll;
        // Live dots stay alive at the receiver; removed ones do not.
        let alive = if claims_all {
            self.state.alive.clone()
        } else {
            BTreeMap::new()
        };
        State {
            alive,
            seen: if claims_all {
                self.state.seen.clone()
            } else {
                removed
            },
        }
    }
}

impl<const MISTAKE: usize> Subject for DotSet<MISTAKE> {
    type Operation = Operation;
    type Delta = State;
    type View = BTreeSet<u8>;

    fn new(mut replica: Replica) -> Self {
        if Self::ACTIVE_MISTAKE == Mistake::SameIdAfterLoss {
            replica.incarnation = 1;
        }
        Self {
            replica,
            state: State::default(),
        }
    }

    fn alphabet() -> Vec<Operation> {
        vec![Add(1), Remove(1), Add(2)]
    }

    fn extra_operations() -> Vec<Operation> {
        vec![Remove(2), Add(3)]
    }

    fn edit(&mut self, operation: &Operation) -> Option<State> {
        Some(match operation {
            Add(element) => self.add(*element),
            Remove(element) => self.remove(*element),
        })
    }

    fn receive(&mut self, delta: &State) {
        self.join(delta);
    }

    fn pull(&mut self, other: &Self) {
        self.join(&other.state);
    }

    fn view(&self) -> BTreeSet<u8> {
        self.state.alive.keys().copied().collect()
    }

    fn specification(past: Past<'_, Operation>) -> BTreeSet<u8> {
        let standing = past.standing(|later, earlier| match earlier {
            Add(element) => matches!(later, Add(other) | Remove(other) if other == element),
            Remove(_) => false,
        });
        let adds = past.iter().filter(|(id, _)| standing.contains(*id));
        adds.filter_map(|(_, record)| {
            if let Add(element) = record.operation {
                Some(element)
            } else {
                None
            }
        })
        .collect()
    }

    fn same(&self, other: &Self) -> bool {
        self.state == other.state
    }

    fn recode(&self) -> Result<Self, String> {
        let mut copy = self.clone();
        if Self::ACTIVE_MISTAKE == Mistake::EncodesOnlyLiveDots {
            copy.state.seen = copy.state.alive.values().flatten().copied().collect();
        }
        Ok(copy)
    }

    fn delta_for(&self, other: &Self) -> Option<State> {
        let State { alive, seen } = &self.state;
        let unknown = |dots: &BTreeSet<Dot>| -> BTreeSet<Dot> {
            dots.difference(&other.state.seen).copied().collect()
        };
        let mut delta = State {
            alive: BTreeMap::new(),
            seen: unknown(seen),
        };
        for (element, dots) in alive {
            let dots = unknown(dots);
            if !dots.is_empty() {
                delta.alive.insert(*element, dots);
            }
        }
        if Self::ACTIVE_MISTAKE != Mistake::DeltaWithoutRemovals {
            let alive_here = |dot: &Dot| alive.values().any(|dots| dots.contains(dot));
            let there = other.state.alive.values().flatten().copied();
            delta
                .seen
                .extend(there.filter(|dot| seen.contains(dot) && !alive_here(dot)));
        }
        Some(delta)
    }

    fn describe(&self) -> String {
        format!("{:?} seen {:?}", self.state.alive, self.state.seen)
    }
}
