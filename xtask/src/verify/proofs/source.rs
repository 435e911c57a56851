//! A proof file as text: its theorems, and the words that it must not contain.

/// Words that leave something unproved or assumed, or that switch off a check of the kernel.
const FORBIDDEN: [&str; 14] = [
    "Admitted",
    "admit",
    "give_up",
    "Axiom",
    "Axioms",
    "Parameter",
    "Parameters",
    "Conjecture",
    "bypass_check",
    "Guard",
    "Positivity",
    "Universe",
    "type_in_type",
    "Abort",
];

/// A file of `proofs/`.
#[derive(Debug)]
pub(super) struct Source {
    name: String,
    text: String,
    /// The text with comments replaced by spaces. Positions stay the same.
    code: String,
}

/// A theorem as its source file declares it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TheoremDeclaration<'a> {
    /// The name of the file, without `.v`.
    pub(super) file: &'a str,
    pub(super) name: &'a str,
    /// The comment above it, which states the theorem in plain words.
    pub(super) comment: &'a str,
}

impl Source {
    pub(super) fn new(name: String, text: String) -> Self {
        let code = without_comments(&text);
        Self { name, text, code }
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    pub(super) fn file(&self) -> String {
        format!("{}.v", self.name)
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    /// Returns the file's violations: an assumption, an unproved statement, a theorem without a comment, or a missing
    /// introduction.
    pub(super) fn violations(&self) -> Vec<String> {
        let mut violations = Vec::new();
        if !self.text.starts_with("(**") {
            violations.push(format!(
                "proofs/{}:1: must begin with an introduction, `(** ... *)`",
                self.file()
            ));
        }

        for (index, line) in self.code.lines().enumerate() {
            for word in words(line).filter(|word| FORBIDDEN.contains(word)) {
                let location = format!("proofs/{}:{}", self.file(), index + 1);
                violations.push(format!(
                    "{location}: `{word}` is not allowed: all statements must be proved without assumptions"
                ));
            }
        }

        for theorem in self.theorems().filter(|theorem| theorem.comment.is_empty()) {
            violations.push(format!(
                "proofs/{}: theorem {} has no comment above it",
                self.file(),
                theorem.name
            ));
        }
        violations
    }

    /// The theorems in the order of the file.
    pub(super) fn theorems(&self) -> impl Iterator<Item = TheoremDeclaration<'_>> {
        let starts = self.code.match_indices("Theorem ");
        let declared =
            starts.filter(|(at, _)| self.code[..*at].ends_with(['\n', ' ', '}']) || *at == 0);
        declared.filter_map(|(at, keyword)| {
            let from = at + keyword.len();
            let length = self.text[from..].find(|ch: char| !is_part_of_name(ch))?;
            let name = &self.text[from..from + length];
            Some(TheoremDeclaration {
                file: &self.name,
                name,
                comment: comment_before(&self.text[..at]),
            })
        })
    }
}

fn is_part_of_name(ch: char) -> bool {
    ch.is_alphanumeric() || ch == '_' || ch == '\''
}

fn words(line: &str) -> impl Iterator<Item = &str> {
    line.split(|ch: char| !is_part_of_name(ch))
}

/// The comment that ends right before a declaration, without its delimiters; empty if there is none.
fn comment_before(text: &str) -> &str {
    let text = text.trim_end();
    let Some(text) = text.strip_suffix("*)") else {
        return "";
    };
    text.rfind("(**").map_or("", |at| text[at + 3..].trim())
}

/// Replaces comments, which may be nested, by spaces. Line breaks and strings are kept.
fn without_comments(text: &str) -> String {
    let mut code = String::with_capacity(text.len());
    let mut depth = 0_usize;
    let mut is_in_string = false;
    let mut chars = text.chars().peekable();

    while let Some(ch) = chars.next() {
        let pair = (ch, chars.peek().copied());
        match pair {
            ('(', Some('*')) if !is_in_string => {
                chars.next();
                depth += 1;
                code.push_str("  ");
            }
            ('*', Some(')')) if !is_in_string && depth > 0 => {
                chars.next();
                depth -= 1;
                code.push_str("  ");
            }
            _ if depth > 0 && ch != '\n' => code.extend((0..ch.len_utf8()).map(|_| ' ')),
            _ => {
                is_in_string ^= ch == '"' && depth == 0;
                code.push(ch);
            }
        }
    }
    code
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(text: &str) -> Source {
        Source::new("File".to_owned(), text.to_owned())
    }

    #[test]
    fn theorems_are_found_with_their_comments_and_lemmas_are_not() {
        let text = "(** Page. *)\n(** Adds (* always *) commute. *)\nTheorem add_comm' : forall a, a = a.\nProof. Qed.\n\
                    Lemma helper : True.\n(* Theorem not_one : False. *)\n";
        let text = source(text);
        let theorems: Vec<_> = text.theorems().collect();
        let expected = TheoremDeclaration {
            file: "File",
            name: "add_comm'",
            comment: "Adds (* always *) commute.",
        };
        assert_eq!(theorems, [expected]);
        assert_eq!(text.violations(), [""; 0]);
    }

    #[test]
    fn assumptions_and_unproved_statements_are_reported_with_their_lines() {
        let violations =
            source("(** Page. *)\n\nAxiom a : False.\n(* Axiom in a comment *)\nAdmitted.\n")
                .violations();
        assert_eq!(violations.len(), 2);
        assert!(
            violations[0].starts_with("proofs/File.v:3: `Axiom`"),
            "{violations:?}"
        );
        assert!(
            violations[1].starts_with("proofs/File.v:5: `Admitted`"),
            "{violations:?}"
        );
    }

    #[test]
    fn a_theorem_needs_a_comment_and_a_file_an_introduction() {
        let violations = source("Theorem t : True.\n").violations();
        assert_eq!(violations.len(), 2, "{violations:?}");
    }

    #[test]
    fn positions_stay_the_same_without_comments() {
        // A character of two bytes becomes two spaces, because positions are counted in bytes.
        assert_eq!(
            without_comments("a (* ü (* b *)\n c *) d"),
            "a              \n      d"
        );
        assert_eq!(without_comments("\"(*\" x"), "\"(*\" x");
    }
}
