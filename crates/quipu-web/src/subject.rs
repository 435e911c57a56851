//! Built-in nodes as subjects of a test.

use std::sync::Arc;

use quipu_lessons::grade::Subject;
use quipu_node::nodes::{BuiltIn, Settings};

/// A built-in node with its default settings.
///
/// # Errors
/// Names the node that does not exist.
pub fn built_in(name: &str) -> Result<Subject, String> {
    let kind: BuiltIn = name
        .parse()
        .map_err(|_| format!("there is no built-in node `{name}`"))?;
    Ok(Subject::simulated(
        kind.to_string(),
        Arc::new(move || kind.build(&Settings::default())),
    ))
}
