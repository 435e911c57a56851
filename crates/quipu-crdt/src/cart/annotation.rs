//! Records in a line that have no effect on its quantity, and their encoding.
//!
//! The encoding of a line has no field for them. An annotation is stored as a decrement that has
//! seen only dots of a [reserved](RESERVED) node. Such a decrement takes no units. The incarnations of these dots count
//! from 1, and each counter holds a byte 1 and then up to seven bytes of the annotation, in big-endian order.
//!
//! ```text
//! annotation   0, origins: dots, settings: dots | status, receipt
//! status       1: ordered | 2: shipped | 3: cancelled
//! receipt      order: span, number, known: dots, list of lots
//! lot          units, list of (span, units for each dot)
//! dots         list of spans
//! span         list of the name's bytes, incarnation, first counter, number of further counters
//! list         length, items; all numbers are LEB128
//! ```

use alloc::vec::Vec;
use core::num::NonZeroU64;

use super::goods::{Goods, Lot};
use crate::causality::dot_runs::Span;
use crate::{CausalContext, Dot, NodeName, ReplicaId};

/// The name of a node that never writes.
const RESERVED: &str = "\u{1}";

const BYTES_PER_DOT: usize = 7;

const REPLACED: u8 = 0;

/// The fate of the goods in a receipt.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Status {
    /// The order is open, or was closed without a record of what was shipped.
    Ordered = 1,
    Shipped = 2,
    /// The receipt has no effect, unless the back end reports that it had already shipped the order.
    Cancelled = 3,
}

pub(super) enum Annotation {
    Replaced(Replaced),
    Receipt(Receipt),
}

/// The changes that a setting has replaced. The annotation has the dot after that of the setting.
#[derive(Default)]
pub(super) struct Replaced {
    /// The additions, and the settings of an empty line, also those that earlier settings had replaced.
    pub(super) origins: CausalContext,
    /// The other settings that it has replaced itself.
    pub(super) settings: CausalContext,
}

/// The goods of one product in one order.
pub(super) struct Receipt {
    pub(super) order: Dot,
    pub(super) status: Status,
    /// Larger than the numbers of the line's receipts that the author had seen.
    pub(super) number: u64,
    /// The overlapping orders that were open when this one was closed.
    pub(super) known: CausalContext,
    pub(super) goods: Goods,
}

/// A replica of the reserved node.
pub(super) fn reserved(incarnation: u64) -> ReplicaId {
    ReplicaId::new(NodeName::new(RESERVED), incarnation)
}

impl Annotation {
    /// True if the dots of a decrement hold an annotation.
    pub(super) fn is_in(dots: &[Dot]) -> bool {
        dots.first().is_some_and(|dot| dot.replica == reserved(1))
    }

    /// Returns `None` for the dots of an ordinary decrement, and for an unknown or malformed annotation.
    pub(super) fn from_dots(dots: &[Dot]) -> Option<Self> {
        if !Self::is_in(dots) {
            return None;
        }

        let mut bytes = Vec::new();
        for dot in dots {
            let digits = dot.counter.get().to_be_bytes().into_iter();
            bytes.extend(digits.skip_while(|byte| *byte == 0).skip(1));
        }
        Decoder(&bytes).annotation()
    }

    pub(super) fn to_dots(&self) -> Vec<Dot> {
        let mut encoder = Encoder(Vec::new());
        encoder.annotation(self);

        let dot = |(bytes, index): (&[u8], u64)| {
            let counter = bytes
                .iter()
                .fold(1_u64, |all, byte| all << 8 | u64::from(*byte));
            let counter = NonZeroU64::new(counter).expect("it begins with a byte 1");
            Dot::new(reserved(index), counter)
        };
        encoder.0.chunks(BYTES_PER_DOT).zip(1..).map(dot).collect()
    }
}

struct Encoder(Vec<u8>);

impl Encoder {
    fn annotation(&mut self, annotation: &Annotation) {
        match annotation {
            Annotation::Replaced(replaced) => {
                self.0.push(REPLACED);
                self.dots(&replaced.origins);
                self.dots(&replaced.settings);
            }
            Annotation::Receipt(receipt) => {
                let Dot { replica, counter } = receipt.order;
                self.0.push(receipt.status as u8);
                self.span((replica, counter.get(), counter.get()));
                self.number(receipt.number.into());
                self.dots(&receipt.known);
                self.goods(&receipt.goods);
            }
        }
    }

    fn goods(&mut self, goods: &Goods) {
        self.number(goods.lots().len() as u128);
        for lot in goods.lots() {
            self.number(lot.units);
            self.number(lot.sources().count() as u128);
            for (span, each) in lot.sources() {
                self.span(span);
                self.number(each.into());
            }
        }
    }

    fn dots(&mut self, dots: &CausalContext) {
        self.number(dots.ranges().count() as u128);
        dots.ranges().for_each(|span| self.span(span));
    }

    fn span(&mut self, (replica, first, last): Span) {
        let name = replica.node.as_str().as_bytes();
        self.number(name.len() as u128);
        self.0.extend_from_slice(name);

        for number in [replica.incarnation, first, last - first] {
            self.number(number.into());
        }
    }

    fn number(&mut self, mut number: u128) {
        while number >= 0x80 {
            self.0.push(number.to_le_bytes()[0] | 0x80);
            number >>= 7;
        }
        self.0.push(number.to_le_bytes()[0]);
    }
}

struct Decoder<'a>(&'a [u8]);

impl Decoder<'_> {
    fn annotation(&mut self) -> Option<Annotation> {
        match *self.0.split_off_first()? {
            REPLACED => Some(Annotation::Replaced(Replaced {
                origins: self.dots()?,
                settings: self.dots()?,
            })),
            tag => {
                let all = [Status::Ordered, Status::Shipped, Status::Cancelled];
                let status = all.into_iter().find(|status| *status as u8 == tag)?;
                let (replica, counter, _) = self.span()?;
                Some(Annotation::Receipt(Receipt {
                    order: Dot::new(replica, NonZeroU64::new(counter)?),
                    status,
                    number: self.number()?,
                    known: self.dots()?,
                    goods: self.goods()?,
                }))
            }
        }
    }

    fn goods(&mut self) -> Option<Goods> {
        let mut goods = Goods::default();
        for _ in 0..self.number()? {
            let mut lot = Lot::of(self.wide_number()?);
            for _ in 0..self.number()? {
                lot.add_source(self.span()?, self.number()?);
            }
            goods.push(lot);
        }
        Some(goods)
    }

    fn dots(&mut self) -> Option<CausalContext> {
        let mut dots = CausalContext::default();
        for _ in 0..self.number()? {
            dots.insert_span(self.span()?);
        }
        Some(dots)
    }

    fn span(&mut self) -> Option<Span> {
        let length = usize::try_from(self.number()?).ok()?;
        let name = core::str::from_utf8(self.0.split_off(..length)?).ok()?;
        let replica = ReplicaId::new(NodeName::from_canonical(name)?, self.number()?);

        let first = self.number().filter(|first| *first > 0)?;
        Some((replica, first, first.checked_add(self.number()?)?))
    }

    fn number(&mut self) -> Option<u64> {
        self.wide_number()?.try_into().ok()
    }

    fn wide_number(&mut self) -> Option<u128> {
        let mut number = 0;
        for shift in (0..u128::BITS).step_by(7) {
            let byte = *self.0.split_off_first()?;
            number |= u128::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(number);
            }
        }
        None
    }
}
