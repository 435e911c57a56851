//! `mv-register`: a gossiped register that keeps concurrent writes.

use quipu_crdt::{Causal, CausalContext, Dot, MvRegister, ReadContext, ReplicaId};

use super::replica::{Records, Replica, change_of};
use super::settings::{Safeguard, Settings};
use crate::message::{ChangeKind, ErrorKind};
use crate::{Cx, Event, Node, Reply, Request, Value};

/// A register that every node answers from its own state, even in a partition: an [`MvRegister`] spread by
/// [`crate::Gossip`].
///
/// A read returns the values and a context. A write with that context replaces exactly the values that were read, even
/// at another node. A write without a context replaces all values that this node has. Concurrent writes are all kept.
/// Acknowledged writes are durable.
///
/// *The context* is a map from replicas to the numbers of their writes. The node trusts it: a client that invents one
/// can replace values that nobody has read.
///
/// *Without [`Safeguard::Siblings`]*, a write replaces all values that the node has, whatever its context. A value that
/// arrived after the read is lost, although no client has read it.
#[derive(Debug)]
pub struct MvRegisterNode {
    register: Replica<Causal<MvRegister<Value>>>,
    /// False without [`Safeguard::Siblings`].
    uses_read_context: bool,
}

impl MvRegisterNode {
    /// Creates a register without values.
    pub fn new(settings: &Settings) -> Self {
        Self {
            register: Replica::new(settings, Records::Own),
            uses_read_context: settings.has(Safeguard::Siblings),
        }
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, request: Request) -> Reply {
        match request {
            Request::Write {
                value,
                context: Some(context),
            } => match decode_context(&context) {
                Some(read) if self.uses_read_context => self.write(cx, Some(&read), value),
                Some(_) => self.write(cx, None, value),
                None => Reply::error(
                    ErrorKind::Malformed,
                    "the `context` of `write` must be the unchanged context of a read",
                ),
            },
            Request::Write {
                value,
                context: None,
            } => self.write(cx, None, value),
            Request::Read => {
                let register = self.register.state();
                Reply::Siblings {
                    values: register.value().into_iter().cloned().collect(),
                    context: encode_context(register.read_context().dots()),
                }
            }
            other => Reply::not_served(&other),
        }
    }

    /// Writes a value. It replaces the values that `read` covers or, without `read`, all values of this node.
    fn write(&mut self, cx: &mut Cx<'_>, read: Option<&ReadContext>, value: Value) -> Reply {
        let written = self.register.change(cx, |register, me| match read {
            Some(read) => register.set_over(me, read, value),
            None => register.set(me, value),
        });
        match written {
            Ok(delta) => Reply::Changed(change_of(ChangeKind::Write, &delta)),
            Err(overflow) => Reply::error(ErrorKind::Abort, overflow.to_string()),
        }
    }
}

impl Node for MvRegisterNode {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Request { from, request } => {
                let reply = self.on_request(cx, request);
                cx.reply(from, reply);
            }
            other => self.register.step(cx, other),
        }
        self.register.end_step(cx);
    }
}

/// Converts a context for clients: `{"n0@1f": [3, 5]}`. A read returns only a few writes, so each is listed.
fn encode_context(context: &CausalContext) -> Value {
    let mut writes: Vec<(String, Vec<Value>)> = Vec::new();
    for dot in context.dots() {
        let replica = dot.replica.to_string();
        let number = Value::from(dot.counter.get());
        match writes.last_mut() {
            Some((last, numbers)) if *last == replica => numbers.push(number),
            _ => writes.push((replica, vec![number])),
        }
    }

    Value::map(
        writes
            .into_iter()
            .map(|(replica, numbers)| (replica, Value::List(numbers.into()))),
    )
}

/// Parses the context of a request. Returns `None` if it does not have the form that [`encode_context`] creates.
fn decode_context(context: &Value) -> Option<ReadContext> {
    let Value::Map(replicas) = context else {
        return None;
    };

    let mut dots = CausalContext::default();
    for (replica, numbers) in replicas.iter() {
        let replica: ReplicaId = replica.parse().ok()?;
        let Value::List(numbers) = numbers else {
            return None;
        };
        for number in numbers.iter() {
            let number = u64::try_from(number.as_int()?).ok()?;
            dots.insert(Dot::new(replica, number.try_into().ok()?));
        }
    }
    Some(ReadContext::from(dots))
}
