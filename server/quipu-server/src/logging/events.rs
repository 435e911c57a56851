//! The site's `tracing` events, as lines for the log level `debug`.

use std::fmt::{Debug, Write};
use std::sync::{Arc, Mutex};

use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::{Dispatch, Event, Metadata, Subscriber};

use crate::tasks::lock;

/// The crate whose events are logged. Libraries have events too, which can show secrets.
const SOURCE: &str = "quipu_site";

/// Collects the events that a piece of work raises.
#[derive(Clone)]
pub(super) struct EventCollector {
    dispatch: Dispatch,
    lines: Arc<Mutex<Vec<String>>>,
}

impl EventCollector {
    pub(super) fn new() -> Self {
        let lines = Arc::default();
        Self {
            dispatch: Dispatch::new(LineSubscriber(Arc::clone(&lines))),
            lines,
        }
    }

    /// Does the work, and returns its result with a line for each of its events.
    pub(super) fn collect<T>(&self, work: impl FnOnce() -> T) -> (T, Vec<String>) {
        let result = tracing::dispatcher::with_default(&self.dispatch, work);
        (result, std::mem::take(&mut lock(&self.lines)))
    }
}

/// Formats each event as `module: message name=value ...`. The site has no spans.
struct LineSubscriber(Arc<Mutex<Vec<String>>>);

impl Subscriber for LineSubscriber {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && metadata.target().starts_with(SOURCE)
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::DEBUG)
    }

    fn event(&self, event: &Event<'_>) {
        let module = event
            .metadata()
            .target()
            .split("::")
            .nth(1)
            .unwrap_or(SOURCE);

        let mut line = EventLine(format!("{module}:"));
        event.record(&mut line);
        lock(&self.0).push(line.0);
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

struct EventLine(String);

impl Visit for EventLine {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        // Writing to a string cannot fail.
        _ = match field.name() {
            "message" => write!(self.0, " {value:?}"),
            name => write!(self.0, " {name}={value:?}"),
        };
    }
}
