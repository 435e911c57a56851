//! Blocking commands, such as `BLPOP`, and the reply that ends any wait of a client.
//!
//! A popped element whose reply cannot reach the client is *put back*: it returns to its key.

use quipu_site::forwarding::to_owned_args;
use quipu_site::{Placement, SEVERAL, Task};
use quipu_store::{Output, play};

use super::{HomeRequest, Session};
use crate::client::commands::{self, Result};
use crate::client::fan_out::Routed;
use crate::client::pipeline::Stop;
use crate::client::wait_for::WaitFor;
use crate::clock::now;
use crate::registry::Block;
use crate::server::Server;

impl Session {
    /// Executes a command that can block. Replies at once if this site can run it and has a result, or refuses it.
    /// Otherwise registers a request, and makes the pipeline wait for its outcome.
    pub(super) fn run_blocking(&mut self, server: &mut Server, call: Routed<'_>) -> Result<()> {
        let Routed {
            range,
            command,
            args,
        } = call;
        let millis = command.timeout(&args[1..])?;
        let site = server.shard(range)?.host.site();
        if self.context(server, range).placement(site, command, args) == Placement::Several {
            return Err(SEVERAL.into());
        }

        let key = command
            .keys_in(&args[1..])
            .next()
            .map_or(&[][..], |index| args[index + 1]);
        let task = Task {
            key: key.to_vec().into(),
            commands: vec![to_owned_args(args)],
            ..self.new_task(server)
        };

        let (shard, global) = server.shard_mut(range)?;
        if command.units(&args[1..]).is_none() {
            for index in command.sources(&args[1..]) {
                shard.requests.record_queue(self.database, args[index + 1]);
            }
        }

        let result = shard.host.site_mut().run_or_block(task.clone(), now());
        shard.publish_events(global);
        match result {
            Ok(reply) => {
                play(&reply, &mut self.out);
                if self.out.is_full() {
                    shard.host.site_mut().put_back(&task, &reply);
                }
                self.finish_write(shard, global);
            }
            Err(number) => {
                shard.requests.block(number, &self.client, task.clone());
                self.request = Some(HomeRequest {
                    range,
                    number,
                    task,
                });
                self.stop = Some(Stop::Wait(range, WaitFor::Element(number), millis));
                if shard.host.site().may_forward() || shard.host.site().has_buyers() {
                    shard.flush_request(global, number);
                }
            }
        }
        Ok(())
    }

    /// Writes the reply of a command whose wait in a range has ended, and ends its request. `block` is the client's
    /// last blocking state. If the range is gone, or the wait has failed without a result, the reply is a redirection
    /// or the error `UNBLOCKED`.
    pub(in crate::client) fn finish_wait(
        &mut self,
        server: &mut Server,
        range: u16,
        wait_for: &WaitFor,
        block: Block,
    ) {
        let start = self.out.bytes.len();
        if let Some(shard) = server.shards.get(range)
            && (block != Block::Failed || wait_for.has_reply(server, shard))
        {
            wait_for.write_reply(server, shard, &mut self.out);
        } else {
            // The key's range can have moved to another server.
            let key = self.request.as_ref().map(|request| &request.task.key[..]);
            match server.check_keys(&self.client, key) {
                Ok(()) => self
                    .out
                    .error("UNBLOCKED client unblocked via CLIENT UNBLOCK"),
                Err(redirection) => self.out.error(&redirection.to_string()),
            }
        }

        self.record_late_error(server, start);
        self.end_request(server);
        self.end_late_reply();
    }

    /// Counts the reply to a command that has waited, if it is an error. The reply begins at `start`.
    pub(in crate::client) fn record_late_error(&self, server: &mut Server, start: usize) {
        if let Some(error) = self.out.error_at(start) {
            server.command_stats.record_error(error);
            if let Some(command) = commands::find_by_name(self.client.command().as_bytes()) {
                server.command_stats.record_failed(command);
            }
        }
    }

    /// Ends the request after its reply was written. If that exceeds the output limit, elements are put back.
    fn end_request(&mut self, server: &mut Server) {
        let Some(HomeRequest { range, number, .. }) = self.request else {
            return;
        };

        if !self.out.is_full()
            && let Ok((shard, global)) = server.shard_mut(range)
            && shard.requests.remove(number).is_some()
            && let Some(request) = self.request.take()
        {
            return self.record_result(shard, global, &request.task);
        }
        self.abandon_blocking(server);

        if let Ok((shard, global)) = server.shard_mut(range) {
            self.record_write(shard, global);
        }
    }

    /// Gives up a request that is no longer awaited. Elements that the home took for it are put back.
    pub(super) fn abandon_blocking(&mut self, server: &mut Server) {
        if let Some(HomeRequest {
            range,
            number,
            task,
        }) = self.request.take()
            && let Ok((shard, global)) = server.shard_mut(range)
        {
            shard.abandon_request(global, number, &task);
        }
    }
}
