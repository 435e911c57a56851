//! Measured rates, and tables of results.

use quipu_harness::statistics::wilson_interval;

/// The failure rate of an experiment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rate {
    /// A label for the experiment, such as "read, add, write".
    pub what: String,
    /// The number of failures.
    pub hits: u64,
    /// The number of trials.
    pub trials: u64,
}

impl Rate {
    /// Creates a rate.
    pub fn new(what: impl Into<String>, hits: u64, trials: u64) -> Self {
        Self {
            what: what.into(),
            hits,
            trials,
        }
    }

    /// The ratio of hits to trials; 0 without trials.
    pub fn share(&self) -> f64 {
        if self.trials == 0 {
            0.0
        } else {
            self.hits as f64 / self.trials as f64
        }
    }

    /// Wilson's 95 % interval of the share.
    fn interval(&self) -> (f64, f64) {
        wilson_interval(self.hits, self.trials)
    }

    /// True if this rate is larger than the other with statistical significance: the intervals do not overlap.
    pub fn exceeds(&self, other: &Self) -> bool {
        self.interval().0 > other.interval().1
    }

    /// The share in per cent, for the middle of a sentence.
    pub fn percent(&self) -> String {
        percent(self.share())
    }
}

/// A share in percent, with decimals only where they matter.
pub(crate) fn percent(share: f64) -> String {
    let percent = 100.0 * share;
    if percent == 0.0 || percent >= 10.0 {
        format!("{percent:.0} %")
    } else {
        format!("{percent:.1} %")
    }
}

/// A table of results.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Table {
    /// The columns' names.
    #[serde(rename = "columns")]
    pub head: Vec<String>,
    /// The rows, each as long as the head.
    pub rows: Vec<Vec<String>>,
}

impl Table {
    /// A table without rows.
    pub fn new<const N: usize>(head: [&str; N]) -> Self {
        Self {
            head: head.map(str::to_owned).to_vec(),
            rows: Vec::new(),
        }
    }

    /// Appends a row.
    pub fn row<const N: usize>(&mut self, cells: [String; N]) {
        debug_assert_eq!(N, self.head.len(), "a row has a cell for each column");
        self.rows.push(cells.into());
    }
}

/// The median of the list, or the greater of its two middle values; 0 if it is empty.
pub(crate) fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    quipu_harness::statistics::quantile(&values, 0.5).unwrap_or(0.0)
}
