//! `compose-sharded.yaml`: three nodes of NATS, and three servers with two processes each.

use std::process::Command;

use quipu_testkit::{
    Process, Run, Signal, TIMEOUT, TempDir, free_ports, quipu_command, temp_dir, tool_command,
    wait_for,
};

use super::{image_variables, lines_after, parse_list, read_deploy_file, write_mounts};

const HOSTS: [&str; 6] = ["nats-1", "nats-2", "nats-3", "ann", "bob", "cyd"];

/// The ports of a container. Each container gets a block of local ports in their place.
const PORTS: [&str; 6] = ["6379", "6380", "9100", "9101", "4222", "6222"];

struct ShardedTemplate {
    first_port: u16,
    containers: Vec<Process>,
    dir: TempDir,
}

impl ShardedTemplate {
    fn port(&self, container: usize, index: usize) -> u16 {
        self.first_port + u16::try_from(container * PORTS.len() + index).unwrap()
    }

    /// Returns the file, followed by the variables of the image, with the local addresses and paths of one container.
    fn localize(&self, container: usize) -> String {
        let image = image_variables()
            .into_iter()
            .map(|(name, value)| format!("{name}: {value}"));
        let mut text =
            read_deploy_file("compose-sharded.yaml") + &image.collect::<Vec<_>>().join("\n");

        // A local port can contain the digits of another port, so the numbers are inserted last.
        for (index, port) in PORTS.iter().enumerate() {
            for (other, host) in HOSTS.iter().enumerate() {
                text = text.replace(
                    &format!("{host}:{port}"),
                    &format!("127.0.0.1:<{other} {index}>"),
                );
            }
            text = text.replace(port, &format!("<{container} {index}>"));
        }
        for other in 0..HOSTS.len() {
            for index in 0..PORTS.len() {
                text = text.replace(
                    &format!("<{other} {index}>"),
                    &self.port(other, index).to_string(),
                );
            }
        }
        text.replace("0.0.0.0", "127.0.0.1")
            .replace("/data", HOSTS[container])
            .replace("/etc/quipu/", "")
            .replace("$$", "$")
    }

    fn start(&self, container: usize) -> Process {
        let text = self.localize(container);
        let mut command = quipu_command("");
        if HOSTS[container].starts_with("nats") {
            let version = lines_after(&text, "image: nats:").next().unwrap();
            command = tool_command(&format!("nats-server-{version}"));
            command.args(lines_after(&text, "- ").filter(|word| word.starts_with("--")));
        }
        for (name, value) in lines_after(&text, "QUIPU_").filter_map(|line| line.split_once(": ")) {
            command.env(format!("QUIPU_{name}"), value.trim_matches('"'));
        }

        command.args(parse_list(
            lines_after(&text, "command: ").nth(container).unwrap(),
        ));

        let dir = self.dir.path().join(HOSTS[container]);
        std::fs::create_dir(&dir).unwrap();
        write_mounts(&dir, &text);
        Process::spawn(HOSTS[container], command.current_dir(dir))
    }

    fn is_ready(&self, container: usize) -> bool {
        let text = self.localize(container);
        let probe = format!("for {}", lines_after(&text, "- for ").next().unwrap());
        Command::new("bash")
            .args(["-c", &probe])
            .run()
            .status
            .success()
    }
}

impl Drop for ShardedTemplate {
    fn drop(&mut self) {
        // A kill would reach only the supervisor of a server's processes.
        let servers = || {
            self.containers
                .iter()
                .skip(3)
                .filter(|server| server.status().is_none())
        };
        servers().for_each(|server| server.signal(Signal::TERM));
        servers().for_each(|server| _ = server.try_until("its exit", || server.status()));
    }
}

#[test]
#[ignore = "needs nats-server-2.12"]
fn the_sharded_compose_file_forms_a_cluster_that_can_fail_over() {
    let mut template = ShardedTemplate {
        first_port: free_ports(36),
        containers: Vec::new(),
        dir: temp_dir(),
    };
    template.containers = (0..HOSTS.len())
        .map(|index| template.start(index))
        .collect();

    // A new cluster of NATS can need several elections, of up to 9 seconds each.
    template.containers[3].set_timeout(4 * TIMEOUT);
    template.containers[3].until_logged("link to log: in sync");

    for (server, count) in (3..6).zip(1..) {
        for (process, key) in ["bar", "foo"].iter().enumerate() {
            let mut client = template.containers[server].client(template.port(server, process));
            client.until("AUTH sesame", |reply| reply == "+OK");
            client.until("INFO replication", |info| {
                info.contains("home_spare_voters:1")
            });
            client.until("CLUSTER INFO", |info| info.contains("known_nodes:6"));

            client.until(&format!("SADD {key} {server}"), |reply| {
                reply.starts_with(':')
            });
            client.until(&format!("SCARD {key}"), |reply| {
                reply == format!(":{count}")
            });
            assert_eq!(
                client.info("replication", "shared_log_warnings").unwrap(),
                ""
            );
        }
        wait_for("the probe", || template.is_ready(server).then_some(()));
    }
}
