//! Fuzzes the JSON decoders of all CRDTs. The first byte of the input selects the type.

#![no_main]

use quipu_fuzz::Encoding;

libfuzzer_sys::fuzz_target!(|input: &[u8]| quipu_fuzz::check(Encoding::Json, input));
