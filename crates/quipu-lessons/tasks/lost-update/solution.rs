//! The sum is in memory, and an add is one step. Needs the crate `quipu-maelstrom`.

use std::process::ExitCode;

use quipu_maelstrom::{Cx, Event, Node, Reply, Request, serve};

#[derive(Default)]
struct Counter {
    sum: i128,
}

impl Node for Counter {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        let Event::Request { from, request } = event else { return };
        let reply = match request {
            Request::Add(delta) => {
                self.sum += i128::from(delta);
                Reply::AddOk
            }
            Request::Read => Reply::Counter(self.sum),
            other => Reply::not_served(&other),
        };
        cx.reply(from, reply);
    }
}

fn main() -> ExitCode {
    serve(|_| Box::new(Counter::default()))
}
