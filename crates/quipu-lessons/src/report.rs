//! The report of a lesson, with its fixed order of parts.

use crate::stats::{Rate, Table};

/// The result of a lesson: text and measurements. [`crate::plain`] and [`crate::site`] format it.
#[derive(Clone, Debug)]
pub struct Report {
    /// The setup of the experiments, where the topic's text and the blocks leave it open.
    pub setup: Option<String>,
    /// The failure: its rate and the shortest story.
    pub failure: Vec<Block>,
    /// The fix: the results of the correct node on the same seeds and the same schedule.
    pub fix: Vec<Block>,
    /// A further step after the lesson's exercise, if no task covers its subject.
    pub extension: Option<Extension>,
    /// Interview questions.
    pub questions: Vec<Question>,
    /// The claims that the text makes about the measurements, each with whether this run confirms it.
    pub claims: Vec<Claim>,
}

/// One piece of a report.
#[derive(Clone, Debug)]
pub enum Block {
    /// A paragraph; `code` stands between backticks.
    Text(String),
    /// A measured rate.
    Rate(Rate),
    /// A table.
    Table(Table),
    /// A short run as a story, with its picture.
    Story(Story),
    /// The command line that measures the same.
    Command(String),
    /// A few lines of code.
    Code(String),
}

/// A short run: its sentences and its space-time diagram.
#[derive(Clone, Debug)]
pub struct Story {
    /// The title.
    pub title: String,
    /// Its sentences, numbered.
    pub lines: Vec<String>,
    /// Its space-time diagram, a standalone SVG.
    pub picture: Option<String>,
}

/// An optional further exercise that builds on the lesson's own, and the command that tests it.
#[derive(Clone, Debug)]
pub struct Extension {
    /// The task.
    pub task: String,
    /// Options of `quipu test` that test the program, except `--bin`.
    pub test_args: &'static str,
}

/// A question and its answer, which contains a number from a run.
#[derive(Clone, Debug)]
pub struct Question {
    /// The question.
    pub ask: String,
    /// The answer.
    pub answer: String,
}

/// A claim of the text about the measurements.
#[derive(Clone, Debug)]
pub struct Claim {
    /// The claim in one sentence.
    pub text: String,
    /// True if the run confirms it.
    pub holds: bool,
}

impl Story {
    /// The first word of the line that states the outcome of a story.
    pub(crate) const CONCLUSION: &str = "Result";
}

impl Claim {
    /// A claim and whether it holds.
    pub fn new(text: impl Into<String>, holds: bool) -> Self {
        Self {
            text: text.into(),
            holds,
        }
    }

    /// Claims that an event happened at least once.
    pub fn happens(rate: &Rate) -> Self {
        Self::new(format!("{}: at least one", rate.what), rate.hits > 0)
    }

    /// Claims that an event never happened although it could have.
    pub fn never(rate: &Rate) -> Self {
        Self::new(
            format!("{}: none", rate.what),
            rate.hits == 0 && rate.trials > 0,
        )
    }
}

impl Question {
    /// A question and its answer.
    pub fn new(ask: impl Into<String>, answer: impl Into<String>) -> Self {
        Self {
            ask: ask.into(),
            answer: answer.into(),
        }
    }
}

impl Block {
    /// A paragraph.
    pub fn text(text: impl Into<String>) -> Self {
        Self::Text(text.into())
    }
}
