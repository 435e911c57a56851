//! [`Exercise`], the common interface of the course's tasks and the Gossip Glomers challenges.

use quipu_harness::history::Challenge;

use super::{Language, Task, Text, challenge};
use crate::outline;

/// A task of the course or a challenge of Gossip Glomers.
#[derive(Clone, Copy, Debug)]
pub enum Exercise {
    /// A task.
    Task(&'static Task),
    /// A challenge.
    Challenge(Challenge),
}

impl Exercise {
    /// Returns the tasks and then the challenges, in order.
    pub fn all() -> impl Iterator<Item = Self> {
        super::all()
            .iter()
            .map(Self::Task)
            .chain(Challenge::all().map(Self::Challenge))
    }

    /// Finds a task, a challenge, or the exercise of a topic. `3` and `broadcast` name the first part of challenge 3.
    pub fn find(name: &str) -> Option<Self> {
        let name = name.trim_end_matches('/').to_lowercase();
        let number: String = name
            .trim_start_matches("challenge")
            .replace(['#', '-', '_', ' '], "");

        let is_named = |known: &Challenge| {
            let id = known.to_string();
            id == number || id == format!("{number}a") || challenge::family(*known) == name
        };
        let of_topic = || {
            let topic = outline::find(&name)?;
            Self::all().find(|exercise| exercise.id() == topic.exercise())
        };
        (super::find(&name).map(Self::Task))
            .or_else(|| Challenge::all().find(is_named).map(Self::Challenge))
            .or_else(of_topic)
    }

    /// The name on the command line, such as `or-set` or `3b`.
    pub fn id(self) -> String {
        match self {
            Self::Task(task) => task.id.to_owned(),
            Self::Challenge(challenge) => challenge.to_string(),
        }
    }

    /// The name in a sentence, such as `task or-set` or `challenge 3b`.
    pub fn label(self) -> String {
        match self {
            Self::Task(task) => format!("task {}", task.id),
            Self::Challenge(challenge) => format!("challenge {challenge}"),
        }
    }

    /// The title.
    pub fn title(self) -> &'static str {
        match self {
            Self::Task(task) => task.text().title(),
            Self::Challenge(challenge) => challenge.title(),
        }
    }

    /// Returns the problem, the hints and the explanation.
    pub fn text(self) -> Text {
        match self {
            Self::Task(task) => task.text(),
            Self::Challenge(challenge) => challenge::text(challenge),
        }
    }

    /// Returns the file that a learner starts with.
    pub fn start(self, language: Language) -> Option<&'static str> {
        match self {
            Self::Task(task) => task.start(language),
            Self::Challenge(challenge) => challenge::start(challenge, language),
        }
    }

    /// Returns the solution. Some challenges have none.
    pub fn solution(self, language: Language) -> Option<&'static str> {
        match self {
            Self::Task(task) => task.solution(language),
            Self::Challenge(challenge) => challenge::solution(challenge, language),
        }
    }

    /// True if this and `earlier` are parts of the same challenge, so that a learner continues with the same program.
    pub fn continues(self, earlier: Self) -> bool {
        matches!((self, earlier), (Self::Challenge(one), Self::Challenge(other))
            if challenge::family(one) == challenge::family(other))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exercises_are_found_as_people_name_them() {
        let names = [
            ("Maximum/", "maximum"),
            ("Challenge-3D", "3d"),
            ("#4", "4"),
            ("5", "5a"),
        ];
        for (name, id) in names
            .into_iter()
            .chain([("broadcast", "3a"), ("logs", "5b")])
        {
            assert_eq!(
                Exercise::find(name).map(Exercise::id).as_deref(),
                Some(id),
                "{name}"
            );
        }
        assert!(
            ["", "7", "a", "challenge"]
                .iter()
                .all(|name| Exercise::find(name).is_none())
        );
    }

    #[test]
    fn every_topic_has_an_exercise() {
        for topic in outline::topics() {
            assert_eq!(
                Exercise::find(&topic.name).map(Exercise::id).as_deref(),
                Some(topic.exercise())
            );
        }
    }
}
