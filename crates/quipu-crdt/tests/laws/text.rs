//! Text. It has three oracles: the simple implementation [`Plain`], an editor's buffer that applies the reported edits,
//! and the order that `written.rs` computes from the encoded state.

use quipu_crdt::text::plain::Plain;
use quipu_crdt::text::{Edit, Offset, OffsetUnit};
use quipu_crdt::{Lattice, ReplicaId, Text};
use quipu_laws::{Past, Replica, Subject};

use crate::examine;
use crate::kind::{Args, Command, Kind, id_of, number, recoded, unknown};
use crate::written::expected_text;

impl Kind for Text {
    /// The history does not say which characters a deletion removes, so oracles check the value instead.
    type View = ();

    fn commands() -> Vec<Command> {
        Command::all(
            "insert 0 a, insert 1 b, delete 0 1, insert 0 cd, insert 2 e, insert 3 fgh, insert 9 ö, insert 9 日i, \
             insert 1 🪢, insert 5 x🪢é, delete 1 2, delete 2 4, delete 0 0, delete 3 9",
        )
    }

    /// Positions beyond the end are clamped to the end.
    fn perform(&mut self, replica: ReplicaId, args: Args) -> Option<Self> {
        let len = self.len(OffsetUnit::Chars);
        let position = |word: &str| Offset::Chars(number::<usize>(word).min(len));
        match args {
            ["insert", at, text, _] => self.insert(replica, position(at), text).ok(),
            ["delete", from, to, _] => self.delete(replica, position(from)..position(to)).ok(),
            _ => unknown(args),
        }
    }

    fn view(&self) {}

    fn specification(_: Past<'_, Command>) {}

    /// The visible text must match the order computed from the encoded characters, even if replicas share ids.
    fn check_invariants(&self) -> Result<(), String> {
        let ours = self.to_string();
        let expected = expected_text(self);
        if ours == expected {
            Ok(())
        } else {
            Err(format!("{ours:?} of characters that make {expected:?}"))
        }
    }
}

/// A text, the same text in the reference implementation, and an editor's buffer. The buffer follows the edits that
/// joins report, and is copied from the reference after each local edit.
#[derive(Clone)]
struct TextWithOracles {
    id: ReplicaId,
    text: Text,
    plain: Plain,
    editor: Vec<u16>,
    /// The position after the last edit.
    cursor: usize,
}

impl TextWithOracles {
    /// Joins a state or delta into both texts, and applies the resulting edits to the editor's buffer.
    fn join(&mut self, text: &Text, plain: &Plain) {
        for edit in self.text.apply(text, OffsetUnit::Utf16) {
            match edit {
                Edit::Insert { at, text } => drop(self.editor.splice(at..at, text.encode_utf16())),
                Edit::Delete { at, len } => drop(self.editor.drain(at..at + len)),
            }
        }
        self.plain.join(plain);
    }

    /// Converts a character index to an offset. The unit depends on the index, so that all three units are tested.
    fn offset(&self, chars: usize) -> Offset {
        let text = self.text.to_string();
        let before: String = text.chars().take(chars).collect();
        match chars % 3 {
            0 => Offset::Chars(chars),
            1 => Offset::Bytes(before.len()),
            _ => Offset::Utf16(before.encode_utf16().count()),
        }
    }
}

impl Subject for TextWithOracles {
    type Operation = Command;
    type Delta = (Text, Plain);
    type View = ();

    const ALWAYS_JOINS: bool = true;

    fn new(replica: Replica) -> Self {
        let text = Text::default();
        let plain = Plain::default();
        Self {
            id: id_of(replica),
            text,
            plain,
            editor: Vec::new(),
            cursor: 0,
        }
    }

    fn alphabet() -> Vec<Command> {
        Command::all("insert 0 a, insert 1 b, delete 0 1")
    }

    /// `type` inserts at the cursor, `type-back` does so without moving it, `erase` is a backspace, and `forget` drops
    /// the content of deleted text.
    fn extra_operations() -> Vec<Command> {
        let typed = Command::all("type x, type yz, type é, type-back b, erase, erase, forget");
        Text::commands().into_iter().skip(3).chain(typed).collect()
    }

    fn edit(&mut self, command: &Command) -> Option<Self::Delta> {
        let len = self.text.len(OffsetUnit::Chars);
        let cursor = self.cursor.min(len);
        let position = |word: &str| number::<usize>(word).min(len);
        let (from, to, text) = match command.0 {
            ["insert", at, text, _] => (position(at), position(at), text),
            ["delete", from, to, _] => (position(from), position(to), ""),
            ["type" | "type-back", text, ..] => (cursor, cursor, text),
            ["erase", ..] => (cursor.saturating_sub(1), cursor, ""),
            _ => {
                self.text = self.text.without_deleted_text();
                return None;
            }
        };

        let delta = if text.is_empty() {
            (
                self.text
                    .delete(self.id, self.offset(from)..self.offset(to))
                    .ok()?,
                self.plain.delete(from..to),
            )
        } else {
            let plain = self
                .plain
                .insert(self.id, from, text)
                .expect("few characters");
            (
                self.text.insert(self.id, self.offset(from), text).ok()?,
                plain,
            )
        };

        self.cursor = from
            + if command.0[0] == "type-back" {
                0
            } else {
                text.chars().count()
            };
        self.editor = self.plain.to_text().encode_utf16().collect();
        Some(delta)
    }

    fn receive(&mut self, (text, plain): &Self::Delta) {
        self.join(text, plain);
    }

    fn pull(&mut self, other: &Self) {
        self.join(&other.text, &other.plain);
    }

    fn view(&self) {}

    fn specification(_: Past<'_, Command>) {}

    fn check_oracle(&self) -> Result<(), String> {
        let shown = self.text.to_string();
        let plain = self.plain.to_text();
        let editor = String::from_utf16_lossy(&self.editor);
        if shown != plain || shown != editor {
            return Err(format!(
                "the text is {shown:?}, its twin {plain:?}, an editor that followed {editor:?}"
            ));
        }
        let lengths = [OffsetUnit::Chars, OffsetUnit::Bytes, OffsetUnit::Utf16]
            .map(|unit| self.text.len(unit));
        assert_eq!(
            lengths,
            [
                shown.chars().count(),
                shown.len(),
                shown.encode_utf16().count()
            ]
        );
        Ok(())
    }

    fn same(&self, other: &Self) -> bool {
        self.text == other.text && self.plain == other.plain
    }

    fn recode(&self) -> Result<Self, String> {
        Ok(Self {
            text: recoded(&self.text)?,
            ..self.clone()
        })
    }

    fn recode_delta((text, plain): &Self::Delta) -> Result<Self::Delta, String> {
        Ok((recoded(text)?, plain.clone()))
    }

    fn delta_for(&self, other: &Self) -> Option<Self::Delta> {
        Some((
            self.text.difference(&other.text),
            self.plain.difference(&other.plain),
        ))
    }

    fn includes(&self, other: &Self) -> Option<bool> {
        Some(self.text.includes(&other.text))
    }

    /// A version must be enough to find the missing changes.
    fn own_laws(&self, other: &Self) -> Result<(), String> {
        let missing = self.text.since(&other.text.version());
        let enough = other.text.clone().joined(&missing) == other.text.clone().joined(&self.text);
        if enough {
            Ok(())
        } else {
            Err(format!("{missing:?} is not all that is missing"))
        }
    }

    fn describe(&self) -> String {
        format!("{:?}", self.text.to_string())
    }
}

#[test]
#[ignore = "slow: many random cases"]
fn a_text_obeys_its_laws() {
    examine::laws::<TextWithOracles>("Text");
    examine::search::<TextWithOracles>("Text");
}

#[test]
fn a_few_executions() {
    examine::a_few_executions::<TextWithOracles>("Text");
}

#[test]
#[ignore = "slow: many random cases"]
fn amnesia() {
    examine::amnesia::<TextWithOracles>("Text");
}

#[test]
#[ignore = "slow: many random cases"]
fn shared_ids() {
    examine::shared_ids::<Text>("Text");
}

#[test]
#[ignore = "slow: many random cases"]
fn oracle() {
    crate::oracle::compare::<Text>();
}

#[test]
fn vectors() {
    crate::vectors::check::<Text>("text");
}

#[test]
fn corruption() {
    crate::decoding::corruption::<Text>("text");
}
