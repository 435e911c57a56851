//! `cargo xtask jobs`: runs queues of popular packages at two sites, and checks that each job runs once although the link is
//! cut and each site is killed.
//!
//! Each queue has a script `jobs_NAME` in `crates/quipu/tests/packages`. `jobs_NAME work` runs a worker, and `jobs_NAME add FIRST
//! COUNT` adds jobs. A job writes its number into the file `DONE`.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::{self, File, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use crate::clients::{Site, command, install};
use crate::command::run_quietly;
use crate::steps::build_quipu;

#[expect(dead_code, clippy::unwrap_used, reason = "the file belongs to tests")]
#[path = "../../crates/quipu/tests/serve/proxy.rs"]
mod proxy;
use proxy::Proxy;

/// Jobs that are added at a time.
const JOBS: usize = 40;

/// Longest time of one script, in seconds.
const PATIENCE: u32 = 600;

/// Most jobs that run again. Each killed site has a worker, which cannot confirm the job that it has in hand.
const AGAIN: usize = 2;

/// Longest time without another finished job. `rq` looks after a minute for jobs whose worker has gone.
const PAUSE: Duration = Duration::from_mins(3);

/// Runs the queues with these names, or all of them, and returns a table.
pub(crate) fn table(root: &Path, words: &[&str]) -> Result<String, String> {
    build_quipu(root)?;
    let folder = root.join("target/clients");
    install(root, &folder)?;
    let mut table = "| queue | jobs | never run | run again |\n|---|---|---|---|\n".to_owned();
    let (mut jobs, mut is_good) = (String::new(), true);
    for script in scripts(&folder)? {
        let name = script.file_stem().unwrap_or_default().to_string_lossy().replace("jobs_", "");
        if !words.is_empty() && !words.contains(&name.as_str()) {
            continue;
        }
        let Count { all, missing, again } = Trial::new(root, &folder, script)?.run()?;
        is_good &= missing.is_empty() && again.len() <= AGAIN;
        let _ = writeln!(table, "| {name} | {all} | {} | {} |", missing.len(), again.len());
        if missing.len() + again.len() > 0 {
            let _ = writeln!(jobs, "{name}: never run {missing:?}, run again {again:?}");
        }
    }
    table += &jobs;
    if is_good { Ok(table) } else { Err(table) }
}

fn scripts(folder: &Path) -> Result<Vec<PathBuf>, String> {
    let mut scripts = Vec::new();
    for language in ["python", "javascript"] {
        let entries = fs::read_dir(folder.join(language)).map_err(|error| error.to_string())?;
        let paths = entries.filter_map(|entry| Some(entry.ok()?.path()));
        let is_queue =
            |path: &PathBuf| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("jobs_"));
        scripts.extend(paths.filter(is_queue));
    }
    scripts.sort();
    Ok(scripts)
}

/// The jobs that did not run once.
struct Count {
    all: usize,
    missing: Vec<usize>,
    again: Vec<usize>,
}

/// Two linked sites, and a worker at each.
struct Trial {
    folder: PathBuf,
    script: PathBuf,
    data: PathBuf,
    proxies: [Proxy; 2],
    sites: [Site; 2],
    workers: Vec<Child>,
    added: usize,
}

impl Drop for Trial {
    fn drop(&mut self) {
        for worker in &mut self.workers {
            // `timeout` passes the signal on.
            let _ = run_quietly(std::process::Command::new("kill").arg(worker.id().to_string()), &[0, 1]);
            let _ = worker.wait();
        }
    }
}

impl Trial {
    fn new(root: &Path, folder: &Path, script: PathBuf) -> Result<Self, String> {
        let data = folder.join("jobs").join(script.file_stem().unwrap_or_default());
        let _ = fs::remove_dir_all(&data);
        fs::create_dir_all(&data).map_err(|error| format!("cannot create {}: {error}", data.display()))?;
        let proxies = [Proxy::start(), Proxy::start()];
        let address = |proxy: &Proxy| format!("127.0.0.1:{}", proxy.port);
        let announce = |proxy| ["--announce".to_owned(), address(proxy)];
        let paris = Site::start(root, &data, "paris", &announce(&proxies[0]))?;
        proxies[0].lead_to(paris.port);
        let peer = ["--peer".to_owned(), address(&proxies[0])];
        let tokyo = Site::start(root, &data, "tokyo", &[announce(&proxies[1]), peer].concat())?;
        proxies[1].lead_to(tokyo.port);
        let sites = [paris, tokyo];
        let mut trial =
            Self { folder: folder.to_owned(), script, data, proxies, sites, workers: Vec::new(), added: 0 };
        for site in 0..2 {
            let worker = trial.start(site, &["work"])?;
            trial.workers.push(worker);
        }
        Ok(trial)
    }

    /// Starts the script at a site.
    fn start(&self, site: usize, words: &[&str]) -> Result<Child, String> {
        let log = self.data.join(format!("{}{site}.log", words[0]));
        let output = OpenOptions::new().create(true).append(true).open(&log);
        let output = output.and_then(|file| Ok((file.try_clone()?, file)));
        let (out, err) = output.map_err(|error| format!("cannot write {}: {error}", log.display()))?;
        let url = format!("redis://127.0.0.1:{}", self.sites[site].port);
        let mut command = command(&self.folder, &self.script, PATIENCE);
        command.args(words).env("DONE", self.data.join("done")).env("SITE", site.to_string());
        command.envs(["REDIS_URL", "REDIS_URL2"].map(|name| (name, &url)));
        command.stdin(Stdio::null()).stdout(out).stderr(err);
        command.spawn().map_err(|error| format!("cannot start {}: {error}", self.script.display()))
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
                self.workers[site] = self.start(site, &["work"])?;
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
        File::create(self.data.join("done"))
            .map_err(|error| format!("cannot write the finished jobs: {error}"))?;
        for site in [0, 1] {
            self.add(site)?;
        }
        self.wait(0.2)?;
        self.proxies.iter().for_each(Proxy::cut);
        // Queues that add jobs with a script wait for the home.
        let adding = [self.begin_to_add(0)?, self.begin_to_add(1)?];
        thread::sleep(Duration::from_secs(3));
        self.proxies.iter().for_each(Proxy::heal);
        adding.into_iter().try_for_each(|adding| self.finish(adding))?;
        for site in [1, 0] {
            self.add(1 - site)?;
            self.wait(0.7)?;
            self.sites[site].kill();
            thread::sleep(Duration::from_secs(1));
            self.sites[site].restart()?;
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
