//! A connected client, as the rest of the server sees it.

use std::cell::{Cell, OnceCell, RefCell};
use std::net::IpAddr;
use std::rc::Rc;

use tokio::sync::Notify;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::buffers::Buffers;
use super::push::{Outbox, Push};

/// A connected client, as other connections see it.
#[derive(Default)]
pub(crate) struct Client {
    pub(crate) id: u64,
    pub(crate) address: String,
    pub(crate) ip: Option<IpAddr>,
    /// The server's end of the connection.
    pub(crate) local: String,
    pub(crate) since: u64,
    pub(crate) name: RefCell<Vec<u8>>,
    pub(crate) user: RefCell<String>,
    pub(crate) library: RefCell<String>,
    pub(crate) library_version: RefCell<String>,
    /// The time of the last input.
    pub(crate) heard: Cell<u64>,
    /// A second, and the number of commands in it, if that is limited.
    pub(crate) pace: Cell<(u64, u64)>,
    /// The last command.
    pub(crate) command: Cell<&'static str>,
    /// Bytes of input that are not executed yet.
    pub(crate) input: Cell<usize>,
    /// Bytes of messages that are not sent yet.
    pub(crate) waiting: Cell<usize>,
    pub(crate) buffers: Buffers,
    /// True after `CLIENT NO-TOUCH ON`.
    pub(crate) is_no_touch: Cell<bool>,
    /// True if the client is disconnected because of `client-output-buffer-limit`.
    pub(crate) is_over_output_limit: Cell<bool>,
    /// The time for which the server has waited for the next command. `None` during a command, and over HTTP.
    pub(crate) idle_seconds: Cell<Option<u32>>,
    /// The queue of messages to the client, once it is served.
    pub(crate) messages: OnceCell<UnboundedSender<Push>>,
    pub(crate) state: Cell<ClientState>,
    pub(crate) block: Cell<Block>,
    /// The range and the end of its log when the latest result arrived, until the reply is handed over.
    pub(crate) decided: Cell<Option<(u16, u64)>>,
    /// True if the next command waits for room in a queue of published messages.
    pub(crate) is_throttled: Cell<bool>,
    /// Wakes the client if `CLIENT UNBLOCK` has changed `block`, or there is an element for it.
    pub(crate) unblocked: Notify,
    /// Ends the connection.
    pub(crate) killed: Notify,
}

impl Client {
    /// Returns the queue of messages to the client, if it is served.
    pub(crate) fn outbox(self: &Rc<Self>) -> Option<Outbox> {
        Some(Outbox { client: Rc::clone(self), messages: self.messages.get()?.clone() })
    }

    /// Creates the queue of messages to a new client.
    pub(crate) fn open_outbox(self: &Rc<Self>) -> (Outbox, UnboundedReceiver<Push>) {
        let (sender, receiver) = unbounded_channel();
        let messages = self.messages.get_or_init(|| sender).clone();
        (Outbox { client: Rc::clone(self), messages }, receiver)
    }

    pub(crate) fn is_subscriber(&self) -> bool {
        let state = self.state.get();
        state.names + state.patterns > 0
    }

    /// Counts a command. Returns the error if the client has sent more than `max` in this second. `now` is in milliseconds.
    pub(crate) fn check_rate(&self, max: u64, now: u64) -> Option<String> {
        let (second, commands) = self.pace.get();
        let commands = if second == now / 1000 { commands + 1 } else { 1 };
        self.pace.set((now / 1000, commands));
        (commands > max)
            .then(|| format!("ERR too many commands: at most {max} in a second are allowed for one client"))
    }
}

/// The state of a session, for `CLIENT LIST`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClientState {
    /// Channels and patterns that the client is subscribed to.
    pub(crate) names: usize,
    pub(crate) patterns: usize,
    /// Commands in its transaction, if one is open.
    pub(crate) queued: Option<usize>,
    pub(crate) is_resp3: bool,
    pub(crate) database: usize,
}

/// The state of a client whose command may wait, for `CLIENT UNBLOCK`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Block {
    #[default]
    None,
    Waits,
    /// The command replies as if its time were over.
    TimedOut,
    /// The command replies with an error.
    Failed,
}
