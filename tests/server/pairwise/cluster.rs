//! The cluster for one combination of features, and clients that follow its redirections.

use std::fs;
use std::process::Command;

use quipu_testkit::{Client, Process, Run, TempDir, free_ports, quipu_command, temp_dir, wait_for};

use super::table::{Combination, Home, Topology};
use crate::production::{self, ADMIN_FLAGS};
use crate::run_quipu;

/// The errors of a command that has not run, and that a client repeats.
const TRANSIENT: [&str; 3] = ["-LOADING", "-CLUSTERDOWN", "-TRYAGAIN"];

/// A site or a witness. It has no process while it is down.
pub(super) struct Server {
    pub(super) name: &'static str,
    pub(super) port: u16,
    options: String,
    process: Option<Process>,
}

impl Server {
    pub(super) fn http_port(&self) -> u16 {
        self.port + 1
    }

    pub(super) fn log(&self) -> String {
        self.process.as_ref().map(Process::log).unwrap_or_default()
    }

    pub(super) fn kill(&mut self) {
        self.process = None;
    }
}

pub(super) struct Cluster {
    pub(super) features: Combination,
    /// The servers that hold data. The first one has bootstrapped the cluster.
    pub(super) sites: Vec<Server>,
    pub(super) witness: Option<Server>,
    nats: Option<quipu_testkit::Server>,
    dir: TempDir,
}

impl Cluster {
    pub(super) fn start(features: Combination) -> Self {
        let dir = temp_dir();
        production::install(dir.path());

        let nats = (features.topology != Topology::Links).then(|| {
            quipu_testkit::Server::start("nats", production::nats_command(&dir.path().join("nats")))
        });
        let mut cluster = Self {
            features,
            sites: Vec::new(),
            witness: None,
            nats,
            dir,
        };

        cluster.add_site("paris", "");
        cluster.add_site("tokyo", "");
        if features.home == Home::Witness {
            cluster.witness = Some(cluster.launch_new("oslo", "--witness"));
        } else {
            cluster.add_site("oslo", "");
        }
        cluster
    }

    /// Starts another site, and waits until it serves clients.
    pub(super) fn add_site(&mut self, name: &'static str, options: &str) {
        let Combination {
            mode,
            policy,
            has_http,
            ..
        } = self.features;
        let options = format!("--consistency {mode} --maxmemory-policy {policy} {options}");
        let mut site = self.new_server(name, &options);
        if has_http {
            site.options = format!("{} --http {}", site.options, site.http_port());
        }

        site.process = Some(self.launch(&site));
        call(site.port, "DBSIZE");
        self.sites.push(site);
    }

    pub(super) fn restart(&mut self, index: usize) {
        self.sites[index].process = Some(self.launch(&self.sites[index]));
    }

    /// Replaces the data directory of a site that is down by a copy of another directory.
    pub(super) fn restore(&self, name: &str, backup: &str) {
        fs::remove_dir_all(self.dir.path().join(name)).unwrap();
        assert!(
            Command::new("cp")
                .args(["-r", backup, name])
                .current_dir(&self.dir)
                .run()
                .status
                .success()
        );
    }

    fn launch_new(&self, name: &'static str, options: &str) -> Server {
        let server = self.new_server(name, options);
        Server {
            process: Some(self.launch(&server)),
            ..server
        }
    }

    /// Chooses the port and the arguments of a server, but does not start it.
    fn new_server(&self, name: &'static str, options: &str) -> Server {
        let Combination { home, topology, .. } = self.features;

        let port = free_ports(2);
        let peer = self
            .sites
            .first()
            .map(|first| format!("--peer 127.0.0.1:{}", first.port));
        let replication = self
            .nats
            .as_ref()
            .map(|nats| format!("--log {}", production::nats_url(nats.port())))
            .or(peer)
            .unwrap_or_default();

        let flags = [
            (home == Home::Fixed, "--failover no"),
            (topology == Topology::Shards, "--ranges 2"),
        ];
        let flags: Vec<_> = flags
            .into_iter()
            .filter_map(|(is_on, flag)| is_on.then_some(flag))
            .collect();

        let options = format!(
            "--config quipu.conf --site {name} --tls-port {port} --data {name} {replication} {} {options}",
            flags.join(" ")
        );
        Server {
            name,
            port,
            options,
            process: None,
        }
    }

    /// Starts the process of a server, and waits until it listens.
    fn launch(&self, server: &Server) -> Process {
        let mut command = quipu_command(&format!("serve {}", server.options));
        let process = Process::spawn(server.name, command.current_dir(&self.dir));
        process.client(server.port);
        process
    }

    /// Runs a command of `quipu`, which must succeed.
    pub(super) fn quipu(&self, line: &str) {
        let (code, output) = run_quipu(&self.dir, line);
        assert_eq!(code, Some(0), "quipu {line}: {output}");
    }

    /// Like [`Self::quipu`], but adds the address and the login of a site.
    pub(super) fn quipu_at(&self, site: &Server, line: &str) {
        self.quipu(&format!(
            "{line} --server 127.0.0.1:{} {ADMIN_FLAGS}",
            site.port
        ));
    }

    /// Waits until a command has this reply at every site.
    pub(super) fn until_everywhere(&self, command: &str, expected: &str) {
        for site in &self.sites {
            let what = format!("{expected} for {command} at {}", site.name);
            wait_for(&what, || {
                (call(site.port, command) == expected).then_some(())
            });
        }
    }
}

/// Sends a command to the port `first`. Follows `MOVED`, retries after [`TRANSIENT`] errors, and returns the reply.
pub(super) fn call(first: u16, command: &str) -> String {
    let mut port = first;
    wait_for(&format!("{command:.40} at {first}"), || {
        let reply = client(port).call(command);
        let moved = reply
            .strip_prefix("-MOVED ")
            .and_then(|rest| rest.rsplit_once(':'));
        port = moved.map_or(first, |(_, port)| port.parse().unwrap());
        let is_final = moved.is_none() && !TRANSIENT.iter().any(|error| reply.starts_with(error));
        is_final.then_some(reply)
    })
}

/// Returns a client that may run all commands.
pub(super) fn client(port: u16) -> Client {
    wait_for("a login", || production::connect(port).ok())
}
