//! Queries Coq for the assumptions of every theorem, parses its output, and formats the result.

use std::fmt::Write;

use anyhow::{Context, Result, bail};

use super::source::TheoremDeclaration;

/// The only permitted axiom: functions that agree everywhere are equal.
const ALLOWED: &str = "functional_extensionality_dep";

/// Coq's answer for a theorem without assumptions.
const CLOSED: &str = "Closed under the global context";

/// The marker before the output for each theorem.
const MARKER: &str = "theorem:";

/// A theorem and its axioms.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct CheckedTheorem {
    file: String,
    name: String,
    comment: String,
    axioms: Vec<String>,
}

/// Returns the source of a Coq file that prints the assumptions of each theorem in turn.
pub(super) fn queries(declared: &[TheoremDeclaration<'_>]) -> String {
    let mut queries = String::new();
    let mut files: Vec<&str> = declared.iter().map(|theorem| theorem.file).collect();
    files.dedup();
    for file in files {
        let _ = writeln!(queries, "Require Quipu.{file}.");
    }

    for TheoremDeclaration { file, name, .. } in declared {
        let _ = writeln!(
            queries,
            "Goal True. idtac \"{MARKER}{file}.{name}\". Abort."
        );
        let _ = writeln!(queries, "Print Assumptions Quipu.{file}.{name}.");
    }
    queries
}

/// Parses Coq's output for the file of [`queries`]. Fails if a theorem is missing.
pub(super) fn parse_output(
    declared: &[TheoremDeclaration<'_>],
    printed: &str,
) -> Result<Vec<CheckedTheorem>> {
    let mut parts = printed.split(MARKER).skip(1);
    let listed = declared.iter().map(
        |&TheoremDeclaration {
             file,
             name,
             comment,
         }| {
            let part = parts
                .next()
                .and_then(|part| part.strip_prefix(&format!("{file}.{name}")));
            let part = part
                .with_context(|| format!("Coq did not report on {file}.{name}"))?
                .trim();

            let is_closed = part.starts_with(CLOSED);
            let axioms = if is_closed { Vec::new() } else { axioms(part) };
            if axioms.is_empty() && !is_closed {
                bail!("unexpected answer of Coq for {file}.{name}: {part}");
            }

            let comment = comment.split_whitespace().collect::<Vec<_>>().join(" ");
            Ok(CheckedTheorem {
                file: file.to_owned(),
                name: name.to_owned(),
                comment,
                axioms,
            })
        },
    );
    listed.collect()
}

/// The names in a list of axioms. Each starts a line; the lines of its type are indented.
fn axioms(part: &str) -> Vec<String> {
    let lines = part
        .lines()
        .filter(|line| !line.starts_with(char::is_whitespace) && *line != "Axioms:");
    let name = |line: &str| line.split([' ', ':']).next().unwrap_or_default().to_owned();
    lines.map(name).filter(|name| !name.is_empty()).collect()
}

/// Formats the theorems, grouped by file.
pub(super) fn format(listed: &[CheckedTheorem]) -> String {
    let mut text = String::new();
    let mut file = "";
    for theorem in listed {
        if theorem.file != file {
            file = &theorem.file;
            let _ = writeln!(text, "\n{file}.v");
        }

        let axioms = if theorem.axioms.is_empty() {
            "no axioms".to_owned()
        } else {
            theorem.axioms.join(", ")
        };
        let _ = writeln!(
            text,
            "  {} [{axioms}]\n      {}",
            theorem.name, theorem.comment
        );
    }
    text.push('\n');
    text
}

/// Returns a message for each theorem that uses an axiom other than the permitted one.
pub(super) fn forbidden_axioms(listed: &[CheckedTheorem]) -> Vec<String> {
    let is_forbidden = |axiom: &&String| axiom.rsplit('.').next() != Some(ALLOWED);

    let mut messages = Vec::new();
    for theorem in listed {
        let forbidden: Vec<&str> = theorem
            .axioms
            .iter()
            .filter(is_forbidden)
            .map(String::as_str)
            .collect();
        if !forbidden.is_empty() {
            messages.push(format!(
                "proofs/{}.v: {} depends on {}",
                theorem.file,
                theorem.name,
                forbidden.join(", ")
            ));
        }
    }
    messages
}

/// Formats the numbers of theorems with and without axioms.
pub(super) fn summary(listed: &[CheckedTheorem]) -> String {
    let with_axioms = listed
        .iter()
        .filter(|theorem| !theorem.axioms.is_empty())
        .count();
    format!(
        "{} theorems: {} without any axiom, {with_axioms} with functional extensionality",
        listed.len(),
        listed.len() - with_axioms
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const DECLARED: [TheoremDeclaration<'_>; 2] = [
        TheoremDeclaration {
            file: "A",
            name: "one",
            comment: "It\n   holds.",
        },
        TheoremDeclaration {
            file: "B",
            name: "two",
            comment: "It too.",
        },
    ];

    #[test]
    fn each_theorem_is_queried_by_its_full_name() {
        let queries = queries(&DECLARED);
        assert!(
            queries.starts_with("Require Quipu.A.\nRequire Quipu.B.\n"),
            "{queries}"
        );
        assert!(
            queries.contains("Print Assumptions Quipu.B.two."),
            "{queries}"
        );
    }

    #[test]
    fn output_is_parsed_and_other_axioms_are_reported() {
        let printed = format!(
            "{MARKER}A.one\n{CLOSED}\n{MARKER}B.two\nAxioms:\nfunctional_extensionality_dep\n  : forall x,\n    x = x\nclassic : P\n"
        );
        let listed = parse_output(&DECLARED, &printed).unwrap();
        assert_eq!(listed[0].axioms, [""; 0]);
        assert_eq!(listed[0].comment, "It holds.");
        assert_eq!(
            listed[1].axioms,
            ["functional_extensionality_dep", "classic"]
        );
        assert_eq!(
            forbidden_axioms(&listed),
            ["proofs/B.v: two depends on classic"]
        );
        assert_eq!(
            summary(&listed),
            "2 theorems: 1 without any axiom, 1 with functional extensionality"
        );
    }

    #[test]
    fn a_missing_answer_is_an_error() {
        assert!(parse_output(&DECLARED, &format!("{MARKER}A.one\n{CLOSED}\n")).is_err());
        assert!(
            parse_output(&DECLARED[..1], &format!("{MARKER}A.one\nsomething else"))
                .is_ok_and(|listed| { !forbidden_axioms(&listed).is_empty() })
        );
    }
}
