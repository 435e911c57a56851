//! Runs [`quipu_fuzz::lua`] under libFuzzer.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| quipu_fuzz::lua(input));
