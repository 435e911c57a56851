//! Rules of the shared log whose violation is too rare for the fault search.

mod faults;

use std::num::NonZeroU64;

use super::{EngineReply, EngineRequest, ON_SHARED_LOG, StoredMessage};
use crate::testing::{Host, store, write};
use crate::{Effect, Input, Settings, SnapshotStep};

/// Creates a site of a cluster, or a new one.
fn site(name: &str, cluster: u64) -> Host {
    let settings =
        Settings { cluster: NonZeroU64::new(cluster), ..Settings::new(format!("{ON_SHARED_LOG}{name}")) };
    Host::open(store(name, 1), settings, cluster)
}

/// Begins a session on an empty shared log, and returns the site's first message at this position.
fn begin(host: &mut Host, position: u64) -> StoredMessage {
    let out = host.step(Input::SharedLog(EngineReply::Began { first: 1, last: 0, own: 0 }));
    let [Effect::SharedLog(EngineRequest::Append(0, message))] = &out[..] else { panic!("{out:?}") };
    StoredMessage { position, site: host.name(), message: message.clone() }
}

/// Lets a site whose first message has this position read messages, and returns the effects.
fn read(host: &mut Host, position: u64, messages: &[StoredMessage]) -> Vec<Effect> {
    let replies = [EngineReply::Appended(position), EngineReply::Part(None), EngineReply::Read(messages)];
    replies.into_iter().flat_map(|reply| host.step(Input::SharedLog(reply))).collect()
}

#[test]
fn a_shared_log_belongs_to_the_site_whose_message_comes_first_even_if_it_still_founds_its_cluster() {
    let mut sites = [site("paris", 0), site("stray", 5)];
    let stored = [begin(&mut sites[0], 1), begin(&mut sites[1], 2)];
    let is_complaint =
        |effect: &&Effect| matches!(effect, Effect::LinkState(_, text) if text.contains("another cluster"));
    let complaints =
        |at: usize| read(&mut sites[at], stored[at].position, &stored).iter().filter(is_complaint).count();
    assert_eq!([0, 1].map(complaints), [0, 1]);
    assert!(!sites[0].is_loading());
}

#[test]
fn frames_are_appended_only_after_the_first_message_of_the_session_was_read() {
    let mut paris = site("paris", 5);
    let fence = [begin(&mut paris, 1)];
    paris.call("INCR n");
    let appends = |reply| {
        let out = [reply, EngineReply::Room].map(|reply| paris.step(Input::SharedLog(reply))).concat();
        out.iter().any(|effect| matches!(effect, Effect::SharedLog(EngineRequest::Append(1, _))))
    };
    let steps = [
        EngineReply::Appended(1),
        EngineReply::Part(None),
        EngineReply::Read(&[]),
        EngineReply::Read(&fence),
    ];
    assert_eq!(steps.map(appends), [false, false, false, true]);
}

#[test]
fn no_snapshot_begins_while_a_frame_waits_for_another_one() {
    let mut paris = site("paris", 5);
    let fence = begin(&mut paris, 1);
    read(&mut paris, 1, &[fence]);
    let mut tokyo = store("tokyo", 1);
    let [first, second] = [(); 2].map(|()| write(&mut tokyo, "INCR n"));
    paris.shared_log.as_mut().unwrap().saver.require();
    let snapshots = [second, first].map(|frames| {
        paris.learn(frames);
        paris.step(Input::Tick).contains(&Effect::SharedLog(EngineRequest::Save(SnapshotStep::Begin)))
    });
    assert_eq!(snapshots, [false, true]);
}
