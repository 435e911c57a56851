//! The completed lessons and solved exercises: one per line, in a file in the user's state directory.
//!
//! A lesson's line is its name. An exercise's line is `solved` and its id.
//! An unreadable file counts as empty, and a failed write is ignored. Neither is reported.

use std::collections::BTreeSet;
use std::env::var_os;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use quipu_lessons::outline::{self, Topic};
use quipu_lessons::task::{self, Exercise};

const SOLVED: &str = "solved ";

/// The learner's progress. It holds the path of the file, or `None` if nothing is recorded.
pub(crate) struct Progress(Option<PathBuf>);

impl Progress {
    /// Returns the progress that is kept in `$XDG_STATE_HOME/quipu` or `~/.local/state/quipu`.
    pub(crate) fn of_user() -> Self {
        let given = var_os("XDG_STATE_HOME")
            .map(PathBuf::from)
            .filter(|path| path.is_absolute());
        let state = given.or_else(|| Some(Path::new(&var_os("HOME")?).join(".local/state")));
        Self(state.map(|state| state.join("quipu").join("lessons")))
    }

    /// Returns a progress that is always empty, and records nothing.
    pub(crate) const fn disabled() -> Self {
        Self(None)
    }

    /// The lines of the file.
    fn lines(&self) -> BTreeSet<String> {
        let text = self
            .0
            .as_ref()
            .and_then(|path| fs::read_to_string(path).ok())
            .unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    /// The topics whose lessons are completed.
    pub(crate) fn read_topics(&self) -> impl Iterator<Item = &'static Topic> {
        let lines = self.lines();
        outline::topics().filter(move |topic| {
            lines.contains(&topic.name) || topic.formerly.iter().any(|name| lines.contains(name))
        })
    }

    /// The ids of the solved exercises.
    pub(crate) fn solved(&self) -> BTreeSet<String> {
        self.lines()
            .iter()
            .filter_map(|line| line.strip_prefix(SOLVED))
            .map(str::to_owned)
            .collect()
    }

    /// Returns the first unsolved exercise after `current`, or else the first one before it.
    pub(crate) fn next_unsolved(&self, current: Option<Exercise>) -> Option<Exercise> {
        let solved = self.solved();
        let current = current.map(Exercise::id);
        let is_current = |exercise: &Exercise| Some(exercise.id()) == current;
        let later = Exercise::all().skip_while(|exercise| !is_current(exercise));
        later
            .chain(Exercise::all())
            .find(|exercise| !is_current(exercise) && !solved.contains(&exercise.id()))
    }

    /// The numbers of solved tasks and challenges, as a sentence.
    pub(crate) fn summary(&self) -> String {
        let solved = self.solved();
        let all = Exercise::all()
            .filter(|exercise| solved.contains(&exercise.id()))
            .count();
        let tasks = task::all()
            .iter()
            .filter(|task| solved.contains(task.id))
            .count();

        let task_count = task::all().len();
        let count = Exercise::all().count();
        format!(
            "Solved: {tasks} of {task_count} tasks, {} of {} challenges.",
            all - tasks,
            count - task_count
        )
    }

    /// Records a solved exercise.
    pub(crate) fn record_solved(&self, exercise: Exercise) {
        self.record_line(&format!("{SOLVED}{}", exercise.id()));
    }

    /// Appends a line, unless the file has it. A lesson's line is its name.
    pub(crate) fn record_line(&self, name: &str) {
        let Some(path) = &self.0 else { return };
        if !self.lines().contains(name) {
            // Appending loses no line of a command that runs at the same time.
            let append = |mut file: File| file.write_all(format!("{name}\n").as_bytes());
            // The command itself has succeeded, so a write error is ignored.
            let _ = path.parent().map(fs::create_dir_all);
            let _ = File::options()
                .create(true)
                .append(true)
                .open(path)
                .and_then(append);
        }
    }
}
