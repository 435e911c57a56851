//! `SUBSCRIBE`, `PUBLISH` and related commands.

use quipu_store::Output;

use super::count;
use crate::client::session::Session;
use crate::pubsub::channels::Push;
use crate::server::Server;

pub(super) fn subscribe(server: &mut Server, session: &mut Session, names: &[&[u8]]) {
    session.subscribe(server, false, names);
}

pub(super) fn psubscribe(server: &mut Server, session: &mut Session, names: &[&[u8]]) {
    session.subscribe(server, true, names);
}

pub(super) fn unsubscribe(server: &mut Server, session: &mut Session, names: &[&[u8]]) {
    session.unsubscribe(server, false, names);
}

pub(super) fn punsubscribe(server: &mut Server, session: &mut Session, names: &[&[u8]]) {
    session.unsubscribe(server, true, names);
}

/// Replies with the number of receivers at all linked sites.
pub(super) fn publish(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    session.out.integer(server.publish(arguments[0], arguments[1]));
}

/// `QUIPU.RELAY channel message`: delivers a message that a client of another server of the cluster has published.
/// With the option `DROPPED`, the message lists the channels on which that server has dropped some.
pub(super) fn relay(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    match arguments {
        [channel, payload] => session.out.integer(count(server.channels.publish(channel, payload))),
        [b"", dropped, b"DROPPED"] => {
            server.disconnect_dropped(dropped);
            session.out.integer(0);
        }
        _ => session.out.error(super::SYNTAX),
    }
}

pub(super) fn channels(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    if arguments.len() > 1 {
        return session.out.error(&super::wrong_subcommand("PUBSUB", "CHANNELS"));
    }
    let fits = |name: &[u8]| arguments.first().is_none_or(|pattern| quipu_store::fits(pattern, name));
    let names: Vec<_> = server.channels.names().filter(|(name, _)| fits(name)).collect();
    session.out.array(names.len());
    for (name, _) in names {
        session.out.bulk(name);
    }
}

pub(super) fn numsub(server: &mut Server, session: &mut Session, names: &[&[u8]]) {
    session.out.array(2 * names.len());
    for name in names {
        session.out.bulk(name);
        session.out.integer(server.subscribers_of(name));
    }
}

pub(super) fn numpat(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    session.out.integer(count(server.channels.patterns()));
}

impl Session {
    fn subscribe(&mut self, server: &mut Server, is_pattern: bool, names: &[&[u8]]) {
        for name in names {
            self.subscriptions.add(server, is_pattern, name, &self.outbox);
            self.confirm(if is_pattern { "psubscribe" } else { "subscribe" }, Some(name));
        }
        self.show_state();
    }

    fn unsubscribe(&mut self, server: &mut Server, is_pattern: bool, names: &[&[u8]]) {
        let arg = if is_pattern { "punsubscribe" } else { "unsubscribe" };
        let all: Vec<Vec<u8>> = self.subscriptions.of_kind(is_pattern).iter().cloned().collect();
        let all: Vec<&[u8]> = all.iter().map(Vec::as_slice).collect();
        let names = if names.is_empty() { &all } else { names };
        if names.is_empty() {
            self.confirm(arg, None);
        }
        for name in names {
            self.subscriptions.remove(server, is_pattern, name, self.client.id);
            self.confirm(arg, Some(name));
        }
        self.show_state();
    }

    fn confirm(&mut self, arg: &str, name: Option<&[u8]>) {
        self.has_messages = true;
        self.out.push(3);
        self.out.bulk(arg.as_bytes());
        match name {
            Some(name) => self.out.bulk(name),
            None => self.out.null(),
        }
        let (names, patterns) = self.subscriptions.counts();
        self.out.integer(count(names + patterns));
    }

    /// Writes the messages that wait for the client. This happens before each command: a client that has just unsubscribed
    /// or called `RESET` would take a later message for a reply.
    #[inline]
    pub(crate) fn deliver_waiting(&mut self) {
        while self.client.waiting.get() > 0
            && let Ok(message) = self.messages.try_recv()
        {
            self.deliver(&message);
        }
    }

    /// Writes a message that is not a reply.
    pub(crate) fn deliver(&mut self, message: &Push) {
        self.client.waiting.update(|waiting| waiting - message.size());
        match message {
            Push::Line(line) => self.out.bytes.extend_from_slice(line),
            Push::Stale { keys, is_redirected } => self.deliver_stale(keys.as_deref(), *is_redirected),
            Push::NoRedirect(client) if self.out.is_resp3 => {
                self.out.push(2);
                self.out.bulk(b"tracking-redir-broken");
                self.out.integer(i64::try_from(*client).unwrap_or(i64::MAX));
            }
            Push::NoRedirect(_) | Push::Rest => {}
            Push::Published { pattern, channel, payload } => {
                self.out.push(if pattern.is_some() { 4 } else { 3 });
                self.out.bulk(if pattern.is_some() { b"pmessage" } else { b"message" });
                if let Some(pattern) = pattern {
                    self.out.bulk(pattern);
                }
                self.out.bulk(channel);
                self.out.bulk(payload);
            }
        }
    }

    /// Writes that copies are out of date. RESP2 knows such messages only as published ones.
    fn deliver_stale(&mut self, keys: Option<&[Vec<u8>]>, is_redirected: bool) {
        if self.out.is_resp3 {
            self.out.push(2);
            self.out.bulk(b"invalidate");
        } else if is_redirected && !self.subscriptions.is_empty() {
            self.out.push(3);
            self.out.bulk(b"message");
            self.out.bulk(b"__redis__:invalidate");
        } else {
            return;
        }
        match keys {
            Some(keys) => {
                self.out.array(keys.len());
                for key in keys {
                    self.out.bulk(key);
                }
            }
            None => self.out.null(),
        }
    }
}
