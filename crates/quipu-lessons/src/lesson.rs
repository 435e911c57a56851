//! The lessons: the measurements that follow each topic's text.
//!
//! A lesson is the function `run` in the file `lesson.rs` of its topic.

use crate::lab::{Lab, LessonError};
use crate::outline::Topic;
use crate::report::Report;

#[path = "../topics/amnesia/lesson.rs"]
mod amnesia;
#[path = "../topics/cart/lesson.rs"]
mod cart;
#[path = "../topics/compare-and-swap/lesson.rs"]
mod compare_and_swap;
#[path = "../topics/fences/lesson.rs"]
mod fences;
#[path = "../topics/fixed-point/lesson.rs"]
mod fixed_point;
#[path = "../topics/g-counter/lesson.rs"]
mod g_counter;
#[path = "../topics/gossip/lesson.rs"]
mod gossip;
#[path = "../topics/half-merged/lesson.rs"]
mod half_merged;
#[path = "../topics/implement/lesson.rs"]
mod implement;
#[path = "../topics/key-per-node/lesson.rs"]
mod key_per_node;
#[path = "../topics/laws/lesson.rs"]
mod laws;
#[path = "../topics/linearizability/lesson.rs"]
mod linearizability;
#[path = "../topics/local-reads/lesson.rs"]
mod local_reads;
#[path = "../topics/locks/lesson.rs"]
mod locks;
#[path = "../topics/logs/lesson.rs"]
mod logs;
#[path = "../topics/lost-update/lesson.rs"]
mod lost_update;
#[path = "../topics/maximum/lesson.rs"]
mod maximum;
#[path = "../topics/mv-register/lesson.rs"]
mod mv_register;
#[path = "../topics/official/lesson.rs"]
mod official;
#[path = "../topics/or-set/lesson.rs"]
mod or_set;
#[path = "../topics/pn-counter/lesson.rs"]
mod pn_counter;
#[path = "../topics/read-your-writes/lesson.rs"]
mod read_your_writes;
#[path = "../topics/retries/lesson.rs"]
mod retries;
#[path = "../topics/shared-integer/lesson.rs"]
mod shared_integer;
#[path = "../topics/stale-reads/lesson.rs"]
mod stale_reads;
#[path = "../topics/stock/lesson.rs"]
mod stock;
#[path = "../topics/text/lesson.rs"]
mod text;
#[path = "../topics/tick-only/lesson.rs"]
mod tick_only;
#[path = "../topics/total-views/lesson.rs"]
mod total_views;
#[path = "../topics/transactions/lesson.rs"]
mod transactions;
#[path = "../topics/unique-viewers/lesson.rs"]
mod unique_viewers;
#[path = "../topics/versioned/lesson.rs"]
mod versioned;

/// Runs the lesson of a topic.
pub fn measure(topic: &Topic, lab: &Lab<'_>) -> Result<Report, LessonError> {
    match topic.name.as_str() {
        "lost-update" => lost_update::run(lab),
        "stale-reads" => stale_reads::run(lab),
        "compare-and-swap" => compare_and_swap::run(lab),
        "fences" => fences::run(lab),
        "versioned" => versioned::run(lab),
        "key-per-node" => key_per_node::run(lab),
        "maximum" => maximum::run(lab),
        "g-counter" => g_counter::run(lab),
        "implement" => implement::run(lab),
        "laws" => laws::run(lab),
        "pn-counter" => pn_counter::run(lab),
        "gossip" => gossip::run(lab),
        "retries" => retries::run(lab),
        "official" => official::run(lab),
        "or-set" => or_set::run(lab),
        "mv-register" => mv_register::run(lab),
        "text" => text::run(lab),
        "cart" => cart::run(lab),
        "amnesia" => amnesia::run(lab),
        "read-your-writes" => read_your_writes::run(lab),
        "unique-viewers" => unique_viewers::run(lab),
        "total-views" => total_views::run(lab),
        "stock" => stock::run(lab),
        "locks" => locks::run(lab),
        "linearizability" => linearizability::run(lab),
        "transactions" => transactions::run(lab),
        "logs" => logs::run(lab),
        "local-reads" => local_reads::run(lab),
        "shared-integer" => shared_integer::run(lab),
        "tick-only" => tick_only::run(lab),
        "half-merged" => half_merged::run(lab),
        "fixed-point" => fixed_point::run(lab),
        other => unreachable!("the topic `{other}` of the outline has no lesson"),
    }
}
