//! The lessons, each in the directory of its topic.
//!
//! Each has a function `run`, which makes the lesson's measurements and returns its [`crate::Report`]. Functions named
//! `questions`, `claims` and `extension` build the parts of the report with those names.

#[path = "../topics/amnesia/lesson.rs"]
pub(crate) mod amnesia;
#[path = "../topics/cart/lesson.rs"]
pub(crate) mod cart;
#[path = "../topics/chain/lesson.rs"]
pub(crate) mod chain;
#[path = "../topics/compare-and-swap/lesson.rs"]
pub(crate) mod compare_and_swap;
#[path = "../topics/fences/lesson.rs"]
pub(crate) mod fences;
#[path = "../topics/fixed-point/lesson.rs"]
pub(crate) mod fixed_point;
#[path = "../topics/g-counter/lesson.rs"]
pub(crate) mod g_counter;
#[path = "../topics/gossip/lesson.rs"]
pub(crate) mod gossip;
#[path = "../topics/key-per-node/lesson.rs"]
pub(crate) mod key_per_node;
#[path = "../topics/laws/lesson.rs"]
pub(crate) mod laws;
#[path = "../topics/linearizability/lesson.rs"]
pub(crate) mod linearizability;
#[path = "../topics/logs/lesson.rs"]
pub(crate) mod logs;
#[path = "../topics/lost-update/lesson.rs"]
pub(crate) mod lost_update;
#[path = "../topics/maximum/lesson.rs"]
pub(crate) mod maximum;
#[path = "../topics/mv-register/lesson.rs"]
pub(crate) mod mv_register;
#[path = "../topics/official/lesson.rs"]
pub(crate) mod official;
#[path = "../topics/or-set/lesson.rs"]
pub(crate) mod or_set;
#[path = "../topics/pn-counter/lesson.rs"]
pub(crate) mod pn_counter;
#[path = "../topics/read-your-writes/lesson.rs"]
pub(crate) mod read_your_writes;
#[path = "../topics/retries/lesson.rs"]
pub(crate) mod retries;
#[path = "../topics/stale-reads/lesson.rs"]
pub(crate) mod stale_reads;
#[path = "../topics/stock/lesson.rs"]
pub(crate) mod stock;
#[path = "../topics/text/lesson.rs"]
pub(crate) mod text;
#[path = "../topics/total-views/lesson.rs"]
pub(crate) mod total_views;
#[path = "../topics/transactions/lesson.rs"]
pub(crate) mod transactions;
#[path = "../topics/unique-viewers/lesson.rs"]
pub(crate) mod unique_viewers;
