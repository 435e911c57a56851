//! The consistency models and what they forbid.

use quipu_histories::transaction::{ConsistencyModel, check_lists};

use super::{ok, r, w};

fn model(name: &str) -> ConsistencyModel {
    name.parse().unwrap()
}

#[test]
fn names_are_unique_and_known() {
    let names: Vec<_> = ConsistencyModel::all().map(|model| model.name()).collect();
    for (number, name) in names.iter().enumerate() {
        assert!(!names[..number].contains(name), "{name} is there twice");
        assert_eq!(model(name).name(), *name);
    }
    let error = "serialisable"
        .parse::<ConsistencyModel>()
        .unwrap_err()
        .to_string();
    assert!(error.starts_with(
        "unknown consistency model \"serialisable\"; known are read-uncommitted, PL-1,"
    ));
}

#[test]
fn each_model_forbids_write_skew_or_not() {
    let skew = vec![
        ok(1, (0, 9), vec![r(1, &[]), w(2, 1)]),
        ok(2, (0, 9), vec![r(2, &[]), w(1, 1)]),
    ];
    for (name, is_valid) in [
        ("read-committed", true),
        ("snapshot-isolation", true),
        ("strong-snapshot-isolation", true),
        ("linearizable", true),
        ("repeatable-read", false),
        ("serializable", false),
        ("strict-serializable", false),
    ] {
        let report = check_lists(&skew, &model(name)).unwrap();
        assert_eq!(report.findings.is_empty(), is_valid, "{name}");
    }
}

#[test]
fn stronger_models_forbid_more() {
    let chain = [
        "read-uncommitted",
        "read-committed",
        "read-atomic",
        "snapshot-isolation",
        "serializable",
        "strict-serializable",
    ];
    let forbidden = chain.map(|name| model(name).forbidden());
    for pair in forbidden.windows(2) {
        assert!(
            pair[0].iter().all(|anomaly| pair[1].contains(anomaly)),
            "{pair:?}"
        );
    }
    assert_eq!(
        forbidden.map(|anomalies| anomalies.len()),
        [3, 9, 10, 13, 14, 24]
    );
}
