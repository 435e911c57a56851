//! The data that a world keeps for each node.

use std::collections::{BTreeMap, BTreeSet};

use crate::node::{Cx, Effect, Event, Identity, Node, QuestionId};
use crate::rng::Rng;
use crate::time::Time;

/// A node with the data that its world keeps between steps: identity, randomness, and the number of questions.
///
/// Both worlds (the simulator and stdin/stdout) run nodes through this type, so a node behaves the same in both.
pub struct Seat {
    node: Box<dyn Node>,
    identity: Identity,
    rng: Rng,
    questions: u64,
}

impl Seat {
    /// Creates a seat. The first [`Seat::step`] must be [`Event::Start`].
    pub fn new(node: Box<dyn Node>, identity: Identity, rng: Rng) -> Self {
        Self {
            node,
            identity,
            rng,
            questions: 0,
        }
    }

    /// Passes one event to the node and appends its effects to `effects` in order.
    pub fn step(&mut self, now: Time, event: Event, effects: &mut Vec<Effect>) {
        let Self {
            node,
            identity,
            rng,
            questions,
        } = self;
        node.step(
            &mut Cx {
                now,
                identity,
                rng,
                questions,
                effects,
            },
            event,
        );
    }

    /// The node's identity.
    pub const fn identity(&self) -> &Identity {
        &self.identity
    }
}

/// The open questions of a node, each with its deadline.
///
/// A world inserts a question on [`Effect::Ask`], removes it when the answer arrives, and takes out expired ones.
/// Duplicate and late answers find no open question and are dropped. So each question gets exactly one answer.
#[derive(Debug, Default)]
pub struct OpenQuestions {
    deadlines: BTreeMap<QuestionId, Time>,
    by_deadline: BTreeSet<(Time, QuestionId)>,
}

impl OpenQuestions {
    /// Opens a question until `deadline`.
    pub fn insert(&mut self, question: QuestionId, deadline: Time) {
        self.deadlines.insert(question, deadline);
        self.by_deadline.insert((deadline, question));
    }

    /// Closes a question. Returns false if it was not open: the answer is a duplicate, late, or was never asked for.
    pub fn remove(&mut self, question: QuestionId) -> bool {
        match self.deadlines.remove(&question) {
            Some(deadline) => self.by_deadline.remove(&(deadline, question)),
            None => false,
        }
    }

    /// Returns true if the question has neither been answered nor expired.
    pub fn is_open(&self, question: QuestionId) -> bool {
        self.deadlines.contains_key(&question)
    }

    /// Closes and returns the next question whose deadline has passed at `now`.
    pub fn pop_expired(&mut self, now: Time) -> Option<QuestionId> {
        let &(deadline, question) = self.by_deadline.first()?;
        if deadline > now {
            return None;
        }
        self.remove(question);
        Some(question)
    }

    /// The earliest deadline of all open questions.
    pub fn next_deadline(&self) -> Option<Time> {
        self.by_deadline.first().map(|(deadline, _)| *deadline)
    }
}
