//! The adapter for `cola`, which tracks only the positions of runs of text. The text itself is kept in the rope `crop`.

use cola::{Deletion, Insertion, Replica};
use crop::Rope;
use serde::{Deserialize, Serialize};

use super::super::ids;
use super::library::Library;
use super::session::Patch;
use crate::Error;

pub(crate) struct Cola;

pub(crate) struct Document {
    replica: Replica,
    rope: Rope,
}

#[derive(Serialize, Deserialize)]
enum Message {
    Insert(Insertion, String),
    Delete(Deletion),
}

#[derive(Serialize, Deserialize)]
struct Stored {
    replica: cola::EncodedReplica<'static>,
    text: String,
}

impl Document {
    fn delete(&mut self, position: usize, deleted: usize) -> Deletion {
        self.rope.delete(position..position + deleted);
        self.replica.deleted(position..position + deleted)
    }

    fn insert(&mut self, position: usize, inserted: &str) -> Insertion {
        self.rope.insert(position, inserted);
        self.replica.inserted(position, inserted.len())
    }
}

impl Library for Cola {
    const NAME: &'static str = "cola + crop";
    const HAS_HISTORY: bool = false;
    type Document = Document;

    fn new(author: usize) -> Result<Document, Error> {
        // All replicas are forks of one, because even the empty text belongs to a replica.
        Ok(Document {
            replica: Replica::new(1, 0).fork(ids::author(author, 64)),
            rope: Rope::new(),
        })
    }

    fn edit(document: &mut Document, patches: &[Patch]) -> Result<(), Error> {
        for Patch(position, deleted, inserted) in patches {
            if *deleted > 0 {
                document.delete(*position, *deleted);
            }
            if !inserted.is_empty() {
                document.insert(*position, inserted);
            }
        }
        Ok(())
    }

    fn edit_and_encode(document: &mut Document, patches: &[Patch]) -> Result<Vec<u8>, Error> {
        let mut messages = Vec::new();
        for Patch(position, deleted, inserted) in patches {
            if *deleted > 0 {
                messages.push(Message::Delete(document.delete(*position, *deleted)));
            }
            if !inserted.is_empty() {
                messages.push(Message::Insert(
                    document.insert(*position, inserted),
                    inserted.clone(),
                ));
            }
        }
        crate::cases::encode(&messages)
    }

    fn receive(document: &mut Document, change: &[u8]) -> Result<(), Error> {
        let messages: Vec<Message> = postcard::from_bytes(change).map_err(Error::library)?;

        for message in messages {
            match message {
                Message::Insert(insertion, text) => {
                    let offset = document.replica.integrate_insertion(&insertion);
                    let offset =
                        offset.ok_or_else(|| Error::library("an insertion came too early"))?;
                    document.rope.insert(offset, text);
                }
                Message::Delete(deletion) => {
                    for range in document
                        .replica
                        .integrate_deletion(&deletion)
                        .into_iter()
                        .rev()
                    {
                        document.rope.delete(range);
                    }
                }
            }
        }
        Ok(())
    }

    fn text(document: &Document) -> String {
        document.rope.to_string()
    }

    fn save(document: &Document) -> Result<Vec<u8>, Error> {
        crate::cases::encode(&Stored {
            replica: document.replica.encode(),
            text: Self::text(document),
        })
    }

    fn load(bytes: &[u8]) -> Result<Document, Error> {
        let stored: Stored = postcard::from_bytes(bytes).map_err(Error::library)?;
        let replica = Replica::decode(99, &stored.replica).map_err(Error::library)?;
        Ok(Document {
            replica,
            rope: Rope::from(stored.text),
        })
    }

    fn encode_compact(document: &Document) -> Result<Vec<u8>, Error> {
        Self::save(document)
    }
}
