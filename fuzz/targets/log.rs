//! Runs [`quipu_fuzz::log`] under libFuzzer.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| quipu_fuzz::log(input));
