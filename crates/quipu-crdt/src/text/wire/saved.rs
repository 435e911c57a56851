//! The saved encoding: a digest, then the full encoding with uncompressed columns.
//!
//! A saved text opens without its history. The digest shows that the bytes are those that were saved. The
//! visible text is one of the columns. Everything else is read when it is first needed, with all checks.
//!
//! The *full encoding* is that of `full/`. It consists of *columns*, each a sequence of bytes of one kind. The
//! *history* is the ids, origins and deletions of the characters. *Pending* changes wait for missing ones.
//!
//! ```text
//! byte 0         3
//! bytes 1...8    the XXH3 digest of the rest, the lowest byte first
//! then           the full encoding
//! ```

use alloc::borrow::Cow;
use alloc::vec::Vec;
use core::ops::Range;

use once_cell::race::OnceBox;
use xxhash_rust::xxh3::xxh3_64;

use super::number::{Input, write as write_number};
use super::{Malformed, columns, delta, full};
use crate::text::offset::{Offset, OffsetUnit};
use crate::text::sequence::Sequence;
use crate::text::span::{Measure, Span};
use crate::text::whole::Whole;
use crate::text::{Repr, Text};
use crate::wire::{DecodeError, Kind, VERSION};
use crate::{NodeName, ReplicaId};

/// The first byte.
pub(super) const TAG: u8 = 3;

/// The length of the first byte and the digest.
const HEAD: usize = 9;

/// The number of columns before that of the visible text.
const BEFORE_TEXT: usize = 8;

/// A saved text whose history was not read yet.
#[derive(Clone, Debug)]
pub(in super::super) struct Saved {
    /// The saved encoding.
    bytes: Vec<u8>,
    /// The range of the visible text in `bytes`.
    text: Range<usize>,
    size: Measure,
    sequence: OnceBox<Sequence>,
}

impl Text {
    /// Encodes the text for the application's own files: much faster than [`wire::encode`](crate::wire::encode),
    /// and two to four times as long. [`Text::load`] reads the bytes, and so does
    /// [`wire::decode`](crate::wire::decode).
    ///
    /// ```
    /// use quipu_crdt::text::Offset;
    /// use quipu_crdt::{Text, fresh_replica_id};
    ///
    /// let alice = fresh_replica_id!("alice");
    /// let mut note = Text::default();
    /// note.insert(alice, Offset::Chars(0), "milk")?;
    /// let mut loaded = Text::load(&note.save())?;
    /// assert_eq!(loaded.to_string(), "milk");
    /// loaded.insert(alice, Offset::Chars(4), ", tea")?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// This encoding is not compressed, so send texts with `wire::encode`.
    pub fn save(&self) -> Vec<u8> {
        let mut encoded = Vec::new();
        if let Some(saved) = self.saved() {
            encoded.extend_from_slice(&saved.bytes);
        } else {
            encoded.extend_from_slice(&[0; HEAD]);
            full::write(
                &self.to_encodable().to_sequence(),
                columns::write_plain,
                &mut encoded,
            );
            let digest = xxh3_64(&encoded[HEAD..]);
            encoded[0] = TAG;
            encoded[1..HEAD].copy_from_slice(&digest.to_le_bytes());
        }

        let mut bytes = Vec::with_capacity(encoded.len() + 12);
        bytes.extend([VERSION, Kind::Text as u8]);
        write_number(encoded.len() as u64, &mut bytes);
        bytes.append(&mut encoded);
        bytes
    }

    /// Loads a text that was saved by the application itself. Its history is read at the first edit, join or
    /// comparison, so opening a text only to show it costs little. It is read at once if the text is longer than
    /// 256 MiB, or holds changes that wait for missing ones.
    ///
    /// Also reads what [`wire::encode`](crate::wire::encode) wrote, in the time of
    /// [`wire::decode`](crate::wire::decode).
    ///
    /// # Errors
    /// [`DecodeError`] if the bytes are corrupt or are not a text.
    ///
    /// # Trust
    /// The digest detects corruption, but not forgery: use `wire::decode` for bytes from others. If somebody
    /// forges an invalid history with the right digest, the visible text stays and the history is dropped at
    /// the first edit.
    pub fn load(bytes: &[u8]) -> Result<Self, DecodeError> {
        match saved_encoding(bytes) {
            Some(encoded) => match open(encoded) {
                Ok(whole) => Ok(Self {
                    repr: Repr::Full(whole),
                }),
                Err(_) => Err(DecodeError::Malformed { at: bytes.len() }),
            },
            None => crate::wire::decode(bytes),
        }
    }

    /// The saved encoding, if the text was loaded lazily and has not been edited or joined since.
    pub(in super::super) fn saved(&self) -> Option<&Saved> {
        match &self.repr {
            Repr::Full(Whole::Saved(saved)) => Some(saved),
            _ => None,
        }
    }
}

/// Strips the format version, type tag and length from `bytes`. Returns `None` unless the rest is a saved encoding.
fn saved_encoding(bytes: &[u8]) -> Option<&[u8]> {
    let mut input = Input::new(bytes.strip_prefix(&[VERSION, Kind::Text as u8])?);
    let size = input.number_usize().ok()?;
    let encoded = input.take(size).ok()?;
    (input.is_empty() && encoded.first() == Some(&TAG)).then_some(encoded)
}

/// Checks the digest and returns the full encoding.
fn verify_digest(encoded: &[u8]) -> Result<&[u8], Malformed> {
    let (head, full) = encoded.split_at_checked(HEAD).ok_or(Malformed::Truncated)?;
    if head[1..] == xxh3_64(full).to_le_bytes() {
        Ok(full)
    } else {
        Err(Malformed::Corrupt)
    }
}

/// Checks the digest and decodes the whole history.
pub(super) fn read(encoded: &[u8]) -> Result<Sequence, Malformed> {
    let mut input = Input::new(verify_digest(encoded)?);
    let first = input.byte()?;
    let sequence = full::read(first, &mut input)?;
    input.finish()?;
    Ok(sequence)
}

/// Checks the digest and finds the visible text. The history is decoded later, unless it has pending changes or
/// deleted text, or the text is longer than a span.
fn open(encoded: &[u8]) -> Result<Whole, Malformed> {
    let mut input = Input::new(verify_digest(encoded)?);
    if input.byte()? != delta::FULL {
        return Err(Malformed::UnknownEncoding);
    }
    input.replicas()?;

    let mut next = || match columns::read(1, &mut input)? {
        Cow::Borrowed(column) => Ok((column, encoded.len() - input.remaining())),
        Cow::Owned(_) => Err(Malformed::Compressed),
    };
    for _ in 0..BEFORE_TEXT {
        next()?;
    }
    let (text, end) = next()?;
    let (deleted_text, _) = next()?;
    let (pending, _) = next()?;
    input.finish()?;
    let visible = core::str::from_utf8(text).map_err(|_| Malformed::BadText)?;

    if !pending.is_empty() || !deleted_text.is_empty() || text.len() > Span::MAX_BYTES {
        // The pending changes may have visible text, and deleted text must not be saved again.
        return Ok(read(encoded)?.into());
    }

    let text = end - text.len()..end;
    let size = Measure::of(visible);
    Ok(Whole::Saved(
        Saved {
            bytes: encoded.into(),
            text,
            size,
            sequence: OnceBox::new(),
        }
        .into(),
    ))
}

impl Saved {
    pub(in super::super) fn text(&self) -> &str {
        core::str::from_utf8(&self.bytes[self.text.clone()]).expect("checked when it was loaded")
    }

    pub(in super::super) fn len(&self, unit: OffsetUnit) -> usize {
        self.size.in_unit(unit)
    }

    /// Returns the full data structure for reading, and decodes it on first use.
    pub(in super::super) fn sequence(&self) -> &Sequence {
        self.sequence.get_or_init(|| self.build().into())
    }

    /// Returns an owned copy of the full data structure, so that it can be changed.
    pub(in super::super) fn to_sequence(&self) -> Sequence {
        self.sequence.get().cloned().unwrap_or_else(|| self.build())
    }

    /// Reads the history. If it is invalid, the result has the visible text alone: see [`Text::load`].
    fn build(&self) -> Sequence {
        read(&self.bytes).unwrap_or_else(|_| {
            let mut alone = Sequence::default();
            let placeholder_id = ReplicaId::new(NodeName::new("?"), xxh3_64(&self.bytes));
            let inserted = alone.insert(placeholder_id, Offset::Chars(0), self.text());
            inserted
                .map(|_| alone)
                .expect("a text of this length fits into a new sequence")
        })
    }
}
