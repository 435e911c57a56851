//! The types that an [`AnyState`](super::AnyState) can hold. Each is a *class* of the npm package: a name, a type of
//! this crate, and a conversion of its state to a plain JSON value.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::AnyError;
use super::erased::{
    Class, Codec, Currency, DayCounter, Erased, HourCounter, MinuteCounter, Typed,
};
use crate::wire::{self, DecodeError, Encoded, Kind, VERSION};
use crate::{
    BoundedCounter, Cart, Causal, Document, Dot, DotStore, DwFlag, EwFlag, GCounter, GSet,
    HyperLogLog, Json, LwwRegister, MvRegister, OrMap, OrSet, Order, PnCounter, PnCounterMap,
    ResettableCounter, RwSet, Text, VersionVector, Versioned,
};

/// Decodes a state of one class. Returns `None` for bytes of another class.
type Decoder = fn(&[u8]) -> Option<Result<Box<dyn Erased>, DecodeError>>;

/// Builds a [`Decoder`] for each line `name: type => its plain value`, and appends that of `AmountClass`.
macro_rules! decoders {
    ($($name:literal: $type:ty => $value:expr;)+) => {
        &[$(|bytes| StaticClass::<$type> { name: $name, value: $value }.decode(bytes),)+ AmountClass::decode]
    };
}

/// The decoders of all classes. `Text` comes first, because only it reads the short encoding of text
/// deltas, which has no [`Kind`] byte.
const DECODERS: &[Decoder] = decoders! {
    "Text": Text => |text, _| text.to_string().into();
    "Cart": Causal<Cart<String>> => |state, _| cart(state);
    "Document": Causal<Document> => |document, _| document.value();
    "GCounter": GCounter => |counter, _| number(counter.value());
    "PnCounter": PnCounter => |counter, _| number(counter.value());
    "ResettableCounter": Causal<ResettableCounter> => |counter, _| number(counter.value());
    "BoundedCounter": BoundedCounter => |stock, _| number(stock.value());
    "MinuteCounter": MinuteCounter => |events, now| events.value(now).map_or(Json::Null, number);
    "HourCounter": HourCounter => |events, now| events.value(now).map_or(Json::Null, number);
    "DayCounter": DayCounter => |events, now| events.value(now).map_or(Json::Null, number);
    "HyperLogLog": HyperLogLog => |sketch, _| number(sketch.value());
    "VersionVector": VersionVector => |versions, _| version_vector(versions);
    "GSet": GSet<String> => |set, _| strings(set.iter().collect());
    "OrSet": Causal<OrSet<String>> => |set, _| strings(set.value());
    "RwSet": Causal<RwSet<String>> => |set, _| strings(set.value());
    "EwFlag": Causal<EwFlag> => |flag, _| flag.value().into();
    "DwFlag": Causal<DwFlag> => |flag, _| flag.value().into();
    "MvRegister": Causal<MvRegister<String>> => |register, _| strings(register.value());
    "LwwRegister": LwwRegister<String> => |register, _| register.value().cloned().map_or(Json::Null, Json::Text);
    "SetMap": Map<OrSet<String>> => |map, _| object(map, |set| strings(set.value()));
    "CounterMap": Map<ResettableCounter> => |map, _| object(map, |counter| number(counter.value()));
    "PnCounterMap": PnCounterMap<String> => |map, _| counts(map);
    "RegisterMap": Map<MvRegister<String>> => |map, _| object(map, |register| strings(register.value()));
};

type Map<V> = Causal<OrMap<String, V>>;

/// The budget for the shipments of a cart. Comparing duplicates takes quadratic time, and clients choose their number.
const MAX_SHIPMENT_COST: usize = 1 << 19;

/// Decodes a state of the class that the bytes name.
pub(super) fn decode(bytes: &[u8]) -> Result<Box<dyn Erased>, AnyError> {
    let Some(decoded) = DECODERS.iter().find_map(|decode| decode(bytes)) else {
        let kind = bytes.get(1).copied().unwrap_or_default();
        return Err(AnyError::Unsupported { kind });
    };
    Ok(decoded?)
}

/// A class whose parameters are all known at compile time, unlike the unit of an [`AmountClass`].
#[derive(Clone)]
struct StaticClass<T> {
    name: &'static str,
    /// Converts a state to its plain value. The second argument is the current time in milliseconds.
    value: fn(&T, u64) -> Json,
}

impl<T: Versioned<Version: Encoded> + Encoded + Send + Sync + 'static> StaticClass<T> {
    fn decode(self, bytes: &[u8]) -> Option<Result<Box<dyn Erased>, DecodeError>> {
        match wire::decode(bytes) {
            Err(DecodeError::Kind { .. } | DecodeError::Parameters) => None,
            decoded => Some(decoded.map(|state| Typed::erased(self, state))),
        }
    }
}

impl<T: Versioned<Version: Encoded> + Encoded + Send + Sync + 'static> Codec for StaticClass<T> {
    type State = T;

    fn class(&self) -> Class<'_> {
        Class {
            name: self.name,
            unit: None,
        }
    }

    fn encode(&self, state: &T) -> Vec<u8> {
        wire::encode(state)
    }

    fn encode_version(&self, version: &T::Version) -> Vec<u8> {
        wire::encode(version)
    }

    fn decode_version(&self, bytes: &[u8]) -> Result<T::Version, DecodeError> {
        wire::decode(bytes)
    }

    fn value(&self, state: &T, now_ms: u64) -> Json {
        (self.value)(state, now_ms)
    }
}

/// An [`AmountCounter`](crate::AmountCounter) of any unit. Its encoding is the unit, then a counter of minor
/// units.
#[derive(Clone)]
struct AmountClass(Currency);

impl AmountClass {
    const HEAD: [u8; 2] = [VERSION, Kind::AmountCounter as u8];

    fn decode(bytes: &[u8]) -> Option<Result<Box<dyn Erased>, DecodeError>> {
        if !bytes.starts_with(&Self::HEAD) {
            return None;
        }
        Some(Self::read(bytes).map(|(unit, minor)| Typed::erased(Self(unit), minor)))
    }

    /// Decodes the unit and the counter of minor units.
    fn read(bytes: &[u8]) -> Result<(Currency, PnCounter), DecodeError> {
        let body = bytes
            .strip_prefix(&Self::HEAD)
            .ok_or(DecodeError::Malformed { at: 0 })?;
        match postcard::take_from_bytes(body) {
            Ok((sum, [])) => Ok(sum),
            Ok((_, rest)) => Err(DecodeError::Trailing { bytes: rest.len() }),
            Err(_) => Err(DecodeError::Malformed { at: bytes.len() }),
        }
    }
}

impl Codec for AmountClass {
    type State = PnCounter;

    fn class(&self) -> Class<'_> {
        Class {
            name: "AmountCounter",
            unit: Some(&self.0),
        }
    }

    fn encode(&self, minor: &PnCounter) -> Vec<u8> {
        [&Self::HEAD[..], &wire::bytes_of(&(&self.0, minor))].concat()
    }

    fn encode_version(&self, version: &PnCounter) -> Vec<u8> {
        self.encode(version)
    }

    fn decode_version(&self, bytes: &[u8]) -> Result<PnCounter, DecodeError> {
        let (unit, version) = Self::read(bytes)?;
        if unit == self.0 {
            Ok(version)
        } else {
            Err(DecodeError::Parameters)
        }
    }

    fn value(&self, minor: &PnCounter, _: u64) -> Json {
        let sum = minor.value();
        let decimals = usize::from(self.0.1);
        let digits = format!("{:0>width$}", sum.unsigned_abs(), width = decimals + 1);
        let (whole, fraction) = digits.split_at(digits.len() - decimals);

        let sign = if sum < 0 { "-" } else { "" };
        let point = if decimals > 0 { "." } else { "" };
        record([
            ("amount", format!("{sign}{whole}{point}{fraction}").into()),
            ("unit", self.0.0.clone().into()),
        ])
    }
}

/// The plain value of a cart: its lines and its open orders. `due` and `overlaps` of an order are those of its
/// [`Shipment`](crate::Shipment). They are null for the last orders if [`MAX_SHIPMENT_COST`] is exceeded.
fn cart(cart: &Cart<String>) -> Json {
    let line = |product: &str, quantity: u128, notes: Json| {
        record([
            ("product", product.into()),
            ("quantity", number(quantity)),
            ("notes", notes),
        ])
    };

    let order_lines = |lines: &[crate::OrderLine<String>]| -> Json {
        lines
            .iter()
            .map(|each| {
                line(
                    &each.product,
                    each.quantity,
                    strings(each.notes.iter().collect()),
                )
            })
            .collect()
    };

    let shipments = cart.first_shipments(MAX_SHIPMENT_COST);
    let order = |(index, (id, order)): (usize, (Dot, &Order<String>))| {
        let (due, overlaps) = shipments
            .get(index)
            .map_or((Json::Null, Json::Null), |shipment| {
                let overlaps = shipment.overlaps.iter().map(Dot::to_string);
                (order_lines(&shipment.due), overlaps.collect())
            });
        record([
            ("id", id.to_string().into()),
            ("lines", order_lines(order.lines())),
            ("due", due),
            ("overlaps", overlaps),
        ])
    };

    let lines = cart.lines();
    let lines = lines
        .map(|(product, quantity)| line(product, quantity, Json::from_iter(cart.notes(product))));
    record([
        ("lines", lines.collect()),
        ("orders", cart.orders().enumerate().map(order).collect()),
    ])
}

fn counts(map: &PnCounterMap<String>) -> Json {
    Json::Object(
        map.iter()
            .map(|(key, count)| (key.clone(), number(count)))
            .collect(),
    )
}

fn version_vector(versions: &VersionVector) -> Json {
    Json::Object(
        versions
            .iter()
            .map(|(id, changes)| (id.to_string(), number(changes)))
            .collect(),
    )
}

fn object<V: DotStore>(map: &Map<V>, value: fn(&V) -> Json) -> Json {
    Json::Object(
        map.iter()
            .map(|(key, each)| (key.clone(), value(each)))
            .collect(),
    )
}

fn record<const N: usize>(fields: [(&str, Json); N]) -> Json {
    Json::Object(
        fields
            .into_iter()
            .map(|(name, value)| (name.into(), value))
            .collect(),
    )
}

fn strings(strings: Vec<&String>) -> Json {
    strings.into_iter().map(String::as_str).collect()
}

/// Converts a count to JSON. Every count fits into `i128`, because it is a sum of 64-bit numbers held in memory.
fn number(count: impl TryInto<i128>) -> Json {
    count.try_into().map_or(Json::Null, Json::Counter)
}
