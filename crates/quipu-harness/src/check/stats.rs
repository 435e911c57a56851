//! Checks of every workload: operation counts and availability.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::json;

use super::reads::MIN_ANSWERS;
use super::{Finding, FindingName, Incarnations, Validity};
use crate::history::{Operation, Options, Outcome};

const NEVER_SUCCEEDED: &str = "requests of one type never succeeded";
const FEW_SUCCEEDED: &str = "too few operations succeeded";
const FEW_SERVED: &str = "a node serves too few requests";

/// The kinds of failure that these checks report.
pub(crate) const KINDS: [&str; 3] = [NEVER_SUCCEEDED, FEW_SUCCEEDED, FEW_SERVED];

/// Numbers of operations, overall and by function.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// All operations.
    pub all: Counts,
    /// By the function's name.
    pub by_function: BTreeMap<&'static str, Counts>,
}

/// Numbers of operations by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Operations that succeeded.
    pub ok: u64,
    /// Operations that definitely did not happen.
    pub fail: u64,
    /// Indeterminate operations, which Jepsen calls `info`.
    pub info: u64,
    /// The operations in `info` that were still open at the end of the run or of the history.
    pub interrupted: u64,
}

impl Counts {
    /// The number of all operations.
    pub const fn total(self) -> u64 {
        self.ok + self.fail + self.info
    }

    fn record(&mut self, op: &Operation) {
        match op.outcome {
            Outcome::Ok(_) => self.ok += 1,
            Outcome::Fail(_) => self.fail += 1,
            Outcome::Info(_) => self.info += 1,
        }
        self.interrupted += u64::from(op.is_interrupted());
    }

    fn to_json(self) -> serde_json::Value {
        json!({
            "valid?": self.ok > 0,
            "count": self.total(),
            "ok-count": self.ok,
            "fail-count": self.fail,
            "info-count": self.info,
        })
    }
}

impl Stats {
    /// Counts the operations of a history.
    pub fn of(history: &[Operation]) -> Self {
        let mut stats = Self::default();
        for op in history {
            stats.all.record(op);
            stats
                .by_function
                .entry(op.action.name())
                .or_default()
                .record(op);
        }
        stats
    }

    /// The share of operations that succeeded; 1 if there were none.
    pub fn ok_fraction(&self) -> f64 {
        if self.all.total() == 0 {
            1.0
        } else {
            self.all.ok as f64 / self.all.total() as f64
        }
    }

    /// The check `stats`, which is invalid if a kind of operation never succeeded. It is only unknown if there were few
    /// such operations, and all were refused or interrupted: a register may simply not have existed yet. Maelstrom
    /// fails the run even then.
    pub(crate) fn finding(&self) -> Finding {
        let without_success = || self.by_function.iter().filter(|(_, counts)| counts.ok == 0);
        let never_succeeded: Vec<_> = without_success().map(|(name, _)| *name).collect();
        let is_short = |counts: &Counts| {
            counts.fail + counts.interrupted == counts.total()
                && counts.total() < MIN_ANSWERS.into()
        };
        let is_unknown =
            !never_succeeded.is_empty() && without_success().all(|(_, counts)| is_short(counts));

        let by_function: serde_json::Map<_, _> = self
            .by_function
            .iter()
            .map(|(name, counts)| ((*name).to_owned(), counts.to_json()))
            .collect();
        let mut details = self.all.to_json();
        details["by-f"] = by_function.into();

        let hint = if is_unknown {
            "; a longer run may show more"
        } else {
            ""
        };
        let sentence = (!never_succeeded.is_empty()).then(|| {
            format!(
                "no `{}` request ever succeeded{hint}",
                never_succeeded.join("` or `")
            )
        });
        let kinds = if never_succeeded.is_empty() {
            vec![]
        } else {
            vec![NEVER_SUCCEEDED]
        };

        let maelstrom = Validity::of(never_succeeded.is_empty());
        let validity = if is_unknown {
            Validity::Unknown
        } else {
            maelstrom
        };
        Finding {
            maelstrom,
            kinds,
            ..Finding::new(FindingName::Stats, validity, details, sentence)
        }
    }
}

/// The check `availability`, which is invalid if fewer operations succeeded than the options require.
pub(crate) fn availability(options: &Options, stats: &Stats) -> Finding {
    let fraction = stats.ok_fraction();
    let is_met = options.availability.is_none_or(|target| fraction >= target);
    let sentence = (!is_met).then(|| format!("only {fraction:.4} of the operations succeeded"));
    let kinds = if is_met { vec![] } else { vec![FEW_SUCCEEDED] };
    let details = json!({ "ok-fraction": fraction });
    Finding {
        kinds,
        ..Finding::new(
            FindingName::Availability,
            Validity::of(is_met),
            details,
            sentence,
        )
    }
}

/// The maximum latency at which a request counts as served. Clients wait for five seconds, but a person rarely would.
pub(crate) const SERVED_WITHIN: Duration = Duration::from_secs(1);

/// The number of served requests and of all requests, and then the indices of the unserved operations.
type Served = ((u64, u64), Vec<usize>);

/// Returns the number of requests that a client with this rate would have sent in the part of `waited` beyond
/// [`SERVED_WITHIN`].
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "positive; a cast saturates"
)]
fn unsent_requests(waited: Duration, rate: f64) -> u64 {
    (waited.saturating_sub(SERVED_WITHIN).as_secs_f64() * rate) as u64
}

/// The check `node-availability`, which is invalid if a running node served too small a share of one kind of request
/// within [`SERVED_WITHIN`]. Returns `None` if the options require no share.
///
/// A client sends nothing while it waits, so a node that is silent for seconds would leave few requests unserved. Those
/// that the client would have sent meanwhile therefore count too. `refusable` returns, for each operation, whether a
/// correct node may refuse it.
pub(crate) fn node_availability(
    incarnations: &Incarnations,
    history: &[Operation],
    refusable: impl FnOnce() -> Vec<bool>,
) -> Option<Finding> {
    let options = incarnations.options();
    let required = options.node_availability?;
    let refusable = refusable();
    let rate_of_client = options.rate / f64::from(options.workers());
    let is_counted = |index: usize, op: &Operation| {
        incarnations.is_up(op) && !op.is_interrupted() && !(op.is_rejected() && refusable[index])
    };

    let mut kinds: BTreeMap<(u16, &str), Served> = BTreeMap::new();
    for (index, op) in history
        .iter()
        .enumerate()
        .filter(|(index, op)| is_counted(*index, op))
    {
        // Final reads count as a kind of their own: they are few, and the verdict depends on them.
        let kind = if op.is_final {
            "read at the end"
        } else {
            op.action.name()
        };
        let (counts, unserved) = kinds.entry((op.node, kind)).or_default();
        let waited = op.completed.since(op.invoked);
        let is_served = op.is_ok() && waited <= SERVED_WITHIN;
        let unsent = if op.is_final {
            0
        } else {
            unsent_requests(waited, rate_of_client)
        };
        counts.0 += u64::from(is_served);
        counts.1 += 1 + unsent;
        if !is_served {
            unserved.push(index);
        }
    }

    let mut kinds: Vec<_> = kinds.into_iter().collect();
    kinds.retain(|(_, ((served, asked), _))| (*served as f64) < required * *asked as f64);
    let sentence = kinds.first().map(|((node, kind), ((served, asked), _))| {
        let percent = 100.0 * required;
        format!("n{node} served {served} of {asked} requests to {kind} within a second; {percent:.0} % are required")
    });

    let unserved = kinds.iter().map(|((node, kind), ((served, asked), _))| {
        json!({ "node": format!("n{node}"), "kind": kind, "asked": asked, "served": served })
    });
    let details = json!({ "required": required, "unserved": unserved.collect::<Vec<_>>() });
    Some(Finding {
        maelstrom: Validity::Valid,
        kinds: if kinds.is_empty() {
            vec![]
        } else {
            vec![FEW_SERVED]
        },
        blamed: kinds
            .iter()
            .flat_map(|(_, (_, unserved))| unserved)
            .copied()
            .collect(),
        ..Finding::new(
            FindingName::NodeAvailability,
            Validity::of(kinds.is_empty()),
            details,
            sentence,
        )
    })
}
