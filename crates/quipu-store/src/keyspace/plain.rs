//! The fast path of plain strings, which are most keys of a cache.
//!
//! A *plain* string has one written value, one expiry, and nothing else. A change whose author had seen both
//! simply replaces or removes them. The result is that of [`Object::apply`], which takes several times as long.

use super::object::Object;
use crate::causal::{Author, History, NEVER};
use crate::types::expiries::{Expiry, RANKED};
use crate::types::string::is_seen;
use crate::types::string::value::{ScalarWrite, Value, clock};
use crate::types::{Change, Scalar, Target};

/// The effect of a change on a plain string.
#[derive(Clone, Copy)]
pub(super) struct Changed {
    pub(super) old_expiry: u64,
    /// `None` if the key must be removed.
    pub(super) new_expiry: Option<u64>,
}

impl Changed {
    /// Returns whether the key now has a value, and its expiry.
    pub(super) fn visibility(self) -> (bool, u64) {
        (self.new_expiry.is_some(), self.new_expiry.unwrap_or(NEVER))
    }
}

/// Returns the expiry of a plain string, or `None` for any other object.
#[inline]
pub(super) fn expiry_of(object: &Object) -> Option<u64> {
    let expiry = object.expiries.only()?;
    object.is_written_string().then_some(expiry.until)
}

/// Returns true for a plain string that was written before its expiry, and has expired by a time.
pub(crate) fn has_expired(object: &Object, time: u64, history: &History) -> bool {
    let is_hidden_by = |expiry| !object.scalar.has(&|dot| history.time(dot) >= expiry);
    expiry_of(object).is_some_and(|expiry| expiry <= time && is_hidden_by(expiry))
}

/// Returns the plain string that a change writes to a key without content, or `None` for other changes.
pub(super) fn create(
    change: &Change<'_>,
    author: &Author<'_>,
    history: &History,
) -> Option<Object> {
    let Change::Write {
        at: Target { field: None, .. },
        time,
        value,
        keeps_expiry: false,
        ..
    } = change
    else {
        return None;
    };

    let write = ScalarWrite {
        dot: author.dot,
        at: *time & !RANKED,
        value: Value::new(value),
    };
    let mut object = Object {
        scalar: Scalar::of_write(write),
        ..Object::default()
    };
    object
        .expiries
        .add(Expiry::of_write(author.dot, *time, history));
    Some(object)
}

/// Applies a change. Returns `None` and changes nothing if the change or the object needs the general path.
#[inline]
pub(super) fn apply(
    object: &mut Object,
    change: &Change<'_>,
    author: &Author<'_>,
    history: &History,
) -> Option<Changed> {
    let old_expiry = expiry_of(object)?;
    let write = object.scalar.whole_mut()?;
    let expiry = object.expiries.only_mut()?;
    if !is_seen(author, write.dot) || !is_seen(author, expiry.dot) {
        return None;
    }

    // An expiry hides only the values that were written before it. Unless it is later than all known writes, a key can
    // have hidden and visible values, which needs the general path.
    let follows_all_writes = |until| until > history.times.latest();
    let new_expiry = match change {
        Change::Write {
            at: Target { field: None, .. },
            time,
            value,
            keeps_expiry: false,
            ..
        } if follows_all_writes(old_expiry) => {
            write.dot = author.dot;
            write.at = *time & !RANKED;
            write.value.set(value);
            *expiry = Expiry::of_write(author.dot, *time, history);
            Some(NEVER)
        }
        Change::Expiry {
            since,
            until,
            keeps,
            ..
        } if keeps.is_empty() && clock(*since) < *until && follows_all_writes(*until) => {
            *expiry = Expiry {
                dot: author.dot,
                since: *since,
                until: *until,
            };
            Some(*until)
        }
        Change::Clear {
            at: Target { field: None, .. },
            ..
        } => None,
        Change::Free {
            from: 0,
            until: NEVER,
            marks,
            keeps,
            ..
        } if marks.is_empty() && keeps.is_empty() => None,
        _ => return None,
    };
    Some(Changed {
        old_expiry,
        new_expiry,
    })
}

#[cfg(test)]
mod tests {
    use serde_bytes::Bytes;

    use super::*;
    use crate::causal::Dot;
    use crate::keyspace::Env;
    use crate::testing::id;

    fn random_change(rng: &mut fastrand::Rng) -> Change<'static> {
        let key = Bytes::new(b"k");
        let at = if rng.u8(..10) == 0 {
            Target::field(key, b"f")
        } else {
            Target::key(key)
        };

        let [since, until, kept] = [(); 3].map(|()| rng.u64(..8) * 500);
        let keeps = if rng.u8(..5) == 0 {
            vec![kept]
        } else {
            Vec::new()
        };
        let value = Bytes::new(&b"value"[rng.usize(..3)..]);

        match rng.u8(..10) {
            0..4 => Change::Write {
                at,
                time: since,
                value,
                keeps_expiry: rng.u8(..8) == 0,
                seen: Vec::new(),
            },
            4..7 => Change::Expiry {
                key,
                since,
                until,
                keeps,
            },
            7 => Change::Clear {
                at,
                seen: Vec::new(),
            },
            8 => Change::Retain { key, since, until },
            _ => {
                let (from, until) = if rng.bool() {
                    (0, NEVER)
                } else {
                    (since, until)
                };
                let marks = if rng.u8(..4) == 0 {
                    vec![(id("paris", 1), 0)]
                } else {
                    Vec::new()
                };
                Change::Free {
                    key,
                    from,
                    until,
                    marks,
                    increments: Vec::new(),
                    keeps,
                }
            }
        }
    }

    #[test]
    fn the_fast_path_has_the_result_of_the_general_one() {
        let mut fast_paths = 0;
        for seed in 0..5000 {
            let rng = &mut fastrand::Rng::with_seed(seed);
            let mut history = History::new(id("paris", 1));
            history.index_of(id("tokyo", 1));
            let mut object = Object::default();
            for number in 1..8 {
                let dot = Dot::new(rng.u16(..2), number);
                history
                    .times
                    .record(dot.incarnation(), number, number * rng.u64(..500));
                let author = Author {
                    dot,
                    seen: &[number - rng.u64(1..=number.min(2)); 2],
                };

                let change = random_change(rng);
                let mut fast = object.clone();
                let fast = if object.is_empty() {
                    create(&change, &author, &history)
                } else {
                    apply(&mut fast, &change, &author, &history).map(|changed| {
                        assert_eq!(changed.old_expiry, object.expiry(), "seed {seed}");
                        let new_expiry = changed.new_expiry;
                        assert!(
                            new_expiry.is_none_or(|new| new == fast.expiry()),
                            "seed {seed}"
                        );
                        new_expiry.map(|_| fast).unwrap_or_default()
                    })
                };
                object.apply(
                    &change,
                    &author,
                    Env {
                        history: &history,
                        seed,
                    },
                );

                if let Some(fast) = fast {
                    assert_eq!(
                        fast.dump(&history),
                        object.dump(&history),
                        "seed {seed}: {change:?}"
                    );
                    fast_paths += 1;
                }
            }
        }

        assert!(fast_paths > 4000, "{fast_paths}");
    }
}
