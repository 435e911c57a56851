//! The adapter for our library, which stores runs of text in a tree (`FugueMax`). A state and its deltas have the same
//! type.

use quipu_crdt::text::{Offset, Text};
use quipu_crdt::{Lattice, ReplicaId, wire};

use super::super::ids::author;
use super::library::Library;
use super::session::Patch;
use crate::Error;
use crate::row::OURS;

pub(crate) struct Quipu;

pub(crate) struct Document {
    text: Text,
    me: ReplicaId,
}

fn replica(index: usize) -> ReplicaId {
    ReplicaId::from_entropy("".into(), author(index, 49))
}

impl Document {
    /// Makes the changes, and passes each delta to `on_delta`.
    fn edit(&mut self, patches: &[Patch], mut on_delta: impl FnMut(Text)) -> Result<(), Error> {
        for Patch(position, deleted, inserted) in patches {
            let at = Offset::Chars(*position);
            if *deleted > 0 {
                let end = Offset::Chars(position + deleted);
                on_delta(self.text.delete(self.me, at..end).map_err(Error::library)?);
            }
            if !inserted.is_empty() {
                on_delta(
                    self.text
                        .insert(self.me, at, inserted)
                        .map_err(Error::library)?,
                );
            }
        }
        Ok(())
    }
}

impl Library for Quipu {
    const NAME: &'static str = OURS;
    type Document = Document;

    fn new(author: usize) -> Result<Document, Error> {
        Ok(Document {
            text: Text::default(),
            me: replica(author),
        })
    }

    fn edit(document: &mut Document, patches: &[Patch]) -> Result<(), Error> {
        document.edit(patches, drop)
    }

    fn edit_and_encode(document: &mut Document, patches: &[Patch]) -> Result<Vec<u8>, Error> {
        let mut all = Text::default();
        document.edit(patches, |delta| all.join(&delta))?;
        Ok(all.encode_short())
    }

    fn receive(document: &mut Document, change: &[u8]) -> Result<(), Error> {
        document
            .text
            .join(&wire::decode(change).map_err(Error::library)?);
        Ok(())
    }

    fn text(document: &Document) -> String {
        document.text.to_string()
    }

    fn save(document: &Document) -> Result<Vec<u8>, Error> {
        Ok(document.text.save())
    }

    fn load(bytes: &[u8]) -> Result<Document, Error> {
        let text = Text::load(bytes).map_err(Error::library)?;
        Ok(Document {
            text,
            me: replica(98),
        })
    }

    fn encode_history(document: &Document) -> Result<Vec<u8>, Error> {
        encode(&document.text)
    }

    fn replay(bytes: &[u8]) -> Result<Document, Error> {
        Ok(Document {
            text: decode(bytes)?,
            me: replica(98),
        })
    }

    fn encode_compact(document: &Document) -> Result<Vec<u8>, Error> {
        encode(&document.text)
    }
}

fn encode(text: &Text) -> Result<Vec<u8>, Error> {
    crate::cases::encode(text)
}

fn decode(bytes: &[u8]) -> Result<Text, Error> {
    postcard::from_bytes(bytes).map_err(Error::library)
}
