//! The texts and the starting code of the Gossip Glomers challenges.
//!
//! The parts of a challenge share a directory, such as `challenges/broadcast` for 3a to 3e. Each part has its own
//! text there, such as `3d.md`.

use quipu_harness::history::Challenge;

use super::{Language, Text, files};

/// Returns the text of a challenge.
pub fn text(challenge: Challenge) -> Text {
    Text(
        files::text(&format!("challenges/{}/{challenge}.md", family(challenge)))
            .unwrap_or_default(),
    )
}

/// Returns the file that a learner starts with.
pub fn start(challenge: Challenge, language: Language) -> Option<&'static str> {
    source(challenge, "start", language)
}

/// Returns a solution, if the challenge has one in this language.
pub fn solution(challenge: Challenge, language: Language) -> Option<&'static str> {
    source(challenge, "solution", language)
}

/// Returns the name of a challenge's directory.
pub const fn family(challenge: Challenge) -> &'static str {
    match challenge {
        Challenge::Echo => "echo",
        Challenge::UniqueIds => "unique-ids",
        Challenge::SingleNodeBroadcast
        | Challenge::MultiNodeBroadcast
        | Challenge::FaultTolerantBroadcast
        | Challenge::LowLatencyBroadcast
        | Challenge::LowTrafficBroadcast => "broadcast",
        Challenge::Counter => "counter",
        Challenge::SingleNodeLog | Challenge::MultiNodeLog | Challenge::EfficientLog => "kafka",
        Challenge::SingleNodeTransactions
        | Challenge::ReadUncommitted
        | Challenge::ReadCommitted => "txn",
    }
}

fn source(challenge: Challenge, stem: &str, language: Language) -> Option<&'static str> {
    files::source(&format!(
        "challenges/{}/{stem}.{}",
        family(challenge),
        language.extension()
    ))
}
