//! The file `absent`, which records since when the site has sent nothing to each absent member.
//!
//! It is one record, and includes the file's own fingerprint. A damaged or copied file is ignored, which only delays
//! the removal of expired keys.

use std::io;

use super::{File, Files, read_all, record, records, replace_with};
use crate::replication::Absences;

const NAME: &str = "absent";

/// Returns the recorded absences.
pub fn read_absences(files: &impl Files) -> Absences {
    let read = || {
        let file = files.open(NAME).ok()?;
        let bytes = read_all(&file).ok()?;
        let content = *records(&bytes).0.first()?;
        let (mark, absences) = postcard::from_bytes::<(u128, Vec<(&str, u64)>)>(content).ok()?;

        let absences = absences
            .into_iter()
            .map(|(name, since)| (name.into(), since));
        (mark == file.mark().ok()?).then(|| absences.collect::<Absences>())
    };
    read().unwrap_or_default()
}

/// Replaces the recorded absences durably. Recording none needs no free space.
pub fn write_absences(files: &impl Files, absences: &Absences) -> io::Result<()> {
    if absences.is_empty() {
        return match files.remove(NAME) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => files.sync(),
        };
    }

    let absences: Vec<_> = absences
        .iter()
        .map(|(name, since)| (name.as_str(), since))
        .collect();
    replace_with(files, NAME, |file| {
        let content = postcard::to_vec(&(file.mark()?, absences));
        Ok(record(&content.expect("names and numbers can be encoded")))
    })
}
