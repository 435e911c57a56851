//! The tasks of the course, embedded from `topics/`. The page in the browser is built from the same files.
//!
//! | file | content |
//! |---|---|
//! | `topics/outline.json` | the parts of the course, and the order of their tasks and lessons |
//! | `topics/DIR/task.json` | the options and requirements of a task |
//! | `topics/DIR/text.md` | its [`Text`] |
//! | `topics/DIR/start.*`, `solution.*` | its programs, one for each [`Language`] |
//! | `challenges/` | the text and the starting programs of each [`challenge`], and some solutions |
//! | `runtimes/LANGUAGE/` | the other files of a project |

pub mod challenge;
mod exercise;
mod files;
mod language;
mod text;

use std::sync::LazyLock;

use serde::Deserialize;

pub use exercise::Exercise;
pub use language::Language;
pub use text::Text;

use crate::lesson::ALIASES;

/// A task of the course.
#[derive(Clone, Debug)]
pub struct Task {
    /// The name on the command line and in the page's addresses.
    pub id: &'static str,
    /// The name of its directory, which is an alias of `id`.
    pub directory: &'static str,
    /// The names of the lessons that it practises.
    pub lessons: Vec<String>,
    /// The text of `task.json`, with the options and the requirements.
    pub json: &'static str,
}

/// A part of the course.
#[derive(Clone, Debug, Deserialize)]
pub struct Part {
    /// The heading.
    pub title: String,
    /// The directories of its tasks and the names of its lessons, in order.
    items: Vec<String>,
}

/// Returns the parts of the course, in order.
pub fn parts() -> &'static [Part] {
    static PARTS: LazyLock<Vec<Part>> = LazyLock::new(|| {
        let outline = files::definition("topics/outline.json").unwrap_or_default();
        serde_json::from_str(outline).expect("the embedded outline is valid")
    });
    &PARTS
}

/// Returns all tasks, in order.
pub fn all() -> &'static [Task] {
    static TASKS: LazyLock<Vec<Task>> = LazyLock::new(|| {
        let load = |directory: &'static String| {
            let definition = files::definition(&format!("topics/{}/task.json", id_of(directory)))?;
            Some(Task::parse(directory, definition).expect("the embedded tasks are valid"))
        };
        parts()
            .iter()
            .flat_map(|part| &part.items)
            .filter_map(load)
            .collect()
    });
    &TASKS
}

/// Finds a task by its id or its directory.
pub fn find(name: &str) -> Option<&'static Task> {
    all()
        .iter()
        .find(|task| task.id == name || task.directory == name)
}

fn id_of(name: &'static str) -> &'static str {
    ALIASES
        .iter()
        .find(|(alias, _)| *alias == name)
        .map_or(name, |(_, id)| id)
}

impl Part {
    /// Returns its tasks, in order.
    pub fn tasks(&self) -> impl Iterator<Item = &'static Task> {
        self.items
            .iter()
            .filter_map(|item| all().iter().find(|task| task.directory == item))
    }
}

impl Task {
    fn parse(directory: &'static str, json: &'static str) -> serde_json::Result<Self> {
        #[derive(Deserialize)]
        struct Fields {
            lessons: Vec<String>,
        }

        let Fields { lessons } = serde_json::from_str(json)?;
        let id = id_of(directory);
        Ok(Self {
            id,
            directory,
            lessons,
            json,
        })
    }

    /// Returns the title, the problem, the hints and the explanation.
    pub fn text(&self) -> Text {
        Text(files::text(&format!("topics/{}/text.md", self.id)).unwrap_or_default())
    }

    /// Returns the file that a learner starts with.
    pub fn start(&self, language: Language) -> Option<&'static str> {
        self.source("start", language)
    }

    /// Returns the solution.
    pub fn solution(&self, language: Language) -> Option<&'static str> {
        self.source("solution", language)
    }

    fn source(&self, stem: &str, language: Language) -> Option<&'static str> {
        files::source(&format!(
            "topics/{}/{stem}.{}",
            self.id,
            language.extension()
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_task_appears_once_in_the_outline() {
        let mut outlined: Vec<_> = all().iter().map(|task| task.id).collect();
        let mut directories: Vec<_> = files::task_directories().collect();
        outlined.sort_unstable();
        directories.sort_unstable();
        assert_eq!(outlined, directories);
    }

    #[test]
    fn a_task_is_found_by_its_id_and_by_its_directory() {
        assert_eq!(
            find("maximum").map(|task| task.directory),
            Some("one-per-node")
        );
        assert_eq!(find("one-per-node").map(|task| task.id), Some("maximum"));
        assert!(find("fences").is_none());
    }

    #[test]
    fn every_task_has_a_text_and_hints_in_every_language() {
        for task in all() {
            let text = task.text();
            assert!(
                !text.title().is_empty() && !text.problem().is_empty(),
                "{}",
                task.id
            );
            assert!(
                text.section("Task").is_some() && text.section("Solution").is_some(),
                "{}",
                task.id
            );
            assert!(
                Language::ALL
                    .iter()
                    .all(|language| !text.hints(*language).is_empty()),
                "{}",
                task.id
            );
        }
    }
}
