//! Conflict-free replicated data types (CRDTs): replicas change their own copies without coordination, and
//! all copies converge.
//!
//! There are counters, sets, registers, maps, shopping carts, documents and text. A replica can change its
//! copy at any time, even offline. Replicas that have received the same changes are equal, even if messages
//! were delayed, duplicated or reordered.
//!
//! ```
//! use quipu_crdt::{Lattice, PnCounter, fresh_replica_id};
//!
//! let alice = fresh_replica_id!("alice");
//! let bob = fresh_replica_id!("bob");
//! let mut at_alice = PnCounter::new();
//! let mut at_bob = PnCounter::new();
//!
//! // Both change their own copy at the same time. Each change returns a delta to be sent.
//! let five_more = at_alice.add(alice, 5)?;
//! let two_less = at_bob.add(bob, -2)?;
//!
//! // Deltas may arrive in any order and more than once.
//! at_bob.join(&five_more);
//! at_bob.join(&five_more);
//! at_alice.join(&two_less);
//! assert_eq!((at_alice.value(), at_bob.value()), (3, 3));
//! assert_eq!(at_alice, at_bob);
//! # Ok::<(), quipu_crdt::Overflow>(())
//! ```
//!
//! # Choosing a type
//! The page of each type shows the result of concurrent changes.
//!
//! | to keep | use |
//! |---|---|
//! | a count | [`PnCounter`], or [`GCounter`] if it only goes up |
//! | counts by key | [`PnCounterMap`] |
//! | a count that is reset often | [`ResettableCounter`] |
//! | a stock that never goes below zero | [`BoundedCounter`] |
//! | money and other decimals | [`AmountCounter`] of [`Amount`]s |
//! | events in the last minute | [`WindowedCounter`] |
//! | the number of different elements, in 1.5 KB | [`HyperLogLog`] |
//! | a set | [`OrSet`], in which a concurrent add wins; [`RwSet`], in which a concurrent remove wins; [`GSet`] without removal |
//! | a switch | [`EwFlag`], in which a concurrent enable wins; [`DwFlag`], in which a concurrent disable wins |
//! | a value that is overwritten | [`MvRegister`], which keeps concurrent writes; [`LwwRegister`], in which the last write wins |
//! | carts, sets or other values by key | [`OrMap`] |
//! | a shopping cart | [`Cart`] |
//! | a JSON-like document | [`Document`] |
//! | a text that several people edit | [`Text`], with a [`text::History`] for undo |
//! | several of these in one message | [`lattice!`] |
//!
//! # Combining types
//! Make your application's state a struct of [`lattice!`], with one field for each collection. Keep values by key in an
//! [`OrMap`], and change them with [`modify`](Causal::modify). It returns one delta with all changes of its closure. If
//! the closure fails, nothing changes. Wrap a record, such as a struct or a document, in [`Nested`], so that it is gone
//! or whole after a [`delete`](Causal::delete). The `..` lets the struct be stored and sent, and needs the feature `wire`.
//!
//! ```
//! use quipu_crdt::{Cart, CartError, Lattice, OrMapState, PnCounter, fresh_replica_id, lattice};
//!
//! lattice! {
//!     #[derive(Debug)]
//!     struct Shop {
//!         carts: OrMapState<String, Cart<String>>,
//!         visits: PnCounter,
//!         ..
//!     }
//! }
//!
//! let paris = fresh_replica_id!("paris");
//! let mut at_paris = Shop::default();
//! let mut at_tokyo = Shop::default();
//!
//! let carts = at_paris.carts.modify(paris, "ada".into(), |cart, writer| {
//!     for product in ["tea", "milk"] {
//!         cart.add(writer, product.into(), 1)?;
//!     }
//!     Ok::<_, CartError>(())
//! })?;
//!
//! // A delta of the struct holds the deltas of the fields that have changed.
//! at_tokyo.join(&Shop { carts, ..Shop::default() });
//! assert_eq!(at_tokyo, at_paris);
//! # Ok::<(), CartError>(())
//! ```
//!
//! # Sending changes
//! All states implement [`Lattice`]; its method [`join`](Lattice::join) merges two states. A delta has the
//! same type as the state and is merged the same way. Deltas and states may be lost, duplicated or reordered.
//! A replica that has missed some sends its [`version`](Versioned::version), and a peer replies with the
//! changes [`since`](Versioned::since) that version. The module [`wire`] encodes states and deltas as bytes.
//! All types also implement serde's traits.
//!
//! The directory `examples` has two programs: a cart on three phones that exchange files, and two editors on one text.
//! For a service, the crate `quipu-replica` stores a state and synchronizes it with peers.
//!
//! # The one rule
//! Each replica has its own [`ReplicaId`], and **a replica that may have lost its newest changes must return
//! under a new incarnation**. No data type can check this. A program that calls [`fresh_replica_id!`] at each start
//! keeps the rule.
//!
//! # Guarantees
//! - A join never fails. It is commutative, associative and idempotent.
//! - An operation that returns an error changes nothing. Numbers never wrap.
//! - Replicas that know the same changes have equal states, in memory and when encoded.
//! - Decoding rejects states that no replica can reach.
//! - There is no clock, no randomness, no I/O and no `unsafe`. The crate is `no_std` with `alloc`.
//!
//! # Features
//! - `serde`: `Serialize` and `Deserialize` for all types.
//! - `wire`: [`wire`], states as compact bytes. It includes `serde`.
//! - `dynamic`: `dynamic::AnyState`, a state whose type is known only at run time. It includes `wire`.
//! - `serde_json`: a `serde_json::Value` converts into a [`Json`], so that a document accepts it.
//! - `replica`: hidden items for the crate `quipu-replica`. It needs `std`.
//!
//! *Source* of the deltas: Almeida, Shoker and Baquero, *Delta State Replicated Data Types*, 2018.
//!
//! # Code map
//! Begin with `lattice.rs`, the trait that all types share, and `counters/g_counter.rs`, the simplest type. The `mod.rs` of
//! a family says which of its files to read first.
//!
//! - `counters/`, `sets/`, `registers/`, `maps/`, `cart/`, `document/`, `text/`: the data types, by family.
//! - `causality/`: replica ids, dots, causal contexts, versions and clocks, on which the types are built.
//! - `encoding/`: states as JSON and as bytes, including the public modules `wire` and `dynamic`.
//! - `constructors.rs`, `iter.rs`, `overflow.rs`, `padded.rs`: `new`, `IntoIterator`, the overflow error and `Display` for all
//!   types. `small_map/`: a sorted map for few entries.
//! - `tests/laws` checks each type against its specification, its test vectors and, in `tests/oracle`, the definitions
//!   proved in Coq. `tests/cases.rs` has tests of single types, such as `tests/traps.rs` against mistakes of other
//!   libraries. `tests/growth` counts the documented costs.
#![no_std]
#![cfg_attr(docsrs, feature(doc_cfg))]

extern crate alloc;
#[cfg(feature = "replica")]
extern crate std;

mod cart;
mod causality;
mod constructors;
mod counters;
mod document;
#[cfg(feature = "serde")]
mod encoding;
mod iter;
mod lattice;
mod maps;
mod overflow;
mod padded;
mod registers;
mod sets;
mod small_map;
pub mod text;

pub use cart::{Cart, CartError, Order, OrderLine, Shipment};
pub use causality::causal::{Causal, DotStore, UnseenDot, Writer};
pub use causality::context::CausalContext;
pub use causality::dot::Dot;
pub use causality::dot_fun::DotFun;
pub use causality::hlc::{ClockError, CounterFull, Drift, Hlc, HybridClock};
pub use causality::node_name::NodeName;
pub use causality::replica_id::{ParseReplicaIdError, ReplicaId};
pub use causality::retire::StillAlive;
#[doc(hidden)]
pub use causality::version::Outline;
pub use causality::version::{Version, Versioned};
pub use causality::version_vector::VersionVector;
pub use constructors::{
    CartState, DocumentState, DwFlagState, EwFlagState, MvRegisterState, OrMapState, OrSetState,
    ResettableCounterState, RwSetState,
};
pub use counters::amount::{Amount, AmountOverflow, NoWeight, ParseAmountError, Unit};
pub use counters::amount_counter::AmountCounter;
pub use counters::bounded_counter::{BoundedCounter, InsufficientRights, RightsError};
pub use counters::g_counter::GCounter;
pub use counters::hyper_log_log::HyperLogLog;
pub use counters::pn_counter::PnCounter;
pub use counters::pn_counter_map::PnCounterMap;
pub use counters::resettable_counter::ResettableCounter;
pub use counters::windowed_counter::{AddError, Added, Forgotten, TooFarAhead, WindowedCounter};
pub use document::{
    Document, DocumentError, DocumentView, Float, ItemId, Json, SetUntypedError, Step, ViewContent,
};
#[cfg(feature = "dynamic")]
pub use encoding::dynamic;
#[cfg(feature = "wire")]
pub use encoding::wire;
pub use iter::Iter;
pub use lattice::Lattice;
#[doc(hidden)]
pub use maps::composed::Composed;
pub use maps::nested::{Nested, NestedError};
pub use maps::or_map::{Deletable, OrMap};
pub use overflow::Overflow;
pub use registers::dw_flag::DwFlag;
pub use registers::ew_flag::EwFlag;
pub use registers::lww_register::LwwRegister;
pub use registers::mv_register::{MvRegister, ReadContext};
pub use sets::g_set::GSet;
pub use sets::or_set::OrSet;
pub use sets::rw_set::RwSet;
pub use text::Text;
