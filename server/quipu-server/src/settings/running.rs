//! The settings of a running server, as `CONFIG` reads and changes them.
//!
//! `CONFIG` knows the readable settings of the table, and those [`directives`] of Redis that tools ask for.

use super::directives;
use super::error::SettingError;
use super::table::{all, find};
use super::values::yes_no;
use crate::config::size;
use crate::error::StartError;
use crate::server::Server;

/// Returns all names that `CONFIG GET` knows.
pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    let readable = all().filter(|setting| setting.is_readable());
    readable
        .flat_map(|setting| setting.names().chain(directives::synonyms(setting.name)))
        .chain(directives::reported())
}

/// Returns the current value of a setting, or `None` if `CONFIG` does not know the name.
pub(crate) fn read(server: &Server, name: &str) -> Option<String> {
    // Without a working directory of its own, the server has its files in the data directory.
    if let Some(setting) = find(if name == "dir" { "data" } else { name }) {
        return setting.field.get.map(|get| get(server));
    }

    let stored = server.tunables.stored.get(name).map(String::as_str);
    stored
        .or_else(|| directives::reported_value(name))
        .map(str::to_owned)
}

/// Returns the current value as the configuration file would have it. There, `maxmemory` is the total of all processes
/// of the machine.
pub(crate) fn value_in_file(server: &Server, name: &str) -> Option<String> {
    let config = &server.global.config;
    match &config.ranges {
        Some(holding) if name == "maxmemory" => {
            let processes = holding.processes.len() as u64;
            Some(config.max_memory.saturating_mul(processes).to_string())
        }
        _ => read(server, name),
    }
}

/// Changes a setting. One that cannot change accepts only its current value.
pub(crate) fn write(server: &mut Server, name: &str, value: &str) -> Result<(), SettingError> {
    if let Some(set) = find(name).and_then(|setting| setting.field.set) {
        return set(server, value);
    }
    if let Some(default) = directives::stored_default(name) {
        check_stored(name, default, value)?;
        let stored = &mut server.tunables.stored;
        stored.insert(name.to_owned(), value.to_owned());
        return Ok(());
    }

    match read(server, name) {
        Some(current) if current.eq_ignore_ascii_case(value) => Ok(()),
        Some(_) if name == "protected-mode" => Err(SettingError::AlwaysProtected),
        Some(_) => Err(SettingError::Fixed),
        None => Err(SettingError::Unknown),
    }
}

/// Applies the settings that had to wait until the server exists.
pub(crate) fn write_all(
    server: &mut Server,
    settings: &[(String, String)],
) -> Result<(), StartError> {
    for (name, value) in settings {
        write(server, name, value)
            .map_err(|error| StartError::Value(name.clone(), error.into()))?;
    }
    Ok(())
}

/// Checks that the value of a directive that is only stored has the form of its default.
fn check_stored(name: &str, default: &str, value: &str) -> Result<(), SettingError> {
    let is_number = |text: &str| size(text.strip_prefix('-').unwrap_or(text)).is_some();
    if yes_no(default).is_ok() {
        yes_no(value).map(drop)
    } else if name == "save" && !is_save_points(value) {
        Err(SettingError::InvalidSavePoints)
    } else if is_number(default) && !is_number(value) {
        Err(SettingError::NotInteger)
    } else {
        Ok(())
    }
}

/// Returns true if a value of `save` is valid: pairs of seconds and numbers of changes.
fn is_save_points(value: &str) -> bool {
    let parts = || value.split_whitespace();
    parts().count().is_multiple_of(2) && parts().all(|word| word.parse::<u64>().is_ok())
}
