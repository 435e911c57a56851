//! The syntax of a line of the configuration file: a name, an optional `=` or `:`, words, and an optional comment.
//!
//! The words are those of `redis.conf`. A password must also be spelled so that it has only one reading: as it is, or
//! in quotes with no escapes but `\\` and `\"`.

use std::char::REPLACEMENT_CHARACTER;

use super::directives::canonical;
use super::setting::{Arity, Privacy};
use super::table::find;
use crate::net::resp::first_arg;

/// The quotes with which word processors replace `"` and `'`.
const CURVED_QUOTES: [char; 6] = ['“', '”', '„', '‘', '’', '‚'];

/// The reason why a line cannot be parsed. No message quotes the line, because it can have a password.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum SyntaxError {
    #[error("expected a name and a value, such as `port 7002`, or a comment that begins with `#`")]
    Name,
    #[error("a quote is not closed, or text follows it: put the whole value in quotes")]
    Quotes,
    #[error(
        "the value has a curved quote, an unusual space or a second `=`: remove it, or put the value in \"straight quotes\""
    )]
    StrayCharacter,
    #[error(
        "the setting takes one value: put it in quotes if it has spaces, and begin a comment with `#`"
    )]
    SeveralValues,
    #[error("only comments can have another encoding: save the file as UTF-8")]
    Encoding,
    #[error("expected `user NAME RULE ...`, without spaces inside a rule")]
    User,
    #[error(
        "the password can be read in two ways: write it after a space, in double quotes, with no escapes but \\\\ and \\\"; \"\" means none"
    )]
    AmbiguousPassword,
}

/// A line that sets something.
#[derive(Debug, PartialEq, Eq)]
pub struct ParsedLine<'a> {
    /// The name, in lowercase.
    pub name: String,
    /// The words without their quotes, separated by spaces. Commas separate the values of a list.
    pub value: String,
    /// False if no word follows the name, not even `""`.
    pub has_value: bool,
    /// The rest of the line: a comment, with the space between the last word and it.
    pub comment: &'a str,
}

/// A word of a line.
struct Word<'a> {
    /// The word with its quotes and escapes.
    spelling: &'a str,
    value: String,
}

/// The parts of a line after its name.
struct Arguments<'a> {
    /// The `=` or `:`, and the spaces around it.
    separator: &'a str,
    words: Vec<Word<'a>>,
    /// The text from the first word to the last.
    spelling: &'a str,
    comment: &'a str,
}

/// Parses a line such as `port 7002`, `Port = 7002` or `secret "one # two"  # comment`.
///
/// Returns `None` for an empty line or a comment.
pub fn parse_line(line: &str) -> Result<Option<ParsedLine<'_>>, SyntaxError> {
    let line = line.trim_start().trim_ascii_end();
    if line.is_empty() || line.starts_with('#') {
        return Ok(None);
    }

    let (name, rest) = split_name(line)?;
    // The hash of a user's password begins with `#`.
    let arguments = Arguments::parse(rest, name != "user")?;
    let value = match &*name {
        "user" => arguments.rules()?,
        // The new name can be empty, so the quotes stay.
        "rename-command" => arguments.spelling.to_owned(),
        _ => arguments.value_of(canonical(&name))?,
    };
    Ok(Some(ParsedLine {
        name,
        value,
        has_value: !arguments.words.is_empty(),
        comment: arguments.comment,
    }))
}

impl ParsedLine<'_> {
    /// Returns another line, followed by the comment of this one.
    pub fn replace_with(&self, line: &str) -> String {
        let space = if self.comment.starts_with('#') {
            " "
        } else {
            ""
        };
        format!("{line}{space}{}", self.comment)
    }
}

/// Returns a value as one word, in quotes if it needs them.
pub fn quote(value: &str) -> String {
    let is_plain =
        |character: char| character.is_ascii_alphanumeric() || "-_./:@,[]%*".contains(character);
    if value.chars().all(is_plain) && !matches!(value, "" | ":") {
        value.to_owned()
    } else {
        in_double_quotes(value)
    }
}

fn in_double_quotes(value: &str) -> String {
    format!("\"{}\"", value.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Returns the name of a line in lowercase, and the rest.
fn split_name(line: &str) -> Result<(String, &str), SyntaxError> {
    let ends_name = |character: char| character.is_ascii_whitespace() || "=:".contains(character);
    let (name, rest) = line.split_at(line.find(ends_name).unwrap_or(line.len()));

    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    if !name.starts_with(char::is_alphabetic) || !name.bytes().all(is_allowed) {
        return Err(SyntaxError::Name);
    }
    Ok((name.to_ascii_lowercase(), rest))
}

/// Removes the `=` or `:` after a name. A colon that begins a word belongs to it, as in `bind ::1`.
fn strip_separator(text: &str) -> &str {
    let trimmed = text.trim_ascii_start();
    let after_lone_colon = trimmed
        .strip_prefix(':')
        .filter(|rest| rest.starts_with([' ', '\t']));
    text.strip_prefix(':')
        .or(after_lone_colon)
        .or_else(|| trimmed.strip_prefix('='))
        .unwrap_or(text)
}

impl<'a> Arguments<'a> {
    /// Splits the text after a name. With `has_comments`, a word that begins with `#` begins a comment.
    fn parse(text: &'a str, has_comments: bool) -> Result<Self, SyntaxError> {
        let start = strip_separator(text).trim_ascii_start();
        let mut words = Vec::new();
        let mut rest = start;
        loop {
            let next = rest.trim_ascii_start();
            if next.is_empty() || has_comments && next.starts_with('#') {
                break;
            }

            let (value, after) = first_arg(next.as_bytes()).ok_or(SyntaxError::Quotes)?;
            let value = String::from_utf8(value).ok();
            let value = value.filter(|value| !value.contains(REPLACEMENT_CHARACTER));
            let spelling;
            (spelling, rest) = next.split_at(next.len() - after.len());
            words.push(Word {
                spelling,
                value: value.ok_or(SyntaxError::Encoding)?,
            });
        }

        Ok(Self {
            separator: &text[..text.len() - start.len()],
            words,
            spelling: &start[..start.len() - rest.len()],
            comment: rest,
        })
    }

    /// Returns the value of a setting, or of a directive of Redis.
    fn value_of(&self, name: &str) -> Result<String, SyntaxError> {
        let (arity, privacy) = match find(name) {
            Some(setting) => (setting.arity, setting.privacy),
            None if matches!(name, "dir" | "include") => (Arity::One, Privacy::Public),
            None => (Arity::Words, Privacy::Public),
        };

        if self.words.len() > 1 && !arity.is_list() && arity != Arity::Words {
            return Err(SyntaxError::SeveralValues);
        }
        if self.words.iter().any(Word::has_stray_character) {
            return Err(SyntaxError::StrayCharacter);
        }
        let is_ambiguous = match privacy {
            Privacy::Public => false,
            Privacy::Redacted => !self.words.iter().all(Word::is_literal),
            Privacy::Credential => !self.is_clear_password(),
        };
        if is_ambiguous {
            return Err(SyntaxError::AmbiguousPassword);
        }

        let value = self.joined();
        if !arity.is_list() {
            return Ok(value);
        }
        let values = value.split(|character: char| character.is_whitespace() || character == ',');
        let values: Vec<_> = values.filter(|value| !value.is_empty()).collect();
        Ok(values.join(","))
    }

    /// Returns the name and the rules of a `user` line.
    fn rules(&self) -> Result<String, SyntaxError> {
        let has_space = |word: &Word<'_>| word.value.bytes().any(|byte| byte.is_ascii_whitespace());
        if self.could_be_separator() || self.words.iter().any(has_space) {
            return Err(SyntaxError::User);
        }
        Ok(self.joined())
    }

    /// Returns true if no part of the line could be both a password and syntax.
    fn is_clear_password(&self) -> bool {
        if self.could_be_separator() {
            return false;
        }
        match &self.words[..] {
            // In Redis, `requirepass #abc` sets a password.
            [] => self.comment.is_empty(),
            [word] => word.is_literal(),
            _ => self.spelling == self.joined(),
        }
    }

    /// Returns true if Redis reads an `=` or `:` as the start of the value, where it could also be a separator.
    fn could_be_separator(&self) -> bool {
        let begins_word = self.separator.ends_with('=') && self.separator != "=";
        begins_word || self.words.first().is_some_and(|word| word.spelling == ":")
    }

    fn joined(&self) -> String {
        let values: Vec<_> = self.words.iter().map(|word| &*word.value).collect();
        values.join(" ")
    }
}

impl Word<'_> {
    /// Returns true if the word is its value, or its value in quotes with only the necessary escapes.
    fn is_literal(&self) -> bool {
        let value = &self.value;
        self.spelling == value
            || self.spelling == format!("'{value}'")
            || self.spelling == in_double_quotes(value)
    }

    /// Returns true for a word without quotes that has a character which looks like syntax, but is not.
    fn has_stray_character(&self) -> bool {
        let text = self.spelling;
        let is_quoted = text.starts_with(['"', '\'']);
        text.starts_with(CURVED_QUOTES)
            || text.starts_with('=')
            || !is_quoted && text.contains(char::is_whitespace)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::resp::split_args;

    fn value(line: &str) -> Result<String, SyntaxError> {
        Ok(parse_line(line)?.unwrap().value)
    }

    #[test]
    fn a_line_has_a_name_a_value_and_a_comment() {
        for (line, name, value, comment) in [
            ("port 7002", "port", "7002", ""),
            ("\tport\t=\t7002\t# first\r", "port", "7002", "\t# first"),
            ("PORT=7002", "port", "7002", ""),
            ("port =7002", "port", "7002", ""),
            ("Port: 7002", "port", "7002", ""),
            ("port:7002", "port", "7002", ""),
            ("port : 7002 # it's", "port", "7002", " # it's"),
            ("site = # none", "site", "", "# none"),
            ("site a # Gr\u{fffd}e", "site", "a", " # Gr\u{fffd}e"),
            (r#"dir "/j\xc3\xb6rg""#, "dir", "/jörg", ""),
            ("save \"60\"  \"1\"", "save", "60 1", ""),
            ("user ann on #5e88 \"~*\"", "user", "ann on #5e88 ~*", ""),
            (
                "rename-command a \"\" # b",
                "rename-command",
                "a \"\"",
                " # b",
            ),
            ("bind 127.0.0.1 ::1", "bind", "127.0.0.1,::1", ""),
            ("bind \"127.0.0.1 ::1\"", "bind", "127.0.0.1,::1", ""),
            ("bind ::1", "bind", "::1", ""),
            ("bind: ::1", "bind", "::1", ""),
            ("peer a:1, b:2,c:3", "peer", "a:1,b:2,c:3", ""),
            ("peer = \"a:1\" 'b:2'", "peer", "a:1,b:2", ""),
        ] {
            let entry = parse_line(line).unwrap().unwrap();
            let parsed = (&*entry.name, &*entry.value, entry.comment);
            assert_eq!(parsed, (name, value, comment), "{line}");
        }
        for line in ["", "  ", "# port 1", " #port \"1"] {
            assert_eq!(parse_line(line), Ok(None));
        }
    }

    #[test]
    fn other_lines_are_refused() {
        for (line, error) in [
            ("~~~", SyntaxError::Name),
            ("```", SyntaxError::Name),
            ("; port 1", SyntaxError::Name),
            ("--port 1", SyntaxError::Name),
            ("[server]", SyntaxError::Name),
            ("site \"one", SyntaxError::Quotes),
            ("site 'one'two", SyntaxError::Quotes),
            ("data “/var”", SyntaxError::StrayCharacter),
            ("data /var\u{a0}", SyntaxError::StrayCharacter),
            ("data == /var", SyntaxError::SeveralValues),
            ("data ==/var", SyntaxError::StrayCharacter),
            ("dir /my files", SyntaxError::SeveralValues),
            ("requirepass one ; two", SyntaxError::SeveralValues),
            ("requirepass Gr\u{fffd}e", SyntaxError::Encoding),
            (r#"site "\xff""#, SyntaxError::Encoding),
            ("user ann \">a b\"", SyntaxError::User),
        ] {
            assert_eq!(parse_line(line), Err(error), "{line}");
        }
    }

    #[test]
    fn a_password_with_one_reading_is_accepted() {
        for (line, password) in [
            ("requirepass", ""),
            ("requirepass=", ""),
            ("requirepass \"\" #none", ""),
            ("requirepass a#b=c\\n # note", "a#b=c\\n"),
            ("requirepass=one", "one"),
            ("requirepass = '#one'", "#one"),
            ("requirepass: '=one'", "=one"),
            ("requirepass :one", ":one"),
            (r"requirepass 'back\slash'", r"back\slash"),
            (r#"requirepass "s # \"c\\" # note"#, r#"s # "c\"#),
            ("masterauth one two", "one two"),
        ] {
            assert_eq!(value(line).as_deref(), Ok(password), "{line}");
        }
    }

    #[test]
    fn a_password_with_two_readings_is_refused() {
        let rests = [
            " #one",
            "=#one",
            " : #one # note",
            " # none",
            " =one",
            " =",
            " :",
            r#" "\x41""#,
            r#" "a\nb""#,
            r" 'it\'s'",
            " a\"b\"",
        ];
        for name in ["primaryauth", "requirepass", "secret", "token-secret"] {
            for line in rests.map(|rest| format!("{name}{rest}")) {
                assert_eq!(value(&line), Err(SyntaxError::AmbiguousPassword), "{line}");
            }
        }
        for line in ["masterauth one  two", r#"log "nats://a:\x41@b""#] {
            assert_eq!(value(line), Err(SyntaxError::AmbiguousPassword), "{line}");
        }
    }

    #[test]
    fn any_password_can_be_quoted_and_none_differs_from_that_of_redis() {
        let mut random = fastrand::Rng::with_seed(1);
        let parts = [
            "a", "n", "x41", " ", "#", "=", ":", "\"", "'", "\\", "“", "”", "\t", ";", "\u{a0}",
        ];
        for _ in 0..10_000 {
            let text: String = (0..random.usize(1..7))
                .map(|_| parts[random.usize(..parts.len())])
                .collect();
            let quoted = format!("requirepass {}", quote(&text));
            assert_eq!(value(&quoted).as_ref(), Ok(&text));

            if let Ok(password) = value(&format!("requirepass {text}"))
                && let Some([of_redis]) = split_args(text.as_bytes()).as_deref()
            {
                assert_eq!(password.as_bytes(), of_redis, "{text}");
            }
        }
    }
}
