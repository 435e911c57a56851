//! Notes in an RDB file about the state of Quipu that the format cannot hold.
//!
//! Each note is an auxiliary field. Redis ignores unknown ones, and logs those whose name begins with `%`.

use std::fmt;

use crate::reader::opcode;
use crate::text::put_text;
use crate::write::put_database;

/// The name of the field of a note.
pub(crate) const FIELD: &[u8] = b"%quipu-omits";

/// The field in the header which says that the file has a note for each omission. An export may lack it.
pub(crate) const HAS_NOTES: &str = "quipu-notes";

/// One kind of state that an exported file lacks.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Omission {
    /// A description without a colon, such as `ACL users`.
    pub what: String,
    /// The number of affected keys, users or prefixes.
    pub count: u64,
    /// The name of one of them.
    pub example: Vec<u8>,
}

impl Omission {
    /// Appends the note after the last key of a file.
    pub fn put(&self, bytes: &mut Vec<u8>) {
        // In a file without keys, `join` would otherwise take the note for a part of the header.
        put_database(bytes, 0);

        let head = format!("{}:{}:", self.what, self.count);
        bytes.push(opcode::AUX);
        put_text(bytes, FIELD);
        put_text(bytes, &[head.as_bytes(), &self.example].concat());
    }

    /// Reads the value of a note. A malformed one still counts as an omission.
    pub(crate) fn parse(value: &[u8]) -> Self {
        let mut parts = value.splitn(3, |byte| *byte == b':');
        let mut next = || parts.next().unwrap_or_default();
        Self {
            what: next().escape_ascii().to_string(),
            count: String::from_utf8_lossy(next())
                .parse()
                .unwrap_or(1_u32)
                .max(1)
                .into(),
            example: next().to_vec(),
        }
    }
}

impl fmt::Display for Omission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.what, self.count)
    }
}
