//! Runs [`quipu_fuzz::resp`] under libFuzzer.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| quipu_fuzz::resp(input));
