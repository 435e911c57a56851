//! `CONFIG`: reads and changes settings.

use quipu_store::Output;

use super::settings::{names, read, write};
use crate::StartError;
use crate::client::session::Session;
use crate::metrics::counters::Counters;
use crate::server::Server;

pub(super) fn get(server: &mut Server, session: &mut Session, patterns: &[&[u8]]) {
    let wanted = |name: &str| {
        let fits = |pattern: &&[u8]| quipu_store::fits(&pattern.to_ascii_lowercase(), name.as_bytes());
        patterns.iter().any(fits)
    };
    let found: Vec<_> = names().filter(|name| wanted(name)).collect();
    session.out.map(found.len());
    for name in found {
        session.out.bulk(name.as_bytes());
        session.out.bulk(read(server, name).unwrap_or_default().as_bytes());
    }
}

/// `CONFIG SET name value [name value ...]`: changes all settings or none.
pub(super) fn set(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let (pairs, rest) = arguments.as_chunks::<2>();
    let text = |arg: &[u8]| String::from_utf8_lossy(arg).into_owned();
    let unknown =
        |name: &[u8]| format!("ERR Unknown option or number of arguments for CONFIG SET - '{}'", text(name));
    if let Some(name) = rest.first() {
        return session.out.error(&unknown(name));
    }
    let mut before: Vec<(String, String)> = Vec::new();
    let restore = |server: &mut Server, before: Vec<(String, String)>| {
        for (name, old) in before {
            // The old value was valid, so this does not fail.
            let _ = write(server, &name, &old);
        }
    };
    for [name, value] in pairs {
        let name = text(name).to_ascii_lowercase();
        let result = match read(server, &name) {
            None => Err(unknown(name.as_bytes())),
            Some(_) if before.iter().any(|(earlier, _)| *earlier == name) => {
                Err(failed(&name, "duplicate parameter"))
            }
            Some(old) => {
                write(server, &name, &text(value)).map(|()| old).map_err(|reason| failed(&name, reason))
            }
        };
        match result {
            Ok(old) => before.push((name, old)),
            Err(problem) => {
                restore(server, before);
                return session.out.error(&problem);
            }
        }
    }
    // A certificate and its key can change only together.
    let of_tls = before.iter().map(|(name, _)| name.clone()).find(|name| name.starts_with("tls-"));
    if let Some(name) = of_tls
        && let Err(reason) = server.reload_certificates()
    {
        restore(server, before);
        return session.out.error(&failed(&name, reason));
    }
    server.tunables.changed.extend(before.into_iter().map(|(name, _)| name));
    session.out.status("OK");
}

/// Sets what the file of settings has beside the flags.
pub(crate) fn set_all(server: &mut Server, settings: &[(String, String)]) -> Result<(), StartError> {
    for (name, value) in settings {
        let is_known = read(server, name).is_some();
        let result = if is_known { write(server, name, value) } else { Err("there is no such setting") };
        result.map_err(|reason| StartError::Setting { name: name.clone(), reason })?;
    }
    Ok(())
}

pub(super) fn resetstat(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    server.global.counters = Counters::default();
    server.command_stats.reset();
    server.global.clients.reset_counts();
    session.store(server).forget_lookups();
    session.out.status("OK");
}

/// Writes the settings that clients have changed into the file given by `--config`.
pub(super) fn rewrite(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    let Some(file) = &server.global.config.file else {
        return session.out.error("ERR The server is running without a config file");
    };
    let current = |name: &String| Some((name.clone(), read(server, name)?));
    let settings: Vec<_> = server.tunables.changed.iter().filter_map(current).collect();
    match (file.write)(&file.path, &settings) {
        Ok(()) => session.out.status("OK"),
        Err(error) => session.out.error(&format!("ERR Rewriting config file: {error}")),
    }
}

fn failed(name: &str, reason: &str) -> String {
    format!("ERR CONFIG SET failed (possibly related to argument '{name}') - {reason}")
}
