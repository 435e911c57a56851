//! Detects a snapshot file that was truncated between two records, which the checksums of the records cannot reveal.
//!
//! A snapshot file has a head and at least one chunk. A [`DELIMITER`] precedes the first chunk and follows the last
//! one. The first delimiter announces the second, because a file in a format before 7 may have neither.

/// The content of the two records that enclose the chunks. It decodes as a chunk without incarnations and keys, which
/// no store writes.
pub(super) const DELIMITER: &[u8] = &[0, 0, 0];

/// The position of a reader in a snapshot file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Progress {
    #[default]
    Start,
    AfterHead,
    /// Between the delimiters.
    Open,
    /// After the second delimiter.
    Closed,
    /// After a chunk of a file without delimiters.
    Undelimited,
}

impl Progress {
    /// Advances past a valid record. Returns false for a delimiter, and true for the head or a chunk.
    pub(super) fn advance(&mut self, record: &[u8]) -> bool {
        let is_delimiter = record == DELIMITER;
        *self = match (*self, is_delimiter) {
            (Self::Start, _) => Self::AfterHead,
            (Self::AfterHead, true) => Self::Open,
            (Self::AfterHead, false) => Self::Undelimited,
            (Self::Open, true) => Self::Closed,
            (unchanged, _) => unchanged,
        };
        !is_delimiter
    }

    /// Returns true if a complete file can end here.
    pub(super) const fn can_end(self) -> bool {
        matches!(self, Self::Closed | Self::Undelimited)
    }
}
