//! The course in the terminal: the parts of `quipu new` and `quipu check`.
//!
//! A [`project`] is a directory with one exercise in one language. [`toolchain`] builds it, [`checker`] gives the verdict,
//! and [`watch`] repeats both after each save. [`page`] prints exercises, and [`progress`] records the solved ones.

mod alias;
mod cargo;
pub(crate) mod checker;
pub(crate) mod child;
mod maelstrom;
pub(crate) mod page;
pub(crate) mod progress;
pub(crate) mod project;
pub(crate) mod suggestion;
pub(crate) mod toolchain;
pub(crate) mod watch;
