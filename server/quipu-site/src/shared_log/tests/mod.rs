//! Rules of the shared log whose violation is too rare for the fault search.
//!
//! A *session* is one connection of a site to the engine. It begins with an empty message, the *fence*. A *payload* is
//! a batch of frames with a header, and can span several messages.

mod parking;

use std::collections::VecDeque;
use std::num::NonZeroU64;

use quipu_store::{ELECTED, Reply};

use super::reader::LogReader;
use crate::testing::{TestSite, store, write};
use crate::{
    Effect, EngineReply, EngineRequest, Input, ON_SHARED_LOG, Settings, SnapshotStep, StoredMessage,
};

fn site(name: &str, cluster: u64) -> TestSite {
    let settings = Settings {
        cluster: NonZeroU64::new(cluster),
        ..Settings::new(format!("{ON_SHARED_LOG}{name}"))
    };
    TestSite::open(store(name, 1), settings, cluster)
}

/// Begins a session on an empty shared log, and returns the site's fence as if it were stored at `position`.
fn begin(host: &mut TestSite, position: u64) -> StoredMessage {
    let out = host.step(Input::SharedLog(EngineReply::Began {
        first: 1,
        last: 0,
        own: 0,
    }));
    let [Effect::SharedLog(EngineRequest::Append(0, message))] = &out[..] else {
        panic!("{out:?}")
    };
    StoredMessage {
        position,
        site: host.name(),
        message: message.clone(),
    }
}

/// Confirms a site's fence at `position`, reports that there is no snapshot, and delivers `messages`. Returns the
/// effects.
fn read(host: &mut TestSite, position: u64, messages: &[StoredMessage]) -> Vec<Effect> {
    let replies = [
        EngineReply::Appended(position),
        EngineReply::Part(None),
        EngineReply::Read(messages),
    ];
    replies
        .into_iter()
        .flat_map(|reply| host.step(Input::SharedLog(reply)))
        .collect()
}

#[test]
fn a_shared_log_belongs_to_the_first_writer_even_if_that_has_no_cluster_yet() {
    let mut sites = [site("paris", 0), site("stray", 5)];
    let stored = [begin(&mut sites[0], 1), begin(&mut sites[1], 2)];
    let is_complaint = |effect: &&Effect| matches!(effect, Effect::LinkState(_, text) if text.contains("another cluster"));
    let complaints = |at: usize| {
        read(&mut sites[at], stored[at].position, &stored)
            .iter()
            .filter(is_complaint)
            .count()
    };
    assert_eq!([0, 1].map(complaints), [0, 1]);
    assert!(!sites[0].is_loading());
}

#[test]
fn frames_are_appended_only_after_the_first_message_of_the_session_was_read() {
    use EngineReply::{Appended, Part, Read, Writable};
    let mut paris = site("paris", 5);
    let fence = [begin(&mut paris, 1)];
    paris.call("INCR n");
    let appends = |reply| {
        let out = [reply, Writable]
            .map(|reply| paris.step(Input::SharedLog(reply)))
            .concat();
        out.iter()
            .any(|effect| matches!(effect, Effect::SharedLog(EngineRequest::Append(1, _))))
    };
    let steps = [Appended(1), Part(None), Read(&[]), Read(&fence)];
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
        paris
            .step(Input::Tick)
            .contains(&Effect::SharedLog(EngineRequest::Save(SnapshotStep::Begin)))
    });
    assert_eq!(snapshots, [false, true]);
}

/// Returns a site with an open session, which has appended all of its frames.
fn idle_site() -> TestSite {
    let mut paris = site("paris", 5);
    let fence = begin(&mut paris, 1);
    read(&mut paris, 1, &[fence]);
    paris.step(Input::SharedLog(EngineReply::Writable));
    paris.step(Input::SharedLog(EngineReply::Appended(2)));
    paris
}

/// Lets a site append one payload, and confirms it. Returns the first change of each of its frames.
fn append(site: &mut TestSite, is_leader: bool) -> Vec<u64> {
    let mut log = site.shared_log.take().unwrap();
    log.sends_group_frames = is_leader;
    let position = log.appender.last_own + 1;
    let name = site.name();

    let mut cx = site.cx();
    cx.out.clear();
    log.append_frames(&mut cx);
    let mut frames = Vec::new();
    if let Some(Effect::SharedLog(EngineRequest::Append(_, message))) = cx.out.pop() {
        let stored = StoredMessage {
            position,
            site: name,
            message,
        };
        frames = LogReader::default().read(&stored).unwrap();
        log.on_appended(position, &mut cx);
    }

    site.shared_log = Some(log);
    frames.iter().map(|frame| frame.first).collect()
}

#[test]
fn a_new_leader_first_appends_the_entries_that_its_predecessor_has_not() {
    let mut paris = idle_site();
    let mut group = store(ELECTED, 1);
    paris.learn(write(&mut group, "INCR n"));
    assert!(append(&mut paris, false).is_empty());

    paris.learn(write(&mut group, "INCR n"));
    assert_eq!(append(&mut paris, true), [1, 2]);
}

/// Sites without links on an engine that loses messages, ends sessions or is slow.
#[derive(Default)]
struct World {
    now: u64,
    last: u64,
    messages: Vec<StoredMessage>,
    snapshot: Option<Vec<Vec<u8>>>,
    /// Longer messages time out.
    max_message: Option<usize>,
    /// The size limit of all messages, and the number of appends that it has prevented.
    limit: Option<usize>,
    refused: usize,
    /// True if there is no room for snapshots.
    refuses_snapshots: bool,
    sites: Vec<TestSite>,
    nodes: Vec<Node>,
}

/// The connection of a site to the engine.
#[derive(Default)]
struct Node {
    requests: VecDeque<EngineRequest>,
    parts: VecDeque<Vec<u8>>,
    is_down: bool,
    state: String,
}

impl World {
    /// Returns a cluster whose members all know each other.
    fn with(names: &[&str]) -> Self {
        let mut world = Self {
            now: 1_000_000,
            ..Self::default()
        };
        for name in names {
            world.add(name);
            world.run(1);
        }
        world
    }

    fn add(&mut self, name: &str) -> usize {
        self.sites.push(site(name, 0));
        self.nodes.push(Node::default());
        self.nodes.len() - 1
    }

    fn run(&mut self, seconds: u64) {
        for _ in 0..10 * seconds {
            self.tick();
            while (0..self.nodes.len()).any(|at| self.answer(at)) {}
        }
    }

    fn tick(&mut self) {
        self.now += 100;
        for at in 0..self.nodes.len() {
            if !self.nodes[at].is_down {
                self.step(at, Input::Tick);
            }
        }
    }

    fn step(&mut self, at: usize, input: Input<'_>) {
        for effect in self.sites[at].at(self.now).step_and_save(input) {
            match effect {
                Effect::SharedLog(begin @ EngineRequest::Begin) => {
                    self.nodes[at].requests = [begin].into();
                }
                Effect::SharedLog(request) => self.nodes[at].requests.push_back(request),
                Effect::LinkState(_, text) => self.nodes[at].state = text.into_owned(),
                _ => {}
            }
        }
    }

    fn fail(&mut self, at: usize) {
        self.nodes[at].requests.clear();
        self.step(at, Input::SharedLog(EngineReply::Failed));
    }

    fn stop(&mut self, at: usize) {
        self.fail(at);
        self.nodes[at].is_down = true;
    }

    /// Answers one request of a site. Returns false if none can be answered.
    fn answer(&mut self, at: usize) -> bool {
        let node = &mut self.nodes[at];
        let messages = &mut self.messages;
        let next = |after: u64| {
            messages
                .iter()
                .find(|stored| stored.position > after)
                .cloned()
        };
        let is_ready = |request: &EngineRequest| !matches!(request, EngineRequest::Read(after) if next(*after).is_none());
        let ready = node.requests.iter().position(is_ready);
        let Some(request) = ready.and_then(|at| node.requests.remove(at)) else {
            return false;
        };
        let site = self.sites[at].name();
        let own = messages
            .iter()
            .rfind(|stored| stored.site == site)
            .map_or(0, |stored| stored.position);
        let used: usize = messages.iter().map(|stored| stored.message.len()).sum();
        let (stored, part): (Vec<StoredMessage>, _);
        let reply = match request {
            EngineRequest::Begin => {
                let first = messages
                    .first()
                    .map_or(self.last + 1, |stored| stored.position);
                EngineReply::Began {
                    first,
                    last: self.last,
                    own,
                }
            }
            EngineRequest::Append(_, message)
                if self.limit.is_some_and(|limit| used + message.len() > limit) =>
            {
                self.refused += 1;
                EngineReply::Full
            }
            EngineRequest::Append(after, message)
                if [0, after].contains(&own)
                    && self.max_message.is_none_or(|max| message.len() <= max) =>
            {
                self.last += 1;
                messages.push(StoredMessage {
                    position: self.last,
                    site,
                    message,
                });
                EngineReply::Appended(self.last)
            }
            EngineRequest::Append(..) => EngineReply::Failed,
            EngineRequest::Trim(before) => {
                messages.retain(|stored| stored.position >= before);
                EngineReply::Writable
            }
            EngineRequest::Save(_) if self.refuses_snapshots => EngineReply::SnapshotRefused,
            EngineRequest::Read(after) => {
                stored = next(after).into_iter().collect();
                EngineReply::Read(&stored)
            }
            EngineRequest::Resume(_) => EngineReply::NotResumable,
            EngineRequest::Load | EngineRequest::LoadMore => {
                if request == EngineRequest::Load {
                    node.parts = self.snapshot.clone().unwrap_or_default().into();
                }
                part = node.parts.pop_front();
                EngineReply::Part(part.as_deref())
            }
            EngineRequest::Save(step) => {
                match step {
                    SnapshotStep::Begin => node.parts.clear(),
                    SnapshotStep::Part(part) => node.parts.push_back(part.into_vec()),
                    SnapshotStep::End(_) => self.snapshot = Some(node.parts.drain(..).collect()),
                }
                EngineReply::Saved
            }
        };
        if matches!(reply, EngineReply::Failed) {
            node.requests.clear();
        }
        self.step(at, Input::SharedLog(reply));
        true
    }

    /// Asks a site for a snapshot, and runs for a second. The site may be unable to write it.
    fn write_snapshot(&mut self, at: usize) {
        self.sites[at].shared_log.as_mut().unwrap().saver.require();
        self.run(1);
    }

    fn has(&self, at: usize, key: &str) -> bool {
        !self.sites[at].is_loading() && self.sites[at].store.has(key.as_bytes())
    }
}

#[test]
fn a_new_site_waits_until_a_snapshot_covers_removed_messages() {
    for (has_snapshot, is_prefix) in [(false, true), (true, true), (false, false), (true, false)] {
        let mut world = World::with(&["paris"]);
        if has_snapshot {
            world.write_snapshot(0);
        }
        world.sites[0].call("SET k v");
        world.run(1);
        let removed = world.last;
        world
            .messages
            .retain(|stored| stored.position != removed && !is_prefix);
        let tokyo = world.add("tokyo");
        world.run(10);
        assert!(
            world.sites[tokyo].is_loading(),
            "{has_snapshot} {is_prefix}"
        );
        assert!(world.nodes[tokyo].state.contains("has lost messages"));
        world.step(0, Input::SharedLog(EngineReply::Removed(removed)));
        world.run(5);
        assert!(world.has(tokyo, "k"), "{has_snapshot} {is_prefix}");
        assert!(world.nodes.iter().all(|node| node.state == crate::IN_SYNC));
    }
}

#[test]
fn a_site_that_has_missed_the_messages_writes_no_snapshot_while_their_author_is_a_member() {
    let mut world = World::with(&["paris", "tokyo"]);
    world.stop(0);
    world.sites[1].call("SET k v");
    world.run(1);
    world.stop(1);
    world.messages.clear();
    world.nodes[0].is_down = false;
    world.run(10);
    assert!(world.snapshot.is_none() && world.sites[0].has_shared_log_gap());
    assert_eq!(world.sites[0].forget("tokyo"), Ok(true));
    world.run(1);
    assert!(!world.sites[0].has_shared_log_gap());
}

#[test]
fn frames_behind_a_purge_wait_within_a_limit_and_arrive_when_the_gap_closes() {
    for is_closed_by_snapshot in [true, false] {
        let mut world = World::with(&["paris", "tokyo"]);
        world.stop(1);
        world.sites[0].call("INCR n");
        world.run(1);
        let purged = std::mem::take(&mut world.messages);
        world.nodes[1].is_down = false;
        world.run(2);
        // Paris keeps its session, and does not notice the purge.
        assert!(world.sites[1].has_shared_log_gap());

        for round in 0..30 {
            world.sites[0].call(&format!("SET k{round} {}", "x".repeat(200)));
            world.run(1);
            let replica = &world.sites[1].replica;
            assert!(!replica.buffer().is_full(replica.settings()), "{round}");
        }
        world.sites[1].call("SET own v");
        world.run(1);
        assert!(world.has(0, "own") && !world.has(1, "k0"));

        if is_closed_by_snapshot {
            world.write_snapshot(0);
        } else {
            for stored in purged {
                world.last += 1;
                world.messages.push(StoredMessage {
                    position: world.last,
                    site: "relay".into(),
                    ..stored
                });
            }
        }
        world.run(10);
        assert!(world.has(1, "k29"), "{is_closed_by_snapshot}");
    }
}

#[test]
fn an_edit_merges_with_the_write_of_a_new_site_that_its_author_does_not_know() {
    for is_paris_cut_off in [true, false] {
        let mut world = World::with(&["paris"]);
        world.sites[0].call(&format!("SET k {}", "x".repeat(2000)));
        world.run(2);

        // Either paris reads nothing of tokyo, or only the empty message that begins its session.
        let tokyo = world.add("tokyo");
        if is_paris_cut_off {
            world.stop(0);
            world.run(2);
        } else {
            world.tick();
            while world.sites[tokyo].is_loading() {
                assert!(world.answer(tokyo));
            }
            world.stop(tokyo);
        }
        world.sites[tokyo].call("SET k tokyo");
        world.run(2);

        world.nodes[0].is_down = false;
        world.sites[0].at(world.now).call("APPEND k paris");
        if is_paris_cut_off {
            // It gets no answer from the engine.
            (0..50).for_each(|_| world.tick());
        } else {
            world.run(5);
        }

        world.nodes[tokyo].is_down = false;
        world.run(5);
        for site in &mut world.sites {
            assert_eq!(
                site.call("GET k"),
                Reply::Bulk(b"tokyoparis".to_vec()),
                "{is_paris_cut_off}"
            );
        }
    }
}

#[test]
fn a_lone_site_folds_the_edits_that_it_has_read_in_the_shared_log() {
    let mut world = World::with(&["paris"]);
    world.sites[0].call("APPEND k v");
    assert!(world.sites[0].store.keys.has_edits());
    world.run(2);
    assert!(!world.sites[0].store.keys.has_edits());
}

/// Lets paris append the first part of a large value, and tokyo read it.
fn after_first_part() -> World {
    let mut world = World::with(&["paris", "tokyo"]);
    world.sites[0].call(&format!("SET k {}", "x".repeat(1 << 20)));
    world.tick();
    while world.sites[1]
        .shared_log
        .as_ref()
        .unwrap()
        .incoming
        .is_empty()
    {
        assert!(world.answer(1) || world.answer(0));
    }
    world
}

#[test]
fn a_session_can_end_between_the_parts_of_a_payload() {
    let mut world = after_first_part();
    let incarnation = |world: &World| {
        world.sites[1]
            .shared_log
            .as_ref()
            .unwrap()
            .content
            .incarnation
    };
    let before = incarnation(&world);
    world.fail(1);
    world.run(1);
    assert!(world.has(1, "k"));
    assert_eq!(incarnation(&world), before + 1, "the log was read again");
}

#[test]
fn an_unfinished_payload_does_not_prevent_snapshots_forever() {
    let mut world = after_first_part();
    world.stop(0);
    let part = world.last;
    let covered = |world: &World| world.sites[1].shared_log.as_ref().unwrap().covered();
    for _ in 0..2 {
        world.write_snapshot(1);
        assert_eq!(covered(&world), part - 1);
    }
    world.run(60);
    assert!(covered(&world) >= part);
}

#[test]
fn messages_shrink_until_a_slow_connection_carries_them() {
    let mut world = World::with(&["paris", "tokyo"]);
    world.max_message = Some(300_000);
    world.sites[0].call(&format!("SET k {}", "x".repeat(400_000)));
    world.run(2);
    assert!(world.has(1, "k"));
}

#[test]
#[ignore = "slow: long simulation"]
fn expired_keys_stay_only_for_a_member_that_can_have_read_them() {
    // Tokyo reads the log without a link, is down, or reads it while paris cannot.
    for (down, is_kept) in [(None, true), (Some(1), false), (Some(0), true)] {
        let mut world = World::with(&["paris", "tokyo"]);
        if down.is_some() {
            world.stop(1);
        }
        world.run(15);
        world.sites[0].call("SET k v EX 5");
        world.run(1);
        if down == Some(0) {
            world.stop(0);
            world.nodes[1].is_down = false;
        }
        for _ in 0..30 {
            world.run(1);
            world.step(0, Input::Tick);
        }
        assert_eq!(
            world.sites[0].store.keys.expiring() > 0,
            is_kept,
            "{down:?}"
        );
    }
}

#[test]
#[ignore = "slow: long simulation"]
fn a_bounded_log_is_trimmed_before_it_is_full() {
    let mut world = World::with(&["paris", "tokyo"]);
    world.limit = Some(100_000);
    world.step(
        0,
        Input::SharedLog(EngineReply::Usage {
            used: 0,
            limit: 100_000,
        }),
    );
    for round in 0..100 {
        world.sites[1].call(&format!("SET k{round} {}", "x".repeat(5000)));
        world.run(1);
    }

    let oslo = world.add("oslo");
    world.run(2);
    assert_eq!(world.refused, 0);
    assert!(world.has(oslo, "k0") && world.has(oslo, "k99"));
}

/// Returns a cluster whose log has the key `old`, and no room for another byte.
fn with_full_log(names: &[&str]) -> World {
    let mut world = World::with(names);
    world.sites[0].call(&format!("SET old {}", "x".repeat(5000)));
    world.run(1);
    world.sites[0].call("INCR n");
    world.run(1);
    world.limit = Some(
        world
            .messages
            .iter()
            .map(|stored| stored.message.len())
            .sum(),
    );
    world
}

#[test]
fn a_backlog_that_is_larger_than_the_log_arrives_through_a_snapshot() {
    let mut world = with_full_log(&["paris", "tokyo"]);
    world.sites[0].call(&format!("SET new {}", "x".repeat(50_000)));
    world.run(10);
    assert!(world.has(1, "old") && world.has(1, "new"));
}

#[test]
fn a_new_site_makes_room_for_its_own_fence() {
    let mut world = with_full_log(&["paris"]);
    world.stop(0);
    let tokyo = world.add("tokyo");
    world.run(3);
    assert!(world.refused > 0 && world.has(tokyo, "old"));
}

#[test]
fn the_snapshot_of_a_full_log_is_usable_without_its_author() {
    let mut world = with_full_log(&["paris"]);
    for _ in 0..100 {
        if world.snapshot.is_none() {
            world.sites[0].call("INCR during");
            world.tick();
            world.answer(0);
        }
    }
    world.stop(0);

    let tokyo = world.add("tokyo");
    world.run(3);
    assert!(world.has(tokyo, "old") && world.has(tokyo, "during"));
}

#[test]
fn a_log_that_stays_full_is_reported_until_a_snapshot_fits() {
    let mut world = with_full_log(&["paris"]);
    world.sites[0].call("INCR n");
    for (refuses, state) in [(true, super::append::FULL), (false, crate::IN_SYNC)] {
        world.refuses_snapshots = refuses;
        world.run(12);
        assert_eq!(world.nodes[0].state, state);
        assert_eq!(
            world.sites[0].shared_log_confirmed_offset().is_none(),
            refuses
        );
    }
}

#[test]
fn a_site_dials_again_right_after_a_link_has_ended() {
    let mut world = World::with(&["paris", "tokyo"]);
    let tokyo = world.sites[1].name();
    for _ in 0..10 {
        world.run(2);
        world.step(0, Input::Unlinked(tokyo));
        world.now += 200;
        let effects = world.sites[0].at(world.now).step(Input::Tick);
        assert!(
            effects
                .iter()
                .any(|effect| matches!(effect, Effect::Dial(_)))
        );
    }
}

#[test]
fn the_limit_drops_the_wal_only_as_far_as_the_shared_log_has_confirmed_it() {
    for (limit, is_connected, is_dropped) in
        [(1 << 30, true, false), (0, false, false), (0, true, true)]
    {
        let mut world = World::with(&["paris"]);
        if !is_connected {
            world.stop(0);
        }
        world.sites[0].replica.set_wal_limit(Some(limit));
        for _ in 0..50 {
            world.sites[0].call("INCR n");
            world.sites[0].cx().commit();
        }
        world.run(1);

        let end = crate::Wal::end(&world.sites[0].wal);
        world.step(0, Input::SnapshotSaved(end, Some(1)));
        let effects = world.sites[0].step(Input::Tick);
        assert_eq!(effects.contains(&Effect::DropWalBefore(end)), is_dropped);
        assert_eq!(world.sites[0].wal_retention().retained >= 50, !is_dropped);
    }
}

#[test]
fn a_snapshot_is_completed_with_the_frames_that_the_wal_has_dropped() {
    let mut world = World::with(&["paris", "tokyo"]);
    // Only the snapshot has this key, because paris has dropped its frame.
    let drop_wal = |site: &mut TestSite| {
        site.cx().commit();
        let end = crate::Wal::end(&site.wal);
        site.step(Input::SnapshotSaved(end, Some(1)));
        site.wal.memory = crate::MemoryWal {
            begin: end,
            frames: Vec::new(),
        };
    };
    world.sites[0].call("SET early v");
    drop_wal(&mut world.sites[0]);
    world.run(1);
    world.stop(0);

    world.sites[1].call("SET late v");
    world.tick();
    while world.answer(1) {}
    drop_wal(&mut world.sites[1]);
    assert!(!world.has(1, "early"));

    world.run(5);
    assert!(world.has(1, "early") && world.has(1, "late"));
}
