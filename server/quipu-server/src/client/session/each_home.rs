//! The fan-out of a command to the home of each range, one range after the other.

use quipu_site::forwarding::Destination;
use quipu_store::{Mode, Output};

use super::Session;
use crate::client::commands::Result;
use crate::client::fan_out::Routed;
use crate::client::pipeline::Stop;
use crate::server::Server;

/// The progress of a command that [runs at each home](Session::run_at_each_home).
#[derive(Default)]
pub(super) struct EachHome {
    /// The first range in which the command has not run.
    next_range: u16,
    /// The encoded reply: the first error, or else the first reply.
    reply: Vec<u8>,
}

impl EachHome {
    /// Combines the encoded reply of another range with the earlier ones.
    pub(super) fn merge_reply(&mut self, reply: Vec<u8>) {
        let is_first_error = reply.starts_with(b"-") && !self.reply.starts_with(b"-");
        if self.reply.is_empty() || is_first_error {
            self.reply = reply;
        }
    }
}

impl Session {
    /// Returns true if the running command has run at the homes of some ranges, and resumes now.
    pub(in crate::client) const fn is_fanning_out(&self) -> bool {
        self.each_home.is_some()
    }

    /// Runs a command at the home of each range that this server holds. Whenever it forwards the command, it postpones
    /// it with `Stop::Drain` and returns `Ok`. It is called again once the result has arrived. Fails in a transaction.
    ///
    /// A `FUNCTION` command that changes libraries runs only in the first range, from which the server copies the
    /// change to the others.
    pub(in crate::client) fn run_at_each_home(
        &mut self,
        server: &mut Server,
        call: Routed<'_>,
    ) -> Result<()> {
        let Routed { command, args, .. } = call;
        if self.transaction.is_running() {
            return Err(
                "ERR this command runs at the homes of the ranges: call it without MULTI".into(),
            );
        }

        let mut progress = self.each_home.take().unwrap_or_default();
        let mut ranges = server.shards.ranges();
        ranges.retain(|range| *range >= progress.next_range);

        for range in ranges {
            let cx = self.context(server, range);
            let (shard, _) = self.use_shard(server, range)?;
            let placement = if command.is_store() {
                progress.next_range = range + 1;
                cx.placement(shard.host.site(), command, args)
            } else {
                shard.check_available(true, command.grows)?;
                progress.next_range = u16::MAX;
                shard.host.site().placement_of_key(b"", Mode::Decisions)
            };
            self.destination = Destination::of(placement, shard.host.site());

            let start = self.out.bytes.len();
            if self.destination.is_none() {
                self.run(server, Routed { range, ..call });
            } else if let Err(error) = self.open_batch(server, range, None) {
                self.out.error(&error);
            } else {
                self.forwarder.push_part(command, args);
                self.each_home = Some(progress);
                self.postpone(server, Stop::Drain);
                return Ok(());
            }

            progress.merge_reply(self.out.bytes.split_off(start));
            if !command.is_store() {
                break;
            }
        }

        server.merge_shared();
        self.out.bytes.extend(progress.reply);
        Ok(())
    }
}
