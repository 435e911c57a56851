//! Runs [`quipu_fuzz::link`] under libFuzzer.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| quipu_fuzz::link(input));
