//! Timeouts that adapt to the time that answers take.

use std::time::Duration;

/// The shortest timeout. A busy machine may delay a message that long even if the store is close.
const LEAST: Duration = Duration::from_millis(200);

/// The time that the store takes to answer, as measured by a node.
#[derive(Debug)]
pub(in crate::nodes) struct Patience {
    /// The longest timeout.
    most: Duration,
    /// The moving average of answer times.
    takes: Option<Duration>,
    /// True if the last question had no answer: it was lost, or answers have become slower.
    is_in_doubt: bool,
}

impl Patience {
    pub(in crate::nodes) const fn new(most: Duration) -> Self {
        Self {
            most,
            takes: None,
            is_in_doubt: false,
        }
    }

    /// Records an answer and the time that it took.
    pub(in crate::nodes) fn answered(&mut self, took: Duration) {
        self.takes = Some(self.takes.map_or(took, |takes| (takes * 7 + took) / 8));
        self.is_in_doubt = false;
    }

    /// Records a question without an answer.
    pub(in crate::nodes) const fn unanswered(&mut self) {
        self.is_in_doubt = true;
    }

    /// The timeout of the next question.
    pub(in crate::nodes) fn timeout(&self) -> Duration {
        match self.takes {
            Some(takes) if !self.is_in_doubt => (LEAST + takes * 5).min(self.most),
            _ => self.most,
        }
    }

    /// The average answer time; zero before the first answer.
    pub(in crate::nodes) fn takes(&self) -> Duration {
        self.takes.unwrap_or_default()
    }
}
