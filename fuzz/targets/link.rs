//! Fuzzes the decoder of messages between sites.

#![no_main]

use quipu_server::decoders::{FuzzSource, feed};

libfuzzer_sys::fuzz_target!(|input: &[u8]| feed(FuzzSource::Link, input));
