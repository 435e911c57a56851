//! The node `text` without [`super::Safeguard::Origins`]: edits by character position, replayed in the same order at
//! every node.
//!
//! In the end, all nodes have the same edits and therefore the same text. But an edit is replayed on a different text
//! than the one it was made for. So insertions end up between other characters, and deletions remove the wrong ones.

use std::convert::Infallible;

use quipu_crdt::GSet;

use super::replica::{Records, Replica};
use super::settings::Settings;
use super::text::{delete_reply, insert_reply, to_usize};
use crate::message::ErrorKind;
use crate::{Cx, Event, Node, Reply, Request, Value};

/// A grow-only set of edits. Each edit has a Lamport number: it is higher than that of every edit that its author had
/// seen.
#[derive(Debug)]
pub(super) struct TextByIndex {
    edits: Replica<GSet<Value>>,
}

impl TextByIndex {
    pub(super) fn new(settings: &Settings) -> Self {
        Self {
            edits: Replica::new(settings, Records::Own),
        }
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, request: &Request) -> Reply {
        let visible = self.replay();
        // `end` is the last position that the edit refers to, and `edit` is the text to insert or the length to delete.
        let (end, edit, inserted_text) = match request {
            Request::Insert { position, text } => {
                (*position, Value::Text(text.clone()), Some(text))
            }
            Request::Delete { position, length } => {
                (position.saturating_add(*length), Value::from(*length), None)
            }
            Request::Read => return Reply::Text(visible.into_iter().collect::<String>().into()),
            other => return Reply::not_served(other),
        };

        if to_usize(end) > visible.len() {
            let text = format!("character {end} is beyond the end at {}", visible.len());
            return Reply::error(ErrorKind::PreconditionFailed, text);
        }

        let (Request::Insert { position, .. } | Request::Delete { position, .. }) = request else {
            return Reply::not_served(request);
        };

        self.add_edit(cx, *position, edit);
        match inserted_text {
            Some(text) => insert_reply(self.replay().into_iter(), *position, text.chars().count()),
            None => delete_reply(visible.into_iter(), *position, end - position),
        }
    }

    /// Adds an edit as `[number, author, position, text or length]`. The set sorts edits by these fields.
    fn add_edit(&mut self, cx: &mut Cx<'_>, position: u64, edit: Value) {
        let author = Value::from(self.edits.id().to_string().as_str());
        let number = self
            .edits
            .state()
            .iter()
            .filter_map(lamport_number)
            .max()
            .map_or(1, |last| last + 1);
        let entry = Value::List([Value::Int(number), author, Value::from(position), edit].into());

        let Ok(_) = self
            .edits
            .change(cx, |edits, _| Ok::<_, Infallible>(edits.add(entry)));
    }

    /// The text that results from all edits, in the order of their numbers.
    fn replay(&self) -> Vec<char> {
        let mut visible: Vec<char> = Vec::new();
        for edit in self.edits.state() {
            let Value::List(parts) = edit else { continue };
            let [_, _, Value::Int(position), edit] = &**parts else {
                continue;
            };

            let at = usize::try_from(*position).unwrap_or(0).min(visible.len());
            match edit {
                Value::Text(text) => drop(visible.splice(at..at, text.chars())),
                Value::Int(length) => {
                    let end = at
                        .saturating_add(usize::try_from(*length).unwrap_or(0))
                        .min(visible.len());
                    visible.drain(at..end);
                }
                _ => {}
            }
        }
        visible
    }
}

fn lamport_number(edit: &Value) -> Option<i128> {
    match edit {
        Value::List(parts) => parts.first()?.as_int(),
        _ => None,
    }
}

impl Node for TextByIndex {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Request { from, request } => {
                let reply = self.on_request(cx, &request);
                cx.reply(from, reply);
            }
            other => self.edits.step(cx, other),
        }
        self.edits.end_step(cx);
    }
}
