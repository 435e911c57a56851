//! Suggests a topic or an exercise for a name that is none.

/// The Jaro similarity above which a name counts as misspelled.
const MIN_SIMILARITY: f64 = 0.7;

/// Terms of the field, each with the topic that teaches it under another name.
const TERMS: [(&str, &str); 7] = [
    ("cas", "compare-and-swap"),
    ("rga", "text"),
    ("orswot", "or-set"),
    ("escrow", "stock"),
    ("bounded-counter", "stock"),
    ("hyperloglog", "unique-viewers"),
    ("seq-kv", "stale-reads"),
];

/// Returns a question that names the best match, after a space. It is empty if no name is similar.
pub(crate) fn did_you_mean(typed: &str, names: impl Iterator<Item = String>) -> String {
    let typed = typed.to_lowercase();
    let term = TERMS.iter().find(|(term, _)| *term == typed);
    let wanted = term.map_or(typed.as_str(), |(_, topic)| topic);

    names
        .map(|name| (strsim::jaro(wanted, &name), name))
        .filter(|(similarity, _)| *similarity > MIN_SIMILARITY)
        .max_by(|a, b| a.0.total_cmp(&b.0))
        .map(|(_, name)| format!(" did you mean `{name}`?"))
        .unwrap_or_default()
}
