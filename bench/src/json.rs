//! The results as a JSON document.

use serde_json::{Value, json};

use crate::row::{Role, Unit};
use crate::run::{Measured, Plan};

/// Returns the document: the number and length of samples, then each benchmark's results, in nanoseconds, bytes or
/// percent.
pub fn document(plan: &Plan, rows: &[Measured]) -> Value {
    json!({
        "rounds": plan.rounds,
        "sample_milliseconds": plan.sample_milliseconds,
        "rows": rows.iter().map(row).collect::<Vec<_>>(),
    })
}

fn row(row: &Measured) -> Value {
    let results = row.results.iter().map(|measurement| {
        json!({
            "library": measurement.library,
            "is": match measurement.role {
                Role::Library => "library",
                Role::AtLeast => "lower bound",
                Role::Floor => "floor",
            },
            "median": measurement.median,
            "lowest": measurement.lowest,
            "highest": measurement.highest,
            "samples": measurement.samples,
        })
    });

    json!({
        "group": row.group,
        "work": row.work,
        "unit": match row.unit {
            Unit::Time => "nanoseconds of processor time",
            Unit::Bytes | Unit::BytesEach => "bytes",
            Unit::Percent => "percent",
        },
        "figures": results.collect::<Vec<_>>(),
        "failed": row.failed.iter().map(|(library, error)| json!({ "library": library, "error": error.to_string() })).collect::<Vec<_>>(),
        "best_peer_by_ours": row.ratio(),
        "met": row.is_met(),
    })
}
