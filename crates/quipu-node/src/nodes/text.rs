//! `text`: a gossiped text that every node can edit.

use std::sync::Arc;

use quipu_crdt::Text;
use quipu_crdt::text::{Offset, TextError};

use super::replica::{Records, Replica};
use super::settings::Settings;
use crate::message::ErrorKind;
use crate::{Cx, Event, Node, Reply, Request};

/// A text that every node can edit, even in a partition: a [`Text`] spread by [`crate::Gossip`].
///
/// Positions are counted in characters of this node's current text. Positions beyond the end are refused. Acknowledged
/// edits are durable, together with the text that they refer to. So after a crash, all acknowledged edits of this node
/// are back in place before any peer answers.
#[derive(Debug)]
pub struct TextNode {
    text: Replica<Text>,
    /// The visible text. It is created by the first request after a change and shared by later ones.
    visible: Option<Arc<str>>,
}

impl TextNode {
    /// Creates an empty text.
    pub fn new(settings: &Settings) -> Self {
        Self {
            text: Replica::new(settings, Records::WithDependencies),
            visible: None,
        }
    }

    fn visible(&mut self) -> Arc<str> {
        Arc::clone(
            self.visible
                .get_or_insert_with(|| self.text.state().to_string().into()),
        )
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, request: &Request) -> Reply {
        let changed = match request {
            Request::Insert { position, text } => self.insert(cx, *position, text),
            Request::Delete { position, length } => self.delete(cx, *position, *length),
            Request::Read => Ok(Reply::Text(self.visible())),
            other => return Reply::not_served(other),
        };
        changed.unwrap_or_else(|error| error_reply(&error))
    }

    fn insert(&mut self, cx: &mut Cx<'_>, position: u64, text: &str) -> Result<Reply, TextError> {
        self.text.change(cx, |state, me| {
            state.insert(me, char_offset(position), text)
        })?;
        self.visible = None;
        Ok(insert_reply(
            self.visible().chars(),
            position,
            text.chars().count(),
        ))
    }

    fn delete(&mut self, cx: &mut Cx<'_>, position: u64, length: u64) -> Result<Reply, TextError> {
        let visible = self.visible();
        let range = char_offset(position)..char_offset(position.saturating_add(length));
        self.text.change(cx, |state, me| state.delete(me, range))?;
        self.visible = None;
        Ok(delete_reply(visible.chars(), position, length))
    }
}

impl Node for TextNode {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Request { from, request } => {
                let reply = self.on_request(cx, &request);
                cx.reply(from, reply);
            }
            Event::Peer { from, message } => {
                if self.text.on_peer_message(cx, &from, message).is_some() {
                    self.visible = None;
                }
            }
            other => self.text.step(cx, other),
        }
        self.text.end_step(cx);
    }
}

fn char_offset(position: u64) -> Offset {
    Offset::Chars(to_usize(position))
}

/// Converts a number of characters to `usize`, saturating. A saturated result is beyond the end of any text.
pub(super) fn to_usize(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

/// Returns the reply to an insertion of `length` characters. `visible` is the text after the insertion.
pub(super) fn insert_reply(
    mut visible: impl Iterator<Item = char>,
    position: u64,
    length: usize,
) -> Reply {
    let after = to_usize(position)
        .checked_sub(1)
        .and_then(|index| visible.by_ref().nth(index));
    Reply::Inserted {
        after,
        before: visible.nth(length),
    }
}

/// Returns the reply to a deletion. `visible` is the text before the deletion.
pub(super) fn delete_reply(
    visible: impl Iterator<Item = char>,
    position: u64,
    length: u64,
) -> Reply {
    let text: String = visible
        .skip(to_usize(position))
        .take(to_usize(length))
        .collect();
    Reply::Deleted(Arc::from(text))
}

/// Returns the reply to an edit that cannot be made.
fn error_reply(error: &TextError) -> Reply {
    let kind = match error {
        TextError::OutOfRange { .. } => ErrorKind::PreconditionFailed,
        _ => ErrorKind::Abort,
    };
    Reply::error(kind, error.to_string())
}
