//! Lessons of `quipu learn`, measured in the reader's browser.

use quipu_lessons::{Lab, find, site};
use serde::Serialize;

use crate::Error;

/// A lesson as part of a page.
#[derive(Clone, Debug, Serialize)]
pub struct Measured {
    /// The title.
    pub title: &'static str,
    /// The sections as HTML, with their pictures.
    pub html: String,
    /// True if the runs confirm every claim of the text.
    pub confirmed: bool,
}

/// Runs a lesson with the given number of seeds per measurement.
///
/// # Errors
/// There is no such lesson, or its runs failed.
pub fn measure(name: &str, seeds: Option<u64>) -> Result<Measured, Error> {
    let lesson = find(name).ok_or_else(|| Error::UnknownLesson(name.to_owned()))?;
    let report = lesson.run(&Lab::quiet(seeds)).map_err(Error::Lesson)?;
    Ok(Measured {
        title: lesson.title,
        html: site::sections(lesson, &report),
        confirmed: report.claims.iter().all(|claim| claim.holds),
    })
}
