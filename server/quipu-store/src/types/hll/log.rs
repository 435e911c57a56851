//! The registers that single additions have raised, each with the dot of its addition.
//!
//! Entries are sorted by register. All entries of a *page* have the width that its largest dot needs, usually 6 bytes.
//! A short log is one page. A long one is divided by register, so that an insertion moves few bytes.

use quipu_rdb::REGISTERS;
use smallvec::SmallVec;

use super::registers::Register;
use crate::causal::{Dot, Incarnation};
use crate::collections::memory;

/// The number of entries above which a log has [`PAGES`] pages.
const MAX_SHORT: usize = 1024;
const PAGES: usize = 32;

/// A raised register, and the addition that has raised it.
pub(super) type Entry = (Register, Dot);

/// A sorted set of entries.
#[derive(Clone, Default)]
pub(super) struct Log {
    /// An empty log has no page.
    pages: SmallVec<[Page; 1]>,
}

impl FromIterator<Entry> for Log {
    fn from_iter<I: IntoIterator<Item = Entry>>(entries: I) -> Self {
        let mut entries = Vec::from_iter(entries);
        entries.sort_unstable();
        entries.dedup();

        let count = match entries.len() {
            0 => 0,
            1..=MAX_SHORT => 1,
            _ => PAGES,
        };
        let start =
            |page| entries.partition_point(|(register, _)| page_of(*register, count) < page);
        let pages = (0..count).map(|page| Page::of(&entries[start(page)..start(page + 1)]));
        Self {
            pages: pages.collect(),
        }
    }
}

impl Log {
    pub(super) fn is_empty(&self) -> bool {
        self.pages.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.pages.iter().map(Page::len).sum()
    }

    /// Returns the memory outside of this value, in bytes.
    pub(super) fn memory(&self) -> usize {
        let bytes: usize = self.pages.iter().map(|page| page.0.len()).sum();
        bytes + memory::of_small_vec(&self.pages)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Entry> {
        self.pages.iter().flat_map(Page::iter)
    }

    /// Returns the registers in order. Unlike [`Self::iter`], this decodes no dots.
    pub(super) fn registers(&self) -> impl Iterator<Item = Register> {
        self.pages.iter().flat_map(Page::records).map(register_in)
    }

    /// Returns true if raising the register would change nothing.
    pub(super) fn covers(&self, register: Register) -> bool {
        let page = self.pages.get(page_of(register, self.pages.len()));
        page.and_then(|page| page.record(page.position(register)))
            .is_some_and(|record| register_in(record).covers(register))
    }

    pub(super) fn contains(&self, entry: Entry) -> bool {
        let page = self.pages.get(page_of(entry.0, self.pages.len()));
        page.is_some_and(|page| page.vacancy(entry).is_none())
    }

    pub(super) fn insert(&mut self, entry: Entry) {
        match &mut self.pages[..] {
            [] => self.pages.push(Page::of(&[entry])),
            [page] if page.len() >= MAX_SHORT => *self = page.iter().chain([entry]).collect(),
            pages => pages[page_of(entry.0, pages.len())].insert(entry),
        }
    }

    /// Keeps the entries whose dot passes a test.
    pub(super) fn retain(&mut self, test: &dyn Fn(Dot) -> bool) {
        *self = self.iter().filter(|(_, dot)| test(*dot)).collect();
    }
}

const fn page_of(register: Register, pages: usize) -> usize {
    register.index() * pages / REGISTERS
}

const fn register_in(record: &[u8]) -> Register {
    Register::from_bytes([record[0], record[1], record[2]])
}

/// A [`RecordLayout`], and then one *record* for each entry.
#[derive(Clone)]
struct Page(Box<[u8]>);

impl Page {
    const HEADER: usize = 2;

    fn of(sorted: &[Entry]) -> Self {
        let layout = RecordLayout::of(sorted);
        let mut bytes = Vec::with_capacity(Self::HEADER + sorted.len() * layout.width());
        bytes.extend([layout.incarnation_bits, layout.number_bits]);
        for entry in sorted {
            bytes.extend(&layout.encode(*entry)[..layout.width()]);
        }
        Self(bytes.into())
    }

    fn layout(&self) -> RecordLayout {
        RecordLayout {
            incarnation_bits: self.0[0],
            number_bits: self.0[1],
        }
    }

    fn len(&self) -> usize {
        self.records().len()
    }

    fn records(&self) -> std::slice::ChunksExact<'_, u8> {
        self.0[Self::HEADER..].chunks_exact(self.layout().width())
    }

    fn record(&self, at: usize) -> Option<&[u8]> {
        let width = self.layout().width();
        self.0.get(Self::HEADER + at * width..)?.get(..width)
    }

    fn iter(&self) -> impl Iterator<Item = Entry> {
        let layout = self.layout();
        self.records().map(move |record| layout.decode(record))
    }

    /// Returns the position of the first entry whose register is not less than `register`.
    fn position(&self, register: Register) -> usize {
        let (mut low, mut high) = (0, self.len());
        while low < high {
            let middle = usize::midpoint(low, high);
            if self
                .record(middle)
                .is_some_and(|record| register_in(record) < register)
            {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }

    /// Returns the position for a new entry, or `None` if the page has it.
    fn vacancy(&self, entry: Entry) -> Option<usize> {
        let entry_at = |at| self.record(at).map(|record| self.layout().decode(record));
        let mut at = self.position(entry.0);
        while entry_at(at).is_some_and(|other| other < entry) {
            at += 1;
        }
        (entry_at(at) != Some(entry)).then_some(at)
    }

    fn insert(&mut self, entry: Entry) {
        let Some(at) = self.vacancy(entry) else {
            return;
        };

        let layout = self.layout();
        if !layout.fits(entry.1) {
            let mut entries: Vec<_> = self.iter().collect();
            entries.insert(at, entry);
            *self = Self::of(&entries);
            return;
        }

        let (offset, width) = (Self::HEADER + at * layout.width(), layout.width());
        let mut bytes = std::mem::take(&mut self.0).into_vec();
        bytes.reserve_exact(width);
        bytes.extend(&layout.encode(entry)[..width]);
        bytes[offset..].rotate_right(width);
        self.0 = bytes.into();
    }
}

/// The fields of a record. From its lowest bit on, it has the register, the incarnation and the change number.
#[derive(Clone, Copy)]
struct RecordLayout {
    incarnation_bits: u8,
    number_bits: u8,
}

#[expect(
    clippy::cast_possible_truncation,
    reason = "each value has the width of its field"
)]
impl RecordLayout {
    /// Returns the narrowest layout for some entries. The change number gets the spare bits, because it grows.
    fn of(entries: &[Entry]) -> Self {
        let bits = |field: fn(Dot) -> u64| {
            let all = entries.iter().fold(0, |all, (_, dot)| all | field(*dot));
            u64::BITS - u64::leading_zeros(all)
        };
        let incarnation_bits = bits(|dot| dot.incarnation().into());
        let before_number = Register::BITS + incarnation_bits;
        let total = (before_number + bits(Dot::number)).next_multiple_of(u8::BITS);
        Self {
            incarnation_bits: incarnation_bits as u8,
            number_bits: (total - before_number) as u8,
        }
    }

    /// Returns the size of a record, in bytes.
    fn width(self) -> usize {
        (Register::BITS as usize + usize::from(self.incarnation_bits + self.number_bits)) / 8
    }

    fn fits(self, dot: Dot) -> bool {
        u64::from(dot.incarnation()) >> self.incarnation_bits == 0
            && dot.number() >> self.number_bits == 0
    }

    fn encode(self, (register, dot): Entry) -> [u8; 16] {
        let dot = dot.number() << self.incarnation_bits | u64::from(dot.incarnation());
        (u128::from(dot) << Register::BITS | u128::from(register.to_bits())).to_le_bytes()
    }

    fn decode(self, record: &[u8]) -> Entry {
        let bits = record
            .iter()
            .rfold(0_u128, |bits, byte| bits << 8 | u128::from(*byte));
        let dot = (bits >> Register::BITS) as u64;
        let incarnation = (dot % (1 << self.incarnation_bits)) as Incarnation;
        (
            register_in(record),
            Dot::new(incarnation, dot >> self.incarnation_bits),
        )
    }
}
