//! `CONFIG`: reads and changes settings.

use super::{OK, Response, Result, text};
use crate::acl::UserError;
use crate::client::session::Session;
use crate::config::ChangedSetting;
use crate::metrics::counters::Counters;
use crate::server::Server;
use crate::settings::running::{self, read, value_in_file, write};
use crate::settings::{self, Privacy, SettingError, directives, file};

/// The reason why `CONFIG SET` changes nothing. The texts are those of Redis.
#[derive(Debug, thiserror::Error)]
enum ConfigSetError {
    /// There is no setting with this name, or it has no value.
    #[error("ERR Unknown option or number of arguments for CONFIG SET - '{0}'")]
    Unknown(String),
    #[error("ERR CONFIG SET failed (possibly related to argument '{0}') - {1}")]
    Failed(String, SettingError),
    #[error("ERR CONFIG SET failed (possibly related to argument 'requirepass') - {0}")]
    Password(UserError),
}

pub(super) fn get(server: &mut Server, _: &mut Session, patterns: &[&[u8]]) -> Result {
    let is_wanted = |name: &&str| {
        patterns.iter().any(|pattern| {
            quipu_store::glob_matches(&pattern.to_ascii_lowercase(), name.as_bytes())
        })
    };
    let names = running::names().filter(is_wanted);
    Ok(Response::map(names.map(|name| {
        (name, read(server, name).unwrap_or_default())
    })))
}

/// Changes all settings or none.
pub(super) fn set(server: &mut Server, _: &mut Session, args: &[&[u8]]) -> Result {
    let originals: Vec<_> = args
        .iter()
        .step_by(2)
        .map(|name| value_in_file(server, &text(name).to_ascii_lowercase()))
        .collect();
    let mut before = Vec::new();
    if let Err(error) = change(server, args, &mut before) {
        for (name, old) in before {
            if name == "requirepass" {
                // `write` can refuse to remove a password.
                server.global.config.password = Some(old).filter(|old| !old.is_empty());
                server.reload_users();
            } else {
                // The old value was valid, so this does not fail.
                let _ = write(server, &name, &old);
            }
        }
        return Err(error.to_string().into());
    }

    let values = args.iter().skip(1).step_by(2).zip(originals);
    for ((name, old), (given, original)) in before.into_iter().zip(values) {
        if directives::stored_default(&name).is_some() && read(server, &name) != Some(old) {
            server
                .global
                .logger
                .notice(format!("the setting `{name}` has no effect on this server"));
        }

        let name = directives::canonical(&name).to_owned();
        let earlier = server.tunables.changed.remove(&name);
        let original = earlier.map(|change| change.original).or(original);
        let change = ChangedSetting {
            original: original.unwrap_or_default(),
            given: text(given),
        };
        server.tunables.changed.insert(name, change);
    }
    OK
}

/// `QUIPU.HOLD expected ranges`: changes the setting `hold` if it has the expected value. Replies with 1, or with 0 if
/// it has another value.
pub(super) fn replace_hold(server: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    if read(server, "hold").is_none_or(|hold| hold.as_bytes() != args[0]) {
        return Ok(0_usize.into());
    }

    set(server, session, &[b"hold", args[1]])?;
    Ok(1_usize.into())
}

/// Changes settings until one fails, and adds their names and old values to `before`.
fn change(
    server: &mut Server,
    args: &[&[u8]],
    before: &mut Vec<(String, String)>,
) -> Result<(), ConfigSetError> {
    let (pairs, []) = args.as_chunks::<2>() else {
        return Err(ConfigSetError::Unknown(text(args[args.len() - 1])));
    };

    for [name, value] in pairs {
        let name = text(name).to_ascii_lowercase();
        let Some(old) = read(server, &name) else {
            return Err(ConfigSetError::Unknown(name));
        };
        if before.iter().any(|(earlier, _)| *earlier == name) {
            return Err(ConfigSetError::Failed(name, SettingError::Duplicate));
        }
        if let Err(error) = write(server, &name, &text(value)) {
            return Err(ConfigSetError::Failed(name, error));
        }
        before.push((name, old));
    }

    // A certificate and its key can change only together.
    if let Some((name, _)) = before.iter().find(|(name, _)| name.starts_with("tls-"))
        && server.reload_certificates().is_err()
    {
        return Err(ConfigSetError::Failed(
            name.clone(),
            SettingError::Certificates,
        ));
    }

    // This comes last, because it cannot be undone.
    if before.iter().any(|(name, _)| name == "requirepass") {
        server.apply_password().map_err(ConfigSetError::Password)?;
    }
    Ok(())
}

pub(super) fn resetstat(server: &mut Server, _: &mut Session, range: u16, _: &[&[u8]]) -> Result {
    server.global.counters = Counters::default();
    server.command_stats.reset();
    super::races::reset(server);
    server.global.clients.reset_counts();
    server.site_mut(range)?.reset_lookups();
    OK
}

/// Writes the settings that clients have changed into the file given by `--config`. Without an ACL file, it also writes
/// the users if they have changed. It then fails and writes nothing if some come from an included file or a flag.
pub(super) fn rewrite(server: &mut Server, _: &mut Session, _: &[&[u8]]) -> Result {
    let file = server
        .global
        .config
        .file
        .as_ref()
        .ok_or("ERR The server is running without a config file")?;
    let current = |name: &String| Some((name.clone(), value_in_file(server, name)?));
    let settings: Vec<_> = server.tunables.changed.keys().filter_map(current).collect();
    let users = server.changed_user_lines();
    if users.is_some() && !file.has_all_users {
        return Err("ERR Rewriting config file: the users have changed, but some come from an included file or a flag: \
                    move their lines to the main file"
            .into());
    }

    file::write(&file.path, &settings, users.as_deref())
        .map_err(|error| format!("ERR Rewriting config file: {error}"))?;
    if let Some(users) = users {
        server.record_user_lines(users);
    }
    OK
}

/// Returns true if the next argument of `CONFIG SET` is the value of a private setting. An unknown name counts as
/// private, because it may be a misspelled `requirepass`.
pub(super) fn precedes_secret(args: &[&[u8]]) -> bool {
    let is_private = |name: &&[u8]| {
        let setting = settings::find(&String::from_utf8_lossy(name).to_ascii_lowercase());
        setting.is_none_or(|setting| setting.privacy != Privacy::Public)
    };
    args.len().is_multiple_of(2) && args.last().is_some_and(is_private)
}
