//! Keeps fixed replica IDs out of examples. A program that copies one loses changes after a wiped disk.

use super::rules::Violation;

/// Rust code that chooses its own incarnation.
const RUST_CONSTRUCTORS: [&str; 2] = ["ReplicaId::new(", "ReplicaId { "];

const MESSAGE: &str = "a fixed incarnation is unsafe to copy: use `fresh_replica_id!`, or omit the number in JavaScript";

/// Checks the examples in a file: all of a page or an example program, and the doc comments of other code.
pub(super) fn check(path: &str, text: &str) -> Vec<Violation> {
    let is_in = |directory| path.split('/').any(|part| part == directory);
    let is_page = path.rsplit('.').next() == Some("md");
    let is_program = (is_in("examples") || is_in("example")) && !is_in("tests");

    text.lines()
        .zip(1..)
        .filter(|(line, _)| is_page || is_program || is_doc_comment(line))
        .filter(|(line, _)| is_fixed_in_rust(line) || is_fixed_in_javascript(line))
        .map(|(_, number)| Violation::new(number, MESSAGE.to_owned()))
        .collect()
}

fn is_doc_comment(line: &str) -> bool {
    ["///", "//!", "* "]
        .iter()
        .any(|start| line.trim_start().starts_with(start))
}

fn is_fixed_in_rust(line: &str) -> bool {
    RUST_CONSTRUCTORS.iter().any(|call| line.contains(call))
}

/// True if a constructor gets a literal name and a literal number. A text's template is exempt, because all devices
/// must write it under the same ID.
fn is_fixed_in_javascript(line: &str) -> bool {
    let calls = line.split("new ").skip(1);
    calls.filter_map(two_arguments).any(|(name, number)| {
        name.starts_with('"') && name != "\"template\"" && number.parse::<u64>().is_ok()
    })
}

/// Returns the arguments of the call at the start of `code`, split at their first comma.
fn two_arguments(code: &str) -> Option<(&str, &str)> {
    let (class, rest) = code.split_once('(')?;
    let (arguments, _) = rest.split_once(')')?;
    arguments
        .split_once(", ")
        .filter(|_| class.chars().all(char::is_alphanumeric))
}

#[cfg(test)]
mod tests {
    use super::check;

    #[test]
    fn fixed_incarnations_are_found_in_examples_only() {
        for code in ["ReplicaId::new(name, 1)", r#"new Cart("phone", 1)"#] {
            assert_eq!(check("README.md", code).len(), 1);
            assert_eq!(check("crates/a/examples/b.rs", code).len(), 1);
            assert_eq!(check("src/a.rs", &format!("    /// {code}")).len(), 1);
            assert!(check("src/a.rs", code).is_empty());
            assert!(check("tests/examples/a.rs", code).is_empty());
        }
    }

    #[test]
    fn random_incarnations_and_templates_pass() {
        for code in [
            r#"new Cart("phone").add("tea", 1)"#,
            r#"new Text("template", 1)"#,
        ] {
            assert!(check("README.md", code).is_empty());
        }
    }
}
