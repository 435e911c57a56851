//! The arguments of the shell commands that messages suggest.

use std::fmt::Display;

/// Quotes a text as one argument of a POSIX shell.
pub fn shell_quote(text: impl Display) -> String {
    let text = text.to_string();
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-.:/@,+".contains(&byte);
    if !text.is_empty() && text.bytes().all(is_plain) {
        text
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}
