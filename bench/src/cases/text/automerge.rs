//! The adapter for `automerge`, which stores RGA operations in columns, and changes in a hash graph.

use automerge::transaction::Transactable;
use automerge::{ActorId, AutoCommit, Change, ObjId, ObjType, ROOT, ReadDoc};

use super::super::ids;
use super::library::Library;
use super::session::Patch;
use crate::Error;

pub(crate) struct Automerge;

pub(crate) struct Document {
    // Saving commits the open transaction, so it needs exclusive access to the document.
    doc: std::cell::RefCell<AutoCommit>,
    text: ObjId,
}

impl Document {
    /// Wraps a document, and creates its text unless it has one.
    fn from_doc(mut doc: AutoCommit) -> Result<Self, Error> {
        let text = match doc.get(ROOT, "text").map_err(Error::library)? {
            Some((_, text)) => text,
            None => doc
                .put_object(ROOT, "text", ObjType::Text)
                .map_err(Error::library)?,
        };
        doc.commit();
        Ok(Self {
            doc: doc.into(),
            text,
        })
    }
}

impl Library for Automerge {
    const NAME: &'static str = "automerge";
    const DROPS_DELETED: bool = false;
    const MAX_REMOTE_CHANGES: usize = 1_000;
    type Document = Document;

    /// All documents begin with the same change, which creates the text.
    fn new(author: usize) -> Result<Document, Error> {
        let document = Document::from_doc(AutoCommit::new().with_actor(ActorId::from([255; 4])))?;
        // An actor id has 128 bits.
        let actor = [author, author + 1000].map(|half| ids::author(half, 64).to_le_bytes());
        document
            .doc
            .borrow_mut()
            .set_actor(ActorId::from(actor.as_flattened()));
        Ok(document)
    }

    fn edit(document: &mut Document, patches: &[Patch]) -> Result<(), Error> {
        let doc = document.doc.get_mut();
        for Patch(position, deleted, inserted) in patches {
            let deleted = isize::try_from(*deleted).map_err(Error::library)?;
            doc.splice_text(&document.text, *position, deleted, inserted)
                .map_err(Error::library)?;
        }
        doc.commit();
        Ok(())
    }

    fn edit_and_encode(document: &mut Document, patches: &[Patch]) -> Result<Vec<u8>, Error> {
        Self::edit(document, patches)?;
        let change = document.doc.get_mut().get_last_local_change();
        Ok(change
            .ok_or_else(|| Error::library("no change was made"))?
            .raw_bytes()
            .to_vec())
    }

    fn receive(document: &mut Document, change: &[u8]) -> Result<(), Error> {
        Self::receive_all(document, &[change])
    }

    fn receive_all(document: &mut Document, changes: &[&[u8]]) -> Result<(), Error> {
        let changes = changes
            .iter()
            .map(|change| Change::from_bytes(change.to_vec()));
        let changes = changes
            .collect::<Result<Vec<_>, _>>()
            .map_err(Error::library)?;
        document
            .doc
            .get_mut()
            .apply_changes(changes)
            .map_err(Error::library)
    }

    fn text(document: &Document) -> String {
        document
            .doc
            .borrow()
            .text(&document.text)
            .unwrap_or_default()
    }

    fn save(document: &Document) -> Result<Vec<u8>, Error> {
        Ok(document.doc.borrow_mut().save())
    }

    fn load(bytes: &[u8]) -> Result<Document, Error> {
        Document::from_doc(AutoCommit::load(bytes).map_err(Error::library)?)
    }
}
