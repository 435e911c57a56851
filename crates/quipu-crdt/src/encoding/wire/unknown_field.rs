//! The search for a field of a value that its type does not know.
//!
//! serde drops such a field silently. A replica that stored the rest under the same dot would differ from its peers for good.
//!
//! The check encodes the decoded state again, and looks for fields that are missing then. Such a field may still be known,
//! because it has an alias or is not written. So the check puts a value that no type accepts in its place. The field is
//! unknown if the state can still be decoded. This works for tagged enums and `flatten` too, which serde reads from a
//! buffer of its own.
//!
//! An unknown field that is null is dropped, because a missing option is read as `None` again.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::iter::zip;

use super::{DecodeError, Encoded, encode_described, parse_described};
use crate::encoding::described::Tree;

/// Returns the name of a field of `read` that `T` has ignored when it decoded `state`.
pub(super) fn find<T: Encoded>(read: &[u8], state: &T) -> Result<Option<String>, DecodeError> {
    let written = encode_described(state).map_err(|_| DecodeError::Malformed { at: read.len() })?;
    if written == read {
        return Ok(None);
    }
    let mut written = parse_described::<T>(&written)?;

    let mut names = BTreeSet::new();
    for_each_missing(
        &mut parse_described::<T>(read)?,
        &mut written,
        &mut |name, _| {
            names.insert(String::from(name));
        },
    );

    for name in names {
        let mut probe = parse_described::<T>(read)?;
        for_each_missing(&mut probe, &mut written, &mut |other, value| {
            if other == name {
                *value = unacceptable();
            }
        });
        if T::deserialize(probe).is_ok() {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

/// Calls `visit` with each field of `read` that is not null, and that `written` lacks at the same place.
fn for_each_missing(read: &mut Tree, written: &mut Tree, visit: &mut dyn FnMut(&str, &mut Tree)) {
    let (read, written) = match (read, written) {
        (Tree::Map(read), Tree::Map(written)) => (read, written),
        (Tree::Some(read), Tree::Some(written)) => return for_each_missing(read, written, visit),
        (read, written) => {
            for (read, written) in zip(read.children(), written.children()) {
                for_each_missing(read, written, visit);
            }
            return;
        }
    };

    let mut unmatched: BTreeMap<_, _> = (0..written.len())
        .filter_map(|at| match &written[at].0 {
            Tree::String(name) => Some((name.clone(), at)),
            _ => None,
        })
        .collect();
    let mut missing = Vec::new();

    // Fields are matched by name. The entries of a map with other keys are matched by position.
    for (at, (key, value)) in read.iter_mut().enumerate() {
        if let Tree::String(name) = key {
            match unmatched.remove(name) {
                Some(at) => for_each_missing(value, &mut written[at].1, visit),
                None => missing.push((&**name, value)),
            }
        } else if let Some((written_key, written_value)) = written.get_mut(at) {
            for_each_missing(key, written_key, visit);
            for_each_missing(value, written_value, visit);
        }
    }

    // A renamed field may have unknown fields of its own. It is probably the next one that has no match.
    let mut renamed: Vec<usize> = unmatched.into_values().collect();
    renamed.sort_unstable();
    for ((_, value), at) in zip(&mut missing, renamed) {
        for_each_missing(value, &mut written[at].1, visit);
    }

    for (name, value) in missing {
        if !matches!(value, Tree::Null) {
            visit(name, value);
        }
    }
}

/// A map whose key is neither the name of a field nor a key of JSON.
fn unacceptable() -> Tree {
    Tree::Map(Vec::from([(Tree::F32(f32::NAN), Tree::Null)]))
}
