//! The search for a linearization. It processes the events in order, and keeps all configurations that they allow.
//!
//! An operation is *open* between its invocation and its completion. An open operation that will complete occupies one
//! of 128 *slots*, so that a set of them fits in a `u128`. Indeterminate operations never complete, and are counted in
//! [`Pools`] instead.
//!
//! A *configuration* is one possible state after the events so far: the register's value, the writes and swaps that
//! can still take effect (*available*), and the operations that must take effect before they complete (*required*).
//! Its value is *unseen* if no later operation observes it. It *dominates* another configuration if it allows every
//! continuation that the other allows.

use std::collections::{BTreeMap, VecDeque};

use super::Action;
use super::configuration::{Configuration, State, bits};
use super::key_operations::{Event, KeyOperation, events, seen_until};
use super::order::Trace;
use super::pools::Pools;

/// The result of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// A linearization exists.
    Possible,
    /// No linearization explains the answer of the operation with the index `at`.
    Impossible { at: usize },
    /// The search ran out of steps or slots.
    Unknown,
}

/// Searches for a linearization in one [`Scope`] after another, until an outcome is certain. Also returns the total
/// number of steps.
///
/// Each search gives up after `max_steps` steps, or if more than 128 definite operations run at once.
pub(super) fn run(ops: &[KeyOperation], max_steps: u64) -> (Outcome, u64) {
    let mut steps = 0;
    for scope in [
        Scope::Narrow(WIDTH),
        Scope::Generous,
        Scope::Narrow(8 * WIDTH),
        Scope::Full,
    ] {
        let (outcome, is_certain, scope_steps) = run_within(ops, scope, max_steps);
        steps += scope_steps;
        if is_certain {
            return (outcome, steps);
        }
    }
    (Outcome::Unknown, steps)
}

/// Searches within `scope`. Returns the outcome, whether it also holds for the full search, and the number of steps.
pub(super) fn run_within(
    ops: &[KeyOperation],
    scope: Scope,
    max_steps: u64,
) -> (Outcome, bool, u64) {
    let mut search = Search::new(ops, scope, max_steps, None);
    let outcome = search.run();
    let is_certain = match outcome {
        Outcome::Possible => scope != Scope::Generous || search.pools.is_empty(),
        Outcome::Impossible { .. } => !search.is_narrowed,
        Outcome::Unknown => false,
    };
    (outcome, is_certain, search.steps)
}

/// Runs the first beam search again, and records in `trace` the order in which it linearizes operations.
pub(super) fn record(ops: &[KeyOperation], max_steps: u64, trace: &mut Trace) -> Outcome {
    Search::new(ops, Scope::Narrow(WIDTH), max_steps, Some(trace)).run()
}

/// The set of linearizations that a search considers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    /// A beam search that keeps at most this many configurations. It finds most linearizations in linear time.
    Narrow(usize),
    /// Each indeterminate operation may happen as often as needed. This finds most contradictions fast.
    Generous,
    /// An exhaustive search.
    Full,
}

/// The number of configurations that the first search keeps.
const WIDTH: usize = 16;

/// An operation that takes effect.
#[derive(Clone, Copy)]
enum Choice {
    Slot(u32),
    Pool(usize),
}

/// The state of a search in one [`Scope`].
struct Search<'a> {
    ops: &'a [KeyOperation],
    /// The operation in each slot.
    slots: [usize; 128],
    /// The slots in use.
    busy: u128,
    /// The slots with reads, with writes and with swaps.
    reads: u128,
    writes: u128,
    swaps: u128,
    pools: Pools,
    scope: Scope,
    /// True if a configuration was dropped that might have led to an order.
    is_narrowed: bool,
    /// The last event at which an operation may see each value.
    seen_until: BTreeMap<Option<i64>, usize>,
    configurations: Vec<Configuration>,
    trace: Option<&'a mut Trace>,
    steps: u64,
    max_steps: u64,
}

impl<'a> Search<'a> {
    fn new(
        ops: &'a [KeyOperation],
        scope: Scope,
        max_steps: u64,
        trace: Option<&'a mut Trace>,
    ) -> Self {
        let first = Configuration {
            state: State::Value(None),
            available: 0,
            required: 0,
            used: Vec::new(),
            last: 0,
        };
        Self {
            ops,
            slots: [0; 128],
            busy: 0,
            reads: 0,
            writes: 0,
            swaps: 0,
            pools: Pools::default(),
            scope,
            is_narrowed: false,
            seen_until: BTreeMap::new(),
            configurations: vec![first],
            trace,
            steps: 0,
            max_steps,
        }
    }

    /// Processes all events in order, until no configuration remains or a limit is reached.
    fn run(&mut self) -> Outcome {
        let events = events(self.ops);
        self.seen_until = seen_until(self.ops, &events);

        let mut slot_of = vec![0; self.ops.len()];
        for (at, event) in events.into_iter().enumerate() {
            let Event {
                op, is_completion, ..
            } = event;
            if is_completion {
                self.complete(slot_of[op], at);
                if self.configurations.is_empty() && self.steps <= self.max_steps {
                    return Outcome::Impossible { at: op };
                }
            } else if self.ops[op].completed.is_none() {
                // An indeterminate operation never completes, so it joins a pool and takes no slot.
                self.pools.add(self.ops[op].action, op);
                if self.scope == Scope::Generous {
                    let mut configurations = std::mem::take(&mut self.configurations);
                    for configuration in &mut configurations {
                        self.linearize_harmless(configuration);
                    }
                    self.configurations = configurations;
                }
            } else if self.busy == u128::MAX {
                return Outcome::Unknown;
            } else {
                slot_of[op] = self.invoke(op);
            }
            if self.steps > self.max_steps {
                return Outcome::Unknown;
            }
        }
        Outcome::Possible
    }

    /// Handles the invocation of the operation `number`: opens it in all configurations, and returns the slot assigned
    /// to it.
    fn invoke(&mut self, number: usize) -> u32 {
        let op = &self.ops[number];
        let slot = (!self.busy).trailing_zeros();
        let bit = 1 << slot;
        self.slots[slot as usize] = number;
        self.busy |= bit;
        match op.action {
            Action::Read(_) => self.reads |= bit,
            Action::Write(_) => self.writes |= bit,
            Action::CompareAndSwap { .. } => self.swaps |= bit,
        }

        let mut configurations = std::mem::take(&mut self.configurations);
        for configuration in &mut configurations {
            if !matches!(op.action, Action::Read(_)) {
                configuration.available |= bit;
            }
            if op.is_required {
                configuration.required |= bit;
                self.linearize_harmless(configuration);
            }
        }
        self.configurations = configurations;
        slot
    }

    /// Handles the completion, at event `at`, of the operation in `slot`, and frees the slot. Keeps the configurations
    /// in which the operation has taken effect or is optional, and extends the others until it has taken effect. A beam
    /// search then keeps only the best ones.
    fn complete(&mut self, slot: u32, at: usize) {
        let bit = 1 << slot;
        let is_seen_later = self.is_seen_after(self.action(slot).value_after(), at);
        let before = std::mem::take(&mut self.configurations);
        if let Some(trace) = &mut self.trace {
            trace.advance(at, before[0].last);
        }

        let mut found = Vec::new();
        let mut open = Vec::new();
        for configuration in before {
            let is_required = configuration.required & bit != 0;
            if !is_required {
                found.push(configuration.clone());
            }
            if is_required || configuration.available & bit != 0 && is_seen_later {
                open.push(configuration);
            }
        }

        if self.width().is_some() {
            // Indeterminate operations explain almost anything, so they are used if there are few other explanations.
            self.extend_until_linearized(slot, open.clone(), &[], &mut found);
        }
        if self.width().is_none_or(|width| found.len() < width / 4) {
            let pools = if open.is_empty() {
                Vec::new()
            } else {
                self.useful_pools()
            };
            self.extend_until_linearized(slot, open, &pools, &mut found);
        } else {
            self.is_narrowed |= !self.pools.is_empty();
        }

        let mut after = Vec::new();
        for mut configuration in found {
            configuration.available &= !bit;
            configuration.required &= !bit;
            if matches!(configuration.state, State::Value(value) if !self.is_seen_after(value, at))
            {
                configuration.state = State::Unseen;
                self.linearize_harmless(&mut configuration);
            }
            self.insert_undominated(&mut after, configuration);
        }

        if let Some(width) = self.width().filter(|width| after.len() > *width) {
            after.sort_by_key(Configuration::rank);
            after.truncate(width);
            self.is_narrowed = true;
        }

        self.configurations = after;
        self.drop_used_pool_ops();
        for slot_set in [
            &mut self.busy,
            &mut self.reads,
            &mut self.writes,
            &mut self.swaps,
        ] {
            *slot_set &= !bit;
        }
    }

    /// Removes the indeterminate operations that all configurations have used.
    fn drop_used_pool_ops(&mut self) {
        let Some(first) = self.configurations.first() else {
            return;
        };
        for (pool, _) in first.used.clone() {
            let used = self
                .configurations
                .iter()
                .map(|configuration| configuration.used_count(pool))
                .min();
            let used = used.unwrap_or(0);
            if used > 0 {
                self.pools[pool].ops.drain(..used as usize);
                for configuration in &mut self.configurations {
                    for (other, number) in &mut configuration.used {
                        if *other == pool {
                            *number -= used;
                        }
                    }
                    configuration.used.retain(|(_, number)| *number > 0);
                }
            }
        }
    }

    /// Extends the configurations in `start`, breadth-first, until the operation in `slot` has taken effect, and
    /// appends the results to `found`. Of the indeterminate operations, only `pools` are tried. Stops early when the
    /// steps run out, or when a beam search has visited more than four times its width.
    fn extend_until_linearized(
        &mut self,
        slot: u32,
        start: Vec<Configuration>,
        pools: &[usize],
        found: &mut Vec<Configuration>,
    ) {
        let bit = 1 << slot;
        let mut visited = Vec::new();
        let mut open = VecDeque::from(start);
        while let Some(configuration) = open.pop_front() {
            if self.width().is_some_and(|width| visited.len() > 4 * width) {
                self.is_narrowed = true;
                break;
            }
            if self.steps > self.max_steps
                || !self.insert_undominated(&mut visited, configuration.clone())
            {
                continue;
            }

            if self.reads & bit != 0 {
                if configuration.required & bit == 0 {
                    found.push(configuration);
                    continue;
                }
            } else if self.can_take_effect(&configuration, self.action(slot)) {
                found.push(self.apply(&configuration, Choice::Slot(slot)));
            }

            for other in bits(configuration.available & !bit) {
                let action = self.action(other);
                let is_required_swap = configuration.required & self.swaps & 1 << other != 0;
                if self.can_take_effect(&configuration, action)
                    && (is_required_swap
                        || self.is_value_awaited(&configuration, action.value_after(), 1 << other))
                {
                    open.push_back(self.apply(&configuration, Choice::Slot(other)));
                }
            }

            for &pool in pools {
                let action = self.pools[pool].action;
                if self.has_unused_op(&configuration, pool)
                    && self.can_take_effect(&configuration, action)
                    && self.is_value_awaited(&configuration, action.value_after(), 0)
                {
                    open.push_back(self.apply(&configuration, Choice::Pool(pool)));
                }
            }
        }
    }

    /// Returns the configuration after an operation takes effect. Open writes that it may have overwritten are no
    /// longer required. Counts a step, and records the operation in the trace.
    fn apply(&mut self, before: &Configuration, choice: Choice) -> Configuration {
        self.steps += 1;
        let mut after = before.clone();
        let (number, action) = match choice {
            Choice::Slot(slot) => {
                after.available &= !(1 << slot);
                after.required &= !(1 << slot);
                (self.slots[slot as usize], self.action(slot))
            }
            Choice::Pool(pool) => {
                let used = before.used_count(pool);
                if self.scope != Scope::Generous {
                    after.used.retain(|(other, _)| *other != pool);
                    after.used.push((pool, used + 1));
                }
                (self.pools[pool].ops[used as usize], self.pools[pool].action)
            }
        };

        after.state = State::Value(action.value_after());
        if action
            .expected_value()
            .is_none_or(|value| before.state != State::Value(value))
        {
            // All other open writes may have happened just before.
            after.required &= !self.writes;
        }

        self.linearize_harmless(&mut after);
        if let Some(trace) = &mut self.trace {
            after.last = trace.push(before.last, number);
        }
        after
    }

    /// Linearizes the required operations that cannot affect any other operation, such as reads of the current value.
    /// In the generous search, first marks the value as unseen if a pool can write it again.
    fn linearize_harmless(&self, configuration: &mut Configuration) {
        if matches!(configuration.state, State::Value(value) if self.is_always_writable(value)) {
            configuration.state = State::Unseen;
        }

        for slot in bits(configuration.required) {
            let action = self.action(slot);
            let is_harmless = match (configuration.state, action) {
                (_, Action::Read(value)) if self.is_always_writable(value) => true,
                (State::Unseen, action) => action
                    .expected_value()
                    .is_none_or(|value| self.is_always_writable(value)),
                (State::Value(value), action) => {
                    action.value_after() == value
                        && action.expected_value().is_none_or(|seen| seen == value)
                }
            };
            if is_harmless {
                configuration.required &= !(1 << slot);
            }
        }
    }

    /// True if this is the generous search and an indeterminate write of the value has been invoked. That write can
    /// take effect again at any time.
    fn is_always_writable(&self, value: Option<i64>) -> bool {
        self.scope == Scope::Generous
            && value.is_some_and(|value| self.pools.contains(Action::Write(value)))
    }

    /// The pools that lead to a value which an open operation expects. The others can still take effect later.
    fn useful_pools(&self) -> Vec<usize> {
        if self.pools.is_empty() {
            return Vec::new();
        }
        let expected = bits(self.busy).filter_map(|slot| self.action(slot).expected_value());
        self.pools.leading_to(expected.collect())
    }

    /// Adds a configuration and removes those that it dominates. Returns false, and adds nothing, if an existing
    /// configuration dominates it. Each comparison counts as a step.
    fn insert_undominated(
        &mut self,
        configurations: &mut Vec<Configuration>,
        new: Configuration,
    ) -> bool {
        self.steps += 1 + configurations.len() as u64;
        if configurations.iter().any(|old| old.dominates(&new)) {
            return false;
        }
        configurations.retain(|old| !new.dominates(old));
        configurations.push(new);
        true
    }

    /// The number of configurations to keep, if it is limited.
    const fn width(&self) -> Option<usize> {
        match self.scope {
            Scope::Narrow(width) => Some(width),
            Scope::Generous | Scope::Full => None,
        }
    }

    fn action(&self, slot: u32) -> Action {
        self.ops[self.slots[slot as usize]].action
    }

    /// True if the action can take effect in a configuration.
    fn can_take_effect(&self, configuration: &Configuration, action: Action) -> bool {
        action.expected_value().is_none_or(|value| {
            configuration.state == State::Value(value) || self.is_always_writable(value)
        })
    }

    /// True if a pool has an operation that has not taken effect in a configuration.
    fn has_unused_op(&self, configuration: &Configuration, pool: usize) -> bool {
        (configuration.used_count(pool) as usize) < self.pools[pool].ops.len()
    }

    /// True if a required read, an available swap outside the slots in `except`, or an unused indeterminate swap
    /// expects this value. Otherwise there is no reason to write the value yet.
    fn is_value_awaited(
        &self,
        configuration: &Configuration,
        value: Option<i64>,
        except: u128,
    ) -> bool {
        let waiting =
            configuration.required & self.reads | configuration.available & self.swaps & !except;
        bits(waiting).any(|slot| self.action(slot).expected_value() == Some(value))
            || self
                .pools
                .expecting(value)
                .iter()
                .any(|pool| self.has_unused_op(configuration, *pool))
    }

    /// True if a read or swap may still observe the value after event `at`.
    fn is_seen_after(&self, value: Option<i64>, at: usize) -> bool {
        self.seen_until.get(&value).is_some_and(|until| *until > at)
    }
}
