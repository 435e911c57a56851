//! The positions of edits: each insertion and deletion must be applied where its client asked for it.
//!
//! The complete text of a node at the time of an edit is unknown, but much of it can be inferred. A character that the
//! node had acknowledged or shown before the edit, and that it shows after it, was present all the time. An edit at
//! position `n` may have at most `n` such characters before it. With those after it, it must also fit into the longest
//! text that the node can have had.

use std::collections::BTreeMap;

use quipu_node::{Reply, Time};

use super::chars::Chars;
use super::shown;
use crate::check::Incarnations;
use crate::check::finals::Anomaly;
use crate::history::{Action, HistoryEvent, Operation, Outcome, events};
use crate::text::counted;
use crate::workload::with_client_views;

const WRONG_POSITION: &str = "an edit was applied at the wrong position";
const NEIGHBOUR: &str = "the reply to an insertion names the wrong neighbours";
const AMOUNT: &str = "a deletion removed the wrong characters";

/// For each operation, the position and the number of characters to delete that it asked for. The number is 0 for an
/// insertion, and both are 0 for a read.
fn requested(history: &[Operation]) -> Vec<(usize, usize)> {
    let count = |number| usize::try_from(number).unwrap_or(usize::MAX);
    let requested = with_client_views(history).map(|(op, view)| match op.action {
        Action::Insert { at, .. } => (count(view.position(at)), 0),
        Action::Delete { at, length } => {
            let position = view.position(at);
            (count(position), count(view.clamp_length(position, length)))
        }
        _ => (0, 0),
    });
    requested.collect()
}

/// For each operation, true if its position may be beyond the end of its node's text. Others may have deleted
/// characters since the client's last read.
pub(super) fn beyond_end(incarnations: &Incarnations, chars: &Chars<'_>) -> Vec<bool> {
    let history = chars.history;
    let min_length = |op: &Operation, read: Option<usize>| {
        read.and_then(|read| shown(&history[read]))
            .map_or(0, |text| chars.min_length(text, op.completed))
    };
    let known = history
        .iter()
        .zip(incarnations.last_reads(history))
        .map(|(op, read)| min_length(op, read));
    requested(history)
        .into_iter()
        .zip(known)
        .map(|((position, length), min_length)| position + length > min_length)
        .collect()
}

/// The anomalies with the positions of all acknowledged edits.
pub(super) fn anomalies(incarnations: &Incarnations, chars: &Chars<'_>) -> Vec<Anomaly> {
    let requested = requested(chars.history);
    let reads = incarnations.last_reads(chars.history);
    let mut nodes: BTreeMap<u16, Node<'_>> = BTreeMap::new();
    for event in events(chars.history) {
        let number = chars.history[event.operation].node;
        let node = nodes
            .entry(number)
            .or_insert_with(|| Node::new(chars, &requested, &reads));
        if !incarnations.is_same_incarnation(number, node.last_event, event.at) {
            node.restart(number);
        }
        node.last_event = event.at;
        node.on_event(event);
    }
    nodes
        .into_values()
        .flat_map(|node| node.anomalies)
        .collect()
}

/// The known facts about the text of one node, updated event by event.
struct Node<'a> {
    chars: &'a Chars<'a>,
    /// For each operation, the position and the length that it asked for.
    requested: &'a [(usize, usize)],
    /// For each operation, the last read of its node before it.
    reads: &'a [Option<usize>],
    /// The time of the node's latest event.
    last_event: Time,
    /// For each character, the time since which it is known to be present here.
    present_since: Vec<Option<Time>>,
    /// For each character, the time since which it is known to be deleted here; and the number of such characters.
    deleted_since: Vec<Option<Time>>,
    deleted_count: usize,
    /// For each edit in progress, the number of characters known to be deleted when it began.
    deleted_count_at_start: BTreeMap<usize, usize>,
    /// The edits since the last read, each with the greatest possible length of the text.
    edits: Vec<(usize, usize)>,
    anomalies: Vec<Anomaly>,
}

impl<'a> Node<'a> {
    fn new(
        chars: &'a Chars<'a>,
        requested: &'a [(usize, usize)],
        reads: &'a [Option<usize>],
    ) -> Self {
        Self {
            chars,
            requested,
            reads,
            last_event: Time::ZERO,
            present_since: vec![None; chars.all.len()],
            deleted_since: vec![None; chars.all.len()],
            deleted_count: 0,
            deleted_count_at_start: BTreeMap::new(),
            edits: Vec::new(),
            anomalies: Vec::new(),
        }
    }

    /// Begins a new incarnation of the node. It may have lost what it received from others, but not its own deletions.
    fn restart(&mut self, node: u16) {
        self.present_since.fill(None);
        let history = self.chars.history;
        for (deleted_since, inserted_char) in self.deleted_since.iter_mut().zip(&self.chars.all) {
            let mut deletions = inserted_char
                .deleted_by
                .iter()
                .map(|deletion| &history[*deletion]);
            if deleted_since.is_some()
                && !deletions.any(|op| op.node == node && op.completed <= self.last_event)
            {
                *deleted_since = None;
            }
        }
        self.deleted_count = self.deleted_since.iter().flatten().count();
    }

    /// Processes the invocation or the completion of an operation at this node.
    fn on_event(&mut self, event: HistoryEvent) {
        let chars = self.chars;
        let index = event.operation;
        let op = &chars.history[index];
        if !event.is_completion {
            if op.is_ok() && op.action != Action::Read {
                self.deleted_count_at_start
                    .insert(index, self.deleted_count);
            }
            return;
        }

        // The greatest possible length: all characters inserted by now, without those that this node knows to be
        // deleted.
        let inserted = chars
            .all
            .partition_point(|inserted_char| chars.inserted_at(inserted_char) <= op.completed);
        let max_length =
            inserted.saturating_sub(self.deleted_count_at_start.remove(&index).unwrap_or(0));
        match (&op.action, &op.outcome) {
            (Action::Insert { text, .. }, Outcome::Ok(Reply::Inserted { .. })) => {
                self.edits
                    .push((index, max_length.saturating_sub(text.chars().count())));
                for id in chars.ids(text) {
                    self.present_since[id].get_or_insert(op.completed);
                }
            }
            (_, Outcome::Ok(Reply::Deleted(text))) => {
                self.edits.push((index, max_length));
                self.check_amount(index, text);
                chars
                    .ids(text)
                    .for_each(|id| self.mark_deleted(id, op.completed));
            }
            (_, Outcome::Ok(Reply::Text(text))) => self.on_read(op, text),
            _ => {}
        }
    }

    fn mark_deleted(&mut self, id: usize, at: Time) {
        self.deleted_count += usize::from(self.deleted_since[id].is_none());
        self.deleted_since[id].get_or_insert(at);
    }

    /// Checks the edits before a read, and learns from it which characters are present or deleted.
    fn on_read(&mut self, read: &Operation, text: &str) {
        let shown: Vec<usize> = self.chars.ids(text).collect();
        let mut is_shown = vec![false; self.present_since.len()];
        for id in &shown {
            is_shown[*id] = true;
        }

        let edits = std::mem::take(&mut self.edits);
        let (before, after): (Vec<_>, Vec<_>) = edits
            .into_iter()
            .partition(|(edit, _)| self.chars.history[*edit].completed < read.invoked);
        self.edits = after;
        for (edit, max_length) in before {
            match &self.chars.history[edit].outcome {
                Outcome::Ok(Reply::Inserted { after, before }) => {
                    self.check_insertion(edit, max_length, &shown);
                    self.check_neighbours(edit, [*after, *before], &shown);
                }
                _ => self.check_deletion(edit, max_length, &is_shown),
            }
        }

        for (id, is_shown) in is_shown.into_iter().enumerate() {
            if is_shown {
                self.present_since[id].get_or_insert(read.completed);
            } else if self.present_since[id].is_some_and(|since| since < read.invoked) {
                self.mark_deleted(id, read.completed);
            }
        }
    }

    /// True if the character was present before an operation. If it is also shown afterwards, it was present all the
    /// time.
    fn was_present(&self, id: usize, op: usize) -> bool {
        self.present_since[id].is_some_and(|since| since < self.chars.history[op].invoked)
    }

    /// Compares the position of an insertion with a later read.
    fn check_insertion(&mut self, edit: usize, max_length: usize, shown: &[usize]) {
        let is_own = |id: usize| self.chars.all[id].op == edit;
        let was_there = |id: usize| self.was_present(id, edit);
        if let Some(margins) = Margins::of(shown, is_own, was_there) {
            self.check_position(edit, max_length, margins);
        }
    }

    /// Compares the position of a deletion with the read before it. Only characters that a later read still shows
    /// (`is_shown`) count.
    fn check_deletion(&mut self, edit: usize, max_length: usize, is_shown: &[bool]) {
        let history = self.chars.history;
        let (Some(read), Outcome::Ok(Reply::Deleted(text))) =
            (self.reads[edit], &history[edit].outcome)
        else {
            return;
        };

        let deleted: Vec<usize> = self.chars.ids(text).collect();
        let before: Vec<usize> = shown(&history[read])
            .into_iter()
            .flat_map(|text| self.chars.ids(text))
            .collect();
        if let Some(margins) = Margins::of(&before, |id| deleted.contains(&id), |id| is_shown[id]) {
            self.check_position(edit, max_length, margins);
        }
    }

    /// Reports an edit if the numbers of characters before and behind it contradict its requested position, in a text
    /// of at most `max_length` characters.
    fn check_position(
        &mut self,
        edit: usize,
        max_length: usize,
        Margins { before, behind }: Margins,
    ) {
        let (position, length) = self.requested[edit];
        if before > position {
            let before = counted(before, "character");
            self.report(
                WRONG_POSITION,
                edit,
                &format!("applied it after at least {before}"),
            );
        } else if position.saturating_add(length).saturating_add(behind) > max_length {
            let room = counted(max_length.saturating_sub(behind + length), "character");
            self.report(
                WRONG_POSITION,
                edit,
                &format!("applied it after at most {room}"),
            );
        }
    }

    /// Checks that the reply to an insertion names its neighbours, given a later read that shows the insertion. `named`
    /// holds the left and the right neighbour; `None` is the edge of the text.
    fn check_neighbours(&mut self, edit: usize, named: [Option<char>; 2], shown: &[usize]) {
        let is_own = |id: &usize| self.chars.all[*id].op == edit;
        let (position, _) = self.requested[edit];
        let Some(first) = shown.iter().position(is_own) else {
            return;
        };
        let behind = shown.iter().rposition(is_own).unwrap_or(first) + 1;
        let was_there = |id: &&usize| self.was_present(**id, edit);

        // A side without a named character must be the edge of the text.
        let before = shown[..first]
            .iter()
            .rev()
            .take_while(|id| Some(self.chars.all[**id].char) != named[0]);
        let after = shown[behind..]
            .iter()
            .take_while(|id| Some(self.chars.all[**id].char) != named[1]);
        let between = [
            before.filter(was_there).count(),
            after.filter(was_there).count(),
        ];
        let is_there = |side: usize, rest: &[usize]| {
            named[side].is_none_or(|char| rest.iter().any(|id| self.chars.all[*id].char == char))
        };

        let wrong = [
            between[0] > 0 && is_there(0, &shown[..first]),
            between[1] > 0 && is_there(1, &shown[behind..]),
            named[0].is_none() != (position == 0),
            named
                .iter()
                .flatten()
                .any(|char| !self.may_be_present(*char, edit)),
        ];

        if wrong.contains(&true) {
            let name = |side: Option<char>| {
                side.map_or_else(|| "the edge".into(), |char| format!("{char:?}"))
            };
            let [before, after] = named.map(name);
            self.report(
                NEIGHBOUR,
                edit,
                &format!("named the wrong neighbours: {before} and {after}"),
            );
        }
    }

    /// Checks that a deletion removed as many characters as requested, and none that had been deleted here before.
    fn check_amount(&mut self, edit: usize, text: &str) {
        let (_, length) = self.requested[edit];
        let count = text.chars().count();
        if count != length {
            return self.report(
                AMOUNT,
                edit,
                &format!("removed {count} characters instead of {length}"),
            );
        }
        if let Some(absent) = text.chars().find(|char| !self.may_be_present(*char, edit)) {
            self.report(
                AMOUNT,
                edit,
                &format!("removed {absent:?}, which was not there"),
            );
        }
    }

    /// True if the character may have been present during an operation.
    fn may_be_present(&self, char: char, op: usize) -> bool {
        let op = &self.chars.history[op];
        self.chars.find(char).is_some_and(|id| {
            let is_deleted = self.deleted_since[id].is_some_and(|since| since < op.invoked);
            !is_deleted && self.chars.inserted_at(&self.chars.all[id]) <= op.completed
        })
    }

    fn report(&mut self, kind: &'static str, edit: usize, what: &str) {
        let op = &self.chars.history[edit];
        let (position, length) = self.requested[edit];
        let requested = match &op.action {
            Action::Insert { text, .. } => format!("insert {text}"),
            _ => format!("delete {length}"),
        };
        let text = format!(
            "n{} acknowledged \"{requested} at {position}\" but {what}",
            op.node
        );
        self.anomalies.push(Anomaly { kind, text });
    }
}

/// The minimum numbers of characters before and behind an edited position.
#[derive(Clone, Copy)]
struct Margins {
    before: usize,
    behind: usize,
}

impl Margins {
    /// Counts the characters of `text` that were there during the edit, on each side of the edited ones. Returns the
    /// maximum for each side, or `None` if `text` has no edited character.
    fn of(
        text: &[usize],
        is_edited: impl Fn(usize) -> bool,
        was_there: impl Fn(usize) -> bool,
    ) -> Option<Self> {
        let all = text.iter().filter(|id| was_there(**id)).count();
        let mut passed = 0;
        let mut margins: Option<Self> = None;
        for id in text {
            if is_edited(*id) {
                let margins = margins.get_or_insert(Self {
                    before: 0,
                    behind: 0,
                });
                margins.before = margins.before.max(passed);
                margins.behind = margins.behind.max(all - passed);
            } else if was_there(*id) {
                passed += 1;
            }
        }
        margins
    }
}
