//! The values of a map, and their backups.
//!
//! A value is *hidden* if it has live dots but nothing to show: see [`DotStore::shows_value`]. It is joined and encoded
//! like any other, but readers do not see its key.

use alloc::boxed::Box;
use core::borrow::Borrow;
use core::mem;

use crate::DotStore;
use crate::causality::causal::Backup;
use crate::small_map::SmallMap;

/// Values by key. None of them is empty.
#[derive(Clone)]
pub(super) struct Entries<K, S> {
    visible: SmallMap<K, S>,
    rare: Option<Box<Rare<K, S>>>,
}

/// The parts that most maps lack.
#[derive(Clone)]
struct Rare<K, S> {
    hidden: SmallMap<K, S>,
    backups: SmallMap<K, Backup<S>>,
}

/// Keeps a closure that panics from leaving an empty or hidden value among the visible ones.
struct CloseOnPanic<'a, K: Clone + Ord, S: DotStore> {
    entries: &'a mut Entries<K, S>,
    key: &'a K,
}

impl<K: Clone + Ord, S: DotStore> Drop for CloseOnPanic<'_, K, S> {
    fn drop(&mut self) {
        self.entries.close(self.key);
    }
}

impl<K: Clone + Ord, S: DotStore> Entries<K, S> {
    /// Runs `change` on the value of a key and its backup. A missing value starts empty, and an empty one is removed.
    pub(super) fn change<R>(
        &mut self,
        key: &K,
        change: impl FnOnce(&mut S, &mut Backup<S>) -> R,
    ) -> R {
        let guard = CloseOnPanic { entries: self, key };
        let (value, mut backup) = guard.entries.open(key);
        let result = change(value, &mut backup);
        let is_visible = value.shows_value();
        mem::forget(guard);

        if !is_visible {
            self.close(key);
        } else if backup.exists() {
            self.rare_mut().backups.insert(key.clone(), backup);
        }
        result
    }

    /// Inserts a value that is not empty under a new key.
    pub(super) fn insert(&mut self, key: K, value: S) {
        if value.shows_value() {
            self.visible.insert(key, value);
        } else {
            self.rare_mut().hidden.insert(key, value);
        }
    }

    /// Makes the value of a key visible, and takes its backup out.
    fn open(&mut self, key: &K) -> (&mut S, Backup<S>) {
        let value = self.visible.or_default(key.clone());
        let Some(rare) = &mut self.rare else {
            return (value, Backup::default());
        };

        if let Some(hidden) = rare.hidden.remove(key) {
            *value = hidden;
        }
        (value, rare.backups.remove(key).unwrap_or_default())
    }

    /// Hides the value of a key if it shows nothing, or removes it if it is empty.
    fn close(&mut self, key: &K) {
        if let Some(value) = self.visible.remove(key).filter(|value| !value.is_empty()) {
            self.insert(key.clone(), value);
        }
    }

    fn rare_mut(&mut self) -> &mut Rare<K, S> {
        self.rare.get_or_insert_with(|| {
            Box::new(Rare {
                hidden: SmallMap::default(),
                backups: SmallMap::default(),
            })
        })
    }
}

impl<K: Ord, S> Entries<K, S> {
    /// Removes a visible or hidden value, and its backup.
    pub(super) fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<S>
    where
        K: Borrow<Q>,
    {
        let hidden = self.rare.as_mut().and_then(|rare| {
            rare.backups.remove(key);
            rare.hidden.remove(key)
        });
        hidden.or_else(|| self.visible.remove(key))
    }

    /// The visible or hidden value of a key.
    pub(super) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&S>
    where
        K: Borrow<Q>,
    {
        self.visible.get(key).or_else(|| self.hidden()?.get(key))
    }

    /// The visible and hidden values together, in the order of their keys.
    pub(super) fn sorted(&self) -> impl ExactSizeIterator<Item = (&K, &S)> {
        let count = self.visible.len() + self.hidden().map_or(0, SmallMap::len);
        let mut visible = self.visible.iter().peekable();
        let mut hidden = self.iter().skip(self.visible.len()).peekable();

        (0..count).map(move |_| {
            let is_next = |(key, _): &_| hidden.peek().is_none_or(|(other, _)| key < other);
            let next = visible.next_if(is_next).or_else(|| hidden.next());
            next.expect("the entries were counted")
        })
    }
}

impl<K, S> Entries<K, S> {
    pub(super) const fn visible(&self) -> &SmallMap<K, S> {
        &self.visible
    }

    /// The hidden values, if there are any.
    pub(super) fn hidden(&self) -> Option<&SmallMap<K, S>> {
        let hidden = &self.rare.as_ref()?.hidden;
        (!hidden.is_empty()).then_some(hidden)
    }

    /// The visible values and then the hidden ones, each in the order of their keys.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&K, &S)> {
        // Binary formats need an exact size hint, which `flatten` does not give.
        let hidden = self.hidden();
        let count = hidden.map_or(0, SmallMap::len);
        let hidden = hidden.unwrap_or(&self.visible).iter().take(count);
        self.visible.iter().chain(hidden)
    }
}

impl<K, S> Default for Entries<K, S> {
    fn default() -> Self {
        Self {
            visible: SmallMap::default(),
            rare: None,
        }
    }
}
