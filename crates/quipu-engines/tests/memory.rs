//! The in-memory engine passes the conformance suite, and the suite finds the bugs of broken engines.

#![expect(clippy::unwrap_used, reason = "a test that cannot continue has failed")]

mod broken;

use quipu_engines::conformance::{self, Case, InMemory};

use broken::{Broken, Mistake};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: waits in real time"]
async fn memory_passes_every_case() {
    for (case, outcome) in conformance::run(&InMemory::new(), "memory").await {
        assert_eq!(outcome, Ok(()), "{}", case.name());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: waits in real time"]
async fn each_mistake_is_found_by_its_case() {
    for (mistake, case) in [
        (Mistake::SwapsWithoutComparing, Case::Semantics),
        (Mistake::SwapsInTwoSteps, Case::Swaps),
        (Mistake::AddsInTwoSteps, Case::Counts),
        (Mistake::ReusesTokens, Case::Leases),
        (Mistake::FencesNothing, Case::Leases),
        (Mistake::ReportsUnknownAsRefused, Case::LostReplies),
        (Mistake::RetriesUnknown, Case::LostReplies),
        (Mistake::WaitsForEver, Case::Semantics),
    ] {
        let outcome = conformance::try_case(&Broken::new(mistake), case, "broken").await;
        assert!(
            outcome.is_err(),
            "{mistake:?} was not found by {}",
            case.name()
        );
    }
}
