//! Mistakes of other libraries. Both a given number of random executions and the exhaustive search must find each.

use quipu_laws::{Bounds, Settings, Subject, check, exhaust};

use crate::dot_set::{DotSet, MISTAKES, Mistake};
use crate::register::{Counter, Register};
use crate::{assert_found_by_random_executions, assert_found_by_search};

/// The index of a mistake in [`MISTAKES`].
const fn index_of(mistake: Mistake) -> usize {
    let mut index = 0;
    while MISTAKES[index] as u8 != mistake as u8 {
        index += 1;
    }
    index
}

/// Checks that a type without a mistake passes.
fn assert_passes<S: Subject>(restarts: u8) {
    check::<S>(&Settings {
        executions: 200,
        ..Settings::default()
    })
    .expect("has no mistake");
    exhaust::<S>(Bounds {
        restarts,
        ..Bounds::new(2, 2)
    })
    .expect("has no mistake");
    exhaust::<S>(Bounds {
        kinds: 2,
        ..Bounds::new(3, 2)
    })
    .expect("has no mistake");
}

#[test]
#[ignore = "slow: many random cases"]
fn without_a_mistake_nothing_is_found() {
    assert_passes::<DotSet<{ index_of(Mistake::None) }>>(1);
    assert_passes::<Register<false>>(0);
    assert_passes::<Counter<0, false>>(1);
}

#[test]
fn a_merge_that_keeps_an_element_removed_on_the_other_side() {
    assert_found_by_random_executions::<DotSet<{ index_of(Mistake::KeepsWhatBothHave) }>>(20);
    assert_found_by_search::<DotSet<{ index_of(Mistake::KeepsWhatBothHave) }>>(3, 2);
}

#[test]
fn a_map_join_that_uses_an_already_advanced_clock() {
    assert_found_by_random_executions::<DotSet<{ index_of(Mistake::AdvancedContext) }>>(20);
    assert_found_by_search::<DotSet<{ index_of(Mistake::AdvancedContext) }>>(2, 1);
}

#[test]
fn greater_or_equal_for_greater_in_a_dot_comparison() {
    assert_found_by_random_executions::<DotSet<{ index_of(Mistake::GreaterOrEqual) }>>(20);
    assert_found_by_search::<DotSet<{ index_of(Mistake::GreaterOrEqual) }>>(2, 1);
}

#[test]
fn two_updates_of_one_replica_delivered_out_of_order() {
    assert_found_by_random_executions::<DotSet<{ index_of(Mistake::NoGaps) }>>(20);
    assert_found_by_search::<DotSet<{ index_of(Mistake::NoGaps) }>>(2, 2);
}

#[test]
fn a_remove_that_claims_all_its_sender_has_seen() {
    assert_found_by_random_executions::<DotSet<{ index_of(Mistake::RemoveClaimsAll) }>>(20);
    assert_found_by_search::<DotSet<{ index_of(Mistake::RemoveClaimsAll) }>>(3, 2);
}

#[test]
fn equal_ids_issued_twice_after_a_loss() {
    assert_found_by_random_executions::<DotSet<{ index_of(Mistake::SameIdAfterLoss) }>>(20);
    let failure = exhaust::<DotSet<{ index_of(Mistake::SameIdAfterLoss) }>>(Bounds {
        restarts: 1,
        ..Bounds::new(2, 2)
    })
    .unwrap_err();
    assert!(
        failure
            .story
            .iter()
            .any(|line| line.contains("loses everything")),
        "{failure}"
    );
}

#[test]
fn deltas_that_leave_out_removals() {
    assert_found_by_random_executions::<DotSet<{ index_of(Mistake::DeltaWithoutRemovals) }>>(20);
    assert_found_by_search::<DotSet<{ index_of(Mistake::DeltaWithoutRemovals) }>>(2, 1);
}

#[test]
fn an_encoding_that_forgets_removals() {
    assert_found_by_random_executions::<DotSet<{ index_of(Mistake::EncodesOnlyLiveDots) }>>(20);
    assert_found_by_search::<DotSet<{ index_of(Mistake::EncodesOnlyLiveDots) }>>(2, 0);
}

#[test]
fn a_set_that_collects_removed_dots_too_early() {
    assert_found_by_random_executions::<DotSet<{ index_of(Mistake::ForgetsRemovedDots) }>>(20);
    assert_found_by_search::<DotSet<{ index_of(Mistake::ForgetsRemovedDots) }>>(2, 0);
}

#[test]
fn a_multi_value_write_that_drops_an_unseen_sibling() {
    assert_found_by_random_executions::<Register<true>>(20);
    assert_found_by_search::<Register<true>>(3, 1);
}

#[test]
fn a_counter_that_merges_by_sum_instead_of_maximum() {
    assert_found_by_random_executions::<Counter<1, false>>(20);
    assert_found_by_search::<Counter<1, false>>(1, 1);
}

#[test]
fn a_counter_that_overwrites_with_an_older_count() {
    assert_found_by_random_executions::<Counter<2, false>>(20);
    assert_found_by_search::<Counter<2, false>>(2, 2);
}

#[test]
fn a_counter_that_wraps() {
    assert_found_by_random_executions::<Counter<0, true>>(50);
    assert_found_by_search::<Counter<0, true>>(3, 0);
}
