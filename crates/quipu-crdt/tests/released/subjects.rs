//! The types with recorded states: a random change of each, and the value that a program reads.
//!
//! The changes must have the same effects and dots as in every recorded release.

use std::fmt::Debug;

use quipu_crdt::{
    Added, Amount, AmountCounter, BoundedCounter, Cart, Causal, CausalContext, DotFun, DotStore,
    DwFlag, EwFlag, GCounter, GSet, HybridClock, HyperLogLog, Lattice, LwwRegister, MvRegister,
    OrMap, OrSet, PnCounter, ReplicaId, ResettableCounter, RwSet, Text, Unit, VersionVector,
    WindowedCounter, Writer, text,
};

/// A linear congruential generator, so that the numbers are the same in every release.
#[derive(Clone)]
pub(crate) struct StableRng(pub(crate) u64);

impl StableRng {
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

    /// Draws an amount, often one that JavaScript cannot represent.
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

    /// Draws a signed amount.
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
    fn mutate(&mut self, by: ReplicaId, rng: &mut StableRng) -> Self;

    /// The value, as text that is the same in every release.
    fn show(&self) -> String;
}

fn list<T: Debug>(items: impl IntoIterator<Item = T>) -> String {
    format!("{:?}", items.into_iter().collect::<Vec<_>>())
}

/// Formats pairs whose first part, a replica or a dot, is printed with `Display`, which is the same in every release.
fn names<T: ToString, V: Debug>(pairs: impl IntoIterator<Item = (T, V)>) -> String {
    list(
        pairs
            .into_iter()
            .map(|(name, value)| (name.to_string(), value)),
    )
}

impl Subject for GCounter {
    fn mutate(&mut self, by: ReplicaId, rng: &mut StableRng) -> Self {
        self.increment(by, rng.amount()).unwrap_or_default()
    }

    fn show(&self) -> String {
        format!("{} {}", self.value(), names(self.iter()))
    }
}

impl Subject for PnCounter {
    fn mutate(&mut self, by: ReplicaId, rng: &mut StableRng) -> Self {
        self.add(by, rng.step()).unwrap_or_default()
    }

    fn show(&self) -> String {
        format!("{} {}", self.value(), names(self.iter()))
    }
}

impl Subject for VersionVector {
    fn mutate(&mut self, by: ReplicaId, rng: &mut StableRng) -> Self {
        let dots = (0..=rng.below(3)).map(|_| self.next_dot(by).map(Self::up_to));
        dots.filter_map(Result::ok).last().unwrap_or_default()
    }

    fn show(&self) -> String {
        names(self.iter())
    }
}

impl Subject for CausalContext {
    fn mutate(&mut self, by: ReplicaId, rng: &mut StableRng) -> Self {
        let dots = (0..=rng.below(3)).map(|_| self.next_dot(by).map(Self::of));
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
    fn mutate(&mut self, by: ReplicaId, rng: &mut StableRng) -> Self {
        let amount = rng.amount();
        let others = self.replicas().collect::<Vec<_>>();
        match rng.below(4) {
            0 => self.decrement(by, amount).unwrap_or_default(),
            1 if !others.is_empty() => self
                .transfer(by, rng.pick(&others), amount)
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
    fn mutate(&mut self, by: ReplicaId, rng: &mut StableRng) -> Self {
        let time = self.watermark().unwrap_or(1_700_000_000_000) + 500 * rng.below(5) as u64;
        let time = rng.pick(&[time, time, time.saturating_sub(9000)]);
        self.add(by, time, rng.amount(), u64::MAX)
            .map_or_else(|_| Self::default(), Added::into_delta)
    }

    fn show(&self) -> String {
        let now = self.watermark().map(|time| self.value(time).ok());
        let late = serde_json::json!(self)["late"].take();
        let late: GCounter = serde_json::from_value(late).expect("a counter");
        format!("{now:?} {} {}", list(self.buckets()), late.show())
    }
}

/// A unit for amounts.
pub(crate) enum Eur {}

impl Unit for Eur {
    const CODE: &'static str = "EUR";
    const SCALE: u8 = 2;
}

impl Subject for AmountCounter<Eur> {
    fn mutate(&mut self, by: ReplicaId, rng: &mut StableRng) -> Self {
        self.add(by, Amount::from_minor(rng.step().into()))
            .unwrap_or_default()
    }

    fn show(&self) -> String {
        self.value().to_string()
    }
}

impl Subject for HyperLogLog {
    fn mutate(&mut self, _: ReplicaId, rng: &mut StableRng) -> Self {
        let many = rng.pick(&[1, 1, 10, 2000]);
        (0..many).fold(Self::default(), |sum, _| {
            sum.joined(&self.add_number(rng.amount() ^ rng.below(1 << 30) as u64))
        })
    }

    fn show(&self) -> String {
        self.value().to_string()
    }
}

impl Subject for GSet<String> {
    fn mutate(&mut self, _: ReplicaId, rng: &mut StableRng) -> Self {
        self.add(rng.word())
    }

    fn show(&self) -> String {
        list(self)
    }
}

impl Subject for LwwRegister<String> {
    fn mutate(&mut self, by: ReplicaId, rng: &mut StableRng) -> Self {
        let now = self.timestamp().map_or(5000, |time| time.millis) + rng.below(2) as u64;
        self.set(
            by,
            &mut HybridClock::new(1 << 60),
            rng.pick(&[now, now, now + (1 << 53)]),
            rng.word(),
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
    fn mutate(&mut self, by: ReplicaId, rng: &mut StableRng) -> Self {
        let len = self.len(text::OffsetUnit::Chars);
        let at = |position| text::Offset::Chars(position);
        let from = rng.below(len + 1);
        let many = rng.below(6);
        match rng.below(4) {
            0 => self.delete(by, at(from)..at((from + many).min(len))),
            1 => self.delete(by, at(len.saturating_sub(many))..at(len)),
            _ => self.insert(by, at(rng.pick(&[from, len])), &rng.word()),
        }
        .unwrap_or_default()
    }

    fn show(&self) -> String {
        format!("{:?} {}", self.to_string(), names(self.version().iter()))
    }
}

/// A dot store, which becomes a state with a causal context.
pub(crate) trait Store: DotStore {
    fn mutate(&mut self, writer: &mut Writer<'_>, rng: &mut StableRng) -> Self;

    fn show(&self) -> String;
}

impl<S: Store> Subject for Causal<S> {
    fn mutate(&mut self, by: ReplicaId, rng: &mut StableRng) -> Self {
        self.change_infallible(by, |store, writer| store.mutate(writer, rng))
    }

    fn show(&self) -> String {
        format!("{} {}", self.store().show(), self.context().show())
    }
}

impl Store for ResettableCounter {
    fn mutate(&mut self, writer: &mut Writer<'_>, rng: &mut StableRng) -> Self {
        match rng.below(6) {
            0 => self.reset(writer),
            _ => self.add(writer, rng.step()).unwrap_or_default(),
        }
    }

    fn show(&self) -> String {
        format!("{} {}", self.value(), self.steps())
    }
}

impl<T: Element> Store for OrSet<T> {
    fn mutate(&mut self, writer: &mut Writer<'_>, rng: &mut StableRng) -> Self {
        match rng.below(12) {
            0 => self.clear(writer),
            1..5 => self.remove(writer, &T::random(rng)),
            _ => self.add(writer, T::random(rng)).unwrap_or_default(),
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
    fn random(rng: &mut StableRng) -> Self;
}

impl Element for String {
    fn random(rng: &mut StableRng) -> Self {
        rng.word()
    }
}

impl Element for u64 {
    fn random(rng: &mut StableRng) -> Self {
        rng.amount()
    }
}

impl Store for RwSet<String> {
    fn mutate(&mut self, writer: &mut Writer<'_>, rng: &mut StableRng) -> Self {
        match rng.below(3) {
            0 => self.remove(writer, rng.word()).unwrap_or_default(),
            _ => self.add(writer, rng.word()).unwrap_or_default(),
        }
    }

    fn show(&self) -> String {
        format!("{:?} without {}", self.value(), list(self.removed()))
    }
}

impl Store for EwFlag {
    fn mutate(&mut self, writer: &mut Writer<'_>, rng: &mut StableRng) -> Self {
        match rng.below(3) {
            0 => self.disable(writer),
            _ => self.enable(writer).unwrap_or_default(),
        }
    }

    fn show(&self) -> String {
        self.value().to_string()
    }
}

impl Store for DwFlag {
    fn mutate(&mut self, writer: &mut Writer<'_>, rng: &mut StableRng) -> Self {
        let change = if rng.below(3) == 0 {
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
    fn mutate(&mut self, writer: &mut Writer<'_>, rng: &mut StableRng) -> Self {
        match rng.below(8) {
            0 => self.clear(writer),
            _ => self.set(writer, rng.word()).unwrap_or_default(),
        }
    }

    fn show(&self) -> String {
        names(self.siblings())
    }
}

impl<K: Element, S: Store> Store for OrMap<K, S> {
    fn mutate(&mut self, writer: &mut Writer<'_>, rng: &mut StableRng) -> Self {
        match rng.below(12) {
            0 => self.reset_all(writer),
            1..3 => self.reset_key(writer, &K::random(rng)),
            _ => {
                let key = K::random(rng);
                self.update(writer, key, |value, writer| {
                    Ok::<_, ()>(value.mutate(writer, rng))
                })
                .unwrap_or_default()
            }
        }
    }

    fn show(&self) -> String {
        list(self.iter().map(|(key, value)| (key, value.show())))
    }
}

/// Has the effect of `set_quantity`, without the annotation of what it has replaced.
fn set_with_one_dot(
    cart: &mut Cart<String>,
    writer: &mut Writer<'_>,
    product: String,
    quantity: u32,
) -> Cart<String> {
    let live = cart.dots();
    let mut annotated = Causal::from(cart.clone());
    annotated
        .set_quantity(writer.replica(), product.clone(), quantity)
        .expect("no overflow");
    let replaced = live.difference(&annotated.store().dots());

    let delta = Cart::<String>::default()
        .set_quantity(writer, product, quantity)
        .expect("no overflow");
    writer.forget_all(&replaced);
    DotStore::join(cart, &live, &delta, &replaced.joined(&delta.dots()));

    assert!(cart.lines().eq(annotated.lines()));
    delta
}

/// The records show the dots of later changes, so these changes write no annotations, which take further dots.
impl Store for Cart<String> {
    fn mutate(&mut self, writer: &mut Writer<'_>, rng: &mut StableRng) -> Self {
        let many = rng.pick(&[0, 1, 2, 3, u32::MAX]);
        let orders: Vec<_> = self.orders().map(|(dot, _)| dot).collect();
        match rng.below(9) {
            0 => Ok(self.remove(writer, &rng.word())),
            1 => Ok(set_with_one_dot(self, writer, rng.word(), many)),
            2 => self.set_note(writer, rng.word(), rng.word()),
            3 => self.checkout_without_receipts(writer),
            4 if !orders.is_empty() => self.cancel(writer, rng.pick(&orders)),
            _ => self.add(writer, rng.word(), many),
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
    fn mutate(&mut self, writer: &mut Writer<'_>, rng: &mut StableRng) -> Self {
        match rng.below(2) {
            0 => (self.0.mutate(writer, rng), B::default()),
            _ => (A::default(), self.1.mutate(writer, rng)),
        }
    }

    fn show(&self) -> String {
        format!("{} and {}", self.0.show(), self.1.show())
    }
}

impl Store for DotFun<String> {
    fn mutate(&mut self, writer: &mut Writer<'_>, rng: &mut StableRng) -> Self {
        let dots: Vec<_> = self.iter().map(|(dot, _)| dot).collect();
        if !dots.is_empty() && rng.below(3) == 0 {
            let dot = rng.pick(&dots);
            self.remove(dot);
            writer.forget(dot);
            return Self::default();
        }
        let Ok(dot) = writer.dot() else {
            return Self::default();
        };
        let word = rng.word();
        self.insert(dot, word.clone());
        Self::of(dot, word)
    }

    fn show(&self) -> String {
        names(self.iter())
    }
}
