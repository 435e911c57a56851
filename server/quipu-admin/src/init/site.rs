//! The sites of a cluster: their settings, their addresses, and their lists of peers.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{self, Path};

use quipu_server::{DEFAULT_PORT, join_address, split_address};

use super::certificates::Identity;
use super::directory::Directory;
use super::member::{Member, parse_address};
use super::settings_file::SettingsFile;
use super::{Assignment, InitError, InitRequest, MemberSpec};

/// The place of a site's files on its own machine.
pub const CONFIG_DIR: &str = "/etc/quipu";

const DATA_DIR: &str = "/var/lib/quipu";
const SETTINGS: &str = "quipu.conf";
const TEMPLATE: &str = include_str!("templates/quipu.conf");

/// The lines that replace the title of the template.
const HEAD: &str = "\
# The settings of one site. You may edit them: `quipu init` changes only the lines that it must.
site NAME
announce ADDRESS
";

/// The files of a site, each with the setting that names it.
const FILES: [(&str, &str); 5] = [
    ("tls-cert-file", "site.crt"),
    ("tls-key-file", "site.key"),
    ("tls-ca-cert-file", "ca.crt"),
    ("aclfile", "users.acl"),
    ("secret-file", "secrets"),
];

const FIRST_LOCAL_PORT: u16 = 7001;
const METRICS_PORT: u16 = 9100;

/// A site with its settings.
pub(super) struct Site {
    pub(super) member: Member,
    pub(super) is_new: bool,
    /// True if a setting has changed that a running server does not follow.
    pub(super) needs_restart: bool,
    settings: SettingsFile,
}

impl Site {
    /// Reads each subdirectory that has settings.
    pub(super) fn read_all(files: &Directory) -> Result<Vec<Self>, InitError> {
        let names = files.subdirectories_with(SETTINGS)?.into_iter();
        names.map(|name| Self::read(files, name)).collect()
    }

    fn read(files: &Directory, name: String) -> Result<Self, InitError> {
        let file = format!("{name}/{SETTINGS}");
        let settings = SettingsFile::parse(&files.read(&file)?.unwrap_or_default());
        if let Some(error) = settings.syntax_error() {
            return Err(InitError::File(files.path(&file), io::Error::other(error)));
        }

        // A hand-written file can leave the address to a flag.
        let announced = settings
            .value("announce")
            .and_then(|text| parse_address(&text).ok());
        let (host, port) = announced.unwrap_or_else(|| (name.clone(), None));
        let port = port.or_else(|| settings.value("tls-port")?.parse().ok());
        Ok(Self {
            member: Member {
                name,
                host,
                port: port.unwrap_or(DEFAULT_PORT),
            },
            is_new: false,
            needs_restart: false,
            settings,
        })
    }

    /// Creates a site from the settings of another. With `in_place`, its files and its data stay in that directory.
    fn new(
        member: Member,
        mut settings: SettingsFile,
        metrics_port: u16,
        in_place: Option<&str>,
    ) -> Self {
        // A host name may have only an IPv6 address, so an operator's choice of `::` stays.
        let keeps_bind = member.bind() == "0.0.0.0" && settings.list("bind") == ["::"];
        let bind = if keeps_bind { "::" } else { member.bind() };
        settings.set("site", &member.name);
        settings.set("announce", &member.address());
        settings.set("bind", bind);
        settings.set("tls-port", &member.port.to_string());
        settings.set("metrics", &join_address(bind, metrics_port));

        let data = in_place.map_or(DATA_DIR.to_owned(), |dir| format!("{dir}/data"));
        settings.set("data", &data);
        for (setting, file) in FILES {
            if settings.value(setting).is_some() {
                settings.set(
                    setting,
                    &format!("{}/{file}", in_place.unwrap_or(CONFIG_DIR)),
                );
            }
        }
        Self {
            member,
            is_new: true,
            needs_restart: false,
            settings,
        }
    }

    /// Changes a setting that takes effect at the next start.
    fn set(&mut self, name: &str, value: &str) {
        let before = self.settings.text();
        self.settings.set(name, value);
        self.needs_restart |= !self.is_new && self.settings.text() != before;
    }

    pub(super) fn uses_nats_at(&self, address: &str) -> bool {
        let urls = self.settings.value("log").unwrap_or_default();
        urls.split([',', '/', '@']).any(|part| part == address)
    }

    pub(super) fn save(&self, files: &mut Directory) -> Result<(), InitError> {
        files.write(&self.file(SETTINGS), &self.settings.text())
    }

    /// Returns the name of one of its files, relative to the directory of the cluster.
    pub(super) fn file(&self, name: &str) -> String {
        format!("{}/{name}", self.member.name)
    }

    pub(super) fn identity(&self) -> Identity {
        Identity::new(&self.member.name, "site")
    }

    /// Returns true if its settings name a file such as `secrets`.
    pub(super) fn uses(&self, file: &str) -> bool {
        let mut paths = FILES
            .iter()
            .filter_map(|(setting, _)| self.settings.value(setting));
        paths.any(|path| Path::new(&path).ends_with(file))
    }

    pub(super) fn runs_in_place(&self) -> bool {
        let path = self.settings.value("tls-cert-file").unwrap_or_default();
        !path.starts_with(CONFIG_DIR) && Path::new(&path).ends_with(self.file("site.crt"))
    }

    /// Returns the address of each process for Prometheus.
    pub(super) fn metrics_addresses(&self) -> impl Iterator<Item = String> {
        let ports = self
            .metrics_port()
            .into_iter()
            .flat_map(|first| self.ports_from(first));
        ports.map(|port| join_address(&self.member.host, port))
    }

    /// Returns true if its metrics need a user's password.
    pub(super) fn has_metrics_login(&self) -> bool {
        let value = self.settings.value("metrics-login");
        value.is_some_and(|value| !value.eq_ignore_ascii_case("no"))
    }

    fn metrics_port(&self) -> Option<u16> {
        let address = self.settings.value("metrics")?;
        split_address(&address).1.or_else(|| address.parse().ok())
    }

    /// Returns one port for each process.
    fn ports_from(&self, first: u16) -> impl Iterator<Item = u16> {
        (first..=u16::MAX).take(cores(&self.settings).into())
    }
}

/// Applies `settings` to all sites, and adds the requested ones that are missing.
pub(super) fn add_and_configure(
    files: &mut Directory,
    sites: &mut Vec<Site>,
    request: &InitRequest<'_>,
    settings: &[Assignment],
) -> Result<(), InitError> {
    let configure = |site: &mut Site| {
        for assignment in settings {
            site.set(assignment.name, &assignment.value);
        }
    };
    for site in &mut *sites {
        configure(site);
        if request.is_local && request.selects(site) && !site.runs_in_place() {
            return Err(InitError::NotLocal(site.member.name.clone()));
        }
        if !settings.is_empty() && site.settings.value("include").is_some() {
            let name = site.file(SETTINGS);
            files.note(format!(
                "`{name}` includes a file, which can override --set"
            ));
        }
    }

    let is_witness = |site: &&Site| {
        site.settings
            .value("witness")
            .is_some_and(|value| value != "no")
    };
    let model = sites
        .iter()
        .find(|site| !is_witness(site))
        .or(sites.first());
    let template = model.map_or_else(
        || {
            let (_title, body) = TEMPLATE.split_once('\n').unwrap_or_default();
            let mut file = SettingsFile::parse(&format!("{HEAD}{body}"));
            for assignment in settings {
                file.set(assignment.name, &assignment.value);
            }
            file
        },
        |site| site.settings.clone(),
    );

    let members = new_members(sites, request, cores(&template))?;
    let mut added = Vec::new();
    if let Some(first) = members.first() {
        let distance = chosen_distance(sites, &members, request)
            .unwrap_or_else(|| default_distance(first, model));
        for member in &members {
            let mut all = members.iter().chain(sites.iter().map(|site| &site.member));
            let shares_host =
                all.any(|other| other.host == member.host && other.name != member.name);
            let is_in_place = request.is_local || member.is_loopback() || shares_host;
            let in_place = is_in_place.then(|| absolute(files, &member.name));
            let port = metrics_port_of(member, distance)?;
            added.push(Site::new(
                member.clone(),
                template.clone(),
                port,
                in_place.transpose()?.as_deref(),
            ));
        }
        if let Some(model) = model {
            note_differences(files, model, sites);
        }
    }

    // A new site has got its own `bind`, which an assignment overrides.
    added.iter_mut().for_each(configure);
    if let Some(distance) = chosen_distance(sites, &members, request) {
        for site in sites.iter_mut().filter(|site| request.selects(site)) {
            move_metrics(site, distance)?;
        }
    }

    let has_own_peers = settings.iter().any(|assignment| assignment.name == "peer");
    sites.append(&mut added);
    if !has_own_peers {
        list_new_peers(sites);
    }
    check(sites, !members.is_empty())
}

/// Takes a site off all lists of peers, and sets its directory aside.
pub(super) fn remove(
    files: &mut Directory,
    sites: &mut Vec<Site>,
    name: &str,
) -> Result<(), InitError> {
    let index = sites.iter().position(|site| site.member.name == name);
    let address = sites
        .remove(index.ok_or_else(|| unknown(name, sites))?)
        .member
        .address();
    if sites.is_empty() {
        return Err(InitError::LastSite);
    }

    for site in sites {
        let mut peers = site.settings.list("peer");
        if peers.contains(&address) {
            peers.retain(|peer| *peer != address);
            // Without any peer, an empty data directory would create a new cluster.
            if peers.is_empty() {
                peers.push(site.member.address());
            }
            site.set("peer", &peers.join(" "));
        }
    }
    let target = files.set_aside(name)?;
    files.note(format!(
        "the files of {name} are now in `{}`. If it has left for good, stop it, and run `quipu forget {name}`",
        target.display()
    ));
    Ok(())
}

pub(super) fn unknown(name: &str, sites: &[Site]) -> InitError {
    let names: Vec<_> = sites.iter().map(|site| &*site.member.name).collect();
    InitError::UnknownSite {
        name: name.to_owned(),
        known: names.join(", "),
    }
}

/// Returns the requested sites that do not exist yet. Each needs `cores` consecutive ports.
fn new_members(
    sites: &[Site],
    request: &InitRequest<'_>,
    cores: u16,
) -> Result<Vec<Member>, InitError> {
    let mut names = BTreeSet::new();
    for spec in request.sites.iter().chain(request.nats) {
        if !names.insert(spec.name.to_ascii_lowercase()) {
            return Err(InitError::DuplicateName(spec.name.clone()));
        }
    }

    let is_local = request.is_local || sites.iter().any(|site| site.member.is_loopback());
    let mut members: Vec<Member> = Vec::new();
    for spec in request.sites {
        let mut known = sites.iter().map(|site| &site.member);
        if let Some(member) = known.find(|member| member.name.eq_ignore_ascii_case(&spec.name)) {
            check_same(spec, member)?;
        } else if request.removed.contains(&spec.name) {
            return Err(InitError::DuplicateName(spec.name.clone()));
        } else if is_local && spec.host.is_none() {
            let all = members.iter().chain(sites.iter().map(|site| &site.member));
            let last = all.map(|member| member.port).max();
            let next = last.map_or(FIRST_LOCAL_PORT, |port| port.saturating_add(cores));
            members.push(Member {
                host: "127.0.0.1".to_owned(),
                ..spec.with_default_port(next)
            });
        } else {
            members.push(spec.with_default_port(DEFAULT_PORT));
        }
    }
    Ok(members)
}

/// Fails if the command line gives an existing site another address.
fn check_same(spec: &MemberSpec, member: &Member) -> Result<(), InitError> {
    if spec.name != member.name {
        return Err(InitError::DuplicateName(member.name.clone()));
    }
    let has_host = spec.host.as_ref().is_none_or(|host| *host == member.host);
    if has_host && spec.port.is_none_or(|port| port == member.port) {
        return Ok(());
    }
    Err(InitError::OtherAddress {
        name: member.name.clone(),
        address: member.address(),
    })
}

/// Returns the distance from the port of the first requested site to the chosen metrics port.
fn chosen_distance(sites: &[Site], new: &[Member], request: &InitRequest<'_>) -> Option<i32> {
    let name = &request.sites.first()?.name;
    let mut members = sites.iter().map(|site| &site.member).chain(new);
    let first = members.find(|member| member.name == *name)?;
    Some(i32::from(request.metrics_port?) - i32::from(first.port))
}

/// Returns the distance from a new site's port to its metrics port, if the operator has chosen none.
fn default_distance(first: &Member, model: Option<&Site>) -> i32 {
    let of_model = model.and_then(|site| Some((site.member.port, site.metrics_port()?)));
    let (port, metrics) = match (of_model, first.port) {
        (Some(ports), _) => ports,
        (None, DEFAULT_PORT) => (DEFAULT_PORT, METRICS_PORT),
        (None, ..50_000) => return 10_000,
        (None, _) => return -10_000,
    };
    i32::from(metrics) - i32::from(port)
}

fn metrics_port_of(member: &Member, distance: i32) -> Result<u16, InitError> {
    let port = u16::try_from(i32::from(member.port) + distance).ok();
    port.filter(|port| *port > 0)
        .ok_or_else(|| InitError::PortRange(member.name.clone()))
}

/// Changes the metrics port of an existing site. Its address stays.
fn move_metrics(site: &mut Site, distance: i32) -> Result<(), InitError> {
    let port = metrics_port_of(&site.member, distance)?;
    if site.metrics_port() == Some(port) {
        return Ok(());
    }

    let address = match site.settings.value("metrics") {
        Some(old) => format!(
            "{}{port}",
            old.trim_end_matches(|it: char| it.is_ascii_digit())
        ),
        None => join_address(site.member.bind(), port),
    };
    site.set("metrics", &address);
    Ok(())
}

/// Returns the absolute path of a subdirectory.
pub(super) fn absolute(files: &Directory, name: &str) -> Result<String, InitError> {
    let path = files.path(name);
    let absolute = path::absolute(&path).map_err(|error| InitError::File(path.clone(), error))?;
    let text = absolute
        .to_str()
        .filter(|text| !text.contains(char::is_control));
    text.map(str::to_owned).ok_or(InitError::Path(path))
}

fn note_differences(files: &mut Directory, model: &Site, sites: &[Site]) {
    let names = sites
        .iter()
        .flat_map(|site| model.settings.differences(&site.settings));
    let names = Vec::from_iter(names.collect::<BTreeSet<_>>());
    if !names.is_empty() {
        files.note(format!(
            "the sites differ in `{}`: new ones have the settings of {}",
            names.join("`, `"),
            model.member.name
        ));
    }
}

/// Adds the new sites to each list of peers, and gives them the whole list. Sites with a shared log have none.
fn list_new_peers(sites: &mut [Site]) {
    let all: Vec<_> = sites
        .iter()
        .map(|site| (site.member.address(), site.is_new))
        .collect();
    for site in sites {
        let old = site.settings.list("peer");
        let is_alone_with_shards = all.len() == 1 && is_sharded(&site.settings);
        let needs_none =
            !site.is_new || site.settings.value("log").is_some() || is_alone_with_shards;
        if old.is_empty() && needs_none {
            continue;
        }

        let missing = all
            .iter()
            .filter(|(address, is_new)| (*is_new || old.is_empty()) && !old.contains(address));
        let peers: Vec<_> = old
            .iter()
            .chain(missing.map(|(address, _)| address))
            .cloned()
            .collect();
        if peers != old {
            site.settings.set("peer", &peers.join(" "));
        }
    }
}

/// Fails if the sites could not start, or if new ones could not reach the others.
fn check(sites: &[Site], has_new: bool) -> Result<(), InitError> {
    let is_refused =
        |site: &Site| is_sharded(&site.settings) && site.settings.value("peer").is_some();
    if sites.iter().any(is_refused) {
        return Err(InitError::ShardsWithPeers);
    }

    let find = |is_loopback| {
        sites
            .iter()
            .find(|site| site.member.is_loopback() == is_loopback)
    };
    if let (true, Some(remote), Some(local)) = (has_new, find(false), find(true)) {
        return Err(InitError::Unreachable(
            remote.member.name.clone(),
            local.member.name.clone(),
        ));
    }

    let mut taken = BTreeMap::new();
    for site in sites {
        let Member { name, host, port } = &site.member;
        let host = if host == "localhost" {
            "127.0.0.1"
        } else {
            host
        };
        let firsts = [Some(*port), site.metrics_port()].into_iter().flatten();
        for port in firsts.flat_map(|first| site.ports_from(first)) {
            let address = join_address(host, port);
            if let Some(other) = taken.insert(address.clone(), name) {
                return Err(InitError::PortTaken(other.clone(), name.clone(), address));
            }
        }
    }
    Ok(())
}

fn cores(settings: &SettingsFile) -> u16 {
    let cores = settings.value("cores").and_then(|text| text.parse().ok());
    cores.unwrap_or(1)
}

fn is_sharded(settings: &SettingsFile) -> bool {
    cores(settings) > 1 || settings.value("ranges").is_some()
}
