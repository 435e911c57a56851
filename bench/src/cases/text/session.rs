//! Recorded editing sessions.

use std::fs::File;
use std::io::BufReader;
use std::path::PathBuf;

use flate2::bufread::GzDecoder;
use serde::Deserialize;

use crate::Error;

/// Sessions with one author at a time. A quick run leaves out the long ones.
pub(crate) const SEQUENTIAL_SHORT: [&str; 2] = ["friendsforever_flat", "sveltecomponent"];
pub(crate) const SEQUENTIAL_LONG: [&str; 3] = ["rustcode", "seph-blog1", "automerge-paper"];
/// Sessions of several authors who type at the same time.
pub(crate) const CONCURRENT: [&str; 2] = ["friendsforever", "clownschool"];

/// A recorded session.
pub(crate) struct Session {
    /// The transactions in causal order.
    pub(crate) transactions: Vec<Transaction>,
    /// The final text.
    pub(crate) end: String,
}

/// The changes that one author made at once.
#[derive(Deserialize)]
pub(crate) struct Transaction {
    /// The author.
    #[serde(default)]
    pub(crate) agent: usize,
    /// The latest transactions that the author had seen.
    #[serde(default)]
    pub(crate) parents: Vec<usize>,
    /// The changes, each relative to the text after the one before.
    pub(crate) patches: Vec<Patch>,
}

/// A change: its position, the number of characters that it deletes there, and the text that it inserts.
#[derive(Deserialize)]
pub(crate) struct Patch(pub(crate) usize, pub(crate) usize, pub(crate) String);

/// The JSON format of a session's file.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Recorded {
    end_content: String,
    txns: Vec<Transaction>,
}

impl Session {
    /// Reads the session of this name. Every non-ASCII character becomes `_`, so that positions are the same in
    /// characters, bytes and UTF-16 units, and each library can use its own unit.
    pub(crate) fn read(name: &str) -> Result<Self, Error> {
        let file = find(name)?;
        let cannot = |error: &dyn std::fmt::Display| {
            Error::Io(format!("cannot read {}: {error}", file.display()))
        };
        let reader = BufReader::new(File::open(&file).map_err(|error| cannot(&error))?);
        let recorded: Recorded = serde_json::from_reader(BufReader::new(GzDecoder::new(reader)))
            .map_err(|error| cannot(&error))?;

        let mut transactions = recorded.txns;
        for Patch(_, _, text) in transactions
            .iter_mut()
            .flat_map(|transaction| &mut transaction.patches)
        {
            *text = ascii(text);
        }

        Ok(Self {
            transactions,
            end: ascii(&recorded.end_content),
        })
    }

    /// Returns the number of authors, who are numbered from 0.
    pub(crate) fn authors(&self) -> usize {
        self.transactions
            .iter()
            .map(|transaction| transaction.agent + 1)
            .max()
            .unwrap_or(1)
    }
}

fn ascii(text: &str) -> String {
    text.chars()
        .map(|ch| if ch.is_ascii() { ch } else { '_' })
        .collect()
}

/// Returns the path of a session's file, in the directory that `QUIPU_TRACES` names or in the tests of `quipu-crdt`.
fn find(name: &str) -> Result<PathBuf, Error> {
    let dir = std::env::var_os("QUIPU_TRACES").map_or_else(
        || PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../crates/quipu-crdt/tests/traces"),
        PathBuf::from,
    );
    let candidates =
        ["", "sequential", "concurrent"].map(|part| dir.join(part).join(format!("{name}.json.gz")));
    candidates
        .into_iter()
        .find(|path| path.exists())
        .ok_or_else(|| {
            Error::Io(format!(
                "no recorded session {name} in {}; QUIPU_TRACES names the directory",
                dir.display()
            ))
        })
}
