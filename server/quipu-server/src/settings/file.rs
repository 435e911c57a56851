//! Reads and rewrites the configuration file. Its syntax is that of `redis.conf`, without escapes such as `\n`.
//!
//! Beyond Redis's syntax, `=` or `:` can follow a name, and a comment can follow a value. Where that changes
//! the meaning of a password, [`Line::ambiguity`] reports it.

use std::fmt::Display;
use std::fs;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use quipu_store::glob_matches;

use super::directives::canonical;
use super::encoding;
use super::error::LoadError;
use super::table::{find, is_credential};
use crate::config::files;
use crate::net::resp::split_args;

/// A function that reads a text file.
pub type ReadText = fn(&Path) -> io::Result<String>;

/// The maximum depth of `include`.
const MAX_DEPTH: usize = 16;

/// The reason why a line cannot be parsed.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum SyntaxError {
    #[error("expected `user NAME RULE ...`, without spaces inside a rule")]
    InvalidUser,
    #[error("a quote is not closed")]
    UnclosedQuote,
    #[error("text follows the closing quote")]
    TextAfterQuote,
}

/// A line that sets something, or a flag or an environment variable in the form of one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Line {
    /// The name, in lowercase.
    pub(super) name: String,
    /// The value, without quotes and comment.
    pub(super) value: String,
    /// The text after the name and its separator, including quotes and a comment.
    pub(super) raw_value: String,
    /// The file. `None` for a flag or a variable.
    pub(super) file: Option<PathBuf>,
    number: usize,
    /// The name of the environment variable.
    variable: Option<String>,
    /// The value as Redis reads it, if Redis finds the name and exactly one argument.
    redis_value: Option<Vec<u8>>,
}

impl Line {
    /// Creates the line that is equivalent to `--name value`.
    pub(super) fn of_flag(name: &str, value: &str) -> Self {
        Self {
            name: name.to_owned(),
            value: value.to_owned(),
            ..Self::default()
        }
    }

    /// Creates a line with the value of an environment variable, and without the name of a setting yet.
    pub(super) fn of_variable(variable: String, value: String) -> Self {
        Self {
            value,
            variable: Some(variable),
            ..Self::default()
        }
    }

    /// Returns the same line with another name and value.
    pub(super) fn with_setting(&self, name: &str, value: String) -> Self {
        Self {
            name: name.to_owned(),
            value,
            ..self.clone()
        }
    }

    /// Returns the file and the line's number, the variable, or the flag.
    pub(super) fn origin(&self) -> String {
        match (&self.file, &self.variable) {
            (Some(file), _) => format!("`{}`, line {}", file.display(), self.number),
            (_, Some(variable)) => variable.clone(),
            (None, None) => format!("--{}", self.name),
        }
    }

    /// Returns an error that begins with the line's origin.
    pub(super) fn error(&self, message: impl Display) -> LoadError {
        LoadError::Line {
            origin: self.origin(),
            message: message.to_string(),
        }
    }

    /// Returns a warning if this line sets a credential that Redis would parse differently.
    ///
    /// Fails if this parser sees only a comment where Redis reads a value, or where the text looks like one, as in
    /// `requirepass=#abc`. The credential would be unset.
    pub(super) fn ambiguity(&self) -> Result<Option<String>, LoadError> {
        let name = &self.name;
        let is_different = |value: &&[u8]| {
            *value != self.value.as_bytes() && !matches!(*value, b"=" | b":" | b"#")
        };
        if !is_credential(name) {
            return Ok(None);
        }
        let redis_value = self.redis_value.as_deref().filter(is_different);

        if self.value.is_empty() && redis_value.is_some_and(|value| value.starts_with(b"#")) {
            return Err(self.error(format!(
                "the text after `{name}` is a value for Redis, and a comment here: put it in quotes, or write `{name} \"\"` for none"
            )));
        }
        if self.value.is_empty() && self.begins_with_hash_word() {
            return Err(self.error(format!(
                "`#` after `{name}` begins a comment: put the value in quotes, or write `{name} \"\"` for none"
            )));
        }
        let Some(redis_value) = redis_value else {
            return Ok(None);
        };

        let difference = match redis_value {
            [b'=', ..] => "the `=` at the start is not part of the value",
            _ if self.raw_value.contains('\\') => "a backslash only keeps the next character",
            _ => "quotes count only around the whole value, and curved quotes count too",
        };
        let hint = "write the exact value in single quotes";
        Ok(Some(format!(
            "{}: Redis reads `{name}` differently; here {difference}: {hint}",
            self.origin()
        )))
    }

    /// Returns true if the text after the separator begins with a word such as `#abc`, as opposed to `# abc`.
    fn begins_with_hash_word(&self) -> bool {
        let mut words = self.raw_value.split_whitespace();
        words
            .find(|word| *word != ":")
            .is_some_and(|word| word.starts_with('#') && !word.trim_start_matches('#').is_empty())
    }
}

/// Reads the lines of a file that set something, and those of the files that it includes.
pub(super) fn read(path: &Path, read_text: ReadText) -> Result<Vec<Line>, LoadError> {
    expand_includes(parse_file(path, read_text)?, read_text)
}

/// Replaces each `include` with the lines of its files.
pub(super) fn expand_includes(
    lines: Vec<Line>,
    read_text: ReadText,
) -> Result<Vec<Line>, LoadError> {
    let mut all = Vec::new();
    expand_into(lines, MAX_DEPTH, read_text, &mut all)?;
    Ok(all)
}

fn expand_into(
    lines: Vec<Line>,
    depth: usize,
    read_text: ReadText,
    all: &mut Vec<Line>,
) -> Result<(), LoadError> {
    for line in lines {
        if line.name != "include" {
            all.push(line);
            continue;
        }

        let depth = depth
            .checked_sub(1)
            .ok_or_else(|| line.error("files include each other in a cycle"))?;
        // Redis changes its working directory as soon as it reads `dir`.
        let dir = all
            .iter()
            .rfind(|line| line.name == "dir")
            .map_or("", |line| &line.value);
        for path in glob_paths(&Path::new(dir).join(&line.value)) {
            if let Err(error) = fs::metadata(&path) {
                return Err(line.error(format!("cannot include `{}`: {error}", path.display())));
            }
            expand_into(parse_file(&path, read_text)?, depth, read_text, all)?;
        }
    }
    Ok(())
}

/// Returns the paths that match a pattern such as `conf.d/*.conf`, in alphabetical order. A path without wildcards is
/// returned even if it does not exist.
fn glob_paths(pattern: &Path) -> Vec<PathBuf> {
    let has_wildcard = |text: &[u8]| text.iter().any(|byte| b"*?[".contains(byte));
    let mut found = pattern.iter().fold(vec![PathBuf::new()], |parents, part| {
        let glob = part.as_bytes();
        if !has_wildcard(glob) {
            return parents.iter().map(|parent| parent.join(part)).collect();
        }

        let is_wanted = |name: &[u8]| {
            glob_matches(glob, name) && name.starts_with(b".") == glob.starts_with(b".")
        };
        let mut paths = Vec::new();
        for parent in parents {
            let names = fs::read_dir(Path::new(".").join(&parent))
                .into_iter()
                .flatten()
                .flatten();
            for name in names
                .map(|file| file.file_name())
                .filter(|name| is_wanted(name.as_bytes()))
            {
                let path = parent.join(name);
                paths.insert(paths.partition_point(|earlier| *earlier < path), path);
            }
        }
        paths
    });

    // The parts after the last wildcard have not been looked up yet.
    if has_wildcard(pattern.as_os_str().as_bytes()) {
        found.retain(|path| !is_missing(path));
    }
    found
}

/// Returns true if nothing has this path. A broken link or a path without access is not missing.
fn is_missing(path: &Path) -> bool {
    fs::symlink_metadata(path).is_err_and(|error| {
        matches!(
            error.kind(),
            io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
        )
    })
}

/// Reads and parses one file, without following `include`. Its comments need not be valid UTF-8.
fn parse_file(path: &Path, read_text: ReadText) -> Result<Vec<Line>, LoadError> {
    let text = read_text(path).or_else(|source| {
        let is_other_text = |bytes: &Vec<u8>| !bytes.contains(&0) && str::from_utf8(bytes).is_err();
        fs::read(path)
            .ok()
            .filter(is_other_text)
            .map(|bytes| encoding::decode(&bytes))
            .ok_or_else(|| LoadError::Unreadable {
                path: path.to_owned(),
                source,
            })
    })?;

    let mut lines = Vec::new();
    for (number, text) in (1..).zip(text.lines()) {
        let locate = |line: Line| Line {
            file: Some(path.to_owned()),
            number,
            ..line
        };
        let parsed = parse(text).map_err(|error| locate(Line::default()).error(error))?;
        let Some(line) = parsed.map(locate) else {
            continue;
        };

        if encoding::has_raw_bytes(&line.name) || encoding::has_raw_bytes(&line.value) {
            return Err(
                line.error("only comments can have another encoding: save the file as UTF-8")
            );
        }
        lines.push(line);
    }
    Ok(lines)
}

/// Rewrites a file atomically with new values for `settings`, for `CONFIG REWRITE`. Other lines and comments stay.
///
/// `users`, if given, replaces all `user` lines.
pub(crate) fn write(
    path: &Path,
    settings: &[(String, String)],
    users: Option<&str>,
) -> io::Result<()> {
    if let Some((name, _)) = settings
        .iter()
        .find(|(_, value)| value.contains(['\n', '\r']))
    {
        return Err(io::Error::other(format!(
            "the value of {name} has a line break"
        )));
    }

    let path = fs::canonicalize(path)?;
    let bytes = fs::read(&path)?;
    if bytes.contains(&0) {
        return Err(io::Error::other(
            "only a file in UTF-8 can be rewritten, not one in UTF-16",
        ));
    }

    let mut text = apply_settings(&encoding::decode(&bytes), settings);
    if let Some(users) = users {
        text = without_users(&text) + users;
    }

    files::replace(&path, &encoding::encode(&text))
}

/// Returns the text with the last line of each setting changed. A setting is appended instead if it has no line after
/// the last `include`, which could override it.
fn apply_settings(text: &str, settings: &[(String, String)]) -> String {
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    let parsed: Vec<_> = text
        .lines()
        .map(|line| parse(line).ok().flatten())
        .collect();

    for (name, value) in settings {
        let value = with_unit(name, value);
        let latest = parsed
            .iter()
            .enumerate()
            .rev()
            .filter_map(|(at, line)| Some((at, line.as_ref()?)));
        let mut latest = latest.take_while(|(_, line)| line.name != "include");
        let new = format!("{name} {}", quote_if_needed(&value));
        match latest.find(|(_, line)| canonical(&line.name) == canonical(name)) {
            Some((_, old)) if old.value == value => {}
            Some((at, old)) => lines[at] = new + trailing_comment(&lines[at], &old.value),
            None => lines.push(new),
        }
    }
    lines.join("\n") + "\n"
}

/// Appends `b` to the value of `maxmemory`, because a small number without a unit would be read as megabytes.
fn with_unit(name: &str, value: &str) -> String {
    if name == "maxmemory" {
        format!("{value}b")
    } else {
        value.to_owned()
    }
}

fn quote_if_needed(value: &str) -> String {
    let is_plain =
        |character: char| character.is_ascii_alphanumeric() || "-_./".contains(character);
    if !value.is_empty() && value.chars().all(is_plain) {
        return value.to_owned();
    }
    format!("\"{}\"", value.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Returns the name, the value and the comment of a line that sets something, for programs that edit a file.
pub fn split_line(text: &str) -> Option<(String, String, &str)> {
    let line = parse(text).ok()??;
    let comment = trailing_comment(text, &line.value);
    Some((line.name, line.value, comment))
}

/// Returns the comment at the end of a line, with the space before it.
fn trailing_comment<'a>(line: &'a str, value: &str) -> &'a str {
    let is_value = |text: &str| {
        parse(text)
            .ok()
            .flatten()
            .is_some_and(|line| line.value == value)
    };
    let mut marks = line
        .match_indices('#')
        .map(|(at, _)| line[..at].trim_end().len());
    marks
        .find(|end| is_value(&line[..*end]))
        .map_or("", |end| &line[end..])
}

/// Parses a line such as `port 7002`, `port = 7002` or `secret "one # two"  # comment`.
///
/// Returns `None` for an empty line or a comment.
fn parse(line: &str) -> Result<Option<Line>, SyntaxError> {
    // Concatenated files can have a byte order mark in any line.
    let line = line.trim_start_matches('\u{feff}').trim();
    if line.is_empty() || line.starts_with(['#', ';']) {
        return Ok(None);
    }

    let is_separator = |character: char| character.is_whitespace() || character == '=';
    let end = line
        .find(|character| is_separator(character) || character == ':')
        .unwrap_or(line.len());
    let (name, rest) = line.split_at(end);
    let name = name.trim_start_matches("--").to_ascii_lowercase();

    let raw_value = rest
        .strip_prefix(':')
        .unwrap_or(rest)
        .trim_start_matches(is_separator)
        .to_owned();
    // A colon between spaces is a separator too. Other colons belong to the value, as in `bind ::1`.
    let after_colon = raw_value
        .strip_prefix(':')
        .filter(|rest| rest.starts_with(char::is_whitespace));
    let text = after_colon.map_or(&*raw_value, str::trim_start);

    let tokens = split_args(line.as_bytes()).unwrap_or_default();
    let args = tokens
        .split_first()
        .filter(|(first, _)| first.eq_ignore_ascii_case(name.as_bytes()))
        .map(|(_, args)| args);
    let redis_value = args
        .filter(|args| args.len() == 1)
        .map(|args| args[0].clone());
    let joined = || String::from_utf8(args?.join(&b' ')).ok();

    let value = if name == "user" {
        // Use Redis's parsing, without comments, because the hash of a password begins with `#`.
        let is_whole = |token: &Vec<u8>| !token.iter().any(u8::is_ascii_whitespace);
        let rules = joined().filter(|_| tokens.iter().all(is_whole));
        rules.ok_or(SyntaxError::InvalidUser)?
    } else if find(&name).is_some_and(|setting| setting.arity.is_list()) {
        normalize_list(&strip_comment(text))
    } else if text.starts_with(|first| closing_quotes(first).is_some()) && name != "rename-command"
    {
        // Fall back on Redis's reading, but never join several arguments into a password.
        let may_join = redis_value.is_some() || !is_credential(&name);
        match unquote(text) {
            Err(error) if may_join => joined().ok_or(error)?,
            unquoted => unquoted?,
        }
    } else {
        strip_comment(text)
    };

    Ok(Some(Line {
        name,
        value,
        raw_value,
        redis_value,
        ..Line::default()
    }))
}

/// Returns the quotes that can close an opening quote, or `None` for other characters. Curved quotes come from word
/// processors.
const fn closing_quotes(quote: char) -> Option<&'static [char]> {
    match quote {
        '"' => Some(&['"']),
        '\'' => Some(&['\'']),
        '“' | '„' => Some(&['”', '“']),
        '‘' | '‚' => Some(&['’', '‘']),
        _ => None,
    }
}

/// Removes a comment from an unquoted value. A `#` begins one only at the start or after whitespace.
fn strip_comment(text: &str) -> String {
    let is_comment =
        |(at, _): &(usize, &str)| text[..*at].ends_with(char::is_whitespace) || *at == 0;
    let comment = text.match_indices('#').find(is_comment);
    comment
        .map_or(text, |(at, _)| &text[..at])
        .trim_end()
        .to_owned()
}

/// Returns the value between quotes. In double quotes, a backslash keeps the next character. Unlike in Redis, `\n`
/// and `\x41` are not escapes.
fn unquote(text: &str) -> Result<String, SyntaxError> {
    let mut characters = text.chars();
    let quote = characters.next();
    let closing = quote.and_then(closing_quotes).unwrap_or_default();
    let mut value = String::new();
    loop {
        match characters.next() {
            None => return Err(SyntaxError::UnclosedQuote),
            Some(character) if closing.contains(&character) => break,
            Some('\\') if quote == Some('"') => value.extend(characters.next()),
            Some(character) => value.push(character),
        }
    }

    let rest = characters.as_str();
    let is_at_end = rest.is_empty()
        || rest.starts_with(char::is_whitespace) && strip_comment(rest.trim()).is_empty();
    if is_at_end {
        Ok(value)
    } else {
        Err(SyntaxError::TextAfterQuote)
    }
}

/// Splits a list at whitespace, commas and quotes, and joins its values with commas.
fn normalize_list(value: &str) -> String {
    let is_between =
        |character: char| character.is_whitespace() || ",\"'“”„‘’‚".contains(character);
    let values = value.split(is_between);
    values
        .filter(|value| !value.is_empty())
        .collect::<Vec<_>>()
        .join(",")
}

fn without_users(text: &str) -> String {
    let is_user = |line: &&str| {
        parse(line)
            .ok()
            .flatten()
            .is_some_and(|line| line.name == "user")
    };
    text.split_inclusive('\n')
        .filter(|line| !is_user(line))
        .collect()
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
        let settings = [
            ("hz", "10"),
            ("maxclients", "6"),
            ("maxmemory", "1000"),
            ("requirepass", "one \"two\""),
        ];
        let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let new = apply_settings(text, &settings);
        assert_eq!(
            new,
            "# My server\nport 7002\n\nrequirepass \"one \\\"two\\\"\"  # for clients\nmaxclients 6 # few\nmaxmemory 1000b\nhz 10\n"
        );
        assert_eq!(parsed(new.lines().nth(3).unwrap()).1, "one \"two\"");
        assert_eq!(apply_settings(&new, &settings), new);
    }

    #[test]
    fn a_changed_setting_is_written_after_the_last_include() {
        let settings = [("hz", "5"), ("masterauth", "new"), ("timeout", "9")];
        let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let new = apply_settings(
            "timeout 1\ninclude more.conf\nhz 1\nhz 2\nprimaryauth old\n",
            &settings,
        );
        assert_eq!(
            new,
            "timeout 1\ninclude more.conf\nhz 1\nhz 5\nmasterauth new\ntimeout 9\n"
        );
    }

    #[test]
    fn a_pattern_matches_only_existing_files() {
        let dir = std::env::temp_dir().join(format!("quipu-include-{}", std::process::id()));
        for name in ["with", "without"] {
            fs::create_dir_all(dir.join(name)).unwrap();
        }
        for name in ["README", "with/extra.conf"] {
            fs::write(dir.join(name), "").unwrap();
        }

        assert_eq!(
            glob_paths(&dir.join("*/extra.conf")),
            [dir.join("with/extra.conf")]
        );
        let missing = dir.join("without/extra.conf");
        assert_eq!(glob_paths(&missing), [missing]);

        fs::remove_dir_all(&dir).unwrap();
    }

    /// Either Redis rejects a line, or both read the same password, or there is a message.
    #[test]
    fn no_password_is_misread_silently() {
        let mut random = fastrand::Rng::with_seed(1);
        let parts = [
            "a", "n", "x41", " ", "#", "=", ":", "\"", "'", "\\", "“", "”", "\t", ";",
        ];
        for _ in 0..20_000 {
            let text: String = (0..random.usize(1..7))
                .map(|_| parts[random.usize(..parts.len())])
                .collect();
            let Ok(Some(line)) = parse(&format!("requirepass {text}")) else {
                continue;
            };
            let Some([redis_value]) =
                split_args(text.as_bytes()).and_then(|args| <[_; 1]>::try_from(args).ok())
            else {
                continue;
            };
            let is_separator = matches!(&*redis_value, b"=" | b":" | b"#");
            assert!(
                redis_value == line.value.as_bytes()
                    || is_separator
                    || !matches!(line.ambiguity(), Ok(None)),
                "{text}"
            );
            assert_eq!(
                parsed(&format!("requirepass {}", quote_if_needed(&text))).1,
                text
            );
        }
    }

    #[test]
    fn a_credential_that_looks_like_a_comment_is_refused() {
        let ambiguity = |text: &str| parse(text).unwrap().unwrap().ambiguity();
        for name in [
            "masterauth",
            "masteruser",
            "requirepass",
            "secret",
            "token-secret",
        ] {
            for separator in [" ", "=", " = ", " =", "= ", ":", ": ", " : "] {
                for value in ["#hunter2", "#hunter2 # comment"] {
                    let text = format!("{name}{separator}{value}");
                    assert!(
                        matches!(ambiguity(&text), Err(LoadError::Line { message, .. })
                            if message.contains("in quotes") && !message.contains("hunter2")),
                        "{text}"
                    );
                }
            }
            for rest in [
                "# none",
                "= # none",
                "= ## none",
                "\"\" #none",
                "= '#hunter2'",
            ] {
                assert_eq!(
                    ambiguity(&format!("{name} {rest}")).unwrap(),
                    None,
                    "{rest}"
                );
            }
        }
    }

    #[test]
    fn common_variants_of_the_syntax_are_parsed() {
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
            (
                r#"requirepass "s3 # \"cret\"" # comment"#,
                "requirepass",
                r#"s3 # "cret""#,
            ),
            (r"secret 'back\slash'", "secret", r"back\slash"),
            (r"secret 'it\'s'", "secret", "it's"),
            ("save \"60\" \"1\"", "save", "60 1"),
            ("user ann on #5e88 \"~*\"", "user", "ann on #5e88 ~*"),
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
