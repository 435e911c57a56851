//! Built-in nodes as *subjects*: the node implementations that the grader tests.

use std::sync::Arc;

use quipu_lessons::grade::Subject;
use quipu_node::nodes::{BuiltIn, Settings};

use crate::Error;

/// A built-in node with its default settings.
///
/// # Errors
/// There is no such node.
pub fn built_in(name: &str) -> Result<Subject, Error> {
    let kind: BuiltIn = name
        .parse()
        .map_err(|_| Error::UnknownBuiltIn(name.to_owned()))?;
    Ok(Subject::simulated(
        kind.to_string(),
        Arc::new(move || kind.build(&Settings::default())),
    ))
}
