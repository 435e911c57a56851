//! Writing streams.

use serde_bytes::Bytes;

use super::groups::GroupChange;
use super::id::{Id, site_mark};
use super::{STREAM_NODE, Stream, StreamChange};
use crate::keyspace::Content;
use crate::store::Store;
use crate::types::AnyChange;
use crate::types::change::Change;

impl Store {
    /// Sets the number of entries that `MAXLEN ~` and `MINID ~` remove together, or the default number for 0.
    pub const fn set_stream_node(&mut self, entries: usize) {
        self.stream_node = if entries == 0 { STREAM_NODE } else { entries };
    }

    /// Returns the number of entries that `MAXLEN ~` and `MINID ~` remove together.
    pub const fn stream_node(&self) -> usize {
        self.stream_node
    }

    /// Adds an entry: names and values by turns.
    pub(crate) fn add_entry(&mut self, key: &[u8], id: Id, texts: &[&[u8]]) {
        let texts = texts.iter().map(|text| Bytes::new(text)).collect();
        self.change_stream(key, StreamChange::Add { id, texts });
    }

    /// Removes the entries in ranges of ids, both ends included.
    pub(crate) fn cut_entries(&mut self, key: &[u8], ranges: Vec<(Id, Option<Id>)>) {
        self.change_stream(key, StreamChange::Cut(ranges));
    }

    /// Sets the last id of a stream, which may be new, and optionally its [history](crate::types::Stream::history).
    pub(crate) fn set_last_id(&mut self, key: &[u8], id: Id, added: Option<u64>, removed: Option<Id>) {
        self.change_stream(key, StreamChange::SetLast { id, added, removed });
    }

    /// Changes the consumer group with a name and a [birth](crate::types::Group::birth).
    pub(crate) fn change_group(&mut self, key: &[u8], name: &[u8], birth: u64, change: GroupChange<'_>) {
        self.change_stream(key, StreamChange::Group { name: Bytes::new(name), birth, change });
    }

    /// Returns a birth for a group that no other site chooses.
    pub(crate) fn new_birth(&self) -> u64 {
        self.now << 16 | site_mark(self.id().node)
    }

    /// Returns the numbers of entries and of consumers in the stream with a stored name, or zeros if there is none.
    pub fn stream_counts(&self, name: &[u8]) -> (usize, usize) {
        let stream = self.get(name).and_then(Content::part::<Stream>);
        stream.map_or((0, 0), |stream| (stream.len(), stream.count_consumers()))
    }

    /// Returns the number of this incarnation's latest change.
    pub(crate) fn last_number(&self) -> u64 {
        self.incarnations.known(self.me)
    }

    fn change_stream(&mut self, key: &[u8], change: StreamChange<'_>) {
        self.change(&Change::Part { key: Bytes::new(key), change: AnyChange::Stream(change) });
    }

    /// Returns the mark of this site in the ids that it chooses, or 0 if it knows no other site.
    pub(crate) fn mark_of_ids(&self) -> u64 {
        let me = self.id().node;
        let is_alone =
            self.incarnations.settled().is_all() || self.incarnations.ids().iter().all(|id| id.node == me);
        if is_alone { 0 } else { site_mark(me) }
    }
}
