//! Tests of the individual mechanisms of gossip. `tests/integration/peers` tests whole clusters.
//!
//! `Gossip::settle` ends a step of the node: it sends what is due, and sets the timers. The `failures` of a `Link`, the
//! state of the exchange with one peer, count the retries or digests since the peer last answered. A peer with failures
//! is *silent*.

use std::sync::Arc;

use quipu_crdt::GSet;

use super::*;
use crate::node::{Effect, Identity};
use crate::rng::Rng;
use crate::value::Value;

type Elements = GSet<Value>;

/// One node of a cluster, with everything that it needs to act.
struct Fixture {
    gossip: Gossip<Elements>,
    identity: Identity,
    rng: Rng,
    now: Time,
}

impl Fixture {
    fn new(count: usize, me: usize, seed: u64, settings: GossipSettings) -> Self {
        let nodes: Arc<[NodeId]> = (0..count)
            .map(|node| NodeId::new(format!("n{node}")))
            .collect();
        let identity = Identity {
            me: nodes[me].clone(),
            nodes,
            boot: 1,
        };
        let mut fixture = Self {
            gossip: Gossip::new(settings),
            identity,
            rng: Rng::new(seed),
            now: Time::ZERO,
        };
        fixture.act(|gossip, cx| gossip.start(cx, &Elements::default()));
        fixture
    }

    fn with_defaults(count: usize, me: usize) -> Self {
        Self::new(count, me, 1, GossipSettings::default())
    }

    /// Calls `act` with this node's context, and returns its result and the effects.
    fn act<T>(
        &mut self,
        act: impl FnOnce(&mut Gossip<Elements>, &mut Cx<'_>) -> T,
    ) -> (T, Vec<Effect>) {
        let mut effects = Vec::new();
        let Self {
            gossip,
            identity,
            rng,
            now,
        } = self;
        let mut cx = Cx {
            now: *now,
            identity,
            rng,
            rpc_count: &mut 0,
            effects: &mut effects,
        };
        (act(gossip, &mut cx), effects)
    }

    fn add(&mut self, element: i64) {
        let changed: Result<(), ()> = self.gossip.update(|state| Ok(state.add(element.into())));
        changed.expect("an insertion does not fail");
    }

    /// Runs one round of anti-entropy. Returns the number of digests and the seconds until the next round.
    fn round(&mut self) -> (usize, f64) {
        let ((), effects) = self.act(Gossip::run_round);
        (
            count_sends(&effects),
            self.gossip.rounds.due.since(self.now).as_secs_f64(),
        )
    }

    /// Counts how often each peer is chosen in 2000 tries.
    fn choices<const COUNT: usize>(&mut self) -> [u32; COUNT] {
        let mut chosen = [0; COUNT];
        for _ in 0..2000 {
            let (peer, _) =
                self.act(|gossip, cx| choose_peer(cx, &gossip.links, gossip.me, gossip.log.head()));
            chosen[peer.expect("there are peers")] += 1;
        }
        chosen
    }
}

fn count_sends(effects: &[Effect]) -> usize {
    effects
        .iter()
        .filter(|effect| matches!(effect, Effect::Send { .. }))
        .count()
}

/// Checks that all values lie between the two limits, and that some are near each.
fn assert_spread(seconds: &[f64], min: f64, max: f64) {
    let tenth = (max - min) / 10.0;
    assert!(
        seconds.iter().all(|span| (min..=max).contains(span)),
        "{min} to {max}: {seconds:?}"
    );
    assert!(
        seconds.iter().any(|span| *span < min + tenth)
            && seconds.iter().any(|span| *span > max - tenth)
    );
}

#[test]
fn retry_delays_double_up_to_a_limit_and_have_jitter() {
    let second = Duration::from_secs(1);
    let settings = GossipSettings {
        retry_after: second,
        retry_at_most: 8 * second,
        ..GossipSettings::default()
    };
    let mut fixture = Fixture::new(2, 0, 1, settings);

    for (failures, seconds) in [
        (0, 1.0),
        (1, 2.0),
        (2, 4.0),
        (3, 8.0),
        (4, 8.0),
        (u32::MAX, 8.0),
    ] {
        fixture.gossip.links[1].failures = failures;
        let mut span = || {
            fixture
                .act(|gossip, cx| gossip.retry_delay(cx, 1))
                .0
                .as_secs_f64()
        };
        let spans: Vec<f64> = (0..100).map(|_| span()).collect();
        assert_spread(&spans, 0.9 * seconds, 1.1 * seconds);
    }
}

#[test]
fn nodes_that_start_together_have_their_first_rounds_at_different_times() {
    let settings = GossipSettings {
        interval: Duration::from_secs(2),
        ..GossipSettings::default()
    };
    let due = |seed| {
        Fixture::new(2, 0, seed, settings)
            .gossip
            .rounds
            .due
            .as_secs_f64()
    };
    assert_spread(&(0..100).map(due).collect::<Vec<_>>(), 1.0, 2.0);
}

#[test]
fn rounds_come_often_while_a_neighbour_is_silent_and_seldom_while_nothing_changes() {
    let settings = GossipSettings {
        interval: Duration::from_secs(4),
        ..GossipSettings::default()
    };
    let mut fixture = Fixture::new(3, 0, 1, settings);

    let about = |span: f64, seconds: f64| {
        assert!((0.9 * seconds..=1.1 * seconds).contains(&span), "{span}");
    };

    for seconds in [8.0, 16.0, 16.0, 16.0] {
        about(fixture.round().1, seconds);
    }
    assert_spread(
        &(0..100).map(|_| fixture.round().1).collect::<Vec<_>>(),
        0.9 * 16.0,
        1.1 * 16.0,
    );

    fixture.add(1);
    about(fixture.round().1, 4.0);

    fixture.gossip.links[2].failures = 1;
    about(fixture.round().1, 1.0);
    fixture.gossip.links[2].failures = 2;
    fixture.add(2);
    about(fixture.round().1, 1.0);

    fixture.gossip.links[2].failures = 0;
    for seconds in [2.0, 4.0, 8.0, 16.0, 16.0] {
        about(fixture.round().1, seconds);
    }
}

#[test]
fn a_round_is_postponed_four_times_while_changes_arrive_unless_a_neighbour_is_silent() {
    let mut fixture = Fixture::with_defaults(3, 0);
    let mut digests = |has_changed: bool, failures: u32| {
        let counts: Vec<usize> = (0..10)
            .map(|element| {
                fixture.gossip.rounds.has_changed = has_changed;
                fixture.gossip.links[1].failures = failures;
                fixture.now = Time::from_millis(element);
                fixture.round().0
            })
            .collect();
        counts
    };

    assert_eq!(digests(true, 0), [0, 0, 0, 0, 1, 0, 0, 0, 0, 1]);
    assert_eq!(digests(false, 0), [1; 10]);
    assert_eq!(digests(true, 1), [1; 10]);
    assert_eq!(digests(false, 1), [1; 10]);

    let mut fixture = Fixture::new(
        3,
        0,
        1,
        GossipSettings {
            fanout: 2,
            ..GossipSettings::default()
        },
    );
    assert_eq!(fixture.round().0, 2);
}

#[test]
fn a_round_prefers_responsive_peers_that_are_behind() {
    let mut fixture = Fixture::with_defaults(4, 1);
    fixture.add(1);
    fixture.gossip.links[0].failures = 1;
    fixture.gossip.links[2].acknowledge(0, fixture.gossip.log.head());
    // One choice in four is among all peers.
    let [silent, me, has_all, lacks] = fixture.choices();
    assert_eq!(me, 0);
    assert!((100..240).contains(&silent) && (100..240).contains(&has_all) && lacks > 1500);
    fixture.gossip.links[3].acknowledge(0, fixture.gossip.log.head());
    let [silent, me, has_all, also_has_all] = fixture.choices();
    assert_eq!(me, 0);
    assert!((100..240).contains(&silent) && has_all > 800 && also_has_all > 800);
    fixture.gossip.links[2].failures = 1;
    fixture.gossip.links[3].failures = 1;
    let [a, me, b, c] = fixture.choices();
    assert!(
        me == 0 && a > 550 && b > 550 && c > 550,
        "if nobody answers, anyone"
    );
}

#[test]
fn a_single_node_sets_no_timer_and_an_idle_node_only_the_round_timer() {
    let mut alone = Fixture::with_defaults(1, 0);
    assert_eq!(alone.act(Gossip::settle).1, []);
    alone.now = Time::from_millis(3_600_000);
    alone.add(1);
    assert_eq!(alone.act(Gossip::settle).1, []);
    assert!(
        alone.gossip.rounds.due < alone.now,
        "no round without peers"
    );

    let mut quiet = Fixture::with_defaults(2, 1);
    let ((), effects) = quiet.act(Gossip::settle);
    assert!(
        matches!(
            effects[..],
            [Effect::SetTimer {
                timer: Timer::Round(1),
                ..
            }]
        ),
        "{effects:?}"
    );
}

#[test]
fn a_receipt_shows_liveness_and_releases_held_deltas() {
    let mut fixture = Fixture::with_defaults(3, 0);
    let receipt = Receipt {
        of: fixture.identity.boot,
        base: 0,
        upto: 0,
    };
    for failures in [1, 2] {
        (fixture.gossip.links[1].failures, fixture.gossip.push_wanted) = (failures, false);
        fixture.act(|gossip, cx| gossip.on_receipt(cx, 1, receipt));
        assert_eq!(
            (fixture.gossip.links[1].failures, fixture.gossip.push_wanted),
            (0, true)
        );
    }
    fixture.gossip.push_wanted = false;
    fixture.act(|gossip, cx| gossip.on_receipt(cx, 1, receipt));
    assert!(!fixture.gossip.push_wanted, "nothing was held back");
}

#[test]
fn only_a_new_boot_number_of_a_peer_triggers_a_push() {
    let mut fixture = Fixture::with_defaults(3, 0);
    for (wanted, boot, then) in [
        (false, 5, false),
        (true, 5, true),
        (false, 5, false),
        (false, 6, true),
    ] {
        fixture.gossip.push_wanted = wanted;
        fixture.gossip.observe_boot(1, boot);
        assert_eq!(fixture.gossip.push_wanted, then);
    }
}

#[test]
fn a_retry_resends_unacknowledged_deltas_and_brings_the_next_round_forward() {
    let quarter = GossipSettings::default().interval / 4;
    let poll_retry = |fixture: &mut Fixture, peer: usize| {
        (fixture.now, fixture.gossip.rounds.due) = (Time::from_millis(10_000), NEVER);
        fixture.gossip.links[peer].retry_at = Some(fixture.now);
        let ((), effects) = fixture.act(Gossip::poll_links);
        (
            count_sends(&effects),
            fixture.gossip.links[peer].failures,
            fixture.gossip.rounds.due,
        )
    };

    // The hub n0 is a neighbour of n1; n2 is not.
    let mut fixture = Fixture::with_defaults(3, 1);
    assert_eq!(
        poll_retry(&mut fixture, 0),
        (0, 0, NEVER),
        "nothing is open"
    );

    fixture.add(1);
    for peer in [0, 2] {
        fixture.gossip.links[peer].sent = fixture.gossip.log.seal();
    }
    assert_eq!(poll_retry(&mut fixture, 2), (0, 0, NEVER));

    let soon = Time::from_millis(10_000) + quarter;
    assert_eq!(poll_retry(&mut fixture, 0), (1, 1, soon));

    fixture.gossip.links[0].acknowledge(0, fixture.gossip.log.head());
    assert_eq!(
        poll_retry(&mut fixture, 0),
        (0, 1, NEVER),
        "nothing is open any more"
    );
}

#[test]
fn a_digest_counts_as_a_failure_except_for_neighbours() {
    let mut fixture = Fixture::with_defaults(3, 1);
    for (peer, failures) in [(0, 0), (2, 1)] {
        let ((), effects) = fixture.act(|gossip, cx| gossip.send_digest(cx, peer));
        assert_eq!(
            (count_sends(&effects), fixture.gossip.links[peer].failures),
            (1, failures)
        );
    }
}

#[test]
fn a_receipt_is_delayed_so_that_it_can_be_piggybacked() {
    let mut fixture = Fixture::with_defaults(2, 0);
    fixture.act(Gossip::settle);
    fixture.now = Time::from_millis(500);
    let receipt = Receipt {
        of: 2,
        base: 0,
        upto: 1,
    };
    let ((), effects) = fixture.act(|gossip, cx| {
        gossip.schedule_receipt(cx, 1, receipt);
        gossip.settle(cx);
    });
    let after = GossipSettings::default().acknowledge_after;
    assert!(
        matches!(effects[..], [Effect::SetTimer { timer: Timer::Retry(1), after: span }] if span == after)
    );
    fixture.now = fixture.now + after;
    assert_eq!(count_sends(&fixture.act(Gossip::settle).1), 1);
}

#[test]
fn deltas_are_not_sent_back_to_their_sender() {
    let mut fixture = Fixture::with_defaults(2, 0);
    fixture.add(1);
    let head = fixture.gossip.log.seal();
    fixture.gossip.links[1].acknowledge(0, head);

    let state = Elements::from_iter([Value::from(2_i64)]);
    let boot = 5;
    let base = 0;
    let upto = 1;
    let sent = state.clone().into();
    let message = PeerMessage::GossipDelta {
        boot,
        base,
        upto,
        state: sent,
        pull: false,
        receipt: None,
    };

    let peer = fixture.identity.nodes[1].clone();
    let (new_part, effects) = fixture.act(|gossip, cx| {
        let new_part = gossip.peer(cx, &peer, message);
        gossip.settle(cx);
        new_part
    });

    assert_eq!((new_part, count_sends(&effects)), (Some(state), 0));
    assert_eq!(
        fixture.gossip.links[1].acked(),
        fixture.gossip.log.head(),
        "it has what it sent"
    );
}

/// The answer to a digest that differs: the changes that this peer seems to lack, with `pull`.
fn pull_message(known: &Elements) -> PeerMessage {
    PeerMessage::GossipDelta {
        boot: 1,
        base: 0,
        upto: 0,
        state: known.clone().into(),
        pull: true,
        receipt: None,
    }
}

#[test]
fn a_pull_is_answered_at_once_with_only_the_missing_changes() {
    let elements = |all: &[i64]| {
        all.iter()
            .map(|element| Value::from(*element))
            .collect::<Elements>()
    };

    let mut fixture = Fixture::with_defaults(2, 0);
    fixture.add(1);
    fixture.add(2);
    let peer = NodeId::new("n1");

    let mut answers = |known: &[i64]| {
        let (_, effects) =
            fixture.act(|gossip, cx| gossip.peer(cx, &peer, pull_message(&elements(known))));
        let answer = |effect| match effect {
            Effect::Send {
                message:
                    PeerMessage::GossipDelta {
                        state, pull: false, ..
                    },
                ..
            } => Some(state),
            _ => None,
        };
        effects.into_iter().filter_map(answer).collect::<Vec<_>>()
    };

    assert_eq!(answers(&[1]), [elements(&[2]).into()]);
    assert_eq!(answers(&[1, 2]), []);
}

#[test]
fn the_fingerprint_of_a_set_is_updated_by_new_and_by_redundant_deltas() {
    let mut gossip = Fixture::with_defaults(2, 0).gossip;
    for element in 0..20_u64 {
        let change = |set: &mut Elements| {
            let delta = set.add(element.into());
            Ok::<_, ()>(if element % 5 == 0 { set.clone() } else { delta })
        };
        gossip.update(change).unwrap();

        let set = gossip.state();
        assert_eq!(gossip.hashed, Some((set.len(), set.fingerprint())));
    }
}

#[test]
fn a_transaction_logs_all_of_its_changes_or_makes_none() {
    let mut gossip = Fixture::with_defaults(2, 0).gossip;
    for (outcome, len) in [(Err(()), 0), (Ok(()), 2)] {
        let result = gossip.transact(|set| {
            set.add(1_u64.into());
            set.add(2_u64.into());
            outcome
        });

        assert_eq!((result, gossip.state().len()), (outcome, len));
        assert_eq!(gossip.log.since(0, None).as_ref(), Some(gossip.state()));
    }
}
