//! The nodes that lessons test: built-in ones, and the small ones of `toys/`.

use std::fmt;
use std::sync::Arc;

use quipu_harness::world::MakeNode;
use quipu_node::Node;
use quipu_node::nodes::{NodeKind, Settings};

use crate::toys::{Gossiping, Replica};

/// A node that a lesson tests: its constructor, its label, and its options on the command line.
#[derive(Clone)]
pub struct TestNode {
    /// The name in results and pictures.
    pub label: String,
    /// The options that select it on the command line. None for a node that exists only in a lesson.
    pub args: Option<String>,
    /// True if it sends the same state again and again, so that stories can leave out the repetitions.
    pub(crate) repeats_messages: bool,
    pub(crate) make: MakeNode,
}

impl fmt::Debug for TestNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TestNode")
            .field("label", &self.label)
            .finish_non_exhaustive()
    }
}

impl TestNode {
    /// A built-in node with changed settings. `flags` are the command-line options for them.
    pub(crate) fn built_in(
        kind: NodeKind,
        flags: &str,
        change: impl FnOnce(&mut Settings),
    ) -> Self {
        let mut settings = Settings::default();
        change(&mut settings);
        Self::with_settings(kind, flags, settings)
    }

    /// The part of [`Self::built_in`] that is not generic, so that it is compiled only once.
    fn with_settings(kind: NodeKind, flags: &str, settings: Settings) -> Self {
        let label = format!("{kind} {flags}").trim_end().to_owned();
        let args = Some(format!("--node {label}"));
        Self {
            label,
            args,
            repeats_messages: false,
            make: Arc::new(move || kind.build(&settings)),
        }
    }

    /// A built-in node with default settings.
    pub(crate) fn plain(kind: NodeKind) -> Self {
        Self::built_in(kind, "", |_| {})
    }

    /// A node that exists only in a lesson and repeatedly sends its whole state.
    pub(crate) fn gossiping<R: Replica + 'static>(
        label: &str,
        make: impl Fn() -> Gossiping<R> + Send + Sync + 'static,
    ) -> Self {
        Self {
            repeats_messages: true,
            ..Self::custom(label, make)
        }
    }

    /// A node that exists only in a lesson.
    pub(crate) fn custom<N: Node + 'static>(
        label: &str,
        make: impl Fn() -> N + Send + Sync + 'static,
    ) -> Self {
        Self {
            label: label.to_owned(),
            args: None,
            repeats_messages: false,
            make: Arc::new(move || Box::new(make())),
        }
    }
}
