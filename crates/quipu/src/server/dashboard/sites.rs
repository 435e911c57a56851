//! The running sites: real servers in a temporary folder, watched by a client.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use quipu_harness::world::servers::{Cluster, Start};
use quipu_server::{Location, Remote, RemoteConnection};
use tokio::sync::watch;

use super::folder::Folder;
use super::state::{Content, Fence, NAMES, Phase, State};
use super::story::Story;
use crate::exit::Exit;
use crate::terminal::present;

/// The ports from here on belong to the sites, if they are free.
const FIRST_PORT: u16 = 7001;

/// Interval at which the sites are looked at after the page has done something.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// The number of such looks.
const QUICK_LOOKS: u32 = 40;

/// Interval at which the sites are looked at otherwise, while a page is open.
const LOOK_CALMLY: Duration = Duration::from_millis(250);

/// Number of looks within which the sites must be ready.
const START_LOOKS: u32 = 600;

/// Time after which a site that does not show its content counts as stopped.
const PATIENCE: Duration = Duration::from_secs(1);

/// Longest time for the reply to a command. A buyer waits up to 10 seconds for other sites.
const LONG_TIMEOUT: Duration = Duration::from_secs(12);

/// Longest time for the home to report a fencing token. One that is cut off never does.
const SHORT_TIMEOUT: Duration = Duration::from_millis(250);

/// The variables that each site gets.
const GIVEN: [&str; 5] = [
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

/// Releases a lock only for its holder.
const RELEASE: &str = "#!lua name=locks
redis.register_function('release', function(keys, args)
  if redis.call('GET', keys[1]) == args[1] then return redis.call('DEL', keys[1]) end
  return 0
end)";

/// Three sites, and what the page shows of them.
pub(super) struct Sites {
    cluster: Mutex<Cluster>,
    ports: Vec<u16>,
    board: Mutex<(State, Story)>,
    /// The text for the page.
    news: watch::Sender<String>,
    /// Tells the watcher that there is something to see.
    calls: Sender<()>,
    called: Mutex<Receiver<()>>,
}

impl Sites {
    /// Starts the sites, and waits until they serve.
    pub(super) fn start(folder: &Folder) -> Result<Self, Exit> {
        let sites = Self::launch(folder, Some(FIRST_PORT))?;
        if sites.become_ready(folder).is_ok() {
            return Ok(sites);
        }
        // Another program may have taken a port before its site did.
        drop(sites);
        let sites = Self::launch(folder, None)?;
        sites.become_ready(folder)?;
        Ok(sites)
    }

    fn launch(folder: &Folder, first_port: Option<u16>) -> Result<Self, Exit> {
        let program = std::env::current_exe()
            .map_err(Exit::crash)?
            .display()
            .to_string();
        // The settings of other servers of the user do not apply.
        let is_plain = |name: &str| {
            name.chars()
                .all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
        };
        let others = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        let others = others.filter(|name| {
            name.starts_with("QUIPU_") && is_plain(name) && !GIVEN.contains(&&**name)
        });
        let unset = others.fold("unset QUIPU_CONFIG".to_owned(), |line, name| {
            line + " " + &name
        });
        let command = format!(
            "{unset}\nexec '{}' serve --failover",
            program.replace('\'', r"'\''")
        );
        let start = Start {
            command,
            logs: folder.path.clone(),
            folders: folder.path.clone(),
        };
        let names = NAMES.map(str::to_owned).to_vec();
        let cluster = Cluster::start(start, names, first_port).map_err(Exit::crash)?;
        let ports = cluster.ports().to_vec();
        let (news, _) = watch::channel(String::new());
        let (calls, called) = channel();
        Ok(Self {
            cluster: Mutex::new(cluster),
            ports,
            board: Mutex::default(),
            news,
            calls,
            called: called.into(),
        })
    }

    fn become_ready(&self, folder: &Folder) -> Result<(), Exit> {
        self.wait_until(folder, |state| state.is_settled() && state.can_fail_over())?;
        self.furnish().map_err(Exit::crash)?;
        // A share replicates only once it is on disk. An earlier partition would leave a site without lamps.
        self.wait_until(folder, |state| {
            state
                .sites
                .iter()
                .map(|site| site.content.stock.1)
                .eq([4, 3, 3])
        })
    }

    #[expect(clippy::disallowed_methods, reason = "the servers run in real time")]
    fn wait_until(&self, folder: &Folder, is_ready: fn(&State) -> bool) -> Result<(), Exit> {
        let mut connections = [const { None }; 3];
        for _ in 0..START_LOOKS {
            self.look(&mut connections);
            let state = self.board().0.clone();
            // Check the process: if a site could not bind its port, another demo may answer there.
            if let Some(site) = (0..3).find(|site| !self.cluster().is_running(number(*site))) {
                let log = fs::read_to_string(folder.path.join(format!("n{site}.log")))
                    .unwrap_or_default();
                let problem = format!("{} exited during startup:\n{}", NAMES[site], log.trim_end());
                return Err(Exit::crash(problem));
            }
            if is_ready(&state) {
                return Ok(());
            }
            thread::sleep(LOOK_EVERY);
        }
        Err(Exit::crash("the sites did not become ready in time"))
    }

    /// Gives the sites ten lamps to sell, and the function that releases a lock.
    fn furnish(&self) -> io::Result<()> {
        let mut home = self.connect(0, LONG_TIMEOUT)?;
        home.ask(&["FUNCTION", "LOAD", RELEASE])?;
        home.ask(&["QUIPU.STOCK", "ADD", "lamps", "10"])?;
        NAMES[1..].iter().try_for_each(|name| {
            home.ask(&["QUIPU.STOCK", "GIVE", "lamps", "3", name])
                .map(drop)
        })
    }

    /// Kills the sites.
    pub(super) fn stop(&self) {
        self.cluster().kill();
    }

    /// Returns a receiver of the page's text.
    pub(super) fn subscribe(&self) -> watch::Receiver<String> {
        let news = self.news.subscribe();
        self.call();
        news
    }

    /// Looks at the sites for ever: often after the page has done something, and not at all while no page is open.
    pub(super) fn watch(&self) {
        let called = self.called.lock().unwrap_or_else(PoisonError::into_inner);
        let (mut connections, mut quick_looks) = ([const { None }; 3], 0);
        loop {
            self.look(&mut connections);
            let pause = if quick_looks > 0 {
                LOOK_EVERY
            } else {
                LOOK_CALMLY
            };
            let is_called = match self.news.receiver_count() {
                0 => called.recv().is_ok(),
                _ => called.recv_timeout(pause).is_ok(),
            };
            quick_looks = if is_called {
                QUICK_LOOKS
            } else {
                quick_looks.saturating_sub(1)
            };
        }
    }

    fn call(&self) {
        // The watcher ends only with this program.
        let _ = self.calls.send(());
    }

    /// Runs a command of the page at a site. Returns false if there is no such command.
    pub(super) fn run(&self, site: usize, line: &str) -> bool {
        let words: Vec<&str> = line.split_whitespace().collect();
        let Some(name) = words.first().filter(|name| COMMANDS.contains(name)) else {
            return false;
        };
        let reply = self
            .connect(site, LONG_TIMEOUT)
            .and_then(|mut connection| connection.ask(&words));
        let story = &mut self.board().1;
        match reply {
            Ok(_) if *name == "INCR" => story.count(site),
            Ok(parts) if *name == "SET" && parts.is_empty() => story.refuse(site, None),
            Err(error) if error.kind() == io::ErrorKind::Other => {
                story.refuse(site, Some(&error.to_string()));
            }
            // A site that has stopped is shown as such.
            _ => {}
        }
        self.call();
        true
    }

    /// Kills a site with `SIGKILL`. If it was the home, measures how long a decision at another site waits.
    pub(super) fn kill(&self, site: usize) {
        let state = self.board().0.clone();
        let is_survivor =
            |other: &usize| *other != site && state.sites[*other].phase == Phase::Running;
        let survivor = (0..3)
            .find(is_survivor)
            .filter(|_| state.home() == Some(site));
        let connection = survivor.and_then(|survivor| self.connect(survivor, LONG_TIMEOUT).ok());
        self.board().1.note_kill(site);
        let killed = present();
        self.cluster().kill_site(number(site));
        self.call();
        let Some(mut connection) = connection else {
            return;
        };
        self.board().0.failover = None;
        // This fails if the other sites are no majority.
        if connection
            .ask(&["SET", "failover", "1", "NX", "PX", "1"])
            .is_ok()
        {
            self.board().0.failover = Some(killed.elapsed());
        }
        self.call();
    }

    /// Starts a site that has stopped.
    pub(super) fn start_again(&self, site: usize) {
        // If this fails, the site is shown as stopped.
        let _ = self.cluster().start_again(number(site));
        self.call();
    }

    /// Cuts or heals the link between two sites.
    pub(super) fn set_cut(&self, one: usize, other: usize, is_cut: bool) {
        let pair = (one.min(other), one.max(other));
        // Lock first, so that the watcher never sees merged values while the link is still listed as cut.
        let cuts = &mut self.board().0.cuts;
        self.cluster().set_cut(number(one), number(other), is_cut);
        if is_cut {
            cuts.insert(pair)
        } else {
            cuts.remove(&pair)
        };
        self.call();
    }

    /// Looks at all sites and tells the page what has changed. `connections` are kept between two calls.
    fn look(&self, connections: &mut [Option<RemoteConnection>; 3]) {
        let looks: Vec<(Phase, Option<Content>)> = (0..3)
            .zip(connections)
            .map(|(site, connection)| self.look_at(site, connection))
            .collect();
        let mut seen = self.board().0.clone();
        let expiry = |state: &State| Some(state.sites[state.home()?].content.lock.as_ref()?.1);
        let old_expiry = expiry(&seen);
        for ((site, (phase, content)), port) in seen.sites.iter_mut().zip(looks).zip(&self.ports) {
            (site.phase, site.port) = (phase, *port);
            site.content = content.unwrap_or_else(|| std::mem::take(&mut site.content));
        }
        // The same holder may have taken the lock again.
        if seen.current_fence().is_none() || expiry(&seen) > old_expiry {
            seen.fence = self.fence(&seen).or(seen.fence);
        }
        let (state, story) = &mut *self.board();
        (state.sites, state.fence) = (seen.sites, seen.fence);
        story.observe(state);
        let mut page = state.json();
        page["story"] = story.json();
        page["common"] = story.common();
        let page = page.to_string();
        self.news.send_if_modified(|old| {
            let is_new = *old != page;
            *old = page;
            is_new
        });
    }

    /// Asks the home for the fencing token of the lock, if the lock is held.
    fn fence(&self, state: &State) -> Option<Fence> {
        let home = state.home()?;
        let Content { lock, term, .. } = &state.sites[home].content;
        let (holder, _) = lock.clone()?;
        let token = self
            .connect(home, SHORT_TIMEOUT)
            .ok()?
            .ask(&["QUIPU.FENCE", "lock"])
            .ok()?
            .pop()?;
        Some(Fence {
            holder,
            token,
            term: *term,
        })
    }

    fn look_at(
        &self,
        site: usize,
        connection: &mut Option<RemoteConnection>,
    ) -> (Phase, Option<Content>) {
        if connection.is_none() {
            *connection = self.connect(site, PATIENCE).ok();
        }
        if let Some(Ok(content)) = connection.as_mut().map(content) {
            return (Phase::Running, Some(content));
        }
        *connection = None;
        let is_running = self.cluster().is_running(number(site));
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

    fn cluster(&self) -> MutexGuard<'_, Cluster> {
        self.cluster.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn board(&self) -> MutexGuard<'_, (State, Story)> {
        self.board.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Reads what the page shows of a site.
fn content(connection: &mut RemoteConnection) -> io::Result<Content> {
    let mut ask = |line: &str| connection.ask(&line.split(' ').collect::<Vec<_>>());
    let number = |parts: &[String]| {
        parts
            .first()
            .and_then(|text| text.parse().ok())
            .unwrap_or(0)
    };
    let likes = number(&ask("GET likes")?);
    let mut cart = BTreeMap::new();
    for line in ask("HGETALL cart")?.chunks_exact(2) {
        cart.insert(line[0].clone(), number(&line[1..]));
    }
    // The reply names each number: left, here, others, lost.
    let stock = ask("QUIPU.STOCK SHOW lamps")?;
    let part = |at: usize| number(stock.get(at..).unwrap_or_default());
    let stock = (part(1), part(3));
    let holder = ask("GET lock")?.pop();
    let rest = number(&ask("PTTL lock")?);
    let lock = holder.map(|holder| (holder, u64::try_from(rest).unwrap_or(0).div_ceil(1000)));
    let info = ask("INFO replication")?.concat();
    let field = |name: &str| {
        info.lines()
            .find_map(|line| line.strip_prefix(name))
            .unwrap_or_default()
    };
    let (home, term) = (
        field("home_leader:").to_owned(),
        field("home_term:").parse().unwrap_or(0),
    );
    let voters = field("home_voters:").split_terminator(',').count();
    let up_to_date = info
        .lines()
        .filter(|line| line.contains(",link=up,lag_bytes=0,"));
    let up_to_date = up_to_date
        .filter_map(|line| Some(line.split_once("name=")?.1.split_once(',')?.0.to_owned()));
    Ok(Content {
        likes,
        cart,
        stock,
        lock,
        home,
        term,
        voters,
        up_to_date: up_to_date.collect(),
    })
}

fn number(site: usize) -> u16 {
    u16::try_from(site).unwrap_or(u16::MAX)
}
