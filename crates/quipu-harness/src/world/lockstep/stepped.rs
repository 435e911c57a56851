//! Steps a program in virtual time by hand.

use std::collections::VecDeque;

use quipu_node::Time;

use super::node::Node;
use super::program::Program;
use crate::world::process::Scratch;
use crate::world::process::stepped::{collect, line, prepare, unusable};
use crate::world::stepped::{Instance, Launcher, Message, Output, Start, Stopped};

impl Launcher for Program {
    fn launch(&self, start: Start) -> Result<Box<dyn Instance>, Stopped> {
        let (directory, parameters) = prepare(start)?;
        let node = Node::start(self, parameters, start.seed(), start.at).map_err(unusable)?;
        Ok(Box::new(Stepped {
            node,
            line_id: start.first_line_id(),
            _directory: directory,
        }))
    }

    fn pin(&self) -> Option<Box<dyn std::any::Any>> {
        #[cfg(target_os = "linux")]
        return Some(Box::new(super::affinity::Pinned::to_free_core()));
        #[cfg(not(target_os = "linux"))]
        None
    }
}

struct Stepped {
    node: Node,
    line_id: u64,
    _directory: Scratch,
}

impl Instance for Stepped {
    fn step(&mut self, now: Time, input: Option<&Message>) -> Result<Output, Stopped> {
        let mut events = VecDeque::new();
        if let Some(message) = input {
            self.node.queue(line(&mut self.line_id, message));
        }
        // The first step of a node passes no input.
        loop {
            self.node.step(now, &mut events).map_err(unusable)?;
            if !self.node.has_input() {
                break;
            }
        }

        let mut sent = Vec::new();
        for event in events {
            collect(event, &self.node.stderr_after_exit(), &mut sent)?;
        }
        let deadline = self.node.due(now);
        Ok(Output { sent, deadline })
    }
}

impl Drop for Stepped {
    fn drop(&mut self) {
        self.node.stop();
    }
}
