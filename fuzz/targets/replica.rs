//! Runs [`quipu_fuzz::replica`] under libFuzzer.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| quipu_fuzz::replica(input));
