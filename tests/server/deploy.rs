//! The templates in `deploy/`, with processes in place of containers.
//!
//! The arguments, variables and probes come from the files. Only hosts, ports, paths and secrets are replaced.

mod sharded;

use std::fs;
use std::path::Path;
use std::process::Command;

use quipu_testkit::{
    Client, Process, Run, TempDir, free_port, free_ports, quipu_command, root, temp_dir, wait_for,
};

use crate::{check_concurrently, spawn_server};

/// Environment variables, as pairs of name and value.
type Variables = Vec<(String, String)>;

/// The three containers of a template.
struct Template {
    /// The host name, the arguments and the variables of each container.
    containers: Vec<(String, Vec<String>, Variables)>,
    /// A shell command that succeeds in a container that is ready.
    probe: String,
    dir: TempDir,
    /// The client port of the first container. The other client ports follow, and then the metrics ports.
    first_port: u16,
}

fn read_deploy_file(name: &str) -> String {
    fs::read_to_string(root().join("deploy").join(name)).unwrap()
}

/// Returns the remainder of each line that begins with `start` after its indentation.
fn lines_after<'a>(text: &'a str, start: &'a str) -> impl Iterator<Item = &'a str> {
    text.lines()
        .filter_map(move |line| line.trim().strip_prefix(start))
}

/// Parses a YAML flow sequence such as `[serve, "a:1"]`.
fn parse_list(text: &str) -> Vec<String> {
    text.trim_matches(['[', ']'])
        .split(", ")
        .map(|word| word.trim_matches('"').to_owned())
        .collect()
}

fn to_variables<'a>(pairs: impl Iterator<Item = (&'a str, &'a str)>) -> Variables {
    pairs
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

/// Writes the files that the templates mount. A config has the lines after `content: |`. Secrets are `sesame`.
fn write_mounts(dir: &Path, compose_file: &str) {
    fs::write(dir.join("secret"), "sesame").unwrap();

    let text = with_secrets(compose_file);
    let parts: Vec<_> = text.split(":\n    content: |\n").collect();
    for pair in parts.windows(2) {
        let name = pair[0].rsplit(' ').next().unwrap();
        let lines = pair[1]
            .lines()
            .map_while(|line| line.strip_prefix("      "));
        fs::write(dir.join(name), lines.collect::<Vec<_>>().join("\n")).unwrap();
    }
}

/// Replaces each variable in a Compose file by `sesame`.
fn with_secrets(text: &str) -> String {
    let mut text = text.to_owned();
    while let Some((before, rest)) = text.split_once("${") {
        text = format!("{before}sesame{}", rest.split_once('}').unwrap().1);
    }
    text
}

/// Returns the environment variables that the Dockerfile sets.
fn image_variables() -> Variables {
    to_variables(
        lines_after(&read_deploy_file("Dockerfile"), "ENV ")
            .flat_map(str::split_whitespace)
            .filter_map(|pair| pair.split_once('=')),
    )
}

impl Template {
    /// Parses `compose.yaml`. Secrets get the value `sesame`.
    fn compose() -> Self {
        let text = read_deploy_file("compose.yaml");
        let own = text
            .lines()
            .filter_map(|line| line.trim().split_once(": "))
            .filter(|(name, _)| name.starts_with("QUIPU_"));
        let own = own.map(|(name, value)| (name, value.trim_matches('"')));

        let variables = [image_variables(), to_variables(own)].concat();
        let hosts = lines_after(text.split("\nvolumes:").nth(1).unwrap(), "")
            .filter_map(|line| line.strip_suffix(':'));
        let containers = hosts
            .zip(lines_after(&text, "command: "))
            .map(|(host, command)| (host.to_owned(), parse_list(command), variables.clone()));

        let dir = temp_dir();
        write_mounts(dir.path(), &text);
        let probe = format!("exec {}", lines_after(&text, "- exec ").next().unwrap());
        Self {
            containers: containers.collect(),
            probe,
            dir,
            first_port: free_ports(6),
        }
    }

    /// Parses `kubernetes.yaml`, for the namespace `shop`. Secrets get the value `sesame`.
    fn kubernetes() -> Self {
        let text = read_deploy_file("kubernetes.yaml");
        let containers = (0..lines_after(&text, "replicas: ")
            .next()
            .unwrap()
            .parse()
            .unwrap())
            .map(|number: u8| {
                let pod = format!("quipu-{number}");
                let mut variables = image_variables();
                // Kubernetes adds this for the service `quipu`.
                variables.extend(to_variables(
                    [("QUIPU_PORT", "tcp://127.0.0.1:1")].into_iter(),
                ));

                let lines: Vec<_> = text.lines().map(str::trim).collect();
                for pair in lines.windows(2) {
                    let (Some(name), Some(source)) = (
                        pair[0].strip_prefix("- name: "),
                        pair[1].strip_prefix("value"),
                    ) else {
                        continue;
                    };
                    let value = match source.strip_prefix(": ") {
                        // A value can refer to the variables before it.
                        Some(value) => variables.iter().fold(
                            value.trim_matches('"').to_owned(),
                            |value, (name, known)| value.replace(&format!("$({name})"), known),
                        ),
                        None if source.contains("metadata.namespace") => "shop".to_owned(),
                        None if source.contains("metadata.name") => pod.clone(),
                        None => "sesame".to_owned(),
                    };
                    variables.push((name.to_owned(), value));
                }

                let host = format!(
                    "{pod}.{}.shop.svc",
                    lines_after(&text, "serviceName: ").next().unwrap()
                );
                (
                    host,
                    parse_list(lines_after(&text, "args: ").next().unwrap()),
                    variables,
                )
            });

        let paths = lines_after(&text, "httpGet: { path: ")
            .map(|rest| rest.strip_suffix(", port: metrics }").unwrap());
        let probes: Vec<_> = paths
            .map(|path| {
                Self::compose()
                    .probe
                    .replace("/ready", path.trim_matches('"'))
            })
            .collect();
        assert_eq!(probes.len(), 3);

        let dir = temp_dir();
        write_mounts(dir.path(), "");
        Self {
            containers: containers.collect(),
            probe: probes.join(" && "),
            dir,
            first_port: free_ports(6),
        }
    }

    fn port(&self, index: usize) -> u16 {
        self.first_port + u16::try_from(index).unwrap()
    }

    /// Replaces the addresses and paths in an argument, variable or probe of container `index` by local ones.
    fn localize(&self, index: usize, text: &str) -> String {
        let hosts = self.containers.iter().enumerate();
        let text = hosts.fold(text.to_owned(), |text, (other, (host, ..))| {
            text.replace(
                &format!("{host}:6379"),
                &format!("127.0.0.1:{}", self.port(other)),
            )
        });

        let metrics = (self.port(index) + 3).to_string();
        match &*text {
            "6379" => self.port(index).to_string(),
            "/data" => format!("volume-{index}"),
            _ => text
                .replace("/etc/quipu/", "")
                .replace("0.0.0.0:9100", &format!("127.0.0.1:{metrics}"))
                .replace("/9100", &format!("/{metrics}"))
                .replace("0.0.0.0", "127.0.0.1"),
        }
    }

    /// Starts container `index` as a process, and waits until it listens.
    fn start(&self, index: usize) -> Process {
        let (host, arguments, variables) = &self.containers[index];
        let mut command = quipu_command("");
        command.current_dir(&self.dir);
        for argument in arguments {
            command.arg(self.localize(index, argument));
        }
        for (name, value) in variables {
            command.env(name, self.localize(index, value));
        }

        let process = Process::spawn(host, &mut command);
        process.client(self.port(index));
        process
    }

    fn is_ready(&self, index: usize) -> bool {
        Command::new("bash")
            .args(["-c", &self.localize(index, &self.probe)])
            .run()
            .status
            .success()
    }

    fn client(&self, index: usize) -> Client {
        let mut client = Client::connect(self.port(index));
        client.expect(&[("AUTH sesame", "+OK")]);
        client
    }

    /// Starts the sites in this order, and checks that they form one cluster with an elected home. Returns the
    /// processes in the same order. The key `lock` stays set.
    fn form_cluster(&self, order: [usize; 3]) -> Vec<Process> {
        let mut sites = Vec::from([order[0], order[1]].map(|index| self.start(index)));
        assert!(!self.is_ready(order[0]));
        sites.push(self.start(order[2]));

        for index in 0..3 {
            self.client(index)
                .until("INCR count", |reply| reply.starts_with(':'));
            wait_for("the probes", || self.is_ready(index).then_some(()));
        }

        self.client(0).until("INFO replication", |info| {
            info.contains("home_spare_voters:1")
        });
        let locks = (0..3).map(|index| {
            self.client(index)
                .until("GET count", |reply| reply == "\"3\"");
            self.client(index)
                .until("SET lock 1 NX", |reply| !reply.starts_with('-'))
        });
        assert_eq!(locks.collect::<Vec<_>>(), ["+OK", "$-1", "$-1"]);

        assert_eq!(
            sites
                .iter()
                .filter(|site| site.log().contains("has created their cluster"))
                .count(),
            1
        );
        sites
    }
}

#[test]
#[ignore = "slow: starts many processes"]
fn the_compose_file_forms_one_cluster_in_every_order_of_starting() {
    let orders = [
        [0, 1, 2],
        [0, 2, 1],
        [1, 0, 2],
        [1, 2, 0],
        [2, 0, 1],
        [2, 1, 0],
    ];
    check_concurrently(orders, |order| {
        drop(Template::compose().form_cluster(order));
    });
}

#[test]
#[ignore = "slow: starts many processes"]
#[expect(clippy::disallowed_methods, reason = "servers run in real time")]
fn pods_that_lost_their_volumes_wait_for_the_one_with_the_data() {
    let template = Template::kubernetes();
    let mut sites = template.form_cluster([0, 1, 2]);
    assert_eq!(template.client(2).call("SET last 1"), "+OK");

    sites.clear();
    for index in [0, 1] {
        fs::remove_dir_all(template.dir.path().join(format!("volume-{index}"))).unwrap();
        sites.push(template.start(index));
    }

    // This is longer than bootstrapping a cluster takes.
    std::thread::sleep(std::time::Duration::from_secs(4));
    assert!(
        template
            .client(0)
            .call("GET last")
            .starts_with("-LOADING this site is waiting")
    );

    sites.push(template.start(2));
    // Two of three votes are lost with the volumes, so the operator must decide.
    template.client(2).until("INFO replication", |info| {
        info.contains("quipu-1 have another data directory")
    });
    template
        .client(2)
        .expect(&[("QUIPU.HOME * quipu-2 FORCE", "+OK")]);

    for index in 0..3 {
        template
            .client(index)
            .until("GET last", |reply| reply == "\"1\"");
        assert_eq!(
            template
                .client(index)
                .until("SET lock 1 NX", |reply| !reply.starts_with('-')),
            "$-1"
        );
    }

    assert!(
        !sites
            .iter()
            .any(|site| site.log().contains("has created their cluster"))
    );
}

#[test]
#[ignore = "slow: starts many processes"]
fn a_site_without_a_majority_rejects_pushes_to_queues_and_accepts_plain_writes() {
    // The probe of Kubernetes takes the site out of the service.
    let cases = [(Template::compose(), true), (Template::kubernetes(), false)];
    check_concurrently(cases, |(template, stays_ready)| {
        let mut sites = template.form_cluster([0, 1, 2]);

        sites.truncate(1);
        let mut client = template.client(0);
        assert!(client.call("LPUSH celery job").starts_with('-'));
        client.expect(&[("HINCRBY cart:7 lamp 1", ":1"), ("INCR likes:7", ":1")]);
        wait_for("the probe", || {
            (template.is_ready(0) == stays_ready).then_some(())
        });
    });
}

#[test]
fn no_container_of_compose_has_a_secret_in_its_arguments_or_its_environment() {
    for name in ["compose.yaml", "compose-sharded.yaml"] {
        let text = read_deploy_file(name);
        let (containers, _) = text.split_once("\nconfigs:").unwrap();
        assert!(!containers.contains("${"), "{name}");
    }
}

#[test]
fn the_example_of_the_manual_has_the_settings_of_the_templates() {
    let manual = fs::read_to_string(root().join("docs/server/README.md")).unwrap();
    let modes = lines_after(&manual, "consistency ")
        .next()
        .unwrap()
        .replace(' ', ",");
    assert!(read_deploy_file("compose.yaml").contains(&format!("QUIPU_CONSISTENCY: {modes}\n")));
    assert!(manual.contains("\npeer 127.0.0.1:7001 127.0.0.1:7002 127.0.0.1:7003\nfailover yes\n"));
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
