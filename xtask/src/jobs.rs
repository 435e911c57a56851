//! `cargo xtask jobs`: runs queues of popular packages at two distant sites, and checks that each job runs once although the
//! link is cut and each site is killed.
//!
//! Each queue has a script `jobs_NAME` in `crates/quipu/tests/packages`. `jobs_NAME work SITE` runs a worker, and `jobs_NAME add
//! FIRST COUNT` adds jobs. A job writes its number into the file `DONE`.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::thread;
use std::time::{Duration, Instant};

use crate::clients::options::Options;
use crate::clients::scripts::{self, Script};
use crate::clients::sites::Pair;
use crate::command::run_quietly;

/// Jobs that are added at a time.
const JOBS: usize = 40;

/// Longest time of one script, in seconds.
const PATIENCE: u32 = 600;

/// The number of killed sites.
const KILLS: usize = 2;

/// The most jobs that run twice. The partition and each kill can keep both workers from acknowledging their current job.
const AGAIN: usize = 2 * (1 + KILLS);

/// Queues that remove a job with `BRPOP`. They lose it if the reply never arrives, which can happen once for each killed site.
const POPPING: [&str; 2] = ["celery", "sidekiq"];

/// Longest time without another finished job. `rq` looks after a minute for jobs whose worker has gone.
const PAUSE: Duration = Duration::from_mins(3);

/// Runs the selected queues, and returns a table.
pub(crate) fn table(root: &Path, words: &[&str]) -> Result<String, String> {
    let options = Options::parse(root, words)?;
    let scripts = options.select(scripts::with_prefix(root, "jobs")?)?;
    options.prepare(root, &scripts)?;
    let counts = options.run_each(&scripts, |script| Trial::new(root, &options, script)?.run());
    let mut table = "| queue | jobs | lost | run twice |\n|---|---|---|---|\n".to_owned();
    let (mut notes, mut is_good) = (String::new(), true);
    for (Script { package, .. }, count) in scripts.iter().zip(counts) {
        match count {
            Ok(Count { all, missing, again }) => {
                let may_lose = if POPPING.contains(&package.as_str()) { KILLS } else { 0 };
                is_good &= missing.len() <= may_lose && again.len() <= AGAIN;
                let _ = writeln!(table, "| {package} | {all} | {} | {} |", missing.len(), again.len());
                if missing.len() + again.len() > 0 {
                    let _ = writeln!(notes, "{package}: lost {missing:?}, run twice {again:?}");
                }
            }
            Err(error) => {
                is_good = false;
                let _ = writeln!(notes, "{package}: {error}");
            }
        }
    }
    table += &notes;
    if is_good { Ok(table) } else { Err(table) }
}

/// The jobs that did not run once.
struct Count {
    all: usize,
    missing: Vec<usize>,
    again: Vec<usize>,
}

/// Two linked sites, and a worker at each.
struct Trial<'a> {
    root: &'a Path,
    script: &'a Script,
    data: PathBuf,
    pair: Pair,
    workers: Vec<Child>,
    added: usize,
}

impl Drop for Trial<'_> {
    fn drop(&mut self) {
        for worker in &mut self.workers {
            // `timeout` passes the signal on.
            let _ = run_quietly(Command::new("kill").arg(worker.id().to_string()), &[0, 1]);
            let _ = worker.wait();
        }
    }
}

impl<'a> Trial<'a> {
    fn new(root: &'a Path, options: &Options, script: &'a Script) -> Result<Self, String> {
        let data = script.new_directory(root, "faults")?;
        let pair = Pair::start(options, &data, options.round_trip_ms, |_| Ok(()))?;
        let mut trial = Self { root, script, data, pair, workers: Vec::new(), added: 0 };
        for site in 0..2 {
            let worker = trial.start_worker(site)?;
            trial.workers.push(worker);
        }
        Ok(trial)
    }

    /// Starts the script at a site.
    fn start(&self, site: usize, words: &[&str]) -> Result<Child, String> {
        let log = self.data.join(format!("{}{site}.log", words[0]));
        self.script.start(self.root, words, [self.pair.ports()[site]; 2], &log, PATIENCE)
    }

    fn start_worker(&self, site: usize) -> Result<Child, String> {
        self.start(site, &["work", &site.to_string()])
    }

    /// Begins to add jobs at a site.
    fn begin_to_add(&mut self, site: usize) -> Result<Child, String> {
        let first = self.added.to_string();
        self.added += JOBS;
        self.start(site, &["add", &first, &JOBS.to_string()])
    }

    /// Waits until jobs are added.
    fn finish(&self, mut adding: Child) -> Result<(), String> {
        let status = adding.wait();
        let is_done = status.is_ok_and(|status| status.success());
        if is_done {
            Ok(())
        } else {
            Err(format!("cannot add jobs: see the logs in {}", self.data.display()))
        }
    }

    /// Adds jobs at a site.
    fn add(&mut self, site: usize) -> Result<(), String> {
        let adding = self.begin_to_add(site)?;
        self.finish(adding)
    }

    /// Counts how often each job has run.
    fn done(&self) -> BTreeMap<usize, usize> {
        let mut times = BTreeMap::new();
        let lines = fs::read_to_string(self.data.join("done")).unwrap_or_default();
        for job in lines.lines().filter_map(|line| line.parse().ok()) {
            *times.entry(job).or_default() += 1;
        }
        times
    }

    /// Starts the workers again that have ended without their server, as a service manager does.
    fn tend(&mut self) -> Result<(), String> {
        for site in 0..self.workers.len() {
            if !matches!(self.workers[site].try_wait(), Ok(None)) {
                self.workers[site] = self.start_worker(site)?;
            }
        }
        Ok(())
    }

    /// Waits until a share of all jobs has run, or no other one does.
    fn wait(&mut self, share: f64) -> Result<(), String> {
        let (mut last, mut since) = (0, Instant::now());
        loop {
            self.tend()?;
            let done = self.done().len();
            if done as f64 >= share * self.added as f64 || since.elapsed() > PAUSE {
                return Ok(());
            }
            if done > last {
                (last, since) = (done, Instant::now());
            }
            thread::sleep(Duration::from_millis(50));
        }
    }

    fn run(mut self) -> Result<Count, String> {
        let adding = [self.begin_to_add(0)?, self.begin_to_add(1)?];
        adding.into_iter().try_for_each(|adding| self.finish(adding))?;
        self.wait(0.2)?;
        // Queues that add jobs with a script wait for the home.
        let adding = [self.begin_to_add(0)?, self.begin_to_add(1)?];
        self.pair.partition(Duration::from_secs(3));
        adding.into_iter().try_for_each(|adding| self.finish(adding))?;
        for site in [1, 0] {
            self.add(1 - site)?;
            self.wait(0.7)?;
            self.pair.sites[site].kill();
            thread::sleep(Duration::from_secs(1));
            self.pair.sites[site].restart()?;
        }
        self.wait(1.0)?;
        // A job that runs again does so soon.
        thread::sleep(Duration::from_secs(5));
        let times = self.done();
        let missing = (0..self.added).filter(|job| !times.contains_key(job)).collect();
        let again = times.into_iter().filter(|(_, times)| *times > 1).map(|(job, _)| job).collect();
        Ok(Count { all: self.added, missing, again })
    }
}
