//! The file of settings, as people write such files.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use crate::commands::read_text;
use crate::exit::Exit;

/// Settings with several values, which may be separated by spaces.
const LISTS: [&str; 4] = ["bind", "consistency", "http-origin", "peer"];

/// One line of the file.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Line {
    pub(super) name: String,
    pub(super) value: String,
    /// The rest of the line with quotes and comment.
    pub(super) written: String,
}

/// Reads the lines of a file that set something.
pub(super) fn read(path: &Path) -> Result<Vec<Line>, Exit> {
    let text = read_text(path)?;
    let lines = (1..).zip(text.lines()).map(|(number, line)| {
        parse(line).map_err(|problem| Exit::usage(format!("`{}`, line {number}: {problem}", path.display())))
    });
    lines.filter_map(Result::transpose).collect()
}

/// Changes settings in a file. Its other lines and all comments stay.
pub(super) fn write(path: &Path, settings: &[(String, String)]) -> io::Result<()> {
    let path = fs::canonicalize(path)?;
    let text = changed(&fs::read_to_string(&path)?, settings);
    let new = path.with_extension("new");
    // The file may hold passwords.
    let mut file = OpenOptions::new().create(true).truncate(true).write(true).mode(0o600).open(&new)?;
    file.write_all(text.as_bytes())?;
    file.set_permissions(fs::metadata(&path)?.permissions())?;
    file.sync_all()?;
    fs::rename(new, path)
}

fn changed(text: &str, settings: &[(String, String)]) -> String {
    let mut left: Vec<_> = settings.iter().map(|(name, value)| (name, in_bytes(name, value))).collect();
    let mut lines = Vec::new();
    for line in text.lines() {
        let old = parse(line).ok().flatten();
        let at = old.as_ref().and_then(|old| left.iter().position(|(name, _)| **name == old.name));
        lines.push(match (old, at.map(|at| left.remove(at))) {
            (Some(old), Some((name, value))) if old.value != value => {
                format!("{name} {}{}", quoted(&value), comment(line, &old.value))
            }
            _ => line.to_owned(),
        });
    }
    lines.extend(left.iter().map(|(name, value)| format!("{name} {}", quoted(value))));
    lines.join("\n") + "\n"
}

/// Returns a value with its unit. In this file, a size without one counts megabytes.
fn in_bytes(name: &str, value: &str) -> String {
    if name == "maxmemory" { format!("{value}b") } else { value.to_owned() }
}

fn quoted(value: &str) -> String {
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "-_./".contains(character);
    if !value.is_empty() && value.chars().all(is_plain) {
        return value.to_owned();
    }
    format!("\"{}\"", value.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Returns the comment at the end of a line, with the space before it.
fn comment<'a>(line: &'a str, value: &str) -> &'a str {
    let is_value = |text: &str| parse(text).ok().flatten().is_some_and(|line| line.value == value);
    let mut marks = line.match_indices('#').map(|(at, _)| line[..at].trim_end().len());
    marks.find(|end| is_value(&line[..*end])).map_or("", |end| &line[end..])
}

/// Parses a line such as `port 7002`, `port = 7002` or `secret "one # two"  # comment`. Returns `None` for an empty line.
fn parse(line: &str) -> Result<Option<Line>, &'static str> {
    let line = line.trim();
    if line.is_empty() || line.starts_with(['#', ';']) {
        return Ok(None);
    }
    let is_separator = |character: char| character.is_whitespace() || character == '=';
    let end = line.find(|character| is_separator(character) || character == ':').unwrap_or(line.len());
    let (name, rest) = line.split_at(end);
    let name = name.trim_start_matches("--").to_ascii_lowercase();
    let written = rest.strip_prefix(':').unwrap_or(rest).trim_start_matches(is_separator).to_owned();
    // A colon between spaces separates, too. Others belong to the value, as in `bind ::1`.
    let after_colon = written.strip_prefix(':').filter(|rest| rest.starts_with(char::is_whitespace));
    let text = after_colon.map_or(&*written, str::trim_start);
    let value = if LISTS.contains(&name.as_str()) {
        list(&plain(text))
    } else if text.starts_with(|first| closing(first).is_some()) {
        unquote(text)?
    } else {
        plain(text)
    };
    Ok(Some(Line { name, value, written }))
}

/// Returns the quotes that can end a text after this one. Word processors write the curved ones.
const fn closing(quote: char) -> Option<&'static [char]> {
    match quote {
        '"' => Some(&['"']),
        '\'' => Some(&['\'']),
        '“' | '„' => Some(&['”', '“']),
        '‘' | '‚' => Some(&['’', '‘']),
        _ => None,
    }
}

/// Returns the value without a comment.
fn plain(written: &str) -> String {
    let is_comment = |(at, _): &(usize, &str)| written[..*at].ends_with(char::is_whitespace) || *at == 0;
    let comment = written.match_indices('#').find(is_comment);
    comment.map_or(written, |(at, _)| &written[..at]).trim_end().to_owned()
}

/// Returns the value between quotes. In double quotes, a backslash keeps the next character, as in Redis.
fn unquote(written: &str) -> Result<String, &'static str> {
    let mut characters = written.chars();
    let quote = characters.next();
    let closing = quote.and_then(closing).unwrap_or_default();
    let mut value = String::new();
    loop {
        match characters.next() {
            None => return Err("a quote is not closed"),
            Some(character) if closing.contains(&character) => break,
            Some('\\') if quote == Some('"') => value.extend(characters.next()),
            Some(character) => value.push(character),
        }
    }
    let rest = characters.as_str();
    let is_over = rest.is_empty() || rest.starts_with(char::is_whitespace) && plain(rest.trim()).is_empty();
    if is_over { Ok(value) } else { Err("text follows the closing quote") }
}

/// Separates values by commas only. Each can be in quotes.
fn list(value: &str) -> String {
    let is_between = |character: char| character.is_whitespace() || ",\"'“”„‘’‚".contains(character);
    let values = value.split(is_between);
    values.filter(|value| !value.is_empty()).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &str) -> (String, String) {
        let line = parse(line).unwrap().unwrap();
        (line.name, line.value)
    }

    #[test]
    fn only_the_changed_settings_are_written() {
        let text = "# My server\nport 7002\n\nrequirepass \"a # b\"  # for clients\nmaxclients = 5 # few\nmaxmemory 5\n";
        let settings =
            [("hz", "10"), ("maxclients", "6"), ("maxmemory", "1000"), ("requirepass", "one \"two\"")];
        let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let new = changed(text, &settings);
        assert_eq!(
            new,
            "# My server\nport 7002\n\nrequirepass \"one \\\"two\\\"\"  # for clients\nmaxclients 6 # few\nmaxmemory 1000b\nhz 10\n"
        );
        assert_eq!(parsed(new.lines().nth(3).unwrap()).1, "one \"two\"");
        assert_eq!(changed(&new, &settings), new);
    }

    #[test]
    fn lines_are_read_as_people_write_them() {
        for (line, name, value) in [
            ("port 7002", "port", "7002"),
            ("\tport\t=\t7002\t# the first site\r", "port", "7002"),
            ("--port=7002", "port", "7002"),
            ("Port: 7002", "port", "7002"),
            ("port:7002", "port", "7002"),
            ("port : 7002", "port", "7002"),
            ("secret :one: two", "secret", ":one: two"),
            ("requirepass", "requirepass", ""),
            ("site = # none", "site", ""),
            ("requirepass a#b=c d", "requirepass", "a#b=c d"),
            (r#"requirepass "s3 # \"cret\"" # comment"#, "requirepass", r#"s3 # "cret""#),
            (r"secret 'back\slash'", "secret", r"back\slash"),
            ("secret \"\"", "secret", ""),
            ("secret “one two”  # curved", "secret", "one two"),
            ("bind 127.0.0.1 ::1", "bind", "127.0.0.1,::1"),
            ("bind: ::1", "bind", "::1"),
            ("peer a:1, b:2", "peer", "a:1,b:2"),
            ("peer = \"a:1\", 'b:2'  # others", "peer", "a:1,b:2"),
            ("peer = ‘a:1’, “b:2”", "peer", "a:1,b:2"),
        ] {
            assert_eq!(parsed(line), (name.to_owned(), value.to_owned()), "{line}");
        }
        for line in ["", "  ", "# port 1", "; port 1"] {
            assert_eq!(parse(line), Ok(None));
        }
        for line in ["secret \"one", "secret 'one' two", "secret 'one'two"] {
            assert!(parse(line).is_err(), "{line}");
        }
    }
}
