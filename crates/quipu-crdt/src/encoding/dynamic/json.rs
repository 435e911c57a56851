//! Plain values as JSON text (RFC 8259).

use alloc::string::{String, ToString};
use core::fmt::{self, Write};

use crate::Json;

/// Writes a value without spaces. Counters are numbers, and a conflict is its preferred value.
pub(super) fn to_string(value: &Json) -> String {
    fmt::from_fn(|f| write(f, value)).to_string()
}

fn write(f: &mut fmt::Formatter<'_>, value: &Json) -> fmt::Result {
    match value {
        Json::Null => f.write_str("null"),
        Json::Bool(value) => write!(f, "{value}"),
        Json::Int(value) => write!(f, "{value}"),
        Json::Float(value) => write!(f, "{value}"),
        Json::Counter(value) => write!(f, "{value}"),
        Json::Text(text) => quote(f, text),
        Json::Conflict(values) => write(f, values.first().unwrap_or(&Json::Null)),
        Json::List(items) => {
            f.write_char('[')?;
            for (index, item) in items.iter().enumerate() {
                f.write_str(if index > 0 { "," } else { "" })?;
                write(f, item)?;
            }
            f.write_char(']')
        }
        Json::Object(fields) => {
            f.write_char('{')?;
            for (index, (name, field)) in fields.iter().enumerate() {
                f.write_str(if index > 0 { "," } else { "" })?;
                quote(f, name)?;
                f.write_char(':')?;
                write(f, field)?;
            }
            f.write_char('}')
        }
    }
}

fn quote(f: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    f.write_char('"')?;
    for char in text.chars() {
        match char {
            '"' | '\\' => write!(f, "\\{char}"),
            '\n' => f.write_str("\\n"),
            '\r' => f.write_str("\\r"),
            '\t' => f.write_str("\\t"),
            '\0'..' ' => write!(f, "\\u{:04x}", u32::from(char)),
            _ => f.write_char(char),
        }?;
    }
    f.write_char('"')
}
