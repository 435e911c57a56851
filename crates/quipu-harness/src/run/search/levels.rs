//! The breadth-first search through all executions of one *program*: a sequence of adds and reads for each node's
//! client.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use super::property::{sums_read, violation};
use super::story::counterexample;
use super::world::{Global, Step, World};
use super::{MAX_NODES, SearchStats, Unsearchable, Verdict};

/// A breadth-first search of one program. It looks only at executions with fewer than `step_limit` steps.
pub(super) struct Levels<'l, 'w, 'a> {
    pub(super) world: World<'w, 'a>,
    pub(super) stats: &'l mut SearchStats,
    pub(super) step_limit: usize,
    pub(super) watch: &'l mut dyn FnMut(&SearchStats) -> ControlFlow<()>,
    /// True once `watch` has stopped the search.
    pub(super) stopped: bool,
}

/// All states that are reached with the same number of steps. Each state has only one such number, because every step
/// adds one input of a node or one executed RPC.
type Level = BTreeMap<Global, Reached>;

/// The paths to a reached state.
#[derive(Clone, Copy, Debug, Default)]
struct Reached {
    /// The number of paths to reach it.
    paths: u128,
    /// For each node, the simplest path whose last step concerns this node, as an index into [`Paths`].
    simplest: [Option<u32>; MAX_NODES],
    /// True if the last step answered a client. Only such a step can violate the property.
    has_new_reply: bool,
}

/// A tree of paths to states.
struct Paths(Vec<Path>);

#[derive(Clone, Copy, Debug)]
struct Path {
    /// The path without its last step. `None` if it has only one.
    from: Option<u32>,
    step: Step,
    /// The number of switches between nodes. Of several paths with the same length, the one with the fewest switches
    /// makes the most readable story.
    switches: u32,
}

/// The number of states between two calls of `watch`.
const WATCH_EVERY: u64 = 4096;

impl Levels<'_, '_, '_> {
    /// Expands the states level by level, and stops at the first level with a violation. Gives up when `watch` stops
    /// it or the bound on states is reached. `Verdict::Right` covers only the executions below `step_limit`.
    pub(super) fn run(mut self) -> Result<Verdict, Unsearchable> {
        let mut paths = Paths(Vec::new());
        let mut level = Level::new();
        level.insert(
            self.world.initial_state()?,
            Reached {
                paths: 1,
                ..Reached::default()
            },
        );

        let mut steps = 1;
        while !level.is_empty() && steps < self.step_limit {
            let mut next = Level::new();
            for (global, reached) in level {
                if self.stopped || self.stats.states == self.world.bounds.states {
                    return Ok(Verdict::GivenUp);
                }
                self.expand(&global, reached, &mut paths, &mut next)?;
            }

            if let Some((path, violation)) = self.simplest_violation(&next, &paths) {
                return counterexample(&mut self.world, &paths.steps(path), violation)
                    .map(Verdict::Wrong);
            }
            level = next;
            steps += 1;
        }
        Ok(Verdict::Right)
    }

    /// Counts a state and adds all its successors to `next`. A state without successors ends an execution, and is
    /// counted in the statistics of executions.
    fn expand(
        &mut self,
        global: &Global,
        reached: Reached,
        paths: &mut Paths,
        next: &mut Level,
    ) -> Result<(), Unsearchable> {
        self.stats.states += 1;
        if self.stats.states.is_multiple_of(WATCH_EVERY) {
            self.stopped |= (self.watch)(self.stats).is_break();
        }

        let steps = self.world.successors(global)?;
        if steps.is_empty() {
            let locals = self.world.locals(global);
            let is_cut = locals
                .iter()
                .any(|local| local.has_timer() && local.is_busy());
            let is_unanswered = !is_cut && locals.iter().any(|local| local.is_busy());
            self.stats.executions = self.stats.executions.saturating_add(reached.paths);
            if is_unanswered {
                self.stats.unanswered = self.stats.unanswered.saturating_add(reached.paths);
            }
            if is_cut {
                self.stats.cut = self.stats.cut.saturating_add(reached.paths);
            }
            self.stats.reads += sums_read(&locals);
        }

        for (step, after) in steps {
            let node = usize::from(step.node());
            let successor = next.entry(after).or_default();
            successor.paths = successor.paths.saturating_add(reached.paths);
            successor.has_new_reply |= self.world.has_replied(global, &after, node);
            paths.extend(&reached.simplest, step, &mut successor.simplest[node])?;
        }
        Ok(())
    }

    /// The simplest path to a state that violates the property, with the violation.
    fn simplest_violation(&self, level: &Level, paths: &Paths) -> Option<(u32, String)> {
        let wrong = level
            .iter()
            .filter(|(_, reached)| reached.has_new_reply)
            .filter_map(|(global, reached)| {
                let world = &self.world;
                let text = violation(
                    world.program,
                    &world.locals(global),
                    global.before,
                    world.property,
                )?;
                Some((paths.simplest(&reached.simplest)?, text))
            });
        wrong.min_by_key(|(path, _)| paths.switches(*path))
    }
}

impl Paths {
    /// Extends by `step` the path in `from` that then has the fewest switches between nodes. Stores the result in
    /// `best_so_far` if that is empty, or holds a path with more switches.
    fn extend(
        &mut self,
        from: &[Option<u32>; MAX_NODES],
        step: Step,
        best_so_far: &mut Option<u32>,
    ) -> Result<(), Unsearchable> {
        let switches = |from: u32| {
            let path = &self.0[from as usize];
            path.switches + u32::from(path.step.node() != step.node())
        };
        let best = from
            .iter()
            .flatten()
            .map(|from| (switches(*from), Some(*from)))
            .min();
        let (switches, from) = best.unwrap_or_default();
        let path = Path {
            from,
            step,
            switches,
        };

        match *best_so_far {
            Some(index) if self.switches(index) <= switches => {}
            Some(index) => self.0[index as usize] = path,
            None => {
                *best_so_far =
                    Some(u32::try_from(self.0.len()).map_err(|_| Unsearchable::TooManyHistories)?);
                self.0.push(path);
            }
        }
        Ok(())
    }

    fn simplest(&self, paths: &[Option<u32>; MAX_NODES]) -> Option<u32> {
        paths
            .iter()
            .flatten()
            .copied()
            .min_by_key(|path| self.switches(*path))
    }

    fn switches(&self, path: u32) -> u32 {
        self.0[path as usize].switches
    }

    /// Returns the steps of the path `end`, from the initial state on.
    fn steps(&self, end: u32) -> Vec<Step> {
        let mut steps = Vec::new();
        let mut at = Some(end);
        while let Some(path) = at.map(|at| self.0[at as usize]) {
            steps.push(path.step);
            at = path.from;
        }
        steps.reverse();
        steps
    }
}
