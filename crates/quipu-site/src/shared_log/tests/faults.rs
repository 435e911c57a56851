//! Sites without links on an engine that loses messages, ends sessions or is slow.

use std::collections::VecDeque;

use quipu_store::Reply;

use super::site;
use crate::shared_log::{EngineReply, EngineRequest, StoredMessage};
use crate::testing::Host;
use crate::{Effect, Input, SnapshotStep};

#[derive(Default)]
struct World {
    now: u64,
    last: u64,
    messages: Vec<StoredMessage>,
    snapshot: Option<Vec<Vec<u8>>>,
    /// Longer messages time out.
    max_message: Option<usize>,
    nodes: Vec<Node>,
}

struct Node {
    site: Host,
    requests: VecDeque<EngineRequest>,
    parts: VecDeque<Vec<u8>>,
    is_down: bool,
    state: String,
}

impl World {
    /// Returns a cluster whose members all know each other.
    fn with(names: &[&str]) -> Self {
        let mut world = Self { now: 1_000_000, ..Self::default() };
        for name in names {
            world.add(name);
            world.run(1);
        }
        world
    }

    fn add(&mut self, name: &str) -> usize {
        let site = site(name, 0);
        self.nodes.push(Node {
            site,
            requests: VecDeque::new(),
            parts: VecDeque::new(),
            is_down: false,
            state: String::new(),
        });
        self.nodes.len() - 1
    }

    fn call(&mut self, at: usize, line: &str) -> Reply {
        self.nodes[at].site.call(line)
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
        for effect in self.nodes[at].site.at(self.now).step_and_save(input) {
            match effect {
                Effect::SharedLog(EngineRequest::Begin) => {
                    self.nodes[at].requests = [EngineRequest::Begin].into();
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
        let next = |after: u64| messages.iter().find(|stored| stored.position > after).cloned();
        let is_ready = |request: &EngineRequest| !matches!(request, EngineRequest::Read(after) if next(*after).is_none());
        let Some(request) = node.requests.iter().position(is_ready).and_then(|at| node.requests.remove(at))
        else {
            return false;
        };
        let site = node.site.name();
        let own = messages.iter().rfind(|stored| stored.site == site).map_or(0, |stored| stored.position);
        let (stored, part): (Vec<StoredMessage>, _);
        let reply = match request {
            EngineRequest::Begin => {
                let first = messages.first().map_or(self.last + 1, |stored| stored.position);
                EngineReply::Began { first, last: self.last, own }
            }
            EngineRequest::Append(after, message)
                if after == own && self.max_message.is_none_or(|max| message.len() <= max) =>
            {
                self.last += 1;
                messages.push(StoredMessage { position: self.last, site, message });
                EngineReply::Appended(self.last)
            }
            EngineRequest::Append(..) | EngineRequest::Trim(_) => EngineReply::Failed,
            EngineRequest::Read(after) => {
                stored = next(after).into_iter().collect();
                EngineReply::Read(&stored)
            }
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
                    SnapshotStep::Part(part) => node.parts.push_back(part),
                    SnapshotStep::End(_) => self.snapshot = Some(node.parts.drain(..).collect()),
                }
                EngineReply::Saved
            }
        };
        if matches!(reply, EngineReply::Failed) {
            self.fail(at);
        } else {
            self.step(at, Input::SharedLog(reply));
        }
        true
    }

    fn write_snapshot(&mut self, at: usize) {
        self.nodes[at].site.shared_log.as_mut().unwrap().saver.require();
        self.run(1);
    }

    fn has(&self, at: usize, key: &str) -> bool {
        !self.nodes[at].site.is_loading() && self.nodes[at].site.store.has(key.as_bytes())
    }
}

#[test]
fn a_new_site_waits_until_a_snapshot_covers_removed_messages() {
    for (has_snapshot, is_prefix) in [(false, true), (true, true), (false, false), (true, false)] {
        let mut world = World::with(&["paris"]);
        if has_snapshot {
            world.write_snapshot(0);
        }
        world.call(0, "SET k v");
        world.run(1);
        let removed = world.last;
        world.messages.retain(|stored| stored.position != removed && !is_prefix);
        let tokyo = world.add("tokyo");
        world.run(10);
        assert!(world.nodes[tokyo].site.is_loading(), "{has_snapshot} {is_prefix}");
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
    world.call(1, "SET k v");
    world.run(1);
    world.stop(1);
    world.messages.clear();
    world.nodes[0].is_down = false;
    world.run(10);
    assert!(world.snapshot.is_none() && world.nodes[0].site.has_shared_log_gap());
    assert_eq!(world.nodes[0].site.forget("tokyo"), Ok(true));
    world.run(1);
    assert!(!world.nodes[0].site.has_shared_log_gap());
}

/// Lets paris append the first part of a large value, and tokyo read it.
fn after_first_part() -> World {
    let mut world = World::with(&["paris", "tokyo"]);
    world.call(0, &format!("SET k {}", "x".repeat(1 << 20)));
    world.tick();
    while world.nodes[1].site.shared_log.as_ref().unwrap().incoming.is_empty() {
        assert!(world.answer(1) || world.answer(0));
    }
    world
}

#[test]
fn a_session_can_end_between_the_parts_of_a_content() {
    let mut world = after_first_part();
    let incarnation = |world: &World| world.nodes[1].site.shared_log.as_ref().unwrap().incarnation;
    let before = incarnation(&world);
    world.fail(1);
    world.run(1);
    assert!(world.has(1, "k"));
    assert_eq!(incarnation(&world), before + 1, "the log was read again");
}

#[test]
fn an_unfinished_content_does_not_prevent_snapshots_for_good() {
    let mut world = after_first_part();
    world.stop(0);
    world.write_snapshot(1);
    assert!(world.snapshot.is_none());
    world.run(60);
    assert!(world.snapshot.is_some());
}

#[test]
fn messages_shrink_until_a_slow_connection_carries_them() {
    let mut world = World::with(&["paris", "tokyo"]);
    world.max_message = Some(300_000);
    world.call(0, &format!("SET k {}", "x".repeat(400_000)));
    world.run(2);
    assert!(world.has(1, "k"));
}

#[test]
fn expired_keys_stay_only_for_a_member_that_can_have_read_them() {
    // Tokyo reads the log without a link, is down, or reads it while paris cannot.
    for (down, is_kept) in [(None, true), (Some(1), false), (Some(0), true)] {
        let mut world = World::with(&["paris", "tokyo"]);
        if down.is_some() {
            world.stop(1);
        }
        world.run(15);
        world.call(0, "SET k v EX 5");
        world.run(1);
        if down == Some(0) {
            world.stop(0);
            world.nodes[1].is_down = false;
        }
        for _ in 0..30 {
            world.run(1);
            world.step(0, Input::Tick);
        }
        assert_eq!(world.nodes[0].site.store.keys.expiring() > 0, is_kept, "{down:?}");
    }
}
