//! Reads and rewrites the configuration file.

use std::error::Error;
use std::fmt::Display;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use glob::{MatchOptions, Pattern, glob_with};

use super::directives::canonical;
use super::error::LoadError;
use super::syntax::{ParsedLine, parse_line, quote};
use crate::config::files;

/// The maximum depth of `include`.
const MAX_DEPTH: usize = 16;

/// A line that sets something, or a flag or an environment variable in the form of one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Line {
    /// The name, in lowercase.
    pub(super) name: String,
    /// The value, without quotes and comment.
    pub(super) value: String,
    /// True for a line of a file that has a value, even `""`.
    pub(super) has_value: bool,
    /// The file. `None` for a flag or a variable.
    pub(super) file: Option<PathBuf>,
    number: usize,
    /// The name of the environment variable.
    variable: Option<String>,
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
}

/// Reads the lines of a file that set something, and those of the files that it includes.
pub(super) fn read(path: &Path) -> Result<Vec<Line>, LoadError> {
    expand_includes(parse_file(path)?)
}

/// Replaces each `include` with the lines of its files.
pub(super) fn expand_includes(lines: Vec<Line>) -> Result<Vec<Line>, LoadError> {
    let mut all = Vec::new();
    expand_into(lines, MAX_DEPTH, &mut all)?;
    Ok(all)
}

fn expand_into(lines: Vec<Line>, depth: usize, all: &mut Vec<Line>) -> Result<(), LoadError> {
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
        let paths = matching_paths(dir, &line.value)
            .map_err(|error| line.error(format!("cannot include `{}`: {error}", line.value)))?;
        for path in paths {
            if let Err(error) = fs::metadata(&path) {
                return Err(line.error(format!("cannot include `{}`: {error}", path.display())));
            }
            expand_into(parse_file(&path)?, depth, all)?;
        }
    }
    Ok(())
}

/// Returns the paths that match a pattern such as `conf.d/*.conf`, in alphabetical order. A path without wildcards is
/// returned even if it does not exist.
fn matching_paths(dir: &str, pattern: &str) -> Result<Vec<PathBuf>, Box<dyn Error>> {
    if !pattern.contains(['*', '?', '[']) {
        return Ok(vec![Path::new(dir).join(pattern)]);
    }

    let pattern = Path::new(&Pattern::escape(dir)).join(pattern);
    let without_hidden_files = MatchOptions {
        require_literal_leading_dot: true,
        ..MatchOptions::new()
    };
    let paths = glob_with(&pattern.to_string_lossy(), without_hidden_files)?;
    Ok(paths.collect::<Result<_, _>>()?)
}

/// Reads and parses one file, without following `include`.
fn parse_file(path: &Path) -> Result<Vec<Line>, LoadError> {
    let text = quipu_text_file::read(path).map_err(|source| LoadError::Unreadable {
        path: path.to_owned(),
        source,
    })?;

    let mut lines = Vec::new();
    for (number, text) in (1..).zip(text.lines()) {
        let place = Line {
            file: Some(path.to_owned()),
            number,
            ..Line::default()
        };
        if let Some(entry) = parse_line(text).map_err(|error| place.error(error))? {
            lines.push(Line {
                name: entry.name,
                value: entry.value,
                has_value: entry.has_value,
                ..place
            });
        }
    }
    Ok(lines)
}

/// Rewrites a file atomically with new values for `settings`, for `CONFIG REWRITE`. Other lines and comments stay.
///
/// `users`, if given, replaces all `user` lines. Fails if a start could not parse the new file.
pub(crate) fn write(
    path: &Path,
    settings: &[(String, String)],
    users: Option<&str>,
) -> io::Result<()> {
    if let Some((name, _)) = settings
        .iter()
        .find(|(_, value)| value.contains(['\n', '\r', '\0']))
    {
        return Err(io::Error::other(format!(
            "the value of {name} has a line break or a zero byte"
        )));
    }

    let original = fs::read(path)?;
    let mut text = apply_settings(&quipu_text_file::from_bytes(&original)?, settings);
    if let Some(users) = users {
        text = without_users(&text) + users;
    }

    for (number, line) in (1..).zip(text.lines()) {
        parse_line(line).map_err(|error| io::Error::other(format!("line {number}: {error}")))?;
    }
    files::replace(path, &quipu_text_file::encode(&text, &original))
}

/// Returns the text with the last line of each setting changed. A setting is appended instead if it has no line after
/// the last `include`, which could override it.
fn apply_settings(text: &str, settings: &[(String, String)]) -> String {
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    let entries: Vec<_> = text.lines().map(entry).collect();

    for (name, value) in settings {
        let value = with_unit(name, value);
        let latest = entries
            .iter()
            .enumerate()
            .rev()
            .filter_map(|(at, entry)| Some((at, entry.as_ref()?)));
        let mut latest = latest.take_while(|(_, entry)| entry.name != "include");
        let new = format!("{name} {}", quote(&value));
        match latest.find(|(_, entry)| canonical(&entry.name) == canonical(name)) {
            Some((_, old)) if old.value == value => {}
            Some((at, old)) => lines[at] = old.replace_with(&new),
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

fn without_users(text: &str) -> String {
    text.split_inclusive('\n')
        .filter(|line| entry(line).is_none_or(|entry| entry.name != "user"))
        .collect()
}

fn entry(line: &str) -> Option<ParsedLine<'_>> {
    parse_line(line).ok().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_changed_settings_are_written() {
        let text = "# My server\nport=# any\n\nrequirepass \"a # b\"  # for clients\nmaxclients = 5 # few\nmaxmemory 5\n";
        let settings = [
            ("hz", "10"),
            ("maxclients", "6"),
            ("maxmemory", "1000"),
            ("port", "7002"),
            ("requirepass", "one \"two\""),
        ];
        let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let new = apply_settings(text, &settings);
        assert_eq!(
            new,
            "# My server\nport 7002 # any\n\nrequirepass \"one \\\"two\\\"\"  # for clients\nmaxclients 6 # few\nmaxmemory 1000b\nhz 10\n"
        );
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
        let root = quipu_testkit::temp_dir();
        let dir = root.path().join("[data]");
        for name in ["b", "a", ".hidden", "empty"] {
            fs::create_dir_all(dir.join(name)).unwrap();
        }
        for name in [
            "README",
            "b/extra.conf",
            "a/extra.conf",
            ".hidden/extra.conf",
        ] {
            fs::write(dir.join(name), "").unwrap();
        }

        let matches = |pattern| matching_paths(dir.to_str().unwrap(), pattern).unwrap();
        assert_eq!(
            matches("*/extra.conf"),
            ["a/extra.conf", "b/extra.conf"].map(|name| dir.join(name))
        );
        assert_eq!(matches("empty/extra.conf"), [dir.join("empty/extra.conf")]);
    }

    #[test]
    fn a_value_that_a_start_would_refuse_is_not_written() {
        let dir = quipu_testkit::temp_dir();
        let path = dir.path().join("quipu.conf");
        fs::write(&path, "requirepass old\n").unwrap();

        for password in ["a\nb", "a\0b", "a\u{fffd}b"] {
            let settings = [("requirepass".to_owned(), password.to_owned())];
            assert!(write(&path, &settings, None).is_err());
        }
        assert_eq!(fs::read(&path).unwrap(), b"requirepass old\n");
    }
}
