//! Lessons of `quipu learn`, measured in the reader's browser.

use quipu_lessons::{Lab, outline, site};
use serde::Serialize;

use crate::Error;

/// A lesson as part of a page.
#[derive(Clone, Debug, Serialize)]
pub struct Measured {
    /// The measurements as HTML.
    pub html: String,
    /// True if the runs confirm every claim of the text.
    pub confirmed: bool,
}

/// Runs a lesson with the given number of seeds per measurement.
///
/// # Errors
/// There is no such lesson, or its runs failed.
pub fn measure(name: &str, seeds: Option<u64>) -> Result<Measured, Error> {
    let topic = outline::find(name).ok_or_else(|| Error::UnknownLesson(name.to_owned()))?;
    let report = quipu_lessons::measure(topic, &Lab::quiet(seeds)).map_err(Error::Lesson)?;
    Ok(Measured {
        html: site::measurements(topic, &report),
        confirmed: report.is_confirmed(),
    })
}
