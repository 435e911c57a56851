//! Queries all sites of a cluster for `quipu doctor`, and parses their replies into a [`Survey`].

use std::io;
use std::ops::RangeInclusive;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use quipu_server::info::{Connectivity, PeerInfo, ServerStatus, StatusError};
use quipu_server::{Mode, RaceKind, Role};

use crate::connection::Access;
use crate::error::AdminError;
use crate::sites::{Election, LostUnits};
use crate::units::now;

/// The time within which a site must answer all requests.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The state of a cluster, as its sites report it.
#[derive(Default)]
pub struct Survey {
    /// The sites that have answered, beginning with `--server`.
    pub(super) sites: Vec<SiteStatus>,
    /// The members that have not answered.
    pub(super) unanswered: Vec<SilentSite>,
    /// The login and the TLS settings with which the sites were queried.
    pub(super) access: Option<Access>,
}

/// A member that has not answered.
pub(super) struct SilentSite {
    pub(super) name: String,
    pub(super) address: String,
    pub(super) reason: String,
}

/// The answers of one site.
#[derive(Default)]
pub(super) struct SiteStatus {
    pub(super) address: String,
    /// The fields of `INFO`.
    pub(super) info: ServerStatus,
    /// The lower and upper bound of the site's clock at the start of the survey, in milliseconds since 1970.
    pub(super) clock: Option<RangeInclusive<u64>>,
    pub(super) races: Vec<RaceEntry>,
    pub(super) lost_stock: LostUnits,
    /// The consistency mode of each prefix.
    pub(super) modes: Vec<(String, Mode)>,
    /// The names and addresses of the other servers. Those of other ranges have no name.
    pub(super) others: Vec<(String, String)>,
    /// The reasons why the site was checked only in part, such as commands that it has rejected.
    pub(super) gaps: Vec<String>,
}

/// The races of one kind on keys with one prefix, and the latest as an example.
#[derive(Clone)]
pub(super) struct RaceEntry {
    pub(super) prefix: String,
    pub(super) kind: RaceKind,
    pub(super) count: u64,
    pub(super) key: String,
    /// The member or field of the key that both sites wrote, or an empty text.
    pub(super) member: String,
    /// The two sites of the example.
    pub(super) sites: [String; 2],
    pub(super) age_ms: u64,
}

impl Survey {
    /// Queries a server, and then in parallel all other servers that it names. Fails if the first does not answer.
    ///
    /// With `reset_races`, each site in the survey clears its races after it has reported them.
    pub fn collect(access: &Access, reset_races: bool) -> Result<Self, AdminError> {
        let start = now();
        let fetch = move |access: &Access| SiteStatus::fetch(access, start);
        let first = Probe::spawn(access.clone(), fetch).wait()?;

        let spawn = |(name, address): &(String, String)| {
            (
                name.clone(),
                Probe::spawn(access.with_address(address), fetch),
            )
        };
        let probes: Vec<_> = first.others.iter().map(spawn).collect();

        let mut survey = Self {
            sites: vec![first],
            unanswered: Vec::new(),
            access: Some(access.clone()),
        };
        for (name, probe) in probes {
            let address = probe.address.clone();
            let reason = match probe.wait() {
                Ok(site) if name.is_empty() || site.name() == name => {
                    // One server can be listed under several addresses.
                    if survey
                        .sites
                        .iter()
                        .all(|known| known.info.run_id != site.info.run_id)
                    {
                        survey.sites.push(site);
                    }
                    continue;
                }
                Ok(site) => format!(
                    "{address} is the address of {} on this machine",
                    site.name()
                ),
                Err(error) => error.to_string(),
            };
            let name = if name.is_empty() {
                address.clone()
            } else {
                name
            };
            survey.unanswered.push(SilentSite {
                name,
                address,
                reason,
            });
        }

        // Only now is it known which replies are reported.
        if reset_races {
            survey.reset_races(access);
        }
        Ok(survey)
    }

    /// Clears the races of all sites in parallel, and records the races that each has cleared. `access` leads to the
    /// first site. A site that fails keeps the races of its earlier reply, and gets an entry in `gaps`.
    fn reset_races(&mut self, access: &Access) {
        let reset = |access: &Access| access.call(&["QUIPU.RACES", "RESET"]);
        let mut probes = Vec::new();
        for (index, site) in self.sites.iter_mut().enumerate() {
            if site.is_witness() {
                continue;
            }
            // The first address may be a Unix socket.
            let access = if index == 0 {
                access.clone()
            } else {
                access.with_address(&site.address)
            };
            probes.push((site, Probe::spawn(access, reset)));
        }

        for (site, probe) in probes {
            match probe.wait() {
                Ok(races) => site.races = parse_races(&races, site.name()),
                Err(error) => site.gaps.push(format!("QUIPU.RACES RESET fails: {error}")),
            }
        }
    }

    /// Returns the election of each range, as the first site that holds it sees it.
    pub(super) fn elections(&self) -> Vec<Election> {
        let mut all: Vec<_> = self.sites.iter().flat_map(SiteStatus::elections).collect();
        all.sort_by_key(Election::range);
        all.dedup_by_key(|election| election.range());
        all
    }

    /// Returns the names of the sites that pass a test, separated by commas, or `None` if there is none.
    pub(super) fn names_where(&self, test: impl Fn(&SiteStatus) -> bool) -> Option<String> {
        let names: Vec<_> = self
            .sites
            .iter()
            .filter(|site| test(site))
            .map(SiteStatus::name)
            .collect();
        (!names.is_empty()).then(|| names.join(", "))
    }
}

/// The queries to one site. They run on a thread, because connecting to an unreachable host can block for minutes.
struct Probe<T> {
    address: String,
    answer: Receiver<Result<T, AdminError>>,
    deadline: Instant,
}

impl<T: Send + 'static> Probe<T> {
    fn spawn(
        access: Access,
        query: impl FnOnce(&Access) -> io::Result<T> + Send + 'static,
    ) -> Self {
        let (sender, answer) = channel();
        let address = access.address();
        std::thread::spawn(move || {
            let result = query(&access).map_err(|error| access.failed(error));
            // After the deadline, nobody waits for the answer.
            let _ = sender.send(result);
        });

        Self {
            address,
            answer,
            deadline: now() + TIMEOUT,
        }
    }

    /// Waits for the result until the deadline.
    fn wait(self) -> Result<T, AdminError> {
        let timeout = self.deadline.saturating_duration_since(now());
        match self.answer.recv_timeout(timeout) {
            Ok(result) => result,
            Err(_) => Err(AdminError::NoAnswer {
                address: self.address,
                timeout: TIMEOUT,
            }),
        }
    }
}

impl SiteStatus {
    /// Returns the longest prefix of a key that has a mode, and that mode. Without one, `""` and the default mode.
    pub(super) fn mode_of(&self, key: &str) -> (&str, Mode) {
        let entries = self
            .modes
            .iter()
            .filter(|(prefix, _)| key.starts_with(prefix));
        let entry = entries.max_by_key(|(prefix, _)| prefix.len());
        entry.map_or(("", Mode::default()), |(prefix, mode)| (prefix, *mode))
    }

    /// Queries a site for its `INFO`, members, modes and races. `start` is the start of the survey.
    fn fetch(access: &Access, start: Instant) -> io::Result<Self> {
        // A starting server shows its progress to anybody, and lets a login wait.
        if let Some(Ok(info)) = access.anonymous().map(|it| it.call(&["INFO", "server"]))
            && let Err(error @ StatusError::Starting { .. }) = info.concat().parse::<ServerStatus>()
        {
            return Err(error.into());
        }

        let elapsed = || u64::try_from((now() - start).as_millis()).unwrap_or(u64::MAX);
        let sent = elapsed();
        let everything = access.call(&["INFO", "everything"])?.concat();
        let received = elapsed();

        let mut site = Self {
            address: access.address(),
            info: everything.parse()?,
            ..Self::default()
        };

        if let Some(time) = site.info.server_time_usec.map(|micros| micros / 1000) {
            // The site has read its clock between these two times.
            site.clock = Some(time.saturating_sub(received)..=time.saturating_sub(sent));
        }

        // The server probes its routes before it replies.
        let routes = site.call(access, &["INFO", "routes"])?;
        site.info = (everything + &routes.concat()).parse()?;
        if site.is_witness() {
            // A witness has no keys, so it has no members, modes or races to ask for.
            return Ok(site);
        }

        let members = site.call(access, &["QUIPU.MEMBERS"])?;
        for [name, address, state] in members.as_chunks().0 {
            if state != "this site" {
                site.add_other(name, address);
            }
        }
        if site.info.cluster_enabled {
            let nodes = site.call(access, &["CLUSTER", "NODES"])?.concat();
            let others = nodes.lines().filter(|node| !node.contains("myself"));
            for address in others.filter_map(|node| node.split([' ', '@']).nth(1)) {
                site.add_other("", address);
            }

            for address in site.info.servers_of_other_regions.clone() {
                site.add_other("", &address);
            }
        }

        site.lost_stock = LostUnits::parse(&site.call(access, &["QUIPU.LOST"])?);

        let modes = site.call(access, &["QUIPU.CONSISTENCY"])?;
        let mode = |[prefix, mode]: &[String; 2]| {
            Some((
                prefix.strip_suffix('*').unwrap_or(prefix).to_owned(),
                mode.parse().ok()?,
            ))
        };
        site.modes = modes.as_chunks().0.iter().filter_map(mode).collect();

        let races = site.call(access, &["QUIPU.RACES"])?;
        site.races = parse_races(&races, site.name());
        Ok(site)
    }

    /// Sends a command. An error reply is recorded in `gaps`, and counts as an empty reply.
    fn call(&mut self, access: &Access, args: &[&str]) -> io::Result<Vec<String>> {
        access.call(args).or_else(|error| {
            if error.kind() != io::ErrorKind::Other {
                return Err(error);
            }
            self.gaps.push(format!("{} fails with {error}", args[0]));
            Ok(Vec::new())
        })
    }

    /// Records another server, unless its address is already listed.
    fn add_other(&mut self, name: &str, address: &str) {
        if self.others.iter().all(|(_, known)| known != address) {
            self.others.push((name.to_owned(), address.to_owned()));
        }
    }

    pub(super) fn name(&self) -> &str {
        &self.info.site
    }

    /// Returns the name, or the address of a sharded server, because the processes of one machine have the same name.
    pub(super) fn server_name(&self) -> &str {
        if self.info.cluster_enabled {
            &self.address
        } else {
            self.name()
        }
    }

    /// Returns true if the site has lost its shared log, or has not reached it yet.
    pub(super) fn lacks_shared_log(&self) -> bool {
        let link = self.info.shared_log.as_ref().map(|log| log.link);
        self.info.shared_log_problem.is_some() || link == Some(Connectivity::Down)
    }

    pub(super) fn is_witness(&self) -> bool {
        self.info.site_role == Some(Role::Witness)
    }

    pub(super) fn is_read_replica(&self) -> bool {
        self.info.slave_read_only == Some(true)
    }

    /// Returns the site's view of the elected home, in each range that has one.
    pub(super) fn elections(&self) -> Vec<Election> {
        Election::all_of(&self.info)
    }

    /// Returns the other members to which the site's link is in this state.
    pub(super) fn peers(&self, link: Connectivity) -> impl Iterator<Item = &PeerInfo> {
        self.info.peers.iter().filter(move |peer| peer.link == link)
    }
}

/// Parses a site's reply to `QUIPU.RACES`. Skips unknown fields and kinds, which a later release may add.
pub(super) fn parse_races(reply: &[String], site: &str) -> Vec<RaceEntry> {
    let parse = |pairs: &[[String; 2]]| {
        let field = |wanted| {
            pairs
                .iter()
                .find(|[name, _]| name == wanted)
                .map(|[_, value]| value.clone())
        };
        Some(RaceEntry {
            prefix: field("prefix")?,
            kind: field("kind")?.parse().ok()?,
            count: field("count")?.parse().ok()?,
            key: field("key")?,
            member: field("member")?,
            sites: [site.to_owned(), field("site")?],
            age_ms: field("age-ms")?.parse().ok()?,
        })
    };

    // The reply is a flat list of names and values. Each entry begins with `prefix`.
    reply
        .as_chunks()
        .0
        .chunk_by(|_, [name, _]| name != "prefix")
        .filter_map(parse)
        .collect()
}
