//! Pairwise testing: each combination from [`table`] gets a cluster and an operation, such as a restart. The same
//! invariants must hold before and after the operation. All clusters have the [`production`] configuration.
//!
//! `QUIPU_COMBINATIONS` limits the number of clusters for each operation.

mod cluster;
mod table;

use quipu_testkit::{Client, temp_dir, wait_for};

use crate::settings::startup_error;
use crate::{http, production};
use cluster::{Cluster, call, client};
use table::{Combination, Home, Operation, Topology};

/// Keys that are written once and must survive. With shards, both ranges have some.
const BYSTANDERS: [&str; 4] = ["bar", "foo", "session:1", "session:2"];

/// The initial length of the list `jobs`. Each job has 1,000 bytes.
const JOBS: usize = 4000;

#[test]
#[ignore = "run by the step scenarios"]
fn every_pair_of_features_survives_a_restart() {
    check_all(Operation::Restart);
}

#[test]
#[ignore = "run by the step scenarios"]
fn every_pair_of_features_survives_a_restore() {
    check_all(Operation::Restore);
}

#[test]
#[ignore = "run by the step scenarios"]
fn every_pair_of_features_survives_a_move() {
    check_all(Operation::Move);
}

#[test]
#[ignore = "run by the step scenarios"]
fn every_pair_of_features_survives_the_replacement_of_a_site() {
    check_all(Operation::Forget);
}

#[test]
#[ignore = "run by the step scenarios"]
fn every_pair_of_features_survives_a_flush() {
    check_all(Operation::Flush);
}

#[test]
fn shards_without_a_shared_log_are_refused() {
    assert!(startup_error(&temp_dir(), "--ranges 2 --peer 127.0.0.1:1").contains("--shared-log"));
}

#[expect(
    clippy::print_stdout,
    reason = "the last line names the combination that has failed"
)]
fn check_all(operation: Operation) {
    let limit =
        std::env::var("QUIPU_COMBINATIONS").map_or(usize::MAX, |limit| limit.parse().unwrap());
    for features in table::combinations()
        .filter(|features| features.operation == operation)
        .take(limit)
    {
        println!("{features:?}");
        let mut trial = Trial::start(features);
        trial.check_invariants();
        trial.apply_operation();
        trial.check_invariants();
        trial.check_failover();
        trial.call_every_command();
    }
}

/// A cluster, and what it has acknowledged to its clients.
struct Trial {
    cluster: Cluster,
    /// The expected value of the key `count`.
    count: u64,
    /// The number of jobs that were popped.
    popped: usize,
    /// The number of locks that are held.
    locks: usize,
}

impl Trial {
    fn start(features: Combination) -> Self {
        let mut trial = Self {
            cluster: Cluster::start(features),
            count: 0,
            popped: 0,
            locks: 0,
        };
        trial.until_spare_voters();
        trial.fill();
        trial
    }

    /// Writes the `BYSTANDERS` and the jobs into an empty cluster, and resets the expected state.
    fn fill(&mut self) {
        let port = self.cluster.sites[0].port;
        for key in BYSTANDERS {
            assert_eq!(call(port, &format!("SET {key} kept EX 9000")), "+OK");
        }

        let jobs: Vec<_> = (0..JOBS).map(job).collect();
        for jobs in jobs.chunks(50) {
            assert!(call(port, &format!("RPUSH jobs {}", jobs.join(" "))).starts_with(':'));
        }

        self.count = 0;
        self.popped = 0;
        self.locks = 0;
    }

    fn apply_operation(&mut self) {
        let cluster = &mut self.cluster;
        let last = cluster.sites.len() - 1;
        match cluster.features.operation {
            Operation::Restart => {
                cluster.sites.iter_mut().for_each(cluster::Server::kill);
                for index in 0..=last {
                    cluster.restart(index);
                }
            }
            Operation::Restore => {
                cluster.quipu("backup backup --data paris");
                self.check_invariants();
                self.cluster.sites[0].kill();
                self.cluster.restore("paris", "backup");
                self.cluster.restart(0);
            }
            Operation::Move if cluster.features.topology == Topology::Shards => {
                cluster.add_site("lima", "--hold 1");
                let line = format!("move 0 --to 127.0.0.1:{}", cluster.sites[last + 1].port);
                cluster.quipu_at(&cluster.sites[0], &line);
            }
            Operation::Move => cluster.quipu_at(&cluster.sites[0], "home tokyo"),
            Operation::Forget => {
                let name = cluster.sites.remove(last).name;
                cluster.quipu_at(&cluster.sites[0], &format!("forget {name}"));
                cluster.add_site("lima", "");
            }
            Operation::Flush => {
                assert_eq!(call(cluster.sites[last].port, "FLUSHALL"), "+OK");
                cluster.until_everywhere("DBSIZE", ":0");
                self.fill();
            }
        }
    }

    /// Runs more increments, locks and pops, and checks them against everything that was acknowledged before.
    fn check_invariants(&mut self) {
        self.until_spare_voters();
        self.check_counts();
        self.check_locks();
        self.check_queue();
        self.check_users();
        self.check_routes();
        for key in BYSTANDERS {
            self.cluster
                .until_everywhere(&format!("GET {key}"), "\"kept\"");
        }
    }

    /// Waits until every range of every site could lose a voter. Returns at once if the home is fixed.
    fn until_spare_voters(&self) {
        if self.cluster.features.home == Home::Fixed {
            return;
        }

        for site in &self.cluster.sites {
            wait_for(&format!("a spare voter at {}", site.name), || {
                let info = call(site.port, "INFO replication");
                let mut spares = info.split("spare_voters").skip(1).peekable();
                (spares.peek().is_some() && spares.all(|rest| rest[1..].starts_with('1')))
                    .then_some(())
            });
        }
    }

    /// Increments `count` at every site, and over HTTP if that is on, and waits for the sum everywhere. With tracking,
    /// a caching client must receive an invalidation.
    fn check_counts(&mut self) {
        let cluster = &self.cluster;
        cluster.until_everywhere("EXISTS count", if self.count == 0 { ":0" } else { ":1" });
        let cache = cluster.features.has_tracking.then(|| self.caching_client());

        for site in &cluster.sites {
            let reply = call(site.port, "INCR count");
            assert!(reply.starts_with(':'), "{reply}");
            self.count += 1;
        }

        if cluster.features.has_http {
            let port = cluster.sites[1].http_port();
            let response =
                http::request_in_production(port, "POST /v1/counters/count", Some("app"));
            assert_eq!(response.status, 200, "{}", response.body);
            self.count += 1;
        }

        cluster.until_everywhere("GET count", &format!("\"{}\"", self.count));
        if let Some(mut cache) = cache {
            assert!(cache.reply().starts_with(">[\"invalidate\""));
        }
    }

    fn caching_client(&self) -> Client {
        let mut client = client(self.cluster.sites[1].port);
        client.call("HELLO 3");
        client.expect(&[("CLIENT TRACKING ON", "+OK")]);

        // A server that has just started redirects to another holder of the range until it has announced its own copy.
        let reply = client.until("GET count", |reply| !reply.starts_with("-MOVED"));
        assert!(!reply.starts_with('-'), "{reply}");
        client
    }

    /// Lets the sites race for a new lock, which exactly one must get, and for all earlier ones, which none may get.
    fn check_locks(&mut self) {
        let cluster = &self.cluster;
        // In local mode, each site would grant the lock, so only one site takes part.
        let sites = if cluster.features.mode == "local" {
            &cluster.sites[1..2]
        } else {
            &cluster.sites
        };

        for lock in 0..=self.locks {
            let command = format!("SET lock:{lock} held NX EX 9000");
            let replies: Vec<_> = std::thread::scope(|scope| {
                let racers: Vec<_> = sites
                    .iter()
                    .map(|site| scope.spawn(|| call(site.port, &command)))
                    .collect();
                racers
                    .into_iter()
                    .map(|racer| racer.join().unwrap())
                    .collect()
            });

            let count = |expected| replies.iter().filter(|reply| *reply == expected).count();
            let holders = usize::from(lock == self.locks);
            assert_eq!(
                (count("+OK"), count("$-1")),
                (holders, sites.len() - holders),
                "{command}: {replies:?}"
            );
        }

        cluster.until_everywhere(&format!("EXISTS lock:{}", self.locks), ":1");
        self.locks += 1;
    }

    /// Pops a job while the sites have no room for a second copy of the queue.
    fn check_queue(&mut self) {
        let cluster = &self.cluster;
        cluster.until_everywhere("LLEN jobs", &format!(":{}", JOBS - self.popped));

        for site in &cluster.sites {
            let info = call(site.port, "INFO memory");
            let used = info
                .split("used_memory:")
                .nth(1)
                .and_then(|rest| rest.split('\\').next())
                .unwrap();
            let limit = used.parse::<usize>().unwrap() + 500 * JOBS;
            assert_eq!(
                call(site.port, &format!("CONFIG SET maxmemory {limit}")),
                "+OK"
            );
        }

        assert_eq!(
            call(cluster.sites[1].port, "LPOP jobs"),
            format!("\"{}\"", job(self.popped))
        );
        self.popped += 1;
        cluster.until_everywhere("LLEN jobs", &format!(":{}", JOBS - self.popped));
        cluster.until_everywhere("CONFIG SET maxmemory 0", "+OK");
    }

    /// Checks that every site enforces the ACL.
    fn check_users(&self) {
        for site in &self.cluster.sites {
            let mut client = production::connect_anonymously(site.port).unwrap();
            client.expect(&[
                ("GET bar", "-NOAUTH Authentication required."),
                ("AUTH app app-password", "+OK"),
            ]);
            assert!(client.call("FLUSHALL").starts_with("-NOPERM"));
            if self.cluster.features.has_http {
                assert_eq!(
                    http::request_in_production(site.http_port(), "POST /v1/counters/count", None)
                        .status,
                    401
                );
            }
        }
    }

    /// Waits until every site can reach and authenticate all other servers.
    fn check_routes(&self) {
        for site in &self.cluster.sites {
            client(site.port).until("INFO routes", |routes| {
                routes.matches("status=").count() == routes.matches("status=ok").count()
            });
        }
    }

    /// With an elected home, kills the first site, which is usually the leader. The others must still know the locks.
    fn check_failover(&mut self) {
        if self.cluster.features.home != Home::Fixed {
            self.cluster.sites.remove(0);
            self.cluster.until_everywhere("SET lock:0 stolen NX", "$-1");
        }
    }

    /// Calls every command except `SHUTDOWN`, `SYNC` and `PSYNC` with arguments that it may not expect. This comes
    /// last, because it ruins the data.
    fn call_every_command(&self) {
        // These end the server, or reply outside the protocol.
        const SKIPPED: [&str; 3] = ["shutdown", "sync", "psync"];

        let cluster = &self.cluster;
        let port = self.cluster.sites[0].port;
        let list = call(port, "COMMAND LIST");
        let names: Vec<_> = list
            .split('"')
            .skip(1)
            .step_by(2)
            .filter(|name| !SKIPPED.contains(name))
            .collect();
        assert!(names.len() > 200, "{list}");

        for name in names {
            for arguments in ["", "bar", "count 0.01"] {
                let command = format!("{} {arguments}", name.replace('|', " "));
                let reply = client(port).try_call(&command);
                assert!(reply.is_ok(), "{command}: {reply:?}");
            }
        }
        for server in cluster.sites.iter().chain(&cluster.witness) {
            assert!(!server.log().contains("panic"), "{}", server.name);
        }
    }
}

fn job(number: usize) -> String {
    format!("{number:01000}")
}
