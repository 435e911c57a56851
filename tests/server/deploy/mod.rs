//! Clusters that run the files of `quipu init`, on three ports of this machine.
//!
//! `tests/deployment` runs the same files with the package, the unit and the templates for containers.

mod credentials;
mod init;

use std::fs;
use std::process::Command;

use quipu_testkit::{
    Client, Process, Run, TempDir, connect, free_port, free_ports, quipu_command, root, temp_dir,
    wait_for,
};

use crate::http::request_in_production;
use crate::{check_concurrently, production, run_quipu, spawn_server};

const SITES: [&str; 3] = ["paris", "tokyo", "oslo"];

/// The files of three sites.
struct Cluster {
    dir: TempDir,
    /// The port of the first site. The other sites' ports follow, and then the metrics ports.
    first_port: u16,
}

impl Cluster {
    fn init() -> Self {
        let (dir, first_port) = (temp_dir(), free_ports(6));
        production::provide_authority_and_passwords(&dir.path().join("cluster"));

        let sites = SITES.iter().zip(first_port..);
        let sites: Vec<_> = sites
            .map(|(name, port)| format!("{name}=127.0.0.1:{port}"))
            .collect();
        let (sites, metrics_port) = (sites.join(" "), first_port + 3);
        let line = format!("init {sites} --metrics-port {metrics_port} --merge likes: cart:");
        let (code, printed) = run_quipu(&dir, &line);
        assert_eq!(code, Some(0), "{printed}");
        Self { dir, first_port }
    }

    fn port(&self, index: usize) -> u16 {
        self.first_port + u16::try_from(index).unwrap()
    }

    /// Starts a site, and waits until it listens.
    fn start(&self, index: usize) -> Process {
        let site = spawn_server(&self.dir, &format!("cluster/{}/quipu.conf", SITES[index]));
        site.client(self.port(index));
        site
    }

    /// Returns the status of a request in plain HTTP to a site's metrics port.
    fn status(&self, index: usize, path: &str) -> u16 {
        crate::http::request(self.port(index) + 3, &format!("GET {path}"), "", "").status
    }

    fn client(&self, index: usize) -> Client {
        wait_for("a login", || production::connect(self.port(index)).ok())
    }

    /// Starts the sites in this order, and checks that they form one cluster with an elected home. Returns the
    /// processes in the same order. The key `lock` stays set.
    fn form(&self, order: [usize; 3]) -> Vec<Process> {
        let mut sites = Vec::from([order[0], order[1]].map(|index| self.start(index)));
        assert_eq!(self.status(order[0], "/ready"), 503);
        sites.push(self.start(order[2]));

        for index in 0..3 {
            self.client(index)
                .until("INCR count", |reply| reply.starts_with(':'));
            wait_for("the probe", || {
                (self.status(index, "/ready") == 200).then_some(())
            });
        }

        self.client(0).until("INFO replication", |info| {
            info.contains("home_spare_voters:1")
        });
        let locks = (0..3).map(|index| {
            let mut client = self.client(index);
            client.until("GET count", |reply| reply == "\"3\"");
            client.until("SET lock 1 NX", |reply| !reply.starts_with('-'))
        });
        assert_eq!(locks.collect::<Vec<_>>(), ["+OK", "$-1", "$-1"]);
        assert_eq!(founders(&sites), 1);
        sites
    }
}

fn founders(sites: &[Process]) -> usize {
    let logs = sites.iter().map(Process::log);
    logs.filter(|log| log.contains("has created their cluster"))
        .count()
}

fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).unwrap()
}

#[test]
#[ignore = "slow: starts many processes"]
fn the_sites_form_one_cluster_in_every_order_of_starting() {
    let orders = [
        [0, 1, 2],
        [0, 2, 1],
        [1, 0, 2],
        [1, 2, 0],
        [2, 0, 1],
        [2, 1, 0],
    ];
    check_concurrently(orders.chunks(3), |orders| {
        for order in orders {
            Cluster::init().form(*order);
        }
    });
}

#[test]
#[ignore = "slow: starts many processes"]
#[expect(clippy::disallowed_methods, reason = "servers run in real time")]
fn sites_that_lost_their_disks_wait_for_the_one_with_the_data() {
    let cluster = Cluster::init();
    let mut sites = cluster.form([0, 1, 2]);
    assert_eq!(cluster.client(2).call("SET last 1"), "+OK");

    sites.clear();
    for index in [0, 1] {
        let data = format!("cluster/{}/data", SITES[index]);
        fs::remove_dir_all(cluster.dir.path().join(data)).unwrap();
        sites.push(cluster.start(index));
    }

    // This is longer than bootstrapping a cluster takes.
    std::thread::sleep(std::time::Duration::from_secs(4));
    let reply = cluster.client(0).call("GET last");
    assert!(
        reply.starts_with("-LOADING this site is waiting"),
        "{reply}"
    );

    sites.push(cluster.start(2));
    // Two of three votes are lost with the disks, so the operator must decide.
    let mut oslo = cluster.client(2);
    oslo.until("INFO replication", |info| {
        info.contains("tokyo have another data directory")
    });
    oslo.expect(&[("QUIPU.HOME * oslo FORCE", "+OK")]);

    for index in 0..3 {
        let mut client = cluster.client(index);
        client.until("GET last", |reply| reply == "\"1\"");
        assert_eq!(
            client.until("SET lock 1 NX", |reply| !reply.starts_with('-')),
            "$-1"
        );
    }
    assert_eq!(founders(&sites), 0);
}

#[test]
#[ignore = "slow: starts many processes"]
fn a_site_without_a_majority_rejects_pushes_to_queues_and_accepts_plain_writes() {
    let cluster = Cluster::init();
    let mut sites = cluster.form([0, 1, 2]);

    sites.truncate(1);
    let mut client = cluster.client(0);
    assert!(client.call("LPUSH celery job").starts_with('-'));
    client.expect(&[("HINCRBY cart:7 lamp 1", ":1"), ("INCR likes:7", ":1")]);
    wait_for("the probe", || {
        (cluster.status(0, "/ready?needs=home") == 503).then_some(())
    });
    assert_eq!(cluster.status(0, "/ready"), 200);
}

#[test]
fn only_the_metrics_port_of_a_site_with_only_tls_accepts_plain_http() {
    let cluster = Cluster::init();
    let api_port = cluster.port(1);
    let site = spawn_server(
        &cluster.dir,
        &format!("cluster/paris/quipu.conf --http {api_port}"),
    );
    site.until_logged("/metrics");

    let answers = |mut client: Client| {
        client.send(b"GET /health HTTP/1.0\r\n\r\n");
        client.read_until_closed().contains(" 200 ")
    };
    for (port, accepts_plain) in [(cluster.port(3), true), (api_port, false)] {
        assert!(answers(production::connect_anonymously(port).unwrap()));
        assert_eq!(answers(Client::new(connect(port))), accepts_plain);
    }
}

#[test]
fn the_metrics_need_a_login_and_the_probes_do_not() {
    let cluster = Cluster::init();
    let site = cluster.start(0);
    site.until_logged("/metrics");

    let statuses = ["/health", "/ready", "/metrics"].map(|path| cluster.status(0, path));
    assert_eq!(statuses, [200, 503, 401]);
    for (user, status) in [(None, 401), (Some("nobody"), 401), (Some("doctor"), 200)] {
        let response = request_in_production(cluster.port(3), "GET /metrics", user);
        assert_eq!(response.status, status, "{user:?}");
    }

    let mut scraper = production::connect_anonymously(cluster.port(0)).unwrap();
    scraper.send(b"GET /metrics HTTP/1.0\r\n\r\n");
    assert!(scraper.read_until_closed().contains(" 401 "));
}

#[test]
fn the_default_file_is_read_if_it_exists_and_no_other_is_named() {
    let dir = temp_dir();
    fs::write(dir.path().join("default.conf"), "from-default 1").unwrap();
    fs::write(dir.path().join("named.conf"), "from-named 1").unwrap();
    let serve = |line: &str, default: &str| -> Command {
        let mut command = quipu_command(line);
        command
            .env("QUIPU_DEFAULT_CONFIG", default)
            .current_dir(&dir);
        command
    };

    for (line, default, error) in [
        ("serve", "default.conf", "from-default"),
        ("serve named.conf", "default.conf", "from-named"),
        // A file that cannot be looked up is not missing.
        ("serve", "named.conf/quipu.conf", "named.conf/quipu.conf"),
    ] {
        let printed = crate::printed(&serve(&format!("{line} --port 0"), default).run());
        assert!(printed.contains(error), "{printed}");
    }
    Process::spawn("quipu", &mut serve("serve --port 0", "missing.conf")).until_logged("redis-cli");
}

#[test]
fn nats_has_room_for_six_times_the_memory_of_a_site() {
    let gigabytes = |path: &str, name: &str| -> u64 {
        let text = read(path).to_lowercase();
        let value = text.lines().find_map(|line| line.trim().strip_prefix(name));
        value.unwrap().strip_suffix("gb").unwrap().parse().unwrap()
    };
    assert!(
        gigabytes("deploy/nats.conf", "max_file_store: ")
            >= 6 * gigabytes("deploy/quipu.conf", "maxmemory ")
    );
}

#[test]
fn the_bootstrapping_site_loads_the_configured_users() {
    let dir = temp_dir();
    let port = free_port();
    let options = format!("--port {port} --peer 127.0.0.1:{port} --user ann on >one ~* +@all");
    let site = spawn_server(&dir, &options);
    site.client(port)
        .until("AUTH ann one", |reply| reply == "+OK");
}
