//! Clusters of Quipu and Valkey that accept only TLS and a user's password.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use quipu_testkit::{Process, Run, free_ports};

use super::TIMEOUT;
use crate::server::Options;
use crate::server::servers::{Load, run_benchmark};

const SITES: [&str; 3] = ["paris", "tokyo", "oslo"];

/// The directory that `quipu init` writes. The other clusters use its certificate and its users too.
pub(super) struct Credentials {
    pub(super) directory: PathBuf,
}

impl Credentials {
    pub(super) fn in_directory(directory: &Path) -> Self {
        Self {
            directory: directory.join("cluster"),
        }
    }

    /// Returns the path of a file of the first site.
    pub(super) fn file(&self, name: &str) -> String {
        let path = self.directory.join(SITES[0]).join(name);
        path.display().to_string()
    }

    fn password(&self, user: &str) -> Result<String> {
        let text = fs::read_to_string(self.directory.join(format!("{user}.password")))?;
        Ok(text.trim().to_owned())
    }
}

/// Three servers on consecutive ports. The first one leads.
pub(super) struct RespCluster<'a> {
    pub(super) processes: Vec<Process>,
    first_port: u16,
    credentials: &'a Credentials,
}

impl<'a> RespCluster<'a> {
    /// Writes the files of `deploy/quipu.conf` with `quipu init`, and starts their sites.
    pub(super) fn start_quipu(options: &Options, credentials: &'a Credentials) -> Result<Self> {
        let first_port = free_ports(6);
        let sites = (first_port..).zip(SITES);
        Command::new(options.program())
            .args([
                "init",
                "--local",
                "--metrics-port",
                &(first_port + 3).to_string(),
            ])
            .args(sites.map(|(port, site)| format!("{site}=127.0.0.1:{port}")))
            .arg("--dir")
            .arg(&credentials.directory)
            .try_run_expecting(&[0], TIMEOUT)?;

        let start = |site: &&str| {
            let settings = credentials.directory.join(site).join("quipu.conf");
            Process::try_spawn(
                site,
                Command::new(options.program()).arg("serve").arg(settings),
            )
        };
        let cluster = Self {
            processes: SITES.iter().map(start).collect::<Result<_, _>>()?,
            first_port,
            credentials,
        };
        cluster.wait_for_reply(0, &["QUIPU.HOME", "*", "AUTO", SITES[0]], "OK")?;
        cluster.wait_for_reply(0, &["ROLE"], "master")?;
        cluster.wait_for_reply(1, &["SET", "ready", "1"], "OK")?;
        Ok(cluster)
    }

    /// Starts a primary with two replicas. All sync their log before they reply.
    pub(super) fn start_valkey(options: &Options, credentials: &'a Credentials) -> Result<Self> {
        let first_port = free_ports(3);
        let mut processes = Vec::new();
        for port in first_port..first_port + 3 {
            let data = credentials.directory.join(format!("valkey-{port}"));
            fs::create_dir(&data)?;

            let mut command = Command::new(options.valkey());
            command
                .current_dir(data)
                .args(["--tls-port", &port.to_string(), "--save", ""]);
            command.args(
                "--bind 127.0.0.1 --port 0 --tls-auth-clients no --tls-replication yes --appendonly yes \
                 --appendfsync always --repl-diskless-sync-delay 0 --masteruser admin"
                    .split_whitespace(),
            );
            command.args(["--masterauth", &credentials.password("admin")?]);
            for (flag, file) in [
                ("--tls-cert-file", "site.crt"),
                ("--tls-key-file", "site.key"),
                ("--tls-ca-cert-file", "ca.crt"),
            ] {
                command.args([flag, &credentials.file(file)]);
            }
            for user in ["admin", "app"] {
                let password = format!(">{}", credentials.password(user)?);
                command.args(["--user", user, "on", &password, "~*", "&*", "+@all"]);
            }
            if port != first_port {
                command.args(["--replicaof", "127.0.0.1", &first_port.to_string()]);
            }
            processes.push(Process::try_spawn("Valkey", &mut command)?);
        }

        let cluster = Self {
            processes,
            first_port,
            credentials,
        };
        for replica in 1..3 {
            cluster.wait_for_reply(replica, &["INFO", "replication"], "master_link_status:up")?;
        }
        Ok(cluster)
    }

    /// Runs a command with `redis-benchmark`, which fails at an error reply. Returns the requests per second.
    pub(super) fn load(&self, server: u16, load: Load, command: &[&str]) -> Result<f64> {
        let login = self.login("app")?;
        let login = login.iter().map(String::as_str);
        let args: Vec<_> = login.chain(command.iter().copied()).collect();
        run_benchmark(
            Path::new("redis-benchmark"),
            self.first_port + server,
            load,
            &args,
        )
    }

    /// Repeats a command until its reply contains a text.
    fn wait_for_reply(&self, server: u16, command: &[&str], text: &str) -> Result<()> {
        let mut client = Command::new("redis-cli");
        client.args(["-p", &(self.first_port + server).to_string()]);
        client.args(self.login("admin")?).args(command);

        let attempt = || {
            client
                .try_run_expecting(&[0], TIMEOUT)
                .ok()
                .filter(|it| it.contains(text))
        };
        let reply = self.processes[usize::from(server)].try_until(text, attempt);
        reply.map(drop).with_context(|| command.join(" "))
    }

    /// Returns the options of Redis's tools for a user.
    fn login(&self, user: &str) -> Result<[String; 7]> {
        let (authority, password) = (
            self.credentials.file("ca.crt"),
            self.credentials.password(user)?,
        );
        Ok([
            "--tls", "--cacert", &authority, "--user", user, "-a", &password,
        ]
        .map(str::to_owned))
    }
}
