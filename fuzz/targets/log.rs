//! Fuzzes the decoder of WAL files, and of the frames in them.

#![no_main]

use quipu_server::decoders::{FuzzSource, feed};

libfuzzer_sys::fuzz_target!(|input: &[u8]| feed(FuzzSource::Wal, input));
