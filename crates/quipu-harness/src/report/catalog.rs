//! The index of a *store*, which is Jepsen's name for the directory with all runs: `store/WORKLOAD/RUN`. The index
//! consists of a page that lists the runs, and of Jepsen's symlinks to the newest ones.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use serde::Deserialize;
use serde_json::Value as Json;

use super::page::{ListedRun, Verdict, render_list, subject};
use super::store::StoreError;
use crate::check::Goal;
use crate::history::Options;

/// The name of the store's directory.
pub const NAME: &str = "store";

/// The subdirectories in which a challenge saves a failure that its official run may lack. The list shows that failure.
pub const SEARCH: &str = "search";
/// See [`SEARCH`].
pub const PLACED_FAULT: &str = "placed-fault";
/// See [`SEARCH`].
pub const SEEDED_RUN: &str = "seeded-run";

/// The page lists this many runs.
const MAX_LISTED: usize = 1000;

/// The index of one store.
#[derive(Clone, Debug)]
pub struct Catalog {
    path: PathBuf,
}

/// The listed parts of `results.json`.
#[derive(Deserialize)]
struct Results {
    #[serde(rename = "valid?")]
    valid: Json,
    #[serde(rename = "crashed?", default)]
    crashed: bool,
    #[serde(rename = "interrupted?", default)]
    interrupted: bool,
    node: String,
    seed: Option<u64>,
    #[serde(default)]
    options: Json,
    stats: Stats,
    #[serde(rename = "failure-kinds", default)]
    failure_kinds: Vec<String>,
    #[serde(default)]
    causes: Vec<ListedCause>,
    #[serde(default)]
    challenge: ListedGoals,
}

#[derive(Default, Deserialize)]
struct ListedGoals {
    #[serde(default)]
    goals: Vec<ListedGoal>,
}

#[derive(Deserialize)]
struct ListedGoal {
    goal: String,
    status: String,
}

#[derive(Deserialize)]
struct ListedCause {
    sentence: String,
    sure: bool,
}

#[derive(Deserialize)]
struct Stats {
    count: u64,
}

impl Results {
    /// The reason why a run is not valid: its proven cause, or else its kinds of failure and the goals that it misses.
    fn remark(&self) -> String {
        if self.crashed {
            return "a node exited".into();
        }
        if self.interrupted {
            return "interrupted".into();
        }
        if let Some(cause) = self.causes.first().filter(|it| it.sure) {
            return cause.sentence.clone();
        }

        let goals = self.challenge.goals.iter();
        let missed = goals.filter(|it| it.status == "missed");
        let missed = missed.map(|it| format!("missed \"{}\"", it.goal));
        let kinds = self.failure_kinds.iter().filter(|it| *it != Goal::MISSED);
        kinds.cloned().chain(missed).collect::<Vec<_>>().join("; ")
    }
}

impl Catalog {
    /// The catalog that lists a run. `None` if the run's directory is not of the form `store/WORKLOAD/RUN`.
    pub fn of(run: &Path) -> Option<Self> {
        let path = run.ancestors().nth(2)?;
        // `store/latest/analysis` is in the directory of a run, behind a link.
        let is_run = path.file_name()? == NAME && !run.parent()?.is_symlink();
        is_run.then(|| Self {
            path: path.to_path_buf(),
        })
    }

    /// Links `current` to a run that begins, so that its logs can be followed.
    pub fn begin(&self, run: &Path) {
        self.link("current", run);
    }

    /// Links `latest` and `WORKLOAD/latest` to a run that has ended, and rewrites the page of the newest runs.
    pub fn end(&self, run: &Path) -> Result<(), StoreError> {
        self.link("latest", run);
        if let Some(workload) = run.parent().and_then(Path::file_name) {
            self.link(Path::new(workload).join("latest"), run);
        }
        self.write_page()
    }

    /// Rewrites the page of the newest runs.
    pub fn write_page(&self) -> Result<(), StoreError> {
        let page = self.path.join("index.html");
        let temporary = temporary_beside(&page);
        let written = fs::write(&temporary, render_list(&self.runs(), MAX_LISTED));
        written
            .and_then(|()| fs::rename(&temporary, &page))
            .map_err(|error| StoreError::new(&page, error))
    }

    /// The runs, newest first. Directories without readable results are left out.
    fn runs(&self) -> Vec<ListedRun> {
        let mut found: Vec<(SystemTime, PathBuf)> = Vec::new();
        // With `--out`, a run may stand in the place of a workload.
        let runs = subdirectories(&self.path).into_iter().flat_map(|child| {
            if results_of(&child).is_empty() {
                subdirectories(&child)
            } else {
                vec![child]
            }
        });
        for run in runs.flat_map(|run| results_of(&run)) {
            let modified = run
                .join("results.json")
                .metadata()
                .and_then(|file| file.modified());
            found.extend(modified.ok().map(|modified| (modified, run)));
        }
        found.sort();
        found
            .iter()
            .rev()
            .filter_map(|(modified, run)| self.read_listed_run(*modified, run))
            .collect()
    }

    /// Reads the entry for the list from a run's `results.json`, which was last written at `modified`.
    fn read_listed_run(&self, modified: SystemTime, run: &Path) -> Option<ListedRun> {
        let text = fs::read_to_string(run.join("results.json")).ok()?;
        let results: Results = serde_json::from_slice(text.as_bytes()).ok()?;
        let path = run.strip_prefix(&self.path).ok()?.to_str()?;

        let verdict = match results.valid {
            Json::Bool(true) => Verdict::Valid,
            Json::Bool(false) => Verdict::Invalid,
            _ => Verdict::Unknown,
        };
        let remark = results.remark();
        let options = Options::deserialize(&results.options)
            .ok()
            .filter(|it| it.challenge.is_some());
        let workload = path.split('/').next()?;

        Some(ListedRun {
            path: path.to_owned(),
            workload: options.map_or_else(|| workload.to_owned(), |options| subject(&options)),
            node: results.node,
            seed: results.seed,
            verdict,
            remark,
            operations: results.stats.count,
            ended: modified.duration_since(UNIX_EPOCH).ok()?.as_secs(),
        })
    }

    /// Atomically points the symlink `name` at a run. Errors are ignored: the file system may lack symlinks, or a real
    /// directory may have this name.
    fn link(&self, name: impl AsRef<Path>, run: &Path) {
        let link = self.path.join(name);
        let Some(target) = run.strip_prefix(link.parent().unwrap_or(&self.path)).ok() else {
            return;
        };
        let temporary = temporary_beside(&link);
        let _ = std::os::unix::fs::symlink(target, &temporary)
            .and_then(|()| fs::rename(&temporary, &link));
        let _ = fs::remove_file(&temporary);
    }
}

/// The directories at or in that of a run whose results are listed. If a challenge has saved another failure, its official
/// run is listed only if that has failed too, so that no row contradicts the verdict.
fn results_of(run: &Path) -> Vec<PathBuf> {
    let verdict = |dir: &Path| {
        let text = fs::read(dir.join("results.json")).ok()?;
        Some(serde_json::from_slice::<Results>(&text).ok()?.valid)
    };
    let has_results = |dir: &Path| dir.join("results.json").exists();
    let mut failures = [SEARCH, PLACED_FAULT, SEEDED_RUN]
        .into_iter()
        .map(|name| run.join(name));

    match failures.find(|dir| has_results(dir)) {
        Some(failure) if verdict(run) == Some(Json::Bool(false)) => vec![failure, run.to_owned()],
        Some(failure) => vec![failure],
        None => Vec::from_iter(has_results(run).then(|| run.to_owned())),
    }
}

/// A unique name for a temporary file that will replace `path`. It must be unique because several runs may end at once,
/// in one process or in several.
fn temporary_beside(path: &Path) -> PathBuf {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let number = COUNT.fetch_add(1, Ordering::Relaxed);
    path.with_file_name(format!(".draft-{}-{number}", std::process::id()))
}

/// The directories in a directory. Links are left out.
fn subdirectories(path: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let is_directory = |entry: &fs::DirEntry| entry.file_type().is_ok_and(|kind| kind.is_dir());
    entries
        .filter(is_directory)
        .map(|entry| entry.path())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_may_end_at_the_same_time() {
        let directory = std::env::temp_dir().join(format!("quipu-catalog-{}", std::process::id()));
        let catalog = Catalog {
            path: directory.join(NAME),
        };
        let runs: Vec<_> = (0..4)
            .map(|run| catalog.path.join("echo").join(run.to_string()))
            .collect();
        for run in &runs {
            fs::create_dir_all(run).unwrap();
        }
        let catalog = &catalog;
        let ends = |run| (0..200).try_for_each(|_| catalog.end(run));
        let ended: Vec<_> = std::thread::scope(|scope| {
            let threads: Vec<_> = runs
                .iter()
                .map(|run| scope.spawn(move || ends(run)))
                .collect();
            threads
                .into_iter()
                .map(|thread| thread.join().unwrap())
                .collect()
        });
        assert!(ended.iter().all(Result::is_ok), "{ended:?}");
        let left: Vec<_> = fs::read_dir(&catalog.path)
            .unwrap()
            .map(|entry| entry.unwrap().file_name())
            .collect();
        fs::remove_dir_all(&directory).unwrap();
        assert_eq!(
            left.len(),
            3,
            "only the page, the workload and `latest` stay: {left:?}"
        );
    }
}
