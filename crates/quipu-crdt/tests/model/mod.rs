//! Tests the causal core against the simplest representation: a set of seen dots and a map of live dots.
//!
//! The executions are random, with many replicas and with few, with elements that are added again and others
//! that are not. Deltas arrive late, twice, out of order and grouped. The sizes cover both representations of a
//! store: a short list, and bitmaps of 64 dots each.

mod comparisons;
mod contexts;
mod executions;
mod reference;
mod register;
mod writers;
