//! Runs [`quipu_fuzz::binary`] under libFuzzer.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| quipu_fuzz::binary(input));
