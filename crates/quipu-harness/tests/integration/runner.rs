//! Tests the runner in a world that answers at once, but is sometimes delayed, like a busy machine.

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::time::Duration;

use quipu_harness::history::{Mistake, Options, Plan, Script, TimedFault, Workload};
use quipu_harness::run::run;
use quipu_harness::world::{Arrival, World};
use quipu_maelstrom::ReplyShape;
use quipu_node::{Reply, Request, Time};
use quipu_sim::{Fault, NetworkStats, TraceEvent};

/// A world that answers every request at once, and in which every 50th wait takes 200 ms longer than requested.
#[derive(Default)]
struct StallingWorld {
    now: Time,
    steps: u64,
    arrivals: VecDeque<Arrival>,
    /// The nodes that received the topology, and the times.
    topologies: Vec<(u16, Time)>,
}

impl World for StallingWorld {
    fn now(&self) -> Time {
        self.now
    }

    fn request(&mut self, client: u32, node: u16, msg_id: i64, request: &Request, _: ReplyShape) {
        let reply = match request {
            Request::Echo(text) => Reply::Echo(text.clone()),
            Request::Topology(_) => {
                self.topologies.push((node, self.now));
                Reply::TopologyOk
            }
            Request::Read => Reply::Messages([].into()),
            _ => Reply::BroadcastOk,
        };
        self.arrivals.push_back(Arrival {
            client,
            node,
            msg_id,
            reply: Ok(reply),
        });
    }

    fn close_client(&mut self, _: u32) {}

    fn run_until(&mut self, until: Time) -> Option<Arrival> {
        let arrival = self.arrivals.pop_front();
        if arrival.is_none() {
            self.steps += 1;
            let stall = Duration::from_millis(if self.steps.is_multiple_of(50) {
                200
            } else {
                0
            });
            self.now = self.now.max(until) + stall;
        }
        arrival
    }

    fn inject(&mut self, _: &Fault) {}

    fn network_stats(&self) -> NetworkStats {
        NetworkStats::default()
    }

    fn take_trace(&mut self) -> Vec<TraceEvent> {
        Vec::new()
    }

    fn finish(&mut self) -> Vec<Mistake> {
        Vec::new()
    }
}

/// The gaps between operations are uniform from 0 to 20 ms, so 1.5 % are below 0.3 ms. If each operation were due
/// relative to the due time of the last one, 20 of them would come at once after every delay.
#[test]
#[ignore = "slow: long simulation"]
fn operations_do_not_come_in_a_burst_after_a_delay() {
    let options = Options {
        workload: Workload::Echo,
        concurrency: 100,
        rate: 100.0,
        time_limit: 1000,
        ..Options::default()
    };

    let run = run(
        &options,
        &Plan::Random,
        &mut StallingWorld::default(),
        &mut |_| ControlFlow::Continue(()),
    )
    .unwrap();

    let gaps = run
        .history
        .windows(2)
        .map(|pair| pair[1].invoked.since(pair[0].invoked));
    let together = gaps.filter(|gap| *gap < Duration::from_micros(300)).count();
    let share = together as f64 / run.history.len() as f64;
    assert!(
        (0.012..0.018).contains(&share),
        "{share} of {}",
        run.history.len()
    );
}

/// A killed process does not remember its neighbours.
#[test]
fn a_node_that_starts_again_gets_the_topology_again() {
    let options = Options {
        workload: Workload::Broadcast,
        node_count: 3,
        concurrency: 3,
        ..Options::default()
    };
    let fault = |at, fault| TimedFault {
        at: Duration::from_secs(at),
        fault,
    };
    let faults = [
        fault(1, Fault::Kill(vec![1])),
        fault(2, Fault::Restart(vec![0, 1, 2])),
        fault(3, Fault::Restart(vec![0, 1, 2])),
    ];

    let plan = Plan::Script(Script {
        faults: faults.into(),
        ..Script::default()
    });

    let mut world = StallingWorld::default();
    run(&options, &plan, &mut world, &mut |_| {
        ControlFlow::Continue(())
    })
    .unwrap();

    let began = Time::ZERO;
    assert_eq!(
        world.topologies,
        [
            (0, began),
            (1, began),
            (2, began),
            (1, Time::from_millis(2000))
        ]
    );
}
