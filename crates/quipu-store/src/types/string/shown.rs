//! The value of a string, counter or field that readers see.

use std::borrow::Cow;

use super::Scalar;
use super::value::Write;
use crate::causal::Incarnations;
use crate::number::Number;
use crate::ordered;

/// The content of a scalar, as a reader sees it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Shown<'a> {
    Nothing,
    Bytes(&'a [u8]),
    /// The same, if it is stored in several parts.
    Text(Vec<u8>),
    Sum(Number),
}

impl Scalar {
    /// Returns the value that readers see: the latest write, plus all remaining increments if the written value is a number.
    #[inline]
    pub(crate) fn shown(&self, incarnations: &Incarnations) -> Shown<'_> {
        match self.only_write() {
            Some(write) => Shown::Bytes(write.value.bytes()),
            None => self.shown_on(self.latest(incarnations)),
        }
    }

    /// Returns the value that readers see if `latest` is the latest write.
    pub(super) fn shown_on<'a>(&'a self, latest: Option<&'a Write>) -> Shown<'a> {
        let string = match self.bits().filter(|bits| latest.is_some() || bits.is_alive()) {
            Some(bits) => match bits.on(latest) {
                Cow::Borrowed(bytes) => Shown::Bytes(bytes),
                Cow::Owned(bytes) => Shown::Text(bytes),
            },
            None => latest.map_or(Shown::Nothing, |write| Shown::Bytes(write.value.bytes())),
        };
        if !self.has_sums() {
            return string;
        }
        let sum = self.parts().fold(Number::ZERO, |sum, (_, part)| sum.plus(&part));
        match string.to_number() {
            Some(base) => Shown::Sum(base.plus(&sum)),
            None => string,
        }
    }

    /// Returns all concurrent values, each as readers see it if it is the latest. They see the first.
    pub(crate) fn candidates(&self, incarnations: &Incarnations) -> Vec<Shown<'_>> {
        let mut writes: Vec<_> = self.present().collect();
        ordered::sort_by_key(&mut writes, |write| std::cmp::Reverse(write.rank(incarnations)));
        let latest = if writes.is_empty() { vec![None] } else { writes.into_iter().map(Some).collect() };
        latest.into_iter().map(|write| self.shown_on(write)).collect()
    }
}

impl<'a> Shown<'a> {
    /// Returns the bytes that `GET` replies with.
    pub(crate) fn to_bytes(&self) -> Option<Cow<'a, [u8]>> {
        match self {
            Self::Nothing => None,
            Self::Bytes(bytes) => Some(Cow::Borrowed(bytes)),
            Self::Text(bytes) => Some(Cow::Owned(bytes.clone())),
            Self::Sum(number) => Some(Cow::Owned(number.to_string().into_bytes())),
        }
    }

    /// Returns the number that an increment adds to, which is 0 if there is no value.
    pub(crate) fn to_number(&self) -> Option<Number> {
        match self {
            Self::Nothing => Some(Number::ZERO),
            Self::Bytes(bytes) => Number::parse(bytes),
            Self::Text(bytes) => Number::parse(bytes),
            Self::Sum(number) => Some(number.clone()),
        }
    }
}
