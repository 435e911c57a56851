//! Compiles Coq files in the order of their dependencies, in parallel.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Instant;

use anyhow::{Context, Result, anyhow};

use super::coq;
use super::source::Source;
use crate::command::{in_parallel, run_quietly};

/// Compiles all files. The first error stops the compilation.
pub(super) fn compile_all(directory: &Path, sources: &[Source], workers: usize) -> Result<()> {
    let mut coqdep = coq("coqdep", directory);
    coqdep.args(sources.iter().map(Source::file));
    let dependencies = dependencies(&run_quietly(&mut coqdep, &[0])?.printed);

    let queue = Queue::new(
        sources.iter().map(|source| source.name().to_owned()),
        dependencies,
    );
    in_parallel(&vec![(); workers], workers, |()| {
        while queue.compile_next(|name| compile_file(directory, name)) {}
    });
    queue.into_result()
}

#[expect(
    clippy::disallowed_methods,
    reason = "the progress line reports wall time"
)]
fn compile_file(directory: &Path, name: &str) -> Result<()> {
    let started = Instant::now();
    let mut coqc = coq("coqc", directory);
    coqc.arg(format!("{name}.v"));
    run_quietly(&mut coqc, &[0]).with_context(|| format!("`coqc` rejects {name}.v"))?;
    println!(
        "{name}.v checked in {:.1} s",
        started.elapsed().as_secs_f64()
    );
    Ok(())
}

/// The dependencies of each file, parsed from the output of `coqdep`: `A.vo A.glob A.v.beautified: A.v B.vo`.
fn dependencies(printed: &str) -> BTreeMap<String, BTreeSet<String>> {
    let mut dependencies: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (targets, sources) in printed.lines().filter_map(|line| line.split_once(':')) {
        let Some(name) = targets
            .split(' ')
            .find_map(|target| target.strip_suffix(".vo"))
        else {
            continue;
        };
        let found = sources
            .split(' ')
            .filter_map(|source| source.strip_suffix(".vo"));
        // Libraries outside this directory are compiled already.
        let local = found
            .filter(|source| !source.contains('/'))
            .map(str::to_owned);
        dependencies
            .entry(name.to_owned())
            .or_default()
            .extend(local);
    }
    dependencies
}

/// The remaining files, shared by the workers.
struct Queue {
    state: Mutex<State>,
    changed: Condvar,
}

struct State {
    waiting: BTreeSet<String>,
    running: usize,
    done: BTreeSet<String>,
    dependencies: BTreeMap<String, BTreeSet<String>>,
    error: Option<anyhow::Error>,
}

impl Queue {
    fn new(
        names: impl Iterator<Item = String>,
        dependencies: BTreeMap<String, BTreeSet<String>>,
    ) -> Self {
        let state = State {
            waiting: names.collect(),
            running: 0,
            done: BTreeSet::new(),
            dependencies,
            error: None,
        };
        Self {
            state: Mutex::new(state),
            changed: Condvar::new(),
        }
    }

    /// Compiles the next file, waiting for its dependencies if necessary.
    ///
    /// Returns false, without compiling, if no file is left, a file has failed, or the remaining files form a cycle.
    fn compile_next(&self, compile: impl FnOnce(&str) -> Result<()>) -> bool {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let name = loop {
            if state.error.is_some() || state.waiting.is_empty() {
                return false;
            }
            if let Some(name) = state.next_ready() {
                break name;
            }
            if state.running == 0 {
                state.error = Some(anyhow!(
                    "these files depend on each other: {:?}",
                    state.waiting
                ));
                return false;
            }
            state = self
                .changed
                .wait(state)
                .unwrap_or_else(PoisonError::into_inner);
        };

        state.waiting.remove(&name);
        state.running += 1;
        // Other workers run while this one compiles.
        drop(state);
        let outcome = compile(&name);

        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.running -= 1;
        match outcome {
            Ok(()) => _ = state.done.insert(name),
            Err(error) => _ = state.error.get_or_insert(error),
        }
        self.changed.notify_all();
        true
    }

    /// Returns the first error, if there was one.
    fn into_result(self) -> Result<()> {
        self.state
            .into_inner()
            .unwrap_or_else(PoisonError::into_inner)
            .error
            .map_or(Ok(()), Err)
    }
}

impl State {
    /// A waiting file whose dependencies are all compiled.
    fn next_ready(&self) -> Option<String> {
        let is_ready = |name: &&String| {
            self.dependencies
                .get(*name)
                .is_none_or(|dependencies| dependencies.is_subset(&self.done))
        };
        self.waiting.iter().find(is_ready).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dependencies_are_only_local_files() {
        let printed = "A.vo A.glob A.v.beautified A.required_vo: A.v \n\
                       B.vo B.glob B.v.beautified B.required_vo: B.v A.vo /usr/lib/coq/List.vo\nB.vio: B.v A.vio\n";
        let dependencies = dependencies(printed);
        assert_eq!(dependencies["A"], BTreeSet::new());
        assert_eq!(dependencies["B"], BTreeSet::from(["A".to_owned()]));
    }

    #[test]
    fn a_file_is_compiled_after_what_it_needs_and_nothing_after_an_error() {
        let dependencies = BTreeMap::from([("A".to_owned(), BTreeSet::from(["B".to_owned()]))]);
        let names = || ["A", "B", "C"].map(str::to_owned).into_iter();
        let queue = Queue::new(names(), dependencies.clone());
        let mut order = Vec::new();
        while queue.compile_next(|name| {
            order.push(name.to_owned());
            Ok(())
        }) {}
        assert_eq!(order, ["B", "A", "C"]);
        queue.into_result().unwrap();

        let queue = Queue::new(names(), dependencies);
        while queue.compile_next(|name| Err(anyhow!("no {name}"))) {}
        assert_eq!(queue.into_result().unwrap_err().to_string(), "no B");
    }

    #[test]
    fn a_cycle_is_an_error_and_not_a_deadlock() {
        let dependencies = BTreeMap::from([("A".to_owned(), BTreeSet::from(["A".to_owned()]))]);
        let queue = Queue::new(["A".to_owned()].into_iter(), dependencies);
        assert!(!queue.compile_next(|_| Ok(())));
        assert!(queue.into_result().is_err());
    }
}
