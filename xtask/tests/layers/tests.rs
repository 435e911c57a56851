//! The rules, tested on small crates.

use super::Crate;

/// Two layers, and a file between them.
const BASE: [(&str, &str); 6] = [
    (
        "lib.rs",
        "pub use high::{Top, inner::Deep as Alias};\npub use low::Bottom;\npub use std::fmt::Debug;",
    ),
    (
        "low/mod.rs",
        "//! Imports: nothing. It knows no `high`.\npub struct Bottom;",
    ),
    ("low/part.rs", ""),
    ("middle.rs", "//! Imports: `low`."),
    (
        "high/mod.rs",
        "//! Imports: `low`,\n//! `middle.rs`.\npub struct Top;",
    ),
    (
        "high/inner.rs",
        "use crate::{Bottom, Debug, middle};\nuse super::Top;\npub struct Deep;",
    ),
];

/// Returns the violations of [`BASE`] with these files added or replaced.
fn violations(files: &[(&str, &str)]) -> Vec<String> {
    let texts = BASE
        .iter()
        .chain(files)
        .map(|(file, text)| ((*file).to_owned(), (*text).to_owned()));
    let code = Crate::new(&texts.collect());
    [code.import_violations(), code.type_violations()].concat()
}

/// Checks that these files have exactly one violation, and that it begins as expected.
#[track_caller]
fn assert_finds(files: &[(&str, &str)], expected: &str) {
    let found = violations(files);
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
    assert_eq!(violations(&files), [""; 0]);
}

#[test]
fn files_beside_the_root_are_layers() {
    assert_finds(
        &[("low/part.rs", "use crate::middle::A;")],
        "low/part.rs:1: `low` may not import `middle`",
    );
    assert_finds(
        &[("plain.rs", "use super::low::Bottom;")],
        "plain.rs:1: `plain` may not import `low`",
    );
}

#[test]
fn every_directory_has_a_line_and_the_lines_form_no_cycle() {
    assert_finds(
        &[("new/mod.rs", "//! Something.")],
        "new/mod.rs:1: the layer has no line",
    );
    let found = violations(&[("middle.rs", "//! Imports: `high`.")]);
    assert!(
        found.len() == 2 && found.iter().all(|one| one.contains("cycle")),
        "{found:#?}"
    );
}

#[test]
fn a_module_inside_a_layer_can_have_its_own_line() {
    let file = |text| {
        [
            ("high/sub/mod.rs", "//! Imports: `low`."),
            ("high/sub/a.rs", text),
        ]
    };
    assert_eq!(violations(&file("use crate::{low, high::Top};")), [""; 0]);
    assert_finds(
        &file("use crate::high::inner::Deep;"),
        "high/sub/a.rs:1: `high::sub` may not import `inner`",
    );
    assert_finds(
        &file("use crate::middle;"),
        "high/sub/a.rs:1: `high::sub` may not import `middle`",
    );
}

#[test]
fn the_commands_of_a_type_are_a_higher_layer() {
    let with = |file, text| {
        [
            (
                "low/mod.rs",
                "//! Imports: nothing.\n//! Commands import: `middle`.",
            ),
            (
                "low/set/commands.rs",
                "use crate::{middle, low::set::writes};",
            ),
            ("low/set/writes.rs", "use super::{Set, commands};"),
            (file, text),
        ]
    };
    assert_eq!(
        violations(&with("high/table.rs", "use crate::low::set::commands;")),
        [""; 0]
    );
    for (file, text, expected) in [
        (
            "low/set/mod.rs",
            "use crate::middle;",
            "`low` may not import `middle`",
        ),
        (
            "low/set/mod.rs",
            "pub use commands::add;",
            "`low` may not import `low commands`",
        ),
        (
            "low/set/commands/add.rs",
            "use crate::high;",
            "`low commands` may not import `high`",
        ),
        (
            "middle.rs",
            "/*//! Imports: `low`.*/ use crate::low::set::writes;",
            "`middle` may not import",
        ),
    ] {
        assert_finds(&with(file, text), &format!("{file}:1: {expected}"));
    }
}

#[test]
fn a_type_has_methods_in_at_most_five_files_of_its_layer() {
    let mut files = vec![
        ("low/a.rs", "impl Bottom {} impl Bottom {}"),
        (
            "low/b.rs",
            "impl<F: Fn() -> u8> Bottom<F> where for<'a> F: Copy {}",
        ),
        ("low/c.rs", "use std::fmt; impl super::Bottom {}"),
        ("low/d.rs", "/// Methods.\nimpl Bottom<'_> {}"),
        ("low/e.rs", "fn f() {} impl Bottom {}"),
        (
            "low/f.rs",
            "impl Clone for Bottom {} fn f() -> impl Bottom {}",
        ),
    ];
    assert_eq!(violations(&files), [""; 0]);
    files.push(("low/g.rs", "impl Bottom {}"));
    assert_finds(&files, "low/a.rs:1: `Bottom` has methods in 6 files");
    assert_finds(
        &[("high/a.rs", "impl Bottom {}")],
        "high/a.rs:1: `Bottom` has methods outside its layer",
    );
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
            "high/mod.rs:3: 2 types are called `Top`: also low/part.rs:1",
        );
    }
    assert_eq!(
        violations(&[("low/part.rs", "impl Iterator for Bottom { type Top = u8; }")]),
        [""; 0]
    );
}
