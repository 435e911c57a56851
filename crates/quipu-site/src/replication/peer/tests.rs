//! Tests of links between two machines.

use super::*;
use crate::snapshot::tests::site;
use crate::{Input, MemoryWal};

/// The site can have flushed before it received a frame. Its flush can arrive after its heartbeat, and then needs the frame.
#[test]
fn the_wal_is_kept_until_all_that_a_site_had_is_here() {
    let (mut paris, mut tokyo, mut wal) = (site("paris"), site("tokyo"), MemoryWal::default());
    let hello = tokyo.hello(0, Vec::new());
    assert_eq!(paris.link(&hello), Ok(true));
    paris.commit(&mut wal, Now::default());
    let frames: Vec<_> = tokyo.store.take_frames().collect();
    let version = wire::encode(&paris.store.version().joined(&tokyo.store.version()));
    let version = Bytes::new(&version);
    let heartbeat =
        Message::Heartbeat { incarnation: hello.incarnation, version, time: 1, sent: 1, arrived: 0 }.encode();
    paris.step(Input::Received("tokyo".into(), &heartbeat), &mut wal, Now::default(), &mut Vec::new());
    let needed = |paris: &mut Site| {
        let peer = paris.peers.get_mut(&NodeName::new("tokyo")).unwrap();
        (peer.known(), peer.needed(&paris.store))
    };
    assert_eq!(needed(&mut paris), (wal.end(), 0));
    for frame in frames {
        paris.learn(frame.bytes, &mut MemoryWal::default(), Now::default()).unwrap();
    }
    assert_eq!(needed(&mut paris), (wal.end(), wal.end()));
}
