//! Fuzzes the readers of histories in EDN, JSON and Jepsen's text forms. An accepted history is also checked.

#![no_main]

use quipu_harness::recorded::{OptionOverrides, Recorded};
use quipu_harness::report::summary;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let text = String::from_utf8_lossy(input);
    if let Ok(recorded) = Recorded::from_text(&text, &OptionOverrides::default()) {
        summary::lines(&recorded.options, &recorded.run, &recorded.check());
    }
});
