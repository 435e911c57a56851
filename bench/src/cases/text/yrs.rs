//! The adapter for `yrs`, which stores a linked list of runs (YATA). Deleted text is dropped at once, but its position
//! is kept.

use yrs::updates::decoder::Decode;
use yrs::{
    ClientID, Doc, GetString, Options, ReadTxn, StateVector, Text, TextRef, Transact,
    TransactionMut, Update,
};

use super::super::ids;
use super::library::Library;
use super::session::Patch;
use crate::Error;

pub(crate) struct Yrs;

pub(crate) struct Document {
    doc: Doc,
    text: TextRef,
}

impl Document {
    fn new(options: Options) -> Self {
        let doc = Doc::with_options(options);
        let text = doc.get_or_insert_text("text");
        Self { doc, text }
    }

    fn edit(&self, transaction: &mut TransactionMut, patches: &[Patch]) -> Result<(), Error> {
        let to_u32 = |size: usize| u32::try_from(size).map_err(Error::library);
        for Patch(position, deleted, inserted) in patches {
            if *deleted > 0 {
                self.text
                    .remove_range(transaction, to_u32(*position)?, to_u32(*deleted)?);
            }
            if !inserted.is_empty() {
                self.text.insert(transaction, to_u32(*position)?, inserted);
            }
        }
        Ok(())
    }
}

impl Library for Yrs {
    const NAME: &'static str = "yrs";
    type Document = Document;

    fn new(author: usize) -> Result<Document, Error> {
        Ok(Document::new(Options::with_client_id(ClientID::new(
            ids::author(author, 53),
        ))))
    }

    fn edit(document: &mut Document, patches: &[Patch]) -> Result<(), Error> {
        document.edit(&mut document.doc.transact_mut(), patches)
    }

    fn edit_and_encode(document: &mut Document, patches: &[Patch]) -> Result<Vec<u8>, Error> {
        let mut transaction = document.doc.transact_mut();
        document.edit(&mut transaction, patches)?;
        Ok(transaction.encode_update_v1())
    }

    fn receive(document: &mut Document, change: &[u8]) -> Result<(), Error> {
        let update = Update::decode_v1(change).map_err(Error::library)?;
        document
            .doc
            .transact_mut()
            .apply_update(update)
            .map_err(Error::library)
    }

    fn text(document: &Document) -> String {
        document.text.get_string(&document.doc.transact())
    }

    /// Uses the first version of the format, which is larger than the second, but faster.
    fn save(document: &Document) -> Result<Vec<u8>, Error> {
        Ok(document
            .doc
            .transact()
            .encode_state_as_update_v1(&StateVector::default()))
    }

    fn load(bytes: &[u8]) -> Result<Document, Error> {
        let mut document = Self::new(98)?;
        Self::receive(&mut document, bytes)?;
        Ok(document)
    }

    fn encode_compact(document: &Document) -> Result<Vec<u8>, Error> {
        Ok(document
            .doc
            .transact()
            .encode_state_as_update_v2(&StateVector::default()))
    }
}
