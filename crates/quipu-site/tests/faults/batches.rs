//! Consumers of a log of events, which move between sites. Each event counts once.

use quipu_site::{Place, Task};
use quipu_store::{Mode, Reply};
use serde_bytes::ByteBuf;

use crate::clients::text;
use crate::world::World;

impl World {
    /// A consumer counts the next events, unless another one has done that. What it knows of the others can be old.
    pub(crate) fn count_batch(&mut self, at: usize) {
        let known = self.number(at, "xp");
        let next = known + self.rng.u64(1..9);
        let lines = [
            format!("QUIPU.FROM xp {next} AFTER {known}"),
            format!("INCRBY xv {}", next - known),
        ];
        let now = self.clocks(at);
        let site = self.site(at);
        site.set_trusted_time(now.wall);
        let place = site.place_of(b"xp", Mode::Decisions);
        if site.is_here(&place) {
            let reply = self.call(at, &lines[0]);
            self.trace(|| format!("s{at}: {} -> {reply:?}", lines[0]));
            if matches!(reply, Reply::Status(_)) {
                self.call(at, &lines[1]);
            }
            return;
        }
        let Place::Home { key, .. } = place else {
            unreachable!("there is one home")
        };
        let args = |line: &String| line.split(' ').map(ByteBuf::from).collect();
        let commands = lines.iter().map(args).collect();
        let task = Task {
            key: ByteBuf::from(key),
            commands,
            watched: Some(Vec::new()),
            ..Task::default()
        };
        self.send_task(at, &lines[0], task);
    }

    /// Checks that each site shows as many events as the consumers have passed.
    pub(crate) fn check_batches(&mut self) -> Result<(), String> {
        for at in self.running() {
            let (passed, counted) = (self.number(at, "xp"), self.number(at, "xv"));
            if passed != counted {
                return Err(format!("s{at} has counted {counted} of {passed} events"));
            }
        }
        Ok(())
    }

    fn number(&mut self, at: usize, key: &str) -> u64 {
        text(self.call(at, &format!("GET {key}")))
            .map_or(0, |number| number.parse().expect("a number"))
    }
}
