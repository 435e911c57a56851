//! Lessons on replicated data. Each lesson runs tests, measures how often they fail, and shows a fix.
//!
//! This crate is internal to Quipu: its items may change in any release.
//!
//! A lesson is a function from a [`Lab`], which runs nodes and data types, to a [`Report`]. All numbers in a report are
//! measured by the call that returns it. Statements about the numbers ("never", "more often than") are [`Claim`]s,
//! which the same runs confirm or refute.
//!
//! ```
//! use quipu_lessons::{Lab, find};
//!
//! let lesson = find("fixed-point").expect("there is such a lesson");
//! let report = lesson.run(&Lab::quiet(Some(20)))?;
//!
//! assert!(report.claims.iter().all(|claim| claim.holds));
//! assert!(!report.failure.is_empty() && !report.fix.is_empty());
//! # Ok::<(), quipu_lessons::LessonError>(())
//! ```
//!
//! # Code map
//! - [`outline`]: the order of the topics. Each is a directory of `../topics/`, with its text, lesson and task.
//! - `lesson.rs`: [`Lesson`], [`LESSONS`], [`find`]. `lessons.rs` declares each topic's `lesson.rs`.
//! - `lab.rs`, `test_node.rs`: [`Lab`] and [`TestNode`]: rates over seeds, shortest failing runs, the same schedule with
//!   another node.
//! - `lab/steps.rs`, `lab/culprit.rs`: the steps of a run, and the one at which it goes wrong.
//! - `report.rs`: [`Report`] and its parts. [`plain`] writes it for a terminal, [`site`] as web pages.
//! - `grade.rs`, `grade/`: the grader of a task, in the browser and in the terminal.
//! - `task.rs`, `task/`: the tasks of the course, their texts, programs and runtimes.
//! - `toys/`: small nodes, most of them with one deliberate error, on a minimal gossip.

mod comparison;
mod diagram;
pub mod grade;
mod lab;
mod lesson;
mod lessons;
pub mod outline;
pub mod plain;
mod report;
pub mod site;
mod stats;
pub mod task;
mod test_node;
mod toys;

pub use lab::trim::trim;
pub use lab::{Lab, LessonError, Watch};
pub use lesson::{LESSONS, Lesson, find};
pub use report::{Block, Claim, Extension, Question, Report, Story};
pub use stats::{Rate, Table};
pub use test_node::TestNode;
