//! The parts and topics of the course, from `topics/outline.json`. The browser reads the same file.
//!
//! A *topic* is a directory of `topics/`. Its text teaches one idea, and its *lesson* measures how often the mistake
//! and the fix of that text fail. Most topics also have a *task*, in which the learner repairs a node.

use std::sync::LazyLock;

use serde::Deserialize;

/// A part of the course.
#[derive(Clone, Debug, Deserialize)]
pub struct Part {
    /// The name in code.
    pub id: String,
    /// The heading.
    pub title: String,
    /// An introduction.
    pub about: String,
    /// Its topics, in order.
    pub topics: Vec<Topic>,
}

/// A topic of the course.
#[derive(Clone, Debug, Deserialize)]
pub struct Topic {
    /// The name of its directory, on the command line and in addresses.
    pub name: String,
    /// A summary in one line.
    pub summary: String,
    /// Another name that saved progress and links to the browser course may have for it.
    pub formerly: Option<String>,
    /// The task or challenge that practises it, if it has no task of its own.
    exercise: Option<String>,
}

impl Topic {
    /// Returns the id of the task or challenge that practises it.
    pub fn exercise(&self) -> &str {
        self.exercise.as_ref().unwrap_or(&self.name)
    }

    /// True if it has a task of its own.
    pub const fn has_task(&self) -> bool {
        self.exercise.is_none()
    }

    /// Returns the topic that follows it in the outline.
    pub fn next(&self) -> Option<&'static Self> {
        topics().skip_while(|topic| topic.name != self.name).nth(1)
    }
}

/// Returns the parts, in order.
pub fn parts() -> &'static [Part] {
    static PARTS: LazyLock<Vec<Part>> = LazyLock::new(|| {
        serde_json::from_str(include_str!("../topics/outline.json"))
            .expect("the embedded outline is valid")
    });
    &PARTS
}

/// Returns all topics, in order.
pub fn topics() -> impl Iterator<Item = &'static Topic> {
    parts().iter().flat_map(|part| &part.topics)
}

/// Finds a topic by its name.
pub fn find(name: &str) -> Option<&'static Topic> {
    topics().find(|topic| topic.name == name)
}
