//! The checks of the fuzz target `replica`. This module is not a part of the public API.

use std::convert::Infallible;
use std::time::Duration;

use quipu_crdt::{NodeName, ReplicaId};

use crate::dataset::Dataset;
use crate::delta_log::Session;
use crate::error::Error;
use crate::limits::Limits;
use crate::log;
use crate::memory_disk::MemoryDisk;
use crate::replica::Replica;
use crate::state::State;
use crate::transfer::{Call, Responder, checksum};

/// Passes the input to each decoder: as it is, and with valid checksums, which mutated input rarely has.
///
/// # Panics
/// If refused input changes a replica, or if accepted input does not survive a restart.
pub fn check<T: State>(input: &[u8]) {
    check_log::<T>(input.to_vec());
    check_log::<T>(log::create(None, input).0);

    let disk = MemoryDisk::default();
    let replica = open::<T>(&disk).expect("an empty disk opens");
    let as_packet = |request: &[u8]| [input, &checksum(input, request)].concat();
    let as_message = Call::new(input.to_vec(), usize::MAX).expect("inputs are small");

    for request in [input.to_vec(), as_packet(&[]), as_message.request()] {
        let before = (state(&replica), disk.files().writes);
        if replica.answer(&request).is_err() {
            assert!(
                before == (state(&replica), disk.files().writes),
                "a refused request has changed the replica"
            );
        }
    }

    // These exchanges may fail, but must end.
    let _ = replica.sync_with("peer", |request| Ok::<_, Infallible>(as_packet(request)));
    let _ = replica.sync_with("peer", |request| {
        Responder::new(usize::MAX).reply(request, Session(0), input.to_vec())
    });
    check_restart(replica, &disk);
}

fn check_log<T: State>(log: Vec<u8>) {
    let disk = MemoryDisk::default();
    disk.files().log = Some(log);
    match open::<T>(&disk) {
        Ok(replica) => check_restart(replica, &disk),
        Err(_) => assert_eq!(disk.files().writes, 0, "a refused log was changed"),
    }
}

fn check_restart<T: State>(replica: Replica<T>, disk: &MemoryDisk) {
    let before = state(&replica);
    drop(replica);
    let reopened = open(disk).expect("a written log opens");
    assert!(
        before == state(&reopened),
        "a restart has changed the state"
    );
}

fn open<T: State>(disk: &MemoryDisk) -> Result<Replica<T>, Error> {
    let limits = Limits {
        part_bytes: 32,
        piece_bytes: 32,
        compaction_bytes: 64,
        messages: 8,
        pause: Duration::ZERO,
        ..Limits::default()
    };
    Replica::on_disk(
        Box::new(disk.clone()),
        ReplicaId::new(NodeName::new("fuzz"), 0),
        Dataset::default(),
        limits,
    )
}

fn state<T: State>(replica: &Replica<T>) -> T {
    replica.read(T::clone).expect("the disk works")
}

#[cfg(test)]
mod tests {
    use fastrand::Rng;
    use quipu_crdt::{PnCounterMap, wire};

    use super::*;
    use crate::gossip::tests::{gossip, respond};
    use crate::simulation::seeds;
    use crate::turn::Side;

    type Counts = PnCounterMap<String>;

    /// Returns a log, a state, and the messages and packets of an exchange with the session of [`check`].
    fn valid_inputs() -> Vec<Vec<u8>> {
        let limits = Limits {
            piece_bytes: 1,
            ..Limits::default()
        };
        let mut sides = [0, 1].map(|side| gossip(side, limits, &Counts::default()));
        let id = ReplicaId::new(NodeName::new("peer"), 1);
        let (mut log, mut tail) = log::create(None, &wire::encode(&Counts::default()));
        for key in ["tea", "milk", "tea", "rum", "salt"] {
            let add = |counts: &mut Counts, _| counts.add(id, key.into(), 3);
            sides[1].update(add, &mut |_| Ok(())).unwrap();
            tail.append(&sides[1].take_unwritten(), &mut log);
        }

        let mut inputs = vec![log, wire::encode(sides[1].state())];
        let mut bytes = sides[1].begin(None).bytes;
        for side in [0, 1].repeat(6) {
            for part_bytes in [10, 1000] {
                let packet = Call::new(bytes.clone(), part_bytes).unwrap().request();
                inputs.push(packet[..packet.len() - 8].to_vec());
            }

            let next = respond(&mut sides[side], &bytes, Side::Calling);
            inputs.push(std::mem::replace(&mut bytes, next));
        }
        assert_eq!(sides[0].state().get("tea"), 6);
        inputs
    }

    #[test]
    fn mutated_input_is_refused_or_stored() {
        let inputs = valid_inputs();
        for seed in seeds(1000) {
            let mut rng = Rng::with_seed(seed);
            let mut input = rng.choice(&inputs).unwrap().clone();
            for _ in 0..rng.usize(..4) {
                let at = rng.usize(..input.len());
                match rng.u8(..4) {
                    0 => input.truncate(at + 1),
                    1 => input.insert(at, rng.u8(..)),
                    2 => input[at] = rng.u8(..4),
                    _ => input[at] = rng.u8(..),
                }
            }
            check::<Counts>(&input);
        }
    }
}
