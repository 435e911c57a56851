//! Lets a file move to another directory of its crate, although the API of a second crate mentions its types.
//!
//! Rustdoc names an item of another crate by the place of its definition, which is mostly private. Only the innermost
//! module of such a path is compared, which tells two types of one name apart. The list of the defining crate has the
//! public paths, and these are compared in full.

use crate::compare::Api;
use crate::rust::CRATES;

/// Removes the outer modules from the paths into other crates. `file` names the list, such as `quipu-node.txt`.
pub(crate) fn shorten_paths(file: &str, api: &Api) -> Api {
    let roots: Vec<_> = CRATES
        .iter()
        .filter(|name| !file.starts_with(*name))
        .map(|name| name.replace('-', "_") + "::")
        .collect();

    let shorten_line = |line: &String| {
        let line = line.clone();
        roots.iter().fold(line, |line, root| shorten(&line, root))
    };
    api.iter().map(shorten_line).collect()
}

/// Shortens each path that begins with `root`.
fn shorten(line: &str, root: &str) -> String {
    let mut parts = line.split(root);
    let mut shortened = parts.next().unwrap_or_default().to_owned();
    for mut path in parts {
        while let Some(inner) = strip_module(path).filter(|inner| strip_module(inner).is_some()) {
            path = inner;
        }
        shortened += root;
        shortened += path;
    }
    shortened
}

/// Returns the rest of a path that begins with a module.
fn strip_module(path: &str) -> Option<&str> {
    let (name, rest) = path.split_once("::")?;
    let is_snake_case = |ch: char| ch.is_ascii_lowercase() || ch.is_ascii_digit() || ch == '_';
    name.chars().all(is_snake_case).then_some(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// True if the list in `file` cannot tell these two types apart.
    fn is_same(file: &str, old: &str, new: &str) -> bool {
        let api = |path| Api::from([format!("pub fn f({path}<std::rc::Rc<u8>>, {path})")]);
        shorten_paths(file, &api(old)) == shorten_paths(file, &api(new))
    }

    #[test]
    fn only_other_crates_ignore_a_move() {
        let (old, new) = ("quipu_crdt::g_set::GSet", "quipu_crdt::sets::g_set::GSet");
        assert!(is_same("quipu-node.txt", old, new));
        assert!(!is_same("quipu-crdt.txt", old, new));
        assert!(!is_same("quipu-crdt-default.txt", old, new));
    }

    #[test]
    fn another_type_is_still_a_change() {
        let old = "quipu_crdt::version::Version";
        for new in [
            "quipu_crdt::text::Version",
            "quipu_crdt::causality::version::Outline",
            "quipu_laws::version::Version",
        ] {
            assert!(!is_same("quipu-node.txt", old, new), "{new}");
        }
    }
}
