//! The experiments. Each *sweep* varies some parameters, runs the mechanisms at every setting, and returns one section
//! of the report. [`run_all`] runs them all.
//!
//! A *law* is the formula of the cost model that predicts the measurements of one mechanism. The *users* are the
//! simulated clients.

mod anomalies;
mod bytes;
mod contention;
mod latency;
mod locks;
mod partition;
mod space;
mod spread;
mod stock;

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use crate::law::{Prediction, error_percent, predict};
use crate::load::Load;
use crate::mechanism::Mechanism;
use crate::plot::Picture;
use crate::run::{History, Plan, Speed};
use crate::setup::Setup;
use crate::table::Table;

/// The largest error of a prediction, in percent, that the report does not have to explain.
pub(crate) const TOLERANCE: f64 = 10.0;

/// A section of the report.
#[derive(Clone, Debug, PartialEq)]
pub struct Section {
    /// Its name in links.
    pub id: &'static str,
    /// Its title.
    pub title: &'static str,
    /// The text, in paragraphs.
    pub text: Vec<String>,
    /// Its pictures.
    pub pictures: Vec<Picture>,
    /// Its tables.
    pub tables: Vec<Table>,
}

/// The state of one sweep.
pub(crate) struct Sweep<'a> {
    quick: bool,
    /// Called before each run with its label. `Break` interrupts the study.
    on_run: &'a (dyn Fn(&str) -> ControlFlow<()> + Sync),
    /// After an interruption, this sample replaces further runs, so that the section ends at once. The section is
    /// then discarded.
    placeholder: Option<Sample>,
    /// The id of the section that this sweep produces.
    section: &'static str,
    /// The comparisons with the cost laws so far.
    checks: Vec<Check>,
}

/// The comparison of one prediction with its measurement.
#[derive(Clone, Debug, PartialEq)]
pub struct Check {
    /// The id of the section.
    pub section: &'static str,
    /// The mechanism.
    pub mechanism: Mechanism,
    /// A description of the parameters.
    pub setting: String,
    /// The number of users, for predictions of the cost of an add.
    pub clients: Option<u32>,
    /// The error of the law, in percent of the measurement.
    pub error_percent: f64,
    /// The error without timeouts, if timeouts may be the reason for the error.
    pub error_without_timeouts: Option<f64>,
}

/// One run with its speed, and the prediction for it.
#[derive(Clone)]
pub(crate) struct Sample {
    pub(crate) history: History,
    pub(crate) speed: Speed,
    pub(crate) law: Prediction,
    /// The error of the predicted goodput, in percent of the measured one.
    pub(crate) error: f64,
}

/// The results of all sweeps.
#[derive(Clone, Debug, PartialEq)]
pub struct Study {
    /// The sections in their order.
    pub sections: Vec<Section>,
    /// The errors of the predictions that the sweeps have checked.
    pub checks: Vec<Check>,
    /// The number of runs.
    pub runs: u64,
    /// True if the study was interrupted. It then has only the completed sections.
    pub interrupted: bool,
}

/// All sweeps, in the order of the report.
const ALL: [fn(&mut Sweep<'_>) -> Section; 11] = [
    latency::round_trip_section,
    latency::durability_section,
    contention::goodput_section,
    contention::crossover_section,
    locks::section,
    partition::section,
    stock::section,
    anomalies::section,
    spread::section,
    bytes::section,
    space::section,
];

/// Returns the number of runs that [`run_all`] makes.
pub const fn run_count(quick: bool) -> u64 {
    if quick { 356 } else { 613 }
}

/// Runs all sweeps on `jobs` threads, whose number does not change the results. With `quick`, most sweeps have fewer
/// settings or shorter runs.
///
/// `progress` is called before each run, with the number of runs so far and a label. `Break` interrupts the study.
pub fn run_all(
    quick: bool,
    jobs: usize,
    progress: &mut (dyn FnMut(u64, &str) -> ControlFlow<()> + Send),
) -> Study {
    let progress = Mutex::new((0, progress));
    let on_run = |label: &str| {
        let (runs, progress) = &mut *progress.lock().unwrap_or_else(PoisonError::into_inner);
        *runs += 1;
        progress(*runs, label)
    };

    let next = AtomicUsize::new(0);
    let finished = Mutex::new(Vec::new());
    let work = || {
        while let number = next.fetch_add(1, Ordering::Relaxed)
            && let Some(run_sweep) = ALL.get(number)
        {
            let mut sweep = Sweep {
                quick,
                on_run: &on_run,
                placeholder: None,
                section: "",
                checks: Vec::new(),
            };
            let section = run_sweep(&mut sweep);
            if sweep.placeholder.is_some() {
                next.store(ALL.len(), Ordering::Relaxed);
                return;
            }
            let mut finished = finished.lock().unwrap_or_else(PoisonError::into_inner);
            finished.push((number, (section, sweep.checks)));
        }
    };

    thread::scope(|scope| (0..jobs).for_each(|_| drop(scope.spawn(work))));

    let mut finished = finished
        .into_inner()
        .unwrap_or_else(PoisonError::into_inner);
    finished.sort_by_key(|(number, _)| *number);
    let interrupted = finished.len() < ALL.len();
    let (sections, checks): (_, Vec<_>) = finished.into_iter().map(|(_, done)| done).unzip();
    let runs = progress
        .into_inner()
        .unwrap_or_else(PoisonError::into_inner)
        .0;
    debug_assert!(interrupted || runs == run_count(quick), "{runs} runs");
    Study {
        sections,
        checks: checks.concat(),
        runs,
        interrupted,
    }
}

impl Sweep<'_> {
    /// Returns all settings or, in a quick study, only the first, the middle and the last.
    pub(crate) fn grid<T: Clone>(&self, all: &[T]) -> Vec<T> {
        if !self.quick || all.len() <= 3 {
            return all.to_vec();
        }
        [0, all.len() / 2, all.len() - 1]
            .iter()
            .map(|index| all[*index].clone())
            .collect()
    }

    /// Returns `full`, or a quarter of it in a quick study.
    pub(crate) const fn operations(&self, full: usize) -> usize {
        if self.quick { full / 4 } else { full }
    }

    /// Simulates a mechanism under a load. The report's check of the cost model does not include this run.
    pub(crate) fn sample(
        &mut self,
        mechanism: Mechanism,
        setup: &Setup,
        load: &Load,
        count_bytes: bool,
    ) -> Sample {
        if let Some(placeholder) = &self.placeholder {
            return placeholder.clone();
        }

        let flow = (self.on_run)(&format!("{}: {}", self.section, mechanism.title()));
        // The seed is the same everywhere, so all mechanisms meet the same users in the same order.
        let plan = Plan {
            mechanism,
            setup: setup.clone(),
            load: load.clone(),
            seed: 1,
            count_bytes,
        };
        let history = plan.run();

        let speed = Speed::of(&history);
        let law = predict(mechanism, setup, load);
        let error = error_percent(law.goodput, speed.goodput);
        let sample = Sample {
            history,
            speed,
            law,
            error,
        };

        if flow.is_break() {
            self.placeholder = Some(sample.clone());
        }
        sample
    }

    /// Simulates a load of adds, and records a [`Check`] of its predicted goodput under the description `setting`. If
    /// timeouts may explain a large error, it also makes a run without them.
    pub(crate) fn sample_and_check(
        &mut self,
        mechanism: Mechanism,
        setup: &Setup,
        load: &Load,
        setting: String,
    ) -> Sample {
        debug_assert!(
            load.operations >= 10 * load.clients as usize,
            "too short for a steady state: {setting}"
        );
        let sample = self.sample(mechanism, setup, load, false);

        // The law ignores timeouts. If it predicts too little, repeat the run without them to see whether they are the
        // reason. That run has ten times the time limit, so that the backlog at the hottest counter can build up. Its
        // limit of operations is the same.
        let may_be_timeouts = mechanism == Mechanism::Optimistic && sample.error < -TOLERANCE;
        let error_without_timeouts = may_be_timeouts.then(|| {
            let setup = Setup {
                timeout: Duration::from_hours(1),
                ..setup.clone()
            };
            let load = Load {
                duration: 10 * load.duration,
                ..load.clone()
            };
            self.sample(mechanism, &setup, &load, false).error
        });

        self.checks.push(Check {
            section: self.section,
            mechanism,
            setting,
            clients: Some(load.clients),
            error_percent: sample.error,
            error_without_timeouts,
        });
        sample
    }

    /// Sets the section id for progress labels and checks. Each sweep calls this first.
    pub(crate) fn set_section(&mut self, section: &'static str) {
        self.section = section;
    }

    /// Records a [`Check`] of a prediction other than goodput, and returns its error in percent.
    pub(crate) fn record_check(
        &mut self,
        mechanism: Mechanism,
        setting: String,
        predicted: f64,
        measured: f64,
    ) -> f64 {
        let error_percent = error_percent(predicted, measured);
        self.checks.push(Check {
            section: self.section,
            mechanism,
            setting,
            clients: None,
            error_percent,
            error_without_timeouts: None,
        });
        error_percent
    }
}

/// The colour of a mechanism, by its index in [`Mechanism::ALL`].
pub(crate) fn colour(mechanism: Mechanism) -> usize {
    Mechanism::ALL
        .iter()
        .position(|other| *other == mechanism)
        .unwrap_or(0)
}

/// All mechanisms except the study's control, [`Mechanism::Blind`], which has no concurrency control and loses updates.
pub(crate) fn without_control() -> impl Iterator<Item = Mechanism> {
    Mechanism::ALL
        .into_iter()
        .filter(|mechanism| *mechanism != Mechanism::Blind)
}
