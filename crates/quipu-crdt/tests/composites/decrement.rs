//! The cart's decrement beside each other change.

use quipu_crdt::{Cart, CartState, Lattice, wire};

use crate::replica;

/// Applies changes such as `+2 -1 =5 order remove` to the product `tea`.
pub(super) fn changed(mut cart: CartState<String>, name: &str, changes: &str) -> CartState<String> {
    let id = replica(name);
    for change in changes.split(' ') {
        let (sign, number) = change.split_at(1);
        let result = match (sign, number.parse()) {
            ("+", Ok(number)) => cart.add(id, "tea".into(), number),
            ("-", Ok(number)) => cart.decrement(id, "tea".into(), number),
            ("=", Ok(number)) => cart.set_quantity(id, "tea".into(), number),
            _ if change == "order" => cart.checkout(id),
            _ => Ok(cart.remove(id, "tea")),
        };
        result.expect("a valid change");
    }
    cart
}

#[test]
fn concurrent_changes_of_three_teas() {
    let cases = [
        ("-1", "order", 0),
        ("-1", "remove", 0),
        ("-1", "order +1", 1),
        ("+1 -1", "order", 0),
        ("-1 +1", "order", 1),
        ("-1", "-1", 1),
        ("-2", "-2", 0),
        ("-2 +1", "-2", 1),
        ("+1 -2", "-2", 0),
        ("-1", "+2", 4),
        ("-9", "+2", 2),
        ("-1", "=5", 5),
        ("-0", "-0", 3),
    ];
    for start in ["+3", "+1 +1 +1", "=3", "=2 +2 -1"] {
        for (one, other, expected) in cases {
            for [first, second] in [["a", "z"], ["z", "a"], ["m", "a"]] {
                let base = changed(CartState::new(), "m", start);
                let merged =
                    changed(base.clone(), first, one).joined(&changed(base, second, other));
                assert_eq!(merged.quantity("tea"), expected, "{start}: {one} | {other}");

                // No debt remains, and later changes count in full.
                assert_eq!(
                    changed(merged, first, "+2 -1").quantity("tea"),
                    expected + 1
                );
            }
        }
    }
}

#[test]
fn invalid_decrements_are_rejected() {
    let decodes = |decrements: &str| {
        let line = format!(r#"[{{}}, [], [], [{{"n@1": [[1,1,3]]}}, [], [], [{decrements}]]]"#);
        serde_json::from_str::<Cart<String>>(&format!(
            r#"{{"lines": {{"tea": {line}}}, "orders": []}}"#
        ))
        .is_ok()
    };

    assert!(decodes(
        r#"[["n@1",2], {"quantity":1, "seen":[["n@1",1]]}]"#
    ));
    for invalid in [
        "",
        r#"[["n@1",1], {"quantity":1, "seen":[["n@1",1]]}]"#,
        r#"[["n@1",2], {"quantity":0, "seen":[["n@1",1]]}]"#,
        r#"[["n@1",2], {"quantity":1, "seen":[]}]"#,
        r#"[["n@1",2], {"quantity":1, "seen":[["n@1",1], ["n@1",1]]}]"#,
    ] {
        assert!(!decodes(invalid), "{invalid}");
    }
}

#[test]
fn a_decrement_spares_a_concurrent_smaller_setting() {
    let other = changed(CartState::new(), "z", "=3");
    let mut apart = changed(CartState::new(), "a", "=5");
    let mut together = apart.clone().joined(&other);

    for expected in [(4, 4), (3, 3), (3, 2), (3, 1), (3, 0)] {
        apart = changed(apart, "a", "-1");
        together = changed(together, "a", "-1");
        let merged = apart.clone().joined(&other);
        assert_eq!((merged.quantity("tea"), together.quantity("tea")), expected);
    }
}

#[test]
fn a_stored_decrement_beside_two_settings_keeps_its_value() {
    let settings = r#"[[["a@1",1],4], [["z@1",1],3]]"#;
    let decrements = r#"[[["a@1",2], {"quantity":2, "seen":[["a@1",1]]}]]"#;
    let line = format!("[{{}}, [], [], [{{}}, {settings}, [], {decrements}]]");
    let cart: Cart<String> =
        serde_json::from_str(&format!(r#"{{"lines": {{"tea": {line}}}, "orders": []}}"#)).unwrap();

    assert_eq!(cart.quantity("tea"), 2);
    assert_eq!(changed(cart.into(), "a", "-1").quantity("tea"), 1);
}

#[test]
#[ignore = "slow: many replicas"]
fn decrements_of_many_page_loads_stay_small_and_exact() {
    for (seed, loads) in (0..).zip([
        &["+1 -1"][..],
        &["-1 +1"],
        &["+1", "-1"],
        &["+2 -1 -1"],
        &["+3", "-2 -1"],
    ]) {
        let mut rng = fastrand::Rng::with_seed(seed);
        let base = changed(CartState::new(), "5", "+3");
        let mut cart = base.clone();
        for changes in loads.iter().cycle().take(60) {
            cart = changed(cart, &rng.u32(..).to_string(), changes);
        }

        let size = wire::encode(&cart).len();
        let decrements = loads.concat().matches('-').count() * 60 / loads.len();
        assert!(size < 150 * decrements, "seed {seed}: {size} bytes");

        let both = changed(cart.clone(), "a", "-1").joined(&changed(cart.clone(), "z", "-1"));
        assert_eq!(
            (cart.quantity("tea"), both.quantity("tea")),
            (3, 1),
            "seed {seed}"
        );

        // With "-1 +1", the first decrement had seen only the ordered units.
        let left = u128::from(loads[0].starts_with('-'));
        cart.join(&changed(base, "z", "order"));
        assert_eq!(cart.quantity("tea"), left, "seed {seed}");
        assert_eq!(
            changed(cart, "a", "+2 -1").quantity("tea"),
            left + 1,
            "seed {seed}"
        );
    }
}
