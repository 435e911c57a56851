//! Finds the requests that reach a service before an earlier request of the same node.
//!
//! A story tells a request at its arrival. Without a remark, the node would seem to have sent them in that order.

use std::collections::{BTreeMap, BTreeSet};

use quipu_sim::{Endpoint, TraceEvent, TraceKind};

/// For the id of each request that overtakes others, the sending of the earliest one. Two reads commute, so their order
/// does not count. Neither does a request that never arrives.
pub(super) fn overtaken_requests<'a>(trace: &[&'a TraceEvent]) -> BTreeMap<u64, &'a TraceEvent> {
    let requests = || {
        let events = trace.iter().copied();
        events.filter(|event| matches!(event.to, Endpoint::Service(_)))
    };
    let arrivals = requests().filter(|event| event.kind == TraceKind::Received);
    let arriving: BTreeSet<_> = arrivals.map(|event| event.id).collect();
    let is_read = |event: &TraceEvent| event.label.starts_with("read ");

    let mut in_flight: BTreeMap<_, Vec<&TraceEvent>> = BTreeMap::new();
    let mut overtaken = BTreeMap::new();
    for event in requests().filter(|event| arriving.contains(&event.id)) {
        let link = in_flight.entry((event.from, event.to)).or_default();
        if event.kind == TraceKind::Sent {
            link.push(event);
        } else if event.kind == TraceKind::Received
            && let Some(position) = link.iter().position(|sent| sent.id == event.id)
        {
            let mut earlier = link[..position].iter();
            if let Some(first) = earlier.find(|sent| !is_read(sent) || !is_read(event)) {
                overtaken.insert(event.id, *first);
            }
            link.remove(position);
        }
    }
    overtaken
}

#[cfg(test)]
mod tests {
    use quipu_node::{Service, Time};

    use super::*;

    #[test]
    fn only_an_earlier_request_of_the_same_node_that_matters_is_overtaken() {
        let requests = [
            (0, "write lost = 1"),
            (1, "write other = 1"),
            (0, "read first"),
            (0, "read second"),
            (0, "write fence = 1"),
            (0, "read sum"),
        ];
        let event = |index: usize, kind| TraceEvent {
            at: Time::ZERO,
            id: index as u64,
            from: Endpoint::Node(requests[index].0),
            to: Endpoint::Service(Service::SeqKv),
            kind,
            label: requests[index].1.into(),
        };
        let sent = (0..requests.len()).map(|index| event(index, TraceKind::Sent));
        let received = [3, 2, 5, 4, 1].map(|index| event(index, TraceKind::Received));
        let trace: Vec<_> = sent.chain(received).collect();

        let overtaken = overtaken_requests(&trace.iter().collect::<Vec<_>>());
        let pairs: Vec<_> = overtaken.iter().map(|(id, it)| (*id, it.id)).collect();
        assert_eq!(pairs, [(5, 4)]);
    }
}
