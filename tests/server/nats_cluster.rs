//! The shared log on a NATS cluster whose nodes fail.

use quipu_testkit::{Signal, Site};

use crate::nats::NatsCluster;
use crate::shared_log::until_all;

#[test]
#[ignore = "needs nats-server-2.10"]
fn the_log_outlives_the_node_that_leads_it() {
    let mut nats = NatsCluster::start();
    let paris = Site::start("paris", &nats.option());
    until_all(&[&paris], "INCR n", ":1");

    nats.fail(nats.leader("shop-0"), Signal::KILL);
    nats.leader("shop-0");
    until_all(&[&Site::start("tokyo", &nats.option())], "GET n", "\"1\"");
}
