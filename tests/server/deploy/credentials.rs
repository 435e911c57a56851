//! Follows `docs/server/credentials.md` on three servers, while an application counts.

use std::fs;
use std::io;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::thread;

use quipu_testkit::{Client, Process, Run, program, try_connect, wait_for};
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned, crypto};

use super::{Cluster, SITES, read};
use crate::production::Encrypted;
use crate::{printed, spawn_server};

/// Copies the files of a site to its machine, which is a directory of `etc`. Each file appears whole.
const CONFIGURE: &str = r"configure() {
    mkdir -p etc/$1
    for file in cluster/$1/*; do
        sed 's#/cluster/#/etc/#' $file > etc/new && chmod a-w etc/new && mv -f etc/new etc/${file#cluster/}
    done
}";

/// The files with which a client connects.
#[derive(Clone)]
struct ClientFiles {
    authorities: String,
    user: &'static str,
    password: String,
}

impl ClientFiles {
    /// Makes a full handshake, and logs in.
    fn connect(&self, port: u16) -> io::Result<Client> {
        let mut roots = RootCertStore::empty();
        let authorities = CertificateDer::pem_slice_iter(self.authorities.as_bytes());
        roots.add_parsable_certificates(authorities.flatten());
        #[expect(deprecated, reason = "the server has only this provider")]
        let config = ClientConfig::builder_with_provider(crypto::ring::default_provider().into())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();

        let session = ClientConnection::new(Arc::new(config), Ipv4Addr::LOCALHOST.into());
        let stream = StreamOwned::new(session.unwrap(), try_connect(port)?);
        let mut client = Client::new(Encrypted(stream));
        match &*client.try_call(&format!("AUTH {} {}", self.user, self.password))? {
            "+OK" => Ok(client),
            error => Err(io::Error::other(error)),
        }
    }
}

/// An application that increments a strong key at each site in turn, on a new connection each time.
struct CountedLoad {
    login: Mutex<ClientFiles>,
    acknowledged: AtomicU64,
    errors: Mutex<Vec<String>>,
    is_stopped: AtomicBool,
}

impl CountedLoad {
    fn run(&self, ports: [u16; 3]) {
        for port in ports.into_iter().cycle() {
            if self.is_stopped.load(SeqCst) {
                return;
            }
            let login = self.login.lock().unwrap().clone();
            let client = login.connect(port);
            match client.and_then(|mut client| client.try_call("INCR orders")) {
                Ok(reply) if reply.starts_with(':') => _ = self.acknowledged.fetch_add(1, SeqCst),
                failure => self.errors.lock().unwrap().push(format!("{failure:?}")),
            }
        }
    }

    /// Waits until each site has served a connection that began after this call.
    fn until_served(&self) {
        let target = self.acknowledged.load(SeqCst) + 6;
        wait_for("the load", || {
            assert_eq!(*self.errors.lock().unwrap(), [""; 0]);
            (self.acknowledged.load(SeqCst) >= target).then_some(())
        });
    }

    fn switch_to(&self, login: ClientFiles) {
        self.until_served();
        *self.login.lock().unwrap() = login;
        self.until_served();
    }
}

/// Ends the load, also when the test fails.
struct StopOnDrop<'a>(&'a CountedLoad);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.is_stopped.store(true, SeqCst);
    }
}

/// Three running sites with read-only copies of their files.
struct Deployment {
    /// They come first, so that they end before their directory is removed.
    sites: Vec<Process>,
    cluster: Cluster,
}

impl Deployment {
    fn start() -> Self {
        let mut deployment = Self {
            sites: Vec::new(),
            cluster: Cluster::init(),
        };
        deployment.shell("for site in paris tokyo oslo; do configure $site; done");
        deployment.sites = (0..3).map(|index| deployment.spawn(index)).collect();
        deployment.until_healthy();
        deployment
    }

    fn spawn(&self, index: usize) -> Process {
        let file = format!("etc/{}/quipu.conf", SITES[index]);
        spawn_server(&self.cluster.dir, &file)
    }

    fn ports(&self) -> [u16; 3] {
        [0, 1, 2].map(|index| self.cluster.port(index))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.cluster.dir.path().join(name)
    }

    /// Returns the present credentials of a user.
    fn login(&self, user: &'static str) -> ClientFiles {
        let read = |name: &str| fs::read_to_string(self.path("cluster").join(name)).unwrap();
        ClientFiles {
            authorities: read("ca.crt"),
            user,
            password: read(&format!("{user}.password")).trim_end().to_owned(),
        }
    }

    /// Runs commands after the definitions of the page. The test waits for conditions where the page sleeps.
    fn shell(&self, commands: &str) {
        let address = format!("-h 127.0.0.1 -p {}", self.cluster.port(0));
        let definitions = blocks("# Credentials")[0].replace("-h paris", &address);
        let script = format!(
            "quipu() {{ \"$0\" \"$@\"; }}\nsleep() {{ :; }}\n{CONFIGURE}\n{definitions}{commands}"
        );
        let mut shell = Command::new("bash");
        shell.args(["-ec", &script]).arg(program());
        let output = shell.current_dir(&self.cluster.dir).run();
        assert!(output.status.success(), "{commands}{}", printed(&output));
    }

    /// Runs commands, and waits until each site has loaded the certificates that they change.
    fn change_certificates(&self, commands: &str) {
        let reloads = |site: &Process| site.log().matches("certificates were reloaded").count();
        let before: Vec<_> = self.sites.iter().map(reloads).collect();
        self.shell(commands);
        for (site, before) in self.sites.iter().zip(before) {
            wait_for("the certificates", || {
                (reloads(site) > before).then_some(())
            });
        }
    }

    /// Waits until all sites accept or refuse a login.
    fn until_accepted(&self, login: &ClientFiles, is_accepted: bool) {
        for port in self.ports() {
            wait_for("the login", || {
                (login.connect(port).is_ok() == is_accepted).then_some(())
            });
        }
    }

    /// Waits until each site has a spare voter, serves strong keys, and reports no drift.
    fn until_healthy(&self) {
        for port in self.ports() {
            let mut client = wait_for("a login", || self.login("admin").connect(port).ok());
            client.until("INFO replication", |it| it.contains("home_spare_voters:1"));
            client.until("EXISTS orders", |reply| reply.starts_with(':'));
            client.until("INFO safety", |info| !info.contains("drift0"));
        }
    }

    /// Runs steps under load. No command may fail, and each site must have every increment afterwards.
    fn under_load(&self, steps: impl FnOnce(&CountedLoad)) -> u64 {
        let load = CountedLoad {
            login: Mutex::new(self.login("app")),
            acknowledged: AtomicU64::new(0),
            errors: Mutex::default(),
            is_stopped: AtomicBool::new(false),
        };
        let ports = self.ports();
        thread::scope(|scope| {
            let _stop = StopOnDrop(&load);
            scope.spawn(|| load.run(ports));
            load.until_served();
            steps(&load);
            load.until_served();
        });

        assert_eq!(*load.errors.lock().unwrap(), [""; 0]);
        let count = load.acknowledged.into_inner();
        self.expect_count(count);
        count
    }

    fn expect_count(&self, count: u64) {
        self.until_healthy();
        for port in self.ports() {
            let mut client = self.login("app").connect(port).unwrap();
            client.expect(&[("GET orders", &format!("\"{count}\""))]);
        }
    }
}

/// Returns the blocks of commands under a heading of the page.
fn blocks(heading: &str) -> Vec<String> {
    let page = read("docs/server/credentials.md");
    let (_, rest) = page.split_once(&format!("{heading}\n")).unwrap();
    let section = rest.split("\n## ").next().unwrap();
    let blocks = section.split("```sh\n").skip(1);
    blocks
        .map(|rest| rest.split("```").next().unwrap().to_owned())
        .collect()
}

#[test]
#[ignore = "needs redis-cli"]
fn the_manual_adds_a_user_and_changes_a_password_without_a_failed_command() {
    let deployment = Deployment::start();
    let [addition] = <[_; 1]>::try_from(blocks("## Add a user")).unwrap();
    let [change, retirement] = <[_; 2]>::try_from(blocks("## Change a password")).unwrap();

    deployment.under_load(|load| {
        deployment.shell(&addition);
        let billing = deployment.login("billing");
        deployment.until_accepted(&billing, true);
        let mut client = billing.connect(deployment.ports()[2]).unwrap();
        client.expect(&[("INCR bill:1", ":1")]);
        assert!(client.call("INCR orders").starts_with("-NOPERM"));

        let old = deployment.login("app");
        deployment.shell(&change);
        deployment.until_accepted(&deployment.login("app"), true);
        load.switch_to(deployment.login("app"));
        deployment.shell(&retirement);
        deployment.until_accepted(&old, false);

        // One shell keeps the old password of `admin` for both steps.
        let old = deployment.login("admin");
        deployment.shell(&(change + &retirement).replace("app", "admin"));
        deployment.until_accepted(&old, false);
    });
}

#[test]
#[ignore = "slow: starts many processes"]
fn the_manual_replaces_a_lost_authority_without_a_failed_command() {
    let mut deployment = Deployment::start();
    let [begin, switch, retire] = <[_; 3]>::try_from(blocks("## Replace the CA")).unwrap();
    let old = deployment.login("app");
    fs::remove_file(deployment.path("cluster/ca.key")).unwrap();

    let count = deployment.under_load(|load| {
        deployment.change_certificates(&begin);
        load.switch_to(deployment.login("app"));
        deployment.change_certificates(&switch);
        deployment.until_accepted(&old, false);
        deployment.change_certificates(&retire);
        load.switch_to(deployment.login("app"));
    });
    for name in ["cluster/ca.crt", "etc/oslo/ca.crt"] {
        let text = fs::read_to_string(deployment.path(name)).unwrap();
        assert_eq!(text.matches("BEGIN").count(), 1);
        assert!(!text.contains(old.authorities.trim()));
    }

    // New links need the new CA.
    assert_eq!(deployment.sites[2].stop(), Some(0));
    deployment.sites[2] = deployment.spawn(2);
    deployment.expect_count(count);
}
