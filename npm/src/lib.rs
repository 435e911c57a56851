//! The data types of `quipu-crdt` for JavaScript.
//!
//! ```js
//! import { PnCounter } from "quipu-crdt";
//!
//! const [phone, laptop] = [new PnCounter("phone"), new PnCounter("laptop")];
//! laptop.join(phone.add(5)); // each change returns its delta as bytes
//! console.log(laptop.value); // 5
//! ```
//!
//! Each exported type is a class, which holds one replica: a state and the replica id of its local changes. The bytes
//! are those of [`quipu_crdt::wire`], so programs in Rust and JavaScript can exchange them. Elements, keys and values
//! are strings, except in a document, which holds JSON values.
//!
//! Users do not get these classes directly. `wrappers.js` generates a JavaScript class around each, which checks the
//! arguments and notifies listeners. Methods marked `skip_typescript` are for the JavaScript in `npm/lib` only.
//!
//! # Code map
//! - `replica.rs`: what the classes share. The macro `replica!` gives each its constructor and the methods that
//!   synchronise it; `causal!` adds those that forget old replicas. `failure.rs`: exceptions.
//! - `counters.rs` with `windows.rs`, `sets.rs`, `registers.rs`, `maps.rs` with `resettable.rs`, `cart.rs`, `document.rs`, `text.rs`:
//!   the classes, by family.
//! - `value.rs`: plain JavaScript values, to and from the values of documents.
//! - `cache.rs`: the last value of a document, of which a change rebuilds only a part.
//! - `diff.rs`: the difference between two strings.
//!
//! The doc comments of the classes and their methods become those of the TypeScript types.
//!
//! Each family has a cargo feature, and is also built as a WebAssembly module of its own.

#![cfg_attr(
    not(feature = "all"),
    allow(
        dead_code,
        unused_macros,
        reason = "one family needs only a part of what the classes share"
    )
)]

#[macro_use]
mod replica;
#[cfg(feature = "document")]
mod cache;
#[cfg(feature = "cart")]
mod cart;
#[cfg(feature = "counters")]
mod counters;
#[cfg(feature = "text")]
mod diff;
#[cfg(feature = "document")]
mod document;
mod failure;
#[cfg(feature = "maps")]
mod maps;
#[cfg(feature = "registers")]
mod registers;
#[cfg(feature = "maps")]
mod resettable;
#[cfg(feature = "sets")]
mod sets;
#[cfg(feature = "text")]
mod text;
#[cfg(feature = "document")]
mod value;
#[cfg(feature = "counters")]
mod windows;
