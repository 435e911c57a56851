//! The breadth-first search through all executions of one program.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use super::property::{complaint, sums_read};
use super::tell::tell;
use super::world::{Global, Step, World};
use super::{Census, NODES_MAX, Unsearchable, Verdict};

/// The search. It only looks for executions with fewer than `below` steps.
pub(super) struct Levels<'l, 'w, 'a> {
    pub(super) world: World<'w, 'a>,
    pub(super) census: &'l mut Census,
    pub(super) below: usize,
    pub(super) watch: &'l mut dyn FnMut(&Census) -> ControlFlow<()>,
    /// True once `watch` has stopped the search.
    pub(super) stopped: bool,
}

/// All states that are reached with the same number of steps. Each state has only one such number, because every step
/// adds one input of a node or one executed question.
type Level = BTreeMap<Global, Met>;

/// The data about a reached state.
#[derive(Clone, Copy, Debug, Default)]
struct Met {
    /// The number of ways to reach it.
    ways: u128,
    /// For each node, the tidiest way whose last step concerns this node, as an index into [`Ways`].
    tidiest: [Option<u32>; NODES_MAX],
    /// True if the last step answered a client. Only such a step can violate the property.
    is_new: bool,
}

/// A tree of ways to states.
struct Ways(Vec<Way>);

#[derive(Clone, Copy, Debug)]
struct Way {
    from: Option<u32>,
    step: Step,
    /// The number of switches between nodes. Of several ways with the same length, the one with the fewest switches
    /// makes the most readable story.
    jumps: u32,
}

/// The number of states between two calls of `watch`.
const WATCH_EVERY: u64 = 4096;

impl Levels<'_, '_, '_> {
    pub(super) fn run(mut self) -> Result<Verdict, Unsearchable> {
        let mut ways = Ways(Vec::new());
        let mut level = Level::new();
        level.insert(
            self.world.first()?,
            Met {
                ways: 1,
                ..Met::default()
            },
        );
        let mut steps = 1;
        while !level.is_empty() && steps < self.below {
            let mut next = Level::new();
            for (global, met) in level {
                if self.stopped || self.census.states == self.world.bounds.states {
                    return Ok(Verdict::GivenUp);
                }
                self.go_on(&global, met, &mut ways, &mut next)?;
            }
            if let Some((way, complaint)) = self.tidiest_wrong(&next, &ways) {
                return tell(&mut self.world, &ways.path(way), complaint).map(Verdict::Wrong);
            }
            level = next;
            steps += 1;
        }
        Ok(Verdict::Right)
    }

    /// Counts a state and adds all its successors to `next`.
    fn go_on(
        &mut self,
        global: &Global,
        met: Met,
        ways: &mut Ways,
        next: &mut Level,
    ) -> Result<(), Unsearchable> {
        self.census.states += 1;
        if self.census.states.is_multiple_of(WATCH_EVERY) {
            self.stopped |= (self.watch)(self.census).is_break();
        }
        let steps = self.world.next(global)?;
        if steps.is_empty() {
            let locals = self.world.locals(global);
            let is_cut = locals
                .iter()
                .any(|local| local.has_timer() && local.is_busy());
            let is_unanswered = !is_cut && locals.iter().any(|local| local.is_busy());
            self.census.unanswered =
                self.census
                    .unanswered
                    .saturating_add(if is_unanswered { met.ways } else { 0 });
            self.census.executions = self.census.executions.saturating_add(met.ways);
            self.census.cut = self
                .census
                .cut
                .saturating_add(if is_cut { met.ways } else { 0 });
            self.census.reads += sums_read(&locals);
        }
        for (step, after) in steps {
            let node = usize::from(step.node());
            let known = next.entry(after).or_default();
            known.ways = known.ways.saturating_add(met.ways);
            known.is_new |= self.world.has_replied(global, &after, node);
            ways.go_on(&met.tidiest, step, &mut known.tidiest[node])?;
        }
        Ok(())
    }

    /// The tidiest way to a state that violates the property, with the violation.
    fn tidiest_wrong(&self, level: &Level, ways: &Ways) -> Option<(u32, String)> {
        let wrong = level
            .iter()
            .filter(|(_, met)| met.is_new)
            .filter_map(|(global, met)| {
                let world = &self.world;
                let text = complaint(
                    world.program,
                    &world.locals(global),
                    global.before,
                    world.property,
                )?;
                Some((ways.tidiest(&met.tidiest)?, text))
            });
        wrong.min_by_key(|(way, _)| ways.jumps(*way))
    }
}

impl Ways {
    /// Extends the best of these ways by `step`, and stores the result in `known` if it is tidier.
    fn go_on(
        &mut self,
        from: &[Option<u32>; NODES_MAX],
        step: Step,
        known: &mut Option<u32>,
    ) -> Result<(), Unsearchable> {
        let jumps = |from: u32| {
            let way = &self.0[from as usize];
            way.jumps + u32::from(way.step.node() != step.node())
        };
        let best = from
            .iter()
            .flatten()
            .map(|from| (jumps(*from), Some(*from)))
            .min();
        let (jumps, from) = best.unwrap_or_default();
        let way = Way { from, step, jumps };
        match *known {
            Some(known) if self.jumps(known) <= jumps => {}
            Some(known) => self.0[known as usize] = way,
            None => {
                *known =
                    Some(u32::try_from(self.0.len()).map_err(|_| Unsearchable::TooManyHistories)?);
                self.0.push(way);
            }
        }
        Ok(())
    }

    fn tidiest(&self, ways: &[Option<u32>; NODES_MAX]) -> Option<u32> {
        ways.iter()
            .flatten()
            .copied()
            .min_by_key(|way| self.jumps(*way))
    }

    fn jumps(&self, way: u32) -> u32 {
        self.0[way as usize].jumps
    }

    fn path(&self, end: u32) -> Vec<Step> {
        let mut path = Vec::new();
        let mut at = Some(end);
        while let Some(way) = at.map(|at| self.0[at as usize]) {
            path.push(way.step);
            at = way.from;
        }
        path.reverse();
        path
    }
}
