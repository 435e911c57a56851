//! [`Layer`]: the values that one source gives to the settings. [`Directives`] sorts the lines of a file into a layer
//! and the rest.

use std::net::IpAddr;
use std::path::Path;

use super::directives::{self, Handling};
use super::error::LoadError;
use super::file::Line;
use super::setting::Setting;
use super::table::find;
use super::values::expand_home;
use crate::net::resp::split_args;

/// The lines of one source that are in effect, each under the name of its setting.
#[derive(Default)]
pub(super) struct Layer {
    lines: Vec<Line>,
}

impl Layer {
    /// Adds a line for a setting. As in Redis, it replaces earlier lines, unless the setting has several values.
    pub(super) fn add(&mut self, setting: &Setting, line: &Line) {
        if setting.arity.is_single() {
            self.remove(setting.name);
        }
        self.lines
            .push(line.with_setting(setting.name, line.value.clone()));
    }

    /// Gives a setting this value in place of its lines.
    pub(super) fn replace(&mut self, name: &str, value: &str) {
        self.remove(name);
        self.lines.push(Line::of_flag(name, value));
    }

    pub(super) fn remove(&mut self, name: &str) {
        self.lines.retain(|line| line.name != name);
    }

    /// Resolves the relative paths of Redis's settings against `dir`, which is Redis's working directory.
    pub(super) fn resolve_paths(&mut self, dir: &Path) {
        for line in self.lines.iter_mut().filter(|line| !line.value.is_empty()) {
            if find(&line.name).is_some_and(|setting| setting.is_in_dir) {
                line.value = dir.join(expand_home(&line.value)).display().to_string();
            }
        }
    }

    /// Returns one line for each value of a setting, without the values that count as unset.
    pub(super) fn values(&self, setting: &Setting) -> Vec<Line> {
        let mut values = Vec::new();
        for line in self.lines.iter().filter(|line| line.name == setting.name) {
            let parts = line
                .value
                .split(|character| character == ',' && setting.arity.is_list());
            values.extend(
                parts
                    .filter(|part| !setting.is_unset(part))
                    .map(|part| line.with_setting(setting.name, part.to_owned())),
            );
        }
        values
    }

    /// Returns the value of a setting that has only one, unless it is empty.
    pub(super) fn value(&self, name: &str) -> Option<&str> {
        last_value(&self.lines, name)
    }

    /// Returns the line of a setting that has only one value, even if that is empty.
    pub(super) fn line(&self, name: &str) -> Option<&Line> {
        self.lines.iter().find(|line| line.name == name)
    }
}

/// Returns the last value of a directive, unless it is empty.
pub(super) fn last_value<'a>(lines: &'a [Line], name: &str) -> Option<&'a str> {
    lines
        .iter()
        .rfind(|line| line.name == name)
        .map(|line| &*line.value)
        .filter(|value| !value.is_empty())
}

/// The lines of the configuration file, and the flags that are directives of Redis, grouped by their handling.
#[derive(Default)]
pub(super) struct Directives {
    /// The lines for settings of the table.
    pub(super) layer: Layer,
    /// The names and values of the directives that are only stored.
    pub(super) stored: Vec<(String, String)>,
    /// The `user` lines, as the text of an ACL file.
    pub(super) users: String,
    /// The old and the new name of each `rename-command`.
    pub(super) renamed: Vec<(String, String)>,
    /// The names of the directives that have no effect.
    pub(super) ignored: Vec<String>,
    pub(super) warnings: Vec<String>,
}

impl Directives {
    /// Sorts the lines.
    pub(super) fn sort(lines: &[Line]) -> Result<Self, LoadError> {
        let mut sorted = Self::default();
        for (at, line) in lines.iter().enumerate() {
            let name = directives::canonical(&line.name);
            let is_last = !lines[at + 1..]
                .iter()
                .any(|later| directives::canonical(&later.name) == name);

            match find(name) {
                Some(setting) => sorted.add_setting(setting, line),
                None => sorted.add_directive(name, line, is_last)?,
            }
        }
        Ok(sorted)
    }

    /// Adds a line for a setting of the table. A value that only Redis has resets the setting, and is reported.
    fn add_setting(&mut self, setting: &Setting, line: &Line) {
        if setting.name == "bind" && self.replaces_addresses(line) {
            self.layer.remove("bind");
        }

        if let Some(value) = directives::translate(setting.name, &line.value) {
            self.layer
                .add(setting, &line.with_setting(setting.name, value));
        } else {
            self.layer.remove(setting.name);
            self.ignore(&line.name);
        }
    }

    /// Returns true if a `bind` line replaces the earlier ones, as in Redis.
    ///
    /// Lines of one file with only distinct, specific IP addresses add up instead, with a warning.
    fn replaces_addresses(&mut self, line: &Line) -> bool {
        let earlier = self
            .layer
            .lines
            .iter()
            .filter(|earlier| earlier.name == "bind" && !earlier.value.is_empty());
        let is_specific = |host: &str| host.parse().is_ok_and(|ip: IpAddr| !ip.is_unspecified());
        let adds_to = |earlier: &Line| {
            earlier.file == line.file
                && earlier.value.split(',').all(is_specific)
                && line.value.split(',').all(|host| {
                    is_specific(host) && !earlier.value.split(',').any(|old| old == host)
                })
        };
        if line.value.is_empty() || earlier.clone().next().is_none() {
            return false;
        }

        let adds = earlier.into_iter().all(adds_to);
        if adds {
            let hint = "Redis uses only the last line: write all addresses on one line";
            self.warnings.push(format!(
                "{}: `bind` adds to the earlier addresses, but {hint}",
                line.origin()
            ));
        }
        !adds
    }

    /// Adds a line that is not for a setting of the table. `is_last` is false if a later line has the same directive.
    fn add_directive(&mut self, name: &str, line: &Line, is_last: bool) -> Result<(), LoadError> {
        match directives::handling(name, &line.value) {
            _ if name == "dir" => {}
            _ if name == "user" => self.users.extend(["user ", &line.value, "\n"]),
            _ if name == "rename-command" => self.renamed.extend(parse_rename(line)?),
            // A word on its own can be a password.
            None if !line.has_value => {
                return Err(line.error("there is no such setting; see `quipu serve --help`"));
            }
            None => {
                let message = format!("there is no setting `{name}`; see `quipu serve --help`");
                return Err(line.error(message));
            }
            Some(Handling::Stored) => {
                self.stored.push((name.to_owned(), line.value.clone()));
                self.ignore(name);
            }
            Some(Handling::Refused(reason)) if is_last => {
                return Err(line.error(format!("`{}` is refused, because {reason}", line.name)));
            }
            Some(Handling::Ignored) if is_last => self.ignore(name),
            Some(_) => {}
        }
        Ok(())
    }

    fn ignore(&mut self, name: &str) {
        if !self.ignored.iter().any(|known| known == name) {
            self.ignored.push(name.to_owned());
        }
    }
}

/// Parses a `rename-command` line into the old and the new name. Returns `None` if it has no arguments.
fn parse_rename(line: &Line) -> Result<Option<(String, String)>, LoadError> {
    let text = |arg: &Vec<u8>| String::from_utf8_lossy(arg).into_owned();
    match split_args(line.value.as_bytes()).as_deref() {
        Some([]) => Ok(None),
        Some([old, new]) => Ok(Some((text(old), text(new)))),
        // The arguments of a flag are joined without their quotes.
        Some([old]) if line.value.ends_with(' ') => Ok(Some((text(old), String::new()))),
        _ => Err(line.error(
            "expected `rename-command NAME NEW-NAME`, with \"\" as the new name to disable the command",
        )),
    }
}
