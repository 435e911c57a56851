//! The manual's page on settings, whose tables are generated from the table in `src/settings`.

use std::fs;

use quipu_server::settings::{SECTIONS, Section, Setting};

const PAGE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../docs/reference/settings.md"
);

/// The lines around the generated part of the page.
const BEGIN: &str = "<!-- Generated from server/quipu-server/src/settings/table.rs. -->\n";
const END: &str = "\n<!-- End of the generated part. -->\n";

/// Checks the manual's tables of settings. With `QUIPU_MANUAL=write`, it rewrites them instead.
#[test]
fn the_manual_lists_the_settings_of_the_table() {
    let page = fs::read_to_string(PAGE).unwrap();
    let (before, rest) = page.split_once(BEGIN).unwrap();
    let (_, after) = rest.split_once(END).unwrap();
    let tables: String = SECTIONS.iter().map(table).collect();
    let generated = format!("{before}{BEGIN}{tables}{END}{after}");

    if std::env::var("QUIPU_MANUAL").is_ok_and(|mode| mode == "write") {
        fs::write(PAGE, generated).unwrap();
    } else {
        assert!(
            page == generated,
            "docs/reference/settings.md is outdated: run this test with QUIPU_MANUAL=write"
        );
    }
}

fn table(section: &Section) -> String {
    let rows: String = section.settings.iter().map(row).collect();
    format!(
        "\n## {}\n\n| setting | default | `CONFIG` | meaning |\n|---|---|---|---|\n{rows}",
        section.heading
    )
}

fn row(setting: &Setting) -> String {
    let names: Vec<_> = setting.names().map(|name| format!("`{name}`")).collect();
    let default = quote_flags(setting.default.unwrap_or("none"));
    let config = match (setting.is_readable(), setting.is_changeable()) {
        (true, true) => "get, set",
        (true, false) => "get",
        (false, _) => "no",
    };

    let mut meaning = vec![format!("{}.", quote_flags(setting.help))];
    meaning.extend(setting.details.map(quote_flags));
    meaning.extend(setting.see.map(|link| format!("See {link}.")));
    format!(
        "| {} | {default} | {config} | {} |\n",
        names.join(" or "),
        meaning.join(" ")
    )
}

/// Formats the flags in a help text as code, unless they are in code already.
fn quote_flags(text: &str) -> String {
    let mut is_in_code = false;
    let quote = |word: &str| {
        is_in_code ^= word.matches('`').count() % 2 == 1;
        if is_in_code || word.contains('`') || !word.starts_with("--") {
            return word.to_owned();
        }
        let flag = word.trim_end_matches([',', ';', '.']);
        format!("`{flag}`{}", &word[flag.len()..])
    };
    text.split(' ').map(quote).collect::<Vec<_>>().join(" ")
}
