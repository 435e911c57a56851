//! Compares what a release offered with what is offered today.
//!
//! An offer is a line of text. It must stay as it is, and others may be added. A line that begins with `must` is a
//! demand, such as `must match quipu_crdt::Json: Bool Null`: what programs have to do, as words after the colon. Words
//! may go, but none may be added.

use std::collections::BTreeSet;
use std::fmt;

use crate::bounds::split;

/// Offers and demands, one a line.
pub(crate) type Offers = BTreeSet<String>;

/// A difference that can break a program.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) struct Break {
    pub(crate) old: String,
    /// The form of today, unless there is none.
    pub(crate) new: Option<String>,
}

impl fmt::Display for Break {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "- {}", self.old)?;
        self.new
            .as_ref()
            .map_or(Ok(()), |new| write!(f, "\n+ {new}"))
    }
}

/// Everything released that is gone or changed today.
pub(crate) fn breaks(released: &Offers, today: &Offers) -> Vec<Break> {
    let added: Vec<_> = today.difference(released).collect();
    let broken = released.difference(today).filter_map(|old| {
        let new = added
            .iter()
            .find(|new| name(new) == name(old))
            .map(|new| (*new).clone());
        let is_fine = if old.starts_with("must ") {
            new.as_ref()
                .is_none_or(|new| !is_stricter(old, new, released))
        } else {
            added.iter().any(|new| is_relaxed(old, new))
        };
        (!is_fine).then(|| Break {
            old: old.clone(),
            new,
        })
    });
    broken.collect()
}

/// True if a demand has grown. A flag may exclude new ones, which no program combines with it yet.
fn is_stricter(old: &str, new: &str, released: &Offers) -> bool {
    let flag = old
        .strip_prefix("must not combine ")
        .and_then(|rest| rest.split_once(": "));
    let command = flag
        .and_then(|(flag, _)| flag.rsplit_once(' '))
        .map(|(command, _)| command);
    let (old, new) = (words(old), words(new));
    let mut added = new.difference(&old);
    added.any(|word| command.is_none_or(|command| released.contains(&format!("{command} {word}"))))
}

/// True if two items differ only in bounds that the new one no longer has.
fn is_relaxed(old: &str, new: &str) -> bool {
    let ((old, bounds), (new, fewer)) = (split(old), split(new));
    old == new && fewer.is_subset(&bounds)
}

/// The part of a line that says what it is about. The rest is its form.
fn name(line: &str) -> String {
    let line = without_generics(line);
    let end = ["(", ": ", " = ", " where "]
        .iter()
        .filter_map(|mark| line.find(mark))
        .min();
    let head = &line[..end.unwrap_or(line.len())];
    // `pub const fn path` and `pub fn path` are two forms of one item.
    let is_rust = head.split(' ').any(|word| word == "pub");
    head.rsplit(' ')
        .next()
        .filter(|_| is_rust)
        .unwrap_or(head)
        .to_owned()
}

/// The line without the parts in angle brackets, in which names are those of types.
fn without_generics(line: &str) -> String {
    let mut depth = 0_usize;
    let mut rest = String::new();
    let mut last = ' ';
    for letter in line.chars() {
        match letter {
            '<' => depth += 1,
            '>' if last != '-' => depth = depth.saturating_sub(1),
            _ if depth == 0 => rest.push(letter),
            _ => {}
        }
        last = letter;
    }
    rest
}

/// The line of a demand.
pub(crate) fn demand(what: &str, words: &[&str]) -> String {
    format!(
        "must {what}: {}",
        if words.is_empty() {
            NOTHING.to_owned()
        } else {
            words.join(" ")
        }
    )
}

/// The words of a demand.
fn words(line: &str) -> BTreeSet<&str> {
    let (_, words) = line.split_once(": ").unwrap_or_default();
    words.split(' ').filter(|word| *word != NOTHING).collect()
}

const NOTHING: &str = "nothing";

/// Differences that break no program. Each group of them has its reason above it.
pub(crate) fn accepted(text: &str) -> Result<BTreeSet<Break>, String> {
    let mut accepted = BTreeSet::new();
    for group in text.split("\n\n") {
        let mut last: Option<Break> = None;
        let mut has_reason = false;
        for line in group.lines().filter(|line| !line.is_empty()) {
            match (line.split_at_checked(2), &mut last) {
                (Some(("# ", _)), None) => has_reason = true,
                (Some(("- ", old)), _) if has_reason => {
                    accepted.extend(last.replace(Break {
                        old: old.to_owned(),
                        new: None,
                    }));
                }
                (Some(("+ ", new)), Some(last)) if last.new.is_none() => {
                    last.new = Some(new.to_owned());
                }
                _ => {
                    return Err(format!(
                        "`{line}`: a group is a reason (#), then pairs of old (-) and new (+)"
                    ));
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

    fn offers(lines: &[&str]) -> Offers {
        lines.iter().map(|line| (*line).to_owned()).collect()
    }

    /// The differences between two lines, as they are printed.
    fn between(old: &str, new: &str) -> String {
        let breaks = breaks(&offers(&[old]), &offers(&[new]));
        breaks
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join("\n")
    }

    #[test]
    fn additions_pass_and_what_is_gone_is_named() {
        let (one, both) = (
            offers(&["quipu test"]),
            offers(&["quipu learn", "quipu test"]),
        );
        assert_eq!(breaks(&one, &both), []);
        assert_eq!(
            breaks(&both, &one),
            [Break {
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
            assert_eq!(between(old, new), format!("- {old}\n+ {new}"));
        }
        assert_eq!(
            between("pub fn a::T::f(&self)", "pub fn a::T::g(&self)"),
            "- pub fn a::T::f(&self)"
        );
        assert_eq!(
            between("impl Eq for a::T", "impl Copy for a::T"),
            "- impl Eq for a::T"
        );
    }

    #[test]
    fn bounds_may_go() {
        let (old, new) = (
            "pub struct a::T<S> where S: Eq, S: Ord",
            "pub struct a::T<S> where S: Ord",
        );
        assert_eq!(between(old, new), "");
        assert_eq!(between(new, old), format!("- {new}\n+ {old}"));
    }

    #[test]
    fn demands_may_shrink_but_not_grow() {
        let (few, many) = ("must match a::E: One", "must match a::E: One Two");
        assert_eq!(between(many, few), "");
        assert_eq!(between(few, many), format!("- {few}\n+ {many}"));
        let (none, one) = (
            demand("implement a::T", &[]),
            demand("implement a::T", &["f"]),
        );
        assert_eq!(between(&none, &one), format!("- {none}\n+ {one}"));
        assert_eq!(between(&one, &none), "");
        assert_eq!(between(many, "pub enum a::E"), "");
        assert_eq!(between("pub enum a::F", many), "- pub enum a::F");
    }

    #[test]
    fn a_flag_may_exclude_new_flags_alone() {
        let released = [
            "must not combine shop sell --a: --b",
            "shop sell --a",
            "shop sell --b",
            "shop sell --c",
        ];
        let with = |flag: &str| {
            offers(&[
                &format!("{} {flag}", released[0]),
                released[1],
                released[2],
                released[3],
            ])
        };
        assert_eq!(breaks(&offers(&released), &with("--new")), []);
        assert_eq!(breaks(&offers(&released), &with("--c")).len(), 1);
    }

    #[test]
    fn an_accepted_difference_needs_a_reason() {
        let pair = Break {
            old: "a: 1".into(),
            new: Some("a: 2".into()),
        };
        let gone = Break {
            old: "b".into(),
            new: None,
        };
        let text = format!("# Why.\n{pair}\n{gone}\n");
        assert_eq!(accepted(&text), Ok(BTreeSet::from([pair.clone(), gone])));
        assert!(
            accepted(&format!("# Why.\n{pair}\n\n- c"))
                .unwrap_err()
                .contains("`- c`")
        );
        assert_eq!(accepted(""), Ok(BTreeSet::new()));
    }
}
