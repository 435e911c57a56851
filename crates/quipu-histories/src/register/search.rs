//! The search for an order: all configurations that the events so far allow.

use std::collections::{BTreeMap, VecDeque};

use super::Action;
use super::configuration::{Configuration, State, bits};
use super::order::Trace;
use super::tasks::{Event, Task, events, seen_until};

/// The result of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Possible,
    /// No order explains the answer of this task.
    Impossible {
        at: usize,
    },
    Unknown,
}

/// Searches for an order. Also returns the number of steps.
///
/// The search gives up after `max_steps` steps, or if more than 128 definite operations run at once.
pub(super) fn run(tasks: &[Task], max_steps: u64) -> (Outcome, u64) {
    let mut steps = 0;
    for scope in [
        Scope::Narrow(WIDTH),
        Scope::Generous,
        Scope::Narrow(8 * WIDTH),
        Scope::Full,
    ] {
        let (outcome, is_certain, taken) = run_within(tasks, scope, max_steps);
        steps += taken;
        if is_certain {
            return (outcome, steps);
        }
    }
    (Outcome::Unknown, steps)
}

/// Searches within `scope`. Returns the outcome, whether it is certain, and the number of steps.
pub(super) fn run_within(tasks: &[Task], scope: Scope, max_steps: u64) -> (Outcome, bool, u64) {
    let mut search = Search::new(tasks, scope, max_steps, None);
    let outcome = search.run();
    let is_certain = match outcome {
        Outcome::Possible => scope != Scope::Generous || search.pools.is_empty(),
        Outcome::Impossible { .. } => !search.is_narrowed,
        Outcome::Unknown => false,
    };
    (outcome, is_certain, search.steps)
}

/// Records an order of as many tasks as the narrow search can explain. Returns the task at which it fails.
pub(super) fn record(tasks: &[Task], max_steps: u64, trace: &mut Trace) -> Outcome {
    Search::new(tasks, Scope::Narrow(WIDTH), max_steps, Some(trace)).run()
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

/// Indeterminate operations with the same action. They never complete, so they are interchangeable.
struct Pool {
    action: Action,
    /// The tasks invoked so far that can still take effect in some configuration.
    tasks: VecDeque<usize>,
}

/// An operation that takes effect.
#[derive(Clone, Copy)]
enum Choice {
    Slot(u32),
    Pool(usize),
}

struct Search<'a> {
    tasks: &'a [Task],
    /// The task in each slot.
    slots: [usize; 128],
    /// The slots in use.
    busy: u128,
    /// The slots with reads, with writes and with swaps.
    reads: u128,
    writes: u128,
    swaps: u128,
    pools: Vec<Pool>,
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
    fn new(tasks: &'a [Task], scope: Scope, max_steps: u64, trace: Option<&'a mut Trace>) -> Self {
        let first = Configuration {
            state: State::Value(None),
            available: 0,
            required: 0,
            used: Vec::new(),
            last: 0,
        };
        Self {
            tasks,
            slots: [0; 128],
            busy: 0,
            reads: 0,
            writes: 0,
            swaps: 0,
            pools: Vec::new(),
            scope,
            is_narrowed: false,
            seen_until: BTreeMap::new(),
            configurations: vec![first],
            trace,
            steps: 0,
            max_steps,
        }
    }

    fn run(&mut self) -> Outcome {
        let events = events(self.tasks);
        self.seen_until = seen_until(self.tasks, &events);

        let mut pool_of = BTreeMap::new();
        let mut slot_of = vec![0; self.tasks.len()];
        for (at, event) in events.into_iter().enumerate() {
            let Event {
                task,
                is_completion,
                ..
            } = event;
            if is_completion {
                self.complete(slot_of[task], at);
                if self.configurations.is_empty() && self.steps <= self.max_steps {
                    return Outcome::Impossible { at: task };
                }
            } else if self.tasks[task].completed.is_none() {
                // An indeterminate operation never completes, so it joins a pool and takes no slot.
                let action = self.tasks[task].action;
                let pool = *pool_of.entry(action).or_insert_with(|| {
                    self.pools.push(Pool {
                        action,
                        tasks: VecDeque::new(),
                    });
                    self.pools.len() - 1
                });
                self.pools[pool].tasks.push_back(task);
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
                slot_of[task] = self.invoke(task);
            }
            if self.steps > self.max_steps {
                return Outcome::Unknown;
            }
        }
        Outcome::Possible
    }

    /// Gives an operation a slot in all configurations.
    fn invoke(&mut self, number: usize) -> u32 {
        let task = &self.tasks[number];
        let slot = (!self.busy).trailing_zeros();
        let bit = 1 << slot;
        self.slots[slot as usize] = number;
        self.busy |= bit;
        match task.action {
            Action::Read(_) => self.reads |= bit,
            Action::Write(_) => self.writes |= bit,
            Action::CompareAndSwap { .. } => self.swaps |= bit,
        }

        let mut configurations = std::mem::take(&mut self.configurations);
        for configuration in &mut configurations {
            if !matches!(task.action, Action::Read(_)) {
                configuration.available |= bit;
            }
            if task.is_required {
                configuration.required |= bit;
                self.linearize_harmless(configuration);
            }
        }
        self.configurations = configurations;
        slot
    }

    /// Handles the completion of an operation. Keeps the configurations in which it has taken effect, and extends the
    /// others until it has.
    fn complete(&mut self, slot: u32, at: usize) {
        let bit = 1 << slot;
        let is_seen_later = self.is_seen_after(self.action(slot).leaves(), at);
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
            self.lead_to(slot, open.clone(), false, &mut found);
        }
        if self.width().is_none_or(|width| found.len() < width / 4) {
            self.lead_to(slot, open, true, &mut found);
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
            self.insert(&mut after, configuration);
        }

        if let Some(width) = self.width().filter(|width| after.len() > *width) {
            after.sort_by_key(Configuration::rank);
            after.truncate(width);
            self.is_narrowed = true;
        }

        self.configurations = after;
        self.retire();
        for kind in [
            &mut self.busy,
            &mut self.reads,
            &mut self.writes,
            &mut self.swaps,
        ] {
            *kind &= !bit;
        }
    }

    /// Removes the indeterminate operations that all configurations have used.
    fn retire(&mut self) {
        let Some(first) = self.configurations.first() else {
            return;
        };
        for (pool, _) in first.used.clone() {
            let used = self
                .configurations
                .iter()
                .map(|configuration| configuration.used_of(pool))
                .min();
            let used = used.unwrap_or(0);
            if used > 0 {
                self.pools[pool].tasks.drain(..used as usize);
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

    /// Finds the configurations in which the operation of a slot is the last one to take effect.
    fn lead_to(
        &mut self,
        slot: u32,
        start: Vec<Configuration>,
        with_pools: bool,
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
            if self.steps > self.max_steps || !self.insert(&mut visited, configuration.clone()) {
                continue;
            }

            if self.reads & bit != 0 {
                if configuration.required & bit == 0 {
                    found.push(configuration);
                    continue;
                }
            } else if self.is_possible(&configuration, self.action(slot)) {
                found.push(self.apply(&configuration, Choice::Slot(slot)));
            }

            for other in bits(configuration.available & !bit) {
                let action = self.action(other);
                let is_required_swap = configuration.required & self.swaps & 1 << other != 0;
                if self.is_possible(&configuration, action)
                    && (is_required_swap
                        || self.is_wanted(&configuration, action.leaves(), 1 << other))
                {
                    open.push_back(self.apply(&configuration, Choice::Slot(other)));
                }
            }

            if !with_pools {
                continue;
            }
            for pool in 0..self.pools.len() {
                let action = self.pools[pool].action;
                if self.is_left(&configuration, pool)
                    && self.is_possible(&configuration, action)
                    && self.is_wanted(&configuration, action.leaves(), 0)
                {
                    open.push_back(self.apply(&configuration, Choice::Pool(pool)));
                }
            }
        }
    }

    /// Lets an operation take effect.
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
                let used = before.used_of(pool);
                if self.scope != Scope::Generous {
                    after.used.retain(|(other, _)| *other != pool);
                    after.used.push((pool, used + 1));
                }
                (
                    self.pools[pool].tasks[used as usize],
                    self.pools[pool].action,
                )
            }
        };

        after.state = State::Value(action.leaves());
        if action
            .sees()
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
    fn linearize_harmless(&self, configuration: &mut Configuration) {
        if matches!(configuration.state, State::Value(value) if self.is_free(value)) {
            configuration.state = State::Unseen;
        }

        for slot in bits(configuration.required) {
            let action = self.action(slot);
            let is_harmless = match (configuration.state, action) {
                (_, Action::Read(value)) if self.is_free(value) => true,
                (State::Unseen, action) => action.sees().is_none_or(|value| self.is_free(value)),
                (State::Value(value), action) => {
                    action.leaves() == value && action.sees().is_none_or(|seen| seen == value)
                }
            };
            if is_harmless {
                configuration.required &= !(1 << slot);
            }
        }
    }

    /// True if the generous search can write the value at any time.
    fn is_free(&self, value: Option<i64>) -> bool {
        self.scope == Scope::Generous
            && value.is_some_and(|value| {
                self.pools
                    .iter()
                    .any(|pool| pool.action == Action::Write(value))
            })
    }

    /// Adds a configuration unless an existing configuration dominates it. Removes the configurations that it
    /// dominates.
    fn insert(&mut self, configurations: &mut Vec<Configuration>, new: Configuration) -> bool {
        self.steps += 1 + configurations.len() as u64;
        if configurations.iter().any(|old| old.covers(&new)) {
            return false;
        }
        configurations.retain(|old| !new.covers(old));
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
        self.tasks[self.slots[slot as usize]].action
    }

    /// True if the action can take effect in a configuration.
    fn is_possible(&self, configuration: &Configuration, action: Action) -> bool {
        action
            .sees()
            .is_none_or(|value| configuration.state == State::Value(value) || self.is_free(value))
    }

    /// True if a pool has an operation that has not taken effect in a configuration.
    fn is_left(&self, configuration: &Configuration, pool: usize) -> bool {
        (configuration.used_of(pool) as usize) < self.pools[pool].tasks.len()
    }

    /// True if an open operation other than those of `except` can use the value at once.
    fn is_wanted(&self, configuration: &Configuration, value: Option<i64>, except: u128) -> bool {
        let waiting =
            configuration.required & self.reads | configuration.available & self.swaps & !except;
        bits(waiting).any(|slot| self.action(slot).sees() == Some(value))
            || (0..self.pools.len()).any(|pool| {
                self.pools[pool].action.sees() == Some(value) && self.is_left(configuration, pool)
            })
    }

    fn is_seen_after(&self, value: Option<i64>, at: usize) -> bool {
        self.seen_until.get(&value).is_some_and(|until| *until > at)
    }
}
