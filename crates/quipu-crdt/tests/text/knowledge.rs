//! Equality, versions and differences of texts. A change *waits* if it has arrived before a character that it depends
//! on.

use quipu_crdt::text::Offset;
use quipu_crdt::{Lattice, Text};

use crate::replica;

fn insert(text: &mut Text, who: &str, at: usize, what: &str) -> Text {
    text.insert(replica(who), Offset::Chars(at), what)
        .expect("within the text")
}

fn delete(text: &mut Text, at: usize, count: usize) -> Text {
    text.delete(replica("m"), Offset::Chars(at)..Offset::Chars(at + count))
        .expect("within the text")
}

/// Parses a text from its JSON encoding.
fn from_json(json: &str) -> Text {
    serde_json::from_str(json).expect("well formed")
}

#[test]
fn texts_with_different_changes_are_not_equal() {
    let typed = |who: &str, what: &str, gone: usize| {
        let mut text = Text::default();
        insert(&mut text, who, 0, what);
        delete(&mut text, gone, 1);
        text
    };

    let mut longer = typed("m", "abc", 0);
    insert(&mut longer, "m", 2, "d");
    delete(&mut longer, 2, 1);

    let after = |left: &str, right: &str| {
        let run = format!(r#"{{"id":["n@1",1]{left}{right},"text":"x"}}"#);
        from_json(&format!(
            r#"{{"runs":[{{"id":["m@1",1],"text":"ab"}},{run}],"deleted":[["m@1",1,2]]}}"#
        ))
    };
    let left_a = r#","left":["m@1",1]"#;
    let left_b = r#","left":["m@1",2]"#;
    let right_b = r#","right":["m@1",2]"#;

    let mut different = vec![
        Text::default(),
        typed("m", "abc", 0),
        typed("m", "abc", 2),
        typed("n", "abc", 0),
        typed("m", "abd", 0),
        longer,
        after(left_a, right_b),
        after(left_a, ""),
        after("", right_b),
        after(left_b, ""),
        after("", ""),
    ];

    // Texts that wait for others. The content of deleted text does not count, so there is no y among these.
    for (what, deleted) in [
        ("x", ""),
        ("y", ""),
        ("xy", ""),
        ("x", r#"["n@1",1,2]"#),
        ("xy", r#"["n@1",1,2]"#),
    ] {
        different.extend([left_a, left_b, right_b].map(|origin| {
            let run = format!(r#"{{"id":["n@1",1]{origin},"text":"{what}"}}"#);
            from_json(&format!(r#"{{"runs":[{run}],"deleted":[{deleted}]}}"#))
        }));
    }

    for (at, one) in different.iter().enumerate() {
        assert_eq!(*one, one.clone().joined(one));
        for other in &different[at + 1..] {
            assert_ne!(one, other);
            assert_ne!(other, one);
        }
    }
}

#[test]
fn since_returns_exactly_the_changes_after_a_version() {
    let mut text = Text::default();
    let first = insert(&mut text, "m", 0, "ab");
    let version = text.version();
    let second = insert(&mut text, "m", 2, "cd");
    let other = insert(&mut text, "n", 0, "e");
    assert_eq!(text.since(&version), second.clone().joined(&other));
    assert_eq!(text.since(&Text::default().version()), text);
    assert!(text.since(&text.version()).is_bottom());
    // Waiting changes are known too.
    let waiting = second.clone().joined(&other);
    assert_eq!(waiting.since(&version), waiting);
    assert_eq!(second.since(&Text::default().version()), second);
    assert_eq!(first.joined(&waiting), text);
}

#[test]
fn waiting_changes_count_for_the_version() {
    let mut text = Text::default();
    let first = insert(&mut text, "m", 0, "ab");
    let between = insert(&mut text, "n", 2, "x");
    let waits = insert(&mut text, "m", 3, "cd");
    let mut there = first.joined(&waits);
    assert_eq!(
        (there.to_string().as_str(), there.version().of(replica("m"))),
        ("ab", 4)
    );
    assert_eq!(
        waits.version().of(replica("m")),
        0,
        "there is a gap before it"
    );
    there.join(&between);
    assert_eq!(there, text);
}

#[test]
fn a_partly_known_run_with_dropped_content_is_synchronized() {
    let mut text = Text::default();
    let mut there = insert(&mut text, "m", 0, "abcd");
    insert(&mut text, "m", 4, "ef");
    delete(&mut text, 2, 4);
    let text = text.without_deleted_text();
    there.join(&text.difference(&there));
    assert_eq!((there.to_string().as_str(), &there), ("ab", &text));
}
