//! The text of a `quipu.conf`. A change affects only the lines of one setting, and keeps their comments.

use std::collections::BTreeSet;
use std::str::FromStr;

use quipu_server::settings::{self, Arity, ParsedLine, Privacy, Setting, find, parse_line};

use super::InitError;

/// The settings whose values differ between sites.
const OF_ONE_SITE: [&str; 9] = [
    "site",
    "announce",
    "tls-port",
    "metrics",
    "data",
    "tls-cert-file",
    "tls-key-file",
    "aclfile",
    "secret-file",
];

/// A new value for a setting, parsed from `NAME=VALUE`. An empty value removes the setting.
#[derive(Clone, Debug)]
pub struct Assignment {
    pub(super) name: &'static str,
    pub(super) value: String,
}

impl FromStr for Assignment {
    type Err = InitError;

    fn from_str(text: &str) -> Result<Self, InitError> {
        let parts = text.split_once(['=', ' ']);
        let Some((name, value)) = parts.filter(|_| !text.contains(char::is_control)) else {
            return Err(InitError::Assignment);
        };
        let setting = find(name).ok_or_else(|| InitError::UnknownSetting(name.to_owned()))?;
        if OF_ONE_SITE.contains(&setting.name) {
            return Err(InitError::SettingOfOneSite(setting.name));
        }

        let value = value.trim();
        for part in value.split(|ch| setting.arity.is_list() && (ch == ' ' || ch == ',')) {
            let checked = setting.check(part);
            checked.map_err(|error| InitError::Value(setting.name, error.to_string()))?;
        }
        Ok(Self {
            name: setting.name,
            value: value.to_owned(),
        })
    }
}

/// The lines of a settings file. It does not follow `include`.
#[derive(Clone)]
pub(super) struct SettingsFile {
    lines: Vec<String>,
}

impl SettingsFile {
    pub(super) fn parse(text: &str) -> Self {
        Self {
            lines: text.split_inclusive('\n').map(str::to_owned).collect(),
        }
    }

    /// Returns the message for the first line that the server cannot parse.
    pub(super) fn syntax_error(&self) -> Option<String> {
        let mut lines = (1..).zip(&self.lines);
        lines.find_map(|(number, line)| Some(format!("line {number}: {}", parse_line(line).err()?)))
    }

    /// Gives a setting one line with this value, in place of its last one. An empty value removes its lines.
    pub(super) fn set(&mut self, name: &str, value: &str) {
        let setting = find(name);
        let written_name = setting.and_then(|setting| setting.alias.filter(|_| name == "log"));
        let mut line = (!value.is_empty())
            .then(|| format!("{} {}", written_name.unwrap_or(name), quote(setting, value)));

        for old in self.lines.iter_mut().rev() {
            let Some(entry) = entry(old).filter(|entry| is_same(&entry.name, name)) else {
                continue;
            };
            *old = match (line.take(), entry.comment.trim()) {
                (Some(line), _) => entry.replace_with(&line) + "\n",
                (None, "") => String::new(),
                (None, comment) => format!("{comment}\n"),
            };
        }

        if let Some(line) = line {
            if let Some(last) = self
                .lines
                .last_mut()
                .filter(|last| !last.is_empty() && !last.ends_with('\n'))
            {
                last.push('\n');
            }
            // The peers belong next to the site's own address.
            let is_anchor = |old: &String| name == "peer" && old.starts_with("announce ");
            let after = self.lines.iter().position(is_anchor);
            self.lines
                .insert(after.map_or(self.lines.len(), |at| at + 1), line + "\n");
        }
    }

    pub(super) fn text(&self) -> String {
        self.lines.concat()
    }

    /// Returns the last value of a setting, unless it is empty.
    pub(super) fn value(&self, name: &str) -> Option<String> {
        self.values(name).last().filter(|value| !value.is_empty())
    }

    /// Returns the elements of all lines of a list.
    pub(super) fn list(&self, name: &str) -> Vec<String> {
        let all = self.values(name).collect::<Vec<_>>().join(",");
        let elements = all.split(',').filter(|element| !element.is_empty());
        elements.map(str::to_owned).collect()
    }

    /// Returns the names of the settings that differ from another site's, although sites usually agree on them.
    pub(super) fn differences(&self, other: &Self) -> BTreeSet<String> {
        let lines = self.lines.iter().chain(&other.lines);
        lines
            .filter_map(|line| Some(entry(line)?.name))
            .filter(|name| !OF_ONE_SITE.contains(&&**name))
            .filter(|name| !["bind", "peer", "tls-ca-cert-file"].contains(&&**name))
            .filter(|name| !self.values(name).eq(other.values(name)))
            .collect()
    }

    fn values(&self, name: &str) -> impl Iterator<Item = String> {
        let entries = self.lines.iter().filter_map(|line| entry(line));
        entries.filter_map(move |entry| is_same(&entry.name, name).then_some(entry.value))
    }
}

fn entry(line: &str) -> Option<ParsedLine<'_>> {
    parse_line(line).ok().flatten()
}

/// Returns true if two names mean the same setting.
fn is_same(one: &str, other: &str) -> bool {
    let canonical = |name| find(name).map_or(name, |setting| setting.name);
    canonical(one) == canonical(other)
}

/// Quotes a value if necessary, unless it consists of several words.
fn quote(setting: Option<&Setting>, value: &str) -> String {
    let has_words = setting.is_none_or(|setting| {
        setting.arity.is_list()
            || setting.arity == Arity::Words && setting.privacy == Privacy::Public
    });
    if has_words {
        value.to_owned()
    } else {
        settings::quote(value)
    }
}
