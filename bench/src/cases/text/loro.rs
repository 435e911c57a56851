//! The adapter for `loro`, which keeps both the history and the current state, and orders insertions by Fugue.

use loro::{ExportMode, LoroDoc};

use super::super::ids;
use super::library::Library;
use super::session::Patch;
use crate::Error;

pub(crate) struct Loro;

impl Library for Loro {
    const NAME: &'static str = "loro";
    type Document = LoroDoc;

    fn new(author: usize) -> Result<LoroDoc, Error> {
        let doc = LoroDoc::new();
        doc.set_peer_id(ids::author(author, 64))
            .map_err(Error::library)?;
        Ok(doc)
    }

    fn edit(doc: &mut LoroDoc, patches: &[Patch]) -> Result<(), Error> {
        let text = doc.get_text("text");
        for Patch(position, deleted, inserted) in patches {
            if *deleted > 0 {
                text.delete(*position, *deleted).map_err(Error::library)?;
            }
            if !inserted.is_empty() {
                text.insert(*position, inserted).map_err(Error::library)?;
            }
        }
        doc.commit();
        Ok(())
    }

    fn edit_and_encode(doc: &mut LoroDoc, patches: &[Patch]) -> Result<Vec<u8>, Error> {
        let before = doc.oplog_vv();
        Self::edit(doc, patches)?;
        doc.export(ExportMode::updates(&before))
            .map_err(Error::library)
    }

    fn receive(doc: &mut LoroDoc, change: &[u8]) -> Result<(), Error> {
        doc.import(change).map(drop).map_err(Error::library)
    }

    fn text(doc: &LoroDoc) -> String {
        doc.get_text("text").to_string()
    }

    fn save(doc: &LoroDoc) -> Result<Vec<u8>, Error> {
        doc.export(ExportMode::Snapshot).map_err(Error::library)
    }

    fn load(bytes: &[u8]) -> Result<LoroDoc, Error> {
        LoroDoc::from_snapshot(bytes).map_err(Error::library)
    }

    fn encode_history(doc: &LoroDoc) -> Result<Vec<u8>, Error> {
        doc.export(ExportMode::all_updates())
            .map_err(Error::library)
    }

    fn replay(bytes: &[u8]) -> Result<LoroDoc, Error> {
        let doc = LoroDoc::new();
        doc.import(bytes).map_err(Error::library)?;
        Ok(doc)
    }

    fn encode_compact(doc: &LoroDoc) -> Result<Vec<u8>, Error> {
        doc.export(ExportMode::state_only(None))
            .map_err(Error::library)
    }
}
