//! The fuzz targets. Each passes its input to a decoder, and panics if a check fails.
//!
//! The programs in `targets` run them under libFuzzer, and `tests/replay.rs` runs them on their corpus.

#[path = "../../crates/quipu-crdt/tests/laws/decoding/check.rs"]
#[allow(unreachable_pub, reason = "the tests of quipu-crdt share this file")]
mod check;

use quipu_harness::recorded::{OptionOverrides, Recorded};
use quipu_harness::report::summary;
use quipu_lua::{Call, Error, Host, Machine};
use quipu_server::decoders::{FuzzSource, feed};

use check::Encoding;

/// Fuzzes the binary decoders of all CRDTs. The first byte of the input selects the type.
pub fn binary(input: &[u8]) {
    check::check(Encoding::Binary, input);
}

/// Fuzzes the JSON decoders of all CRDTs. The first byte of the input selects the type.
pub fn json(input: &[u8]) {
    check::check(Encoding::Json, input);
}

/// Fuzzes the decoder of client requests (RESP).
pub fn resp(input: &[u8]) {
    feed(FuzzSource::Client, input);
}

/// Fuzzes the decoder of WAL files, and of the frames in them.
pub fn log(input: &[u8]) {
    feed(FuzzSource::Wal, input);
}

/// Fuzzes the decoder of messages between sites.
pub fn link(input: &[u8]) {
    feed(FuzzSource::Link, input);
}

/// Fuzzes the decoder of Redis's data files.
pub fn rdb(input: &[u8]) {
    feed(FuzzSource::File, input);
}

/// Fuzzes the Lua compiler. A program that compiles also runs for a while, because only that reveals wrong bytecode.
pub fn lua(input: &[u8]) {
    const MAX_STEPS: u64 = 20_000;
    const MAX_MEMORY_BYTES: usize = 1 << 20;

    let mut machine = Machine::new(7);
    if let Ok(program) = machine.compile(input, "fuzz") {
        machine.begin(&program, MAX_MEMORY_BYTES, 7);
        // The program may fail, but nothing may panic.
        let _ = machine.run(&mut NoHost, MAX_STEPS);
    }
}

/// Fuzzes the readers of histories in EDN, JSON and Jepsen's text forms. An accepted history is also checked.
pub fn history(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    if let Ok(recorded) = Recorded::from_text(&text, &OptionOverrides::default()) {
        summary::lines(&recorded.options, &recorded.run, &recorded.check());
    }
}

/// Fuzzes the decoders of a replica's log, packets and messages.
pub fn replica(input: &[u8]) {
    quipu_replica::fuzz::check::<quipu_crdt::PnCounterMap<String>>(input);
}

struct NoHost;

impl Host for NoHost {
    fn call(&mut self, _: u8, call: &mut Call<'_>) -> Result<(), Error> {
        Err(call.error("there is no host"))
    }
}

/// The JSON functions that `check.rs` imports from the crate that includes it.
mod json {
    use serde::Serialize;
    use serde::de::DeserializeOwned;

    pub(crate) fn to_json(value: &impl Serialize) -> String {
        serde_json::to_string(value).expect("what came from JSON can go there")
    }

    pub(crate) fn from_json<T: DeserializeOwned>(text: &[u8]) -> serde_json::Result<T> {
        serde_json::from_slice(text)
    }
}
