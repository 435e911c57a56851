//! The parts of a key: at most one for each data type in the list `with_types!` of the [parent module](super).
//!
//! A key has several parts if sites concurrently wrote different types to it. Readers see the first with a value.

use smallvec::SmallVec;

use super::{AnyPart, Kind, Part};
use crate::causal::Dot;
use crate::collections::LazyFree;

/// A data type in `with_types!`, with its conversions from and to [`AnyPart`].
pub(crate) trait Typed: Part + Sized + 'static {
    const KIND: Kind;

    /// Returns the content if it has this type.
    fn of(part: &AnyPart) -> Option<&Self>;

    fn of_mut(part: &mut AnyPart) -> Option<&mut Self>;

    fn into_any(self) -> AnyPart;
}

impl<T: Typed> From<T> for Parts {
    fn from(part: T) -> Self {
        Self(SmallVec::from_buf([part.into_any()]))
    }
}

/// The parts of a key, sorted by [`Kind`]. The usual single part is stored inline.
#[derive(Clone, Default)]
pub(crate) struct Parts(SmallVec<[AnyPart; 1]>);

impl Parts {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the only part, or `None` if there is not exactly one.
    pub(crate) fn only_mut(&mut self) -> Option<&mut AnyPart> {
        if let [part] = &mut self.0[..] {
            Some(part)
        } else {
            None
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &AnyPart> + Clone {
        self.0.iter()
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut AnyPart> {
        self.0.iter_mut()
    }

    #[inline]
    pub(crate) fn get<T: Typed>(&self) -> Option<&T> {
        self.0.iter().find_map(T::of)
    }

    /// Returns the part of one type. If there is none, it is created.
    pub(crate) fn get_mut<T: Typed>(&mut self, seed: u64) -> &mut T {
        let at = self
            .0
            .binary_search_by_key(&T::KIND, AnyPart::kind)
            .unwrap_or_else(|at| {
                self.0.insert(at, T::new(seed).into_any());
                at
            });
        T::of_mut(&mut self.0[at]).expect("the part was found by its type")
    }

    /// Moves the large parts whose types pass a test to `lazy_free`, except those whose metadata can
    /// [outlive](Part::leaves_traces) a removal.
    pub(crate) fn remove_large(&mut self, test: impl Fn(Kind) -> bool, lazy_free: &mut LazyFree) {
        for part in std::mem::take(&mut self.0) {
            if part.is_large() && !part.leaves_traces() && test(part.kind()) {
                lazy_free.add(part);
            } else {
                self.0.push(part);
            }
        }
    }

    /// Returns the part of one type. Unlike [`Self::get_mut`], does not create it.
    pub(crate) fn find_mut<T: Typed>(&mut self) -> Option<&mut T> {
        self.0.iter_mut().find_map(T::of_mut)
    }

    /// Removes and returns the content whose dots satisfy `is_old`, such as that which an expiry hides.
    pub(crate) fn split_off(&mut self, is_old: &dyn Fn(Dot) -> bool, seed: u64) -> Self {
        let mut older = Self::default();
        for mut part in std::mem::take(&mut self.0) {
            match (part.has(is_old), part.has(&|dot| !is_old(dot))) {
                (true, true) => {
                    older.0.push(part.split_off(is_old, seed));
                    self.0.push(part);
                }
                (true, false) => older.0.push(part),
                (false, _) => self.0.push(part),
            }
        }
        older
    }

    /// Adds content that `split_off` has removed.
    pub(crate) fn join(&mut self, other: Self, seed: u64) {
        for part in other.0 {
            match self.0.binary_search_by_key(&part.kind(), AnyPart::kind) {
                Ok(at) => {
                    self.0[at].expand(seed);
                    self.0[at].join(part);
                }
                Err(at) => self.0.insert(at, part),
            }
        }
    }

    /// Adds the entries of a snapshot to the part of their type. See [`Self::restore`].
    pub(crate) fn restore_as<T: Typed>(
        &mut self,
        snapshot: T::Snapshot<'_>,
        name: &impl Fn(Dot) -> Dot,
        seed: u64,
    ) {
        let part = self.get_mut::<T>(seed);
        part.restore(snapshot, name, seed);
        part.compact();
    }

    /// Drops empty parts.
    pub(crate) fn tidy(&mut self) {
        self.0.retain(|part| !part.is_empty());
    }
}

/// Generates these items from the list of types:
///
/// | item | content |
/// |---|---|
/// | `Kind` | the types that readers can see; a string comes before all others |
/// | `AnyPart` | the content of any type; it has the methods of [`Part`] |
/// | `AnyChange`, `AnySnapshot` | the change of any type, and its entries in a snapshot; their encoding begins with the type |
macro_rules! types {
    ($($(#[$only:meta])* $kind:ident($content:ty) = $name:literal,)*) => {
        /// The type that readers see.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum Kind {
            String,
            $($(#[$only])* $kind,)*
        }

        /// The content of one type.
        #[derive(Clone)]
        pub(crate) enum AnyPart {
            $($(#[$only])* $kind(Box<$content>),)*
        }

        /// A change of one type.
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
        pub(crate) enum AnyChange<'a> {
            $($(#[$only])* $kind(#[serde(borrow)] <$content as Part>::Change<'a>),)*
        }

        /// Entries of one type in a snapshot of the store.
        #[derive(serde::Serialize, serde::Deserialize)]
        pub(crate) enum AnySnapshot<'a> {
            $($(#[$only])* $kind(#[serde(borrow)] <$content as Container>::Snapshot<'a>),)*
        }

        impl AnyChange<'_> {
            /// Returns true if the change can add a value.
            pub(crate) fn adds(&self) -> bool {
                match self {
                    $($(#[$only])* Self::$kind(change) => <$content as Part>::adds(change),)*
                }
            }
        }

        impl Kind {
            pub(crate) const ALL: &[Self] = &[Self::String, $($(#[$only])* Self::$kind,)*];

            /// Returns the name that `TYPE` replies with.
            pub(crate) const fn name(self) -> &'static str {
                ["string", $($(#[$only])* $name,)*][self as usize]
            }
        }

        impl AnyPart {
            pub(crate) const fn kind(&self) -> Kind {
                match self {
                    $($(#[$only])* Self::$kind(_) => Kind::$kind,)*
                }
            }

            fn split_off(&mut self, is_old: &dyn Fn(Dot) -> bool, seed: u64) -> Self {
                match self {
                    $($(#[$only])* Self::$kind(part) => part.split_off(is_old, seed).into_any(),)*
                }
            }

            /// Adds content of the same type that was split off.
            fn join(&mut self, other: Self) {
                match (self, other) {
                    $($(#[$only])* (Self::$kind(part), Self::$kind(other)) => part.join(*other),)*
                    _ => unreachable!("the parts have the same type"),
                }
            }

            /// Returns the entries in a range of cells, for a snapshot.
            pub(crate) fn snapshot(&self, cells: std::ops::Range<u32>) -> AnySnapshot<'_> {
                match self {
                    $($(#[$only])* Self::$kind(part) => AnySnapshot::$kind(part.snapshot(cells)),)*
                }
            }
        }

        impl std::ops::Deref for AnyPart {
            type Target = dyn Part;

            fn deref(&self) -> &Self::Target {
                match self {
                    $($(#[$only])* Self::$kind(part) => &**part,)*
                }
            }
        }

        impl std::ops::DerefMut for AnyPart {
            fn deref_mut(&mut self) -> &mut Self::Target {
                match self {
                    $($(#[$only])* Self::$kind(part) => &mut **part,)*
                }
            }
        }

        impl Parts {
            /// Applies a change to the part of its type, which is created if it is missing. `older` holds the
            /// hidden content, if any was split off.
            pub(crate) fn apply(&mut self, older: Option<Older<'_, Self>>, change: &AnyChange<'_>, cx: &ApplyContext<'_>) {
                match change {
                    $($(#[$only])* AnyChange::$kind(change) => {
                        let part = self.get_mut::<$content>(cx.seed);
                        match older {
                            None => part.apply(change, cx),
                            Some((older, is_old)) => part.apply_beside((older.get_mut(cx.seed), is_old), change, cx),
                        }
                    })*
                }
            }

            /// Merges these parts with those that another store has under the same key.
            pub(crate) fn merged(mut self, mut other: Self, sides: &Sides, (history, seed): (&History, u64)) -> Self {
                $($(#[$only])* if self.get::<$content>().or(other.get()).is_some() {
                    self.get_mut::<$content>(seed).merge(other.get_mut(seed), sides, history, seed);
                })*
                self.tidy();
                self
            }

            /// Adds the entries of a snapshot. `name` translates their dots to the incarnation indexes of this store.
            pub(crate) fn restore(&mut self, snapshot: AnySnapshot<'_>, name: &impl Fn(Dot) -> Dot, seed: u64) {
                match snapshot {
                    $($(#[$only])* AnySnapshot::$kind(snapshot) => self.restore_as::<$content>(snapshot, name, seed),)*
                }
            }
        }

        $($(#[$only])* impl Typed for $content {
            const KIND: Kind = Kind::$kind;

            fn of(part: &AnyPart) -> Option<&Self> {
                if let AnyPart::$kind(part) = part { Some(part) } else { None }
            }

            fn of_mut(part: &mut AnyPart) -> Option<&mut Self> {
                if let AnyPart::$kind(part) = part { Some(part) } else { None }
            }

            fn into_any(self) -> AnyPart {
                AnyPart::$kind(Box::new(self))
            }
        })*
    };
}

pub(super) use types;
