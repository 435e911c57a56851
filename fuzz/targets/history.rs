//! Runs [`quipu_fuzz::history`] under libFuzzer.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| quipu_fuzz::history(input));
