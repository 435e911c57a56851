//! The comparison of the settings `consistency` and `merge` with the modes of the cluster.
//!
//! A start sets only the new and changed entries. A deleted entry therefore stays, as does a change by `quipu home`.

use std::collections::{BTreeMap, BTreeSet};

use quipu_site::Site;
use quipu_store::{Mode, presets};

use super::{Check, Drift, members};
use crate::server::Server;
use crate::shell::shell_quote;

/// The maximum number of prefixes that are reported.
const MAX_REPORTED: usize = 5;

type Modes<'a> = BTreeMap<&'a [u8], Mode>;

/// A prefix whose mode is not the configured one.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Difference<'a> {
    prefix: &'a [u8],
    configured: Mode,
    actual: Mode,
}

/// Returns the prefixes whose modes differ from the settings.
///
/// A site without these settings accepts the modes of its cluster. If it has a configuration file, a line may have been
/// deleted, so it still reports the prefixes that are weaker than the default.
pub(super) fn compare(server: &Server) -> Vec<Drift> {
    let config = &server.global.config;
    let has_settings = config.chosen_modes().next().is_some();
    let is_reported = |difference: &Difference<'_>| {
        has_settings || config.file.is_some() && difference.actual < difference.configured
    };

    let mut all = BTreeSet::new();
    for homes in members(server).map(Site::home_map) {
        // A cluster from before the default `strong` keeps its mode.
        let default = if homes.has_choice(b"") {
            Mode::Strong
        } else {
            Mode::Decisions
        };
        let mut configured = Modes::from([(&b""[..], default)]);
        configured.extend(config.chosen_modes());
        all.extend(differences(&configured, &homes.modes().collect()));
    }
    let reported = all.iter().filter(|difference| is_reported(difference));
    reported.take(MAX_REPORTED).map(describe).collect()
}

fn differences<'a>(configured: &Modes<'a>, actual: &Modes<'a>) -> Vec<Difference<'a>> {
    // Every new cluster has the default presets, although no file lists them.
    let mut expected: Modes<'a> = presets()
        .filter(|preset| preset.is_default)
        .map(|preset| (preset.prefix.as_bytes(), preset.mode))
        .filter(|(prefix, mode)| actual.get(prefix) == Some(mode))
        .collect();
    expected.extend(configured);

    let prefixes: BTreeSet<_> = expected.keys().chain(actual.keys()).copied().collect();
    let compare = |prefix| Difference {
        prefix,
        configured: mode_of(&expected, prefix),
        actual: mode_of(actual, prefix),
    };
    let all = prefixes.into_iter().map(compare);
    all.filter(|it| it.configured != it.actual).collect()
}

/// Returns the mode of the longest prefix of a key.
fn mode_of(modes: &Modes<'_>, key: &[u8]) -> Mode {
    let longest = modes.iter().rfind(|(prefix, _)| key.starts_with(prefix));
    longest.map(|(_, mode)| *mode).unwrap_or_default()
}

fn describe(difference: &Difference<'_>) -> Drift {
    let Difference {
        configured, actual, ..
    } = difference;
    let prefix = difference.prefix.escape_ascii();
    let (flag, line) = if difference.prefix.is_empty() {
        (String::new(), format!("consistency {actual}"))
    } else {
        let quoted = shell_quote(String::from_utf8_lossy(difference.prefix));
        let line = match actual {
            Mode::Decisions => format!("merge {prefix}"),
            Mode::Local | Mode::Strong => format!("consistency {prefix}={actual}"),
        };
        (format!("--prefix {quoted} "), line)
    };

    let problem = format!(
        "the keys {prefix}* have the mode {actual}, but by the settings they would be {configured}"
    );
    let cure = format!(
        "If you have just changed the settings, restart the remaining sites. To keep the mode, add `{line}` to the \
         settings of all sites, and restart them. To follow the settings, run `quipu home {flag}--mode {configured}`."
    );
    Drift::new(Check::Modes, problem, cure)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn modes(text: &str) -> Modes<'_> {
        let entries = text.split(' ').map(|entry| {
            let (prefix, mode) = entry.rsplit_once('=').unwrap_or(("", entry));
            (prefix.as_bytes(), mode.parse().unwrap())
        });
        entries.collect()
    }

    #[test]
    fn only_keys_with_another_mode_differ() {
        let preset = presets().find(|preset| preset.is_default).unwrap();
        let with_preset = format!("decisions {}={}", preset.prefix, preset.mode);

        for (configured, actual, expected) in [
            ("strong a=local", "strong a=local", vec![]),
            ("strong", "strong a=local", vec!["a"]),
            ("strong a=local", "strong", vec!["a"]),
            ("strong", "strong a=strong", vec![]),
            (
                "strong a=local",
                "strong a=local ab=local b=local",
                vec!["b"],
            ),
            ("a=local", "strong a=local", vec![""]),
            ("decisions", &with_preset, vec![]),
        ] {
            let found = differences(&modes(configured), &modes(actual));
            let prefixes = found.iter().map(|it| str::from_utf8(it.prefix).unwrap());
            assert_eq!(prefixes.collect::<Vec<_>>(), expected, "{actual}");
        }
    }
}
