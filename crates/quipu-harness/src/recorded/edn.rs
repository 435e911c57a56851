//! EDN, the notation of Clojure, in which Jepsen writes histories.
//!
//! Values become those of the messages' data model: keywords, symbols and characters are text, sets are lists, and the
//! tags of records are dropped.

use std::borrow::Cow;

use clojure_reader::edn::{self, Edn};
use clojure_reader::error::Code;
use quipu_node::Value;

use super::error::{ParseError, SyntaxError};
use super::values::{self, ValueError, ValueSink};

/// The maximum nesting of lists and maps, as in the JSON parser.
const MAX_DEPTH: u8 = 128;

const TOO_DEEP: ValueError = ValueError {
    position: None,
    error: SyntaxError::TooDeep,
    is_at_end: false,
};

/// Reads all values of a text, as [`values::read`] does.
pub(super) fn read_all(text: &str, sink: ValueSink<'_>) -> Result<Option<usize>, ParseError> {
    let text = normalize_syntax(text);
    let shallow = shallow_prefix(&text);
    if shallow.len() < text.len() {
        let line = 1 + shallow.matches('\n').count();
        return Err(ParseError::new(line, SyntaxError::TooDeep));
    }
    values::read(&text, parse, sink)
}

/// Parses the first value of a text. Returns it with the remaining text, or `None` at the end. Scans the whole text.
pub(super) fn next(text: &str) -> Result<Option<(Value, &str)>, ValueError> {
    let shallow = shallow_prefix(text);
    match parse(shallow) {
        Err(error) if error.is_at_end && shallow.len() < text.len() => Err(TOO_DEEP),
        parsed => Ok(parsed?.map(|(value, rest)| (value, &text[shallow.len() - rest.len()..]))),
    }
}

/// Like [`next`], for a [`shallow_prefix`]. The reader takes quadratic time for nested sets.
fn parse(text: &str) -> Result<Option<(Value, &str)>, ValueError> {
    match edn::read(text) {
        Ok((value, rest)) => Ok(Some((convert(&value, MAX_DEPTH).ok_or(TOO_DEEP)?, rest))),
        // An error without a position means that there is no further value.
        Err(error) if error.ptr.is_none() => Ok(None),
        Err(error) => {
            let after = error.ptr.and_then(|at| text.get(at..)).unwrap_or_default();
            let is_last_word =
                !after.contains(|c: char| c.is_whitespace() || "()[]{},\"".contains(c));
            Err(ValueError {
                position: Some((error.line.unwrap_or(1), error.column.unwrap_or(1))),
                error: syntax_error(&error.code),
                is_at_end: error.code == Code::UnexpectedEOF || is_last_word,
            })
        }
    }
}

/// Returns the text before the first bracket that opens more than [`MAX_DEPTH`] levels.
fn shallow_prefix(text: &str) -> &str {
    let mut depth = 0_u8;
    let mut in_string = false;
    let mut bytes = text.bytes().enumerate();

    while let Some((at, byte)) = bytes.next() {
        match byte {
            b'\\' => {
                bytes.next();
            }
            b'"' => in_string = !in_string,
            _ if in_string => {}
            b';' => {
                bytes.find(|(_, byte)| matches!(byte, b'\n' | b'\r'));
            }
            b'(' | b'[' | b'{' if depth == MAX_DEPTH => return &text[..at],
            b'(' | b'[' | b'{' => depth += 1,
            b')' | b']' | b'}' => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    text
}

/// The first value of a text.
pub(super) fn read_first(text: &str) -> Option<Value> {
    next(text).ok().flatten().map(|(value, _)| value)
}

/// Rewrites syntax that Clojure writes but `clojure_reader` rejects: the escapes `\b`, `\f` and `\u00e9` in strings,
/// the numbers `##Inf`, `##-Inf` and `##NaN`, and regular expressions, which become strings. Invalid escapes stay, so
/// that the parser reports them.
pub(super) fn normalize_syntax(text: &str) -> Cow<'_, str> {
    if !["\\b", "\\f", "\\u", "##", "#\""]
        .iter()
        .any(|escape| text.contains(escape))
    {
        return Cow::Borrowed(text);
    }

    let mut normalized = String::with_capacity(text.len());
    let mut rest = text;
    let mut in_string = false;
    while let Some(at) = rest.find(['"', '\\', ';', '#']) {
        let (before, special) = rest.split_at(at);
        normalized.push_str(before);

        let length = match special.as_bytes()[0] {
            b'"' => {
                in_string = !in_string;
                1
            }
            b';' if in_string => 1,
            // Drop `##`, which leaves a symbol that `convert` recognizes. Two spaces keep the column numbers right.
            b'#' if !in_string && special.starts_with("##") => {
                normalized.push_str("  ");
                rest = &special[2..];
                continue;
            }
            b'#' if !in_string && special.starts_with("#\"") => {
                rest = quote_regex(&special[2..], &mut normalized);
                continue;
            }
            b'#' => 1,
            // Skip a comment whole, because it may contain an unbalanced quote.
            b';' => special.find('\n').unwrap_or(special.len()),
            _ => match unescaped(&special[1..]) {
                Some((character, length)) if in_string => {
                    if matches!(character, '"' | '\\') {
                        normalized.push('\\');
                    }
                    normalized.push(character);
                    rest = &special[1 + length..];
                    continue;
                }
                // Outside of a string, this is a character, such as `\"`.
                _ => 1 + special[1..].chars().next().map_or(0, char::len_utf8),
            },
        };
        normalized.push_str(&special[..length]);
        rest = &special[length..];
    }

    normalized.push_str(rest);
    Cow::Owned(normalized)
}

/// Appends a regular expression to `out` as a string. `text` follows its opening quote. Returns the text after it.
fn quote_regex<'a>(text: &'a str, out: &mut String) -> &'a str {
    out.push_str(" \"");
    let mut is_escaped = false;
    for (at, character) in text.char_indices() {
        if character == '"' && !is_escaped {
            out.push('"');
            return &text[at + 1..];
        }

        if matches!(character, '"' | '\\') {
            out.push('\\');
        }
        out.push(character);
        is_escaped = character == '\\' && !is_escaped;
    }
    ""
}

/// Decodes `\b`, `\f` or `\uXXXX` from the text after the backslash. Returns the character and the bytes consumed.
fn unescaped(escape: &str) -> Option<(char, usize)> {
    let unit = |text: &str| {
        let digits = text.strip_prefix('u')?.get(..4)?;
        if !digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            return None;
        }
        u16::from_str_radix(digits, 16).ok()
    };

    match escape.chars().next()? {
        'b' => Some(('\u{8}', 1)),
        'f' => Some(('\u{c}', 1)),
        _ => {
            // Characters beyond 16 bits are written as two escapes.
            let second = escape
                .get(5..)
                .and_then(|rest| unit(rest.strip_prefix('\\')?));
            let character = char::decode_utf16([unit(escape)?].into_iter().chain(second))
                .next()?
                .ok()?;
            Some((character, if character.len_utf16() == 1 { 5 } else { 11 }))
        }
    }
}

fn syntax_error(code: &Code) -> SyntaxError {
    match code {
        Code::UnexpectedEOF => SyntaxError::UnexpectedEnd,
        Code::UnmatchedDelimiter(delimiter) => SyntaxError::UnmatchedDelimiter(*delimiter),
        Code::HashMapDuplicateKey => SyntaxError::DuplicateKey,
        Code::SetDuplicateKey => SyntaxError::DuplicateElement,
        _ => SyntaxError::NotEdn,
    }
}

/// Converts a parsed value. Returns `None` if it is nested more than `depth` levels deep.
fn convert(edn: &Edn<'_>, depth: u8) -> Option<Value> {
    let deeper = depth.checked_sub(1)?;
    let item = |item: &Edn<'_>| convert(item, deeper);
    Some(match edn {
        Edn::Nil => Value::Null,
        Edn::Bool(bool) => Value::Bool(*bool),
        Edn::Int(int) => (*int).into(),
        Edn::BigInt(int) => Value::integer(&int.to_string())?,
        Edn::Double(float) => Value::Float(float.into_inner()),
        Edn::Symbol(name) if matches!(&**name, "Inf" | "-Inf" | "NaN") => {
            Value::Float(name.parse().ok()?)
        }
        Edn::Key(text) | Edn::Str(text) | Edn::Symbol(text) => Value::text(&**text),
        Edn::Char(character) => Value::text(character.to_string()),
        Edn::Tagged(_, value) => item(value)?,
        Edn::Vector(items) | Edn::List(items) => {
            Value::List(items.iter().map(item).collect::<Option<_>>()?)
        }
        Edn::Set(items) => Value::List(items.iter().map(item).collect::<Option<_>>()?),
        Edn::Map(entries) => {
            let entry = |(key, value)| Some((key_text(key), item(value)?));
            Value::map(entries.iter().map(entry).collect::<Option<Vec<_>>>()?)
        }
        other => Value::text(other.to_string()),
    })
}

/// A key of a map as text.
fn key_text(key: &Edn<'_>) -> String {
    match key {
        Edn::Key(text) | Edn::Str(text) | Edn::Symbol(text) => text.to_string(),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use quipu_maelstrom::to_json;

    use super::*;

    fn read(text: &str) -> Result<String, String> {
        let mut read = Vec::new();
        let mut sink = |line, value: Value| {
            read.push(format!("{line}:{}", to_json(&value)));
            Ok(())
        };
        let cut_off = read_all(text, &mut sink).map_err(|error| error.to_string())?;
        read.extend(cut_off.map(|line| format!("{line} is cut off")));
        Ok(read.join(" "))
    }

    #[test]
    fn values_keep_their_content_and_their_lines() {
        assert_eq!(read("").unwrap(), "");
        assert_eq!(read("; only a comment\n").unwrap(), "");
        let text = "{:f :add, :value -3}\n\n[1 nil true 2.5 \"a\\\"b\" \\c sym]\n#jepsen.history.Op{:a #{7}} (1 2)\n";
        assert_eq!(
            read(text).unwrap(),
            r#"1:{"f":"add","value":-3} 3:[1,null,true,2.5,"a\"b","c","sym"] 4:{"a":[7]} 4:[1,2]"#
        );
        assert_eq!(
            read("{:id 340282366920938463463374607431768211456N}").unwrap(),
            r#"1:{"id":340282366920938463463374607431768211456}"#
        );
    }

    #[test]
    fn every_escape_of_a_string_is_known() {
        let text = r#"["\f\b\u00e9\u0022\u005c\ud83d\ude00\t;" \" "\\u" ; "\f
            \u]"#;
        assert_eq!(
            read(text).unwrap(),
            r#"1:"\f\bé\"\\😀\t;" 1:"\"" 1:"\\u" 2:"u""#
        );
        assert_eq!(
            read(r#""\u12""#).unwrap_err(),
            "line 1, column 3: this is not EDN"
        );
        assert!(read(r#""\ud83d""#).is_err());
    }

    #[test]
    fn a_regular_expression_is_text() {
        assert_eq!(
            read(r##"[#"a\d\"\\" "#" 1]"##).unwrap(),
            r##"1:"a\\d\\\"\\\\" 1:"#" 1:1"##
        );
        assert!(read(r#"#"a\"#).is_err());
    }

    #[test]
    fn errors_name_line_and_column() {
        assert_eq!(
            read("{:a 1}\n{:b [1 2}").unwrap_err(),
            "line 2, column 9: `}` does not match"
        );
        assert_eq!(
            read("\n  {:b").unwrap_err(),
            "line 2, column 6: the file ends within a value"
        );
        assert_eq!(read("{:a 1}\n  {:b").unwrap(), r#"1:{"a":1} 2 is cut off"#);
    }

    #[test]
    fn deep_nesting_is_refused_before_it_is_parsed() {
        for (open, close) in [("[", "]"), ("#{", "}"), ("{:a ", "}"), ("(", "")] {
            let deep = open.repeat(100_000) + &close.repeat(100_000);
            assert_eq!(
                read(&deep).unwrap_err(),
                "line 1: the value is nested too deeply"
            );
        }
    }

    #[test]
    fn a_discarded_value_or_a_comment_does_not_hide_deep_nesting() {
        // The reader would report the missing brackets instead.
        for start in ["#_[]", "#_ #_ [] {} ", "#tag #_()", "#_1 ;\r"] {
            let deep = start.to_owned() + &"#{".repeat(1000);
            assert_eq!(
                read(&deep).unwrap_err(),
                "line 1: the value is nested too deeply"
            );
            assert!(matches!(
                next(&deep).unwrap_err().error,
                SyntaxError::TooDeep
            ));
        }
    }

    #[test]
    fn brackets_in_strings_and_comments_are_no_nesting() {
        let brackets = "[".repeat(200);
        assert!(read(&format!("{{:a \"\\\"{brackets}\" ; {brackets}\n}}")).is_ok());
    }
}
