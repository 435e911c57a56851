//! Large removed content whose memory has not been freed yet.

use std::panic::{RefUnwindSafe, UnwindSafe};

/// Minimum number of cells of content that is freed later.
pub(crate) const LARGE: usize = 1000;

/// Large removed content. Dropping it frees the memory, which can take seconds.
#[derive(Default)]
pub struct LazyFree(Vec<Box<dyn Garbage>>);

/// Content of any type. The bounds keep a store that holds it `Send`, `Sync` and unwind-safe.
pub(crate) trait Garbage: Send + Sync + UnwindSafe + RefUnwindSafe {}

impl<T: Send + Sync + UnwindSafe + RefUnwindSafe> Garbage for T {}

impl LazyFree {
    pub(crate) fn add(&mut self, content: impl Garbage + 'static) {
        self.0.push(Box::new(content));
    }

    /// Returns true if there is nothing to free.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
