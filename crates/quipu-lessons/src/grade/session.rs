//! A scene with a single user, who sends one request at a time.
//!
//! If the user also waits for each update to reach all nodes, no updates are concurrent. Every correct design then has
//! the same results, however it resolves conflicts.

use std::ops::Range;

use quipu_node::REPLY_WITHIN;
use serde_json::Value as Json;

use super::scene::Player;
use super::stage::read;
use super::updates::read_result;

/// The milliseconds that the nodes get to start, and the first pause between two reads.
const PAUSE: f64 = 100.0;

/// The default of [`Session::timeout`].
const TIMEOUT: f64 = 60_000.0;

/// The user of a scene.
pub(super) struct Session<'a, 'w> {
    pub(super) player: &'a mut Player<'w>,
    /// The milliseconds after which a node that shows another value counts as wrong, and not as slow.
    pub(super) timeout: f64,
}

/// A node that does not show the expected value.
pub(super) struct Deviation {
    pub(super) node: u16,
    pub(super) shown: Json,
}

impl<'a, 'w> Session<'a, 'w> {
    pub(super) fn new(player: &'a mut Player<'w>) -> Self {
        player.run_until(PAUSE);
        Self {
            player,
            timeout: TIMEOUT,
        }
    }

    /// Sends a request, and returns the body of its reply; null without one.
    pub(super) fn ask(&mut self, node: u16, body: Json) -> Json {
        let now = self.player.now();
        let client = self.player.request(now, node, body);
        let timeout = now + 1000.0 * REPLY_WITHIN.as_secs_f64();
        self.player
            .await_replies(&[client], timeout)
            .reply_body(client)
            .clone()
    }

    /// Reads a node. Returns its [normalized](read_result) value.
    pub(super) fn read(&mut self, node: u16) -> Json {
        read_result(&self.ask(node, read()))
    }

    /// Lets some milliseconds pass.
    pub(super) fn wait(&mut self, millis: f64) {
        self.player.run_until(self.player.now() + millis);
    }

    /// Reads `nodes`, with growing pauses, until all show `expected` or the timeout has passed.
    pub(super) fn await_value(
        &mut self,
        nodes: Range<u16>,
        expected: &Json,
    ) -> Result<(), Deviation> {
        let timeout = self.player.now() + self.timeout;
        let mut pause = PAUSE;
        loop {
            self.wait(pause.min(timeout - self.player.now()));
            pause *= 2.0;

            let mut values = nodes.clone().map(|node| (node, self.read(node)));
            let Some((node, shown)) = values.find(|(_, shown)| shown != expected) else {
                return Ok(());
            };
            if self.player.now() >= timeout {
                return Err(Deviation { node, shown });
            }
        }
    }
}
