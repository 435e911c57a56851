//! The types with recorded states: a random change of each, and the value that a program reads.
//!
//! This file is compiled with the library of every recorded release, so it uses only what all of them have.

use std::fmt::Debug;

use quipu_crdt::{
    Added, Amount, AmountCounter, BoundedCounter, Cart, Causal, CausalContext, DotFun, DotStore,
    DwFlag, EwFlag, GCounter, GSet, HybridClock, HyperLogLog, Lattice, LwwRegister, MvRegister,
    OrMap, OrSet, PnCounter, ReplicaId, ResettableCounter, RwSet, Text, Unit, VersionVector,
    WindowedCounter, Writer, text,
};

/// A generator that gives the same numbers in every release.
#[derive(Clone)]
pub(crate) struct Dice(pub(crate) u64);

impl Dice {
    pub(crate) fn below(&mut self, end: usize) -> usize {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        usize::try_from((self.0 >> 33) % end.max(1) as u64).expect("below a `usize`")
    }

    pub(crate) fn pick<T: Clone>(&mut self, from: &[T]) -> T {
        from[self.below(from.len())].clone()
    }

    fn amount(&mut self) -> u64 {
        self.pick(&[
            0,
            1,
            2,
            7,
            300,
            (1 << 53) - 1,
            (1 << 53) + 1,
            1 << 60,
            u64::MAX / 2,
        ])
    }

    pub(crate) fn step(&mut self) -> i64 {
        let step = self.pick(&[
            0,
            1,
            2,
            7,
            300,
            (1 << 53) - 1,
            (1 << 53) + 1,
            i64::MAX / 2,
            i64::MAX,
        ]);
        self.pick(&[step, -step])
    }

    pub(crate) fn word(&mut self) -> String {
        self.pick(&[
            "",
            "a",
            "b",
            "milk",
            "7",
            "naïve",
            "👩‍👩‍👧",
            "\"\\\n\0",
            "a longer text, of more than a line or so",
        ])
        .into()
    }
}

/// A type with recorded states.
pub(crate) trait Subject: Lattice {
    /// Makes a random change and returns the delta, or an empty one if the change is refused.
    fn vary(&mut self, by: ReplicaId, dice: &mut Dice) -> Self;

    /// The value, as text that is the same in every release.
    fn show(&self) -> String;
}

fn list<T: Debug>(items: impl IntoIterator<Item = T>) -> String {
    format!("{:?}", items.into_iter().collect::<Vec<_>>())
}

/// The name of a replica or dot, as every release prints it.
fn names<T: ToString, V: Debug>(pairs: impl IntoIterator<Item = (T, V)>) -> String {
    list(
        pairs
            .into_iter()
            .map(|(name, value)| (name.to_string(), value)),
    )
}

impl Subject for GCounter {
    fn vary(&mut self, by: ReplicaId, dice: &mut Dice) -> Self {
        self.increment(by, dice.amount()).unwrap_or_default()
    }

    fn show(&self) -> String {
        format!("{} {}", self.value(), names(self.iter()))
    }
}

impl Subject for PnCounter {
    fn vary(&mut self, by: ReplicaId, dice: &mut Dice) -> Self {
        self.add(by, dice.step()).unwrap_or_default()
    }

    fn show(&self) -> String {
        format!("{} {}", self.value(), names(self.iter()))
    }
}

impl Subject for VersionVector {
    fn vary(&mut self, by: ReplicaId, dice: &mut Dice) -> Self {
        let dots = (0..=dice.below(3)).map(|_| self.next_dot(by).map(Self::up_to));
        dots.filter_map(Result::ok).last().unwrap_or_default()
    }

    fn show(&self) -> String {
        names(self.iter())
    }
}

impl Subject for CausalContext {
    fn vary(&mut self, by: ReplicaId, dice: &mut Dice) -> Self {
        let dots = (0..=dice.below(3)).map(|_| self.next_dot(by).map(Self::of));
        dots.filter_map(Result::ok).last().unwrap_or_default()
    }

    fn show(&self) -> String {
        names(
            self.ranges()
                .map(|(replica, first, last)| (replica, (first, last))),
        )
    }
}

impl Subject for BoundedCounter {
    fn vary(&mut self, by: ReplicaId, dice: &mut Dice) -> Self {
        let amount = dice.amount();
        let others = self.replicas().collect::<Vec<_>>();
        match dice.below(4) {
            0 => self.decrement(by, amount).unwrap_or_default(),
            1 if !others.is_empty() => self
                .transfer(by, dice.pick(&others), amount)
                .unwrap_or_default(),
            _ => self.increment(by, amount).unwrap_or_default(),
        }
    }

    fn show(&self) -> String {
        format!(
            "{} {} {}",
            self.value(),
            names(self.holders()),
            self.oversold()
        )
    }
}

impl Subject for WindowedCounter<1000, 5, 7> {
    fn vary(&mut self, by: ReplicaId, dice: &mut Dice) -> Self {
        let time = self.watermark().unwrap_or(1_700_000_000_000) + 500 * dice.below(5) as u64;
        let time = dice.pick(&[time, time, time.saturating_sub(9000)]);
        self.add(by, time, dice.amount(), u64::MAX)
            .map_or_else(|_| Self::default(), Added::into_delta)
    }

    fn show(&self) -> String {
        let now = self.watermark().map(|time| self.value(time).ok());
        format!(
            "{now:?} {} {}",
            list(self.buckets()),
            self.late_by_replica().show()
        )
    }
}

/// A unit for amounts.
pub(crate) enum Eur {}

impl Unit for Eur {
    const CODE: &'static str = "EUR";
    const SCALE: u8 = 2;
}

impl Subject for AmountCounter<Eur> {
    fn vary(&mut self, by: ReplicaId, dice: &mut Dice) -> Self {
        self.add(by, Amount::from_minor(dice.step().into()))
            .unwrap_or_default()
    }

    fn show(&self) -> String {
        self.value().to_string()
    }
}

impl Subject for HyperLogLog {
    fn vary(&mut self, _: ReplicaId, dice: &mut Dice) -> Self {
        let many = dice.pick(&[1, 1, 10, 2000]);
        (0..many).fold(Self::default(), |sum, _| {
            sum.joined(&self.add_number(dice.amount() ^ dice.below(1 << 30) as u64))
        })
    }

    fn show(&self) -> String {
        self.value().to_string()
    }
}

impl Subject for GSet<String> {
    fn vary(&mut self, _: ReplicaId, dice: &mut Dice) -> Self {
        self.insert(dice.word())
    }

    fn show(&self) -> String {
        list(self)
    }
}

impl Subject for LwwRegister<String> {
    fn vary(&mut self, by: ReplicaId, dice: &mut Dice) -> Self {
        let now = self.timestamp().map_or(5000, |time| time.millis) + dice.below(2) as u64;
        self.set(
            by,
            &mut HybridClock::new(1 << 60),
            dice.pick(&[now, now, now + (1 << 53)]),
            dice.word(),
        )
        .unwrap_or_default()
    }

    fn show(&self) -> String {
        let time = self.timestamp().map(|time| (time.millis, time.counter));
        format!(
            "{:?} {time:?} {:?}",
            self.value(),
            self.writer().map(|by| by.to_string())
        )
    }
}

impl Subject for Text {
    fn vary(&mut self, by: ReplicaId, dice: &mut Dice) -> Self {
        let len = self.len(text::Unit::Chars);
        let at = |position| text::Offset::Chars(position);
        let from = dice.below(len + 1);
        let many = dice.below(6);
        match dice.below(4) {
            0 => self.delete(by, at(from)..at((from + many).min(len))),
            1 => self.delete(by, at(len.saturating_sub(many))..at(len)),
            _ => self.insert(by, at(dice.pick(&[from, len])), &dice.word()),
        }
        .unwrap_or_default()
    }

    fn show(&self) -> String {
        format!("{:?} {}", self.to_string(), names(self.version().iter()))
    }
}

/// A dot store, which becomes a state with a causal context.
pub(crate) trait Store: DotStore {
    fn vary(&mut self, writer: &mut Writer<'_>, dice: &mut Dice) -> Self;

    fn show(&self) -> String;
}

impl<S: Store> Subject for Causal<S> {
    fn vary(&mut self, by: ReplicaId, dice: &mut Dice) -> Self {
        self.apply(by, |store, writer| store.vary(writer, dice))
    }

    fn show(&self) -> String {
        format!("{} {}", self.store().show(), self.context().show())
    }
}

impl Store for ResettableCounter {
    fn vary(&mut self, writer: &mut Writer<'_>, dice: &mut Dice) -> Self {
        match dice.below(6) {
            0 => self.reset(writer),
            _ => self.add(writer, dice.step()).unwrap_or_default(),
        }
    }

    fn show(&self) -> String {
        format!("{} {}", self.value(), self.steps())
    }
}

impl<T: Element> Store for OrSet<T> {
    fn vary(&mut self, writer: &mut Writer<'_>, dice: &mut Dice) -> Self {
        match dice.below(12) {
            0 => self.clear(writer),
            1..5 => self.remove(writer, &T::roll(dice)),
            _ => self.add(writer, T::roll(dice)).unwrap_or_default(),
        }
    }

    fn show(&self) -> String {
        list(
            self.value()
                .into_iter()
                .map(|element| (element, self.dots_of(element).count())),
        )
    }
}

/// An element of a set, or a key of a map.
pub(crate) trait Element: Clone + Ord + std::hash::Hash + Debug {
    fn roll(dice: &mut Dice) -> Self;
}

impl Element for String {
    fn roll(dice: &mut Dice) -> Self {
        dice.word()
    }
}

impl Element for u64 {
    fn roll(dice: &mut Dice) -> Self {
        dice.amount()
    }
}

impl Store for RwSet<String> {
    fn vary(&mut self, writer: &mut Writer<'_>, dice: &mut Dice) -> Self {
        match dice.below(3) {
            0 => self.remove(writer, dice.word()).unwrap_or_default(),
            _ => self.add(writer, dice.word()).unwrap_or_default(),
        }
    }

    fn show(&self) -> String {
        format!("{:?} without {}", self.value(), list(self.removed()))
    }
}

impl Store for EwFlag {
    fn vary(&mut self, writer: &mut Writer<'_>, dice: &mut Dice) -> Self {
        match dice.below(3) {
            0 => self.disable(writer),
            _ => self.enable(writer).unwrap_or_default(),
        }
    }

    fn show(&self) -> String {
        self.value().to_string()
    }
}

impl Store for DwFlag {
    fn vary(&mut self, writer: &mut Writer<'_>, dice: &mut Dice) -> Self {
        let change = if dice.below(3) == 0 {
            self.disable(writer)
        } else {
            self.enable(writer)
        };
        change.unwrap_or_default()
    }

    fn show(&self) -> String {
        self.value().to_string()
    }
}

impl Store for MvRegister<String> {
    fn vary(&mut self, writer: &mut Writer<'_>, dice: &mut Dice) -> Self {
        match dice.below(8) {
            0 => self.clear(writer),
            _ => self.write(writer, dice.word()).unwrap_or_default(),
        }
    }

    fn show(&self) -> String {
        names(self.siblings())
    }
}

impl<K: Element, S: Store> Store for OrMap<K, S> {
    fn vary(&mut self, writer: &mut Writer<'_>, dice: &mut Dice) -> Self {
        match dice.below(12) {
            0 => self.clear(writer),
            1..3 => self.remove(writer, &K::roll(dice)),
            _ => {
                let key = K::roll(dice);
                self.update(writer, key, |value, writer| {
                    Ok::<_, ()>(value.vary(writer, dice))
                })
                .unwrap_or_default()
            }
        }
    }

    fn show(&self) -> String {
        list(self.iter().map(|(key, value)| (key, value.show())))
    }
}

impl Store for Cart<String> {
    fn vary(&mut self, writer: &mut Writer<'_>, dice: &mut Dice) -> Self {
        let many = dice.pick(&[0, 1, 2, 3, u32::MAX]);
        let orders: Vec<_> = self.orders().map(|(dot, _)| dot).collect();
        match dice.below(9) {
            0 => Ok(self.remove(writer, &dice.word())),
            1 => self.set_quantity(writer, dice.word(), many),
            2 => self.set_note(writer, dice.word(), dice.word()),
            3 => self.checkout(writer),
            4 if !orders.is_empty() => self.close(writer, dice.pick(&orders)),
            _ => self.add(writer, dice.word(), many),
        }
        .unwrap_or_default()
    }

    fn show(&self) -> String {
        let lines = self
            .lines()
            .map(|(product, quantity)| (product, quantity, self.notes(product)));
        let orders = self.orders().map(|(dot, order)| {
            let lines = order
                .lines()
                .iter()
                .map(|line| (&line.product, line.quantity, &line.notes));
            (dot, (list(lines), order.taken().show()))
        });
        format!("{} ordered {}", list(lines), names(orders))
    }
}

impl<A: Store, B: Store> Store for (A, B) {
    fn vary(&mut self, writer: &mut Writer<'_>, dice: &mut Dice) -> Self {
        match dice.below(2) {
            0 => (self.0.vary(writer, dice), B::default()),
            _ => (A::default(), self.1.vary(writer, dice)),
        }
    }

    fn show(&self) -> String {
        format!("{} and {}", self.0.show(), self.1.show())
    }
}

impl Store for DotFun<String> {
    fn vary(&mut self, writer: &mut Writer<'_>, dice: &mut Dice) -> Self {
        let dots: Vec<_> = self.iter().map(|(dot, _)| dot).collect();
        if !dots.is_empty() && dice.below(3) == 0 {
            let dot = dice.pick(&dots);
            self.remove(dot);
            writer.forget(dot);
            return Self::default();
        }
        let Ok(dot) = writer.dot() else {
            return Self::default();
        };
        let word = dice.word();
        self.insert(dot, word.clone());
        Self::of(dot, word)
    }

    fn show(&self) -> String {
        names(self.iter())
    }
}
