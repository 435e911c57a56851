//! Writing streams.

use quipu_rdb::Value;
use serde_bytes::Bytes;

use crate::store::{Portable, Store};
use crate::types::stream::groups::{GroupChange, GroupProgress};
use crate::types::stream::id::{Id, site_suffix};
use crate::types::stream::portable::PortableStream;
use crate::types::stream::{Stream, StreamChange};
use crate::types::{AnyChange, Change};

/// Adds an entry. `texts` are alternating field names and values.
pub(crate) fn add_entry(store: &mut Store, key: &[u8], id: Id, texts: &[&[u8]]) {
    let texts = texts.iter().map(|text| Bytes::new(text)).collect();
    change_stream(store, key, StreamChange::Add { id, texts });
}

/// Removes the entries in inclusive ranges of ids. A range without an end is a single id.
pub(crate) fn cut_entries(store: &mut Store, key: &[u8], ranges: Vec<(Id, Option<Id>)>) {
    change_stream(store, key, StreamChange::Cut(ranges));
}

/// Sets the last id of a stream, and creates the stream if it is missing. Optionally also sets the number of entries
/// ever added, and the highest removed id.
pub(crate) fn set_last_id(
    store: &mut Store,
    key: &[u8],
    id: Id,
    added: Option<u64>,
    removed: Option<Id>,
) {
    change_stream(store, key, StreamChange::SetLast { id, added, removed });
}

/// Changes the consumer group with a name and a [birth](crate::types::stream::groups::Group::birth). `End`, `Acknowledge` and
/// `Leave` ignore the birth, so their callers pass 0.
pub(crate) fn change_group(
    store: &mut Store,
    key: &[u8],
    name: &[u8],
    birth: u64,
    change: GroupChange<'_>,
) {
    let name = Bytes::new(name);
    change_stream(
        store,
        key,
        StreamChange::Group {
            name,
            birth,
            change: Box::new(change),
        },
    );
}

/// Returns the [birth](crate::types::stream::groups::Group::birth) of a group that this site creates now.
pub(crate) fn new_birth(store: &Store) -> u64 {
    store.now() << 16 | site_suffix(store.id().node)
}

fn change_stream(store: &mut Store, key: &[u8], change: StreamChange<'_>) {
    store.change(&Change::Part {
        key: Bytes::new(key),
        change: AnyChange::Stream(change),
    });
}

/// Returns this site's *suffix*: a hash of its name, which fills the low bits of the sequence number in the ids that it
/// generates. Returns 0 if it knows no other site.
pub(crate) fn id_suffix(store: &Store) -> u64 {
    let me = store.id().node;
    let is_alone =
        store.history.stable().is_alone() || store.history.ids().iter().all(|id| id.node == me);
    if is_alone { 0 } else { site_suffix(me) }
}

/// Writes a whole stream under a key without content.
fn write_stream(store: &mut Store, key: &[u8], stream: &PortableStream<'_>) {
    // `numbers[n]` is the number of this site's latest change after the first `n` entries. It is the cursor of a group
    // to which those entries were delivered.
    let mut numbers = vec![store.last_number()];
    for (id, texts) in &stream.entries {
        add_entry(store, key, *id, texts);
        numbers.push(store.last_number());
    }
    set_last_id(
        store,
        key,
        stream.last,
        Some(stream.added),
        Some(stream.removed),
    );

    for group in &stream.groups {
        let number = numbers[group.delivered.min(stream.entries.len())];
        let progress = GroupProgress {
            turn: 0,
            numbers: vec![(store.id(), number)],
            last: group.last,
            read: group.read,
        };
        let begin = GroupChange::Begin {
            is_new: false,
            first: group.first,
            progress,
        };
        change_group(store, key, group.name, group.birth, begin);

        let consumers = group
            .consumers
            .iter()
            .map(|(consumer, time)| (*consumer, *time, Vec::new()));
        // Adjacent entries with the same consumer and delivery time share one change.
        let pending = group
            .pending
            .chunk_by(|one, next| (one.0, one.1) == (next.0, next.1));
        let pending = pending.map(|together| {
            let (consumer, time, ..) = together[0];
            let entries = together.iter().map(|(_, _, id, count)| (*id, *count));
            (consumer, time, entries.collect())
        });
        for (consumer, time, entries) in pending.chain(consumers) {
            let take = GroupChange::Take {
                consumer: Bytes::new(consumer),
                time,
                entries,
                progress: None,
            };
            change_group(store, key, group.name, group.birth, take);
        }
    }
}

impl Portable for Stream {
    fn copy_to(&self, store: &mut Store, key: &[u8]) {
        write_stream(store, key, &self.portable());
    }

    fn write_dump(store: &mut Store, key: &[u8], value: &Value) -> Option<()> {
        let Value::Stream(stream) = value else {
            return None;
        };
        let stream = PortableStream::of_dump(stream, new_birth(store));
        write_stream(store, key, &stream);
        Some(())
    }
}
