//! Runs a script, records which replica knows which operations, and checks every step against the laws.

use std::collections::BTreeMap;

use crate::erased::{Delta, Operation, Start, State};
use crate::law::{Broken, Law, demand};
use crate::laws::{self, Reached, received};
use crate::step::Step;
use crate::{Delivery, History, OperationId, Operations, Random, Record, Replica, Settings};

/// A state with the operations that it knows.
#[derive(Clone)]
struct Known {
    state: State,
    visible: Operations,
}

/// A node: its current replica and all its states so far, the newest last.
struct Seat {
    replica: Replica,
    now: Known,
    past: Vec<Known>,
}

struct Message {
    delta: Delta,
    /// The node that made it.
    from: u8,
    id: OperationId,
    stands_for: Operations,
}

/// The checks so far, for the report.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Tally {
    pub(crate) edits: u64,
    pub(crate) states: u64,
}

pub(crate) struct Execution {
    start: Start,
    bottom: State,
    history: History<Operation>,
    seats: Vec<Seat>,
    messages: BTreeMap<u32, Message>,
    /// One state for each set of known operations, including those formed by single deltas; every state if replicas
    /// share ids.
    reached: Vec<Known>,
    /// The number of states checked.
    states: u64,
    partition: Option<u8>,
    /// True if replicas may share ids. Then only [`Law::ReadBack`] is checked on states, unless the type obeys all laws
    /// even so.
    shares_ids: bool,
    /// See [`Settings::amnesia`].
    amnesia: bool,
}

impl Execution {
    pub(crate) fn new(start: Start, settings: &Settings) -> Self {
        let seat = |node| {
            let replica = Replica::first(node);
            let now = Known {
                state: start(replica),
                visible: Operations::NONE,
            };
            Seat {
                replica,
                past: vec![now.clone()],
                now,
            }
        };
        Self {
            start,
            bottom: start(Replica::first(settings.replicas)),
            history: History::new(),
            seats: (0..settings.replicas).map(seat).collect(),
            messages: BTreeMap::new(),
            reached: Vec::new(),
            states: 0,
            partition: None,
            shares_ids: settings.weights.share_ids(),
            amnesia: settings.amnesia,
        }
    }

    pub(crate) fn tally(&self) -> Tally {
        Tally {
            edits: self.history.iter().count() as u64,
            states: self.states,
        }
    }

    /// The current state of a node, as a story shows it.
    pub(crate) fn picture(&self, node: u8) -> String {
        self.seats[usize::from(node)].now.state.picture()
    }

    /// Takes one step. Does nothing if the step does not apply.
    pub(crate) fn step(&mut self, step: &Step) -> Result<(), Broken> {
        match step {
            Step::Edit { .. } if self.history.is_full() => Ok(()),
            Step::Edit {
                node,
                operation,
                tag,
            } => self.edit(*node, operation, *tag),
            Step::Pull { node, from } => self.pull(*node, *from),
            Step::Deliver { node, tag } => self.deliver(*node, *tag),
            Step::Group { node, tags } => self.group(*node, *tags),
            Step::News { node, from } => self.news(*node, *from),
            Step::Recode { node } => self.recode(*node),
            Step::Restart { node } => self.come_back(*node, None),
            Step::Restore { node, back } => self.come_back(*node, Some(self.saved(*node, *back))),
            Step::Rewind { node, back } => self.become_copy(*node, self.saved(*node, *back)),
            Step::Copy { node, from } => {
                self.become_copy(*node, self.seats[usize::from(*from)].now.clone())
            }
            Step::Partition { side } => {
                self.partition = Some(*side);
                Ok(())
            }
            Step::Heal => {
                self.partition = None;
                Ok(())
            }
        }
    }

    fn edit(&mut self, node: u8, operation: &Operation, tag: u32) -> Result<(), Broken> {
        let seat = &mut self.seats[usize::from(node)];
        let before = seat.now.clone();
        let (after, delta) = before.state.edited(operation);
        seat.now.state = after.clone();
        let id = self.history.push(Record {
            replica: seat.replica,
            operation: operation.clone(),
            seen: before.visible,
            told: delta.is_some(),
        });
        seat.now.visible.insert(id);
        match delta {
            None => laws::equal(Law::NoDeltaNoChange, &after, &before.state)?,
            Some(delta) => {
                let delta = self.recoded_delta(&delta)?;
                let delivery = self.bottom.rules().delivery;
                if delivery != Delivery::Never && !self.shares_ids {
                    let received = received(&self.bottom, &before.state, &delta);
                    laws::equal(Law::DeltaIsTheChange, &after, &received)?;
                }
                let stands_for = self.bottom.stands_for(&self.history, id, &delta);
                if delivery == Delivery::Any {
                    let state = received(&self.bottom, &self.bottom, &delta);
                    self.check(&Known {
                        state,
                        visible: stands_for,
                    })?;
                }
                self.messages.insert(
                    tag,
                    Message {
                        delta,
                        from: node,
                        id,
                        stands_for,
                    },
                );
            }
        }
        self.arrive_after(node, &before)
    }

    fn pull(&mut self, node: u8, from: u8) -> Result<(), Broken> {
        if !self.connected(node, from) {
            return Ok(());
        }
        let source = self.seats[usize::from(from)].now.clone();
        self.join(node, &source)
    }

    fn deliver(&mut self, node: u8, tag: u32) -> Result<(), Broken> {
        let Some(message) = self.messages.get(&tag) else {
            return Ok(());
        };
        let now = &mut self.seats[usize::from(node)].now;
        let before = now.clone();
        if !self.connected(node, message.from) || !self.may_receive(before.visible, message) {
            return Ok(());
        }
        let after = Known {
            state: before.state.with(&[], &[&message.delta]),
            visible: before.visible.union(message.stands_for),
        };
        self.seats[usize::from(node)].now = after;
        self.arrive_after(node, &before)
    }

    /// Joins deltas in transit, as far as they exist and may arrive, and delivers them as one state.
    fn group(&mut self, node: u8, tags: [u32; 3]) -> Result<(), Broken> {
        let visible = self.seats[usize::from(node)].now.visible;
        let named = tags.iter().filter_map(|tag| self.messages.get(tag));
        let messages: Vec<_> = named
            .filter(|message| {
                self.connected(node, message.from) && self.may_receive(visible, message)
            })
            .collect();
        if !self.bottom.rules().pulls || messages.is_empty() {
            return Ok(());
        }
        let deltas: Vec<&Delta> = messages.iter().map(|message| &message.delta).collect();
        let group = Known {
            state: self.bottom.with(&[], &deltas),
            visible: messages.iter().fold(Operations::NONE, |all, message| {
                all.union(message.stands_for)
            }),
        };
        self.check(&group)?;
        self.join(node, &group)
    }

    /// A node joins a whole state.
    fn join(&mut self, node: u8, source: &Known) -> Result<(), Broken> {
        let now = &mut self.seats[usize::from(node)].now;
        let before = now.clone();
        now.state = before.state.with(&[&source.state], &[]);
        now.visible = before.visible.union(source.visible);
        self.arrive_after(node, &before)
    }

    fn news(&mut self, node: u8, from: u8) -> Result<(), Broken> {
        let source = self.seats[usize::from(from)].now.clone();
        let now = &self.seats[usize::from(node)].now;
        let Some(news) = source
            .state
            .news_for(&now.state)
            .filter(|_| self.connected(node, from))
        else {
            return Ok(());
        };
        let news = self.recoded_delta(&news)?;
        let now = &mut self.seats[usize::from(node)].now;
        now.state = now.state.with(&[], &[&news]);
        now.visible = now.visible.union(source.visible);
        self.arrive(node)
    }

    fn recode(&mut self, node: u8) -> Result<(), Broken> {
        let law = self.law_of_encoding();
        let state = &mut self.seats[usize::from(node)].now.state;
        *state = laws::recoded(law, state)?;
        Ok(())
    }

    fn recoded_delta(&self, delta: &Delta) -> Result<Delta, Broken> {
        let recoded = self.bottom.recoded_delta(delta);
        recoded.map_err(|detail| Broken {
            law: self.law_of_encoding(),
            detail,
        })
    }

    fn law_of_encoding(&self) -> Law {
        if self.shares_ids {
            Law::ReadBack
        } else {
            Law::Recode
        }
    }

    /// The state and knowledge of a node `back` states ago.
    fn saved(&self, node: u8, back: u8) -> Known {
        let past = &self.seats[usize::from(node)].past;
        past[past.len().saturating_sub(usize::from(back) + 1)].clone()
    }

    /// A node continues with this state, and with the id in it.
    fn become_copy(&mut self, node: u8, original: Known) -> Result<(), Broken> {
        self.seats[usize::from(node)].now = original;
        self.arrive(node)
    }

    /// Starts a new replica on the same node, with or without a saved state. Does nothing if the node has used all
    /// its incarnations.
    fn come_back(&mut self, node: u8, saved: Option<Known>) -> Result<(), Broken> {
        let seat = &mut self.seats[usize::from(node)];
        let Some(replica) = seat.replica.next_life() else {
            return Ok(());
        };
        seat.replica = replica;
        let fresh = (self.start)(replica.with_id(self.amnesia));
        seat.now = match saved {
            Some(saved) => Known {
                state: fresh.with(&[&saved.state], &[]),
                visible: saved.visible,
            },
            None => Known {
                state: fresh,
                visible: Operations::NONE,
            },
        };
        self.arrive(node)
    }

    fn connected(&self, one: u8, other: u8) -> bool {
        self.partition
            .is_none_or(|side| side >> one & 1 == side >> other & 1)
    }

    fn may_receive(&self, visible: Operations, message: &Message) -> bool {
        let told = |id: &OperationId| self.history.record(*id).told;
        let past: Operations = self
            .history
            .record(message.id)
            .seen
            .iter()
            .filter(told)
            .collect();
        match self.bottom.rules().delivery {
            Delivery::Any => true,
            Delivery::Causal => past.is_subset(visible),
            Delivery::CausalOnce => past.is_subset(visible) && !visible.contains(message.id),
            Delivery::Never => false,
        }
    }

    /// Records a new state of a node, and checks that it includes the one before.
    fn arrive_after(&mut self, node: u8, before: &Known) -> Result<(), Broken> {
        let after = &self.seats[usize::from(node)].now.state;
        if after.rules().pulls && !self.shares_ids {
            let both = self.bottom.with(&[after, &before.state], &[]);
            laws::equal(Law::Inflationary, &both, after)?;
            demand(
                Law::Inflationary,
                after.includes(&before.state) != Some(false),
                || {
                    format!(
                        "{} does not include {}",
                        after.picture(),
                        before.state.picture()
                    )
                },
            )?;
        }
        self.arrive(node)
    }

    /// Records a new state of a node.
    fn arrive(&mut self, node: u8) -> Result<(), Broken> {
        let seat = &mut self.seats[usize::from(node)];
        seat.past.push(seat.now.clone());
        let now = seat.now.clone();
        self.check(&now)
    }

    /// Checks a state against its history, and against another with the same knowledge.
    fn check(&mut self, known: &Known) -> Result<(), Broken> {
        self.states += 1;
        if self.shares_ids {
            known.state.as_the_oracle_says().map_err(|detail| Broken {
                law: Law::Oracle,
                detail,
            })?;
            laws::recoded(Law::ReadBack, &known.state)?;
            self.reached.push(known.clone());
            return Ok(());
        }
        known.state.judged(self.history.past(known.visible))?;
        if let Some(other) = self
            .reached
            .iter()
            .find(|other| other.visible == known.visible)
        {
            return laws::equal(Law::EqualKnowledge, &known.state, &other.state);
        }
        self.reached.push(known.clone());
        Ok(())
    }

    /// Checks the join of all deltas, and a final exchange between all replicas.
    pub(crate) fn finish(&mut self, random: &mut Random) -> Result<(), Broken> {
        self.all_deltas(random)?;
        self.partition = None;
        if self.bottom.rules().pulls {
            self.exchange_states()
        } else {
            self.exchange_deltas(random)
        }
    }

    /// Checks the laws on all states reached.
    pub(crate) fn laws_on_reached(&self) -> Result<(), Broken> {
        let states = &self.reached;
        let rules = self.bottom.rules();
        for (first, Known { state: a, visible }) in states.iter().enumerate() {
            // Strides instead of all triples, because forty steps would give half a million.
            let other = &states[(first * 7 + 3) % states.len()];
            let c = &states[(first * 5 + 1) % states.len()].state;
            let three = Reached {
                a,
                b: &other.state,
                c,
                bottom: &self.bottom,
            };
            if self.shares_ids {
                three.are_read_back()?;
            } else {
                three.keep_their_own()?;
            }
            if !self.shares_ids || rules.always_joins {
                three.are_lawful()?;
            }
            if rules.pulls && !self.shares_ids {
                let join = self.bottom.with(&[a, &other.state], &[]);
                join.judged(self.history.past(visible.union(other.visible)))?;
            }
        }
        Ok(())
    }

    /// Checks that all deltas, in any order and grouping and some repeated, give the join of all states.
    fn all_deltas(&self, random: &mut Random) -> Result<(), Broken> {
        let rules = self.bottom.rules();
        if !rules.pulls || rules.delivery != Delivery::Any || self.shares_ids {
            return Ok(());
        }
        let mut left: Vec<&Delta> = self
            .messages
            .values()
            .map(|message| &message.delta)
            .collect();
        let (mut whole, mut group) = (self.bottom.clone(), Vec::new());
        while !left.is_empty() {
            let choice = random.below(left.len());
            group.push(if random.one_in(5) {
                left[choice]
            } else {
                left.swap_remove(choice)
            });
            if random.one_in(3) || left.is_empty() {
                whole = whole.with(&[&self.bottom.with(&[], &group)], &[]);
                group.clear();
            }
        }
        let reached: Vec<&State> = self.reached.iter().map(|known| &known.state).collect();
        laws::equal(
            Law::DeltasMakeTheState,
            &whole,
            &self.bottom.with(&reached, &[]),
        )
    }

    /// Every replica pulls from every other, twice. Afterwards all are equal.
    fn exchange_states(&mut self) -> Result<(), Broken> {
        let count = self.seats.len();
        for _ in 0..2 {
            for node in 0..count {
                for from in (0..count).filter(|from| *from != node) {
                    let source = self.seats[from].now.clone();
                    let now = &mut self.seats[node].now;
                    now.state = now.state.with(&[&source.state], &[]);
                    now.visible = now.visible.union(source.visible);
                }
            }
        }
        self.all_equal()
    }

    /// Every replica receives every delta that it may receive, until none is left.
    fn exchange_deltas(&mut self, random: &mut Random) -> Result<(), Broken> {
        for node in 0..self.seats.len() {
            loop {
                let visible = self.seats[node].now.visible;
                let new = |message: &&Message| {
                    !message.stands_for.is_subset(visible) && self.may_receive(visible, message)
                };
                let next: Vec<_> = self.messages.values().filter(new).collect();
                if next.is_empty() {
                    break;
                }
                let message = next[random.below(next.len())];
                let now = &mut self.seats[node].now;
                now.state = now.state.with(&[], &[&message.delta]);
                now.visible = visible.union(message.stands_for);
            }
        }
        self.all_equal()
    }

    /// Checks that all nodes have the same state, unless they share ids, and that it matches their history.
    fn all_equal(&mut self) -> Result<(), Broken> {
        for seat in self.seats[1..].iter().filter(|_| !self.shares_ids) {
            laws::equal(Law::Convergence, &seat.now.state, &self.seats[0].now.state)?;
        }
        for node in 0..self.seats.len() {
            let now = self.seats[node].now.clone();
            self.check(&now)?;
        }
        Ok(())
    }
}
