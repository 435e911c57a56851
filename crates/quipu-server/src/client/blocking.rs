//! Clients that wait for an element: `BLPOP` and its relatives.

use quipu_site::{Outcome, Place, SEVERAL, Wal};
use quipu_store::{CommandSpec, Database, Output, play};

use super::forward::to_owned;
use super::pipeline::Stop;
use super::session::Session;
use super::wait_for::WaitFor;
use crate::clock::now;
use crate::server::Server;

impl Session {
    /// Executes a command that can block, or lets the client wait until its home has an element for it.
    pub(super) fn run_blocking(
        &mut self,
        server: &mut Server,
        database: Database,
        command: &CommandSpec,
        args: &[&[u8]],
    ) {
        let millis = match command.timeout(&args[1..]) {
            Ok(millis) => millis,
            Err(error) => return self.out.error(&error),
        };
        if self.place(self.shard(server), command, args) == Place::Several {
            return self.out.error(SEVERAL);
        }
        let key = command.keys_in(&args[1..]).next().map_or(&[][..], |at| args[at + 1]);
        let task = self.task(server, key.to_vec(), vec![to_owned(args)], None);
        let (shard, global) = self.shard_mut(server);
        if command.units(&args[1..]).is_none() {
            command.sources(&args[1..]).for_each(|at| shard.requests.note_queue(self.database, args[at + 1]));
        }
        match shard.with_events(global, database, command, args, |site| site.wait(task.clone(), now())) {
            Ok(reply) => {
                play(&reply, &mut self.out);
                if self.out.is_full() {
                    shard.site.put_back(&task, &reply);
                }
                self.finish_write(server);
            }
            Err(number) => {
                shard.requests.block(number, &self.client, task.clone());
                self.request = Some((number, task));
                self.stop = Some(Stop::Wait(WaitFor::Element(number), millis));
                if shard.site.may_forward() || shard.site.has_buyers() {
                    // A link sends the request.
                    shard.notify_progress();
                }
            }
        }
    }

    /// Ends the request after its reply was written. If that exceeds the client's output limit, its elements are put back.
    pub(super) fn end_request(&mut self, server: &mut Server) {
        if let Some((number, _)) = self.request
            && !self.out.is_full()
            && let Some(shard) = server.shards.get_mut(self.range())
            && shard.requests.remove(number).is_some()
        {
            self.request = None;
            self.decided = Some((shard.range(), shard.wal.end()));
        }
        self.abandon(server);
        self.check_shard(server);
        // The reply waits until the WAL has the result, and everything that the home knew.
        self.note_write(server);
    }

    /// Gives up a request whose client has gone, or waits no longer. Elements that the home has already taken for it are put back.
    pub(super) fn abandon(&mut self, server: &mut Server) {
        let Some((number, task)) = self.request.take() else { return };
        let Some(shard) = server.shards.get_mut(self.range()) else { return };
        match shard.requests.remove(number) {
            Some(Outcome::Reply(reply)) => {
                shard.site.put_back(&task, &reply);
                shard.serve_blocked(&mut server.global);
                shard.request_commit();
            }
            Some(_) => {}
            None => {
                shard.site.abandon(number);
                if shard.site.may_forward() {
                    // A link tells the home.
                    shard.notify_progress();
                }
            }
        }
    }
}
