//! Starts servers with a shell command, one for each site.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::SyncSender;

use quipu_node::{Rng, Time};

use super::links::{Links, source_address};
use super::ports::Ports;
use super::world::ServerError;
use crate::world::process::children::{ChildEvent, ChildProcess};
use crate::world::process::slot::NodeSlot;
use crate::world::process::{Launch, directories};

/// The command that starts a server, and its directories.
///
/// Environment variables pass each server its settings. `quipu serve` reads the same names, so it needs no flags:
/// - `QUIPU_SITE`: the name; in tests n0, n1 and so on.
/// - `QUIPU_PORT`: a free port to listen on.
/// - `QUIPU_DATA`: its own data directory.
/// - `QUIPU_PEER`: `HOST:PORT` of each site started before, separated by commas; not set for the first. These addresses
///   are proxies whose links can be cut.
/// - `QUIPU_ANNOUNCE`: an address where nobody listens, so that other sites cannot bypass the proxies.
///
/// Further variables serve Redis with Sentinel, which needs one address of each process for all sites:
/// - `SENTINEL_PORT`: a second free port.
/// - `SERVER_PROXIES`, `SENTINEL_PROXIES`: the ports of proxies for the first and the second port of all sites.
/// - `SOURCE_ADDRESS`: the address from which the site must connect to these proxies. macOS lacks these addresses
///   until each is added, as with `sudo ifconfig lo0 alias 127.1.0.1` for the first site.
#[derive(Clone, Debug)]
pub struct Start {
    /// The shell command.
    pub command: String,
    /// An existing directory for the servers' logs.
    pub logs: PathBuf,
    /// The directory with the data directories of the sites, which have their names. They are emptied before the run.
    pub directories: PathBuf,
}

/// The sites of a cluster that this world starts.
#[derive(Debug)]
pub(super) struct Sites {
    start: Start,
    launch: Launch,
    /// The environment variables of each site.
    variables: Vec<Vec<(&'static str, String)>>,
    pub(super) ports: Vec<u16>,
    pub(super) links: Links,
    _reserved: Ports,
    events: SyncSender<ChildEvent>,
}

/// Runs before the command: sends all output to stderr, and unsets an empty variable.
const PRELUDE: &str = "exec 1>&2\n[ \"$QUIPU_PEER\" ] || unset QUIPU_PEER\n";

impl Sites {
    /// Chooses the ports, empties the data directories and starts the proxies, but starts no server. The sites get
    /// consecutive ports from `first_port`; a port that is in use is replaced by a random one.
    pub(super) fn new(
        start: Start,
        names: Vec<String>,
        first_port: Option<u16>,
        rng: &mut Rng,
        events: SyncSender<ChildEvent>,
    ) -> Result<Self, ServerError> {
        let script = format!("{PRELUDE}{}", start.command);
        let launch = Launch::new(Path::new("/bin/sh"), vec!["-c".into(), script])?;

        let mut reserved = Ports::default();
        let mut ports = Vec::new();
        let mut links = Links::default();
        let mut variables = Vec::new();
        for (site, name) in (0..).zip(names) {
            let wanted = first_port.map(|first| first + site);
            let port = reserved.reserve(wanted, rng).map_err(ServerError::NoPort)?;
            let mut peers = Vec::new();
            for (peer, port) in (0..site).zip(&ports) {
                let link = links.add(site, peer, *port).map_err(ServerError::NoPort)?;
                peers.push(format!("127.0.0.1:{link}"));
            }
            ports.push(port);

            let directory = start.directories.join(&name);
            let directory = directories::create(&start.directories, &name)
                .and_then(fs::canonicalize)
                .map_err(|error| ServerError::Unwritable {
                    path: directory,
                    error,
                })?;

            variables.push(vec![
                ("QUIPU_SITE", name),
                ("QUIPU_PORT", port.to_string()),
                ("QUIPU_DATA", directory.display().to_string()),
                ("QUIPU_PEER", peers.join(",")),
                ("QUIPU_ANNOUNCE", "127.0.0.1:0".into()),
                ("PATH", search_path()),
            ]);
        }

        add_sentinel_variables(&mut variables, &ports, &mut reserved, &mut links, rng)
            .map_err(ServerError::NoPort)?;
        Ok(Self {
            start,
            launch,
            variables,
            ports,
            links,
            _reserved: reserved,
            events,
        })
    }

    /// Starts the server of a site, for the first time or again.
    pub(super) fn start(
        &self,
        site: u16,
        slot: &mut NodeSlot,
        now: Time,
    ) -> Result<(), ServerError> {
        let path = self.start.logs.join(format!("n{site}.log"));
        let incarnation = slot.incarnations.len();
        let log = directories::open_log(&path, incarnation)
            .map_err(|error| ServerError::Unwritable { path, error })?;
        let child = self
            .launch
            .start(Path::new("."), &self.variables[usize::from(site)])?;
        slot.begin(
            ChildProcess::new(child, site, incarnation, log, None, &self.events),
            now,
        );
        Ok(())
    }
}

/// Finds a second port for each site, and creates the shared proxies for both ports.
fn add_sentinel_variables(
    variables: &mut [Vec<(&'static str, String)>],
    ports: &[u16],
    reserved: &mut Ports,
    links: &mut Links,
    rng: &mut Rng,
) -> io::Result<()> {
    let mut servers = Vec::new();
    let mut sentinels = Vec::new();
    for ((site, port), variables) in (0..).zip(ports).zip(&mut *variables) {
        let second = reserved.reserve(None, rng)?;
        servers.push(links.add_shared(site, *port)?.to_string());
        sentinels.push(links.add_shared(site, second)?.to_string());
        variables.push(("SENTINEL_PORT", second.to_string()));
        variables.push(("SOURCE_ADDRESS", source_address(site).to_string()));
    }

    for variables in variables {
        variables.extend([
            ("SERVER_PROXIES", servers.join(" ")),
            ("SENTINEL_PROXIES", sentinels.join(" ")),
        ]);
    }
    Ok(())
}

/// The search path, with the directory of this program first, so that `quipu` in a command is this program.
fn search_path() -> String {
    let own = std::env::current_exe()
        .ok()
        .and_then(|program| Some(program.parent()?.display().to_string()));
    let path = std::env::var("PATH").unwrap_or_default();
    own.map_or_else(|| path.clone(), |own| format!("{own}:{path}"))
}
