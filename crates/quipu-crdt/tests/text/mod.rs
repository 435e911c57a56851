//! Replicated text: its order, its encodings, and recorded sessions.

mod history;
mod knowledge;
mod order;
mod recorded;
mod saved;
mod traces;
mod wire;
