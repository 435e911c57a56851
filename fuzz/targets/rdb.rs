//! Runs [`quipu_fuzz::rdb`] under libFuzzer.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| quipu_fuzz::rdb(input));
