//! The full data structure of a text, as opposed to the small representation of a delta. It may still be encoded.

use alloc::boxed::Box;
use core::ops::{Deref, DerefMut};

use super::journal::Journaled;
use super::sequence::Sequence;
#[cfg(feature = "wire")]
use super::wire::Saved;

/// A full sequence. A loaded sequence is decoded lazily, when more than its visible text is needed. Dereferencing it
/// decodes it.
pub(super) enum Whole {
    Built(Box<Sequence>),
    Journaled(Box<Journaled>),
    #[cfg(feature = "wire")]
    Saved(Box<Saved>),
}

impl From<Sequence> for Whole {
    fn from(sequence: Sequence) -> Self {
        Self::Built(Box::new(sequence))
    }
}

impl Clone for Whole {
    /// Leaves out the journal, so that a text which is overwritten by a clone is compared as a whole.
    fn clone(&self) -> Self {
        #[cfg(feature = "wire")]
        if let Self::Saved(saved) = self {
            return Self::Saved(saved.clone());
        }
        Sequence::clone(self).into()
    }
}

impl Deref for Whole {
    type Target = Sequence;

    #[inline]
    fn deref(&self) -> &Sequence {
        match self {
            Self::Built(sequence) => sequence,
            Self::Journaled(journaled) => &journaled.sequence,
            #[cfg(feature = "wire")]
            Self::Saved(saved) => saved.sequence(),
        }
    }
}

impl DerefMut for Whole {
    #[inline]
    fn deref_mut(&mut self) -> &mut Sequence {
        #[cfg(feature = "wire")]
        if let Self::Saved(saved) = self {
            *self = saved.to_sequence().into();
        }
        match self {
            Self::Built(sequence) => sequence,
            Self::Journaled(journaled) => &mut journaled.sequence,
            #[cfg(feature = "wire")]
            Self::Saved(_) => unreachable!("built above"),
        }
    }
}
