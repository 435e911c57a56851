//! Pub/Sub between distant sites: the order of messages and writes, strong channels, and notifications.

mod causal;
#[cfg(target_os = "linux")]
mod durable;
mod notifications;
mod sharded;
mod strong;

use quipu_testkit::{Client, Proxy, Site};

/// The one-way delay between two sites.
const DELAY_MS: u64 = 20;

/// Sites that reach each other only through their proxies. The first one is the home.
struct Cluster<const N: usize> {
    sites: [Site; N],
    proxies: [Proxy; N],
}

impl<const N: usize> Cluster<N> {
    /// Starts the sites with some options, and waits until all are linked.
    fn start(options: &str) -> Self {
        let proxies: [Proxy; N] = std::array::from_fn(|_| Proxy::start());
        let sites: [Site; N] = std::array::from_fn(|index| {
            let peer = if index == 0 {
                String::new()
            } else {
                format!("--peer 127.0.0.1:{}", proxies[0].port)
            };
            let options = format!(
                "--announce 127.0.0.1:{} {peer} {options}",
                proxies[index].port
            );
            let site = Site::start(["paris", "tokyo", "oslo"][index], &options);
            proxies[index].set_target(site.port);
            site.client().until("LPOP none", |reply| reply == "$-1");
            site
        });

        for site in &sites {
            site.client().until("INFO replication", |info| {
                info.matches("link=up").count() == N - 1
            });
        }

        let cluster = Self { sites, proxies };
        cluster.shape(None);
        cluster
    }

    /// Delays all links, and limits their bandwidth.
    fn shape(&self, bytes_per_second: Option<u32>) {
        self.proxies
            .iter()
            .for_each(|proxy| proxy.shape(DELAY_MS, bytes_per_second));
    }

    fn clients(&self) -> [Client; N] {
        self.sites.each_ref().map(Site::client)
    }

    /// Subscribes at a site, and waits until all sites count the subscriber.
    fn subscribe(&self, index: usize, channel: &str) -> Client {
        let mut subscriber = self.sites[index].client();
        subscriber.call(&format!("SUBSCRIBE {channel}"));
        for mut client in self.clients() {
            client.until(&format!("PUBSUB NUMSUB {channel}"), |reply| {
                !reply.ends_with(":0]")
            });
        }
        subscriber
    }
}

/// Returns a published message as a RESP2 subscriber receives it.
fn message(channel: &str, payload: &str) -> String {
    format!("*[\"message\" \"{channel}\" \"{payload}\"]")
}

/// Sends commands, which are separated by `; `, as one pipeline. Returns their replies.
fn send_all(client: &mut Client, lines: &str) -> Vec<String> {
    client.pipeline(&lines.split("; ").map(str::to_owned).collect::<Vec<_>>())
}
