//! The scheduler for virtual time: one node runs at a time, and the clock jumps to the next event.

use std::collections::VecDeque;
use std::rc::Rc;

use quipu_node::{Rng, Time};

use super::escape::EscapeSlot;
use super::node::{Node, SharedNode};
use super::program::Program;
use crate::world::process::children::ChildEvent;
use crate::world::process::scheduler::{NodeStart, Scheduler};
use crate::world::process::slot::NodeSlot;
use crate::world::process::{LaunchError, ProcessConfig, ProcessWorld, StartError};

/// Starts a cluster in virtual time and initializes its nodes. The configuration's seed determines everything that
/// happens in it.
///
/// If a node cannot be simulated, now or later, `escape` is set. All nodes then stand still, and the caller should end
/// the run.
pub fn start(
    config: ProcessConfig<Program>,
    escape: &EscapeSlot,
) -> Result<ProcessWorld, StartError> {
    let (program, config) = config.split();
    let scheduler = LockStep {
        #[cfg(target_os = "linux")]
        _pinned: super::affinity::Pinned::to_free_core(),
        program,
        now: Time::ZERO,
        // The complement keeps these draws apart from those of the network and the services.
        seeds: Rng::new(!config.seed),
        nodes: vec![None; usize::from(config.node_count)],
        events: VecDeque::new(),
        escape: Rc::clone(escape),
    };
    ProcessWorld::start_with(config, Box::new(scheduler))
}

#[derive(Debug)]
struct LockStep {
    program: Program,
    now: Time,
    /// The source of a seed for each start of a node.
    seeds: Rng,
    /// The latest incarnation of each node.
    nodes: Vec<Option<SharedNode>>,
    /// The events of the last step that the world has not taken yet.
    events: VecDeque<ChildEvent>,
    escape: EscapeSlot,
    #[cfg(target_os = "linux")]
    _pinned: Option<super::affinity::Pinned>,
}

impl Scheduler for LockStep {
    fn is_virtual(&self) -> bool {
        true
    }

    fn now(&self) -> Time {
        self.now
    }

    fn start(&mut self, start: NodeStart, slot: &mut NodeSlot) -> Result<(), LaunchError> {
        let index = usize::from(start.node);
        let node = SharedNode::new(Node::start(
            &self.program,
            start,
            self.seeds.next_u64(),
            self.now,
        )?);
        slot.begin(node.clone(), self.now);
        self.nodes[index] = Some(node);
        Ok(())
    }

    fn next_event(&mut self, until: Time) -> Option<ChildEvent> {
        while self.events.is_empty() {
            // Of nodes that are due at the same time, the one with the lowest number runs first.
            let due = self
                .nodes
                .iter()
                .flatten()
                .filter_map(|node| Some((node.lock().due(self.now)?, node)));
            let has_escaped = self.escape.get().is_some();
            let next = due.min_by_key(|(at, _)| *at);
            let Some((at, node)) = next.filter(|(at, _)| *at <= until && !has_escaped) else {
                self.now = self.now.max(until);
                break;
            };

            self.now = at;
            if let Err(escape) = node.lock().step(at, &mut self.events) {
                self.escape.get_or_init(|| *escape);
                self.events.clear();
            }
        }
        self.events.pop_front()
    }
}
