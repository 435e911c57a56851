//! The nodes that a fault names, for validating and shrinking scripted runs.

use std::collections::{BTreeMap, BTreeSet};

use quipu_sim::{Fault, Partition};

/// Every node that a fault names.
pub(crate) fn nodes_of(fault: &Fault) -> BTreeSet<u16> {
    match fault {
        Fault::Partition(partition) => {
            let receivers = partition.blocked.keys().copied();
            receivers
                .chain(partition.blocked.values().flatten().copied())
                .collect()
        }
        Fault::Kill(nodes)
        | Fault::Restart(nodes)
        | Fault::Pause(nodes)
        | Fault::Resume(nodes)
        | Fault::StorePartition(nodes) => nodes.iter().copied().collect(),
        Fault::Heal | Fault::StoreHeal | Fault::Slow | Fault::Fast => BTreeSet::new(),
    }
}

/// The same fault with renumbered nodes. Nodes without a new number are left out.
pub(crate) fn renumbered(fault: &Fault, numbers: &BTreeMap<u16, u16>) -> Fault {
    let list = |nodes: &[u16]| {
        nodes
            .iter()
            .filter_map(|node| numbers.get(node).copied())
            .collect::<Vec<_>>()
    };
    match fault {
        Fault::Partition(partition) => {
            let blocked = partition.blocked.iter().filter_map(|(receiver, senders)| {
                let senders = senders
                    .iter()
                    .filter_map(|sender| numbers.get(sender).copied())
                    .collect();
                numbers.get(receiver).map(|receiver| (*receiver, senders))
            });
            Fault::Partition(Partition {
                kind: partition.kind,
                blocked: blocked.collect(),
            })
        }
        Fault::Kill(nodes) => Fault::Kill(list(nodes)),
        Fault::Restart(nodes) => Fault::Restart(list(nodes)),
        Fault::Pause(nodes) => Fault::Pause(list(nodes)),
        Fault::Resume(nodes) => Fault::Resume(list(nodes)),
        Fault::StorePartition(nodes) => Fault::StorePartition(list(nodes)),
        Fault::Heal | Fault::StoreHeal | Fault::Slow | Fault::Fast => fault.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renumbering_preserves_the_blocked_links() {
        let fault = Fault::Partition(Partition::isolating(&[4], 5));
        assert_eq!(nodes_of(&fault), (0..5).collect());
        let smaller = renumbered(&fault, &BTreeMap::from_iter([(1, 0), (4, 1)]));
        assert_eq!(
            smaller,
            Fault::Partition(Partition {
                kind: kind_of(&fault),
                ..Partition::isolating(&[1], 2)
            })
        );
    }

    fn kind_of(fault: &Fault) -> quipu_sim::PartitionKind {
        match fault {
            Fault::Partition(partition) => partition.kind,
            _ => unreachable!("the test makes partitions only"),
        }
    }

    #[test]
    fn renumbering_drops_nodes_without_a_new_number() {
        assert_eq!(
            renumbered(&Fault::Kill(vec![1, 2]), &BTreeMap::from_iter([(2, 0)])),
            Fault::Kill(vec![0])
        );
    }
}
