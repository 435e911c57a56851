//! Queries all sites of a cluster for `quipu doctor`, and parses their replies into a [`Survey`].

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use quipu_server::{Mode, RaceKind};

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
    pub(super) info: BTreeMap<String, String>,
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
                        .all(|known| known.text("run_id") != site.text("run_id"))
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
            if site.is_witness() || !site.counts_races() {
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

    /// Returns the status of a site that has only answered `INFO`.
    pub(super) fn new(address: String, info: &str) -> Self {
        let mut site = Self {
            address,
            ..Self::default()
        };
        site.add_info(info);
        site
    }

    fn add_info(&mut self, info: &str) {
        let fields = info.lines().filter_map(|line| line.split_once(':'));
        self.info
            .extend(fields.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }

    /// Queries a site for its `INFO`, members, modes and races. `start` is the start of the survey.
    fn fetch(access: &Access, start: Instant) -> io::Result<Self> {
        // A starting server shows its progress to anybody, and lets a login wait.
        if let Some(Ok(info)) = access.anonymous().map(|it| it.call(&["INFO", "server"])) {
            Self::new(access.address(), &info.concat()).check_started()?;
        }

        let elapsed = || u64::try_from((now() - start).as_millis()).unwrap_or(u64::MAX);
        let sent = elapsed();
        let info = access.call(&["INFO", "everything"])?;
        let received = elapsed();

        let mut site = Self::new(access.address(), &info.concat());
        site.check_started()?;
        if site.text("quipu_version").is_empty() {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "the server is not Quipu",
            ));
        }

        let time = site.number("server_time_usec") / 1000;
        if time > 0 {
            // The site has read its clock between these two times.
            site.clock = Some(time.saturating_sub(received)..=time.saturating_sub(sent));
        }

        // The server probes its routes before it replies. Releases up to 0.1.5 reply with an empty text.
        let routes = site.call(access, &["INFO", "routes"])?;
        site.add_info(&routes.concat());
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
        if site.is_set("cluster_enabled") {
            let nodes = site.call(access, &["CLUSTER", "NODES"])?.concat();
            let others = nodes.lines().filter(|node| !node.contains("myself"));
            for address in others.filter_map(|node| node.split([' ', '@']).nth(1)) {
                site.add_other("", address);
            }

            let distant = site.text("servers_of_other_regions").to_owned();
            for address in distant.split_terminator(',') {
                site.add_other("", address);
            }
        }

        // Releases up to 0.1.5 lack the command.
        if site.info.contains_key("stock_lost_units") {
            site.lost_stock = LostUnits::parse(&site.call(access, &["QUIPU.LOST"])?);
        }

        if site.counts_races() {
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
        } else {
            site.gaps
                .push("it runs an older Quipu, which does not count races".to_owned());
        }
        Ok(site)
    }

    /// Fails if the server still reads its data directory.
    fn check_started(&self) -> io::Result<()> {
        if self.is_set("loading") && self.text("run_id").is_empty() {
            return Err(io::Error::other(format!(
                "the server is starting, and has loaded {} % of its data",
                self.text("loading_loaded_perc")
            )));
        }
        Ok(())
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
        self.text("site")
    }

    /// Returns the name, or the address of a sharded server, because the processes of one machine have the same name.
    pub(super) fn server_name(&self) -> &str {
        if self.is_set("cluster_enabled") {
            &self.address
        } else {
            self.name()
        }
    }

    /// Returns a field of `INFO`, or an empty text.
    pub(super) fn text(&self, field: &str) -> &str {
        self.info.get(field).map_or("", String::as_str)
    }

    /// Returns a number of `INFO`, or 0.
    pub(super) fn number(&self, field: &str) -> u64 {
        self.text(field).parse().unwrap_or(0)
    }

    /// Returns true if a field of `INFO` is 1.
    pub(super) fn is_set(&self, field: &str) -> bool {
        self.text(field) == "1"
    }

    /// Returns true if the site has lost its shared log, or has not reached it yet.
    pub(super) fn lacks_shared_log(&self) -> bool {
        !self.text("shared_log_problem").is_empty()
            || subfield(self.text("shared_log"), "link") == "down"
    }

    /// Returns false for an older Quipu, which has no `QUIPU.RACES`.
    fn counts_races(&self) -> bool {
        self.info.contains_key("total_races")
    }

    pub(super) fn is_witness(&self) -> bool {
        self.text("site_role") == "witness"
    }

    /// Returns the site's view of the elected home, in each range that has one.
    pub(super) fn elections(&self) -> Vec<Election> {
        Election::parse(
            &self
                .info
                .iter()
                .map(|(name, value)| (&**name, &**value))
                .collect::<Vec<_>>(),
        )
    }

    /// Returns the site's view of the other members.
    pub(super) fn links(&self) -> impl Iterator<Item = LinkStatus<'_>> {
        let lines = (0..self.info.len()).map_while(|index| self.info.get(&format!("peer{index}")));
        lines.map(|line| {
            let part = |name| subfield(line, name);
            let lag_bytes = part("lag_bytes").parse().unwrap_or(0);
            LinkStatus {
                to: part("name"),
                is_up: part("link") == "up",
                is_plain: part("tls") == "0",
                lag_bytes,
            }
        })
    }
}

/// One site's view of its link to another.
pub(super) struct LinkStatus<'a> {
    pub(super) to: &'a str,
    pub(super) is_up: bool,
    /// True if the link is not encrypted.
    pub(super) is_plain: bool,
    /// The bytes of the write-ahead log that the other site has not acknowledged.
    pub(super) lag_bytes: u64,
}

/// Returns a value in a field of `INFO` such as `name=paris,link=up`, or an empty text.
pub(super) fn subfield<'a>(field: &'a str, name: &str) -> &'a str {
    field
        .split(',')
        .find_map(|part| part.strip_prefix(name)?.strip_prefix('='))
        .unwrap_or_default()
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
