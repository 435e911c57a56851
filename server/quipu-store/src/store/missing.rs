//! String values that a store lacks: it received a patch, but a concurrent change had already replaced the
//! value that the patch applies to.

use std::collections::BTreeSet;

use quipu_crdt::{NodeName, ReplicaId};

use crate::causal::{Dot, History};
use crate::keyspace::{Keyspace, Object};
use crate::types::Scalar;

/// The id of a patch, and the whole value that results from it.
pub(crate) type Patched = ((ReplicaId, u64), Vec<u8>);

/// The keys under which a store may lack the value of a patch.
#[derive(Default)]
pub(crate) struct MissingValues(BTreeSet<Vec<u8>>);

impl MissingValues {
    /// Records a key if one of its values is missing.
    pub(crate) fn record(&mut self, keys: &Keyspace, key: &[u8]) {
        if first_missing(keys, key).is_some() {
            self.0.insert(key.to_vec());
        }
    }

    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        self.0.contains(key)
    }

    /// Returns the keys that still lack a value, each with the site that wrote it, and forgets the others.
    pub(crate) fn list(&mut self, keys: &Keyspace, history: &History) -> Vec<(Vec<u8>, NodeName)> {
        let mut found = Vec::new();
        self.0.retain(|key| {
            let Some(dot) = first_missing(keys, key) else {
                return false;
            };
            found.push((key.clone(), history.id(dot.incarnation()).node));
            true
        });
        found
    }
}

/// Returns the values of a key that result from patches. No frame contains them as a whole.
pub(crate) fn patched(keys: &Keyspace, history: &History, key: &[u8]) -> Vec<Patched> {
    strings_of(keys, key)
        .flat_map(Scalar::patched)
        .map(|(dot, value)| (history.wire_id(dot), value.to_vec()))
        .collect()
}

/// Returns the string under a key, and the one that an expiry hides.
pub(crate) fn strings_of<'a>(keys: &'a Keyspace, key: &[u8]) -> impl Iterator<Item = &'a Scalar> {
    keys.object(key).into_iter().flat_map(Object::strings)
}

fn first_missing(keys: &Keyspace, key: &[u8]) -> Option<Dot> {
    strings_of(keys, key).find_map(|scalar| scalar.missing().next())
}

#[cfg(test)]
mod tests {
    use super::patched;
    use crate::store::pending_frames::KEPT_BUFFER_BYTES;
    use crate::testing::{apply, call, frames_of, id, restored, say, single_store};
    use crate::{CommonProgress, Cursor, Store, fold_edits, rewrite_string};

    #[test]
    fn an_unloaded_store_keeps_only_the_values_that_no_frame_has() {
        let mut paris = single_store("paris");
        for key in [b"a", b"b"] {
            call(&mut paris, &[b"SET", key, &vec![b'x'; 1 << 20]]);
        }
        say(&mut paris, "APPEND a y");
        frames_of(&mut paris);

        paris.unload();
        assert_eq!(patched(&paris.keys, &paris.history, b"a").len(), 1);
        assert!(!paris.has(b"b"));
    }

    #[test]
    #[ignore = "slow: large data"]
    fn a_patch_has_a_small_frame_and_can_be_replayed_on_a_snapshot_that_contains_it() {
        let [mut paris, mut tokyo] = ["paris", "tokyo"].map(single_store);
        call(&mut paris, &[b"SET", b"k", &vec![b'x'; 1 << 20]]);
        apply(&mut tokyo, &frames_of(&mut paris));
        let head = paris.snapshot_head();
        let mut frames = Vec::new();
        for line in ["APPEND k abc", "SETRANGE k 5 def", "SETRANGE new 1000000 z"] {
            say(&mut paris, line);
            let frame = paris.take_frames().next().unwrap();
            assert!(
                frame.bytes.len() < 200,
                "{} bytes for {line}",
                frame.bytes.len()
            );
            frames.push(frame);
        }
        apply(&mut tokyo, &frames);

        assert_eq!(paris.dump(), tokyo.dump());
        assert!(
            paris.pending_frames.unsent_memory() <= KEPT_BUFFER_BYTES,
            "the memory of the longest change is not kept"
        );

        // The frames after the snapshot's head repeat changes that the chunk has. The first patch's base is gone.
        let mut oslo = Store::restore(id("oslo", 1), 7, &head).unwrap();
        oslo.add_chunk(&paris.snapshot_chunk(Cursor::default(), usize::MAX).0)
            .unwrap();
        apply(&mut oslo, &frames);
        assert_eq!(
            (paris.dump(), Vec::new()),
            (oslo.dump(), oslo.missing_values())
        );
    }

    #[test]
    fn a_site_that_receives_all_content_keeps_the_value_that_only_it_has() {
        let [mut paris, mut tokyo] = ["paris", "tokyo"].map(single_store);
        call(&mut paris, &[b"SET", b"k", &[b'x'; 2000]]);
        apply(&mut tokyo, &frames_of(&mut paris));
        paris.set_time(1);
        call(&mut paris, &[b"APPEND", b"k", b"paris"]);
        call(&mut tokyo, &[b"SET", b"k", b"tokyo"]);
        tokyo.take_frames().for_each(drop);

        let mut filled = restored(&tokyo, "paris", 2);
        apply(&mut filled, &frames_of(&mut paris));
        assert_eq!(filled.missing_values(), [(b"k".to_vec(), "paris".into())]);

        filled.take_over_from(&mut paris);
        assert_eq!(
            (
                filled.missing_values(),
                filled.string(b"k").unwrap().unwrap().len()
            ),
            (Vec::new(), 2005)
        );

        // Others still lack it.
        filled.write_out(b"k");
        assert_eq!(filled.take_frames().count(), 1);
    }

    #[test]
    fn a_value_that_was_folded_with_an_edit_reaches_the_site_that_lacks_it() {
        let [mut paris, mut tokyo] = ["paris", "tokyo"].map(single_store);
        call(&mut paris, &[b"SET", b"k", &[b'x'; 2000]]);
        apply(&mut tokyo, &frames_of(&mut paris));

        paris.set_time(1);
        say(&mut paris, "APPEND k patch");
        say(&mut tokyo, "SET k tokyo");
        apply(&mut paris, &frames_of(&mut tokyo));
        paris.update_stable(&["tokyo".into()]);
        say(&mut paris, "APPEND k edit");
        apply(&mut tokyo, &frames_of(&mut paris));
        assert_eq!(tokyo.missing_values().len(), 1);

        let maintain = |store: &mut Store| {
            let all = CommonProgress {
                version: store.version(),
                time: 60_000,
            };
            for (key, _) in fold_edits(store, &["tokyo".into()], Some(&all), &all, None) {
                rewrite_string(store, &key);
            }
        };
        maintain(&mut paris);
        assert_eq!(patched(&paris.keys, &paris.history, b"k"), []);

        paris.write_out(b"k");
        maintain(&mut paris);
        apply(&mut tokyo, &frames_of(&mut paris));
        assert_eq!(tokyo.missing_values(), []);
        assert_eq!(say(&mut tokyo, "GET k"), say(&mut paris, "GET k"));
    }

    #[test]
    fn a_flush_removes_a_value_that_this_site_lacks() {
        let [mut paris, mut tokyo] = ["paris", "tokyo"].map(single_store);
        for args in [
            [b"SET".as_slice(), b"k", &[b'x'; 2000]],
            [b"APPEND", b"k", b"paris"],
        ] {
            call(&mut paris, &args);
            apply(&mut tokyo, &frames_of(&mut paris));
            call(&mut tokyo, &[b"FLUSHALL"]);
            tokyo.take_frames().for_each(drop);
        }
        assert_eq!(
            (tokyo.missing_values(), tokyo.dump().len()),
            (Vec::new(), 0)
        );
    }
}
