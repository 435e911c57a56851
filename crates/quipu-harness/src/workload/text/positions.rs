//! The positions of edits: each insertion and deletion must be applied where its client asked for it.
//!
//! The complete text of a node at the time of an edit is unknown, but much of it can be inferred. A character that the
//! node had acknowledged or shown before the edit, and that it shows after it, was present all the time. No more of
//! these characters may stand before the edited position than its position says, and the text must have been long enough
//! for the position.

use std::collections::BTreeMap;

use quipu_node::{Reply, Time};

use super::chars::Chars;
use super::shown;
use crate::check::Incarnations;
use crate::check::finals::Anomaly;
use crate::history::{Action, HistoryEvent, Operation, Outcome, events};
use crate::text::counted;
use crate::workload::with_last_reads;

const WRONG_POSITION: &str = "an edit was applied at the wrong position";
const NEIGHBOUR: &str = "the reply to an insertion names the wrong neighbours";
const AMOUNT: &str = "a deletion removed the wrong characters";

/// For each operation, the position and the length that it asked for.
fn asked(history: &[Operation]) -> Vec<(usize, usize)> {
    let count = |number| usize::try_from(number).unwrap_or(usize::MAX);
    let asked = with_last_reads(history).map(|(op, last_read)| match op.action {
        Action::Insert { at, .. } => (count(last_read.position(at)), 0),
        Action::Delete { at, length } => {
            let position = last_read.position(at);
            (count(position), count(last_read.at_most(position, length)))
        }
        _ => (0, 0),
    });
    asked.collect()
}

/// For each operation, true if its position may be beyond the end of its node's text. Others may have deleted characters
/// since the client's last read.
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
    asked(history)
        .into_iter()
        .zip(known)
        .map(|((position, length), min_length)| position + length > min_length)
        .collect()
}

/// The anomalies with the positions of all acknowledged edits.
pub(super) fn anomalies(incarnations: &Incarnations, chars: &Chars<'_>) -> Vec<Anomaly> {
    let asked = asked(chars.history);
    let reads = incarnations.last_reads(chars.history);
    let mut nodes: BTreeMap<u16, Node<'_>> = BTreeMap::new();
    for event in events(chars.history) {
        let number = chars.history[event.operation].node;
        let node = nodes
            .entry(number)
            .or_insert_with(|| Node::new(chars, &asked, &reads));
        if !incarnations.is_same_incarnation(number, node.latest, event.at) {
            node.forget(number);
        }
        node.latest = event.at;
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
    asked: &'a [(usize, usize)],
    /// For each operation, the last read of its node before it.
    reads: &'a [Option<usize>],
    latest: Time,
    /// For each character, the time since which it is known to be present here.
    here: Vec<Option<Time>>,
    /// For each character, the time since which it is known to be deleted here; and the number of such characters.
    gone: Vec<Option<Time>>,
    gone_count: usize,
    /// For each edit in progress, the number of characters known to be deleted when it began.
    begun: BTreeMap<usize, usize>,
    /// The edits since the last read, each with the greatest possible length of the text.
    edits: Vec<(usize, usize)>,
    anomalies: Vec<Anomaly>,
}

impl<'a> Node<'a> {
    fn new(chars: &'a Chars<'a>, asked: &'a [(usize, usize)], reads: &'a [Option<usize>]) -> Self {
        Self {
            chars,
            asked,
            reads,
            latest: Time::ZERO,
            here: vec![None; chars.all.len()],
            gone: vec![None; chars.all.len()],
            gone_count: 0,
            begun: BTreeMap::new(),
            edits: Vec::new(),
            anomalies: Vec::new(),
        }
    }

    /// Begins a new incarnation of the node. It may have lost what it received from others, but not its own deletions.
    fn forget(&mut self, node: u16) {
        self.here.fill(None);
        let history = self.chars.history;
        for (gone, inserted_char) in self.gone.iter_mut().zip(&self.chars.all) {
            let mut deletions = inserted_char
                .deleted_by
                .iter()
                .map(|deletion| &history[*deletion]);
            if gone.is_some() && !deletions.any(|op| op.node == node && op.completed <= self.latest)
            {
                *gone = None;
            }
        }
        self.gone_count = self.gone.iter().flatten().count();
    }

    fn on_event(&mut self, event: HistoryEvent) {
        let chars = self.chars;
        let index = event.operation;
        let op = &chars.history[index];
        if !event.is_completion {
            if op.is_ok() && op.action != Action::Read {
                self.begun.insert(index, self.gone_count);
            }
            return;
        }

        // The greatest possible length: all characters inserted by now, without those that this node knows to be
        // deleted.
        let inserted = chars
            .all
            .partition_point(|inserted_char| chars.inserted(inserted_char) <= op.completed);
        let max_length = inserted.saturating_sub(self.begun.remove(&index).unwrap_or(0));
        match (&op.action, &op.outcome) {
            (Action::Insert { text, .. }, Outcome::Ok(Reply::Inserted { .. })) => {
                self.edits
                    .push((index, max_length.saturating_sub(text.chars().count())));
                for id in chars.ids(text) {
                    self.here[id].get_or_insert(op.completed);
                }
            }
            (_, Outcome::Ok(Reply::Deleted(text))) => {
                self.edits.push((index, max_length));
                self.check_amount(index, text);
                chars.ids(text).for_each(|id| self.lose(id, op.completed));
            }
            (_, Outcome::Ok(Reply::Text(text))) => self.read(op, text),
            _ => {}
        }
    }

    fn lose(&mut self, id: usize, at: Time) {
        self.gone_count += usize::from(self.gone[id].is_none());
        self.gone[id].get_or_insert(at);
    }

    /// Checks the edits before a read, and learns from it which characters are present or deleted.
    fn read(&mut self, read: &Operation, text: &str) {
        let shown: Vec<usize> = self.chars.ids(text).collect();
        let mut is_shown = vec![false; self.here.len()];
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
                self.here[id].get_or_insert(read.completed);
            } else if self.here[id].is_some_and(|since| since < read.invoked) {
                self.lose(id, read.completed);
            }
        }
    }

    /// True if the character was present before an operation. If it is also shown afterwards, it was present all the
    /// time.
    fn was_here(&self, id: usize, op: usize) -> bool {
        self.here[id].is_some_and(|since| since < self.chars.history[op].invoked)
    }

    /// Compares the position of an insertion with a later read.
    fn check_insertion(&mut self, edit: usize, max_length: usize, shown: &[usize]) {
        let is_own = |id: usize| self.chars.all[id].op == edit;
        let stood = |id: usize| self.was_here(id, edit);
        if let Some(margins) = Margins::of(shown, is_own, stood) {
            self.check_position(edit, max_length, margins);
        }
    }

    /// Compares the position of a deletion with the read before it.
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

    fn check_position(
        &mut self,
        edit: usize,
        max_length: usize,
        Margins { before, behind }: Margins,
    ) {
        let (position, length) = self.asked[edit];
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

    /// Checks that an insertion names the characters on both sides of it.
    fn check_neighbours(&mut self, edit: usize, named: [Option<char>; 2], shown: &[usize]) {
        let is_own = |id: &usize| self.chars.all[*id].op == edit;
        let (position, _) = self.asked[edit];
        let Some(first) = shown.iter().position(is_own) else {
            return;
        };
        let behind = shown.iter().rposition(is_own).unwrap_or(first) + 1;
        let stood = |id: &&usize| self.was_here(**id, edit);

        // A side without a named character must be the edge of the text.
        let before = shown[..first]
            .iter()
            .rev()
            .take_while(|id| Some(self.chars.all[**id].char) != named[0]);
        let after = shown[behind..]
            .iter()
            .take_while(|id| Some(self.chars.all[**id].char) != named[1]);
        let between = [before.filter(stood).count(), after.filter(stood).count()];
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
                .any(|char| !self.may_be_here(*char, edit)),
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
        let (_, length) = self.asked[edit];
        let count = text.chars().count();
        if count != length {
            return self.report(
                AMOUNT,
                edit,
                &format!("removed {count} characters instead of {length}"),
            );
        }
        if let Some(absent) = text.chars().find(|char| !self.may_be_here(*char, edit)) {
            self.report(
                AMOUNT,
                edit,
                &format!("removed {absent:?}, which was not there"),
            );
        }
    }

    /// True if the character may have been present during an operation.
    fn may_be_here(&self, char: char, op: usize) -> bool {
        let op = &self.chars.history[op];
        self.chars.find(char).is_some_and(|id| {
            let is_gone = self.gone[id].is_some_and(|since| since < op.invoked);
            !is_gone && self.chars.inserted(&self.chars.all[id]) <= op.completed
        })
    }

    fn report(&mut self, kind: &'static str, edit: usize, what: &str) {
        let op = &self.chars.history[edit];
        let (position, length) = self.asked[edit];
        let asked = match &op.action {
            Action::Insert { text, .. } => format!("insert {text}"),
            _ => format!("delete {length}"),
        };
        let text = format!(
            "n{} acknowledged \"{asked} at {position}\" but {what}",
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
    /// The maximum on each side over all edited characters of a text.
    fn of(
        text: &[usize],
        is_edited: impl Fn(usize) -> bool,
        stood: impl Fn(usize) -> bool,
    ) -> Option<Self> {
        let all = text.iter().filter(|id| stood(**id)).count();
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
            } else if stood(*id) {
                passed += 1;
            }
        }
        margins
    }
}
