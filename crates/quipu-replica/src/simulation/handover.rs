//! One scenario for each rule by which IDs are handed on, and a long series of replacements.

use super::*;

impl Simulation {
    /// A simulation in which node 0 has written and left, and node 1 has its ID as a spare one. Returns that ID.
    fn after_leave(seed: u64) -> (Self, ReplicaId) {
        let mut simulation = Self::calm(seed);
        let id = simulation.write(0);
        simulation.write(1);
        simulation.call(0, 1, Purpose::Leave).unwrap();
        assert_eq!(simulation.spare_ids(1), 1);
        (simulation, id)
    }

    /// Makes an update. Returns its ID.
    fn write(&mut self, node: usize) -> ReplicaId {
        let replica = self.running(node).unwrap();
        self.update(node, &replica, false);
        replica.id()
    }

    fn spare_ids(&mut self, node: usize) -> usize {
        self.running(node).unwrap().status().unwrap().spare_ids
    }

    /// A simulation in which the next response of node 1 to node 2 has an ID, together with its last changes.
    fn before_gift_with_changes(seed: u64) -> (Self, ReplicaId) {
        let mut simulation = Self::calm(seed);
        simulation.write(1);
        simulation.call(2, 1, Purpose::Sync).unwrap();
        let id = simulation.write(0);
        simulation.call(0, 1, Purpose::Leave).unwrap();
        (simulation, id)
    }
}

#[test]
fn a_replica_that_has_left_neither_writes_nor_gets_its_id_back_from_its_disk() {
    let (mut simulation, id) = Simulation::after_leave(0);
    let left = simulation.running(0).unwrap();
    let update = left.update(|(counts, ..), me| counts.add(me, 0, 1));
    assert!(matches!(update, Err(CallError::Replica(Error::Left))));

    // It still stores the changes of its peers.
    simulation.write(1);
    simulation.call(2, 1, Purpose::Sync).unwrap();
    simulation.call(0, 1, Purpose::Sync).unwrap();
    assert_eq!(simulation.write(2), id);

    simulation.kill(0);
    assert_ne!(simulation.write(0), id);
    simulation.check_convergence();
}

#[test]
fn a_failed_leave_keeps_the_id_for_the_next_start() {
    let mut simulation = Simulation::calm(0);
    let id = simulation.write(0);
    let left = simulation
        .running(0)
        .unwrap()
        .leave("1", |_| Err::<Vec<u8>, _>(()));
    assert!(left.is_err());
    simulation.kill(0);
    assert_eq!(simulation.write(0), id);
}

#[test]
fn no_backup_has_a_spare_id() {
    let (mut simulation, id) = Simulation::after_leave(0);
    simulation.back_up(1);
    simulation.call(2, 1, Purpose::Sync).unwrap();
    assert_eq!(simulation.write(2), id);

    simulation.restore(0, simulation.backups[1].clone());
    assert_eq!(simulation.spare_ids(0), 0);
    assert_ne!(simulation.write(0), id);
    simulation.check_convergence();
}

#[test]
fn an_id_goes_to_one_new_replica_which_keeps_it_through_a_kill() {
    let (mut simulation, id) = Simulation::after_leave(0);
    simulation.call(1, 2, Purpose::Sync).unwrap();
    simulation.kill(2);
    assert_eq!(simulation.write(2), id);

    simulation.restore(0, Backup::default());
    simulation.call(0, 1, Purpose::Sync).unwrap();
    assert_ne!(simulation.write(0), id);
    simulation.check_convergence();
}

#[test]
fn a_repeated_gift_counts_once() {
    let (mut simulation, _) = Simulation::after_leave(0);
    let heir = simulation.running(1).unwrap();
    for packet in &simulation.packets {
        drop(heir.answer(packet));
    }
    assert_eq!(simulation.spare_ids(1), 1);
}

#[test]
fn a_gift_whose_reply_is_lost_is_repeated() {
    let (mut simulation, id) = Simulation::before_gift_with_changes(0);
    let (new, giver) = (
        simulation.running(2).unwrap(),
        simulation.running(1).unwrap(),
    );
    let lost = new.sync_with("1", |request| Err::<Vec<u8>, _>(giver.answer(request)));
    assert!(lost.is_err());
    assert_eq!(simulation.spare_ids(1), 0);

    simulation.call(2, 1, Purpose::Sync).unwrap();
    assert_eq!(simulation.write(2), id);
}

#[test]
fn an_id_is_accepted_only_with_all_its_changes() {
    let (mut simulation, id) = Simulation::before_gift_with_changes(0);
    simulation.limits.piece_bytes = 1;
    simulation.nodes[2].disk.files().capacity = Some(0);
    let (new, giver) = (
        simulation.running(2).unwrap(),
        simulation.running(1).unwrap(),
    );
    let add_many = |(_, _, numbers): &mut Counted, me| {
        (0..1000).try_for_each(|number| numbers.add(me, 1000 * number).map(drop))
    };
    giver.update(add_many).unwrap();

    assert!(simulation.call(2, 1, Purpose::Sync).is_err());
    assert_eq!((simulation.spare_ids(1), simulation.spare_ids(2)), (0, 0));
    assert_ne!(new.id(), id);

    simulation.nodes[2].disk.files().capacity = None;
    simulation.call(2, 1, Purpose::Sync).unwrap();
    assert_eq!(new.id(), id);
}

#[test]
fn the_id_file_names_an_inherited_id_only_when_the_log_has_its_changes() {
    for write in 1..8 {
        let (mut simulation, _) = Simulation::before_gift_with_changes(0);
        let mut files = simulation.nodes[2].disk.files();
        files.crash = Some((files.writes + write, 0));
        drop(files);
        drop(simulation.call(2, 1, Purpose::Sync));

        simulation.kill(2);
        simulation.nodes[2].disk.files().crash = None;
        simulation.write(2);
        simulation.check_convergence();
    }
}

#[test]
fn replicas_that_leave_together_find_another_heir() {
    let mut simulation = Simulation::calm(0);
    (0..NODES).for_each(|node| _ = simulation.write(node));
    simulation.call(0, 1, Purpose::Leave).unwrap();

    let refused = simulation.call(1, 0, Purpose::Leave);
    assert!(matches!(refused, Err(CallError::Replica(Error::NoHeir))));
    simulation.call(1, 2, Purpose::Leave).unwrap();
    assert_eq!(simulation.spare_ids(2), 2);
}

#[test]
fn replacements_add_no_id() {
    for seed in seeds(4) {
        let mut simulation = Simulation::calm(seed);
        let mut ids: BTreeSet<_> = (0..NODES).map(|node| simulation.write(node)).collect();
        for node in (0..NODES).cycle().take(30) {
            let peers = [1, 2].map(|step| (node + step) % NODES);
            simulation.call(node, peers[0], Purpose::Leave).unwrap();
            simulation.restore(node, Backup::default());
            for peer in peers.into_iter().rev() {
                simulation.call(node, peer, Purpose::Sync).unwrap();
            }
            ids.insert(simulation.write(node));
        }
        assert_eq!(ids.len(), NODES);
        simulation.check_convergence();
    }
}
