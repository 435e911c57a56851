//! The adapter for `loro`, which keeps both the history and the current state, and orders insertions by Fugue.

use loro::{ExportMode, LoroDoc};

use super::super::ids;
use super::library::Library;
use super::session::Patch;

pub(crate) struct Loro;

fn describe(error: impl std::fmt::Display) -> String {
    error.to_string()
}

impl Library for Loro {
    const NAME: &'static str = "loro";
    type Document = LoroDoc;

    fn new(author: usize) -> Result<LoroDoc, String> {
        let doc = LoroDoc::new();
        doc.set_peer_id(ids::author(author, 64)).map_err(describe)?;
        Ok(doc)
    }

    fn edit(doc: &mut LoroDoc, patches: &[Patch]) -> Result<(), String> {
        let text = doc.get_text("text");
        for Patch(position, deleted, inserted) in patches {
            if *deleted > 0 {
                text.delete(*position, *deleted).map_err(describe)?;
            }
            if !inserted.is_empty() {
                text.insert(*position, inserted).map_err(describe)?;
            }
        }
        doc.commit();
        Ok(())
    }

    fn edit_and_encode(doc: &mut LoroDoc, patches: &[Patch]) -> Result<Vec<u8>, String> {
        let before = doc.oplog_vv();
        Self::edit(doc, patches)?;
        doc.export(ExportMode::updates(&before)).map_err(describe)
    }

    fn receive(doc: &mut LoroDoc, change: &[u8]) -> Result<(), String> {
        doc.import(change).map(drop).map_err(describe)
    }

    fn text(doc: &LoroDoc) -> String {
        doc.get_text("text").to_string()
    }

    fn save(doc: &LoroDoc) -> Result<Vec<u8>, String> {
        doc.export(ExportMode::Snapshot).map_err(describe)
    }

    fn load(bytes: &[u8]) -> Result<LoroDoc, String> {
        LoroDoc::from_snapshot(bytes).map_err(describe)
    }

    fn encode_history(doc: &LoroDoc) -> Result<Vec<u8>, String> {
        doc.export(ExportMode::all_updates()).map_err(describe)
    }

    fn replay(bytes: &[u8]) -> Result<LoroDoc, String> {
        let doc = LoroDoc::new();
        doc.import(bytes).map_err(describe)?;
        Ok(doc)
    }

    fn encode_full(doc: &LoroDoc, _changes: &[Vec<u8>]) -> Result<Vec<u8>, String> {
        let saved = Self::save(doc)?;
        let history = Self::encode_history(doc)?;
        Ok(if saved.len() < history.len() {
            saved
        } else {
            history
        })
    }

    fn encode_compact(doc: &LoroDoc) -> Result<Vec<u8>, String> {
        doc.export(ExportMode::state_only(None)).map_err(describe)
    }
}
