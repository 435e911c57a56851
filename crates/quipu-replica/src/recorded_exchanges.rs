//! The packets of two exchanges, as release 0.1.8 has recorded them.
//!
//! The exchanges are deterministic. If today's replicas send the same bytes, either side can be of either release.

use std::fmt::Write;
use std::time::Duration;

use quipu_crdt::{NodeName, PnCounterMap, ReplicaId};

use crate::dataset::Dataset;
use crate::limits::Limits;
use crate::memory_disk::MemoryDisk;
use crate::replica::Replica;

type Counts = Replica<PnCounterMap<u32>>;

const KEYS: u32 = 12;

/// Opens a replica whose catch-ups take several pieces, and whose larger messages take several packets.
fn open(name: &str, incarnation: u64) -> Counts {
    let limits = Limits {
        part_bytes: 150,
        piece_bytes: 60,
        small_bytes: 0,
        pause: Duration::ZERO,
        ..Limits::default()
    };
    let dataset = Dataset {
        name: Some("counts".into()),
        accepts_unnamed: None,
    };
    let id = ReplicaId::new(NodeName::new(name), incarnation);
    Replica::on_disk(Box::new(MemoryDisk::default()), id, dataset, limits).unwrap()
}

fn add(replica: &Counts, key: u32, amount: i64) {
    replica
        .update(|counts, me| counts.add(me, key, amount))
        .unwrap();
}

/// Runs an exchange. Returns a line for each request and its reply, in hexadecimal.
fn exchange(caller: &Counts, peer: &Counts) -> String {
    let mut lines = String::new();
    let send = |request: &[u8]| {
        peer.answer(request).inspect(|reply| {
            for (packet, end) in [(request, ' '), (reply, '\n')] {
                for byte in packet {
                    write!(lines, "{byte:02x}").unwrap();
                }
                lines.push(end);
            }
        })
    };
    caller.sync_with("peer", send).unwrap();
    lines
}

/// The first exchange has a greeting and a catch-up in each direction. The second one has a delta in each direction.
#[test]
fn both_sides_send_the_recorded_packets() {
    let paris = open("paris", 1);
    let tokyo = open("tokyo", 2);
    for key in 0..KEYS {
        add(&paris, key, 1);
        add(&tokyo, key, 10);
    }
    let mut packets = exchange(&paris, &tokyo);

    add(&paris, 0, 1);
    add(&tokyo, 0, 10);
    packets += &exchange(&paris, &tokyo);

    let recorded = include_str!("../tests/replica/released/format-2.exchanges");
    assert_eq!(packets, recorded);
    for replica in [paris, tokyo] {
        let counts = replica.read(|counts| (counts.get(&0), counts.get(&(KEYS - 1))));
        assert_eq!(counts.unwrap(), (22, 11));
    }
}
