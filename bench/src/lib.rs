//! Compares the speed and size of quipu-crdt with those of its peers, in one run.
//!
//! ```sh
//! cargo xtask bench crdt --quick      # a first look
//! cargo xtask bench crdt or-set       # only these rows
//! ```
//!
//! A **row** is one task that several libraries perform. Samples are taken in rounds, in which each library runs once.
//! They measure CPU time, and each library's result is checked. A row also has the targets for quipu-crdt, and
//! the table shows which are missed.
//!
//! A **peer** is another CRDT library. A **floor** is a minimal implementation of the task, such as merging two sorted
//! vectors. It is a lower bound for the cost, not a competitor.
//!
//! Peers run as their documentation recommends, each in its best mode for the task, with the smallest ids that they
//! accept. Notes under the tables state what favours one side.
//!
//! Not measured: wall time, threads, disk, and libraries that are not on a package registry. `dson` is left out too,
//! because each put walks over all keys, so building 10,000 takes seconds.

pub mod cases;
pub mod json;
pub mod measure;
pub mod row;
pub mod run;
pub mod table;

pub use cases::heap;
