//! The adapter for `automerge`, which stores RGA operations in columns, and changes in a hash graph.

use automerge::transaction::Transactable;
use automerge::{ActorId, AutoCommit, Change, ObjId, ObjType, ROOT, ReadDoc};

use super::super::ids;
use super::library::Library;
use super::session::Patch;

pub(crate) struct Automerge;

pub(crate) struct Document {
    // Saving commits the open transaction, so it needs exclusive access to the document.
    doc: std::cell::RefCell<AutoCommit>,
    text: ObjId,
}

fn describe(error: impl std::fmt::Display) -> String {
    error.to_string()
}

impl Document {
    /// Wraps a document, and creates its text unless it has one.
    fn from_doc(mut doc: AutoCommit) -> Result<Self, String> {
        let text = match doc.get(ROOT, "text").map_err(describe)? {
            Some((_, text)) => text,
            None => doc
                .put_object(ROOT, "text", ObjType::Text)
                .map_err(describe)?,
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
    fn new(author: usize) -> Result<Document, String> {
        let document = Document::from_doc(AutoCommit::new().with_actor(ActorId::from([255; 4])))?;
        // An actor id has 128 bits.
        let actor = [author, author + 1000].map(|half| ids::author(half, 64).to_le_bytes());
        document
            .doc
            .borrow_mut()
            .set_actor(ActorId::from(actor.as_flattened()));
        Ok(document)
    }

    fn edit(document: &mut Document, patches: &[Patch]) -> Result<(), String> {
        let doc = document.doc.get_mut();
        for Patch(position, deleted, inserted) in patches {
            let deleted = isize::try_from(*deleted).map_err(describe)?;
            doc.splice_text(&document.text, *position, deleted, inserted)
                .map_err(describe)?;
        }
        doc.commit();
        Ok(())
    }

    fn edit_and_encode(document: &mut Document, patches: &[Patch]) -> Result<Vec<u8>, String> {
        Self::edit(document, patches)?;
        let change = document.doc.get_mut().get_last_local_change();
        Ok(change.ok_or("no change was made")?.raw_bytes().to_vec())
    }

    fn receive(document: &mut Document, change: &[u8]) -> Result<(), String> {
        Self::receive_all(document, &[change])
    }

    fn receive_all(document: &mut Document, changes: &[&[u8]]) -> Result<(), String> {
        let changes = changes
            .iter()
            .map(|change| Change::from_bytes(change.to_vec()));
        let changes = changes.collect::<Result<Vec<_>, _>>().map_err(describe)?;
        document
            .doc
            .get_mut()
            .apply_changes(changes)
            .map_err(describe)
    }

    fn text(document: &Document) -> String {
        document
            .doc
            .borrow()
            .text(&document.text)
            .unwrap_or_default()
    }

    fn save(document: &Document) -> Result<Vec<u8>, String> {
        Ok(document.doc.borrow_mut().save())
    }

    fn load(bytes: &[u8]) -> Result<Document, String> {
        Document::from_doc(AutoCommit::load(bytes).map_err(describe)?)
    }
}
