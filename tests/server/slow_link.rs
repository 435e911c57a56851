//! The life cycle of a cluster on a slow link, under load: a migration from Redis, clean stops, and restores from old
//! backups.
//!
//! Other tests cover each of these alone. This one checks that their combination loses and repeats nothing.

use std::fs;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use quipu_testkit::{Client, Proxy, Site, wait_for};

use crate::redis::Redis;
use crate::run_quipu;

const DELAY_MS: u64 = 20;
const BYTES_PER_SECOND: u32 = 2 << 20;

/// The size of a value that keeps the link busy for half a second.
const LARGE: usize = 1 << 20;

/// A site that others reach only through its proxy.
struct ProxiedSite {
    site: Site,
    proxy: Proxy,
}

impl ProxiedSite {
    fn start(name: &str, options: &str) -> Self {
        let proxy = Proxy::slow(0, DELAY_MS, BYTES_PER_SECOND);
        let site = Site::start(
            name,
            &format!("--announce 127.0.0.1:{} {options}", proxy.port),
        );
        proxy.set_target(site.port);
        site.client().until("LPOP none", |reply| reply == "$-1");
        Self { site, proxy }
    }

    fn back_up(&self) {
        let (code, output) = run_quipu(&self.site.dir, "backup backup --data data");
        assert_eq!(code, Some(0), "{output}");
    }

    /// Stops the site cleanly and starts it again, optionally from the backup that [`Self::back_up`] has made.
    fn restart(&mut self, from_backup: bool) {
        assert_eq!(self.site.stop(), Some(0));
        if from_backup {
            let directory = self.site.dir.path();
            fs::remove_dir_all(directory.join("data")).unwrap();
            fs::rename(directory.join("backup"), directory.join("data")).unwrap();
        }
        self.site.restart();
        self.proxy.set_target(self.site.port);
    }
}

/// Clients of both sites, and everything that the servers have acknowledged to them.
#[derive(Default)]
struct Load {
    ports: [AtomicU16; 2],
    is_over: AtomicBool,
    next_job: AtomicU64,
    pushed: Mutex<Vec<String>>,
    popped: Mutex<Vec<String>>,
    increments: AtomicU64,
}

impl Load {
    /// Repeats `work` at a site until the end, and reconnects after each stop.
    #[expect(clippy::disallowed_methods, reason = "servers run in real time")]
    fn repeat(&self, site: usize, work: fn(&Self, &mut Client) -> std::io::Result<()>) {
        while !self.is_over.load(SeqCst) {
            let mut client = Client::try_connect(self.ports[site].load(SeqCst));
            loop {
                std::thread::sleep(Duration::from_millis(20));
                if self.is_over.load(SeqCst)
                    || !client
                        .as_mut()
                        .is_ok_and(|client| work(self, client).is_ok())
                {
                    break;
                }
            }
        }
    }

    fn produce(&self, client: &mut Client) -> std::io::Result<()> {
        let job = self.next_job.fetch_add(1, SeqCst);
        if client
            .try_call(&format!("RPUSH jobs {job}"))?
            .starts_with(':')
        {
            self.pushed.lock().unwrap().push(job.to_string());
        }
        if client.try_call("INCR n")?.starts_with(':') {
            self.increments.fetch_add(1, SeqCst);
        }
        Ok(())
    }

    fn consume(&self, client: &mut Client) -> std::io::Result<()> {
        let reply = client.try_call("BLPOP jobs 0.3")?;
        if let Some(job) = reply.strip_prefix("*[\"jobs\" \"") {
            self.popped
                .lock()
                .unwrap()
                .push(job.trim_end_matches("\"]").to_owned());
        }
        Ok(())
    }

    fn wait_for_progress(&self) {
        let before = self.popped.lock().unwrap().len();
        wait_for("more jobs", || {
            (self.popped.lock().unwrap().len() > before + 10).then_some(())
        });
    }
}

/// Ends the load, also if the test fails.
struct LoadGuard<'a>(&'a Load);

impl Drop for LoadGuard<'_> {
    fn drop(&mut self) {
        self.0.is_over.store(true, SeqCst);
    }
}

/// Returns a `SET` of [`LARGE`] bytes in RESP, without the final line break, which the client appends.
fn set_large(key: &str) -> String {
    format!(
        "*3\r\n$3\r\nSET\r\n${}\r\n{key}\r\n${LARGE}\r\n{}",
        key.len(),
        "x".repeat(LARGE)
    )
}

/// Makes the site a replica of a Redis over a slow link, and promotes it while the extension of a TTL is in transit.
fn migrate(site: &Site) {
    let redis = Redis::start_with(&["--repl-diskless-sync-delay", "0"]);
    let proxy = Proxy::slow(redis.port, DELAY_MS, BYTES_PER_SECOND);
    let mut source = Client::connect(redis.port);

    let mut client = site.client();
    client.expect(&[(&format!("REPLICAOF 127.0.0.1 {}", proxy.port), "+OK")]);
    client.until("INFO replication", |info| {
        info.contains("master_link_status:up")
    });

    // The large value delays the new TTL until after the old one.
    source.pipeline(&[
        "SET session x PX 300".to_owned(),
        set_large("blob"),
        "EXPIRE session 5000".to_owned(),
    ]);
    client.expect(&[("REPLICAOF NO ONE", "+OK")]);
}

/// Acquires a lock, and returns its fencing token.
fn acquire_lock(site: &Site, lock: usize) -> u64 {
    let mut client = site.client();
    client.until(&format!("SET lock:{lock} x NX"), |reply| {
        !reply.starts_with('-')
    });
    client.until(&format!("QUIPU.FENCE lock:{lock}"), |reply| {
        reply.starts_with(':')
    })[1..]
        .parse()
        .unwrap()
}

#[test]
#[ignore = "needs redis-server"]
fn nothing_is_lost_or_repeated_through_a_migration_stops_and_restores() {
    let paris = ProxiedSite::start("paris", "");
    let tokyo = ProxiedSite::start("tokyo", &format!("--peer 127.0.0.1:{}", paris.proxy.port));
    let mut sites = [paris, tokyo];
    let load = Load::default();
    migrate(&sites[1].site);

    // Each step is the index of the site that restarts, and whether it does so from its backup. A clean stop hands the
    // home over, so in the last two steps the site has just become the home.
    let steps = [(1, false), (0, false), (1, true), (0, true)];
    std::thread::scope(|scope| {
        let load = &load;
        let _guard = LoadGuard(load);
        for (index, distant) in sites.iter().enumerate() {
            distant.back_up();
            load.ports[index].store(distant.site.port, SeqCst);
            for work in [Load::produce, Load::consume, Load::consume, Load::consume] {
                scope.spawn(move || load.repeat(index, work));
            }
        }

        let mut token = acquire_lock(&sites[0].site, steps.len());
        for (step, (index, from_backup)) in steps.into_iter().enumerate() {
            load.wait_for_progress();
            sites[index]
                .site
                .client()
                .expect(&[(&set_large(&format!("large:{step}")), "+OK")]);
            sites[index].restart(from_backup);
            load.ports[index].store(sites[index].site.port, SeqCst);

            let previous = std::mem::replace(&mut token, acquire_lock(&sites[index].site, step));
            assert!(
                token > previous,
                "step {step}: the token {token} follows {previous}"
            );
        }
    });

    let mut pushed = load.pushed.into_inner().unwrap();
    let mut popped = load.popped.into_inner().unwrap();
    for ProxiedSite { site, .. } in &sites {
        let mut client = site.client();
        client.until("GET n", |reply| {
            reply == format!("\"{}\"", load.increments.load(SeqCst))
        });
        client.until(
            "EXISTS session blob large:0 large:1 large:2 large:3",
            |reply| reply == ":6",
        );
        // A pop at the home waits for everything that this site has.
        let rest = client.until("LPOP jobs 100000", |reply| !reply.starts_with('-'));
        popped.extend(rest.split('"').skip(1).step_by(2).map(str::to_owned));
    }

    pushed.sort_unstable();
    popped.sort_unstable();
    assert_eq!(pushed, popped);
}
