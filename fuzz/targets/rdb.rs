//! Fuzzes the decoder of Redis's data files.

#![no_main]

use quipu_server::decoders::{FuzzSource, feed};

libfuzzer_sys::fuzz_target!(|input: &[u8]| feed(FuzzSource::File, input));
