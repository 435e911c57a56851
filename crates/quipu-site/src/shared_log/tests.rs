//! Rules of the shared log whose violation is too rare for the fault search.

mod faults;

use std::num::NonZeroU64;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{FORMAT, Replies, Store};

use super::{EngineReply, EngineRequest, ON_SHARED_LOG, StoredMessage};
use crate::{CausalBuffer, Effect, Input, MemoryWal, Now, Opened, Settings, Site, SnapshotStep};

/// Creates a site of a cluster, or a new one.
fn site(name: &str, cluster: u64) -> Site {
    let store = Store::new(ReplicaId::new(NodeName::new(name), 1), 7);
    let settings = Settings {
        address: format!("{ON_SHARED_LOG}{name}"),
        peers: Vec::new(),
        cluster: NonZeroU64::new(cluster),
        snapshot_after: u64::MAX,
        snapshot_every: 0,
        chunk: 100,
        format: FORMAT,
    };
    Site::open(Opened { store, waiting: CausalBuffer::default(), last_snapshot: 0 }, settings, cluster)
}

#[test]
fn a_shared_log_belongs_to_the_site_whose_message_comes_first_even_if_it_still_founds_its_cluster() {
    let mut sites = [site("paris", 0), site("stray", 5)];
    let mut tell = |at: usize, told| {
        let mut out = Vec::new();
        sites[at].step(Input::SharedLog(told), &mut MemoryWal::default(), Now::default(), &mut out);
        out
    };
    // Both find an empty shared log.
    let mut stored = Vec::new();
    for (at, position) in [(0, 1), (1, 2)] {
        let asked = tell(at, EngineReply::Began { first: 1, last: 0, own: 0 });
        let [Effect::SharedLog(EngineRequest::Append(0, message))] = &asked[..] else { panic!("{asked:?}") };
        let site = NodeName::new(["paris", "stray"][at]);
        stored.push(StoredMessage { position, site, message: message.clone() });
    }
    let mut complaints = |at, position| {
        tell(at, EngineReply::Appended(position));
        tell(at, EngineReply::Part(None));
        let out = tell(at, EngineReply::Read(&stored));
        out.iter()
            .filter(|effect| matches!(effect, Effect::LinkState(_, text) if text.contains("another cluster")))
            .count()
    };
    assert_eq!([complaints(0, 1), complaints(1, 2)], [0, 1]);
    assert!(!sites[0].is_loading());
}

/// A site of a cluster, with its WAL.
struct Paris(Site, MemoryWal);

impl Paris {
    /// Returns the site and the message with which its session begins, at position 1.
    fn begin() -> (Self, StoredMessage) {
        let mut paris = Self(site("paris", 5), MemoryWal::default());
        let asked = paris.tell(EngineReply::Began { first: 1, last: 0, own: 0 });
        let [EngineRequest::Append(0, message)] = &asked[..] else { panic!("{asked:?}") };
        (paris, StoredMessage { position: 1, site: NodeName::new("paris"), message: message.clone() })
    }

    /// Returns what the site asks of the engine.
    fn step(&mut self, input: Input<'_>) -> Vec<EngineRequest> {
        let mut out = Vec::new();
        self.0.step(input, &mut self.1, Now::default(), &mut out);
        out.into_iter()
            .filter_map(|effect| if let Effect::SharedLog(ask) = effect { Some(ask) } else { None })
            .collect()
    }

    fn tell(&mut self, told: EngineReply<'_>) -> Vec<EngineRequest> {
        self.step(Input::SharedLog(told))
    }
}

#[test]
fn frames_are_appended_only_after_the_first_message_of_the_session_was_read() {
    let (mut paris, fence) = Paris::begin();
    paris.0.store.execute(&[b"INCR", b"n"], &mut Replies::default());
    let mut appends = |told| {
        let asked = [paris.tell(told), paris.tell(EngineReply::Room)].concat();
        asked.iter().any(|ask| matches!(ask, EngineRequest::Append(1, _)))
    };
    let read = [fence];
    let steps =
        [EngineReply::Appended(1), EngineReply::Part(None), EngineReply::Read(&[]), EngineReply::Read(&read)];
    assert_eq!(steps.map(&mut appends), [false, false, false, true]);
}

#[test]
fn no_snapshot_begins_while_a_frame_waits_for_another_one() {
    let (mut paris, fence) = Paris::begin();
    for told in [EngineReply::Appended(1), EngineReply::Part(None), EngineReply::Read(&[fence])] {
        paris.tell(told);
    }
    let mut tokyo = Store::new(ReplicaId::new(NodeName::new("tokyo"), 1), 7);
    let [first, second] = [(); 2].map(|()| {
        tokyo.execute(&[b"INCR", b"n"], &mut Replies::default());
        tokyo.take_frames().next().unwrap().bytes
    });
    paris.0.shared_log.as_mut().unwrap().must_save = true;
    let snapshots = [second, first].map(|frame| {
        paris.0.learn(frame, &mut paris.1, Now::default()).unwrap();
        paris.step(Input::Tick).contains(&EngineRequest::Save(SnapshotStep::Begin))
    });
    assert_eq!(snapshots, [false, true]);
}
