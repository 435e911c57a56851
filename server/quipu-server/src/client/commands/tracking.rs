//! `CLIENT TRACKING` and the commands that belong to it.

use std::collections::BTreeSet;

use super::{OK, Response, Result, SYNTAX, integer, is, map, text};
use crate::client::session::Session;
use crate::pubsub::tracking::{Scope, TrackingMode, redirect_id};
use crate::server::Server;

const OTHER_SCOPE: &str =
    "before disabling tracking for this client, and then re-enabling it with a different mode.";

pub(super) fn tracking(server: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    let options = TrackingOptions::parse(server, &args[1..])?;
    let mode = match args[0] {
        arg if is(arg, "on") => {
            Some(options.mode(server.global.tracking.mode(session.client().id))?)
        }
        arg if is(arg, "off") => None,
        _ => return Err(SYNTAX.into()),
    };
    server.set_tracking(session.client(), mode);
    OK
}

#[derive(Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is an option of the command"
)]
struct TrackingOptions {
    redirect: Option<u64>,
    prefixes: Vec<Vec<u8>>,
    broadcasts: bool,
    opts_in: bool,
    opts_out: bool,
    skips_own: bool,
}

impl TrackingOptions {
    fn parse(server: &Server, mut args: &[&[u8]]) -> Result<Self> {
        let mut options = Self::default();
        while let Some((option, rest)) = args.split_first() {
            args = match (rest, option) {
                ([id, rest @ ..], option) if is(option, "redirect") => {
                    if options.redirect.is_some() {
                        return Err(
                            "ERR A client can only redirect to a single other client".into()
                        );
                    }
                    let client = u64::try_from(integer(id)?)
                        .ok()
                        .filter(|id| server.global.clients.get(*id).is_some());
                    options.redirect = Some(
                        client.ok_or("ERR The client ID you want redirect to does not exist")?,
                    );
                    rest
                }
                ([prefix, rest @ ..], option) if is(option, "prefix") => {
                    options.prefixes.push(prefix.to_vec());
                    rest
                }
                _ => {
                    let flag = match option {
                        option if is(option, "bcast") => &mut options.broadcasts,
                        option if is(option, "optin") => &mut options.opts_in,
                        option if is(option, "optout") => &mut options.opts_out,
                        option if is(option, "noloop") => &mut options.skips_own,
                        _ => return Err(SYNTAX.into()),
                    };
                    *flag = true;
                    rest
                }
            };
        }
        Ok(options)
    }

    /// Validates the options, and returns the client's new mode. `old` is its current one.
    fn mode(self, old: Option<&TrackingMode>) -> Result<TrackingMode> {
        let old = old.map(|old| &old.scope);
        if !self.broadcasts && !self.prefixes.is_empty() {
            return Err("ERR PREFIX option requires BCAST mode to be enabled".into());
        }
        if old.is_some_and(|old| old.has_prefixes() != self.broadcasts) {
            return Err(format!("ERR You can't switch BCAST mode on/off {OTHER_SCOPE}").into());
        }

        let scope = match (self.broadcasts, self.opts_in, self.opts_out) {
            (true, false, false) => Scope::Prefixes(add_prefixes(old, self.prefixes)?),
            (true, ..) => return Err("ERR OPTIN and OPTOUT are not compatible with BCAST".into()),
            (_, true, true) => {
                return Err("ERR You can't specify both OPTIN mode and OPTOUT mode".into());
            }
            (_, true, _) => Scope::OptIn,
            (_, _, true) => Scope::OptOut,
            _ => Scope::Read,
        };
        if matches!(
            (old, &scope),
            (Some(Scope::OptIn), Scope::OptOut) | (Some(Scope::OptOut), Scope::OptIn)
        ) {
            return Err(format!("ERR You can't switch OPTIN/OPTOUT mode {OTHER_SCOPE}").into());
        }

        Ok(TrackingMode {
            scope,
            redirect: self.redirect,
            skips_own: self.skips_own,
            ..TrackingMode::default()
        })
    }
}

/// Returns the prefixes of `old` together with `new`. If `new` is empty, the empty prefix is added, which matches all
/// keys. Fails if a new prefix overlaps with another.
fn add_prefixes(old: Option<&Scope>, new: Vec<Vec<u8>>) -> Result<BTreeSet<Vec<u8>>> {
    let mut all = match old {
        Some(Scope::Prefixes(prefixes)) => prefixes.clone(),
        _ => BTreeSet::new(),
    };
    if new.is_empty() {
        all.insert(Vec::new());
    }

    let overlap = |one: &[u8], other: &[u8]| one.starts_with(other) || other.starts_with(one);
    for (at, prefix) in new.iter().enumerate() {
        let known = all.iter().map(|other| (other, "an existing"));
        let given = new[at + 1..]
            .iter()
            .map(|other| (other, "another provided"));
        if let Some((other, which)) = known.chain(given).find(|(other, _)| overlap(prefix, other)) {
            return Err(format!(
                "ERR Prefix '{}' overlaps with {which} prefix '{}'. Prefixes for a single client must not overlap.",
                text(prefix),
                text(other)
            ).into());
        }
    }

    all.extend(new);
    Ok(all)
}

/// Sets whether the client caches the keys that its next command reads.
pub(super) fn caching(server: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    let mode = server.global.tracking.mode(session.client().id).ok_or(
        "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled",
    )?;
    let (scope, answer, option) = match args[0] {
        arg if is(arg, "yes") => (Scope::OptIn, "YES", "OPTIN"),
        arg if is(arg, "no") => (Scope::OptOut, "NO", "OPTOUT"),
        _ => return Err(SYNTAX.into()),
    };
    if mode.scope != scope {
        return Err(format!(
            "ERR CLIENT CACHING {answer} is only valid when tracking is enabled in {option} mode."
        )
        .into());
    }

    server
        .global
        .tracking
        .set_caching_override(session.client().id, true);
    OK
}

/// Replies with the client that receives the messages, with 0 if it is this one, or -1 without tracking.
pub(super) fn getredir(server: &mut Server, session: &mut Session, _: &[&[u8]]) -> Result {
    Ok(redirect_id(server.global.tracking.mode(session.client().id)).into())
}

pub(super) fn trackinginfo(server: &mut Server, session: &mut Session, _: &[&[u8]]) -> Result {
    let mode = server.global.tracking.mode(session.client().id);
    let mut flags = vec![if mode.is_some() { "on" } else { "off" }];
    let mut prefixes = Vec::new();
    if let Some(mode) = mode {
        match &mode.scope {
            Scope::Read => {}
            Scope::OptIn => flags.push("optin"),
            Scope::OptOut => flags.push("optout"),
            Scope::Prefixes(all) => {
                flags.push("bcast");
                prefixes.extend(all.iter().cloned());
            }
        }

        let choice = if mode.scope == Scope::OptIn {
            "caching-yes"
        } else {
            "caching-no"
        };
        flags.extend(mode.has_caching_override.then_some(choice));
        flags.extend(mode.skips_own.then_some("noloop"));
        flags.extend(mode.is_redirect_broken.then_some("broken_redirect"));
    }

    Ok(
        map!("flags" => Response::set(flags), "redirect" => redirect_id(mode), "prefixes" => Response::array(prefixes)),
    )
}
