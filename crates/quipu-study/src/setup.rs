//! The setup of a run, without the mechanism.

use std::time::Duration;

use quipu_node::GossipSettings;
use quipu_node::nodes::{Conversation, LeaderSettings, Settings};
use quipu_sim::{Distribution, Latency, NetworkConfig, SimConfig};

/// The machines, the network between them, and the settings of all mechanisms.
///
/// Node `n0` is the **home**: the store, the leader or the hub of the gossip. Users are at all other nodes, so that
/// none has the advantage of a local store. A single replica is the home and has users.
#[derive(Clone, Debug, PartialEq)]
pub struct Setup {
    /// The number of nodes, including the home.
    pub replicas: u16,
    /// The round-trip time between two nodes, without the hops.
    pub round_trip: Duration,
    /// The mean overhead of each message, on top of the latency. A user's request and its answer are two hops.
    pub hop: Duration,
    /// The delay between read and write, in the mechanisms that fetch the value to compute with it.
    pub compute: Duration,
    /// The time until a record is durable before an acknowledgement. Zero: nothing is made durable.
    pub fsync: Duration,
    /// The longest time for which a lock may be held.
    pub lease: Duration,
    /// The upper bound of the random back-off after a first failed compare-and-swap. It doubles with every failure.
    pub backoff: Duration,
    /// The cap on that upper bound.
    pub max_backoff: Duration,
    /// The time after which an operation is abandoned.
    pub timeout: Duration,
    /// The mean time between two rounds of full-state gossip at one node. With deltas, anti-entropy is ten times rarer.
    pub gossip_interval: Duration,
    /// The number of peers in a round of gossip.
    pub fanout: usize,
    /// Probability that a message between nodes is lost.
    pub loss: f64,
}

impl Default for Setup {
    /// Five nodes, 20 ms apart, half a millisecond for a local operation, no durability, no losses.
    fn default() -> Self {
        Self {
            replicas: 5,
            round_trip: Duration::from_millis(20),
            hop: Duration::from_micros(250),
            compute: Duration::from_millis(1),
            fsync: Duration::ZERO,
            lease: Duration::from_secs(1),
            backoff: Duration::from_millis(10),
            max_backoff: Duration::from_millis(160),
            timeout: Duration::from_secs(4),
            gossip_interval: Duration::from_millis(100),
            fanout: 1,
            loss: 0.0,
        }
    }
}

impl Setup {
    /// Sets the round-trip time and scales the back-off with it: the first bound is half a round trip, at least 1 ms,
    /// and the cap is 16 times that.
    pub fn with_round_trip(mut self, round_trip: Duration) -> Self {
        self.round_trip = round_trip;
        self.backoff = (round_trip / 2).max(Duration::from_millis(1));
        self.max_backoff = self.backoff * 16;
        self
    }

    /// The nodes that have users.
    pub fn user_nodes(&self) -> Vec<u16> {
        if self.replicas <= 1 {
            vec![0]
        } else {
            (1..self.replicas).collect()
        }
    }

    /// The settings of delta gossip, scaled to this setup's interval and round trip.
    pub(crate) fn gossip_settings(&self) -> GossipSettings {
        let defaults = GossipSettings::default();
        GossipSettings {
            flush: defaults.flush.min(self.gossip_interval),
            interval: self.gossip_interval * 10,
            fanout: self.fanout,
            retry_after: self.round_trip * 2 + defaults.acknowledge_after,
            ..defaults
        }
    }

    /// The settings that all nodes have.
    pub(crate) fn settings(&self) -> Settings {
        Settings {
            gossip: self.gossip_settings(),
            answer_within: self.timeout,
            lease: self.lease,
            ..Settings::default()
        }
    }

    /// The settings of a mechanism that sends its operations to the home. `fencing` matters only for a lock.
    pub(crate) fn leader_settings(
        &self,
        conversation: Conversation,
        fencing: bool,
    ) -> LeaderSettings {
        let mut settings = LeaderSettings::new(conversation, &self.settings());
        settings.fencing = fencing;
        settings.compute = self.compute;
        settings.backoff = self.backoff;
        settings.backoff_at_most = self.max_backoff;
        settings
    }

    /// The configuration of the simulator.
    pub(crate) fn sim_config(&self) -> SimConfig {
        let latency = Latency {
            mean: self.round_trip / 2,
            distribution: Distribution::Exact,
        };
        SimConfig {
            nodes: self.replicas,
            network: NetworkConfig {
                latency,
                hop: self.hop,
                loss: self.loss,
                independent_delays: true,
                ..NetworkConfig::default()
            },
            disk_sync: self.fsync,
            ..SimConfig::default()
        }
    }
}
