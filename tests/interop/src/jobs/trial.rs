//! A *trial*: one run of a job queue package, such as `rq`, with its sites, workers, producers and faults.
//!
//! The *script* is the program that uses the package. Its arguments make it a worker or a producer.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail, ensure};

use crate::clients::options::Options;
use crate::clients::scripts::{self, Script};
use crate::clients::sites::{Cluster, Site};

/// The number of jobs that each producer adds.
const JOBS: usize = 40;

/// The timeout of one script, in seconds.
const SCRIPT_TIMEOUT: u32 = 600;

/// The maximum wait for the next finished job. `rq` takes a minute to recover the jobs of a lost worker.
const STALL_TIMEOUT: Duration = Duration::from_mins(3);

/// The number of jobs that must finish after a kill to show that the workers run again. It exceeds the number that they
/// can have prefetched.
const JOBS_AFTER_OUTAGE: usize = 12;

/// The number of keys with which a site restarts, so that its clients find it loading.
const STORED_KEYS: usize = 100_000;

/// The time without a majority. Subscribers are disconnected meanwhile, and subscribe again by themselves.
const OUTAGE: Duration = Duration::from_secs(10);

/// The outcome of a trial.
pub(super) struct Count {
    pub(super) added: usize,
    /// The numbers of the jobs that never ran.
    pub(super) missing: Vec<usize>,
    /// The numbers of the jobs that ran more than once.
    pub(super) repeated: Vec<usize>,
    /// The longest time without a finished job from the kill of the home until `JOBS_AFTER_OUTAGE` more jobs had
    /// finished. `None` without `--failover`.
    pub(super) outage: Option<Duration>,
}

/// Linked sites and their workers.
pub(super) struct Trial<'a> {
    root: &'a Path,
    script: &'a Script,
    data: PathBuf,
    cluster: Cluster,
    /// The workers, each with its site.
    workers: Vec<(usize, Child)>,
    /// True if workers that exit are restarted, as by a service manager.
    restarts_workers: bool,
    /// The number of jobs given to producers so far. Jobs are numbered from 0.
    added: usize,
}

impl Drop for Trial<'_> {
    fn drop(&mut self) {
        for (_, worker) in &mut self.workers {
            scripts::stop(worker);
        }
    }
}

impl<'a> Trial<'a> {
    /// Starts the cluster in a new directory.
    pub(super) fn new(root: &'a Path, options: &Options, script: &'a Script) -> Result<Self> {
        let run = if options.has_outages {
            "outages"
        } else if options.has_failover {
            "failover"
        } else {
            "faults"
        };
        let data = script.new_directory(run);
        // socket.io does not send an event again that a site without its home has refused.
        let configure = |home: &Site| match &*script.package {
            "socketio" if !options.has_failover => home.set_mode("socket.io", "DECISIONS"),
            _ => Ok(()),
        };
        let cluster = Cluster::start(options, &data, options.round_trip_ms, configure)?;
        Ok(Self {
            root,
            script,
            data,
            cluster,
            workers: Vec::new(),
            restarts_workers: false,
            added: 0,
        })
    }

    /// Partitions two sites, and kills and restarts each.
    pub(super) fn run_with_restarts(mut self) -> Result<Count> {
        self.restarts_workers = true;
        self.start_workers(&[0, 1])?;
        self.add_jobs(&[0, 1])?;
        self.wait_for_share(0.2)?;

        // Producers retry until they can reach the home, so they are joined after the partition.
        let producers = self.start_producers(&[0, 1])?;
        self.cluster.partition(Duration::from_secs(3));
        self.join_producers(producers)?;

        for site in [1, 0] {
            self.add_jobs(&[1 - site])?;
            self.wait_for_share(0.7)?;
            self.cluster.sites[site].kill();
            thread::sleep(Duration::from_secs(1));
            self.cluster.sites[site].restart()?;
        }

        self.finish(None)
    }

    /// Kills the elected home of three sites while jobs are added and run. Neither it nor any worker is restarted.
    pub(super) fn run_with_failover(mut self, has_worker_at_home: bool) -> Result<Count> {
        self.start_workers(if has_worker_at_home {
            &[1, 2, 0]
        } else {
            &[1, 2]
        })?;
        self.add_jobs(&[1, 2])?;
        self.add_jobs(&[0, 0])?;

        let first = self.added;
        let producers = self.start_producers(&[1, 2])?;
        // A producer takes seconds to start. Until then the queue can be empty, and the kill would hit an idle home.
        self.wait_until(|done| done.keys().any(|job| *job >= first))?;
        if self.run_counts().len() + JOBS_AFTER_OUTAGE > self.added {
            bail!("too few jobs are left to kill the home under load");
        }

        let home = &mut self.cluster.sites[0];
        ensure!(home.is_leader(), "the first site is no longer the home");
        home.kill();
        let outage = self.measure_outage();

        self.join_producers(producers)?;
        self.finish(Some(outage))
    }

    /// Restarts the site of both workers with [`STORED_KEYS`] keys, and then cuts all links for [`OUTAGE`]. Fails if a
    /// worker exits, unless it `may_exit`.
    pub(super) fn run_with_outages(mut self, may_exit: bool) -> Result<Count> {
        self.restarts_workers = may_exit;
        self.cluster.sites[0].wait_until_leader()?;
        self.cluster.sites[1].fill(STORED_KEYS)?;
        self.start_workers(&[1, 1])?;

        self.add_jobs(&[0, 0])?;
        self.wait_for_share(0.5)?;
        let site = &mut self.cluster.sites[1];
        site.kill();
        site.restart()?;
        ensure!(site.has_loaded_slowly(), "the restart was too quick");
        self.resume("the restart")?;

        self.cluster.partition(OUTAGE);
        self.resume("the outage")?;
        self.finish(None)
    }

    /// Waits until the cluster works again, and until the workers have taken some new jobs.
    fn resume(&mut self, fault: &str) -> Result<()> {
        for site in &self.cluster.sites {
            site.wait_for("SET probe 1", "+OK")?;
        }
        let first = self.added;
        self.add_jobs(&[0])?;

        let mut workers = self.workers.iter_mut();
        let are_running = workers.all(|(_, worker)| matches!(worker.try_wait(), Ok(None)));
        ensure!(
            are_running || self.restarts_workers,
            "a worker has exited after {fault}: see the logs in {}",
            self.data.display()
        );
        self.wait_until(|done| done.keys().any(|job| *job >= first))
    }

    fn start_workers(&mut self, sites: &[usize]) -> Result<()> {
        for site in sites {
            let worker = self.start_worker(*site, self.workers.len())?;
            self.workers.push((*site, worker));
        }
        Ok(())
    }

    /// Starts the script at a site.
    fn start_script(&self, site: usize, args: &[&str]) -> Result<Child> {
        let log = self.data.join(format!("{}{site}.log", args[0]));
        self.script.start(
            self.root,
            args,
            [self.cluster.sites[site].port; 2],
            &log,
            SCRIPT_TIMEOUT,
        )
    }

    fn start_worker(&self, site: usize, number: usize) -> Result<Child> {
        self.start_script(site, &["work", &number.to_string()])
    }

    /// Starts a producer at each of the sites.
    fn start_producers(&mut self, sites: &[usize]) -> Result<Vec<Child>> {
        let start = |site: &usize| {
            let first = self.added.to_string();
            self.added += JOBS;
            self.start_script(*site, &["add", &first, &JOBS.to_string()])
        };
        sites.iter().map(start).collect()
    }

    /// Waits until the producers have added their jobs.
    fn join_producers(&self, producers: Vec<Child>) -> Result<()> {
        let statuses: Vec<_> = producers
            .into_iter()
            .map(|mut producer| producer.wait())
            .collect();
        if statuses
            .into_iter()
            .all(|status| status.is_ok_and(|status| status.success()))
        {
            Ok(())
        } else {
            Err(anyhow!(
                "cannot add jobs: see the logs in {}",
                self.data.display()
            ))
        }
    }

    /// Adds [`JOBS`] jobs at each of the sites, and waits until they are queued.
    fn add_jobs(&mut self, sites: &[usize]) -> Result<()> {
        let producers = self.start_producers(sites)?;
        self.join_producers(producers)
    }

    /// Returns how often each job has run, by job number. Jobs that have not run are absent.
    fn run_counts(&self) -> BTreeMap<usize, usize> {
        let mut times = BTreeMap::new();
        let lines = fs::read_to_string(self.data.join("done")).unwrap_or_default();
        for job in lines.lines().filter_map(|line| line.parse().ok()) {
            *times.entry(job).or_default() += 1;
        }
        times
    }

    /// Restarts the workers that have exited, as some do when their server is killed.
    fn restart_exited_workers(&mut self) -> Result<()> {
        for number in 0..self.workers.len() {
            let (site, worker) = &mut self.workers[number];
            let site = *site;
            if !matches!(worker.try_wait(), Ok(None)) {
                self.workers[number].1 = self.start_worker(site, number)?;
            }
        }
        Ok(())
    }

    /// Waits until a `share` (0 to 1) of the added jobs has run, or until progress stalls.
    fn wait_for_share(&mut self, share: f64) -> Result<()> {
        let enough = share * self.added as f64;
        self.wait_until(|done| done.len() as f64 >= enough)
    }

    /// Waits until the [run counts](Self::run_counts) meet a condition, and meanwhile restarts workers if that is
    /// enabled.
    ///
    /// Also returns `Ok` after [`STALL_TIMEOUT`] without progress. The final count then shows the missing jobs.
    fn wait_until(&mut self, is_enough: impl Fn(&BTreeMap<usize, usize>) -> bool) -> Result<()> {
        let mut last = 0;
        let mut last_progress = Instant::now();
        loop {
            if self.restarts_workers {
                self.restart_exited_workers()?;
            }

            let done = self.run_counts();
            if is_enough(&done) || last_progress.elapsed() > STALL_TIMEOUT {
                return Ok(());
            }
            if done.len() > last {
                last = done.len();
                last_progress = Instant::now();
            }
            thread::sleep(Duration::from_millis(50));
        }
    }

    /// Waits for the next [`JOBS_AFTER_OUTAGE`] jobs to finish, and returns the longest time without a finished job.
    fn measure_outage(&self) -> Duration {
        let mut last = self.run_counts().len();
        let mut last_progress = Instant::now();
        let mut longest = Duration::ZERO;
        let enough = self.added.min(last + JOBS_AFTER_OUTAGE);

        while last < enough && longest < STALL_TIMEOUT {
            thread::sleep(Duration::from_millis(20));
            longest = longest.max(last_progress.elapsed());
            let done = self.run_counts().len();
            if done > last {
                last = done;
                last_progress = Instant::now();
            }
        }
        longest
    }

    /// Waits for the remaining jobs, and returns the outcome.
    fn finish(mut self, outage: Option<Duration>) -> Result<Count> {
        self.wait_for_share(1.0)?;
        // Give duplicate runs time to appear.
        thread::sleep(Duration::from_secs(5));

        let times = self.run_counts();
        let missing = (0..self.added)
            .filter(|job| !times.contains_key(job))
            .collect();
        let repeated = times
            .into_iter()
            .filter(|(_, times)| *times > 1)
            .map(|(job, _)| job)
            .collect();
        Ok(Count {
            added: self.added,
            missing,
            repeated,
            outage,
        })
    }
}
