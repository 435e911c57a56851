//! The comparison of the configuration file, as it is now, with the settings in effect.
//!
//! It covers every entry of the table, so a new setting needs nothing here. A setting is in effect if neither its
//! lines nor its value have changed since the start, or if the file has the value that `CONFIG GET` shows.

use std::collections::BTreeSet;

use super::error::LoadError;
use super::running::value_in_file;
use super::setting::{Privacy, Setting};
use super::sources::read_again;
use super::table::find;
use super::values::memory_limit;
use crate::config::{FileValues, SettingsFile, size};
use crate::server::Server;
use crate::server::drift::{Check, Drift};

/// The reason why `ACL LOAD` has nothing to load.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NoUsers {
    #[error("the configuration has neither `aclfile` nor `user` lines")]
    Unconfigured,
    /// The cause is left out, because it can quote a password.
    #[error("the configuration file is unreadable or invalid")]
    Invalid,
}

/// Returns the `user` lines as the configuration has them now. With an ACL file, there are none.
pub(crate) fn present_user_lines(server: &Server) -> Result<String, NoUsers> {
    let config = &server.global.config;
    let lines = match config.file.as_ref().filter(|file| file.is_regular) {
        _ if config.acl_file.is_some() => return Ok(String::new()),
        Some(file) => read_again(file).map_err(|_| NoUsers::Invalid)?.1,
        None => config.users.clone(),
    };
    if lines.is_empty() && config.users.is_empty() {
        return Err(NoUsers::Unconfigured);
    }
    Ok(lines)
}

/// The state of the comparison between two rounds.
#[derive(Default)]
pub(crate) struct FileComparison {
    /// The latest values of the file, with the name of an invalid one. A check can look up host names, so it is not
    /// repeated.
    checked: Option<(FileValues, Option<&'static str>)>,
}

impl FileComparison {
    /// Reads the file, and gives the server the differences and the present `user` lines.
    pub(crate) fn update(&mut self, server: &mut Server) {
        let file = server.global.config.file.as_ref();
        let Some(file) = file.filter(|file| file.is_regular) else {
            return;
        };

        let (values, users) = match read_again(file) {
            Ok(content) => content,
            // The message can quote a password.
            Err(LoadError::Line { origin, .. }) => {
                return report_unusable(server, &format!("{origin} is invalid"));
            }
            Err(error) => return report_unusable(server, &error.to_string()),
        };
        if let Some(name) = self.invalid_setting(file, &values) {
            return report_unusable(server, &format!("the value of `{name}` is invalid"));
        }

        let differs = |(name, at_start): (&&str, &Vec<String>)| {
            let present = values.get(name)?;
            (!is_in_effect(server, name, at_start, present))
                .then(|| describe(server, name, present))
        };
        server.drift.settings = file.values.iter().filter_map(differs).collect();
        server.drift.user_lines = Some(users);
    }

    /// Returns the first changed setting that a start would refuse.
    fn invalid_setting(
        &mut self,
        file: &SettingsFile,
        values: &FileValues,
    ) -> Option<&'static str> {
        let is_invalid = |name: &&str| {
            let is_refused = |text: &String| find(name).is_some_and(|it| it.check(text).is_err());
            file.values.get(name) != values.get(name) && values[name].iter().any(is_refused)
        };

        self.checked.take_if(|(earlier, _)| earlier != values);
        let check = || (values.clone(), values.keys().copied().find(is_invalid));
        self.checked.get_or_insert_with(check).1
    }
}

fn report_unusable(server: &mut Server, cause: &str) {
    server.drift.settings = vec![Drift::new(
        Check::Settings,
        format!("the configuration file cannot be used: {cause}"),
        "The settings in effect stay, but the next start would fail. Correct the file or its permissions.",
    )];
}

/// Returns true if a restart with the `present` values of a setting would not change it.
fn is_in_effect(server: &Server, name: &str, at_start: &[String], present: &[String]) -> bool {
    let current = value_in_file(server, name);
    // Moves of ranges change `hold`, and the data directory records them.
    let changed = server.tunables.changed.get(name).filter(|_| name != "hold");
    let changed = changed.filter(|change| Some(&change.original) != current.as_ref());
    if changed.is_none() && present == at_start {
        return true;
    }

    let Some(setting) = find(name) else {
        return false;
    };
    if name == "peer" {
        return has_only_gained_members(server, at_start, present);
    }

    let wanted = match present {
        [] => stated_default(setting).to_owned(),
        _ => present.join(" "),
    };
    let wanted = match memory_limit(&wanted) {
        Ok(bytes) if name == "maxmemory" => bytes.to_string(),
        _ => wanted,
    };
    let unchanged = (changed.is_none() && !at_start.is_empty()).then(|| at_start.join(" "));
    let given = changed.map(|change| change.given.clone());
    // A number without a unit means megabytes only in the file.
    let spellings = unchanged.or(given).filter(|_| name != "maxmemory");

    let mut in_effect = current.iter().chain(&spellings);
    in_effect.any(|text| is_same_value(setting, text, &wanted))
}

/// Returns true if a list of peers differs only by further addresses of the cluster's servers. A site finds those by
/// itself.
fn has_only_gained_members(server: &Server, at_start: &[String], present: &[String]) -> bool {
    let servers = server.shards.first().host.site().servers();
    let [at_start, present] = [at_start, present].map(BTreeSet::from_iter);
    let is_known = |address: &&String| {
        let address = address.rsplit(['/', '@']).next();
        servers.values().any(|known| Some(&**known) == address)
    };
    at_start.is_subset(&present) && present.difference(&at_start).all(is_known)
}

/// Returns the value of a setting without a line. A default in prose equals no value, so it is reported.
fn stated_default(setting: &Setting) -> &'static str {
    match setting.default {
        Some("no limit") => "0",
        Some(text) => text.split(',').next().unwrap_or(text),
        None => "",
    }
}

fn is_same_value(setting: &Setting, one: &str, other: &str) -> bool {
    let is_text =
        setting.privacy != Privacy::Public || matches!(setting.value_name, "FILE" | "DIR" | "NAME");
    let is_same_number = size(one).is_some() && size(one) == size(other);
    let is_same_switch =
        ["yes", "no"].contains(&&*one.to_ascii_lowercase()) && one.eq_ignore_ascii_case(other);
    one == other || !is_text && (is_same_number || is_same_switch)
}

fn describe(server: &Server, name: &str, present: &[String]) -> Drift {
    let setting = find(name);
    let is_public = setting.is_some_and(|setting| setting.privacy == Privacy::Public);
    let show = |text: &str| match text {
        "" => "unset".to_owned(),
        _ => format!("`{text}`"),
    };

    let problem = match value_in_file(server, name).filter(|_| is_public) {
        Some(current) => format!(
            "`{name}` is {} in the configuration file, but {} in effect",
            show(&present.join(" ")),
            show(&current)
        ),
        None => format!("`{name}` in the configuration file differs from the value in effect"),
    };
    let follow = if setting.is_some_and(Setting::is_changeable) {
        "send its value with CONFIG SET, or restart"
    } else {
        "restart"
    };
    let cure = format!(
        "To follow the file, {follow} one site at a time. To keep the value in effect, write it into the file."
    );
    Drift::new(Check::Settings, problem, cure)
}
