//! The comparison of the ACL file or the `user` lines with the users of the cluster.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs;

use quipu_site::{MetadataVersion, Site};

use super::{Check, Drift, members};
use crate::acl::file::UserSource;
use crate::acl::{User, Users, stored_users};
use crate::server::Server;
use crate::server::configured_users::find_lockout;

/// The maximum number of users that are named.
const MAX_NAMED: usize = 5;

/// The inputs and the result of the latest comparison. Parsing many users would take too long for each scrape.
#[derive(Default)]
pub(super) struct LatestComparison(RefCell<Option<(Inputs, Option<Drift>)>>);

/// The text of the configured users if it is readable, `requirepass`, and the version of the stored users.
type Inputs = (Option<Vec<u8>>, Option<String>, MetadataVersion);

/// Reports the users that differ from the configured ones. It uses the ACL file or the lines as they are now.
pub(super) fn compare(server: &Server) -> Option<Drift> {
    let config = &server.global.config;
    let site = members(server).next()?;
    if !server.pending_users.is_empty() {
        return None;
    }

    let text = match &config.acl_file {
        // A second read of a pipe would block.
        Some(path) if path.exists() && !path.is_file() => return None,
        Some(path) => fs::read(path).ok(),
        None if config.users.is_empty() && user_lines(server).is_empty() => return None,
        None => Some(user_lines(server).into()),
    };
    let inputs = (text, config.password.clone(), site.metadata_version());

    let mut latest = server.drift.users.0.borrow_mut();
    latest.take_if(|(earlier, _)| *earlier != inputs);
    let (_, drift) = latest.get_or_insert_with(|| (inputs, compare_with(server, site)));
    drift.clone()
}

fn user_lines(server: &Server) -> &str {
    let present = server.drift.user_lines.as_ref();
    present.unwrap_or(&server.global.config.users)
}

fn compare_with(server: &Server, site: &Site) -> Option<Drift> {
    let config = &server.global.config;
    let catalog = server.acl.catalog();
    let Ok(source) = UserSource::read(catalog, config, user_lines(server)) else {
        // The error can quote a password.
        let (problem, cure) = match config.acl_file {
            Some(_) => (
                "the ACL file is unreadable or invalid",
                "The next start would fail. ACL LOAD shows the error.",
            ),
            None => (
                "a `user` line is invalid",
                "The next start would fail. Correct the configuration file.",
            ),
        };
        return Some(Drift::new(Check::Users, problem, cure));
    };
    let lockout = find_lockout(catalog, site, config, &source);

    // Both sides get this site's own additions to `default`.
    let [stored, configured] =
        [stored_users(catalog, site), source.users].map(|users| Users::new(catalog, users, config));
    let all = stored.iter().chain(configured.iter());
    let names: BTreeSet<_> = all.map(|(name, _)| name).collect();
    let rules = |users: &Users, name: &str| users.get(name).map(User::to_rules);
    let differing: Vec<_> = names
        .into_iter()
        .filter(|name| rules(&stored, name) != rules(&configured, name))
        .take(MAX_NAMED)
        .map(|name| name.escape_debug().to_string())
        .collect();
    if differing.is_empty() {
        return None;
    }

    let problem = format!(
        "the users in effect differ from {}: {}",
        source.name,
        differing.join(", ")
    );
    let follow = match lockout {
        Some(lockout) => format!("The file cannot be applied, because it has {lockout}."),
        None => {
            "To give all sites the users of this file, send ACL LOAD to this server.".to_owned()
        }
    };
    // Deployments make the file read-only for the server.
    let cure = format!(
        "{follow} To keep the users in effect, copy the current file here, or put the lines of ACL LIST into it."
    );
    Some(Drift::new(Check::Users, problem, cure))
}
