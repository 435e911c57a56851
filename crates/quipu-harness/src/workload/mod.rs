//! The workloads: what clients do, and how the history is checked.
//!
//! Each workload has a file of its own with everything about it: the mix of operations, the request and the expected
//! reply of each, and the checks. It implements `Rules`. `verdict.rs` has the verdict on a whole history, and
//! `goals/` the goals of the challenges.
//!
//! A checker reports failures by *kind*: a short constant text, such as `an acknowledged add is lost`. Exploration
//! counts runs by kind, and shrinking preserves the kind. A read *shows* the values that it returns.

mod bounded_counter;
mod broadcast;
mod cart;
mod counter;
mod counters;
mod echo;
mod generator;
mod goals;
mod kafka;
mod last_read;
mod lin_kv;
mod lock;
pub mod messages;
mod mv_register;
mod or_set;
mod queue;
#[cfg(test)]
mod replicated_tests;
mod rules;
mod set;
pub(crate) mod short_run;
#[cfg(test)]
mod tests;
mod text;
mod transactions;
mod unique_ids;
mod verdict;

use quipu_node::{MicroKind, Reply};

pub use cart::{LOST as CART_ADDITION_LOST, RESURRECTED as CART_LINE_RESURRECTED};
pub(crate) use counter::acceptable_sums;
pub use counter::{is_lost_add, is_stale_read};
pub use counters::Counted;
pub(crate) use generator::{Generator, describe_type_mismatch, element_of, with_type_mismatch};
pub use goals::check_goals;
pub(crate) use kafka::Consumer;
pub(crate) use last_read::{ClientView, with_client_views};
pub(crate) use rules::Rules;
use rules::probe_keys;
pub(crate) use transactions::results as transaction_results;
pub(crate) use verdict::failure_kinds;
pub use verdict::{check, is_unavailability, same_kind, worst_kind};

use crate::history::Workload;

/// The rules of a workload.
pub(crate) fn rules(workload: Workload) -> &'static dyn Rules {
    match workload {
        Workload::Echo => &echo::Echo,
        Workload::UniqueIds => &unique_ids::UniqueIds,
        Workload::Broadcast => &broadcast::Broadcast,
        Workload::GSet => &set::GSet,
        Workload::GCounter => &counter::Counter {
            can_subtract: false,
        },
        Workload::PnCounter => &counter::Counter { can_subtract: true },
        Workload::Counters => &counters::Counters,
        Workload::OrSet => &or_set::OrSet,
        Workload::MvRegister => &mv_register::MvRegister,
        Workload::Cart => &cart::Cart,
        Workload::BoundedCounter => &bounded_counter::BoundedCounter,
        Workload::Text => &text::Text,
        Workload::LinKv => &lin_kv::LinKv,
        Workload::Kafka => &kafka::Kafka,
        Workload::TxnListAppend => &transactions::Transactions {
            change: MicroKind::Append,
        },
        Workload::TxnRwRegister => &transactions::Transactions {
            change: MicroKind::Write,
        },
        Workload::Queue => &queue::Queue,
        Workload::Lock => &lock::Lock,
    }
}

/// The value in the reply to a read. Sets are sorted, because some languages list them in random order.
pub fn value_text(reply: &Reply) -> String {
    let items = match reply {
        Reply::Elements(items) => items.iter(),
        Reply::Siblings { values, .. } => values.iter(),
        _ => return reply.to_string().trim_start_matches("read_ok ").to_owned(),
    };

    let mut items: Vec<_> = items.map(ToString::to_string).collect();
    items.sort_by(|one, other| (one.len(), one).cmp(&(other.len(), other)));
    format!("[{}]", items.join(", "))
}
