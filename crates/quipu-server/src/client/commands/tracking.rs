//! `CLIENT TRACKING` and the commands that belong to it.

use std::collections::BTreeSet;

use quipu_store::Output;

use super::{NOT_INTEGER, SYNTAX, integer, is};
use crate::client::session::Session;
use crate::pubsub::tracking::{Scope, TrackingMode, redirect};
use crate::server::Server;

const OTHER_SCOPE: &str =
    "before disabling tracking for this client, and then re-enabling it with a different mode.";

/// `CLIENT TRACKING ON|OFF [REDIRECT id] [PREFIX prefix ...] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]`.
pub(super) fn tracking(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let client = &session.client;
    let result = TrackingOptions::parse(server, &arguments[1..]).and_then(|options| match arguments[0] {
        arg if is(arg, "on") => {
            let mode = options.mode(server.global.tracking.mode(client.id))?;
            server.set_tracking(client, Some(mode));
            Ok(())
        }
        arg if is(arg, "off") => {
            server.set_tracking(client, None);
            Ok(())
        }
        _ => Err(SYNTAX.to_owned()),
    });
    match result {
        Ok(()) => session.out.status("OK"),
        Err(problem) => session.out.error(&problem),
    }
}

#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is an option of the command")]
struct TrackingOptions {
    redirect: Option<u64>,
    prefixes: Vec<Vec<u8>>,
    broadcasts: bool,
    opts_in: bool,
    opts_out: bool,
    skips_own: bool,
}

impl TrackingOptions {
    fn parse(server: &Server, mut args: &[&[u8]]) -> Result<Self, String> {
        let mut options = Self::default();
        while let Some((option, rest)) = args.split_first() {
            args = match (rest, option) {
                ([id, rest @ ..], option) if is(option, "redirect") => {
                    if options.redirect.is_some() {
                        return Err("ERR A client can only redirect to a single other client".to_owned());
                    }
                    let id = integer(id).ok_or(NOT_INTEGER)?;
                    let client = u64::try_from(id).ok().filter(|id| server.global.clients.get(*id).is_some());
                    options.redirect =
                        Some(client.ok_or("ERR The client ID you want redirect to does not exist")?);
                    rest
                }
                ([prefix, rest @ ..], option) if is(option, "prefix") => {
                    options.prefixes.push(prefix.to_vec());
                    rest
                }
                _ => {
                    let flag = match () {
                        () if is(option, "bcast") => &mut options.broadcasts,
                        () if is(option, "optin") => &mut options.opts_in,
                        () if is(option, "optout") => &mut options.opts_out,
                        () if is(option, "noloop") => &mut options.skips_own,
                        () => return Err(SYNTAX.to_owned()),
                    };
                    *flag = true;
                    rest
                }
            };
        }
        Ok(options)
    }

    /// Returns the new mode of a client. `old` is the one until now.
    fn mode(self, old: Option<&TrackingMode>) -> Result<TrackingMode, String> {
        let old = old.map(|old| &old.scope);
        if !self.broadcasts && !self.prefixes.is_empty() {
            return Err("ERR PREFIX option requires BCAST mode to be enabled".to_owned());
        }
        if old.is_some_and(|old| old.has_prefixes() != self.broadcasts) {
            return Err(format!("ERR You can't switch BCAST mode on/off {OTHER_SCOPE}"));
        }
        let scope = match (self.broadcasts, self.opts_in, self.opts_out) {
            (true, false, false) => Scope::Prefixes(joined(old, self.prefixes)?),
            (true, ..) => return Err("ERR OPTIN and OPTOUT are not compatible with BCAST".to_owned()),
            (_, true, true) => {
                return Err("ERR You can't specify both OPTIN mode and OPTOUT mode".to_owned());
            }
            (_, true, _) => Scope::OptIn,
            (_, _, true) => Scope::OptOut,
            _ => Scope::Read,
        };
        if matches!((old, &scope), (Some(Scope::OptIn), Scope::OptOut) | (Some(Scope::OptOut), Scope::OptIn))
        {
            return Err(format!("ERR You can't switch OPTIN/OPTOUT mode {OTHER_SCOPE}"));
        }
        Ok(TrackingMode {
            scope,
            redirect: self.redirect,
            skips_own: self.skips_own,
            ..TrackingMode::default()
        })
    }
}

/// Adds prefixes to those that a client follows. None may be the beginning of another one.
fn joined(old: Option<&Scope>, new: Vec<Vec<u8>>) -> Result<BTreeSet<Vec<u8>>, String> {
    let mut all = match old {
        Some(Scope::Prefixes(prefixes)) => prefixes.clone(),
        _ => BTreeSet::new(),
    };
    if new.is_empty() {
        all.insert(Vec::new());
    }
    let overlap = |one: &[u8], other: &[u8]| one.starts_with(other) || other.starts_with(one);
    let text = |prefix: &[u8]| String::from_utf8_lossy(prefix).into_owned();
    for (at, prefix) in new.iter().enumerate() {
        let known = all.iter().map(|other| (other, "an existing"));
        let given = new[at + 1..].iter().map(|other| (other, "another provided"));
        if let Some((other, which)) = known.chain(given).find(|(other, _)| overlap(prefix, other)) {
            return Err(format!(
                "ERR Prefix '{}' overlaps with {which} prefix '{}'. Prefixes for a single client must not overlap.",
                text(prefix),
                text(other)
            ));
        }
    }
    all.extend(new);
    Ok(all)
}

/// `CLIENT CACHING YES|NO`: whether the client keeps what the next command reads.
pub(super) fn caching(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let Some(mode) = server.global.tracking.mode(session.client.id) else {
        return session.out.error(
            "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled",
        );
    };
    let (wanted, problem) = match arguments[0] {
        arg if is(arg, "yes") => {
            (Scope::OptIn, "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.")
        }
        arg if is(arg, "no") => {
            (Scope::OptOut, "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.")
        }
        _ => return session.out.error(SYNTAX),
    };
    if mode.scope != wanted {
        return session.out.error(problem);
    }
    server.global.tracking.set_choice(session.client.id, true);
    session.out.status("OK");
}

/// Replies with the client that receives the messages, with 0 if it is this one, or -1 without tracking.
pub(super) fn getredir(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    session.out.integer(redirect(server.global.tracking.mode(session.client.id)));
}

pub(super) fn trackinginfo(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    let (out, mode) = (&mut session.out, server.global.tracking.mode(session.client.id));
    let mut flags = vec![if mode.is_some() { "on" } else { "off" }];
    let mut prefixes = Vec::new();
    if let Some(mode) = mode {
        match &mode.scope {
            Scope::Read => {}
            Scope::OptIn => flags.push("optin"),
            Scope::OptOut => flags.push("optout"),
            Scope::Prefixes(all) => {
                flags.push("bcast");
                prefixes.extend(all);
            }
        }
        let choice = if mode.scope == Scope::OptIn { "caching-yes" } else { "caching-no" };
        flags.extend(mode.has_choice.then_some(choice));
        flags.extend(mode.skips_own.then_some("noloop"));
        flags.extend(mode.is_broken.then_some("broken_redirect"));
    }
    out.map(3);
    out.bulk(b"flags");
    out.set(flags.len());
    for flag in flags {
        out.bulk(flag.as_bytes());
    }
    out.bulk(b"redirect");
    out.integer(redirect(mode));
    out.bulk(b"prefixes");
    out.array(prefixes.len());
    for prefix in prefixes {
        out.bulk(prefix);
    }
}
