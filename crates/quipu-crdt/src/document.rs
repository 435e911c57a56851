//! A JSON-like document: nested objects, lists, counters and scalars, which several replicas edit at once.

// The functions here and in `node` are `#[inline]` for compile time, not for speed. They instantiate several nested
// maps, and the attribute leaves that work to the programs that use documents.

mod json;
mod list;
mod node;
mod position;
mod view;
#[cfg(feature = "serde")]
pub(crate) mod wire;

pub use json::{Float, Json};
pub use list::ItemId;
pub use view::{DocumentView, ViewContent};

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use node::{Change, Node, object, update_field};
use position::Position;
use view::Location;

use crate::{Causal, DotStore, OrMap, Overflow, ReplicaId, Writer};

/// A JSON-like document of objects, lists, counters and scalars. The state is `Causal<Document>`.
///
/// The root is an object. A path leads to a location in it; [`path!`](crate::path) makes one. Setting a location
/// replaces everything that its author had seen there.
///
/// ```
/// use quipu_crdt::{Causal, Document, DocumentError, Json, Lattice, fresh_replica_id, path};
///
/// let [alice, bob] = ["alice", "bob"].map(|name| fresh_replica_id!(name));
/// let mut at_alice: Causal<Document> = Causal::default();
/// at_alice.set(alice, &path!["list"], Json::from_iter(["milk", "tea"]))?;
/// at_alice.set(alice, &path!["visits"], Json::Counter(1))?;
/// let mut at_bob = at_alice.clone();
///
/// at_alice.insert(alice, &path!["list", 1], "bread")?;
/// at_alice.increment(alice, &path!["visits"], 1)?;
/// at_bob.remove(bob, &path!["list", 0])?;
/// at_bob.increment(bob, &path!["visits"], 1)?;
/// at_alice.join(&at_bob);
/// assert_eq!(at_alice.get(&path!["list"]), Some(Json::from_iter(["bread", "tea"])));
/// assert_eq!(at_alice.get(&path!["visits"]), Some(Json::Counter(3)));
/// # Ok::<(), DocumentError>(())
/// ```
///
/// # Concurrent changes
/// | at the same time | after all deltas have arrived |
/// |---|---|
/// | Alice sets `a.x`, Bob sets `a.y` | both fields |
/// | Alice sets `a = 1`, Bob sets `a = 2` | a conflict of 1 and 2, until somebody who has read both sets `a` |
/// | Alice sets `a = {}`, Bob sets `a = {}` | one object, with the fields of both |
/// | Alice sets `a = []`, Bob sets `a = 1` | a conflict of the list and 1 |
/// | Alice removes `a`, Bob sets `a.x` | `a = {x}`, without the other fields |
/// | Alice sets `a = 1`, Bob sets `a.x` | a conflict of `{x}` and 1 |
/// | both increment the counter `a.n` by 1 | `n + 2` |
/// | both insert several items at one index of a list | the items of one, then those of the other |
/// | Alice [removes an item](Document::remove_item), Bob edits or moves it | no item |
/// | Alice [moves an item](Document::move_item), Bob edits it | the edited item, at its new index |
/// | both move one item | the item once, where the larger [`ReplicaId`] put it |
///
/// *Rule:* a location holds every assignment, field, list item and counter increment that has not been overwritten. An
/// assignment or removal overwrites what its author had seen at its location and below it.
///
/// # Reading
/// [`Document::get`] returns a plain [`Json`] value, in which conflicts are visible. [`Json::resolved`] takes
/// the first value of each conflict, which is the same at all replicas. Write with [`Document::set_timed`] if that
/// should be the newest value. [`Document::view`] reads only a part.
///
/// # Cost
/// **A counter keeps history:** its increments take space until it is replaced or removed. Keep busy counts in a
/// [`PnCounterMap`](crate::PnCounterMap) beside the document.
///
/// For a location at depth d in containers of n entries, a change takes O(d log n) and the size of the value. In
/// a list, finding an index or iterating takes O(n), and up to O(n log n) once items have moved. A list of n items
/// takes O(n) memory, in whatever order it was filled. Removed values take no memory.
///
/// The delta of an insertion has the same size in a list of any length, even if many people insert at one index in
/// turn. It grows in one case: if each person inserts several items into the middle of the previous person's items, the
/// delta contains an id for each of these nested groups.
///
/// # Limits
/// A document has at most [`Document::MAX_DEPTH`] levels, so that recursion cannot overflow the stack. Items
/// move only within their list. Two counters that are created at one location at the same time
/// become one, and their first values add up. If a second replica continues a run of list items, a third one
/// may insert its items in between at the same time. For text that is edited by character, use a
/// [`Text`](crate::Text).
///
/// Releases before 0.1.5 refuse to decode a document that holds changes of `move_item`, `remove_item` or `set_timed`.
///
/// *Source:* Kleppmann and Beresford, *A Conflict-Free Replicated JSON Datatype*, 2017; as nested dot stores,
/// Almeida, Shoker and Baquero, 2018.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Document {
    fields: OrMap<String, Node>,
}

/// One step of a path through a document. [`crate::path!`] makes paths of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Step<'a> {
    /// The field of an object with this name.
    Key(&'a str),
    /// The item of a list at this index, counted from 0.
    At(usize),
}

/// A path through a [`Document`]: `path!["shopping", 0, "name"]`.
#[macro_export]
macro_rules! path {
    ($($step:expr),* $(,)?) => { [$($crate::Step::from($step)),*] };
}

/// The reason why a document was not changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DocumentError {
    /// The replica has made 2^64 - 1 changes.
    Overflow,
    /// A field or an item of the path does not exist.
    #[doc(alias = "PathNotFound")]
    NoSuchPlace,
    /// The path has a key for a value that is not an object.
    NotAnObject,
    /// The path has an index for a value that is not a list, or the path of an insertion does not end with an index.
    NotAList,
    /// The value to be incremented is not a counter.
    NotACounter,
    /// The value contains a conflict, or a counter whose first value does not fit into 64 bits.
    NotWritable,
    /// The change would make the document deeper than [`Document::MAX_DEPTH`].
    TooDeep,
    /// The path is empty, or does not begin with a key: the root is always an object.
    NotInRoot,
}

impl Document {
    /// The maximum number of steps of a path, and of levels of a document.
    pub const MAX_DEPTH: usize = 32;

    /// The older name of [`Self::MAX_DEPTH`].
    #[deprecated(since = "0.1.5", note = "renamed to `MAX_DEPTH`")]
    pub const DEPTH_MAX: usize = Self::MAX_DEPTH;

    /// Sets a location and returns the delta. The last key may be new; the rest of the path must exist.
    ///
    /// # Errors
    /// A [`DocumentError`] that says why; then nothing is changed.
    #[inline]
    pub fn set(
        &mut self,
        writer: &mut Writer<'_>,
        path: &[Step<'_>],
        value: &Json,
    ) -> Result<Self, DocumentError> {
        check_writable(writer, path.len(), value)?;
        self.update_at(writer, path, true, &mut |node, writer| {
            node.assign(writer, value, None)
        })
    }

    /// Like [`Document::set`], but records the time `now`, such as Unix milliseconds. A conflict lists the newest value
    /// first, and values without a time last.
    ///
    /// Times order only concurrent values. A write replaces what its author had seen, even if the clock is behind.
    ///
    /// # Errors
    /// A [`DocumentError`] that says why; then nothing is changed.
    #[inline]
    pub fn set_timed(
        &mut self,
        writer: &mut Writer<'_>,
        path: &[Step<'_>],
        value: &Json,
        now: u64,
    ) -> Result<Self, DocumentError> {
        // The time of each nested value takes a dot.
        writer.reserve(dots_needed(path.len(), value)?.saturating_mul(2))?;
        self.update_at(writer, path, true, &mut |node, writer| {
            node.assign(writer, value, Some(now))
        })
    }

    /// Inserts an item into a list and returns the delta. The last step of the path is an index. The item is
    /// inserted before the item at this index, or at the end if the list has this length.
    ///
    /// # Errors
    /// A [`DocumentError`] that says why; then nothing is changed.
    #[inline]
    pub fn insert(
        &mut self,
        writer: &mut Writer<'_>,
        path: &[Step<'_>],
        value: &Json,
    ) -> Result<Self, DocumentError> {
        check_writable(writer, path.len(), value)?;
        let (list, index) = split_index(path)?;
        self.update_at(writer, list, false, &mut |node, writer| {
            node.insert(writer, index, value)
        })
    }

    /// Moves the item at `path` within its list, so that its index becomes `to`, and returns the delta. The item keeps
    /// its [id](Document::item_ids), and concurrent edits follow it.
    ///
    /// # Errors
    /// A [`DocumentError`] that says why; then nothing is changed.
    #[inline]
    pub fn move_item(
        &mut self,
        writer: &mut Writer<'_>,
        path: &[Step<'_>],
        to: usize,
    ) -> Result<Self, DocumentError> {
        let (list, from) = split_index(path)?;
        self.update_at(writer, list, false, &mut |node, writer| {
            node.move_item(writer, from, to)
        })
    }

    /// Removes an item of a list, together with concurrent edits in it, and returns the delta. Only a concurrent `set`
    /// of the item itself brings it back, and then it is whole.
    ///
    /// From then on, this rule holds for all removals from this list, including those of [`Document::remove`] and of a
    /// `set` of the list.
    ///
    /// # Errors
    /// A [`DocumentError`] that says why; then nothing is changed.
    #[inline]
    pub fn remove_item(
        &mut self,
        writer: &mut Writer<'_>,
        path: &[Step<'_>],
    ) -> Result<Self, DocumentError> {
        let (list, index) = split_index(path)?;
        self.update_at(writer, list, false, &mut |node, writer| {
            node.remove_item(writer, index)
        })
    }

    /// Removes a field or an item and returns the delta. Changes in it that are not known here stay, so an item may
    /// return with only some of its fields. [`Document::remove_item`] prevents that.
    ///
    /// # Errors
    /// A [`DocumentError`] that says why; then nothing is changed.
    #[inline]
    pub fn remove(
        &mut self,
        writer: &mut Writer<'_>,
        path: &[Step<'_>],
    ) -> Result<Self, DocumentError> {
        match path {
            [] | [Step::At(_)] => Err(DocumentError::NotInRoot),
            [Step::Key(key)] if self.fields.contains_key(*key) => Ok(Self {
                fields: self.fields.remove(writer, *key),
            }),
            [Step::Key(_)] => Err(DocumentError::NoSuchPlace),
            [parent @ .., last] => self.update_at(writer, parent, false, &mut |node, writer| {
                node.remove(writer, *last)
            }),
        }
    }

    /// Adds `step`, which may be negative, to a counter and returns the delta.
    ///
    /// # Errors
    /// A [`DocumentError`] that says why; then nothing is changed.
    #[inline]
    pub fn increment(
        &mut self,
        writer: &mut Writer<'_>,
        path: &[Step<'_>],
        step: i64,
    ) -> Result<Self, DocumentError> {
        self.update_at(writer, path, false, &mut |node, writer| {
            node.increment(writer, step)
        })
    }

    /// The plain value of a location, conflicts included, or `None` if the location does not exist. An empty path
    /// stands for the whole document.
    #[inline]
    pub fn get(&self, path: &[Step<'_>]) -> Option<Json> {
        if path.is_empty() {
            Some(self.value())
        } else {
            self.find(path).map(Node::value)
        }
    }

    /// The plain values of a list's items, in order, conflicts included; `None` if there is no list at the path.
    ///
    /// Use this method to iterate over a long list: [`Document::get`] searches for an index from the
    /// beginning each time.
    ///
    /// ```
    /// use quipu_crdt::{Causal, Document, DocumentError, Json, fresh_replica_id, path};
    ///
    /// let alice = fresh_replica_id!("alice");
    /// let mut document: Causal<Document> = Causal::default();
    /// document.set(alice, &path!["list"], Json::from_iter(["milk", "tea"]))?;
    /// let items = document.items(&path!["list"]).into_iter().flatten();
    /// assert!(items.eq([Json::from("milk"), Json::from("tea")]));
    /// # Ok::<(), DocumentError>(())
    /// ```
    #[inline]
    pub fn items(&self, path: &[Step<'_>]) -> Option<impl DoubleEndedIterator<Item = Json> + '_> {
        let list = self.find(path).filter(|node| node.is_list())?;
        Some(list.items().into_iter().map(|item| item.node.value()))
    }

    /// The ids of a list's items, in order; `None` if there is no list at the path.
    #[inline]
    pub fn item_ids(&self, path: &[Step<'_>]) -> Option<Vec<ItemId>> {
        let list = self.find(path).filter(|node| node.is_list())?;
        Some(list.items().iter().map(|item| item.key.item_id()).collect())
    }

    /// A view of a location, or `None` if it does not exist. An empty path stands for the whole document.
    #[inline]
    pub fn view(&self, path: &[Step<'_>]) -> Option<DocumentView<'_>> {
        Some(DocumentView(match path {
            [] => Location::Root(self),
            _ => Location::Node(self.find(path)?),
        }))
    }

    /// The whole document as a plain object, conflicts included.
    #[inline]
    pub fn value(&self) -> Json {
        object(&self.fields)
    }

    /// True if the document holds a move, a time or a removal rule.
    #[cfg(feature = "dynamic")]
    pub(crate) fn has_annotations(&self) -> bool {
        self.fields.values().any(Node::has_annotations)
    }

    #[inline]
    fn find(&self, path: &[Step<'_>]) -> Option<&Node> {
        let (Step::Key(key), rest) = path.split_first()? else {
            return None;
        };
        self.fields.get(*key)?.find(rest)
    }

    /// Applies `change` to the node at the end of the path, and returns the delta. The last step may create a field if
    /// `may_create` is true.
    #[inline]
    fn update_at(
        &mut self,
        writer: &mut Writer<'_>,
        path: &[Step<'_>],
        may_create: bool,
        change: &mut Change<'_>,
    ) -> Result<Self, DocumentError> {
        if path.len() > Self::MAX_DEPTH {
            return Err(DocumentError::TooDeep);
        }

        let Some((Step::Key(key), rest)) = path.split_first() else {
            return Err(DocumentError::NotInRoot);
        };
        let fields = update_field(&mut self.fields, writer, key, rest, may_create, change)?;
        Ok(Self { fields })
    }
}

/// Splits the path of an item into the path of its list, and its index.
fn split_index<'a, 'b>(path: &'a [Step<'b>]) -> Result<(&'a [Step<'b>], usize), DocumentError> {
    match path {
        [list @ .., Step::At(index)] => Ok((list, *index)),
        _ => Err(DocumentError::NotAList),
    }
}

/// Checks that a value can be written at this depth, and that the replica has enough dots left for it.
#[inline]
fn check_writable(writer: &Writer<'_>, depth: usize, value: &Json) -> Result<(), DocumentError> {
    let changes = dots_needed(depth, value)?;
    Ok(writer.reserve(changes)?)
}

/// The number of dots needed to write `value` at `depth`: one for each nested value, and one more for the first
/// increment of a counter. Fails if the value is too deep or not writable.
#[inline]
fn dots_needed(depth: usize, value: &Json) -> Result<u64, DocumentError> {
    if depth > Document::MAX_DEPTH {
        return Err(DocumentError::TooDeep);
    }
    let add = |sum: u64, value| Ok(sum.saturating_add(dots_needed(depth + 1, value)?));
    match value {
        Json::List(items) => items.iter().try_fold(1, add),
        Json::Object(fields) => fields.values().try_fold(1, add),
        Json::Counter(first) => i64::try_from(*first)
            .map(|_| 2)
            .map_err(|_| DocumentError::NotWritable),
        Json::Conflict(_) => Err(DocumentError::NotWritable),
        _ => Ok(1),
    }
}

impl Causal<Document> {
    /// Sets a location in the name of `replica`, which must be the caller's own id, and returns the delta.
    ///
    /// # Errors
    /// As for [`Document::set`].
    #[inline]
    pub fn set(
        &mut self,
        replica: ReplicaId,
        path: &[Step<'_>],
        value: impl Into<Json>,
    ) -> Result<Self, DocumentError> {
        self.change_unchecked(replica, |document, writer| {
            document.set(writer, path, &value.into())
        })
    }

    /// Sets a location at the time `now` and returns the delta. A conflict lists the newest value first.
    ///
    /// # Errors
    /// As for [`Document::set_timed`].
    #[inline]
    pub fn set_timed(
        &mut self,
        replica: ReplicaId,
        path: &[Step<'_>],
        value: impl Into<Json>,
        now: u64,
    ) -> Result<Self, DocumentError> {
        self.change_unchecked(replica, |document, writer| {
            document.set_timed(writer, path, &value.into(), now)
        })
    }

    /// Inserts an item before the one at the path's last step, an index, or at the end, and returns the
    /// delta.
    ///
    /// # Errors
    /// As for [`Document::insert`].
    #[inline]
    pub fn insert(
        &mut self,
        replica: ReplicaId,
        path: &[Step<'_>],
        value: impl Into<Json>,
    ) -> Result<Self, DocumentError> {
        self.change_unchecked(replica, |document, writer| {
            document.insert(writer, path, &value.into())
        })
    }

    /// Moves an item within its list, so that its index becomes `to`, and returns the delta.
    ///
    /// # Errors
    /// As for [`Document::move_item`].
    #[inline]
    pub fn move_item(
        &mut self,
        replica: ReplicaId,
        path: &[Step<'_>],
        to: usize,
    ) -> Result<Self, DocumentError> {
        self.change_unchecked(replica, |document, writer| {
            document.move_item(writer, path, to)
        })
    }

    /// Removes an item of a list, together with concurrent edits in it, and returns the delta.
    ///
    /// # Errors
    /// As for [`Document::remove_item`].
    #[inline]
    pub fn remove_item(
        &mut self,
        replica: ReplicaId,
        path: &[Step<'_>],
    ) -> Result<Self, DocumentError> {
        self.change_unchecked(replica, |document, writer| {
            document.remove_item(writer, path)
        })
    }

    /// Removes a field or an item and returns the delta. Changes in it that are not known here stay.
    ///
    /// # Errors
    /// As for [`Document::remove`].
    #[inline]
    pub fn remove(&mut self, replica: ReplicaId, path: &[Step<'_>]) -> Result<Self, DocumentError> {
        self.change_unchecked(replica, |document, writer| document.remove(writer, path))
    }

    /// Adds `step`, which may be negative, to a counter and returns the delta.
    ///
    /// # Errors
    /// As for [`Document::increment`].
    #[inline]
    pub fn increment(
        &mut self,
        replica: ReplicaId,
        path: &[Step<'_>],
        step: i64,
    ) -> Result<Self, DocumentError> {
        self.change_unchecked(replica, |document, writer| {
            document.increment(writer, path, step)
        })
    }
}

impl DotStore for Document {
    crate::__dot_store_by_parts! { fields }
}

impl fmt::Debug for Document {
    #[inline]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.fields.fmt(f)
    }
}

impl<'a> From<&'a str> for Step<'a> {
    fn from(key: &'a str) -> Self {
        Self::Key(key)
    }
}

impl From<usize> for Step<'_> {
    fn from(index: usize) -> Self {
        Self::At(index)
    }
}

impl From<Overflow> for DocumentError {
    fn from(_: Overflow) -> Self {
        Self::Overflow
    }
}

impl fmt::Display for DocumentError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Overflow => return Overflow.fmt(f),
            Self::NoSuchPlace => "the path does not exist: set the object or list around the place first",
            Self::NotAnObject => {
                "the path has a key for a value that is not an object: use an index, or set an object"
            }
            Self::NotAList => "the path has an index where there is no list: use a key, or set a list",
            Self::NotACounter => "only a counter can be incremented: set the place to a counter first",
            Self::NotWritable => "cannot write a conflict, or a counter whose first value exceeds 64 bits",
            Self::TooDeep => "the document would be more than 32 levels deep",
            Self::NotInRoot => "a path begins with a key: the root is an object and cannot be replaced",
        })
    }
}

impl core::error::Error for DocumentError {}
