//! A ring that passes nothing on, gossip with a random peer, and the rounds that gossip needs.

use std::time::Duration;

use quipu_harness::history::Options;
use quipu_node::Rng;

use crate::lab::{Lab, LessonError, WRONG_SUM, describe, short_test, toy};
use crate::report::Report;
use crate::stats::median;
use crate::toys::{Gossiping, OwnCount, PerNode, Receivers};

/// The time between two rounds.
const TICK: Duration = Duration::from_millis(100);

/// The number of rumours whose rounds are counted, for each size of a cluster.
const RUMOURS: u64 = 25;

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        node_count: 6,
        concurrency: 6,
        quiet_time: 3.0,
        ..short_test()
    };
    let ring = toy(|| Gossiping::in_rounds(OwnCount::default(), TICK).to(Receivers::Next));
    let random = toy(|| Gossiping::in_rounds(PerNode::default(), TICK).to(Receivers::Random));

    let own = lab.test("own counts to the next node of a ring", &ring, &options)?;
    let gossip = lab.test("all counts to one random peer (gossip)", &random, &options)?;

    let [small, medium, large] = [10, 100, 1000].map(median_rounds);
    let growth = format!(
        "An update typically reached 10 nodes in {small} rounds, 100 nodes in {medium}, and 1,000 nodes in {large}."
    );
    Ok(Report::new(format!("{}. {WRONG_SUM}", describe(&options)))
        .fails(&own.rate)
        .passes(&gossip.rate)
        .conclude(growth)
        .claim(
            "ten times the nodes need less than twice the rounds",
            large < 2.0 * medium,
        ))
}

fn median_rounds(nodes: usize) -> f64 {
    median(
        (0..RUMOURS)
            .map(|seed| rounds(nodes, seed).into())
            .collect(),
    )
}

/// Counts the rounds until all nodes know an update, if each node that knows it tells one random peer per round.
fn rounds(nodes: usize, seed: u64) -> u32 {
    let mut rng = Rng::new(seed);
    let mut knows = vec![false; nodes];
    knows[0] = true;

    let mut rounds = 0;
    while knows.contains(&false) {
        let senders: Vec<_> = (0..nodes).filter(|node| knows[*node]).collect();
        for sender in senders {
            let peer = (sender + 1 + rng.index(nodes - 1)) % nodes;
            knows[peer] = true;
        }
        rounds += 1;
    }
    rounds
}
