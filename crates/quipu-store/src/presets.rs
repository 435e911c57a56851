//! The key prefixes of well-known packages, and the modes that they need. `presets.txt` has the data.
//!
//! Imports: `mode`.

use crate::mode::Mode;

/// One prefix of a package.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Preset {
    /// The name of the package, in lower case.
    pub package: &'static str,
    /// The prefix of its keys or channels.
    pub prefix: &'static str,
    /// The mode that these keys need.
    pub mode: Mode,
    /// True if every new cluster has this entry: the prefix is unmistakable, and the package fails without it.
    pub is_default: bool,
    /// The reason for the mode.
    pub reason: &'static str,
}

/// Returns the prefixes of all known packages.
pub fn presets() -> impl Iterator<Item = Preset> {
    lines().filter_map(parse)
}

fn lines() -> impl Iterator<Item = &'static str> {
    include_str!("presets.txt")
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
}

fn parse(line: &'static str) -> Option<Preset> {
    let (entry, reason) = line.split_once(" #").unwrap_or((line, ""));
    let [package, prefix, mode, kind]: [&str; 4] =
        entry.split_whitespace().collect::<Vec<_>>().try_into().ok()?;
    let is_default = kind == "default";
    (is_default || kind == "optional").then_some(Preset {
        package,
        prefix,
        mode: mode.parse().ok()?,
        is_default,
        reason: reason.trim(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_is_a_preset_and_no_two_packages_disagree() {
        for line in lines() {
            let preset = parse(line).unwrap_or_else(|| panic!("cannot parse `{line}`"));
            assert_eq!(preset.package, preset.package.to_lowercase());
            assert!(!preset.is_default || preset.mode == Mode::Strong, "{line}");
            let is_same = |other: &Preset| other.prefix == preset.prefix;
            assert!(presets().filter(is_same).all(|other| other.mode == preset.mode), "{line}");
        }
    }
}
