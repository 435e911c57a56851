//! Undo and redo of one replica's own edits.
//!
//! A history is local and is not part of the state. An undo is an ordinary change: it deletes the characters
//! that a step inserted, and inserts the text that the step deleted as new characters. Other replicas join its
//! delta like any other.
//!
//! A *step* is a group of consecutive edits that one undo reverts.

mod step;

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

use super::{Anchor, Bias, Edit, Offset, OffsetUnit, Text, TextError};
use crate::{Lattice, ReplicaId};
use step::UndoStep;

/// The undo and redo stacks of one replica, for one text or for several texts that are told apart by a key.
///
/// ```
/// use quipu_crdt::text::{History, Offset};
/// use quipu_crdt::{Lattice, Text, fresh_replica_id};
///
/// let [alice, bob] = ["alice", "bob"].map(|name| fresh_replica_id!(name));
/// let mut at_alice = Text::default();
/// let mut history = History::new(alice);
/// let typed = at_alice.insert(alice, Offset::Chars(0), "milk")?;
/// history.record((), &at_alice, &typed, None, 1_000);
///
/// let mut at_bob = at_alice.clone();
/// at_alice.join(&at_bob.insert(bob, Offset::Chars(2), "tea")?);
///
/// // Alice's undo removes her characters and keeps Bob's.
/// let undone = history.undo(&mut at_alice)?.expect("one step");
/// at_bob.join(&undone.delta);
/// assert_eq!(at_bob.to_string(), "tea");
/// history.redo(&mut at_alice)?;
/// assert_eq!(at_alice.to_string(), "mitealk");
/// # Ok::<(), quipu_crdt::text::TextError>(())
/// ```
///
/// # Concurrent changes
/// | what Alice did, and Bob afterwards | Alice's undo |
/// |---|---|
/// | typed; Bob typed inside | removes her characters and keeps his |
/// | deleted a word | inserts it again, as new characters |
/// | typed a word, deleted it, undid that | removes it: earlier steps follow the new ids |
/// | deleted a word; Bob deleted it too, and undoes too | the word is there twice |
///
/// # Steps
/// Edits of one text are one step while each follows the previous one within 500 ms. The last 100 steps are
/// kept, over all texts. A step without a visible effect is skipped, such as typing that others have deleted.
///
/// A step holds the text that it deleted, so it can be undone after [`Text::without_deleted_text`].
#[derive(Clone, Debug)]
pub struct History<K = ()> {
    replica: ReplicaId,
    unit: OffsetUnit,
    /// The undo stack and the redo stack, indexed by [`Direction`]. The newest step is at the back.
    stacks: [VecDeque<(K, UndoStep)>; 2],
    /// The time of the last edit, while more edits may join its step.
    last_edit_ms: Option<u64>,
}

/// The stack from which a step is taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// Reverts an edit or a redo.
    Undo,
    /// Reverts an undo.
    Redo,
}

/// The texts of a state, by the keys under which a [`History`] has recorded their edits.
pub trait Texts<K> {
    /// The text with this key, or `None` if it no longer exists. Its steps are then skipped.
    fn text_mut(&mut self, key: &K) -> Option<&mut Text>;
}

/// A selection that moves with the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Selection {
    /// The end at which the selection began.
    pub anchor: Anchor,
    /// The end with the caret.
    pub head: Anchor,
}

/// The result of an undo or a redo. Offsets are in the history's [unit](History::with_unit).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reverted<K = ()> {
    /// The key of the text that was changed.
    pub key: K,
    /// The delta for other replicas.
    pub delta: Text,
    /// The edits with which an editor turns the old text into the new one.
    pub edits: Vec<Edit>,
    /// The anchor and the head of the selection to show. An undo restores the selection that was recorded.
    /// Otherwise this is a caret after the last change.
    pub selection: (usize, usize),
}

/// The longest pause between two edits of one step.
const STEP_PAUSE_MS: u64 = 500;

/// The maximum number of steps that can be undone.
const MAX_STEPS: usize = 100;

impl<K: Clone + PartialEq> History<K> {
    /// Creates an empty history for the edits of `replica`, which must be the caller's own id.
    pub fn new(replica: ReplicaId) -> Self {
        Self {
            replica,
            unit: OffsetUnit::default(),
            stacks: Default::default(),
            last_edit_ms: None,
        }
    }

    /// Sets the unit of the offsets in [`Reverted`]. The default is characters.
    #[must_use]
    pub fn with_unit(self, unit: OffsetUnit) -> Self {
        Self { unit, ..self }
    }

    /// Records a local edit and clears the redo stack. Call it right after the edit, with the edited text and
    /// the edit's delta. An empty delta is ignored.
    ///
    /// `selection` is the selection before the edit. `now_ms` is the time in milliseconds, from any origin.
    pub fn record(
        &mut self,
        key: K,
        text: &Text,
        delta: &Text,
        selection: Option<Selection>,
        now_ms: u64,
    ) {
        if delta.is_bottom() {
            return;
        }

        let [undo, redo] = &mut self.stacks;
        redo.clear();

        let previous_ms = self.last_edit_ms.replace(now_ms);
        let is_soon =
            previous_ms.is_some_and(|previous| previous.abs_diff(now_ms) <= STEP_PAUSE_MS);
        match undo.back_mut() {
            Some((last, step)) if is_soon && *last == key => step.record(self.replica, text, delta),
            _ => {
                let mut step = UndoStep::new(selection);
                step.record(self.replica, text, delta);
                if undo.len() == MAX_STEPS {
                    undo.pop_front();
                }
                undo.push_back((key, step));
            }
        }
    }

    /// Ends the current step, so that the next edit begins a new one.
    pub fn end_step(&mut self) {
        self.last_edit_ms = None;
    }

    /// Reverts the newest step that has a visible effect. Returns `None` if there is none. The steps that it skips
    /// leave the stack.
    ///
    /// # Errors
    /// [`TextError::Exhausted`] if the replica has no numbers left for the restored text; then no text is
    /// changed.
    pub fn undo(&mut self, texts: &mut impl Texts<K>) -> Result<Option<Reverted<K>>, TextError> {
        self.revert_visible(Direction::Undo, texts)
    }

    /// Reverts the newest undo that has a visible effect. Returns `None` if there is none.
    ///
    /// # Errors
    /// As for [`History::undo`].
    pub fn redo(&mut self, texts: &mut impl Texts<K>) -> Result<Option<Reverted<K>>, TextError> {
        self.revert_visible(Direction::Redo, texts)
    }

    /// Reverts exactly one step, in the text that [`History::peek`] names. Returns `None` if the step was
    /// skipped, or if there is none. This is for callers that cannot implement [`Texts`].
    ///
    /// # Errors
    /// As for [`History::undo`].
    pub fn revert(
        &mut self,
        direction: Direction,
        text: &mut Text,
    ) -> Result<Option<Reverted<K>>, TextError> {
        self.end_step();
        let stack = &mut self.stacks[direction as usize];
        let Some((key, step)) = stack.pop_back() else {
            return Ok(None);
        };

        if !step.has_visible_effect(self.replica, text) {
            // The step may have replaced characters by equal characters with new ids. The next older step must revert
            // those too.
            if let Some((_, below)) = stack.iter_mut().rfind(|(other, _)| *other == key) {
                below.absorb(step);
            }
            return Ok(None);
        }

        let reversal = match step.revert(self.replica, text, self.unit) {
            Ok(reversal) => reversal,
            Err(error) => {
                stack.push_back((key, step));
                return Err(error);
            }
        };
        let selection = reversal.selection(direction, text, self.unit);

        // Restored text has new ids. Update the other steps of this text to use them.
        for (_, other) in self
            .stacks
            .iter_mut()
            .flatten()
            .filter(|(other, _)| *other == key)
        {
            other.apply_renames(&reversal.renames);
        }

        self.stacks[direction.opposite() as usize].push_back((key.clone(), reversal.inverse));
        Ok(Some(Reverted {
            key,
            delta: reversal.delta,
            edits: reversal.edits,
            selection,
        }))
    }

    /// The key of the text that the next undo or redo applies to, or `None` if that stack is empty.
    pub fn peek(&self, direction: Direction) -> Option<&K> {
        self.stacks[direction as usize].back().map(|(key, _)| key)
    }

    /// Pops steps until one has a visible effect, and reverts that one.
    fn revert_visible(
        &mut self,
        direction: Direction,
        texts: &mut impl Texts<K>,
    ) -> Result<Option<Reverted<K>>, TextError> {
        self.end_step();
        while let Some(key) = self.peek(direction) {
            let Some(text) = texts.text_mut(key) else {
                self.stacks[direction as usize].pop_back();
                continue;
            };
            if let Some(reverted) = self.revert(direction, text)? {
                return Ok(Some(reverted));
            }
        }
        Ok(None)
    }
}

impl Direction {
    const fn opposite(self) -> Self {
        match self {
            Self::Undo => Self::Redo,
            Self::Redo => Self::Undo,
        }
    }
}

impl Selection {
    /// Creates the selection between two offsets, which have the same unit and may be in either order. Text
    /// that is inserted at one of its ends stays outside of it.
    ///
    /// # Errors
    /// [`TextError`] if an offset is not in the text.
    pub fn new(text: &Text, anchor: Offset, head: Offset) -> Result<Self, TextError> {
        let end = |at: Offset, other: Offset| {
            let bias = if at.count() < other.count() {
                Bias::Right
            } else {
                Bias::Left
            };
            text.anchor(at, bias)
        };
        Ok(Self {
            anchor: end(anchor, head)?,
            head: end(head, anchor)?,
        })
    }
}

impl Texts<()> for Text {
    fn text_mut(&mut self, (): &()) -> Option<&mut Text> {
        Some(self)
    }
}

impl<const N: usize> Texts<usize> for [&mut Text; N] {
    fn text_mut(&mut self, key: &usize) -> Option<&mut Text> {
        self.get_mut(*key).map(|text| &mut **text)
    }
}

impl<K: Ord> Texts<K> for BTreeMap<K, Text> {
    fn text_mut(&mut self, key: &K) -> Option<&mut Text> {
        self.get_mut(key)
    }
}
