//! Replaces a long failing run by a short one: its own beginning or end, or a newly drawn run.

use super::Search;
use crate::history::{NemesisKind, Options, Plan};
use crate::run::world_seed;

/// The number of operations in the shortest runs that are drawn. Each further length is 2.5 times the previous one.
const FIRST_LENGTH: u32 = 6;

/// The rate of a burst, relative to that of the test.
const BURST_FACTOR: f64 = 4.0;

/// The highest rate that valid options can have.
const MAX_RATE: f64 = 1e6;

impl Search<'_> {
    /// Replaces the run by the first one of at most half its length that fails in the same way. `original` has the
    /// options of the test, before any reduction.
    pub(super) fn draw_shorter(&mut self, original: &Options) {
        let mut length = FIRST_LENGTH;
        while length as usize <= self.best.script.operations.len() / 2 {
            let variants = short_variants(original, length);
            let draws = variants.len() * self.tries as usize;
            let mut draws = variants.iter().cycle().take(draws);
            if self.try_beginning(length as usize)
                || self.try_end(length as usize)
                || draws.any(|options| self.try_random_run(options))
            {
                return;
            }
            length = length * 5 / 2;
        }
    }

    /// Tries the first `length` operations, with the faults up to then. Under the same world seed, they repeat exactly.
    fn try_beginning(&mut self, length: usize) -> bool {
        self.try_script_change(|script| {
            let end = script.operations[length].at;
            script.operations.truncate(length);
            script.faults.retain(|timed| timed.at <= end);
        })
    }

    /// Tries the last `length` operations, because later ones often repair a failure. Earlier faults happen at once.
    fn try_end(&mut self, length: usize) -> bool {
        self.try_script_change(|script| {
            script.operations.drain(..script.operations.len() - length);
            let start = script.operations[0].at;
            let times = script.operations.iter_mut().map(|op| &mut op.at);
            for at in times.chain(script.faults.iter_mut().map(|timed| &mut timed.at)) {
                *at = at.saturating_sub(start);
            }
        })
    }

    /// Draws a run with a new seed. If it is shorter and fails in the same way, also as a script, makes it the best run
    /// and returns true.
    fn try_random_run(&mut self, options: &Options) -> bool {
        let drawn = Options {
            seed: options.seed.wrapping_add(self.spent.runs),
            ..options.clone()
        };
        let world_seed = world_seed(drawn.seed);
        let Some((run, _)) = self.run_candidate(&drawn, &Plan::Random, world_seed) else {
            return false;
        };

        // `options` has the test's seed, not the drawn one. The script and `world_seed` reproduce the run.
        let script = run.script();
        script.operations.len() < self.best.script.operations.len()
            && self.try_seed(options, &script, world_seed)
    }
}

/// Options for runs of about `length` operations, the cheapest first. A burst makes operations
/// concurrent. A low rate leaves time for replication if there are no faults, and otherwise for the faults.
fn short_variants(options: &Options, length: u32) -> [Options; 3] {
    let rate = f64::from(length) / options.time_limit.max(1) as f64;
    let small = with_two_nodes(options);

    let burst = Options {
        rate: (BURST_FACTOR * options.rate).min(MAX_RATE),
        max_operations: Some(length.into()),
        ..small.clone()
    };
    let mut calm = Options { rate, ..small };
    calm.nemesis.retain(|kind| *kind == NemesisKind::NoStore);
    let sparse = Options {
        rate,
        ..options.clone()
    };
    [burst, calm, sparse]
}

/// The options for two nodes with as many clients each as before, unless the options single out nodes.
fn with_two_nodes(options: &Options) -> Options {
    if options.node_count <= 2 || options.idle_nodes > 0 || !options.faults.is_empty() {
        return options.clone();
    }

    let per_node = options.concurrency.div_ceil(options.node_count.into());
    Options {
        node_count: 2,
        concurrency: options.concurrency.min(2 * per_node),
        ..options.clone()
    }
}
