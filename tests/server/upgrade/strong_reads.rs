//! Reads of strong keys while the sites get a new program.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};

use quipu_testkit::{Client, Site, program, wait_for};

use super::{previous, until_newest_format};
use crate::run_then_stop;

const OPTIONS: &str = "--failover --consistency strong";

/// A counter that only grows. It is linearizable if no reply is below one that had arrived before its request was sent.
#[derive(Default)]
struct Counter {
    highest_reply: AtomicU64,
    reads: AtomicU64,
}

impl Counter {
    /// Runs `change` while each site has a writer and a reader.
    fn run_during(&self, sites: &[Site], change: impl FnOnce()) {
        let is_over = &AtomicBool::new(false);
        std::thread::scope(|scope| {
            for site in sites {
                for command in ["INCR n", "GET n"] {
                    let mut client = site.client();
                    scope.spawn(move || {
                        while !is_over.load(SeqCst) {
                            self.call(&mut client, command);
                        }
                    });
                }
            }

            run_then_stop(is_over, || {
                self.until_progress();
                change();
                self.until_progress();
            });
        });
    }

    fn call(&self, client: &mut Client, command: &str) {
        let lowest = self.highest_reply.load(SeqCst);
        let reply = client.call(command);
        if reply.starts_with("-LOADING") || reply.starts_with("-TIMEOUT") {
            return;
        }

        let count: u64 = reply.trim_matches([':', '"']).parse().expect(&reply);
        assert!(count >= lowest, "`{command}` gave {count} after {lowest}");
        self.highest_reply.fetch_max(count, SeqCst);
        self.reads.fetch_add(u64::from(command == "GET n"), SeqCst);
    }

    fn until_progress(&self) {
        // Each reply has its own timeout, so only a stall fails, and not a busy machine.
        for progress in [&self.highest_reply, &self.reads] {
            let first = progress.load(SeqCst);
            for goal in first..=first + 100 {
                wait_for("more replies", || {
                    (progress.load(SeqCst) >= goal).then_some(())
                });
            }
        }
    }
}

#[test]
#[ignore = "slow: sustained load"]
fn strong_reads_stay_linearizable_while_sites_are_replaced() {
    let previous = previous();
    let paris = Site::start_as(&previous, "paris", OPTIONS);
    let options = format!("{OPTIONS} --peer 127.0.0.1:{}", paris.port);
    let mut sites = vec![paris];
    sites.extend(["tokyo", "oslo"].map(|name| Site::start_as(&previous, name, &options)));

    let until_all_vote = |site: &Site| {
        let mut client = site.client();
        client.until("INFO", |info| info.contains("home_spare_voters:1"));
        client.until("INCR n", |reply| reply.starts_with(':'));
    };
    sites.iter().for_each(until_all_vote);

    let counter = Counter::default();
    for index in 0..sites.len() {
        let mut changed = sites.remove(index);
        counter.run_during(&sites, || {
            changed.stop();
            changed.restart_as(&program());
            until_all_vote(&changed);
        });
        sites.insert(index, changed);
        counter.run_during(&sites, || {});
    }

    counter.run_during(&sites, || sites.iter().for_each(until_newest_format));
}
