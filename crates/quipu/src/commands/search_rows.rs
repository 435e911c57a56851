//! The counters over seq-kv in the table of `quipu search`, with the expected verdicts.

use quipu_harness::model_check::{Bounds, Rule};

/// A node with its settings, and the behaviours of seq-kv under which it should be correct.
pub(super) struct Row {
    pub(super) name: &'static str,
    /// The command-line arguments that select it.
    pub(super) node: &'static [&'static str],
    correct_on: CorrectOn,
}

/// The behaviours of seq-kv under which a counter is correct.
#[derive(Clone, Copy)]
enum CorrectOn {
    NoStore,
    /// On Maelstrom's store, if no reply is lost.
    MaelstromWithoutLoss,
    Maelstrom,
    AllStores,
}

impl Row {
    /// Returns the bounds for this row. They are lower for `chain`, the only row with [`CorrectOn::AllStores`].
    ///
    /// Its nodes wait for each other, so each further operation or timer would take minutes.
    pub(super) fn limit_bounds(&self, bounds: Bounds) -> Bounds {
        match self.correct_on {
            CorrectOn::AllStores => Bounds {
                operations: bounds.operations.min(3),
                timers: 0,
                ..bounds
            },
            _ => bounds,
        }
    }

    /// True if the counter should be correct when up to `lose` replies are lost.
    pub(super) const fn is_correct(&self, rule: Rule, lose: u8) -> bool {
        match self.correct_on {
            CorrectOn::NoStore => false,
            CorrectOn::MaelstromWithoutLoss => matches!(rule, Rule::Maelstrom) && lose == 0,
            CorrectOn::Maelstrom => matches!(rule, Rule::Maelstrom),
            CorrectOn::AllStores => true,
        }
    }
}

const fn row(name: &'static str, node: &'static [&'static str], correct_on: CorrectOn) -> Row {
    Row {
        name,
        node,
        correct_on,
    }
}

pub(super) const ROWS: &[Row] = &[
    row("read, add, write", &["--node", "lossy"], CorrectOn::NoStore),
    row(
        "CAS loop, plain read",
        &["--node", "cas"],
        CorrectOn::NoStore,
    ),
    row(
        "CAS loop, identity CAS as read check",
        &["--node", "cas", "--fence", "identity"],
        CorrectOn::NoStore,
    ),
    row(
        "CAS loop, constant written before read",
        &["--node", "cas", "--fence", "constant"],
        CorrectOn::NoStore,
    ),
    row(
        "CAS loop, random 0..99 before read",
        &["--node", "cas", "--fence", "random"],
        CorrectOn::NoStore,
    ),
    row(
        "CAS loop, fresh value before read",
        &["--node", "cas", "--fence", "fresh"],
        CorrectOn::Maelstrom,
    ),
    row(
        "key per node, plain reads",
        &["--node", "keys"],
        CorrectOn::NoStore,
    ),
    row(
        "key per node, fresh value before reads",
        &["--node", "keys", "--fence", "fresh"],
        CorrectOn::MaelstromWithoutLoss,
    ),
    row(
        "lock in the store, no fencing",
        &["--node", "locked", "--no-fencing"],
        CorrectOn::MaelstromWithoutLoss,
    ),
    row(
        "lock in the store",
        &["--node", "locked"],
        CorrectOn::Maelstrom,
    ),
    row(
        "slots without the swap before reads",
        &["--node", "slots", "--without", "barrier"],
        CorrectOn::NoStore,
    ),
    row(
        "own key by CAS, then the others' (slots)",
        &["--node", "slots"],
        CorrectOn::Maelstrom,
    ),
    row(
        "one CAS chain, reads by CAS (chain); up to 3 operations, no timer fires",
        &["--node", "chain"],
        CorrectOn::AllStores,
    ),
];
