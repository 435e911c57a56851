//! The course on replicated data: its topics, their lessons and tasks, and the grader.
//!
//! This crate is internal to Quipu: its items may change in any release.
//!
//! A topic's text tells the story of one mistake and its fix. Its lesson then measures how often both fail, in a
//! [`Lab`], and returns a [`Report`]. Statements about the numbers ("never", "more often than") are [`Claim`]s, which the
//! same runs confirm or refute.
//!
//! ```
//! use quipu_lessons::{Lab, measure, outline};
//!
//! let topic = outline::find("fixed-point").expect("there is such a topic");
//! let report = measure(topic, &Lab::quiet(Some(20)))?;
//!
//! assert!(report.is_confirmed());
//! assert_eq!(report.rates[0].trials, 20);
//! # Ok::<(), quipu_lessons::LessonError>(())
//! ```
//!
//! # Code map
//! - [`outline`]: the order of the topics. Each is a directory of `../topics/`, with its text, lesson and task.
//! - [`overview`]: the pages that span several topics.
//! - `lesson.rs`: [`measure`] runs a topic's `lesson.rs`.
//! - `lab.rs`, `stats.rs`: [`Lab`] measures a [`Rate`] over many seeds.
//! - `report.rs`: [`Report`] and its parts. [`plain`] writes it for a terminal, [`site`] as web pages.
//! - `grade/`: the grader of a task, in the browser and in the terminal.
//! - `task/`: the tasks of the course, their texts, programs and runtimes.
//! - `toys/`: the small nodes that lessons test where no built-in node has the mistake.

pub mod grade;
mod lab;
mod lesson;
pub mod outline;
pub mod overview;
pub mod plain;
mod report;
pub mod site;
mod stats;
pub mod task;
mod toys;

pub use lab::{Lab, LessonError, Watch};
pub use lesson::measure;
pub use report::{Claim, Extension, Report};
pub use stats::{Rate, Table};
