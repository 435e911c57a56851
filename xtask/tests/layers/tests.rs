//! The rules, tested on small crates.

use super::{Crate, table};

/// The layers of [`BASE`].
const LAYERS: &str = "bottom: low\ncenter: middle\ntop: high";

/// A crate without violations: the directories `low` and `high`, and the file `middle.rs` in a layer between them.
const BASE: [(&str, &str); 6] = [
    (
        "lib.rs",
        "pub use high::{Top, inner::Deep as Alias};\npub use low::Bottom;\npub use std::fmt::Debug;",
    ),
    ("low/mod.rs", "pub struct Bottom;"),
    ("low/part.rs", ""),
    ("middle.rs", ""),
    ("high/mod.rs", "pub struct Top;"),
    (
        "high/inner.rs",
        "use crate::{Bottom, Debug, middle};\nuse super::Top;\npub struct Deep;",
    ),
];

/// Returns the violations of [`BASE`] with these files added or replaced.
fn violations(rows: &str, files: &[(&str, &str)]) -> Vec<String> {
    let texts = BASE
        .iter()
        .chain(files)
        .map(|(file, text)| ((*file).to_owned(), (*text).to_owned()));
    let code = Crate::new(&texts.collect());

    let layers = &table::parse(&format!("# A comment.\n\n[sample]\n{rows}"))["sample"];
    [code.import_violations(layers), code.type_violations()].concat()
}

/// Checks that these files have exactly one violation of [`LAYERS`], and that it begins as expected.
#[track_caller]
fn assert_finds(files: &[(&str, &str)], expected: &str) {
    assert_finds_with(LAYERS, files, expected);
}

#[track_caller]
fn assert_finds_with(rows: &str, files: &[(&str, &str)], expected: &str) {
    let found = violations(rows, files);
    assert!(
        found.len() == 1 && found[0].starts_with(expected),
        "{files:?}: {found:#?}"
    );
}

#[test]
fn a_new_upward_import_is_found_in_every_form() {
    for text in [
        "\nuse crate::high::Top;",
        "\nuse crate::high;",
        "\nuse crate::{low::Bottom, high::Top};",
        "use crate::{low::Bottom,\n    high::{self as upper},\n};",
        "\nuse super::super::high::Top;",
        "mod inline {\n    use super::super::super::high::*;\n}",
        "\nuse crate::Top;",
        "\nuse super::super::{Alias, Bottom};",
        "\nfn f() { println!(\"{}\", crate::Top::new::<u8>()); }",
        "\nfn f(_: Vec<crate::high::Top>) {}",
        "\nmacro_rules! m { () => { $crate::high::Top }; }",
        "#[cfg(test)] use crate::middle;\nuse crate::high::Top;",
    ] {
        assert_finds(
            &[("low/part.rs", text)],
            "low/part.rs:2: `low` may not import `high`",
        );
    }
    assert_finds(
        &[("low/part.rs", "use crate::*;")],
        "low/part.rs:1: `*` comes from lib.rs",
    );
}

#[test]
fn comments_strings_and_tests_import_nothing() {
    let text = "/// [`crate::Top`]\nconst A: &str = \"crate::high\"; // crate::high\nuse super::Bottom;\n\
                #[cfg(test)]\nmod inline { use crate::Top; struct Bottom; }\n#[cfg(test)]\npub(crate) mod checks;";
    let exempt = "use crate::high::Top; struct Deep;";
    let files = [
        ("low/part.rs", text),
        ("low/part/checks.rs", exempt),
        ("low/part/checks/more.rs", exempt),
    ];
    assert_eq!(violations(LAYERS, &files), [""; 0]);
}

#[test]
fn files_beside_the_root_have_layers() {
    assert_finds(
        &[("low/part.rs", "use crate::middle::A;")],
        "low/part.rs:1: `low` may not import `middle`",
    );
    assert_finds(
        &[("middle.rs", "use super::high::Top;")],
        "middle.rs:1: `middle` may not import `high`",
    );
}

#[test]
fn a_comment_cannot_permit_an_import() {
    assert_finds(
        &[("middle.rs", "//! Imports: `high`.\nuse crate::high;")],
        "middle.rs:2: `middle` may not import `high`",
    );
}

#[test]
fn the_table_lists_exactly_the_modules_that_exist() {
    assert_finds(
        &[("new/mod.rs", "use crate::low;"), ("new/part.rs", "")],
        "new/mod.rs:1: `new` has no layer: add it to",
    );
    assert_finds(&[("plain.rs", "")], "plain.rs:1: `plain` has no layer");

    for gone in ["gone", "low/gone"] {
        assert_finds_with(
            &format!("{LAYERS} {gone}"),
            &[],
            &format!("lib.rs:1: there is no module `{gone}`: rename or remove it"),
        );
    }
}

#[test]
#[should_panic(expected = "`low` is listed twice")]
fn a_module_has_only_one_layer() {
    violations(&format!("{LAYERS} low"), &[]);
}

#[test]
fn modules_of_one_layer_import_each_other_only_in_a_group() {
    assert_finds_with(
        "bottom: low\ntop: middle high",
        &[],
        "high/inner.rs:1: `high` may not import `middle`",
    );

    let cycle = [("middle.rs", "use crate::high;")];
    assert_eq!(
        violations("bottom: low\ntop: {middle\n  high}", &cycle),
        [""; 0]
    );
    assert_finds_with(
        "all: {middle high} low",
        &cycle,
        "high/inner.rs:1: `high` may not import `low`",
    );
}

#[test]
fn a_part_of_a_directory_can_have_a_lower_layer() {
    let rows = "bottom: low\nstate: high/sub\ncenter: middle\ntop: high";
    let files_with = |text| {
        [
            ("middle.rs", "use crate::high::sub::a;"),
            ("high/sub/mod.rs", ""),
            ("high/sub/a.rs", text),
        ]
    };

    assert_eq!(violations(rows, &files_with("use crate::low;")), [""; 0]);
    assert_finds_with(
        rows,
        &files_with("use crate::high::inner::Deep;"),
        "high/sub/a.rs:1: `high/sub` may not import `high`",
    );
    assert_finds_with(
        rows,
        &files_with("use crate::middle;"),
        "high/sub/a.rs:1: `high/sub` may not import `middle`",
    );
}

#[test]
fn a_part_of_a_directory_can_have_a_higher_layer() {
    let rows = "bottom: low\ncenter: middle\nhandlers: low/commands\ntop: high";
    let files_with = |file, text| [("low/commands/mod.rs", "use crate::middle;"), (file, text)];

    let files = files_with("high/table.rs", "use crate::low::commands;");
    assert_eq!(violations(rows, &files), [""; 0]);

    for (file, text, expected) in [
        (
            "low/part.rs",
            "use crate::middle;",
            "`low` may not import `middle`",
        ),
        (
            "low/mod.rs",
            "pub use commands::add;",
            "`low` may not import `low/commands`",
        ),
        (
            "low/commands/add.rs",
            "use crate::high;",
            "`low/commands` may not import `high`",
        ),
        (
            "middle.rs",
            "use crate::low::commands;",
            "`middle` may not import `low/commands`",
        ),
    ] {
        assert_finds_with(
            rows,
            &files_with(file, text),
            &format!("{file}:1: {expected}"),
        );
    }
}

#[test]
fn a_type_has_methods_only_in_its_directory() {
    for text in [
        "impl Bottom {} impl Bottom {}",
        "impl<F: Fn() -> u8> Bottom<F> where for<'a> F: Copy {}",
        "use std::fmt; impl super::Bottom {}",
        "/** Methods. */ impl Bottom<'_> {}",
        "fn f() {} impl Bottom {}",
    ] {
        assert_eq!(violations(LAYERS, &[("low/a.rs", text)]), [""; 0]);
        assert_finds(
            &[("high/a.rs", text)],
            "high/a.rs:1: `Bottom` has methods outside its directory",
        );
    }

    let traits = "impl Clone for Bottom {} fn f() -> impl Bottom {}";
    assert_eq!(violations(LAYERS, &[("high/a.rs", traits)]), [""; 0]);
}

#[test]
fn two_types_do_not_share_a_name() {
    for text in [
        "struct Top;",
        "pub enum Top {}",
        "trait Top {}",
        "type Top = u8;",
    ] {
        assert_finds(
            &[("low/part.rs", text)],
            "high/mod.rs:1: 2 types are called `Top`: also low/part.rs:1",
        );
    }
    assert_eq!(
        violations(
            LAYERS,
            &[("low/part.rs", "impl Iterator for Bottom { type Top = u8; }")]
        ),
        [""; 0]
    );
}
