//! Two editors on one text.
//!
//! ```text
//! cargo run --package quipu-crdt --all-features --example editors
//! ```
//!
//! Anna and Ben type at the same time, then each receives what the other typed. `|` is the cursor:
//!
//! ```text
//! Anna types     Buy oat| milk.
//! Ben types      Buy milk and tea|.
//! Anna receives  Buy oat| milk and tea.
//! Ben receives   Buy oat milk and tea|.
//! ```

#![expect(clippy::print_stdout, reason = "the texts are shown on the terminal")]

use std::error::Error;

use quipu_crdt::text::{Anchor, Bias, Edit, Offset, OffsetUnit, TextError};
use quipu_crdt::{ReplicaId, Text, fresh_replica_id, wire};

/// An ordinary editor: a string on the screen, and a cursor. Behind it is a replica of the text.
struct Editor {
    id: ReplicaId,
    text: Text,
    screen: String,
    cursor: Anchor,
}

impl Editor {
    fn new(name: &str) -> Result<Self, TextError> {
        let text = Text::default();
        let cursor = text.anchor(Offset::Bytes(0), Bias::Left)?;
        Ok(Self {
            id: fresh_replica_id!(name),
            text,
            screen: String::new(),
            cursor,
        })
    }

    /// Places the cursor after a word, or at the start if the word is not on the screen.
    fn click(&mut self, word: &str) -> Result<(), TextError> {
        let at = self.screen.find(word).map_or(0, |start| start + word.len());
        self.cursor = self.text.anchor(Offset::Bytes(at), Bias::Left)?;
        Ok(())
    }

    /// Types at the cursor, and returns the message for the other editor.
    fn type_text(&mut self, typed: &str) -> Result<Vec<u8>, TextError> {
        let at = self.cursor();
        let delta = self.text.insert(self.id, Offset::Bytes(at), typed)?;
        self.screen.insert_str(at, typed);
        self.cursor = self
            .text
            .anchor(Offset::Bytes(at + typed.len()), Bias::Left)?;
        Ok(wire::encode(&delta))
    }

    /// Joins the other editor's delta and applies its edits to the screen. The cursor stays at its word.
    fn receive(&mut self, message: &[u8]) -> Result<(), wire::DecodeError> {
        for edit in self.text.apply(&wire::decode(message)?, OffsetUnit::Bytes) {
            match edit {
                Edit::Insert { at, text } => self.screen.insert_str(at, &text),
                Edit::Delete { at, len } => self.screen.replace_range(at..at + len, ""),
            }
        }
        Ok(())
    }

    /// The current byte offset of the cursor.
    fn cursor(&self) -> usize {
        self.text
            .resolve(self.cursor, OffsetUnit::Bytes)
            .expect("the cursor is in this text")
    }

    fn show(&self, what: &str) {
        let (before, after) = self.screen.split_at(self.cursor());
        println!("{what:<14} {before}|{after}");
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    let mut anna = Editor::new("anna")?;
    let mut ben = Editor::new("ben")?;
    ben.receive(&anna.type_text("Buy milk.")?)?;

    anna.click("Buy")?;
    let from_anna = anna.type_text(" oat")?;
    anna.show("Anna types");
    ben.click("milk")?;
    let from_ben = ben.type_text(" and tea")?;
    ben.show("Ben types");

    anna.receive(&from_ben)?;
    anna.show("Anna receives");
    ben.receive(&from_anna)?;
    ben.show("Ben receives");
    Ok(())
}
