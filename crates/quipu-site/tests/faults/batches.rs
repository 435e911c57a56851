//! Consumers of a log of events, which move between sites. Each event counts once.

use quipu_site::Site;
use quipu_store::Reply;

use crate::clients::text;
use crate::connection::{Connection, Submitted};
use crate::homes::Call;
use crate::world::World;

impl World {
    /// Lets a consumer count the next events, unless another one has done so. Its position can be stale.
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

        let mut connection = Connection::default();
        let lines = lines.each_ref().map(String::as_str);
        match connection.send_transaction(site, now, &lines, &[], Site::watch_digest) {
            Submitted::Local => {
                let reply = self.call(at, lines[0]);
                self.trace(|| format!("s{at}: {} -> {reply:?}", lines[0]));
                if matches!(reply, Reply::Status(_)) {
                    self.call(at, lines[1]);
                }
            }
            Submitted::Forwarded(number) => {
                let call = Call::new(lines[0], self.now);
                self.await_home(at, number, call, connection);
            }
            Submitted::MustWait | Submitted::Rejected => {}
        }
    }

    /// Checks that each site shows as many events as the consumers have passed.
    pub(crate) fn check_batches(&mut self) -> Result<(), String> {
        for at in self.running() {
            let passed = self.number(at, "xp");
            let counted = self.number(at, "xv");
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
