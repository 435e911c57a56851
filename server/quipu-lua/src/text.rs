//! Lua strings, which are immutable sequences of bytes.
//!
//! Unlike in C Lua, equal strings can be separate objects, so creating one needs no hashing. A string that is used as a
//! key caches its hash, and the position at which it was last found in a table.

use std::cell::Cell;
use std::cmp::Ordering;
use std::rc::Rc;

use smallvec::SmallVec;

use crate::memory::Meter;
use crate::number::parse_number;

/// Maximum length of a string that is stored inline.
const MAX_INLINE_LEN: usize = 24;

/// Maximum length of a string that is copied out of its buffer, so that the buffer can be reused.
const MAX_COPIED_LEN: usize = 256;

/// The cost of parsing one byte, as a multiple of the cost of reading or writing one.
pub(crate) const PARSE_COST: usize = 4;

/// A string of bytes.
#[derive(Clone)]
pub struct Text(Rc<TextBody>);

struct TextBody {
    bytes: SmallVec<[u8; MAX_INLINE_LEN]>,
    /// The cached hash, or 0 if it has not been computed yet.
    hash: Cell<u32>,
    /// The index of the entry at which this key was last found in any table. It is a good guess for the next lookup,
    /// because tables that are built alike have the key at the same index.
    hint: Cell<u32>,
    /// The machine's counter of memory and steps. It also has the hasher and a reusable buffer.
    meter: Rc<Meter>,
}

impl Text {
    pub(crate) fn new(bytes: &[u8], meter: &Rc<Meter>) -> Self {
        meter.spend(size_of::<TextBody>() + bytes.len());
        Self::wrap(SmallVec::from_slice(bytes), meter)
    }

    /// Creates a string from a buffer. A short string is copied, and the buffer returns to the meter for reuse.
    pub(crate) fn from_vec(mut bytes: Vec<u8>, meter: &Rc<Meter>) -> Self {
        if bytes.len() <= MAX_COPIED_LEN {
            return Self::from_copy(bytes, meter);
        }
        meter.spend(bytes.len());
        bytes.shrink_to(bytes.len() + bytes.len() / 8);
        Self::wrap(SmallVec::from_vec(bytes), meter)
    }

    /// Like [`from_vec`](Self::from_vec), but counts fewer steps for a long string, whose bytes were only copied.
    pub(crate) fn from_copy(bytes: Vec<u8>, meter: &Rc<Meter>) -> Self {
        if bytes.len() <= MAX_COPIED_LEN {
            let text = Self::new(&bytes, meter);
            meter.recycle(bytes);
            return text;
        }
        meter.spend_on_copy(bytes.len());
        Self::wrap(SmallVec::from_vec(bytes), meter)
    }

    /// Creates a string, and counts its memory but no steps.
    #[inline]
    fn wrap(bytes: SmallVec<[u8; MAX_INLINE_LEN]>, meter: &Rc<Meter>) -> Self {
        let body = TextBody {
            bytes,
            hash: Cell::new(0),
            hint: Cell::new(0),
            meter: Rc::clone(meter),
        };
        meter.occupy(body.size());
        Self(Rc::new(body))
    }

    /// Returns the bytes.
    #[inline]
    pub fn bytes(&self) -> &[u8] {
        &self.0.bytes
    }

    #[inline]
    pub(crate) fn hash(&self) -> u32 {
        if self.0.hash.get() == 0 {
            self.compute_hash();
        }
        self.0.hash.get()
    }

    #[inline(never)]
    fn compute_hash(&self) {
        self.0.hash.set(self.0.meter.hash_text(self.bytes()));
    }

    #[inline]
    pub(crate) fn hint(&self) -> usize {
        self.0.hint.get() as usize
    }

    #[inline]
    pub(crate) fn set_hint(&self, entry: usize) {
        self.0.hint.set(entry as u32);
    }

    /// Compares the bytes lexicographically, and counts the steps for that.
    pub(crate) fn compare(&self, other: &Self) -> Ordering {
        self.0
            .meter
            .spend(self.bytes().len().min(other.bytes().len()));
        self.bytes().cmp(other.bytes())
    }

    pub(crate) fn to_number(&self) -> Option<f64> {
        self.0.meter.spend(PARSE_COST * self.bytes().len());
        parse_number(self.bytes())
    }

    /// Returns true if both are the same object.
    #[inline]
    pub(crate) fn ptr_eq(&self, other: &Self) -> bool {
        Rc::ptr_eq(&self.0, &other.0)
    }

    /// Returns true if both have the same bytes.
    #[inline]
    pub(crate) fn raw_eq(&self, other: &Self) -> bool {
        self.ptr_eq(other) || self.has_bytes(other.bytes())
    }

    #[inline]
    pub(crate) fn has_bytes(&self, bytes: &[u8]) -> bool {
        self.bytes().len() == bytes.len() && {
            self.0.meter.spend(bytes.len());
            self.bytes() == bytes
        }
    }
}

impl TextBody {
    fn size(&self) -> usize {
        let heap = if self.bytes.spilled() {
            self.bytes.capacity()
        } else {
            0
        };
        size_of::<Self>() + heap
    }
}

impl Drop for TextBody {
    fn drop(&mut self) {
        self.meter.shrink(self.size());
    }
}
