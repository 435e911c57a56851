//! Conditions for commands that wait for sites.

use std::sync::Arc;

use quipu_crdt::VersionVector;
use quipu_site::Outcome;
use quipu_store::Output;

use crate::migration::FollowProgress;
use crate::net::resp::Writer;
use crate::server::Server;

/// A condition that a client waits for.
#[derive(Debug)]
pub(crate) enum WaitFor {
    /// `wanted` other sites have the log up to `position`.
    Sites { wanted: i64, position: u64 },
    /// This site has all changes of a version.
    Version(VersionVector),
    /// A home has answered the request with this number.
    Answer(u64),
    /// The same for a command that waits for an element.
    Element(u64),
    /// The save with this number has ended.
    Saved(u64),
    /// The same for a client that gets the file.
    Sent(u64),
    /// This site no longer follows a Redis.
    Independent(Arc<FollowProgress>),
}

impl WaitFor {
    pub(crate) fn is_reached(&self, server: &Server) -> bool {
        match self {
            Self::Sites { wanted, position } => sites_with(server, *position) >= *wanted,
            Self::Version(version) => !server.site.is_loading() && server.site.store.knows(version),
            Self::Answer(number) | Self::Element(number) => server.answers.contains_key(number),
            Self::Saved(number) | Self::Sent(number) => server.saves.has_ended(*number),
            Self::Independent(_) => server.following.is_none(),
        }
    }

    /// Returns true if the goal is reached and there is something to reply with. A wait for an element can end without one.
    pub(crate) fn has_reply(&self, server: &Server) -> bool {
        let is_empty = |number| server.answers.get(number) == Some(&Outcome::Reply(Vec::new()));
        self.is_reached(server) && !matches!(self, Self::Element(number) if is_empty(number))
    }

    /// Returns true if the client need not wait to the end.
    pub(crate) const fn can_time_out(&self) -> bool {
        !matches!(self, Self::Answer { .. })
    }

    /// Writes the reply, after the goal is reached or the time is over.
    pub(crate) fn answer(&self, server: &mut Server, out: &mut Writer) {
        match self {
            Self::Sites { position, .. } => out.integer(sites_with(server, *position)),
            Self::Sent(_) => server.open_saved(out),
            Self::Saved(_) if let Some(problem) = &server.saves.problem => {
                out.error(&format!("ERR cannot save: {problem}"));
            }
            Self::Saved(_) => out.status("OK"),
            Self::Independent(progress) => out.status(&progress.farewell()),
            Self::Version(_) if self.is_reached(server) => out.status("OK"),
            Self::Version(_) => out.error("TIMEOUT this site does not have all changes of the token yet"),
            Self::Element(_) if !self.has_reply(server) => out.null_array(),
            Self::Answer(number) | Self::Element(number) => server.write_answer(*number, out),
        }
    }
}

fn sites_with(server: &Server, position: u64) -> i64 {
    let there = server.site.peers().filter(|(_, peer)| peer.known() >= position.max(1)).count();
    i64::try_from(there).unwrap_or(i64::MAX)
}
