//! The text of the values in `INFO`, and their lookup by name.

use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use quipu_site::{Role, SpaceLevel};
use quipu_store::Policy;

use super::StatusError;
use crate::config::Fsync;
use crate::slots::{format_ranges, numbers};

/// The value of a field, or of a part of one.
pub(super) trait InfoValue: Sized {
    /// The value of an optional field whose text is empty.
    const EMPTY: Option<Self> = None;

    fn into_text(self) -> String;

    /// Returns `None` if the text is not a value of this type.
    fn from_text(text: &str) -> Option<Self>;
}

/// Implements [`InfoValue`] by `Display` and `FromStr`.
macro_rules! displayed {
    ($($type:ty),*) => {$(
        impl InfoValue for $type {
            fn into_text(self) -> String {
                self.to_string()
            }

            fn from_text(text: &str) -> Option<Self> {
                text.parse().ok()
            }
        }
    )*};
}

displayed!(u8, u16, u64, usize, i64, isize, String, Fsync, Policy);

/// Implements [`InfoValue`] by a word for each value.
macro_rules! words {
    ($type:ty { $($value:tt$(::$variant:ident)? = $word:literal),* }) => {
        impl InfoValue for $type {
            fn into_text(self) -> String {
                match self {
                    $($value$(::$variant)? => $word.to_owned(),)*
                }
            }

            fn from_text(text: &str) -> Option<Self> {
                match text {
                    $($word => Some($value$(::$variant)?),)*
                    _ => None,
                }
            }
        }
    };
}

words! { bool { false = "0", true = "1" } }
words! { Role { Self::Voter = "voter", Self::NonVoter = "non-voter", Self::Witness = "witness" } }
words! { SpaceLevel { Self::Ok = "ok", Self::Low = "low", Self::Full = "full" } }
words! { Connectivity { Self::Up = "up", Self::Down = "down" } }
words! { ClockStatus { Self::Ok = "ok", Self::Unverified = "unverified", Self::Wrong = "wrong" } }
words! { RouteState { Self::Ok = "ok", Self::OneWay = "one_way", Self::Broken = "broken", Self::Unknown = "unknown" } }

/// The state of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Connectivity {
    /// Messages flow.
    Up,
    /// There is no connection.
    Down,
}

impl Connectivity {
    pub(crate) const fn of(is_up: bool) -> Self {
        if is_up { Self::Up } else { Self::Down }
    }
}

/// The result of comparing a site's clock with those of the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockStatus {
    /// The clock agrees with the majority.
    Ok,
    /// The site has had nobody to compare with.
    Unverified,
    /// The site ignores its clock, and keeps the time of its cluster.
    Wrong,
}

impl std::fmt::Display for ClockStatus {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.into_text())
    }
}

/// The result of probing the route to another server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RouteState {
    /// The server has answered.
    Ok,
    /// The site cannot be reached, but is linked. One direction is enough for a link.
    OneWay,
    /// The server cannot be reached.
    Broken,
    /// The answer is in another protocol. This server reports that as a failure, but the previous release does not.
    Unknown,
}

/// Numbers of ranges.
impl InfoValue for BTreeSet<u16> {
    const EMPTY: Option<Self> = Some(Self::new());

    fn into_text(self) -> String {
        format_ranges(&self)
    }

    fn from_text(text: &str) -> Option<Self> {
        numbers(text).map(Self::from_iter)
    }
}

/// Names inside a record, in which the comma is taken.
impl InfoValue for Vec<String> {
    fn into_text(self) -> String {
        self.join("|")
    }

    fn from_text(text: &str) -> Option<Self> {
        Some(text.split_terminator('|').map(str::to_owned).collect())
    }
}

/// The fields of a reply, or the parts of a record. Of two with one name, the later one counts.
pub(super) struct NamedTexts<'a>(BTreeMap<&'a str, &'a str>);

impl<'a> NamedTexts<'a> {
    /// Splits each item into a name and a text. Items without the separator, such as headings, are skipped.
    pub(super) fn new(items: impl Iterator<Item = &'a str>, separator: char) -> Self {
        Self(
            items
                .filter_map(|item| item.split_once(separator))
                .collect(),
        )
    }

    pub(super) fn get(&self, name: &str) -> Option<&'a str> {
        self.0.get(name).copied()
    }

    pub(super) fn required<T: InfoValue>(&self, name: &str) -> Result<T, StatusError> {
        let text = self.get(name);
        parse(
            name,
            text.ok_or_else(|| StatusError::Missing(name.to_owned()))?,
        )
    }

    /// Returns `None` for a missing field. An empty one is usually `None` too, such as a problem that the server does not have.
    pub(super) fn optional<T: InfoValue>(&self, name: &str) -> Result<Option<T>, StatusError> {
        match self.get(name) {
            None => Ok(None),
            Some("") => Ok(T::EMPTY),
            Some(text) => parse(name, text).map(Some),
        }
    }

    pub(super) fn list(&self, name: &str, separator: &str) -> Vec<String> {
        let text = self.get(name).unwrap_or_default();
        text.split_terminator(separator)
            .map(str::to_owned)
            .collect()
    }

    /// Returns the values whose name is `prefix` and a number, by that number.
    pub(super) fn numbered<N: FromStr + Ord, T: InfoValue>(
        &self,
        prefix: &str,
    ) -> Result<BTreeMap<N, T>, StatusError> {
        let mut values = BTreeMap::new();
        for (suffix, text) in self.with_prefix(prefix) {
            if let Ok(number) = suffix.parse() {
                values.insert(number, parse(&format!("{prefix}{suffix}"), text)?);
            }
        }
        Ok(values)
    }

    /// Returns the rest of each name that begins with `prefix`, and its text.
    pub(super) fn with_prefix(&self, prefix: &str) -> impl Iterator<Item = (&'a str, &'a str)> {
        let all = self.0.iter();
        all.filter_map(move |(name, text)| Some((name.strip_prefix(prefix)?, *text)))
    }
}

fn parse<T: InfoValue>(name: &str, text: &str) -> Result<T, StatusError> {
    T::from_text(text).ok_or_else(|| StatusError::Invalid {
        name: name.to_owned(),
        text: text.to_owned(),
    })
}
