//! A cluster of etcd with TLS, and its load over gRPC.
//!
//! `h2load` repeats one request, so all use the same key. etcd has no users here. Both only help it.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use quipu_testkit::{Process, Run, free_ports, tool};

use super::TIMEOUT;
use super::resp::Credentials;
use crate::server::servers::Load;

#[derive(Clone, Copy)]
pub(in crate::server) enum Operation {
    /// A linearizable read.
    Get,
    Put,
}

impl Operation {
    /// Returns the gRPC method, and its request in Protocol Buffers: the key in field 1, and the value in field 2.
    const fn call(self) -> (&'static str, &'static [u8]) {
        match self {
            Self::Get => ("Range", b"\x0a\x01k"),
            Self::Put => ("Put", b"\x0a\x01k\x12\x05value"),
        }
    }
}

pub(super) struct Etcd {
    _processes: Vec<Process>,
    /// The URL of the leader.
    leader: String,
    request_file: PathBuf,
}

impl Etcd {
    pub(super) fn start(credentials: &Credentials) -> Result<Self> {
        let first_port = free_ports(6);
        let url = |offset: u16| format!("https://127.0.0.1:{}", first_port + offset);
        let members = [0, 1, 2].map(|member| format!("{member}={}", url(3 + member)));

        let mut processes = Vec::new();
        for member in 0..3 {
            let mut command = Command::new(tool("etcd"));
            command.current_dir(&credentials.directory);
            command.args([
                "--name",
                &member.to_string(),
                "--initial-cluster",
                &members.join(","),
            ]);
            for (flag, value) in [
                ("--listen-client-urls", url(member)),
                ("--advertise-client-urls", url(member)),
                ("--listen-peer-urls", url(3 + member)),
                ("--initial-advertise-peer-urls", url(3 + member)),
                ("--cert-file", credentials.file("site.crt")),
                ("--key-file", credentials.file("site.key")),
                ("--peer-cert-file", credentials.file("site.crt")),
                ("--peer-key-file", credentials.file("site.key")),
                ("--peer-trusted-ca-file", credentials.file("ca.crt")),
            ] {
                command.args([flag, &value]);
            }
            processes.push(Process::try_spawn("etcd", &mut command)?);
        }

        // The fifth column of a member's status is true at the leader.
        let mut status = Command::new(tool("etcdctl"));
        status.args([
            "endpoint",
            "status",
            "--cacert",
            &credentials.file("ca.crt"),
        ]);
        status.args(["--endpoints", &[0, 1, 2].map(url).join(",")]);
        let leader = processes[0].try_until("a leader", || {
            let table = status.try_run_expecting(&[0], TIMEOUT).ok()?;
            let row = table
                .lines()
                .find(|row| row.split(", ").nth(4) == Some("true"))?;
            row.split(", ").next().map(str::to_owned)
        })?;

        let etcd = Self {
            _processes: processes,
            leader,
            request_file: credentials.directory.join("etcd-request"),
        };
        etcd.load(Load::new(1, 50), Operation::Put)?;
        Ok(etcd)
    }

    /// Returns the requests per second. A pipeline is that many concurrent calls on one connection.
    pub(super) fn load(&self, load: Load, operation: Operation) -> Result<f64> {
        let (method, request) = operation.call();
        let length = u32::try_from(request.len())?.to_be_bytes();
        fs::write(&self.request_file, [&[0], &length[..], request].concat())?;

        // etcd is slower, and a quarter of the requests keeps its runs short.
        let requests = (load.requests / 4).max(load.connections);
        let printed = Command::new("h2load")
            .args([
                "-n",
                &requests.to_string(),
                "-c",
                &load.connections.to_string(),
            ])
            .args([
                "-m",
                &load.pipeline.to_string(),
                "-H",
                "content-type: application/grpc",
                "-d",
            ])
            .arg(&self.request_file)
            .arg(format!("{}/etcdserverpb.KV/{method}", self.leader))
            .try_run_expecting(&[0], TIMEOUT)?;

        // An error has the HTTP status 200 too, but no body. A result begins with a header of at least 20 bytes.
        let number_before = |suffix: &str| {
            let (before, _) = printed.split_once(suffix)?;
            before.rsplit([' ', '(']).next()?.parse::<f64>().ok()
        };
        let has_all_results = number_before(" succeeded") == Some(requests.into())
            && number_before(") data") >= Some(20.0 * f64::from(requests));
        ensure!(
            has_all_results,
            "etcd has not answered all requests: {printed}"
        );
        number_before(" req/s").with_context(|| format!("h2load printed no result: {printed}"))
    }
}
