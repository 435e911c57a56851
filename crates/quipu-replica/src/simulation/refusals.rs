//! Replicas that refuse the changes of their peers.

use super::*;

impl Simulation {
    /// Lets each node make updates that the others lack, and then restarts those in `full` without room on their disks.
    fn fill_disks(&mut self, full: &[usize]) {
        let replicas = self.end_faults();
        for (node, replica) in replicas.iter().enumerate() {
            (0..10).for_each(|_| self.update(node, replica, false));
        }
        for &node in full {
            self.kill(node);
            self.nodes[node].disk.files().capacity = Some(0);
        }
    }

    fn has_all_of(&mut self, node: usize, other: usize) -> bool {
        let [ours, theirs] = [node, other].map(|node| {
            let replica = self.running(node).unwrap();
            self.checked_updates(&replica).unwrap()
        });
        ours.is_superset(&theirs)
    }
}

#[test]
fn a_full_disk_delivers_its_changes_in_the_exchange_that_fails() {
    for seed in seeds(16) {
        let mut simulation = Simulation::new(seed);
        simulation.fill_disks(&[0]);

        let (caller, peer) = if seed % 2 == 0 { (0, 1) } else { (1, 0) };
        let error = simulation.call(caller, peer, Purpose::Sync).unwrap_err();
        assert!(error.to_string().contains("cannot use memory"), "{error}");
        assert!(simulation.has_all_of(1, 0));
        simulation.check_convergence();
    }
}

#[test]
fn a_full_disk_delivers_its_changes_after_any_faults() {
    for seed in seeds(8) {
        let mut simulation = Simulation::new(seed);
        (0..STEPS / 3).for_each(|_| simulation.step());
        simulation.fill_disks(&[0]);

        // An abandoned catch-up may still have the peer's turn.
        let (caller, peer) = if seed % 2 == 0 { (0, 1) } else { (1, 0) };
        assert!((0..100).any(|_| {
            drop(simulation.call(caller, peer, Purpose::Sync));
            simulation.has_all_of(1, 0)
        }));
    }
}

#[test]
fn a_full_disk_can_leave() {
    let mut simulation = Simulation::calm(0);
    simulation.fill_disks(&[0]);
    simulation.call(0, 1, Purpose::Leave).unwrap();
    assert!(simulation.has_all_of(1, 0));
    assert_eq!(
        simulation.running(1).unwrap().status().unwrap().spare_ids,
        1
    );
}

#[test]
fn an_exchange_between_two_full_disks_fails_soon() {
    for seed in seeds(8) {
        let mut simulation = Simulation::new(seed);
        simulation.fill_disks(&[0, 1]);
        let error = simulation.call(0, 1, Purpose::Sync).unwrap_err();
        assert!(error.to_string().contains("cannot use memory"), "{error}");
    }
}
