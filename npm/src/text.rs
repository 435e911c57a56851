//! Text that several people edit at once.

use std::cell::RefCell;
use std::rc::Rc;

use js_sys::{Array, Date, Uint8Array};
use quipu_crdt::text::{
    Anchor, Bias, Direction, Edit, History, Offset, OffsetUnit, Selection, TextError,
};
use quipu_crdt::{Lattice, wire};
use wasm_bindgen::prelude::*;

use crate::diff::{Replacement, difference, utf16_len};
use crate::failure::{Failure, unsigned};
use crate::replica::{Change, Replica, object};

#[wasm_bindgen(typescript_custom_section)]
const TYPES: &str = r"
/** An edit of a plain string: at `at`, remove `remove` UTF-16 units, then insert `insert`. */
export interface Edit {
    at: number;
    remove: number;
    insert: string;
}
";

#[wasm_bindgen]
extern "C" {
    /// The class of `lib/edit-log.js`. Building an edit's object in Rust would take many calls to JavaScript.
    pub type EditLog;

    #[wasm_bindgen(method, js_name = addInsertion)]
    fn add_text(this: &EditLog, at: usize, text: &str);

    #[wasm_bindgen(method, js_name = addInsertion)]
    fn add_character(this: &EditLog, at: usize, character: char);

    #[wasm_bindgen(method, js_name = addDeletion)]
    fn add_deletion(this: &EditLog, at: usize, len: usize);

    #[wasm_bindgen(method, js_name = currentEdits)]
    fn current_edits(this: &EditLog) -> Array;
}

/// The longest string that can be inserted at once, in bytes.
const MAX_INSERTED_BYTES: usize = 1 << 28;

/// The largest number of replacements whose offsets are looked up one by one. A lookup may scan a long run, so more
/// offsets are checked in one pass over the text.
const MAX_LOOKED_UP: usize = 16;

/// A text that several people edit at once. Concurrent insertions at one position do not interleave.
/// Positions count UTF-16 units, as in JavaScript's strings.
///
/// It keeps history: the id of each deleted character stays.
#[wasm_bindgen]
pub struct Text(Replica<quipu_crdt::Text>, Editing);

/// The local state of a text's editor.
struct Editing {
    /// The undo history, which all texts in one instance of the JavaScript class `Parts` share.
    history: Rc<RefCell<History<u32>>>,
    /// The key of this text in the history.
    key: u32,
    /// The receiver of all edits, or `None` while no listener needs them.
    log: Option<EditLog>,
}

synchronised!(Text);

#[wasm_bindgen]
impl Text {
    /// Creates an empty replica. To restore a saved one, `join` its bytes.
    ///
    /// The name helps people to recognise the device or process in `id`. The incarnation identifies one run of
    /// it, and is random unless given. **Give one only if nothing can be lost**: a replica that continues
    /// under an old number without its newest changes corrupts the state of all.
    #[wasm_bindgen(constructor)]
    pub fn new(name: Option<String>, incarnation: Option<f64>) -> Result<Self, Failure> {
        let replica = Replica::new(name.as_deref(), incarnation)?;
        let history = Rc::new(RefCell::new(
            History::new(replica.id).with_unit(OffsetUnit::Utf16),
        ));
        Ok(Self(
            replica,
            Editing {
                history,
                key: 0,
                log: None,
            },
        ))
    }

    /// Inserts `text` at a position and returns the delta.
    pub fn insert(&mut self, at: f64, text: &str) -> Change {
        let at = self.offset("at", at)?;
        self.replace(
            &[Replacement {
                from: at,
                to: at,
                insert: text,
            }],
            None,
        )
    }

    /// Deletes the text from `start` up to `end` and returns the delta.
    pub fn delete(&mut self, start: f64, end: f64) -> Change {
        let (from, to) = (self.offset("start", start)?, self.offset("end", end)?);
        self.replace(
            &[Replacement {
                from,
                to,
                insert: "",
            }],
            None,
        )
    }

    /// Changes the text into `text` and returns the delta. It compares by lines, then by words, and replaces
    /// only what differs, so concurrent edits of the rest are kept.
    ///
    /// `caret` is the position in `text` at which the edit ended. It tells which of several equal characters was
    /// typed or deleted. For a text field, use `bind` instead.
    pub fn set(&mut self, text: &str, caret: Option<f64>) -> Change {
        let caret = caret
            .map(|caret| caret_byte_offset(text, caret))
            .transpose()?;
        self.replace(&difference(&self.0.to_string(), text, caret), None)
    }

    /// Merges a delta, like `join`, and returns the edits that bring an editor up to date. Apply them in order.
    #[wasm_bindgen(unchecked_return_type = "Edit[]")]
    pub fn apply(&mut self, delta: &[u8]) -> Result<Array, Failure> {
        self.merge(delta)?;
        let log = self.1.log.as_ref().expect("`lib/text.js` has set the log");
        Ok(log.current_edits())
    }

    /// A position that moves with the text, such as a cursor, as bytes for all replicas. Text that is inserted
    /// at the position goes before the anchor, or behind it if `stays` is true.
    pub fn anchor(&self, at: f64, stays: Option<bool>) -> Result<Vec<u8>, Failure> {
        let bias = if stays.unwrap_or(false) {
            Bias::Left
        } else {
            Bias::Right
        };
        Ok(postcard::to_vec(
            &self.0.anchor(Offset::Utf16(self.offset("at", at)?), bias)?,
        )?)
    }

    /// The current position of an anchor, or `undefined` if the text next to it has not arrived yet.
    pub fn resolve(&self, anchor: &[u8]) -> Result<Option<usize>, Failure> {
        let anchor: Anchor = postcard::from_bytes(anchor)?;
        Ok(self.0.resolve(anchor, OffsetUnit::Utf16))
    }

    /// The text as bytes for your own storage. This is faster than `encode`, and the bytes are two to four
    /// times as long. `load` reads them, and so does `join`.
    pub fn save(&self) -> Vec<u8> {
        self.0.save()
    }

    /// Creates a replica from bytes that `save` or `encode` returned. The history is read at the first change,
    /// so opening a text only to show it costs little. For name and incarnation see the constructor.
    ///
    /// Throws if the bytes are corrupt. Use it for your own bytes, and `join` for those of others.
    pub fn load(
        bytes: &[u8],
        name: Option<String>,
        incarnation: Option<f64>,
    ) -> Result<Self, Failure> {
        let mut text = Self::new(name, incarnation)?;
        text.0.state = quipu_crdt::Text::load(bytes)?;
        Ok(text)
    }

    /// Re-encodes a delta in about 5 bytes less. `join` and `apply` read the result.
    pub fn shorten(delta: &[u8]) -> Change {
        Ok(wire::decode::<quipu_crdt::Text>(delta)?.encode_short())
    }

    /// Frees the memory of deleted text, which no encoding includes. It is safe at any time, and `undo` still works.
    #[wasm_bindgen(js_name = dropHistory)]
    pub fn drop_history(&mut self) {
        self.0.state = self.0.without_deleted_text();
    }

    /// The length in UTF-16 units.
    #[wasm_bindgen(getter)]
    pub fn length(&self) -> usize {
        self.0.len(OffsetUnit::Utf16)
    }

    /// The text as a string.
    #[wasm_bindgen(getter)]
    pub fn value(&self) -> String {
        self.0.to_string()
    }
}

/// The methods on which `lib/text.js` builds. Users do not see them.
#[wasm_bindgen]
impl Text {
    /// Makes several replacements as one change. `places` has the start and end offset of each. `selection` is
    /// empty, or has the anchor and the head of the selection before the change.
    #[wasm_bindgen(skip_typescript)]
    pub fn edit(&mut self, places: &[f64], inserts: Vec<String>, selection: &[f64]) -> Change {
        let mut replacements = Vec::new();
        for ([from, to], insert) in places.as_chunks().0.iter().zip(&inserts) {
            let (from, to) = (self.offset("changes", *from)?, self.offset("changes", *to)?);
            replacements.push(Replacement { from, to, insert });
        }
        let end = |at| self.offset("selection", at).map(Offset::Utf16);
        let selection = match *selection {
            [anchor, head] => Some(Selection::new(&self.0, end(anchor)?, end(head)?)?),
            _ => None,
        };
        self.replace(&replacements, selection)
    }

    /// The replacements that turn one string into another, as `{ from, to, insert }`.
    #[wasm_bindgen(skip_typescript)]
    #[expect(
        clippy::unused_self,
        reason = "the caller has an object, but not its class"
    )]
    pub fn difference(&self, old: &str, new: &str, caret: f64) -> Array {
        let replacement = |Replacement { from, to, insert }| {
            object([
                ("from", from.into()),
                ("to", to.into()),
                ("insert", insert.into()),
            ])
        };
        difference(old, new, caret_byte_offset(new, caret).ok())
            .into_iter()
            .map(replacement)
            .collect()
    }

    /// Reports the edits of all later changes to `log`.
    #[wasm_bindgen(skip_typescript, js_name = reportEdits)]
    pub fn report_edits(&mut self, log: EditLog) {
        self.1.log = Some(log);
    }

    /// Merges a delta, like `join`, and reports its edits.
    #[wasm_bindgen(skip_typescript)]
    pub fn merge(&mut self, delta: &[u8]) -> Result<(), Failure> {
        if self.1.log.is_none() {
            return self.0.join(delta).map(drop);
        }

        let delta = wire::decode(delta)?;
        if !self.0.includes(&delta) {
            let edits = self.0.state_mut().apply(&delta, OffsetUnit::Utf16);
            self.1.report_all(&edits);
        }
        Ok(())
    }

    /// Records this text's edits in the history of another text, under `key`. A history belongs to one replica,
    /// so this text takes the other's id.
    #[wasm_bindgen(skip_typescript, js_name = shareHistory)]
    pub fn share_history(&mut self, other: &Self, key: u32) {
        self.0.id = other.0.id;
        self.1.history = Rc::clone(&other.1.history);
        self.1.key = key;
    }

    /// Ends the current undo step: the edits that one undo reverts.
    #[wasm_bindgen(skip_typescript, js_name = endStep)]
    pub fn end_step(&self) {
        self.1.history.borrow_mut().end_step();
    }

    /// The key of the text that the next undo or redo applies to.
    #[wasm_bindgen(skip_typescript)]
    pub fn peek(&self, redo: bool) -> Option<u32> {
        self.1.history.borrow().peek(direction(redo)).copied()
    }

    /// Reverts one undo step, which must belong to this text. Returns `{ delta, anchor, head }`, or `undefined` if the
    /// step was skipped.
    #[wasm_bindgen(skip_typescript)]
    pub fn revert(&mut self, redo: bool) -> Result<JsValue, Failure> {
        let reverted = self
            .1
            .history
            .borrow_mut()
            .revert(direction(redo), &mut self.0.state)?;
        let Some(reverted) = reverted else {
            return Ok(JsValue::UNDEFINED);
        };
        let delta = Uint8Array::from(self.0.apply(|_, _| reverted.delta).as_slice());
        self.1.report_all(&reverted.edits);
        let (anchor, head) = reverted.selection;
        Ok(object([
            ("delta", delta.into()),
            ("anchor", anchor.into()),
            ("head", head.into()),
        ]))
    }
}

impl Text {
    /// The argument `name` as an offset that is not beyond the end.
    fn offset(&self, name: &str, at: f64) -> Result<usize, Failure> {
        let (at, length) = (unsigned::<u64>(name, at)?, self.length());
        let offset = usize::try_from(at).ok().filter(|offset| *offset <= length);
        offset.ok_or_else(|| {
            Failure::range(
                name,
                &format!("{at} is beyond the end of the text at {length}"),
            )
        })
    }

    /// Makes ascending replacements as one change, and records it in the history.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "whole milliseconds since 1970"
    )]
    fn replace(
        &mut self,
        replacements: &[Replacement<'_>],
        selection: Option<Selection>,
    ) -> Change {
        let id = self.0.id;
        let text = &mut self.0.state;
        let mut delta = quipu_crdt::Text::default();
        let mut add = |part| {
            if delta.is_bottom() {
                delta = part;
            } else {
                delta.join(&part);
            }
        };

        // A single insertion or deletion checks its own arguments. Several are checked first, so that none fails
        // after another has been applied.
        if !matches!(replacements, [one] if one.insert.is_empty() || one.from == one.to) {
            check_replacements(text, replacements)?;
        }

        // Apply them in ascending order, because finding an offset in a long non-ASCII run scans it from its start.
        let mut inserted = 0;
        let mut removed = 0;
        for &Replacement { from, to, insert } in replacements {
            let (from, to) = (from + inserted - removed, to + inserted - removed);
            if !insert.is_empty() || from == to {
                add(text.insert(id, Offset::Utf16(to), insert)?);
                self.1.report_insertion(to, insert);
                inserted += utf16_len(insert);
            }
            if from != to {
                add(text.delete(id, Offset::Utf16(from)..Offset::Utf16(to))?);
                self.1.report_deletion(from, to - from);
                removed += to - from;
            }
        }

        self.1
            .history
            .borrow_mut()
            .record(self.1.key, text, &delta, selection, Date::now() as u64);
        Ok(self.0.apply(|_, _| delta))
    }
}

impl Editing {
    fn report_insertion(&self, at: usize, text: &str) {
        let Some(log) = &self.log else { return };

        let mut chars = text.chars();
        match (chars.next(), chars.next()) {
            (None, _) => {}
            // A keystroke is passed as a number, which saves a call of `TextDecoder`.
            (Some(character), None) => log.add_character(at, character),
            _ => log.add_text(at, text),
        }
    }

    fn report_deletion(&self, at: usize, len: usize) {
        if let Some(log) = &self.log {
            log.add_deletion(at, len);
        }
    }

    fn report_all(&self, edits: &[Edit]) {
        for edit in edits {
            match edit {
                Edit::Insert { at, text } => self.report_insertion(*at, text),
                Edit::Delete { at, len } => self.report_deletion(*at, *len),
            }
        }
    }
}

/// Checks that ascending replacements within `text` split no character and are not too long.
fn check_replacements(
    text: &quipu_crdt::Text,
    replacements: &[Replacement<'_>],
) -> Result<(), TextError> {
    let mut lengths = replacements.iter().map(|each| each.insert.len());
    if let Some(bytes) = lengths.find(|bytes| *bytes > MAX_INSERTED_BYTES) {
        return Err(TextError::TooLong { bytes });
    }

    let mut offsets = replacements.iter().flat_map(|each| [each.from, each.to]);
    if replacements.len() <= MAX_LOOKED_UP {
        // Only an offset between two characters has an anchor.
        return offsets.try_for_each(|at| text.anchor(Offset::Utf16(at), Bias::Right).map(drop));
    }

    let content = text.to_string();
    let mut chars = content.chars();
    let mut scanned = 0;
    for at in offsets {
        while scanned < at {
            scanned += chars.next().map_or(1, char::len_utf16);
        }
        if scanned > at {
            return Err(TextError::InsideCharacter {
                offset: Offset::Utf16(at),
            });
        }
    }
    Ok(())
}

/// Converts a caret from UTF-16 units to a byte offset in `text`. Inside a character, it moves to that character's end.
fn caret_byte_offset(text: &str, caret: f64) -> Result<usize, Failure> {
    let caret = unsigned::<u64>("caret", caret)?;
    let mut offset = 0;
    for (byte, char) in text.char_indices().chain([(text.len(), '\0')]) {
        if offset >= caret {
            return Ok(byte);
        }
        offset += char.len_utf16() as u64;
    }
    Err(Failure::range(
        "caret",
        &format!("{caret} is beyond the end of the new text"),
    ))
}

fn direction(redo: bool) -> Direction {
    if redo {
        Direction::Redo
    } else {
        Direction::Undo
    }
}
