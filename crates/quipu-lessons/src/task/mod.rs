//! The tasks of the course, embedded from `topics/`. The page in the browser is built from the same files.
//!
//! | file | content |
//! |---|---|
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

pub use exercise::Exercise;
pub use language::Language;
pub(crate) use text::split_step;
pub use text::{Text, replace_links};

use crate::outline::{self, Topic};

/// A task of the course.
#[derive(Clone, Debug)]
pub struct Task {
    /// The name on the command line and in the page's addresses.
    pub id: &'static str,
    /// The text of `task.json`, with the options and the requirements.
    pub json: &'static str,
}

/// Returns all tasks, in order.
pub fn all() -> &'static [Task] {
    static TASKS: LazyLock<Vec<Task>> = LazyLock::new(|| {
        let load = |topic: &'static Topic| {
            let json = files::definition(&format!("topics/{}/task.json", topic.name))?;
            Some(Task {
                id: &topic.name,
                json,
            })
        };
        outline::topics().filter_map(load).collect()
    });
    &TASKS
}

/// Finds a task by the name of its topic.
pub fn find(name: &str) -> Option<&'static Task> {
    all().iter().find(|task| task.id == name)
}

impl Task {
    /// Returns the title, the problem, the hints and the explanation.
    pub fn text(&self) -> Text {
        Text::of_topic(self.id)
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
    fn every_task_has_a_text_and_hints_in_every_language() {
        for task in all() {
            let text = task.text();
            assert!(
                !text.title().is_empty() && !text.teaching().is_empty(),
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
