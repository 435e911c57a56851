//! The names of fields in a stream. Most entries have the same ones, so these are stored once.

use serde_bytes::Bytes;

use crate::varint::{read, write};

/// Maximum number of lists of names in a stream. Entries with other lists contain their names.
const MAX_NAMES: usize = 64;

/// Maximum size of a list of names, in bytes.
const MAX_LENGTH: usize = 1024;

/// The lists of names that entries refer to.
#[derive(Clone, Default)]
pub(super) struct Names(Vec<Box<[u8]>>);

impl Names {
    /// Encodes names and values by turns.
    pub(super) fn pack(&mut self, texts: &[&(impl AsRef<[u8]> + ?Sized)]) -> Vec<u8> {
        let mut names = Vec::new();
        texts.iter().step_by(2).for_each(|name| write_text(&mut names, name.as_ref()));
        let mut known = self.0.iter().position(|known| **known == *names);
        if known.is_none() && self.0.len() < MAX_NAMES && names.len() <= MAX_LENGTH {
            known = Some(self.0.len());
            self.0.push(names.into());
        }
        let mut content = Vec::with_capacity(texts.iter().map(|text| text.as_ref().len() + 2).sum());
        write(&mut content, known.map_or(0, |known| known as u64 + 1));
        let values =
            texts.iter().skip(usize::from(known.is_some())).step_by(if known.is_some() { 2 } else { 1 });
        values.for_each(|text| write_text(&mut content, text.as_ref()));
        content
    }

    /// Returns the names and values by turns.
    pub(super) fn unpack<'a>(&'a self, mut content: &'a [u8]) -> Vec<&'a [u8]> {
        let known = read(&mut content).and_then(|number| usize::try_from(number).ok()?.checked_sub(1));
        let values = texts(content);
        let Some(names) = known.and_then(|known| self.0.get(known)) else { return values.collect() };
        texts(names).zip(values).flat_map(|(name, value)| [name, value]).collect()
    }

    pub(super) fn snapshot(&self) -> Vec<&Bytes> {
        self.0.iter().map(|names| Bytes::new(names)).collect()
    }

    /// Takes the names in a snapshot over. Later chunks of a snapshot can have further ones.
    pub(super) fn restore(&mut self, snapshot: &[&Bytes]) {
        let known = self.0.len();
        self.0.extend(snapshot.iter().skip(known).map(|names| Box::from(&names[..])));
    }
}

fn write_text(bytes: &mut Vec<u8>, text: &[u8]) {
    write(bytes, text.len() as u64);
    bytes.extend_from_slice(text);
}

/// Returns the texts up to invalid bytes.
fn texts(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let length = usize::try_from(read(&mut bytes)?).ok()?;
        bytes.split_off(..length)
    })
}
