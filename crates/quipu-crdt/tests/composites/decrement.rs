//! The cart's decrement beside each other change.

use quipu_crdt::dynamic::AnyState;
use quipu_crdt::{Cart, CartState, Lattice, wire};

use crate::replica;

/// Applies changes such as `+2 -1 =5 order remove` to the product `tea`.
fn changed(mut cart: CartState<String>, name: &str, changes: &str) -> CartState<String> {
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
fn a_cart_needs_a_new_reader_only_while_it_holds_a_decrement() {
    for (changes, revision) in [
        ("+3", 0),
        ("+3 -1", 1),
        ("+3 -3", 0),
        ("+3 -1 order", 0),
        ("+3 -1 =2", 0),
    ] {
        let bytes = wire::encode(&changed(CartState::new(), "a", changes));
        assert_eq!(
            AnyState::decode(&bytes).unwrap().revision(),
            revision,
            "{changes}"
        );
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
