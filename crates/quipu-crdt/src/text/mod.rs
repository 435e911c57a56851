//! Text that many people edit at once: [`Text`], and the types for offsets and edits.
//!
//! The state is a set of inserted characters and a set of deleted ids (tombstones). Each character stores its *left*
//! and *right origin*: its two neighbours at the time of insertion, which may be deleted characters. The origins
//! determine the order of all characters (`FugueMax`), so replicas that know the same characters show the same text.
//!
//! A character's id is its replica and a sequence number. A *run* is a sequence of characters that one replica typed
//! one after another. A character is *placed* once its origins have arrived and it has a position in the text.
//! Until then it is *pending*.
//!
//! *Two replicas under one id* give the same number to two characters. Only one of the two is kept, by a rule
//! that compares their content and position. So all replicas still end with one text, which can be encoded and
//! decoded. But the other characters are lost, and if both replicas typed at one position, their characters are
//! mixed. [`Text::since`] does not repair such a difference; joining whole states or [`Lattice::difference`]
//! does.
//!
//! *Source:* Weidner, Gentle and Kleppmann, *The Art of the Fugue: Minimizing Interleaving in Collaborative Text
//! Editing*, 2023 (`FugueMax`). [`plain`] implements the paper's tree, and tests compare [`Text`] with it after every
//! step.
//!
//! # Code map
//! Read `plain.rs` first. In the fast implementation, `order.rs` places a run, `integrate.rs` applies remote changes, `tree/`
//! finds runs by position, and `replicas.rs` finds them by id. `pending/` holds early changes, `history/` is undo and redo,
//! and `journal.rs` records the changed ids.

mod anchor;
mod change;
mod edit;
mod history;
mod id_conflict;
mod integrate;
mod journal;
mod knowledge;
mod leaves;
mod offset;
mod order;
mod pending;
pub mod plain;
mod replicas;
mod sequence;
mod span;
#[cfg(test)]
mod tests;
mod tree;
mod whole;
#[cfg(feature = "serde")]
mod wire;

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt;
use core::ops::Range;

#[cfg(feature = "serde")]
pub use crate::encoding::legacy::anchor_without_before;
pub use anchor::{Anchor, Bias};
pub use history::{Direction, History, Reverted, Selection, Texts};
pub use offset::{Edit, Offset, OffsetUnit, TextError};

use crate::{Lattice, NodeName, ReplicaId, VersionVector};
use change::{Change, Ranges, Run};
use knowledge::Parts;
use sequence::{Log, Sequence};
use whole::Whole;

/// A text that many people edit at once. Text that two people type concurrently at one position is never
/// interleaved.
///
/// Each character has a unique id, and a deleted one stays as a tombstone. A join is the union of the characters and of
/// the tombstones. Their order follows from the neighbours between which each was typed, by the algorithm `FugueMax`.
///
/// The older RGA records only the left neighbour, and sorts the characters that share one by timestamp. It therefore
/// interleaves text that two people insert backwards, such as lines that each adds to the top of a list. `FugueMax`
/// also records the right neighbour, which keeps each passage whole. [`plain`] is a short implementation of it.
///
/// ```
/// use quipu_crdt::text::{Edit, Offset, OffsetUnit};
/// use quipu_crdt::{Lattice, Text, fresh_replica_id};
///
/// let [alice, bob] = ["alice", "bob"].map(|name| fresh_replica_id!(name));
/// let mut at_alice = Text::default();
/// at_alice.insert(alice, Offset::Chars(0), "milk")?;
/// let mut at_bob = at_alice.clone();
///
/// let tea = at_alice.insert(alice, Offset::Chars(4), " tea")?;
/// let rum = at_bob.insert(bob, Offset::Bytes(4), " rum")?;
/// at_bob.join(&tea);
/// // The edits that show Bob's change in Alice's editor, which counts in UTF-16.
/// let edits = at_alice.apply(&rum, OffsetUnit::Utf16);
/// assert_eq!(edits, [Edit::Insert { at: 8, text: " rum".into() }]);
/// assert_eq!(at_alice.to_string(), "milk tea rum");
/// assert_eq!(at_alice, at_bob);
///
/// at_bob.join(&at_alice.delete(alice, Offset::Chars(0)..Offset::Chars(5))?);
/// assert_eq!(at_bob.to_string(), "tea rum");
/// # Ok::<(), quipu_crdt::text::TextError>(())
/// ```
///
/// # Concurrent changes
/// | from `milk`, at the same time | after all deltas have arrived |
/// |---|---|
/// | Alice types ` tea` at the end, Bob types ` rum` there | `milk tea rum`: the smaller [`ReplicaId`] comes first |
/// | Alice deletes `milk`, Bob types `y` before the `k` | `y` |
/// | Alice deletes `milk`, Bob deletes `mil` | nothing |
///
/// Deltas may arrive in any order. If a delta arrives before the text that it builds on, it is kept, and
/// becomes visible as soon as that text is there.
///
/// # Deleted text
/// No encoding has the content of deleted characters, so it is neither saved nor sent. Their ids stay as tombstones,
/// because other characters refer to them. A [`History`] keeps its own copy of the text that it can restore.
///
/// # Cost
/// A text keeps history: the id of each deleted character stays.
///
/// Characters that were typed one after another make up a run. Typical prose has ten or more characters for each
/// run. For r runs, an edit takes O(log r). Joining n runs of another replica takes O(n log r), plus a scan of the
/// runs that were inserted concurrently at the same positions. Comparing whole states takes O(r log r).
///
/// A run takes about 70 bytes of memory and its text. On the wire a typed character takes about 10 bytes and the
/// name of its replica. A whole history of ordinary typing takes up to 3 bytes for each edit.
/// With the feature `wire`, `Text::save` and `Text::load` are faster and take more space on disk.
///
/// # Limits
/// A replica can insert 2^32 - 2 characters, and 2^28 bytes at a time. Rich text and moving text are left
/// out. [`History`] provides undo.
#[derive(Clone)]
pub struct Text {
    repr: Repr,
}

/// The representation of a text. A delta has the same type as a text. Most deltas are small, and there are
/// many of them, so they have a representation of their own.
#[derive(Clone)]
enum Repr {
    /// At most one run and some deletions, without a tree or an index.
    Delta(Change),
    /// The full data structure.
    Full(Whole),
}

impl Text {
    /// Inserts `text` at an offset in the name of `replica`, which must be the caller's own id, and returns the delta.
    ///
    /// # Errors
    /// [`TextError`] if the offset is not in the text, if `text` is longer than 2^28 bytes, or if the replica has no
    /// numbers left; then nothing is changed.
    #[expect(
        clippy::inline_always,
        reason = "when inlined, a delta that the caller ignores is never built"
    )]
    #[inline(always)]
    pub fn insert(
        &mut self,
        replica: ReplicaId,
        at: Offset,
        text: &str,
    ) -> Result<Self, TextError> {
        if let Some(journal) = self.journal() {
            journal.record_writer(replica);
        }

        let sequence = self.sequence_mut();
        match &sequence.insert(replica, at, text) {
            Ok(Some(inserted)) => Ok(Self::from_change(
                sequence.insertion_delta(inserted, replica, text),
            )),
            Ok(None) => Ok(Self::default()),
            Err(error) => Err(*error),
        }
    }

    /// Deletes the text between two offsets in the name of `replica`, and returns the delta.
    ///
    /// The id is not used: a deletion has no number of its own, because two replicas that delete the same
    /// text make the same change. It is an argument for consistency with all other changes.
    ///
    /// # Errors
    /// [`TextError`] if an offset is not in the text or if they are in reverse order; then nothing is changed.
    #[expect(
        clippy::inline_always,
        reason = "when inlined, a delta that the caller ignores is never built"
    )]
    #[inline(always)]
    pub fn delete(&mut self, replica: ReplicaId, range: Range<Offset>) -> Result<Self, TextError> {
        let _ = replica;
        let deleted = self.sequence_mut().delete(range)?;
        if let Some(journal) = self.journal() {
            return Ok(journal.record_deletion(deleted));
        }
        Ok(Self::from_change(
            self.sequence_mut().deletion_delta(deleted),
        ))
    }

    /// Inserts a template into a text that has never had content, and returns the delta.
    ///
    /// The template counts once, however many replicas write it, and does not return after its deletion. Different
    /// templates are different characters, so both appear if they are written at the same time.
    ///
    /// ```
    /// use quipu_crdt::{Lattice, Text};
    ///
    /// let [mut phone, mut laptop] = [Text::default(), Text::default()];
    /// phone.ensure("# Title")?;
    /// phone.join(&laptop.ensure("# Title")?);
    /// phone.ensure("# Another title")?;
    /// assert_eq!(phone.to_string(), "# Title");
    /// # Ok::<(), quipu_crdt::text::TextError>(())
    /// ```
    ///
    /// # Errors
    /// [`TextError`] if the template is longer than 2^28 bytes; then nothing is changed.
    pub fn ensure(&mut self, template: &str) -> Result<Self, TextError> {
        if !self.is_bottom() {
            return Ok(Self::default());
        }

        // The id is the upper 53 bits of the FNV-1a hash, as in JavaScript. Stored texts depend on it.
        let hash = template
            .bytes()
            .fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
                (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
            });
        let writer = ReplicaId::new(NodeName::new("template"), hash >> 11);
        self.insert(writer, Offset::Chars(0), template)
    }

    /// Joins `delta` and returns the edits with which an editor turns the old text into the new one.
    pub fn apply(&mut self, delta: &Self, unit: OffsetUnit) -> Vec<Edit> {
        let mut log = Log {
            unit: Some(unit),
            edits: Vec::new(),
        };
        self.join_logged(delta, &mut log);
        log.edits
    }

    /// The length of the visible text.
    pub fn len(&self, unit: OffsetUnit) -> usize {
        #[cfg(feature = "wire")]
        if let Some(saved) = self.saved() {
            return saved.len(unit);
        }
        self.to_sequence().tree.total().in_unit(unit)
    }

    /// True if no text is visible. There may still be deleted text, and text that waits for the text on which
    /// it builds.
    pub fn is_empty(&self) -> bool {
        self.len(OffsetUnit::Bytes) == 0
    }

    /// Returns a position that moves with the text. `bias` is the side on which it stays when text is inserted
    /// there.
    ///
    /// # Errors
    /// [`TextError`] if the offset is not in the text.
    pub fn anchor(&self, at: Offset, bias: Bias) -> Result<Anchor, TextError> {
        self.to_sequence().anchor(at, bias)
    }

    /// The current offset of an anchor; `None` if its character is not part of this text, or has not arrived
    /// yet.
    pub fn resolve(&self, anchor: Anchor, unit: OffsetUnit) -> Option<usize> {
        self.to_sequence().resolve(anchor, unit)
    }

    /// The number of characters of each replica that are known without a gap.
    pub fn version(&self) -> VersionVector {
        self.to_sequence().version()
    }

    /// Returns the changes that a text whose [`Text::version`] is at least `version` may lack: the characters beyond
    /// the version, and all deletions.
    pub fn since(&self, version: &VersionVector) -> Self {
        Self::from_parts(self.to_sequence().since(version))
    }

    /// True if this text has received a change but not all characters that came before it. A peer's
    /// [`Text::since`] fills the gaps.
    pub fn has_gaps(&self) -> bool {
        self.to_sequence().has_gaps()
    }

    /// The number of runs that joins have scanned so far to place concurrent insertions. Tests use it to check how
    /// costs grow.
    #[doc(hidden)]
    pub fn runs_passed(&self) -> u64 {
        self.to_sequence().runs_scanned
    }

    /// Returns an equal text that has freed the memory of deleted characters. Their ids stay.
    pub fn without_deleted_text(&self) -> Self {
        let mut sequence = self.to_sequence().into_owned();
        sequence.drop_deleted_text();
        Self {
            repr: Repr::Full(sequence.into()),
        }
    }

    /// The number of visible characters that a join of `delta` would delete.
    #[cfg(feature = "dynamic")]
    pub(crate) fn characters_deleted_by(&self, delta: &Self) -> usize {
        let ours = self.to_sequence();
        let visible = |range| ours.visible_in(range);
        match &delta.repr {
            Repr::Delta(change) => change.deleted().iter().copied().map(visible).sum(),
            Repr::Full(other) => other.deleted().map(visible).sum(),
        }
    }

    fn from_change(change: Change) -> Self {
        Self {
            repr: Repr::Delta(change),
        }
    }

    /// Builds a text from runs and deletions. It stays a small delta if the runs merge into one.
    fn from_parts(mut parts: Parts) -> Self {
        Run::sort(&mut parts.runs);
        parts.runs.dedup_by(|next, last| last.try_append(next));
        let deleted = Ranges::of(parts.deleted);
        if parts.runs.len() < 2 {
            return Self::from_change(Change::new(parts.runs.pop(), deleted));
        }

        let mut sequence = Sequence::default();
        let mut log = Log::default();
        sequence.join_change(&Change::Delete(deleted), &mut log);
        for run in &parts.runs {
            sequence.join_run(run, &mut log);
        }
        Self {
            repr: Repr::Full(sequence.into()),
        }
    }

    /// Joins `delta`, and records the resulting edits in `log`.
    fn join_logged(&mut self, delta: &Self, log: &mut Log) {
        self.record(delta);
        match &delta.repr {
            Repr::Delta(change) => self.sequence_mut().join_change(change, log),
            Repr::Full(other) if self.is_bottom() => {
                if log.unit.is_some() {
                    log.record_rewrite("", &other.slices().collect::<String>());
                }
                self.repr = Repr::Full(other.clone());
            }
            Repr::Full(other) => self.sequence_mut().join_sequence(other, log),
        }
    }

    /// Returns the full data structure for writing. A small delta is converted first. The caller must record its change
    /// in the [journal](Self::journal).
    #[inline]
    fn sequence_mut(&mut self) -> &mut Sequence {
        if let Repr::Delta(_) = &self.repr {
            self.make_full();
        }
        match &mut self.repr {
            Repr::Full(sequence) => sequence,
            Repr::Delta(_) => unreachable!("made large above"),
        }
    }

    /// Converts a small delta to the full data structure.
    #[inline(never)]
    fn make_full(&mut self) {
        let sequence = self.to_sequence().into_owned();
        self.repr = Repr::Full(sequence.into());
    }

    /// Returns the full data structure for reading. For a small delta, each call builds a temporary one.
    fn to_sequence(&self) -> Cow<'_, Sequence> {
        match &self.repr {
            Repr::Full(sequence) => Cow::Borrowed(sequence),
            Repr::Delta(change) => {
                let mut sequence = Sequence::default();
                sequence.join_change(change, &mut Log::default());
                Cow::Owned(sequence)
            }
        }
    }
}

impl Default for Text {
    fn default() -> Self {
        Self::from_change(Change::default())
    }
}

impl Lattice for Text {
    fn join(&mut self, other: &Self) {
        self.join_logged(other, &mut Log::default());
    }

    fn includes(&self, other: &Self) -> bool {
        match &other.repr {
            Repr::Delta(change) => self.to_sequence().includes_change(change),
            Repr::Full(other) => self.to_sequence().includes(other),
        }
    }

    fn difference(&self, known: &Self) -> Self {
        let known = known.to_sequence();
        match &self.repr {
            Repr::Delta(change) => {
                let mut parts = Parts::default();
                if let Some(run) = change.inserted_run() {
                    parts.add_run(run.part(), &known);
                }
                for range in change.deleted() {
                    parts.add_deleted(*range, &known);
                }
                Self::from_parts(parts)
            }
            Repr::Full(sequence) => Self::from_parts(sequence.unknown_to(&known)),
        }
    }

    fn is_bottom(&self) -> bool {
        match &self.repr {
            Repr::Delta(change) => *change == Change::default(),
            Repr::Full(sequence) => sequence.is_bottom(),
        }
    }

    fn take_changes(&mut self, earlier: &Self) -> Option<Self> {
        self.take_journal(earlier)
    }

    fn has_deleted_text(&self) -> bool {
        match &self.repr {
            Repr::Delta(change) => !change.deleted().is_empty(),
            Repr::Full(sequence) => sequence.deleted().next().is_some(),
        }
    }
}

impl PartialEq for Text {
    fn eq(&self, other: &Self) -> bool {
        match (&self.repr, &other.repr) {
            (Repr::Delta(one), Repr::Delta(other)) if one == other => true,
            _ => *self.to_sequence() == *other.to_sequence(),
        }
    }
}

impl Eq for Text {}

impl PartialOrd for Text {
    /// Compares known changes; `None` if each text has a change that the other lacks.
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        self.compare(other)
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        #[cfg(feature = "wire")]
        if let Some(saved) = self.saved() {
            return f.pad(saved.text());
        }

        let text = self.to_sequence();
        if f.width().is_none() && f.precision().is_none() {
            return text.slices().try_for_each(|slice| f.write_str(slice));
        }
        f.pad(&text.slices().collect::<String>())
    }
}

impl fmt::Debug for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&alloc::string::ToString::to_string(self), f)
    }
}
