//! The conclusions: the best mechanism for each invariant, and the cases in which replicated types are worse. The
//! recommendations are fixed text. Only the measured numbers in them come from the tables.

use crate::mechanism::Mechanism;
use crate::sweep::{Section, Study};
use crate::table::{Cell, Table};

/// Finds a table's first row with these texts in these columns, and returns the number in one of its cells.
fn number(study: &Study, table: &str, filter: &[(&str, &str)], column: &str) -> Option<f64> {
    let table = study
        .sections
        .iter()
        .flat_map(|section| &section.tables)
        .find(|other| other.name == table)?;

    let column_index = |name: &str| table.columns.iter().position(|other| *other == name);
    let wanted = filter
        .iter()
        .map(|(name, text)| Some((column_index(name)?, *text)))
        .collect::<Option<Vec<_>>>()?;

    let fits = |row: &&Vec<Cell>| wanted.iter().all(|(at, text)| row[*at].text() == *text);
    table.rows.iter().find(fits)?[column_index(column)?]
        .text()
        .parse()
        .ok()
}

/// Formats a result with its unit, or as "not measured" if the study lacks it.
fn with_unit(number: Option<f64>, unit: &str) -> String {
    number.map_or_else(
        || "not measured".to_owned(),
        |number| readable(number) + unit,
    )
}

/// A number for a sentence: whole and with thousands separators from 10 on, and with two significant digits below,
/// but at most three decimals.
fn readable(number: f64) -> String {
    if number < 10.0 {
        let decimals = if number < 0.1 {
            3
        } else if number < 1.0 {
            2
        } else {
            1
        };
        return format!("{number:.decimals$}")
            .trim_end_matches('0')
            .trim_end_matches('.')
            .to_owned();
    }

    group_thousands(format!("{number:.0}"))
}

/// Inserts a comma between each group of three digits.
fn group_thousands(mut digits: String) -> String {
    for offset in (1..digits.len()).rev().skip(2).step_by(3) {
        digits.insert(offset, ',');
    }
    digits
}

/// The results that support a decision. Each `for_*` method returns the evidence for one invariant, as sentences.
struct Evidence<'a>(&'a Study);

impl Evidence<'_> {
    /// The median latency of adds at a round trip of 80 ms.
    fn p50(&self, mechanism: &str) -> String {
        let row = [("mechanism", mechanism), ("round trip ms", "80.0")];
        with_unit(
            number(self.0, "latency-by-round-trip", &row, "p50 ms"),
            " ms",
        )
    }

    /// The adds per second of 16 users on one counter.
    fn hot_key(&self, mechanism: &str) -> String {
        let row = [("mechanism", mechanism), ("users", "16")];
        with_unit(number(self.0, "goodput-hot-key", &row, "goodput /s"), "")
    }

    /// A result of selling a stock during a partition, with even demand.
    fn stock_in_partition(&self, mechanism: &str, column: &str) -> String {
        let row = [
            ("mechanism", mechanism),
            ("partition", "yes"),
            ("demand", "even"),
        ];
        with_unit(number(self.0, "stock", &row, column), "")
    }

    /// The frequency of an anomaly, in percent of all operations. `users` is "stay" for sticky sessions, or "roam".
    fn anomaly(&self, mechanism: &str, users: &str, column: &str) -> String {
        let per_million = number(
            self.0,
            "anomalies",
            &[("mechanism", mechanism), ("users", users)],
            column,
        );
        with_unit(per_million.map(|count| count / 1e4), "%")
    }

    /// The share of adds that is served on the minority side of a partition.
    fn served_when_cut_off(&self, mechanism: &str) -> String {
        let row = [
            ("mechanism", mechanism),
            ("cut off from the home", "2 of 5"),
        ];
        with_unit(number(self.0, "partition", &row, "other side %"), "%")
    }

    fn for_no_lost_adds(&self) -> String {
        format!(
            "An add takes {} at a round trip of 80 ms, and {} at a leader. Nodes that are cut off serve {} of their \
             adds, and {} with a leader.",
            self.p50("crdt-delta"),
            self.p50("leader"),
            self.served_when_cut_off("crdt-delta"),
            self.served_when_cut_off("leader")
        )
    }

    fn for_session_guarantees(&self) -> String {
        format!(
            "With sticky sessions, {} of operations miss the user's own add, and {} go back in time. If users \
             switch nodes, {} and {} do.",
            self.anomaly("crdt-delta", "stay", "own add not seen"),
            self.anomaly("crdt-delta", "stay", "reads that go back"),
            self.anomaly("crdt-delta", "roam", "own add not seen"),
            self.anomaly("crdt-delta", "roam", "reads that go back")
        )
    }

    fn for_lower_bound(&self) -> String {
        format!(
            "In a partition, escrow sells {} of 200 units and oversells {}. A plain CRDT that checks before each \
             sale oversells {}.",
            self.stock_in_partition("escrow", "sold"),
            self.stock_in_partition("escrow", "oversold"),
            self.stock_in_partition("crdt-delta", "oversold")
        )
    }

    fn for_single_winner(&self) -> String {
        format!(
            "No merge can undo two winners; `quipu compare advise --invariant exactly-one-winner` shows the shortest \
             case. A leader takes {}, and a quorum {}.",
            self.p50("leader"),
            self.p50("quorum")
        )
    }

    fn for_optimistic_concurrency(&self) -> String {
        format!(
            "An add takes {}, and {} with a lock, which also needs a lease. On a hot key, they reach {} and {} adds a \
             second.",
            self.p50("optimistic"),
            self.p50("lock-fenced"),
            self.hot_key("optimistic"),
            self.hot_key("lock-fenced")
        )
    }

    fn for_fresh_reads(&self) -> String {
        format!(
            "If users switch nodes, stale reads are {} of all operations with a leader, {} with a quorum, and {} \
             with a CRDT.",
            self.anomaly("leader", "roam", "stale reads"),
            self.anomaly("quorum", "roam", "stale reads"),
            self.anomaly("crdt-delta", "roam", "stale reads")
        )
    }
}

/// The result in one paragraph and one table.
pub(super) fn answer(study: &Study) -> Section {
    let evidence = Evidence(study);
    let mut table = Table::new(
        "summary",
        "Five simulated nodes. Latency: the median add, at a round trip of 80 ms. Hot key: 16 users on one counter, \
         at 10 ms. Served when cut off: adds on the minority side of a partition. Stale reads: as a share of all \
         operations, half of them reads, with sticky sessions. Oversold: units beyond a stock of 200, in a partition.",
        &[
            "mechanism",
            "latency",
            "hot key, adds/s",
            "served when cut off",
            "stale reads",
            "oversold",
        ],
    );

    for mechanism in Mechanism::DRAWN {
        let name = mechanism.name();
        table.push_row(vec![
            mechanism.title().into(),
            evidence.p50(name).into(),
            evidence.hot_key(name).into(),
            evidence.served_when_cut_off(name).into(),
            evidence.anomaly(name, "stay", "stale reads").into(),
            evidence.stock_in_partition(name, "oversold").into(),
        ]);
    }

    let text = "**Use a CRDT if reads may be stale:** it answers locally, even in a partition. **Add escrow** if a \
                value must not go below zero. **Use a leader or a quorum** for fresh reads or a single winner. \
                Compare-and-swap and locks are the slowest on a hot key; use them only if the client must compute \
                the new value.";
    Section {
        id: "answer",
        title: "The answer",
        text: vec![text.into()],
        pictures: Vec::new(),
        tables: vec![table],
    }
}

/// The cheapest mechanism for each invariant. The evidence repeats other tables, so `README.md` leaves it out.
pub(super) fn decisions(study: &Study) -> Section {
    let mut table = Table::new(
        "decisions",
        "The cheapest mechanism that keeps each invariant.",
        &["invariant", "mechanism", "evidence"],
    )
    .with_excerpt(&["invariant", "mechanism"], &[]);
    let evidence = Evidence(study);
    let locking = "A lock without a fencing token loses acknowledged adds if its holder is paused."
        .to_owned();

    let rows = [
        (
            "No add is lost",
            "CRDT with deltas",
            evidence.for_no_lost_adds(),
        ),
        (
            "Read-your-writes, monotonic reads",
            "CRDT with sticky sessions",
            evidence.for_session_guarantees(),
        ),
        (
            "Never negative (stock, balance)",
            "CRDT with escrow",
            evidence.for_lower_bound(),
        ),
        (
            "Uniqueness, exactly one winner",
            "Leader; quorum if the leader may fail",
            evidence.for_single_winner(),
        ),
        (
            "Fresh reads everywhere (linearizable)",
            "Leader or quorum",
            evidence.for_fresh_reads(),
        ),
        (
            "The client computes the new value, and conflicts are rare",
            "Compare-and-swap (optimistic concurrency)",
            evidence.for_optimistic_concurrency(),
        ),
        (
            "The client computes the new value, and conflicts are common",
            "Lock with a fencing token",
            locking,
        ),
    ];

    for (invariant, mechanism, evidence) in rows {
        table.push_row(vec![invariant.into(), mechanism.into(), evidence.into()]);
    }
    Section {
        id: "decisions",
        title: "From invariant to mechanism",
        text: vec![
            "Choose by the invariant first, and then by the cost. No merge can undo two winners: \
             `quipu compare advise --invariant exactly-one-winner` prints the shortest counterexample. Without \
             contention, compare-and-swap can replace the lock: it costs the same and needs no lease."
                .into(),
        ],
        pictures: Vec::new(),
        tables: vec![table],
    }
}

/// The cases in which a CRDT is worse than coordination.
pub(super) fn where_crdts_lose(study: &Study) -> Section {
    let stale_reads = |mechanism: &str| Evidence(study).anomaly(mechanism, "stay", "stale reads");
    let traffic = |mechanism: &str| {
        let row = [
            ("mechanism", mechanism),
            ("adds /s", "16"),
            ("replicas", "5"),
        ];
        with_unit(number(study, "bytes", &row, "bytes per add"), " bytes")
    };
    let counter_size = |incarnations: &str| {
        let row = [("replicas", "5"), ("lives of each", incarnations)];
        with_unit(
            number(study, "space-counters", &row, "PN-Counter"),
            " bytes",
        )
    };

    Section {
        id: "where-crdts-lose",
        title: "Where CRDTs lose",
        text: vec![
            "**Invariants that span replicas.** If two replicas see the last unit, both sell it. Escrow protects a \
             bound on a sum, but no other invariant."
                .to_owned(),
            format!(
                "**Freshness.** Even with sticky sessions, stale reads are {} of all operations with deltas and {} \
                 with full states every 100 ms, against {} with a leader.",
                stale_reads("crdt-delta"),
                stale_reads("crdt-full"),
                stale_reads("leader")
            ),
            format!(
                "**Traffic at low rates.** At 16 adds a second, an add costs {} with deltas and {} with full states, \
                 against {} with a leader.",
                traffic("crdt-delta"),
                traffic("crdt-full"),
                traffic("leader")
            ),
            format!(
                "**Space.** A PN-Counter of five replicas takes {}, and {} after each has used 200 replica IDs. It \
                 never shrinks, because removing an entry requires agreement.",
                counter_size("1"),
                counter_size("200")
            ),
            "**Operations that do not commute**, such as computing interest or assigning the next free number."
                .to_owned(),
        ],
        pictures: Vec::new(),
        tables: Vec::new(),
    }
}
