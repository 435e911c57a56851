//! A JSON-like document: nested objects, lists, counters and scalars, which several replicas edit at once.

// The functions here and in most submodules are `#[inline]` for compile time, not for speed. They instantiate several nested
// maps, and the attribute leaves that work to the programs that use documents.

mod annotation;
mod blocks;
mod defaults;
mod diff;
mod digest;
mod fragments;
mod json;
mod list;
mod matching;
mod moves;
mod node;
mod position;
mod read;
mod records;
mod view;
#[cfg(feature = "serde")]
pub(crate) mod wire;

pub use json::{Float, Json};
pub use list::ItemId;
pub use view::{DocumentView, ViewContent};

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use annotation::{Flag, Stamp};
use digest::Numbers;
use node::{Change, Node, edit_child};
use position::Position;
use view::Location;

use crate::{
    Causal, CausalContext, Dot, DotStore, Lattice, OrMap, Overflow, ReplicaId, Version, Writer,
};

/// The result of a change whose delta is derived later.
type Outcome = Result<(), DocumentError>;

/// More dots than any change of a document in memory takes. A change reserves them, so that it cannot fail half-way.
const MAX_DOTS_PER_CHANGE: u64 = 1 << 48;

/// A JSON-like document of objects, lists, counters and scalars. The state is `Causal<Document>`.
///
/// A join keeps the changes of both sides, except those that the other side has seen and then overwritten or removed.
/// So changes of different fields merge, and concurrent values of one field all stay.
///
/// The root is an object. A path leads to a location in it; [`path!`](crate::path) makes one. Setting a location
/// writes the differences from what its author had seen there.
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
/// at_bob.remove_item(bob, &path!["list", 0])?;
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
/// | each sets `a` to a copy with another field changed | both changes |
/// | each sets `a` to a copy with the same fields changed | conflicts, in all of which the same writer comes first |
/// | Alice [ensures](Causal::ensure) a default for `a`, Bob sets `a` | Bob's value |
/// | Alice sets `a = 1`, Bob sets `a.x` | a conflict of `{x}` and 1 |
/// | both increment the counter `a.n` by 1 | `n + 2` |
/// | both insert several items at one index of a list | the items of one, then those of the other |
/// | Alice [removes a record](Document::remove_item), Bob edits or moves it | no record |
/// | Alice omits a record from a copy, or empties its container; Bob edits it | no record |
/// | Alice replaces a record by one with another id, Bob edits the old one | Alice's record, without Bob's edit |
/// | each replaces a record by one with an id of its own | a conflict of the two whole records |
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
/// a list, finding an index takes about one step for each 100 items. It visits all items while the list has items of a
/// default, or edits that a concurrent removal hides. A list with moves keeps an index of their order. A list of n items
/// takes O(n) memory, in whatever order it was filled. Removed values take no memory, but an edit that a concurrent
/// removal hides stays until its container is replaced.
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
/// *Source:* Kleppmann and Beresford, *A Conflict-Free Replicated JSON Datatype*, 2017; as nested dot stores,
/// Almeida, Shoker and Baquero, 2018.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Document {
    fields: OrMap<String, Node>,
    /// The keys of the fields with [`Flag::WholeRoot`], ascending.
    rule_keys: Vec<String>,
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
    /// The replica has made almost 2^64 changes.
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

/// The reason why [`Causal::set_untyped`] has changed nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SetUntypedError {
    /// The path or the value is invalid.
    Document(DocumentError),
    /// The value has another number in place of the counter at this path, such as `["cards", 0, "likes"]`.
    ChangedCounter(String),
}

impl Document {
    /// The maximum number of steps of a path, and of levels of a document.
    pub const MAX_DEPTH: usize = 32;

    /// Sets a location and returns the delta. The last key may be new; the rest of the path must exist.
    ///
    /// A changed copy of an object or a list is written as its differences, so concurrent edits of the rest survive.
    /// Unchanged fields keep their conflicts. Records in a list are recognized by a field `id`, `_id` or `uuid`, or by
    /// being unique and unchanged. Other items never move. Omitted fields and items are removed as by
    /// [`Document::remove_item`]. A value with another id, or that keeps nothing of the old one, replaces it.
    ///
    /// Unchanged values still belong to their writers, who cannot be [retired](Causal::retire). To write all of them
    /// again, call `remove_item` first.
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
        self.write(writer, path, value, None, Numbers::Typed)
            .map_err(SetUntypedError::into_typed)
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
        self.write(writer, path, value, Some(now), Numbers::Typed)
            .map_err(SetUntypedError::into_typed)
    }

    /// Inserts an item into a list and returns the delta. The last step of the path is an index. The item is
    /// inserted before the item at this index, or at the end if the list has this length. A list that has a
    /// [default](Causal::ensure) and was removed counts as empty.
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
        check_writable(path.len(), value)?;
        let (list, index) = split_index(path)?;
        if index == 0
            && defaults::was_ensured(self, writer.context_mut(), list)
            && self.find(list).is_none()
        {
            return self.set(writer, list, &Json::List([value.clone()].into()));
        }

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

    /// Removes a field or a list item, together with concurrent edits in it, and returns the delta. Only a concurrent
    /// `set` that replaces all of it brings it back, and then it is whole.
    ///
    /// From then on, this rule holds for all removals from this container.
    ///
    /// # Errors
    /// A [`DocumentError`] that says why; then nothing is changed.
    #[inline]
    pub fn remove_item(
        &mut self,
        writer: &mut Writer<'_>,
        path: &[Step<'_>],
    ) -> Result<Self, DocumentError> {
        match path {
            [] | [Step::At(_)] => Err(DocumentError::NotInRoot),
            [Step::Key(key)] => self.remove_field(writer, key),
            [parent @ .., last] => self.update_at(writer, parent, false, &mut |node, writer| {
                node.remove_whole(writer, *last)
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
        self.visible_fields()
            .map(|(key, field)| (key, field.value()))
            .collect()
    }

    /// True if `replica` is no device, but an id under which [`Causal::ensure`] writes. Never [retire](Causal::retire)
    /// it: a removed default would return.
    #[inline]
    pub fn writes_defaults(replica: ReplicaId) -> bool {
        defaults::is_virtual(replica)
    }

    /// The delta that keeps this document's defaults visible after a join with the changes in `later`.
    #[inline]
    pub(crate) fn overrule_defaults(&self, later: &Self) -> Causal<Self> {
        Causal::of(Self::default(), defaults::overruled(self, later))
    }

    #[inline]
    fn find(&self, path: &[Step<'_>]) -> Option<&Node> {
        let (Step::Key(key), rest) = path.split_first()? else {
            return None;
        };
        self.field(key)?.find(rest)
    }

    #[inline]
    fn of(fields: OrMap<String, Node>) -> Self {
        let flagged = fields
            .iter()
            .filter(|(_, field)| field.has_flag(Flag::WholeRoot));
        let rule_keys = flagged.map(|(key, _)| key.clone()).collect();
        Self { fields, rule_keys }
    }

    /// Writes the differences between `value` and the location, and returns the delta.
    #[inline]
    fn write(
        &mut self,
        writer: &mut Writer<'_>,
        path: &[Step<'_>],
        value: &Json,
        time: Option<u64>,
        numbers: Numbers,
    ) -> Result<Self, SetUntypedError> {
        check_writable(path.len(), value)?;
        let edit = match self.find(path) {
            Some(old) => diff::plan(path, old, value, numbers)?,
            None => diff::create(value, self.hides_fragments_at(path)),
        };
        if edit.is_empty() {
            return Ok(Self::default());
        }

        let stamp = Stamp::new(time, writer.replica(), edit.written_values());
        let key = match path.last() {
            Some(Step::Key(key)) => Some(*key),
            _ => None,
        };
        Ok(self.update_at(writer, path, true, &mut |node, writer| {
            edit.apply(node, key, writer, stamp)
        })?)
    }

    /// True if the object around this location hides fragments.
    #[inline]
    fn hides_fragments_at(&self, path: &[Step<'_>]) -> bool {
        match path {
            [] | [_] => !self.rule_keys.is_empty(),
            [parent @ .., _] => self
                .find(parent)
                .is_some_and(|parent| parent.has_flag(Flag::Whole)),
        }
    }

    /// Removes a field of the root, and returns the delta.
    #[inline]
    fn remove_field(&mut self, writer: &mut Writer<'_>, key: &str) -> Result<Self, DocumentError> {
        let field = self.field(key).ok_or(DocumentError::NoSuchPlace)?;
        let needs_rule = field.may_leave_fragment();

        self.record(writer, &mut |document, writer| {
            document.fields.reset_key(writer, key);
            if needs_rule {
                document.keep_fragments(writer)?;
                document.hide_fragments(writer, key)?;
            }
            Ok(())
        })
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
        let may_be_new = may_create && rest.is_empty();
        if !may_be_new && self.field(key).is_none() {
            return Err(DocumentError::NoSuchPlace);
        }

        self.record(writer, &mut |document, writer| {
            edit_child(
                &mut document.fields,
                writer,
                (*key).into(),
                &mut |field, writer| field.update_at(writer, rest, may_create, change),
            )
        })
    }

    /// Runs a change, and derives its delta from the dots that it has created.
    #[inline]
    fn record(
        &mut self,
        writer: &mut Writer<'_>,
        change: &mut dyn FnMut(&mut Self, &mut Writer<'_>) -> Outcome,
    ) -> Result<Self, DocumentError> {
        writer.reserve(MAX_DOTS_PER_CHANGE)?;
        let (outcome, dots) = writer.part(|writer| {
            change(self, writer)?;
            self.restore_rule(writer)
        });
        outcome.map(|()| self.part_within(&dots))
    }
}

/// Splits the path of an item into the path of its list, and its index.
#[inline]
fn split_index<'a, 'b>(path: &'a [Step<'b>]) -> Result<(&'a [Step<'b>], usize), DocumentError> {
    match path {
        [list @ .., Step::At(index)] => Ok((list, *index)),
        _ => Err(DocumentError::NotAList),
    }
}

/// Checks that a value can be written at this depth.
#[inline]
fn check_writable(depth: usize, value: &Json) -> Outcome {
    if depth > Document::MAX_DEPTH {
        return Err(DocumentError::TooDeep);
    }
    let check_child = |child| check_writable(depth + 1, child);
    match value {
        Json::List(items) => items.iter().try_for_each(check_child),
        Json::Object(fields) => fields.values().try_for_each(check_child),
        Json::Counter(first) if i64::try_from(*first).is_err() => Err(DocumentError::NotWritable),
        Json::Conflict(_) => Err(DocumentError::NotWritable),
        _ => Ok(()),
    }
}

impl Causal<Document> {
    /// Gives a location a default value, and returns the delta. Call it at each start, without waiting for other replicas.
    ///
    /// A default counts once, however many replicas write it. It yields to every edit, and does not return after its
    /// removal. Missing objects on the path are created. An empty path takes an object with defaults for the root.
    ///
    /// ```
    /// use quipu_crdt::{DocumentError, DocumentState, Json, Lattice, fresh_replica_id, path};
    ///
    /// let [mut phone, mut laptop] = [DocumentState::new(), DocumentState::new()];
    /// phone.ensure(&path!["credits"], Json::Counter(10))?;
    /// phone.increment(fresh_replica_id!("phone"), &path!["credits"], -1)?;
    ///
    /// phone.join(&laptop.ensure(&path!["credits"], Json::Counter(10))?);
    /// assert_eq!(phone.get(&path!["credits"]), Some(Json::Counter(9)));
    /// # Ok::<(), DocumentError>(())
    /// ```
    ///
    /// Different default objects at one path merge by field. Of other different defaults, all replicas show the same
    /// one: the [first at a server](Causal::keep_defaults), or else one that was edited. Each field and item of a default
    /// stays in the causal context for good, so use fixed paths.
    /// The documents in a map share one context, and therefore have no such method.
    ///
    /// # Errors
    /// A [`DocumentError`] if the value is not writable, or an index of the path does not exist; then nothing is changed.
    #[inline]
    pub fn ensure(
        &mut self,
        path: &[Step<'_>],
        value: impl Into<Json>,
    ) -> Result<Self, DocumentError> {
        let value = value.into();
        check_writable(path.len(), &value)?;

        let (store, context) = defaults::delta(&self.store, &self.context, path, &value)?;
        let delta = Self::of(store, context).difference(self);
        self.join(&delta);
        Ok(delta)
    }

    /// Lets the defaults that a replica with the version `first` has win over all others here, and returns the delta.
    ///
    /// Defaults differ between devices if they have random ids or times. `quipu serve` and its client keep the one that
    /// reached the server first. A server of your own calls this after a join, with its version from before the join.
    #[inline]
    pub fn keep_defaults(&mut self, first: &Version) -> Self {
        let later = self.context.difference(first.context());
        if !later
            .rows()
            .any(|(replica, _)| defaults::is_virtual(replica))
        {
            return Self::default();
        }

        let delta = self
            .unknown_to(&later)
            .overrule_defaults(&self.part_within(&later));
        self.join(&delta);
        delta
    }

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

    /// Like `set`, or `set_timed` with `now`, for a value from JavaScript or JSON text, where a counter is a plain number.
    /// A number that equals the counter in its place leaves that counter as it is.
    ///
    /// # Errors
    /// As for [`Document::set`], and [`SetUntypedError::ChangedCounter`] if a nested number differs from its counter.
    #[inline]
    pub fn set_untyped(
        &mut self,
        replica: ReplicaId,
        path: &[Step<'_>],
        value: &Json,
        now: Option<u64>,
    ) -> Result<Self, SetUntypedError> {
        self.change_unchecked(replica, |document, writer| {
            document.write(writer, path, value, now, Numbers::Untyped)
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

    /// Removes a field or a list item, together with concurrent edits in it, and returns the delta.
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
    #[inline]
    fn overruled_dots(&self, seen: &CausalContext, changes: &Self) -> Option<CausalContext> {
        let later = changes.dots().difference(seen);
        let has_default = later
            .rows()
            .any(|(replica, _)| defaults::is_virtual(replica));
        has_default.then(|| defaults::overruled(self, &changes.part_within(&later)))
    }

    #[inline]
    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext) {
        self.fields.join(ours, &other.fields, theirs);

        for key in &other.rule_keys {
            if let Err(index) = self.rule_keys.binary_search(key) {
                self.rule_keys.insert(index, key.clone());
            }
        }
        self.rule_keys.retain(|key| {
            self.fields
                .get(key)
                .is_some_and(|field| field.has_flag(Flag::WholeRoot))
        });
    }

    #[inline]
    fn is_empty(&self) -> bool {
        self.fields.is_empty()
    }

    #[inline]
    fn for_each_dot(&self, visit: &mut dyn FnMut(Dot)) {
        self.fields.for_each_dot(visit);
    }

    #[inline]
    fn dots(&self) -> CausalContext {
        self.fields.dots()
    }

    #[inline]
    fn dots_within(&self, context: &CausalContext) -> CausalContext {
        self.fields.dots_within(context)
    }

    #[inline]
    fn unknown_to(&self, context: &CausalContext) -> Self {
        Self::of(self.fields.unknown_to(context))
    }

    #[inline]
    fn part_within(&self, context: &CausalContext) -> Self {
        Self::of(self.fields.part_within(context))
    }

    #[inline]
    fn shows_value(&self) -> bool {
        self.visible_fields().next().is_some()
    }

    #[inline]
    fn sample_dots(&self) -> CausalContext {
        self.fields.sample_dots()
    }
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

impl SetUntypedError {
    /// The error of a typed write, which never refuses a changed counter.
    fn into_typed(self) -> DocumentError {
        match self {
            Self::Document(error) => error,
            Self::ChangedCounter(_) => DocumentError::NotWritable,
        }
    }
}

impl From<DocumentError> for SetUntypedError {
    fn from(error: DocumentError) -> Self {
        Self::Document(error)
    }
}

impl fmt::Display for SetUntypedError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Document(error) => error.fmt(f),
            Self::ChangedCounter(path) => write!(
                f,
                "{path} is a counter with another value: increment it, or set it at its own path"
            ),
        }
    }
}

impl core::error::Error for SetUntypedError {}
