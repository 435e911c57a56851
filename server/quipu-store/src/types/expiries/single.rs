//! The compact encoding of a key's expiries, which most keys with a TTL have.

use smallvec::SmallVec;

use super::{Expiries, Expiry};
use crate::causal::{Author, Dot};

/// The usual expiries of a key: one that is no mark and ends after time 0, and at most one retained copy of it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct SingleExpiry {
    expiry: Expiry,
    /// The change that has retained it.
    retained: Option<Dot>,
}

impl SingleExpiry {
    /// Returns `None` for a mark, and for an expiry that ends at time 0.
    #[inline]
    pub(crate) fn new(expiry: Expiry) -> Option<Self> {
        (expiry.until > 0 && !expiry.is_mark()).then_some(Self {
            expiry,
            retained: None,
        })
    }

    /// Adds the copy that a change has retained.
    pub(crate) const fn retained_by(mut self, dot: Dot) -> Self {
        self.retained = Some(dot);
        self
    }

    /// Returns the expiry, and the change that has retained it.
    pub(crate) const fn parts(&self) -> (Expiry, Option<Dot>) {
        (self.expiry, self.retained)
    }

    /// Returns the time from which the key is hidden, or [`NEVER`].
    pub(crate) const fn until(&self) -> u64 {
        self.expiry.until
    }

    /// Returns true if a change of this author replaces both the expiry and its copy.
    #[inline]
    pub(crate) fn is_seen_by(&self, author: &Author<'_>) -> bool {
        author.has_seen(self.expiry.dot) && self.retained.is_none_or(|dot| author.has_seen(dot))
    }

    /// Does what [`Expiries::add_retained`] does. Returns `None` and changes nothing if the result is no single expiry.
    pub(crate) fn retain(&mut self, author: &Author<'_>, since: u64, until: u64) -> Option<()> {
        let fits = self.copy(author.dot) == Expiry::retained(author.dot, since, until)
            && !self.expiry.is_retained()
            && self.retained.is_none_or(|dot| author.has_seen(dot));
        fits.then(|| self.retained = Some(author.dot))
    }

    const fn copy(&self, dot: Dot) -> Expiry {
        Expiry::retained(dot, self.expiry.start(), self.expiry.until)
    }
}

impl From<SingleExpiry> for Expiries {
    #[inline]
    fn from(single: SingleExpiry) -> Self {
        Self(match single.retained {
            Some(dot) => SmallVec::from_buf([single.expiry, single.copy(dot)]),
            None => SmallVec::from_buf_and_len([single.expiry; 2], 1),
        })
    }
}

impl Expiries {
    /// Returns the compact encoding of these expiries, if they have one.
    #[inline]
    pub(crate) fn single(&self) -> Option<SingleExpiry> {
        let (first, rest) = self.0.split_first()?;
        let mut single = SingleExpiry::new(*first)?;
        match rest {
            [] => {}
            [copy] if *copy == single.copy(copy.dot) => single.retained = Some(copy.dot),
            _ => return None,
        }
        Some(single)
    }
}
