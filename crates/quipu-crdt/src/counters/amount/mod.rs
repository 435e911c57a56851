//! Decimal amounts: fixed point over integers, with the unit in the type.

mod split;
mod text;
#[cfg(feature = "serde")]
mod wire;

use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::marker::PhantomData;

pub use split::NoWeight;
pub use text::ParseAmountError;
#[cfg(feature = "serde")]
pub(crate) use wire::EncodedUnit;

/// The unit of an amount: a currency, or any other unit with decimals.
pub trait Unit: 'static {
    /// The code, such as `EUR` or `kg`, which is shown and encoded. It has no spaces.
    const CODE: &'static str;
    /// The number of decimals, at most 38. With a larger number, code that formats an amount does not compile.
    const SCALE: u8;
}

/// A decimal amount of the unit `U`, such as a price. It is a whole number of minor units: 12.34 EUR is 1234 cents.
///
/// There are no floats and no rounding: a result that does not fit is an error.
///
/// ```
/// use quipu_crdt::{Amount, Unit};
///
/// enum Eur {}
///
/// impl Unit for Eur {
///     const CODE: &'static str = "EUR";
///     const SCALE: u8 = 2;
/// }
///
/// let price: Amount<Eur> = "12.34".parse()?;
/// let total = price.checked_add(Amount::from_minor(66))?;
/// assert_eq!(total.to_string(), "13.00 EUR");
///
/// // 13.00 cannot be divided by three. The parts differ by a cent at most, and add up.
/// let parts: Vec<i128> = total.split(3.try_into()?).map(Amount::minor).collect();
/// assert_eq!(parts, [434, 433, 433]);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
///
/// An amount is a plain value. [`AmountCounter`](crate::AmountCounter) is the sum that replicas change concurrently.
///
/// # Units
/// Amounts of different units cannot be added. The program does not compile:
///
/// ```compile_fail,E0308
/// use quipu_crdt::{Amount, Unit};
///
/// enum Eur {}
/// impl Unit for Eur {
///     const CODE: &'static str = "EUR";
///     const SCALE: u8 = 2;
/// }
/// enum Yen {}
/// impl Unit for Yen {
///     const CODE: &'static str = "JPY";
///     const SCALE: u8 = 0;
/// }
///
/// let euros: Amount<Eur> = Amount::from_minor(1);
/// let yen: Amount<Yen> = Amount::from_minor(1);
/// euros.checked_add(yen); // expected `Amount<Eur>`, found `Amount<Yen>`
/// ```
///
/// # Splitting
/// [`Amount::split`] gives equal parts; the first ones are one minor unit larger if necessary.
/// [`Amount::split_by_ratio`] rounds each part towards zero and gives the rest to the parts with the largest
/// remainders, one unit each. The parts always add up. A negative amount is split like the positive one, with
/// the signs changed.
///
/// # Text
/// An amount is written with all its decimals and its code: `12.34 EUR`. [`str::parse`] also accepts
/// fewer decimals and no code; deserializing does not. Binary formats hold code, scale and minor units. Decoding
/// rejects another unit.
///
/// # Limits
/// An amount has 128 bits: ±1.7 · 10^38 minor units. Conversion between units, rounding modes and thousands
/// separators are left out.
///
/// *Source:* Fowler, *Patterns of Enterprise Application Architecture*, 2002 (*Money*); the largest-remainder
/// method is Hamilton's.
pub struct Amount<U> {
    minor: i128,
    unit: PhantomData<fn() -> U>,
}

impl<U: Unit> Amount<U> {
    /// One whole unit in minor units: 10^SCALE.
    pub const ONE: i128 = 10_i128.pow(U::SCALE as u32);

    /// Creates an amount from its number of minor units.
    pub const fn from_minor(minor: i128) -> Self {
        Self {
            minor,
            unit: PhantomData,
        }
    }

    /// The amount in minor units.
    pub const fn minor(self) -> i128 {
        self.minor
    }

    /// Adds two amounts.
    ///
    /// # Errors
    /// [`AmountOverflow`] if the sum does not fit into 128 bits.
    pub fn checked_add(self, other: Self) -> Result<Self, AmountOverflow> {
        self.minor
            .checked_add(other.minor)
            .map(Self::from_minor)
            .ok_or(AmountOverflow)
    }

    /// Subtracts an amount.
    ///
    /// # Errors
    /// [`AmountOverflow`] if the difference does not fit into 128 bits.
    pub fn checked_sub(self, other: Self) -> Result<Self, AmountOverflow> {
        self.minor
            .checked_sub(other.minor)
            .map(Self::from_minor)
            .ok_or(AmountOverflow)
    }

    /// Multiplies the amount, such as a price by a quantity.
    ///
    /// # Errors
    /// [`AmountOverflow`] if the product does not fit into 128 bits.
    pub fn checked_mul(self, times: i128) -> Result<Self, AmountOverflow> {
        self.minor
            .checked_mul(times)
            .map(Self::from_minor)
            .ok_or(AmountOverflow)
    }
}

/// The amount would exceed 128 bits. Nothing was changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AmountOverflow;

impl fmt::Display for AmountOverflow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad("overflow: the amount would pass 128 bits of minor units; compute with smaller ones")
    }
}

impl core::error::Error for AmountOverflow {}

// Implemented by hand: `derive` would require the same traits of `U`, which is only a marker type.
impl<U> Clone for Amount<U> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<U> Copy for Amount<U> {}

impl<U> Default for Amount<U> {
    fn default() -> Self {
        Self {
            minor: 0,
            unit: PhantomData,
        }
    }
}

impl<U> PartialEq for Amount<U> {
    fn eq(&self, other: &Self) -> bool {
        self.minor == other.minor
    }
}

impl<U> Eq for Amount<U> {}

impl<U> PartialOrd for Amount<U> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<U> Ord for Amount<U> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.minor.cmp(&other.minor)
    }
}

impl<U> Hash for Amount<U> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.minor.hash(state);
    }
}
