//! `broadcast`: messages that reach every node. The messages that a node has form a set, which is checked like `g-set`.

use quipu_maelstrom::ReplyShape;
use quipu_node::{NodeId, Request};

use super::{ClientView, Generator, Rules, set};
use crate::check::{Finding, Incarnations, ReadCheck};
use crate::history::{Action, Operation, Options};

pub(super) struct Broadcast;

impl Rules for Broadcast {
    fn draw(&self, generator: &mut Generator) -> Action {
        generator.element_or_read(Action::Broadcast)
    }

    fn request(&self, action: &Action, _: &ClientView) -> Option<(Request, ReplyShape)> {
        Some(match action {
            Action::Broadcast(message) => {
                (Request::Broadcast((*message).into()), ReplyShape::Broadcast)
            }
            Action::Read => (Request::Read, ReplyShape::ReadMessages),
            _ => return None,
        })
    }

    fn check_history(&self, _: &Incarnations, history: &[Operation]) -> Finding {
        set::check_history(history)
    }

    fn check_reads(&self, _: &Incarnations, history: &[Operation]) -> Vec<ReadCheck> {
        set::reads::check(history)
    }

    /// Sends `topology`, with the neighbours of each node.
    fn setup(&self, options: &Options) -> Option<Request> {
        let name = |node: &u16| NodeId::new(format!("n{node}"));
        let neighbours = options.topology.neighbours(options.node_count);
        let named = neighbours
            .iter()
            .map(|(node, list)| (name(node), list.iter().map(name).collect()));
        Some(Request::Topology(named.collect()))
    }

    fn is_read_only(&self, action: &Action) -> bool {
        *action == Action::Read
    }
}
