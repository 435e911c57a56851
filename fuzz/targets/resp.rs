//! Fuzzes the decoder of client requests (RESP).

#![no_main]

use quipu_server::decoders::{FuzzSource, feed};

libfuzzer_sys::fuzz_target!(|input: &[u8]| feed(FuzzSource::Client, input));
