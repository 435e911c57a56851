//! The replies that the service owes for its acknowledged writes, computed without the library.

use std::collections::BTreeMap;

use fastrand::Rng;

use super::cluster::Cluster;

const KEYS: [&str; 3] = ["likes", "stock", "views"];
const USERS: [&str; 2] = ["ada", "bob"];
const PRODUCTS: [&str; 3] = ["milk", "rum", "tea"];

pub(super) struct Model {
    rng: Rng,
    counts: BTreeMap<&'static str, i64>,
    carts: BTreeMap<&'static str, BTreeMap<&'static str, u32>>,
    checks: u32,
}

impl Model {
    pub(super) fn new(seed: u64) -> Self {
        println!("seed {seed}");
        Self {
            rng: Rng::with_seed(seed),
            counts: BTreeMap::new(),
            carts: BTreeMap::new(),
            checks: 0,
        }
    }

    /// Makes random increments and additions at a node. Each addition has a note, so it is two changes.
    pub(super) fn write(&mut self, cluster: &Cluster, node: usize) {
        for _ in 0..5 {
            let (key, amount) = (self.pick(&KEYS), self.rng.i64(-9..100));
            assert_eq!(
                cluster.ask(node, &format!("increment {key} {amount}")),
                "ok"
            );
            *self.counts.entry(key).or_default() += amount;

            let (user, product) = (self.pick(&USERS), self.pick(&PRODUCTS));
            let quantity = self.rng.u32(1..10);
            let request = format!("add {user} {product} {quantity} for {user}");
            assert_eq!(cluster.ask(node, &request), "ok");
            let cart = self.carts.entry(user).or_default();
            *cart.entry(product).or_default() += quantity;
        }
    }

    /// Removes a random product at a node, which must have received all earlier writes.
    pub(super) fn remove(&mut self, cluster: &Cluster, node: usize) {
        let (user, product) = (self.pick(&USERS), self.pick(&PRODUCTS));
        assert_eq!(cluster.ask(node, &format!("remove {user} {product}")), "ok");
        self.carts.entry(user).or_default().remove(product);
    }

    /// Waits until all nodes have all writes, and compares each of them with the model.
    #[track_caller]
    pub(super) fn check(&mut self, cluster: &Cluster) {
        // A node that has a peer's increment has all that the peer had before it.
        for node in 0..3 {
            assert_eq!(cluster.ask(node, "increment barrier 1"), "ok");
        }
        self.checks += 1;
        cluster.wait_for("count barrier", &(3 * self.checks).to_string());

        for node in 0..3 {
            for (key, count) in &self.counts {
                let reply = cluster.ask(node, &format!("count {key}"));
                assert_eq!(reply, count.to_string(), "{key} at node {node}");
            }
            for (user, cart) in &self.carts {
                let lines: Vec<String> = cart
                    .iter()
                    .map(|(product, quantity)| format!("{quantity} {product} (for {user})"))
                    .collect();
                let reply = cluster.ask(node, &format!("cart {user}"));
                assert_eq!(reply, lines.join(", "), "{user} at node {node}");
            }
        }
    }

    fn pick(&mut self, names: &[&'static str]) -> &'static str {
        names[self.rng.usize(..names.len())]
    }
}
