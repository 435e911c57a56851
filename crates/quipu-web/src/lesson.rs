//! Lessons of `quipu learn`, measured in the reader's browser.

use quipu_lessons::{Lab, find, outline, site};
use serde::Serialize;

use crate::Error;

/// A lesson as part of a page.
#[derive(Clone, Debug, Serialize)]
pub struct Measured {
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
    let unknown = || Error::UnknownLesson(name.to_owned());
    let lesson = find(name).ok_or_else(unknown)?;
    let topic = outline::find(lesson.name).ok_or_else(unknown)?;
    let report = lesson.run(&Lab::quiet(seeds)).map_err(Error::Lesson)?;
    Ok(Measured {
        html: site::sections(topic, &report),
        confirmed: report.claims.iter().all(|claim| claim.holds),
    })
}
