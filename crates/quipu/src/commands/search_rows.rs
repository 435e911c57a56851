//! The counters over seq-kv in the table of `quipu search`, with the expected verdicts.

use quipu_harness::run::search::{Bounds, Rule};

/// A node with its settings, and the stores on which it should be correct.
pub(super) struct Row {
    pub(super) name: &'static str,
    /// The command-line arguments that select it.
    pub(super) node: &'static [&'static str],
    right: Right,
}

/// The stores on which a counter is correct.
#[derive(Clone, Copy)]
enum Right {
    Nowhere,
    /// On Maelstrom's store, if no reply is lost.
    OnMaelstromsUnlessLost,
    OnMaelstroms,
    Everywhere,
}

impl Row {
    /// The bounds of a row. They are lower for `chain`, whose nodes wait for each other: each additional operation or timer
    /// would take minutes. The name of the row states its bounds.
    pub(super) fn within(&self, bounds: Bounds) -> Bounds {
        match self.right {
            Right::Everywhere => Bounds {
                operations: bounds.operations.min(3),
                timers: 0,
                ..bounds
            },
            _ => bounds,
        }
    }

    /// True if the counter should be correct when up to `lose` replies are lost.
    pub(super) const fn is_right(&self, rule: Rule, lose: u8) -> bool {
        match self.right {
            Right::Nowhere => false,
            Right::OnMaelstromsUnlessLost => matches!(rule, Rule::Maelstrom) && lose == 0,
            Right::OnMaelstroms => matches!(rule, Rule::Maelstrom),
            Right::Everywhere => true,
        }
    }
}

const fn row(name: &'static str, node: &'static [&'static str], right: Right) -> Row {
    Row { name, node, right }
}

pub(super) const ROWS: &[Row] = &[
    row("read, add, write", &["--node", "lossy"], Right::Nowhere),
    row("CAS loop, plain read", &["--node", "cas"], Right::Nowhere),
    row(
        "CAS loop, identity CAS as read check",
        &["--node", "cas", "--fence", "identity"],
        Right::Nowhere,
    ),
    row(
        "CAS loop, constant written before read",
        &["--node", "cas", "--fence", "constant"],
        Right::Nowhere,
    ),
    row(
        "CAS loop, random 0..99 before read",
        &["--node", "cas", "--fence", "random"],
        Right::Nowhere,
    ),
    row(
        "CAS loop, fresh value before read",
        &["--node", "cas", "--fence", "fresh"],
        Right::OnMaelstroms,
    ),
    row(
        "key per node, plain reads",
        &["--node", "keys"],
        Right::Nowhere,
    ),
    row(
        "key per node, fresh value before reads",
        &["--node", "keys", "--fence", "fresh"],
        Right::OnMaelstromsUnlessLost,
    ),
    row(
        "lock in the store, no fencing",
        &["--node", "locked", "--no-fencing"],
        Right::OnMaelstromsUnlessLost,
    ),
    row(
        "lock in the store",
        &["--node", "locked"],
        Right::OnMaelstroms,
    ),
    row(
        "slots without the swap before reads",
        &["--node", "slots", "--without", "barrier"],
        Right::Nowhere,
    ),
    row(
        "own key by CAS, then the others' (slots)",
        &["--node", "slots"],
        Right::OnMaelstroms,
    ),
    row(
        "one CAS chain, reads by CAS (chain); up to 3 operations, no timer fires",
        &["--node", "chain"],
        Right::Everywhere,
    ),
];
