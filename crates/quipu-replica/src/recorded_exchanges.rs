//! The packets of some exchanges, as the first release of each format has recorded them.
//!
//! Each line of a recording has a request and its reply, in hexadecimal.

use std::fmt::Write;
use std::time::Duration;

use quipu_crdt::{NodeName, PnCounterMap, ReplicaId};

use crate::dataset::Dataset;
use crate::exchange::Purpose;
use crate::gossip::tests::{gossip, respond};
use crate::limits::Limits;
use crate::memory_disk::MemoryDisk;
use crate::message::Message;
use crate::replica::Replica;
use crate::transfer::{Accepted, Responder};
use crate::turn::Side;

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
fn exchange(caller: &Counts, peer: &Counts, purpose: Purpose) -> String {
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
    match purpose {
        Purpose::Sync => caller.sync_with("peer", send).unwrap(),
        Purpose::Leave => caller.leave("peer", send).unwrap(),
    }
    lines
}

/// The caller has added 1 to each key, sent a catch-up in pieces, and then sent one more increment.
#[test]
fn the_requests_of_format_2_are_read_and_written_as_recorded() {
    let mut responder = Responder::new(usize::MAX);
    let mut peer = gossip(2, Limits::default(), &PnCounterMap::<u32>::new());

    for line in include_str!("../tests/replica/released/format-2.exchanges").lines() {
        let (hex, _) = line.split_once(' ').unwrap();
        let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        let request: Vec<u8> = (0..hex.len()).step_by(2).map(byte).collect();

        if let Accepted::Message(bytes) = responder.accept(&request).unwrap() {
            let mut message = Message::decode(&bytes).unwrap();
            assert_eq!(message.encode(), *bytes);

            // The receipt is for changes that only the recorded peer has made.
            message.header.receipt = None;
            respond(&mut peer, &message.encode(), Side::Answering);
        }
    }
    assert_eq!([0, KEYS - 1].map(|key| peer.state().get(&key)), [2, 1]);
}

/// One replica leaves, and a new one inherits its ID. If today's replicas send the same bytes, either side can be of any release
/// with format 3.
#[test]
fn an_id_is_handed_on_in_the_recorded_packets() {
    let [paris, tokyo, lima] =
        [("paris", 1), ("tokyo", 2), ("lima", 3)].map(|(name, id)| open(name, id));
    for key in 0..KEYS {
        add(&paris, key, 1);
        add(&tokyo, key, 10);
    }

    let packets =
        exchange(&paris, &tokyo, Purpose::Leave) + &exchange(&lima, &tokyo, Purpose::Sync);
    assert_eq!(
        packets,
        include_str!("../tests/replica/released/format-3.exchanges")
    );
    assert_eq!(lima.id(), paris.id());
}
