//! A last-writer-wins register: the write with the highest Lamport timestamp (`number`) wins. If two are equal, the
//! node name decides.

use std::sync::Arc;

use quipu_node::{Change, ChangeKind, Reply, Request, Value};

use super::Replica;

/// A register that drops one of two concurrent writes, even if no client has read that write.
#[derive(Default)]
pub(crate) struct LastWriter {
    me: Arc<str>,
    number: i128,
    author: Arc<str>,
    value: Option<Value>,
}

impl LastWriter {
    /// The unique id of the write that the register holds.
    fn write_id(&self) -> Arc<str> {
        format!("{}-{}", self.author, self.number).into()
    }
}

impl Replica for LastWriter {
    fn start(&mut self, me: &str) {
        self.me = me.into();
    }

    fn request(&mut self, request: Request) -> Reply {
        match request {
            Request::Write { value, .. } => {
                let removed = self.value.iter().map(|_| self.write_id()).collect();
                self.number += 1;
                self.author = Arc::clone(&self.me);
                self.value = Some(value);
                Reply::Changed(Change {
                    kind: ChangeKind::Write,
                    added: [self.write_id()].into(),
                    removed,
                })
            }
            Request::Read => Reply::Siblings {
                values: self.value.iter().cloned().collect(),
                context: Value::Int(self.number),
            },
            other => Reply::not_served(&other),
        }
    }

    fn state(&self) -> Value {
        let value = self.value.clone().unwrap_or(Value::Bool(false));
        Value::List(
            [
                Value::Int(self.number),
                Value::text(Arc::clone(&self.author)),
                value,
            ]
            .into(),
        )
    }

    fn merge(&mut self, state: &Value) {
        let Value::List(parts) = state else { return };
        if let [Value::Int(number), Value::Text(author), value] = &**parts
            && (*number, author) > (self.number, &self.author)
        {
            self.number = *number;
            self.author = Arc::clone(author);
            self.value = Some(value.clone());
        }
    }
}
