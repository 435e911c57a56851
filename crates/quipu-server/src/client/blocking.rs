//! Clients that wait for an element: `BLPOP` and its relatives.

use std::rc::Rc;

use quipu_site::{Outcome, Place, SEVERAL, Task, Wal};
use quipu_store::{Command, Output, play};
use serde_bytes::ByteBuf;

use crate::client::forward::to_owned;
use crate::client::session::{After, Session};
use crate::client::wait_for::WaitFor;
use crate::clock::now;
use crate::server::{Block, Server};

impl Session {
    /// Executes a command that waits, or lets the client wait until its home has an element for it.
    pub(crate) fn run_waiting(&mut self, server: &mut Server, command: &Command, args: &[&[u8]]) {
        let millis = match command.timeout(&args[1..]) {
            Ok(millis) => millis,
            Err(problem) => return self.out.error(&problem),
        };
        if self.place(server, command, args) == Place::Several {
            return self.out.error(SEVERAL);
        }
        let key = command.keys_in(&args[1..]).next().map_or(&[][..], |at| args[at + 1]);
        if let Err(problem) = server.site.store.select(self.database) {
            return self.out.error(problem);
        }
        let before = server.before(command, args);
        server.site.store.select_all();
        let task = Task {
            key: ByteBuf::from(key),
            database: self.database,
            commands: vec![to_owned(args)],
            watched: None,
            user: server.limited_user(&self.client),
        };
        if command.pieces(&args[1..]).is_none() {
            command.sources(&args[1..]).for_each(|at| server.queues.note(self.database, args[at + 1]));
        }
        let result = server.site.wait(task.clone(), now());
        if let Some(before) = before {
            server.report(before);
        }
        match result {
            Ok(reply) => {
                play(&reply, &mut self.out);
                if self.out.is_full() {
                    server.site.put_back(&task, &reply);
                }
                self.note_write(server);
                server.serve_waiting();
            }
            Err(number) => {
                server.queues.count(&task, 1);
                server.blocked.insert(number, (Rc::clone(&self.client), task.clone()));
                self.asked = Some((number, task));
                self.after = After::Wait(WaitFor::Element(number), millis);
                if server.site.may_forward() || server.site.has_buyers() {
                    // A link sends the request.
                    server.news.send_modify(|times| *times += 1);
                }
            }
        }
    }

    /// Ends the request after its reply was written. If that exceeds the client's output limit, its elements are put back.
    pub(crate) fn end_request(&mut self, server: &mut Server, wait_for: &WaitFor) {
        if let WaitFor::Answer(number) | WaitFor::Element(number) = wait_for
            && !self.out.is_full()
            && server.answers.remove(number).is_some()
        {
            server.unblock(*number);
            self.asked = None;
            self.client.decided.set(Some((server.shard.range, server.wal.end())));
        }
        self.abandon(server);
        // The reply waits until the log has the result, and everything that the home knew.
        self.note_write(server);
    }

    /// Gives up a request whose client has gone, or waits no longer. What the home has already taken for it is put back.
    pub(crate) fn abandon(&mut self, server: &mut Server) {
        if let Some((number, task)) = self.asked.take() {
            server.unblock(number);
            match server.answers.remove(&number) {
                Some(Outcome::Reply(reply)) => {
                    server.site.put_back(&task, &reply);
                    server.serve_waiting();
                    server.changed.notify_one();
                }
                Some(_) => {}
                None => {
                    server.site.abandon(number);
                    if server.site.may_forward() {
                        // A link tells the home.
                        server.news.send_modify(|times| *times += 1);
                    }
                }
            }
        }
    }
}

impl Server {
    /// Forgets that the client of a request is blocked.
    fn unblock(&mut self, number: u64) {
        if let Some((_, task)) = self.blocked.remove(&number) {
            self.queues.count(&task, -1);
        }
    }

    /// Ends the waits of the blocked clients in the entered shard with an error: `MOVED`, if another server has their keys.
    pub(crate) fn redirect_blocked(&self) {
        for (client, _) in self.blocked.values() {
            client.block.set(Block::Failed);
            client.unblocked.notify_one();
        }
    }

    /// Returns true if the time of a client that waits for an element is over, but its home may just have taken one for it.
    pub(crate) fn has_late_answer(&mut self, wait_for: &WaitFor) -> bool {
        let WaitFor::Element(number) = wait_for else { return false };
        let is_late = !wait_for.is_reached(self) && self.site.end_waiting(*number);
        if is_late {
            // A link tells the home.
            self.news.send_modify(|times| *times += 1);
        }
        is_late
    }

    /// Serves the clients that wait for elements which the last command has added.
    #[inline]
    pub(crate) fn serve_waiting(&mut self) {
        if self.site.store.has_ready() {
            self.serve_ready();
        }
    }

    #[cold]
    fn serve_ready(&mut self) {
        self.drive(|site, log, out| site.serve_waiting(log, now(), out));
        self.changed.notify_one();
    }
}
