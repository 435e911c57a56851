//! Splits source code into tokens.

use std::rc::Rc;

use crate::number::parse_number;
use crate::syntax_error::{Reason, SyntaxError};

/// A token of Lua.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Token {
    Name(Rc<str>),
    Text(Vec<u8>),
    Number(f64),
    /// A keyword, an operator or punctuation.
    Symbol(&'static str),
    End,
}

const KEYWORDS: [&str; 21] = [
    "and", "break", "do", "else", "elseif", "end", "false", "for", "function", "if", "in", "local",
    "nil", "not", "or", "repeat", "return", "then", "true", "until", "while",
];

/// Operators and punctuation, longer ones first.
const SYMBOLS: [&str; 26] = [
    "...", "..", "==", "~=", "<=", ">=", "+", "-", "*", "/", "%", "^", "#", "<", ">", "=", "(",
    ")", "{", "}", "[", "]", ";", ":", ",", ".",
];

/// Reads one token at a time.
pub(crate) struct Lexer<'a> {
    source: &'a [u8],
    /// The offset of the next unread byte.
    at: usize,
    /// The offset of the latest token.
    begin: usize,
    pub(crate) line: u32,
}

impl<'a> Lexer<'a> {
    pub(crate) fn new(source: &'a [u8]) -> Self {
        let mut lexer = Self {
            source,
            at: 0,
            begin: 0,
            line: 1,
        };
        // Skips a shebang line.
        if source.starts_with(b"#") {
            lexer.skip_line();
        }
        lexer
    }

    /// Returns the next token.
    pub(crate) fn next(&mut self) -> Result<Token, SyntaxError> {
        self.skip_space()?;
        self.begin = self.at;

        let rest = &self.source[self.at..];
        match rest {
            [] => Ok(Token::End),
            [b'a'..=b'z' | b'A'..=b'Z' | b'_', ..] => Ok(self.name_or_keyword()),
            [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => self.number(),
            [b'"' | b'\'', ..] => self.quoted(),
            [b'[', b'[' | b'=', ..] if self.bracket_level().is_some() => {
                self.long_string().map(Token::Text)
            }
            _ => {
                let Some(symbol) = SYMBOLS
                    .iter()
                    .find(|symbol| rest.starts_with(symbol.as_bytes()))
                else {
                    self.at += 1;
                    return Err(self.error(Reason::UnexpectedSymbol));
                };
                self.at += symbol.len();
                Ok(Token::Symbol(symbol))
            }
        }
    }

    /// Returns an error near the latest token.
    pub(crate) fn error(&self, reason: Reason) -> SyntaxError {
        let token = String::from_utf8_lossy(&self.source[self.begin..self.at]);
        let token = if token.is_empty() { "<eof>" } else { &token };
        SyntaxError::near(reason, token, self.line)
    }

    fn peek(&self) -> Option<u8> {
        self.source.get(self.at).copied()
    }

    fn skip_line(&mut self) {
        while self.peek().is_some_and(|byte| !is_newline(byte)) {
            self.at += 1;
        }
    }

    /// Reads one byte, and counts it if it is a newline. As in Lua, each of CR, CRLF and LFCR is read as one LF.
    fn take_byte(&mut self) -> Option<u8> {
        let byte = self.peek()?;
        self.at += 1;
        if !is_newline(byte) {
            return Some(byte);
        }

        if self
            .peek()
            .is_some_and(|next| is_newline(next) && next != byte)
        {
            self.at += 1;
        }
        self.line += 1;
        Some(b'\n')
    }

    /// Skips whitespace and comments.
    fn skip_space(&mut self) -> Result<(), SyntaxError> {
        loop {
            match &self.source[self.at..] {
                [b' ' | b'\t' | b'\n' | b'\r' | 11 | 12, ..] => _ = self.take_byte(),
                [b'-', b'-', ..] => {
                    self.begin = self.at;
                    self.at += 2;
                    if self.peek() == Some(b'[') && self.bracket_level().is_some() {
                        self.long_string()?;
                    } else {
                        self.skip_line();
                    }
                }
                _ => return Ok(()),
            }
        }
    }

    fn name_or_keyword(&mut self) -> Token {
        let rest = &self.source[self.at..];
        let length = rest
            .iter()
            .take_while(|byte| byte.is_ascii_alphanumeric() || **byte == b'_')
            .count();
        self.at += length;

        let word = String::from_utf8_lossy(&rest[..length]);
        match KEYWORDS.iter().find(|keyword| **keyword == word) {
            Some(keyword) => Token::Symbol(keyword),
            None => Token::Name(word.into()),
        }
    }

    fn number(&mut self) -> Result<Token, SyntaxError> {
        while let Some(byte) = self.peek() {
            let is_sign = matches!(byte, b'+' | b'-')
                && matches!(self.source[self.at - 1], b'e' | b'E')
                && !matches!(self.source[self.begin..], [b'0', b'x' | b'X', ..]);
            if !(byte.is_ascii_alphanumeric()
                || matches!(byte, b'.' | b'_')
                || is_sign && self.at > self.begin)
            {
                break;
            }
            self.at += 1;
        }

        parse_number(&self.source[self.begin..self.at])
            .map(Token::Number)
            .ok_or_else(|| self.error(Reason::MalformedNumber))
    }

    /// Returns the number of `=` in the bracket that begins here, if it opens a long string.
    fn bracket_level(&self) -> Option<usize> {
        let equals = self.source[self.at + 1..]
            .iter()
            .take_while(|byte| **byte == b'=')
            .count();
        (self.source.get(self.at + 1 + equals) == Some(&b'[')).then_some(equals)
    }

    /// Reads a string between long brackets.
    fn long_string(&mut self) -> Result<Vec<u8>, SyntaxError> {
        let bracket_level = self.bracket_level().unwrap_or(0);
        let end = [b"]".as_slice(), &vec![b'='; bracket_level], b"]"].concat();
        self.at += bracket_level + 2;

        // A newline right after the opening bracket is not part of the string.
        if self.peek().is_some_and(is_newline) {
            self.take_byte();
        }

        let mut text = Vec::new();
        while !self.source[self.at..].starts_with(&end) {
            let Some(byte) = self.take_byte() else {
                self.begin = self.at;
                return Err(self.error(Reason::UnfinishedLongString));
            };
            text.push(byte);
        }

        self.at += end.len();
        Ok(text)
    }

    /// Reads a string in single or double quotes.
    fn quoted(&mut self) -> Result<Token, SyntaxError> {
        let quote = self.source[self.at];
        self.at += 1;

        let mut text = Vec::new();
        loop {
            match self.peek() {
                None => {
                    self.begin = self.at;
                    return Err(self.error(Reason::UnfinishedString));
                }
                Some(b'\n' | b'\r') => return Err(self.error(Reason::UnfinishedString)),
                Some(b'\\') => {
                    self.at += 1;
                    self.escape(&mut text)?;
                }
                Some(byte) => {
                    self.at += 1;
                    if byte == quote {
                        return Ok(Token::Text(text));
                    }
                    text.push(byte);
                }
            }
        }
    }

    /// Reads the escape sequence after a backslash, and appends its byte to `text`.
    fn escape(&mut self, text: &mut Vec<u8>) -> Result<(), SyntaxError> {
        if self.peek().is_some_and(|byte| byte.is_ascii_digit()) {
            let digits = self.source[self.at..]
                .iter()
                .take(3)
                .take_while(|byte| byte.is_ascii_digit());
            let (count, value) = digits.fold((0, 0), |(count, value), digit| {
                (count + 1, 10 * value + u32::from(digit - b'0'))
            });
            self.at += count;
            text.push(u8::try_from(value).map_err(|_| self.error(Reason::EscapeTooLarge))?);
            return Ok(());
        }

        let Some(byte) = self.take_byte() else {
            return Ok(());
        };
        text.push(match byte {
            b'a' => 7,
            b'b' => 8,
            b'f' => 12,
            b'n' => b'\n',
            b'r' => b'\r',
            b't' => b'\t',
            b'v' => 11,
            other => other,
        });
        Ok(())
    }
}

const fn is_newline(byte: u8) -> bool {
    matches!(byte, b'\n' | b'\r')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_e_in_a_hexadecimal_number_begins_no_exponent() {
        for source in ["0x1e+1", "0X1E+1"] {
            let first = Lexer::new(source.as_bytes()).next().unwrap();
            assert_eq!(first, Token::Number(30.0), "{source}");
        }
    }

    #[test]
    fn every_line_ending_is_one_newline() {
        for (source, line) in [
            ("'a\\\r\nb'", 2),
            ("[[a\r\nb]]", 2),
            ("[[\r\na\r\nb]]", 3),
            ("[[\ra\n\rb]]", 3),
            ("-- comment\r\r[[a\rb]]", 4),
        ] {
            let mut lexer = Lexer::new(source.as_bytes());
            assert_eq!(
                lexer.next().unwrap(),
                Token::Text(b"a\nb".to_vec()),
                "{source:?}"
            );
            assert_eq!(lexer.line, line, "{source:?}");
        }
    }
}
