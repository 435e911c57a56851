//! The demo's sites: three `quipu serve` processes in a temporary directory, the page's actions on them, and polling.
//!
//! The demo's data are a counter of likes, a cart, a stock of lamps and a lock.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use quipu_server::info::{Connectivity, ServerStatus};
use quipu_server::{Location, Remote, RemoteConnection};
use tokio::sync::watch;

use super::cluster::Cluster;
use super::error::DashboardError;
use super::state::{Content, Fence, NAMES, Phase, State};
use super::story::Story;
use super::temp_dir::TempDir;
use crate::units::now;

/// The first of the sites' consecutive ports, if those are free.
const FIRST_PORT: u16 = 7001;

/// The polling interval after an action on the page.
const FAST_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The number of fast polls after an action.
const FAST_POLLS: u32 = 40;

/// The polling interval at other times, while a page is open.
const SLOW_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The number of polls within which the sites must be ready.
const STARTUP_POLLS: u32 = 600;

/// The timeout of a poll. A site that does not answer counts as starting while its process runs.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);

/// The timeout of a command. Taking from the stock can wait up to 10 seconds for other sites.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(12);

/// The timeout of `QUIPU.FENCE`. It is short, because a partitioned home never answers.
const FENCE_TIMEOUT: Duration = Duration::from_millis(250);

/// The environment variables that the cluster sets for each site.
const SITE_VARIABLES: [&str; 5] = [
    "QUIPU_SITE",
    "QUIPU_PORT",
    "QUIPU_DATA",
    "QUIPU_PEER",
    "QUIPU_ANNOUNCE",
];

/// The commands that the page may send.
const COMMANDS: [&str; 7] = [
    "INCR",
    "HINCRBY",
    "HDEL",
    "QUIPU.STOCK",
    "SET",
    "FCALL",
    "SHUTDOWN",
];

/// A Redis function that deletes a lock only if the caller holds it.
const RELEASE: &str = "#!lua name=locks
redis.register_function('release', function(keys, args)
  if redis.call('GET', keys[1]) == args[1] then return redis.call('DEL', keys[1]) end
  return 0
end)";

/// The three running sites, and their state as the page shows it.
pub(super) struct Sites {
    cluster: Mutex<Box<dyn Cluster>>,
    ports: Vec<u16>,
    /// The page's view of the sites.
    board: Mutex<(State, Story)>,
    /// The page's state, as JSON.
    updates: watch::Sender<String>,
    /// Wakes the polling thread.
    wake_sender: Sender<()>,
    wake_receiver: Mutex<Receiver<()>>,
}

impl Sites {
    /// Starts the sites, and waits until they serve.
    pub(super) fn start<C: Cluster>(dir: &TempDir) -> Result<Self, DashboardError> {
        let sites = Self::launch::<C>(dir, Some(FIRST_PORT))?;
        if sites.initialize(dir).is_ok() {
            return Ok(sites);
        }

        // Another program may have taken a port before its site did.
        drop(sites);
        let sites = Self::launch::<C>(dir, None)?;
        sites.initialize(dir)?;
        Ok(sites)
    }

    /// Spawns the servers, without waiting for them. Without `first_port`, they get any free ports.
    fn launch<C: Cluster>(dir: &TempDir, first_port: Option<u16>) -> Result<Self, DashboardError> {
        let program = std::env::current_exe()?.display().to_string();

        // Unset the user's own `QUIPU_*` variables, which are meant for other servers.
        let is_plain = |name: &str| {
            name.chars()
                .all(|character| character.is_ascii_alphanumeric() || character == '_')
        };
        let others = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        let others = others.filter(|name| {
            name.starts_with("QUIPU_") && is_plain(name) && !SITE_VARIABLES.contains(&&**name)
        });
        let unset = others.fold("unset QUIPU_CONFIG".to_owned(), |line, name| {
            line + " " + &name
        });
        let command = format!(
            "{unset}\nexec '{}' serve --merge likes cart lamps",
            program.replace('\'', r"'\''")
        );

        let names = NAMES.map(str::to_owned).to_vec();
        let cluster =
            C::start(command, names, &dir.path, first_port).map_err(DashboardError::Launch)?;
        let ports = cluster.ports().to_vec();
        let (updates, _) = watch::channel(String::new());
        let (wake_sender, wake_receiver) = channel();
        Ok(Self {
            cluster: Mutex::new(Box::new(cluster)),
            ports,
            board: Mutex::default(),
            updates,
            wake_sender,
            wake_receiver: wake_receiver.into(),
        })
    }

    /// Waits until the sites are linked and have elected a home, and loads the demo's data.
    fn initialize(&self, dir: &TempDir) -> Result<(), DashboardError> {
        self.wait_until(dir, |state| state.is_settled() && state.can_fail_over())?;
        self.load_demo_data()?;
        // A site's share of the stock replicates only once it is on disk. A partition before that would leave a site
        // without lamps.
        self.wait_until(dir, |state| {
            state
                .sites
                .iter()
                .map(|site| site.content.own_stock)
                .eq([4, 3, 3])
        })
    }

    /// Polls until `is_ready` returns true. Fails if a site exits, or after [`STARTUP_POLLS`] polls.
    #[expect(clippy::disallowed_methods, reason = "the servers run in real time")]
    fn wait_until(
        &self,
        dir: &TempDir,
        is_ready: fn(&State) -> bool,
    ) -> Result<(), DashboardError> {
        let mut connections = [const { None }; 3];
        for _ in 0..STARTUP_POLLS {
            self.poll(&mut connections);
            let state = self.board().0.clone();
            // Check the process: if a site could not bind its port, another demo may answer there.
            if let Some(site) = (0..3).find(|site| !self.cluster().is_running(node_index(*site))) {
                let log =
                    fs::read_to_string(dir.path.join(format!("n{site}.log"))).unwrap_or_default();
                return Err(DashboardError::Exited {
                    site: NAMES[site],
                    log: log.trim_end().to_owned(),
                });
            }
            if is_ready(&state) {
                return Ok(());
            }
            thread::sleep(FAST_POLL_INTERVAL);
        }

        Err(DashboardError::NotReady)
    }

    /// Gives the sites ten lamps to sell, and the function that releases a lock.
    fn load_demo_data(&self) -> io::Result<()> {
        let mut home = self.connect(0, COMMAND_TIMEOUT)?;
        home.call(&["FUNCTION", "LOAD", RELEASE])?;
        home.call(&["QUIPU.STOCK", "ADD", "lamps", "10"])?;
        NAMES[1..].iter().try_for_each(|name| {
            home.call(&["QUIPU.STOCK", "GIVE", "lamps", "3", name])
                .map(drop)
        })
    }

    /// Kills the sites.
    pub(super) fn stop(&self) {
        let mut cluster = self.cluster();
        for site in 0..NAMES.len() {
            cluster.kill(node_index(site));
        }
    }

    /// Returns a receiver of the page's state as JSON, and wakes the polling thread.
    pub(super) fn subscribe(&self) -> watch::Receiver<String> {
        let updates = self.updates.subscribe();
        self.wake_poller();
        updates
    }

    /// Polls the sites forever: often after an action on the page, and not at all while no page is open.
    pub(super) fn poll_forever(&self) {
        let wake_receiver = self
            .wake_receiver
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let mut connections = [const { None }; 3];
        let mut fast_polls = 0;
        loop {
            self.poll(&mut connections);

            let pause = if fast_polls > 0 {
                FAST_POLL_INTERVAL
            } else {
                SLOW_POLL_INTERVAL
            };
            let was_woken = match self.updates.receiver_count() {
                0 => wake_receiver.recv().is_ok(),
                _ => wake_receiver.recv_timeout(pause).is_ok(),
            };
            fast_polls = if was_woken {
                FAST_POLLS
            } else {
                fast_polls.saturating_sub(1)
            };
        }
    }

    fn wake_poller(&self) {
        // The polling thread ends only with this program.
        let _ = self.wake_sender.send(());
    }

    /// Runs a command of the page at a site, and records a like or a rejection in the story.
    ///
    /// Returns false if the command is not in [`COMMANDS`], and otherwise true, even if it fails.
    pub(super) fn run_command(&self, site: usize, line: &str) -> bool {
        let args: Vec<&str> = line.split_whitespace().collect();
        let Some(name) = args.first().filter(|name| COMMANDS.contains(name)) else {
            return false;
        };

        let reply = self
            .connect(site, COMMAND_TIMEOUT)
            .and_then(|mut connection| connection.call(&args));
        let story = &mut self.board().1;
        match reply {
            Ok(_) if *name == "INCR" => story.record_like(site),
            Ok(parts) if *name == "SET" && parts.is_empty() => story.record_rejection(site, None),
            Err(error) if error.kind() == io::ErrorKind::Other => {
                story.record_rejection(site, Some(&error.to_string()));
            }
            // A site that has stopped is shown as such.
            _ => {}
        }

        self.wake_poller();
        true
    }

    /// Kills a site with `SIGKILL`. If it was the home, blocks until a decision succeeds or fails at another
    /// site, and records a success as the failover time.
    pub(super) fn kill(&self, site: usize) {
        let state = self.board().0.clone();
        let is_survivor =
            |other: &usize| *other != site && state.sites[*other].phase == Phase::Running;
        let survivor = if state.home() == Some(site) {
            (0..3).find(is_survivor)
        } else {
            None
        };
        let connection = survivor.and_then(|survivor| self.connect(survivor, COMMAND_TIMEOUT).ok());

        self.board().1.record_kill(site);
        let killed = now();
        self.cluster().kill(node_index(site));
        self.wake_poller();

        let Some(mut connection) = connection else {
            return;
        };
        self.board().0.failover = None;
        // This fails if the other sites are not a majority.
        if connection
            .call(&["SET", "failover", "1", "NX", "PX", "1"])
            .is_ok()
        {
            self.board().0.failover = Some(killed.elapsed());
        }
        self.wake_poller();
    }

    /// Starts a site that has stopped.
    pub(super) fn restart(&self, site: usize) {
        // If this fails, the site is shown as stopped.
        let _ = self.cluster().restart(node_index(site));
        self.wake_poller();
    }

    /// Cuts or heals the link between two sites.
    pub(super) fn set_cut(&self, one: usize, other: usize, is_cut: bool) {
        let pair = (one.min(other), one.max(other));
        // Lock first, so that the polling thread never sees merged values while the link is still listed as cut.
        let cuts = &mut self.board().0.cuts;
        self.cluster()
            .set_cut(node_index(one), node_index(other), is_cut);
        if is_cut {
            cuts.insert(pair);
        } else {
            cuts.remove(&pair);
        }
        self.wake_poller();
    }

    /// Polls all sites, and sends the page its state if that has changed. `connections` are kept between two calls.
    fn poll(&self, connections: &mut [Option<RemoteConnection>; 3]) {
        let results: Vec<(Phase, Option<Content>)> = (0..3)
            .zip(connections)
            .map(|(site, connection)| self.poll_site(site, connection))
            .collect();

        let mut polled = self.board().0.clone();
        let lock_ttl = |state: &State| Some(state.sites[state.home()?].content.lock.as_ref()?.1);
        let old_ttl = lock_ttl(&polled);
        for ((site, (phase, content)), port) in
            polled.sites.iter_mut().zip(results).zip(&self.ports)
        {
            site.phase = phase;
            site.port = *port;
            if let Some(content) = content {
                site.content = content;
            }
        }

        // A longer TTL means that the lock was taken again, possibly by the same holder.
        if polled.current_fence().is_none() || lock_ttl(&polled) > old_ttl {
            polled.fence = self.fetch_fence(&polled).or(polled.fence);
        }

        let (state, story) = &mut *self.board();
        state.sites = polled.sites;
        state.fence = polled.fence;
        story.observe(state);

        let mut page = state.json();
        page["story"] = story.json();
        page["common"] = story.common();
        let page = page.to_string();
        self.updates.send_if_modified(|old| {
            let is_new = *old != page;
            *old = page;
            is_new
        });
    }

    /// Asks the home for the fencing token of the lock, if the lock is held.
    fn fetch_fence(&self, state: &State) -> Option<Fence> {
        let home = state.home()?;
        let Content { lock, term, .. } = &state.sites[home].content;
        let (holder, _) = lock.clone()?;
        let token = self
            .connect(home, FENCE_TIMEOUT)
            .ok()?
            .call(&["QUIPU.FENCE", "lock"])
            .ok()?
            .pop()?;
        Some(Fence {
            holder,
            token,
            term: *term,
        })
    }

    /// Returns a site's phase, and its content if it answers. Opens `connection` if needed, and drops it on an error.
    fn poll_site(
        &self,
        site: usize,
        connection: &mut Option<RemoteConnection>,
    ) -> (Phase, Option<Content>) {
        if connection.is_none() {
            // The page shows each site's own copy of the lock, although that key is strong.
            let opened = self.connect(site, POLL_TIMEOUT).ok();
            *connection = opened.and_then(|mut it| it.call(&["READONLY"]).is_ok().then_some(it));
        }
        if let Some(Ok(content)) = connection.as_mut().map(fetch_content) {
            return (Phase::Running, Some(content));
        }

        *connection = None;
        let is_running = self.cluster().is_running(node_index(site));
        (
            if is_running {
                Phase::Starting
            } else {
                Phase::Stopped
            },
            None,
        )
    }

    fn connect(&self, site: usize, timeout: Duration) -> io::Result<RemoteConnection> {
        let mut connection =
            Remote::new(Location::Tcp(format!("127.0.0.1:{}", self.ports[site]))).open()?;
        connection.set_timeout(timeout)?;
        Ok(connection)
    }

    fn cluster(&self) -> MutexGuard<'_, Box<dyn Cluster>> {
        self.cluster.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn board(&self) -> MutexGuard<'_, (State, Story)> {
        self.board.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Reads the values and the replication state of a site.
fn fetch_content(connection: &mut RemoteConnection) -> io::Result<Content> {
    let mut overwritten = BTreeSet::new();
    let mut read =
        |key: &'static str, command: &[&str]| match connection.call(&[command, &[key]].concat()) {
            Err(error) if error.to_string().starts_with("WRONGTYPE") => {
                overwritten.insert(key);
                Ok(Vec::new())
            }
            reply => reply,
        };
    let number = |parts: &[String]| {
        parts
            .first()
            .and_then(|text| text.parse().ok())
            .unwrap_or(0)
    };

    let likes = number(&read("likes", &["GET"])?);
    let mut cart = BTreeMap::new();
    for line in read("cart", &["HGETALL"])?.as_chunks::<2>().0 {
        cart.insert(line[0].clone(), number(&line[1..]));
    }

    // The reply names each number: left, here, others, lost.
    let stock = read("lamps", &["QUIPU.STOCK", "SHOW"])?;
    let part = |at: usize| number(stock.get(at..).unwrap_or_default());

    let holder = read("lock", &["GET"])?.pop();
    let ttl_ms = number(&read("lock", &["PTTL"])?);
    let lock = holder.map(|holder| (holder, u64::try_from(ttl_ms).unwrap_or(0).div_ceil(1000)));

    let status: ServerStatus = connection.call(&["INFO"])?.concat().parse()?;
    let peers = status.peers.into_iter();
    let up_to_date = peers.filter(|peer| peer.link == Connectivity::Up && peer.lag_bytes == 0);

    Ok(Content {
        likes,
        cart,
        total_stock: part(1),
        own_stock: part(3),
        lock,
        overwritten,
        home: status.home_leader.unwrap_or_default(),
        // There is no term before the first election.
        term: status.home_term.unwrap_or(0),
        voters: status.home_voters.len(),
        up_to_date: up_to_date.map(|peer| peer.name).collect(),
    })
}

/// Converts the index of a site to the type that [`Cluster`] uses.
fn node_index(site: usize) -> u16 {
    u16::try_from(site).unwrap_or(u16::MAX)
}
