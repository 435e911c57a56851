//! Tests of the nodes that gossip and use no service, in a small deterministic world.

mod broadcast;
mod causal;
mod counter;
mod safeguards;
mod sets;
mod storm;
mod wire;
mod world;
