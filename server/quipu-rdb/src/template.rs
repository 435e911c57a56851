//! The hash templates of Redis 8.10. Hashes with the same field names share them, and store only their values.
//!
//! An RDB file lists each template once, and its hashes refer to one by its ID. A dump includes the names. The reader
//! of files adds the names to each hash, so only that form is decoded.

use crate::packs::listpack;
use crate::text::Cursor;
use crate::value::{Texts, Value, texts, type_byte};

/// The encodings of the names: as one listpack, or as a count followed by strings.
pub(crate) const NAMES_AS_LISTPACK: u8 = 0;
pub(crate) const NAMES_AS_STRINGS: u8 = 1;

/// A template of an RDB file.
pub(crate) struct Template {
    pub(crate) fields: u64,
    /// The names, in the encoding [`NAMES_AS_STRINGS`].
    pub(crate) names: Vec<u8>,
}

/// Returns the template ID, with which an encoded listpack of values begins.
pub(crate) fn id_of_values(encoded: &[u8]) -> Option<u64> {
    let pack = Cursor(encoded).text()?;
    listpack(&pack)?.first()?.integer()?.try_into().ok()
}

/// Reads a hash whose names precede its values.
pub(crate) fn read_hash(rest: &mut Cursor<'_>, kind: u8) -> Option<Value> {
    let mut names = Texts::default();
    match rest.byte()? {
        NAMES_AS_LISTPACK => names.push_all(&listpack(&rest.text()?)?),
        NAMES_AS_STRINGS => names = texts(rest, 1)?,
        _ => return None,
    }

    let mut values = Texts::default();
    if kind == type_byte::TEMPLATED_LISTPACK {
        values.push_all(listpack(&rest.text()?)?.get(1..)?);
    } else {
        for _ in 0..names.len() {
            values.push(&rest.text()?);
        }
    }

    let mut fields = Texts::default();
    for (name, value) in names.iter().zip(values.iter()) {
        fields.push(name);
        fields.push(value);
    }
    (names.len() == values.len()).then_some(Value::Hash(fields, Vec::new()))
}
