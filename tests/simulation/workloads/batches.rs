//! Consumers of an event log that move between sites, with `QUIPU.FROM`. Each event must be counted exactly once.
//!
//! The key `xp` is the consumers' position in the log, and `xv` the number of events that they have counted.

use quipu_site::Site;
use quipu_store::Reply;

use crate::cluster::Cluster;
use crate::workloads::connection::{Connection, Submitted};
use crate::workloads::homes::Call;
use crate::workloads::text;

impl Cluster {
    /// Lets a consumer advance the position and add the number of events read to the count, in one transaction.
    /// The transaction fails if the position that the consumer has read is stale.
    pub(crate) fn count_batch(&mut self, at: usize) {
        let position = self.read_integer(at, "xp");
        let next = position + self.rng.u64(1..9);
        let lines = [
            format!("QUIPU.FROM xp {next} AFTER {position}"),
            format!("INCRBY xv {}", next - position),
        ];
        let now = self.clocks(at);
        let site = self.site(at);

        let mut connection = Connection::default();
        let lines = lines.each_ref().map(String::as_str);
        match connection.send_transaction(site, now, &lines, &[], Site::watch_digest) {
            Submitted::Local => {
                let reply = self.call(at, lines[0]);
                self.trace(|| format!("s{at}: {} -> {reply:?}", lines[0]));
                if matches!(reply, Reply::Status(_)) {
                    self.call(at, lines[1]);
                }
                self.finish_write(at);
            }
            Submitted::Forwarded(number) => {
                let call = Call::new(lines[0], self.now);
                self.await_call(at, number, call, connection);
            }
            Submitted::MustWait | Submitted::Rejected => {}
        }
    }

    /// Checks that the count equals the position at each site.
    pub(crate) fn check_batches(&mut self) -> Result<(), String> {
        for at in self.running() {
            let passed = self.read_integer(at, "xp");
            let counted = self.read_integer(at, "xv");
            if passed != counted {
                return Err(format!("s{at} has counted {counted} of {passed} events"));
            }
        }
        Ok(())
    }

    /// Reads an integer key at a site. A missing key counts as 0.
    fn read_integer(&mut self, at: usize, key: &str) -> u64 {
        text(self.call(at, &format!("GET {key}")))
            .map_or(0, |number| number.parse().expect("a number"))
    }
}
