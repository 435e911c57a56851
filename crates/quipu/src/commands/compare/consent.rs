//! Decides whether `quipu compare --engine` may install the packages of missing engines.

/// Returns true if the installation may go ahead. `ask` prompts the user and returns the answer.
///
/// Without a terminal nobody can answer, so scripts and CI go ahead. On a terminal, the default answer is no.
pub(super) fn may_install(
    has_yes_flag: bool,
    is_terminal: bool,
    ask: impl FnOnce() -> String,
) -> bool {
    has_yes_flag
        || !is_terminal
        || matches!(ask().trim().to_ascii_lowercase().as_str(), "y" | "yes")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_yes_allows_an_installation_on_a_terminal() {
        for (answer, is_allowed) in [
            ("y\n", true),
            (" YES\r\n", true),
            ("n\n", false),
            ("\n", false),
            ("", false),
            ("yet\n", false),
        ] {
            assert_eq!(
                may_install(false, true, || answer.to_owned()),
                is_allowed,
                "{answer:?}"
            );
        }
    }

    #[test]
    fn nobody_is_asked_with_the_flag_or_without_a_terminal() {
        for (has_yes_flag, is_terminal) in [(true, true), (true, false), (false, false)] {
            assert!(may_install(has_yes_flag, is_terminal, || panic!(
                "the user was asked"
            )));
        }
    }
}
