//! Error messages of client libraries.

use std::error::Error;

/// Formats an error with its chain of causes. The outermost message alone rarely names the problem.
pub(crate) fn describe(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text = format!("{text}: {error}");
        cause = error.source();
    }
    text
}
