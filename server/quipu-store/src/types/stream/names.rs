//! The names of fields in a stream. Most entries have the same ones, so these are stored once.

use serde_bytes::Bytes;

use crate::collections::memory;
use crate::varint::{read, write};

/// Maximum number of lists of names in a stream. Entries with other lists contain their names.
const MAX_NAMES: usize = 64;

/// Maximum size of a list of names, in bytes.
const MAX_LENGTH: usize = 1024;

/// The lists of names that entries refer to.
#[derive(Clone, Default)]
pub(super) struct Names(Vec<Box<[u8]>>);

impl Names {
    /// Encodes alternating names and values. Stores the list of names if it is new and there is room.
    pub(super) fn pack(&mut self, texts: &[&(impl AsRef<[u8]> + ?Sized)]) -> Vec<u8> {
        let names = || texts.iter().step_by(2).map(|name| (*name).as_ref());
        let known = self
            .0
            .iter()
            .position(|known| self::texts(known).eq(names()))
            .or_else(|| self.add(names()));

        // The index of the list plus 1, or 0 if the names follow among the values.
        let mut content =
            Vec::with_capacity(texts.iter().map(|text| text.as_ref().len() + 2).sum());
        write(&mut content, known.map_or(0, |known| known as u64 + 1));
        let (first, step) = if known.is_some() { (1, 2) } else { (0, 1) };
        for text in texts.iter().skip(first).step_by(step) {
            write_text(&mut content, text.as_ref());
        }
        content
    }

    /// Adds a list of names if there is room, and returns its index.
    fn add<'a>(&mut self, names: impl Iterator<Item = &'a [u8]>) -> Option<usize> {
        let mut list = Vec::new();
        for name in names {
            write_text(&mut list, name);
        }
        if self.0.len() >= MAX_NAMES || list.len() > MAX_LENGTH {
            return None;
        }

        self.0.push(list.into());
        Some(self.0.len() - 1)
    }

    /// Returns alternating names and values.
    pub(super) fn unpack<'a>(&'a self, mut content: &'a [u8]) -> Vec<&'a [u8]> {
        let known =
            read(&mut content).and_then(|number| usize::try_from(number).ok()?.checked_sub(1));
        let values = texts(content);
        let Some(names) = known.and_then(|known| self.0.get(known)) else {
            return values.collect();
        };

        let mut all = Vec::with_capacity(2 * texts(names).count());
        for (name, value) in texts(names).zip(values) {
            all.extend([name, value]);
        }
        all
    }

    pub(super) fn snapshot(&self) -> Vec<&Bytes> {
        self.0.iter().map(|names| Bytes::new(names)).collect()
    }

    /// Adds the names in a snapshot. Later chunks of a snapshot can have further ones.
    pub(super) fn restore(&mut self, snapshot: &[&Bytes]) {
        let known = self.0.len();
        self.0.extend(
            snapshot
                .iter()
                .skip(known)
                .map(|names| Box::from(&names[..])),
        );
    }

    pub(super) fn memory(&self) -> usize {
        memory::of_vec(&self.0) + self.0.iter().map(|names| names.len()).sum::<usize>()
    }
}

fn write_text(bytes: &mut Vec<u8>, text: &[u8]) {
    write(bytes, text.len() as u64);
    bytes.extend_from_slice(text);
}

/// Decodes length-prefixed strings, and stops at the first invalid one.
fn texts(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let length = usize::try_from(read(&mut bytes)?).ok()?;
        bytes.split_off(..length)
    })
}
