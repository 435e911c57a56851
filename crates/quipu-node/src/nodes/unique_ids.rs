//! `unique-ids`: identifiers that are unique in the cluster, made without communication.

use crate::{Cx, Event, Node, Reply, Request, Value};

/// Answers every `generate` request from local state with a new identifier, such as `n0-1k9x3f-42`.
///
/// The parts are the node's name, its boot number in base 36, and a counter in base 36. Two nodes differ in the first
/// part, two starts of a node in the second, and two requests in the third. This needs no peer, clock or disk. Base 36
/// has no `-`, so different parts never produce the same identifier.
#[derive(Debug, Default)]
pub struct UniqueIds {
    generated: u64,
}

impl Node for UniqueIds {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        if let Event::Request { from, request } = event {
            let reply = match request {
                Request::Generate => Reply::Id(self.next_id(cx)),
                other => Reply::not_served(&other),
            };
            cx.reply(from, reply);
        }
    }
}

impl UniqueIds {
    fn next_id(&mut self, cx: &Cx<'_>) -> Value {
        self.generated += 1;
        let mut id = format!("{}-", cx.me());
        push_base_36(&mut id, cx.boot());
        id.push('-');
        push_base_36(&mut id, self.generated);
        Value::text(id)
    }
}

fn push_base_36(text: &mut String, mut number: u64) {
    let mut digits = Vec::with_capacity(13);
    while number > 0 || digits.is_empty() {
        digits.push(char::from_digit((number % 36) as u32, 36).expect("below 36"));
        number /= 36;
    }
    text.extend(digits.iter().rev());
}
