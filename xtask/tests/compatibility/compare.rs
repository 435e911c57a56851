//! Compares the API of a release with the current one.
//!
//! An API is a set of lines. A released line must stay as it is, except that it may lose trait bounds. New lines may be
//! added. A line that begins with `must` is a requirement on callers, such as `must match quipu_crdt::Json: Bool Null`.
//! It may be removed, and so may the names after its colon. No name may be added, except a conflict with a new flag.

use std::collections::BTreeSet;
use std::fmt;

use anyhow::{Result, bail};

use crate::aliases::resolve;
use crate::bounds::split;

/// The items and requirements of an API, one on each line.
pub(crate) type Api = BTreeSet<String>;

/// A difference that can break a program.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) struct BreakingChange {
    /// The released line.
    pub(crate) old: String,
    /// The current line of the same item, unless the item was removed.
    pub(crate) new: Option<String>,
}

impl fmt::Display for BreakingChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "- {}", self.old)?;
        if let Some(new) = &self.new {
            write!(f, "\n+ {new}")?;
        }
        Ok(())
    }
}

/// Returns the released lines that were removed or changed incompatibly.
pub(crate) fn breaking_changes(released: &Api, current: &Api) -> Vec<BreakingChange> {
    let released = &resolve(released, current);
    let current = &resolve(current, current);
    let added: Vec<_> = current.difference(released).collect();

    let mut changes = Vec::new();
    for old in released.difference(current) {
        let new = added
            .iter()
            .find(|new| item_name(new) == item_name(old))
            .map(|new| (*new).clone());
        let is_compatible = if old.starts_with("must ") {
            new.as_ref()
                .is_none_or(|new| !is_stricter(old, new, released))
        } else {
            added.iter().any(|new| is_relaxed(old, new))
        };
        if !is_compatible {
            changes.push(BreakingChange {
                old: old.clone(),
                new,
            });
        }
    }
    changes
}

/// True if a requirement has grown. A flag may newly conflict with a flag that was not released, since no existing
/// command line uses both.
fn is_stricter(old: &str, new: &str, released: &Api) -> bool {
    let command = command_of_exclusion(old);

    let old = required_names(old);
    let new = required_names(new);
    let mut added = new.difference(&old);
    added.any(|word| command.is_none_or(|command| released.contains(&format!("{command} {word}"))))
}

/// Returns the command in a line `must not combine COMMAND FLAG: ...`, or `None` for any other line.
fn command_of_exclusion(line: &str) -> Option<&str> {
    let (command_and_flag, _) = line.strip_prefix("must not combine ")?.split_once(": ")?;
    let (command, _) = command_and_flag.rsplit_once(' ')?;
    Some(command)
}

/// True if two items differ only in bounds that the new one no longer has.
fn is_relaxed(old: &str, new: &str) -> bool {
    let (old, old_bounds) = split(old);
    let (new, new_bounds) = split(new);
    old == new && new_bounds.is_subset(&old_bounds)
}

/// Returns the part of a line that identifies its item, without signature, type or value.
fn item_name(line: &str) -> String {
    let line = without_generics(line);
    let end = ["(", ": ", " = ", " where "]
        .iter()
        .filter_map(|mark| line.find(mark))
        .min();
    let head = &line[..end.unwrap_or(line.len())];

    // `pub const fn path` and `pub fn path` are two forms of one item.
    let is_rust = head.split(' ').any(|word| word == "pub");
    match head.rsplit_once(' ') {
        Some((_, path)) if is_rust => path.to_owned(),
        _ => head.to_owned(),
    }
}

/// Removes generic arguments, whose `: ` and `(` would end the name early.
fn without_generics(line: &str) -> String {
    let mut depth = 0_usize;
    let mut rest = String::new();
    let mut last = ' ';
    for ch in line.chars() {
        match ch {
            '<' => depth += 1,
            '>' if last != '-' => depth = depth.saturating_sub(1),
            _ if depth == 0 => rest.push(ch),
            _ => {}
        }
        last = ch;
    }
    rest
}

/// Formats a requirement on callers: `must WHAT: NAMES`.
pub(crate) fn requirement(what: &str, names: &[&str]) -> String {
    if names.is_empty() {
        format!("must {what}: {NOTHING}")
    } else {
        format!("must {what}: {}", names.join(" "))
    }
}

/// Returns the names after the colon of a requirement.
fn required_names(line: &str) -> BTreeSet<&str> {
    let (_, names) = line.split_once(": ").unwrap_or_default();
    names.split(' ').filter(|name| *name != NOTHING).collect()
}

/// The placeholder in a requirement without names.
const NOTHING: &str = "nothing";

/// Parses `accepted.txt`: differences that break no program. Each group of them has its reason above it.
pub(crate) fn parse_accepted(text: &str) -> Result<BTreeSet<BreakingChange>> {
    let mut accepted = BTreeSet::new();
    for group in text.split("\n\n") {
        let mut last: Option<BreakingChange> = None;
        let mut has_reason = false;
        for line in group.lines().filter(|line| !line.is_empty()) {
            match (line.split_at_checked(2), &mut last) {
                (Some(("# ", _)), None) => has_reason = true,
                (Some(("- ", old)), _) if has_reason => {
                    accepted.extend(last.replace(BreakingChange {
                        old: old.to_owned(),
                        new: None,
                    }));
                }
                (Some(("+ ", new)), Some(last)) if last.new.is_none() => {
                    last.new = Some(new.to_owned());
                }
                _ => {
                    bail!("`{line}`: a group is a reason (#), then pairs of old (-) and new (+)");
                }
            }
        }
        accepted.extend(last);
    }
    Ok(accepted)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn api(lines: &[&str]) -> Api {
        lines.iter().map(|line| (*line).to_owned()).collect()
    }

    /// The differences between two lines, as they are printed.
    fn diff(old: &str, new: &str) -> String {
        let changes = breaking_changes(&api(&[old]), &api(&[new]));
        changes
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join("\n")
    }

    #[test]
    fn additions_pass_and_removals_are_reported() {
        let one = api(&["quipu test"]);
        let both = api(&["quipu learn", "quipu test"]);
        assert_eq!(breaking_changes(&one, &both), []);
        assert_eq!(
            breaking_changes(&both, &one),
            [BreakingChange {
                old: "quipu learn".into(),
                new: None
            }]
        );
    }

    #[test]
    fn a_changed_item_is_shown_in_both_forms() {
        for (old, new) in [
            (
                "pub fn a::T<S>::f(&self, u8) -> bool",
                "pub const fn a::T<S>::f(&self, u16) -> bool",
            ),
            (
                "pub struct a::T<S>",
                "pub struct a::T<S: core::clone::Clone>",
            ),
            (
                "default of quipu test --rate: 5",
                "default of quipu test --rate: 6",
            ),
        ] {
            assert_eq!(diff(old, new), format!("- {old}\n+ {new}"));
        }
        assert_eq!(
            diff("pub fn a::T::f(&self)", "pub fn a::T::g(&self)"),
            "- pub fn a::T::f(&self)"
        );
        assert_eq!(
            diff("impl Eq for a::T", "impl Copy for a::T"),
            "- impl Eq for a::T"
        );
    }

    #[test]
    fn bounds_may_be_removed() {
        let old = "pub struct a::T<S> where S: Eq, S: Ord";
        let new = "pub struct a::T<S> where S: Ord";
        assert_eq!(diff(old, new), "");
        assert_eq!(diff(new, old), format!("- {new}\n+ {old}"));
    }

    #[test]
    fn requirements_may_shrink_but_not_grow() {
        let few = "must match a::E: One";
        let many = "must match a::E: One Two";
        assert_eq!(diff(many, few), "");
        assert_eq!(diff(few, many), format!("- {few}\n+ {many}"));

        let none = requirement("implement a::T", &[]);
        let one = requirement("implement a::T", &["f"]);
        assert_eq!(diff(&none, &one), format!("- {none}\n+ {one}"));
        assert_eq!(diff(&one, &none), "");
        assert_eq!(diff(many, "pub enum a::E"), "");
        assert_eq!(diff("pub enum a::F", many), "- pub enum a::F");
    }

    #[test]
    fn a_flag_may_only_exclude_new_flags() {
        let released = [
            "must not combine shop sell --a: --b",
            "shop sell --a",
            "shop sell --b",
            "shop sell --c",
        ];
        let with = |flag: &str| {
            api(&[
                &format!("{} {flag}", released[0]),
                released[1],
                released[2],
                released[3],
            ])
        };
        assert_eq!(breaking_changes(&api(&released), &with("--new")), []);
        assert_eq!(breaking_changes(&api(&released), &with("--c")).len(), 1);
    }

    #[test]
    fn an_accepted_difference_needs_a_reason() {
        let pair = BreakingChange {
            old: "a: 1".into(),
            new: Some("a: 2".into()),
        };
        let gone = BreakingChange {
            old: "b".into(),
            new: None,
        };
        let text = format!("# Why.\n{pair}\n{gone}\n");
        assert_eq!(
            parse_accepted(&text).unwrap(),
            BTreeSet::from([pair.clone(), gone])
        );
        assert!(
            parse_accepted(&format!("# Why.\n{pair}\n\n- c"))
                .unwrap_err()
                .to_string()
                .contains("`- c`")
        );
        assert_eq!(parse_accepted("").unwrap(), BTreeSet::new());
    }
}
