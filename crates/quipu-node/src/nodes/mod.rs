//! The built-in nodes, one file or directory each.
//!
//! The counters are in the directory `counters/`, whose `mod.rs` compares them. Start with
//! [`versioned`](mod@versioned).

mod broadcast;
mod built_in;
mod cart;
mod counters;
mod echo;
mod elements;
mod failure;
mod fault_model;
mod g_set;
mod logs;
mod mv_register;
mod or_set;
mod owned_logs;
mod per_request;
mod registers;
mod replica;
mod settings;
mod text;
mod text_by_index;
mod transaction_log;
mod transactions;
mod unique_ids;

pub use broadcast::Broadcast;
pub use built_in::BuiltIn;
pub use cart::CartNode;
pub use counters::{
    BoundedCounterNode, Chain, Conversation, Count, Fence, FullState, GossipCounter,
    GossipCounterSettings, Keys, Leader, LeaderMessage, LeaderSettings, Locked, Quorum, Slots, cas,
    chain, locked, lossy, slots, versioned,
};
pub use echo::Echo;
pub use fault_model::{FaultKind, FaultModel, Storage};
pub use g_set::GSetNode;
pub use logs::logs;
pub use mv_register::MvRegisterNode;
pub use or_set::OrSetNode;
pub use owned_logs::OwnedLogs;
pub use per_request::{Call, PerRequest};
pub use registers::registers;
pub use settings::{Safeguard, Settings, UnknownName};
pub use text::TextNode;
pub use transaction_log::TransactionLog;
pub use transactions::transactions;
pub use unique_ids::UniqueIds;
