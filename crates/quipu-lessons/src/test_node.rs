//! A node under study: its constructor, its name, and its options on the command line.

use std::fmt;
use std::sync::Arc;

use quipu_harness::world::MakeNode;
use quipu_node::Node;
use quipu_node::nodes::{NodeKind, Settings};

use crate::toys::{Gossiping, Replica};

/// A node under study.
#[derive(Clone)]
pub struct TestNode {
    /// The name in results and pictures.
    pub label: String,
    /// The options that select it on the command line. None for a node that exists only in a lesson.
    pub args: Option<String>,
    /// True if it repeats its messages and only the first copy matters.
    pub(crate) repeats: bool,
    pub(crate) make: MakeNode,
}

impl fmt::Debug for TestNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Specimen")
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
            repeats: false,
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
            repeats: true,
            ..Self::own(label, make)
        }
    }

    /// A node that exists only in a lesson.
    pub(crate) fn own<N: Node + 'static>(
        label: &str,
        make: impl Fn() -> N + Send + Sync + 'static,
    ) -> Self {
        Self {
            label: label.to_owned(),
            args: None,
            repeats: false,
            make: Arc::new(move || Box::new(make())),
        }
    }
}
