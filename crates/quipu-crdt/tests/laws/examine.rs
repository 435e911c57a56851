//! The checks on executions that the tests of the types share.
//!
//! The *kinds* of operations are the entries of `Subject::alphabet`.

use quipu_laws::{Bounds, Settings, Subject, Weights, assert_checked, assert_exhausted, check};

use crate::kind::{Kind, KindReplica};

/// Two replicas, two operations of the first two kinds, two deliveries, a restart.
const SHORT: Bounds = Bounds {
    replicas: 2,
    kinds: 2,
    restarts: 1,
    ..Bounds::new(2, 2)
};

/// Three replicas, three operations of all kinds, two deliveries, a restart.
const LONG: Bounds = Bounds {
    restarts: 1,
    ..Bounds::new(3, 2)
};

/// Four operations of the first two kinds, and three deliveries. For types whose states depend on which operations had
/// seen which.
const LONG_OF_FOUR: Bounds = Bounds {
    kinds: 2,
    ..Bounds::new(4, 3)
};

/// Checks random executions.
pub(crate) fn laws<S: Subject>(name: &str) {
    assert_checked::<S>(name, &Settings::from_environment());
}

/// Checks three random executions, with other seeds than [`laws`].
pub(crate) fn a_few_executions<S: Subject>(name: &str) {
    let few = Settings {
        seed: 5000,
        executions: 3,
        ..Settings::default()
    };
    assert_checked::<S>(name, &few.or_from_environment());
}

/// Checks random executions with commands that have no specification, if the type has any.
pub(crate) fn laws_without_specification<T: Kind>(name: &str) {
    if !T::unspecified_commands().is_empty() {
        laws::<KindReplica<T, false>>(&format!("{name}, all commands"));
    }
}

/// Checks random executions in which replicas share ids, as after a restored backup or in a cloned directory.
///
/// Two changes may then have the same dot, and replicas need not converge. But the result of every join must be
/// encodable and decodable. Otherwise one such replica makes the saved states of all replicas unreadable.
pub(crate) fn shared_ids<T: Kind>(name: &str) {
    let few = Settings {
        executions: 25,
        weights: Weights::shared_ids(),
        ..Settings::default()
    };
    let settings = few.or_from_environment();
    assert_checked::<KindReplica<T, false>>(&format!("{name}, shared ids"), &settings);
}

/// Runs the exhaustive search with the default bounds. See [`search_within`].
pub(crate) fn search<S: Subject>(name: &str) {
    search_within::<S>(
        name,
        &[SHORT],
        if S::ALWAYS_JOINS {
            &[LONG]
        } else {
            &[LONG, LONG_OF_FOUR]
        },
    );
}

/// Checks all executions within the `short` or the `long` bounds, or none, as `QUIPU_LAWS_SEARCH` selects.
pub(crate) fn search_within<S: Subject>(name: &str, short: &[Bounds], long: &[Bounds]) {
    let chosen = std::env::var("QUIPU_LAWS_SEARCH");
    let bounds = match chosen.as_deref().unwrap_or("short") {
        "off" => &[],
        "short" => short,
        "long" => long,
        other => panic!("QUIPU_LAWS_SEARCH is off, short or long, not {other}"),
    };
    for bounds in bounds {
        assert_exhausted::<S>(name, *bounds);
    }
}

/// The negative control: a replica that has lost changes and continues under its old incarnation.
///
/// It reuses dots that others already know, and of two changes with the same dot, one is lost. Asserts that random
/// executions detect this.
pub(crate) fn amnesia<S: Subject>(name: &str) {
    let settings = Settings {
        amnesia: true,
        executions: 300,
        ..Settings::default()
    };
    let failure = check::<S>(&settings).expect_err(name);
    assert!(
        failure.story.iter().any(|step| step.contains("comes back")),
        "{name}: {failure}"
    );
}
