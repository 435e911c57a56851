//! Builds and tests the parts that run in JavaScript: the npm package, its examples, and the course.

pub(crate) mod example;
pub(crate) mod npm;
mod wasm;
pub(crate) mod web;
