//! Tests of the fault search itself. Each *sabotage* makes the simulator violate an assumption of the state machine,
//! and the search must then find a failure.
//!
//! Patches in `museum/` do the same for the rules of the state machine.

use quipu_crdt::ReplicaId;
use quipu_site::{Message, MonotonicTime};
use serde_bytes::Bytes;

use crate::class::{BACKUPS, CORRUPTION, MESSAGES, PARTITIONS, POWER_CUTS};
use crate::cluster::Cluster;
use crate::profile::Profile;

/// An assumption that the simulator violates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sabotage {
    /// A restarted site keeps its previous incarnation.
    ReusesIncarnation,
    /// The disk reports a write as durable before it is synced, although clients are promised more.
    AcknowledgesEarly,
    /// Records are read although their checksum is wrong.
    IgnoresChecksums,
    /// The WAL is shortened although a member still needs it.
    DropsWal,
    /// A site never learns which of its heartbeats have arrived, so it never resends lost frames.
    HidesArrivals,
    /// Frames are not relayed: only their author's own messages arrive.
    DropsPassedOn,
    /// Heartbeats always name the same incarnation, so peers do not notice a restart.
    HidesStarts,
    /// Frames do not list what their authors had seen.
    StripsSeen,
}

/// The number of seeds within which a run must fail.
const SEEDS: u64 = 1000;

/// Each sabotage with the profile in which it matters.
const SABOTAGES: [(Sabotage, Profile); 8] = [
    (Sabotage::ReusesIncarnation, POWER_CUTS),
    (Sabotage::AcknowledgesEarly, POWER_CUTS),
    (Sabotage::IgnoresChecksums, CORRUPTION),
    (Sabotage::DropsWal, PARTITIONS),
    (Sabotage::HidesArrivals, MESSAGES),
    (Sabotage::DropsPassedOn, BACKUPS),
    (Sabotage::HidesStarts, POWER_CUTS),
    (Sabotage::StripsSeen, PARTITIONS),
];

/// The encoding of a frame's header. The last field lists what its author had seen.
type Header = (u8, ReplicaId, u64, u64, u64, u64, Vec<(ReplicaId, u64)>);

impl Sabotage {
    /// Returns the message as it arrives, or `None` if it does not. `from` is the name of the sender.
    pub(crate) fn tamper(self, message: Vec<u8>, from: &str) -> Option<Vec<u8>> {
        match (self, Message::decode(&message)?) {
            (Self::HidesArrivals, Message::DeltaHeartbeat(mut heartbeat)) => {
                heartbeat.arrived = MonotonicTime::ZERO;
                Some(Message::DeltaHeartbeat(heartbeat).encode())
            }
            (Self::HidesStarts, Message::DeltaHeartbeat(mut heartbeat)) => {
                heartbeat.incarnation = ReplicaId::new("any".into(), 1);
                Some(Message::DeltaHeartbeat(heartbeat).encode())
            }
            (Self::DropsPassedOn, Message::Frame(frame)) => {
                let (header, _) = postcard::take_from_bytes::<Header>(frame).ok()?;
                (header.1.node.as_str() == from).then_some(message)
            }
            (Self::StripsSeen, Message::Frame(frame)) => {
                let (mut header, changes) = postcard::take_from_bytes::<Header>(frame).ok()?;
                header.6.clear();
                let mut bytes = postcard::to_vec(&header).ok()?;
                bytes.extend_from_slice(changes);
                Some(Message::Frame(Bytes::new(&bytes)).encode())
            }
            _ => Some(message),
        }
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn the_search_finds_a_loss_for_each_violated_assumption() {
    let mut undetected = Vec::new();
    for (sabotage, profile) in SABOTAGES {
        let finds_loss = |seed: &u64| {
            let mut cluster = Cluster::new(&profile, *seed, false);
            let sabotaged = |cluster: &mut Cluster| {
                cluster.sabotage = Some(sabotage);
                cluster.run_random_faults()
            };
            cluster.play(sabotaged).is_err()
        };
        match (1..=SEEDS).find(finds_loss) {
            Some(seed) => println!("{sabotage:?}: seed {seed} of {}", profile.name),
            None => undetected.push(sabotage),
        }
    }

    assert!(undetected.is_empty(), "no loss in spite of {undetected:?}");
}
