//! The decoder of `cjson`. Its error messages equal those in Redis.

use smallvec::SmallVec;

use super::json::{Settings, is_too_deep};
use crate::job::JobError;
use crate::native::Factory;
use crate::number::parse_number;
use crate::table::Table;
use crate::text::PARSE_COST;
use crate::value::Value;

/// The steps for reading a value.
const VALUE_STEPS: usize = 12;

/// A token of JSON.
enum Token {
    Symbol(u8),
    Value(Value),
    End,
    Error(&'static str),
}

/// An array or an object whose closing bracket has not been read yet.
struct OpenTable {
    table: Table,
    is_object: bool,
    /// In an object, the key of the value that is being read.
    key: Value,
}

impl OpenTable {
    fn insert(&self, value: Value) {
        if self.is_object {
            self.table.set(&self.key, value);
        } else {
            self.table.push(value);
        }
    }

    const fn is_closed_by(&self, token: &Token) -> bool {
        let bracket = if self.is_object { b'}' } else { b']' };
        matches!(token, Token::Symbol(symbol) if *symbol == bracket)
    }
}

/// A JSON parser that can pause between values. It does not recurse, so nested values take no native stack.
pub(super) struct Reader<'a> {
    text: &'a [u8],
    at: usize,
    /// The position of the latest token.
    begin: usize,
    settings: &'a Settings,
    factory: Factory,
}

impl<'a> Reader<'a> {
    pub(super) const fn new(text: &'a [u8], settings: &'a Settings, factory: Factory) -> Self {
        Self {
            text,
            at: 0,
            begin: 0,
            settings,
            factory,
        }
    }

    /// Parses the whole input as one value.
    pub(super) async fn document(&mut self) -> Result<Value, JobError> {
        let value = self.value().await?;
        match self.next() {
            Token::End => Ok(value),
            other => Err(self.unexpected("the end", &other)),
        }
    }

    fn unexpected(&self, expected: &str, found: &Token) -> JobError {
        let name = match found {
            Token::Symbol(b'{') => "T_OBJ_BEGIN",
            Token::Symbol(b'}') => "T_OBJ_END",
            Token::Symbol(b'[') => "T_ARR_BEGIN",
            Token::Symbol(b']') => "T_ARR_END",
            Token::Symbol(b':') => "T_COLON",
            Token::Symbol(_) => "T_COMMA",
            Token::Value(Value::Text(_)) => "T_STRING",
            Token::Value(Value::Number(_)) => "T_NUMBER",
            Token::Value(Value::False | Value::True) => "T_BOOLEAN",
            Token::Value(_) => "T_NULL",
            Token::End => "T_END",
            Token::Error(name) => name,
        };

        JobError::Raised(format!(
            "Expected {expected} but found {name} at character {}",
            self.begin + 1
        ))
    }

    /// Reads a value with everything that it contains.
    async fn value(&mut self) -> Result<Value, JobError> {
        let mut open = SmallVec::<[OpenTable; 4]>::new();
        let mut token = self.next();
        loop {
            if let Some(parent) = open.last_mut().filter(|parent| parent.is_object) {
                parent.key = self.key(token)?;
                token = self.next();
            }

            self.factory.check_memory(0)?;
            self.factory.work(VALUE_STEPS).await;
            let mut value = match token {
                Token::Value(value) => value,
                Token::Symbol(bracket @ (b'{' | b'[')) => {
                    let child = self.open_table(bracket, open.len() + 1)?;
                    token = self.next();
                    if !child.is_closed_by(&token) {
                        open.push(child);
                        continue;
                    }
                    Value::Table(child.table)
                }
                other => return Err(self.unexpected("value", &other)),
            };

            // The last element of a table completes that table, which may be the last element of its parent.
            loop {
                let Some(parent) = open.last() else {
                    return Ok(value);
                };
                parent.insert(value);
                if self.has_more_elements(parent)? {
                    break;
                }
                value = Value::Table(parent.table.clone());
                open.pop();
            }
            token = self.next();
        }
    }

    /// Creates the table for an opening bracket. The outermost one has the depth 1.
    fn open_table(&self, bracket: u8, depth: usize) -> Result<OpenTable, JobError> {
        if is_too_deep(depth, self.settings.decode_depth) {
            let at = self.begin + 1;
            return Err(JobError::Raised(format!(
                "Found too many nested data structures ({depth}) at character {at}"
            )));
        }

        Ok(OpenTable {
            table: self.factory.table(0, 0),
            is_object: bracket == b'{',
            key: Value::Nil,
        })
    }

    /// Returns the key that `token` must be, and reads the colon after it.
    fn key(&mut self, token: Token) -> Result<Value, JobError> {
        let Token::Value(key @ Value::Text(_)) = token else {
            return Err(self.unexpected("object key string", &token));
        };
        match self.next() {
            Token::Symbol(b':') => Ok(key),
            other => Err(self.unexpected("colon", &other)),
        }
    }

    /// Reads the comma or the closing bracket after an element. Returns true for a comma.
    fn has_more_elements(&mut self, parent: &OpenTable) -> Result<bool, JobError> {
        match self.next() {
            Token::Symbol(b',') => Ok(true),
            token if parent.is_closed_by(&token) => Ok(false),
            other if parent.is_object => Err(self.unexpected("comma or object end", &other)),
            other => Err(self.unexpected("comma or array end", &other)),
        }
    }

    /// Reads the next token, and counts the steps for its bytes.
    fn next(&mut self) -> Token {
        let before = self.at;
        let token = self.token();
        self.factory.0.spend(PARSE_COST * (self.at - before));
        token
    }

    fn token(&mut self) -> Token {
        let rest = &self.text[self.at..];
        self.at += rest
            .iter()
            .take_while(|byte| matches!(byte, b' ' | b'\t' | b'\n' | b'\r'))
            .count();
        self.begin = self.at;

        let rest = &self.text[self.at..];
        match rest.first() {
            None => Token::End,
            Some(symbol @ (b'{' | b'}' | b'[' | b']' | b':' | b',')) => {
                self.at += 1;
                Token::Symbol(*symbol)
            }
            Some(b'"') => self.quoted(),
            Some(b'n') if rest.starts_with(b"null") => self.literal(4, Value::Null),
            Some(b't') if rest.starts_with(b"true") => self.literal(4, Value::True),
            Some(b'f') if rest.starts_with(b"false") => self.literal(5, Value::False),
            Some(b'-' | b'0'..=b'9' | b'i' | b'I' | b'n' | b'N') => self.number(),
            _ => Token::Error("invalid token"),
        }
    }

    const fn literal(&mut self, length: usize, value: Value) -> Token {
        self.at += length;
        Token::Value(value)
    }

    /// Reads the longest prefix that has the form of a number. Hexadecimal numbers, `inf` and `nan`
    /// count only with the setting `decodes_invalid_numbers`.
    fn number(&mut self) -> Token {
        let rest = &self.text[self.at..];
        if let Some(length) = number_length(rest, self.settings.decodes_invalid_numbers)
            && let Some(number) = parse_number(&rest[..length])
        {
            self.at += length;
            return Token::Value(Value::from(number));
        }

        Token::Error(if self.text[self.at].is_ascii_alphabetic() {
            "invalid token"
        } else {
            "invalid number"
        })
    }

    /// Reads a string, and decodes its escapes.
    fn quoted(&mut self) -> Token {
        let mut text = Vec::new();
        self.at += 1;
        loop {
            let rest = &self.text[self.at..];
            let plain = rest
                .iter()
                .position(|byte| matches!(byte, b'"' | b'\\'))
                .unwrap_or(rest.len());
            self.at += plain;

            // A string without escapes needs no buffer.
            if text.is_empty() && rest.get(plain) == Some(&b'"') {
                self.at += 1;
                return Token::Value(self.factory.text(&rest[..plain]));
            }

            text.extend_from_slice(&rest[..plain]);
            match rest[plain..] {
                [b'"', ..] => {
                    self.at += 1;
                    return Token::Value(self.factory.text(&text));
                }
                [b'\\', ch, ..] => {
                    let byte = match ch {
                        b'b' => 8,
                        b't' => b'\t',
                        b'n' => b'\n',
                        b'f' => 12,
                        b'r' => b'\r',
                        b'"' | b'\\' | b'/' => ch,
                        b'u' => match self.unicode() {
                            Some(ch) => {
                                let mut buffer = [0; 4];
                                text.extend_from_slice(ch.encode_utf8(&mut buffer).as_bytes());
                                continue;
                            }
                            None => return self.error_here("invalid unicode escape code"),
                        },
                        _ => return self.error_here("invalid escape code"),
                    };
                    text.push(byte);
                    self.at += 2;
                }
                _ => {
                    self.at = self.text.len();
                    return self.error_here("unexpected end of string");
                }
            }
        }
    }

    /// Returns an error at the current position.
    const fn error_here(&mut self, text: &'static str) -> Token {
        self.begin = self.at;
        Token::Error(text)
    }

    /// Reads a character written as one `\uXXXX` escape, or as a surrogate pair of them.
    fn unicode(&mut self) -> Option<char> {
        let unit = |at: usize| {
            let digits = self.text.get(at..at + 6)?.strip_prefix(b"\\u")?;
            // `from_str_radix` also accepts a sign.
            if !digits.iter().all(u8::is_ascii_hexdigit) {
                return None;
            }
            u16::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()
        };

        let units = [unit(self.at)?, unit(self.at + 6).unwrap_or(0)];
        let ch = char::decode_utf16(units).next()?.ok()?;
        self.at += 6 * ch.len_utf16();
        Some(ch)
    }
}

/// Returns the length of the number at the start of `text`. `allows_invalid` adds hexadecimal numbers, `inf` and `nan`.
fn number_length(text: &[u8], allows_invalid: bool) -> Option<usize> {
    let sign = usize::from(text.starts_with(b"-"));
    let rest = &text[sign..];
    if allows_invalid {
        for name in ["infinity", "inf", "nan"] {
            if let Some(head) = rest.get(..name.len())
                && head.eq_ignore_ascii_case(name.as_bytes())
            {
                return Some(sign + name.len());
            }
        }
        if let [b'0', b'x' | b'X', digits @ ..] = rest
            && let Some(length) = unsigned_length(digits, 16, b'p')
        {
            return Some(sign + 2 + length);
        }
    }
    unsigned_length(rest, 10, b'e').map(|length| sign + length)
}

/// Returns the length of the digits at the start of `text`, with their optional point and exponent. The letter
/// `marker` begins the exponent. Returns `None` if there is no digit.
fn unsigned_length(text: &[u8], radix: u32, marker: u8) -> Option<usize> {
    let count_digits = |from: usize, radix: u32| {
        text[from..]
            .iter()
            .take_while(|byte| char::from(**byte).is_digit(radix))
            .count()
    };

    let whole = count_digits(0, radix);
    let point = usize::from(text.get(whole) == Some(&b'.'));
    let fraction = count_digits(whole + point, radix);
    if whole + fraction == 0 {
        return None;
    }

    let mantissa = whole + point + fraction;
    if text.get(mantissa).map(u8::to_ascii_lowercase) == Some(marker) {
        let sign = usize::from(matches!(text.get(mantissa + 1), Some(b'+' | b'-')));
        let exponent = count_digits(mantissa + 1 + sign, 10);
        if exponent > 0 {
            return Some(mantissa + 1 + sign + exponent);
        }
    }
    Some(mantissa)
}
