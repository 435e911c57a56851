//! Removals of large counter maps while the sites get a new program. Release 0.1.7 lists no sums for them.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use quipu_testkit::{Client, Site, program};

use super::load::number;
use super::previous;
use crate::run_then_stop;

/// The number of entries from which release 0.1.7 leaves out the sums.
const ENTRIES: usize = 5000;

/// The commands for a counter in a large key.
struct Map {
    key: &'static str,
    increment: &'static str,
    read: &'static str,
    fill: &'static str,
}

const MAPS: [Map; 2] = [
    Map {
        key: "hits",
        increment: "HINCRBY hits counted 1",
        read: "HGET hits counted",
        fill: "HSET hits",
    },
    Map {
        key: "board",
        increment: "ZINCRBY board 1 counted",
        read: "ZSCORE board counted",
        fill: "ZADD board",
    },
];

/// The acknowledged commands of all clients.
#[derive(Default)]
struct Counts {
    /// The number of increments of each counter.
    added: AtomicU64,
    taken: [AtomicU64; MAPS.len()],
    /// The number of removals of each key.
    removals: AtomicU64,
}

impl Counts {
    /// Runs `change` while all sites but the first add to the counts. It gets a client of the first site.
    fn run_during(&self, sites: &[Site], change: impl FnOnce(&mut Client)) {
        let is_over = &AtomicBool::new(false);
        std::thread::scope(|scope| {
            for site in &sites[1..] {
                let mut client = site.client();
                scope.spawn(move || {
                    while !is_over.load(SeqCst) {
                        self.add(&mut client);
                        std::thread::park_timeout(Duration::from_millis(5));
                    }
                });
            }
            run_then_stop(is_over, || change(&mut sites[0].client()));
        });
    }

    fn add(&self, client: &mut Client) {
        for map in &MAPS {
            number(&client.call(map.increment));
        }
        self.added.fetch_add(1, SeqCst);
    }

    /// Fills each key, waits for an increment of another site, and removes the key with the count that it has read.
    fn take(&self, client: &mut Client) {
        let entries: Vec<_> = (0..ENTRIES).map(|it| format!("{it} {it}")).collect();
        for (map, taken) in MAPS.iter().zip(&self.taken) {
            number(&client.call(&format!("{} {}", map.fill, entries.join(" "))));
            client.until(map.read, |reply| number(reply) > 0);

            let unlink = format!("UNLINK {}", map.key);
            let replies = ["MULTI", map.read, &unlink, "EXEC"].map(|line| client.call(line));
            taken.fetch_add(number(&replies[3]), SeqCst);
        }
        self.removals.fetch_add(1, SeqCst);
    }

    /// Waits until all sites have all writes, and checks that exactly the increments that were not taken are left.
    fn check(&self, sites: &[Site]) {
        // A site that lags can show the right count by chance.
        let marker = format!("marker:{}", self.removals.load(SeqCst));
        for site in sites {
            site.client()
                .expect(&[(&format!("HSET {marker} {} 1", site.port), ":1")]);
        }

        let all = format!(":{}", sites.len());
        for site in sites {
            let mut client = site.client();
            client.until(&format!("HLEN {marker}"), |reply| reply == all);
            for (map, taken) in MAPS.iter().zip(&self.taken) {
                let left = number(&client.call(map.read));
                let counted = left + taken.load(SeqCst);
                assert_eq!(counted, self.added.load(SeqCst), "{}", map.key);
            }
        }
    }
}

#[test]
#[ignore = "slow: sustained load"]
fn counts_stay_exact_while_a_site_of_the_previous_release_unlinks_large_keys() {
    let previous = previous();
    let paris = Site::start_as(&previous, "paris", "--consistency local");
    let options = format!("--consistency local --peer 127.0.0.1:{}", paris.port);
    let mut sites = vec![paris];
    sites.extend(["tokyo", "oslo"].map(|name| Site::start_as(&previous, name, &options)));

    let until_linked = |site: &Site| {
        let mut client = site.client();
        client.until("INFO", |info| info.matches(",link=up").count() == 2);
        client.until("EXISTS hits", |reply| reply.starts_with(':'));
    };
    sites.iter().for_each(until_linked);

    // Paris removes the keys, and is upgraded last.
    let counts = Counts::default();
    for index in [1, 2, 0] {
        let mut changed = sites.remove(index);
        counts.run_during(&sites, |remover| {
            changed.stop();
            counts.take(remover);
            changed.restart_as(&program());
            until_linked(&changed);
        });
        sites.insert(index, changed);

        // A count would be taken twice if the next remover lacked a removal.
        counts.check(&sites);
        counts.run_during(&sites, |remover| counts.take(remover));
        counts.check(&sites);
    }
}
