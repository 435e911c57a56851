//! The classes without a causal context: counters, `HyperLogLog` and `VersionVector`.

use quipu_crdt::ReplicaId;
use quipu_crdt::wire::{self, Kind};
use wasm_bindgen::prelude::*;

use crate::failure::{Failure, signed, unsigned};
use crate::replica::{Change, Replica, record, replica_id};

/// A count that only goes up.
#[wasm_bindgen]
pub struct GCounter(Replica<quipu_crdt::GCounter>);

replica!(GCounter, Replica);

#[wasm_bindgen]
impl GCounter {
    /// Adds `amount`, by default 1, and returns the delta.
    pub fn increment(&mut self, amount: Option<f64>) -> Change {
        let amount = unsigned("amount", amount.unwrap_or(1.0))?;
        self.0.change(|counter, id| counter.increment(id, amount))
    }

    /// The sum of all known increments. It is exact up to 2^53.
    #[wasm_bindgen(getter)]
    pub fn value(&self) -> f64 {
        self.0.value() as f64
    }
}

/// A count that goes up and down. All concurrent changes are counted.
#[wasm_bindgen]
pub struct PnCounter(Replica<quipu_crdt::PnCounter>);

replica!(PnCounter, Replica);

#[wasm_bindgen]
impl PnCounter {
    /// Adds `change`, which may be negative, and returns the delta.
    pub fn add(&mut self, change: f64) -> Change {
        let change = signed("change", change)?;
        self.0.change(|counter, id| counter.add(id, change))
    }

    /// The sum of all known changes. It is exact up to 2^53.
    #[wasm_bindgen(getter)]
    pub fn value(&self) -> f64 {
        self.0.value() as f64
    }
}

/// A stock that never goes below zero, even while replicas are offline.
///
/// Each replica takes only what it holds rights for. `increment` creates rights, and `transfer` gives them to
/// another replica. A page that reloads is a new replica without rights, unless it continues under its old
/// incarnation.
#[wasm_bindgen]
pub struct BoundedCounter(Replica<quipu_crdt::BoundedCounter>);

replica!(BoundedCounter, Replica);

#[wasm_bindgen]
impl BoundedCounter {
    /// Adds `amount` to the stock, with the rights to take it here, and returns the delta.
    pub fn increment(&mut self, amount: f64) -> Change {
        let amount = unsigned("amount", amount)?;
        self.0.change(|stock, id| stock.increment(id, amount))
    }

    /// Takes `amount` from the stock and returns the delta.
    ///
    /// Throws if this replica does not hold enough rights. The message names replicas that hold some.
    pub fn decrement(&mut self, amount: f64) -> Change {
        let amount = unsigned("amount", amount)?;
        self.0.change(|stock, id| stock.decrement(id, amount))
    }

    /// Gives rights to another replica, named by its `id`, and returns the delta.
    pub fn transfer(&mut self, to: &str, amount: f64) -> Change {
        let to = replica_id("to", to)?;
        let amount = unsigned("amount", amount)?;
        self.0.change(|stock, id| stock.transfer(id, to, amount))
    }

    /// Takes over the rights of an earlier incarnation of this replica, named by its `id`, and returns the
    /// delta.
    ///
    /// Call it only if that incarnation has ended and all of its changes are here. Otherwise rights are used
    /// twice.
    pub fn inherit(&mut self, old: &str) -> Change {
        let old = replica_id("old", old)?;
        self.0.change(|stock, id| stock.inherit(old, id))
    }

    /// The amount in stock, as far as known here. It is exact up to 2^53.
    #[wasm_bindgen(getter)]
    pub fn value(&self) -> f64 {
        self.0.value() as f64
    }

    /// The amount that this replica may take.
    #[wasm_bindgen(getter)]
    pub fn rights(&self) -> f64 {
        self.0.rights(self.0.id) as f64
    }

    /// The amounts that replicas may take, by their ids, as far as known here.
    #[wasm_bindgen(getter, unchecked_return_type = "Record<string, number>")]
    pub fn holders(&self) -> JsValue {
        record(
            self.0
                .holders()
                .into_iter()
                .map(|(id, rights)| (id.to_string(), (rights as f64).into())),
        )
    }
}

/// A sum of money, as a [`quipu_crdt::PnCounter`] of minor units. It has the methods that `synchronised!` needs.
///
/// The library's `AmountCounter` has its unit in its type, but here the unit is known only at run time. So this type
/// adds the unit to the counter's bytes, and removes it again.
struct Amounts {
    minor: Replica<quipu_crdt::PnCounter>,
    id: ReplicaId,
    /// The name of the unit, such as `EUR`.
    code: String,
    decimals: u8,
}

impl Amounts {
    /// The bytes before the counter's own: version, kind, unit.
    fn head(&self) -> Vec<u8> {
        let head = Vec::from([wire::VERSION, Kind::AmountCounter as u8]);
        postcard::serialize_with_flavor(&(self.code.as_str(), self.decimals), head)
            .unwrap_or_default()
    }

    /// Converts an encoded `PnCounter` to an encoded `AmountCounter`. The header replaces its version and kind.
    fn with_unit(&self, counter: &[u8]) -> Vec<u8> {
        [&self.head(), &counter[2..]].concat()
    }

    /// The inverse of [`Self::with_unit`]. Fails if the bytes have another type or unit.
    fn without_unit(&self, bytes: &[u8]) -> Change {
        let rest = bytes.strip_prefix(self.head().as_slice()).ok_or_else(|| {
            let expected = format!(
                "expected a sum in {} with {} decimals",
                self.code, self.decimals
            );
            Failure::new(&expected)
        })?;
        Ok([&[wire::VERSION, Kind::PnCounter as u8], rest].concat())
    }

    fn join(&mut self, bytes: &[u8]) -> Result<bool, Failure> {
        self.minor.join(&self.without_unit(bytes)?)
    }

    fn check(&self, bytes: &[u8]) -> Result<(), Failure> {
        self.minor.check(&self.without_unit(bytes)?)
    }

    fn take_changed(&mut self) -> bool {
        self.minor.take_changed()
    }

    fn has_gaps(&self) -> bool {
        self.minor.has_gaps()
    }

    fn encode(&self) -> Vec<u8> {
        self.with_unit(&self.minor.encode())
    }

    fn version(&self) -> Vec<u8> {
        self.encode()
    }

    fn since(&self, version: &[u8]) -> Change {
        Ok(self.with_unit(&self.minor.since(&self.without_unit(version)?)?))
    }
}

/// A sum of money or of another unit with decimals. It counts whole minor units, such as cents, so it is
/// exact.
#[wasm_bindgen]
pub struct AmountCounter(Amounts);

synchronised!(AmountCounter);

#[wasm_bindgen]
impl AmountCounter {
    /// Creates an empty replica for a unit, such as `"EUR"` with 2 decimals. All replicas need the same unit.
    ///
    /// For name and incarnation see `PnCounter`.
    #[wasm_bindgen(constructor)]
    pub fn new(
        name: &str,
        unit: String,
        decimals: f64,
        incarnation: Option<f64>,
    ) -> Result<Self, Failure> {
        let decimals = unsigned("decimals", decimals)?;
        let minor = Replica::new(Some(name), incarnation)?;
        Ok(Self(Amounts {
            id: minor.id,
            minor,
            code: unit,
            decimals,
        }))
    }

    /// Adds an amount in minor units, which may be negative, and returns the delta: `add(1234n)` adds 12.34.
    pub fn add(&mut self, minor: i128) -> Change {
        let size = u64::try_from(minor.unsigned_abs()).map_err(|_| quipu_crdt::Overflow)?;
        let delta = self.0.minor.change(|counter, id| {
            if minor < 0 {
                counter.decrement(id, size)
            } else {
                counter.increment(id, size)
            }
        })?;
        Ok(self.0.with_unit(&delta))
    }

    /// The sum in minor units. It is exact.
    #[wasm_bindgen(getter)]
    pub fn value(&self) -> i128 {
        self.0.minor.value()
    }

    /// The sum with its decimals and unit: `12.34 EUR`.
    #[wasm_bindgen(js_name = toString)]
    pub fn text(&self) -> String {
        let Amounts {
            minor,
            code,
            decimals,
            ..
        } = &self.0;
        let (sum, decimals) = (minor.value(), usize::from(*decimals));
        let digits = format!("{:0>width$}", sum.unsigned_abs(), width = decimals + 1);
        let (whole, fraction) = digits.split_at(digits.len() - decimals);
        let sign = if sum < 0 { "-" } else { "" };
        let point = if decimals > 0 { "." } else { "" };
        format!("{sign}{whole}{point}{fraction} {code}")
    }
}

/// An estimate of the number of distinct elements. It has a standard error of 2.3 %, and takes 1.5 KB.
#[wasm_bindgen]
pub struct HyperLogLog(Replica<quipu_crdt::HyperLogLog>);

replica!(HyperLogLog, Replica);

#[wasm_bindgen]
impl HyperLogLog {
    /// Adds an element and returns the delta.
    pub fn add(&mut self, element: &str) -> Vec<u8> {
        self.0.apply(|sketch, _| sketch.add(element.as_bytes()))
    }

    /// The estimated number of different elements.
    #[wasm_bindgen(getter)]
    pub fn value(&self) -> f64 {
        self.0.value() as f64
    }
}

/// A version vector: the number of changes of each replica. It tells whether one state includes another.
#[wasm_bindgen]
pub struct VersionVector(Replica<quipu_crdt::VersionVector>);

replica!(VersionVector, Replica);

#[wasm_bindgen]
impl VersionVector {
    /// Counts a change of this replica and returns the delta.
    pub fn next(&mut self) -> Change {
        self.0
            .change(|versions, id| versions.next_dot(id).map(quipu_crdt::VersionVector::up_to))
    }

    /// The numbers of changes, by the ids of the replicas.
    #[wasm_bindgen(getter, unchecked_return_type = "Record<string, number>")]
    pub fn value(&self) -> JsValue {
        record(
            self.0
                .iter()
                .map(|(id, changes)| (id.to_string(), (changes as f64).into())),
        )
    }
}
