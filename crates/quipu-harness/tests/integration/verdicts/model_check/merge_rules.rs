//! An OR-Set with each of the 256 rules for a tag that only one side of a merge has. Exactly one rule is right.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quipu_harness::history::Workload;
use quipu_harness::model_check::Counterexample;
use quipu_harness::world::MakeNode;
use quipu_node::{Change, ChangeKind, Cx, Event, Node, PeerMessage, Reply, Request, Timer, Value};

use super::{ANY_NETWORK, refusal, task};

/// The circumstances of a tag that one side has.
#[derive(Clone, Copy)]
struct Tag {
    is_mine: bool,
    other_has_seen_it: bool,
    other_has_element: bool,
}

/// A rule has one bit for each of the eight circumstances. The bit is set if the tag stays.
fn rule(stays: fn(Tag) -> bool) -> u8 {
    let tag = |case: u8| Tag {
        is_mine: case & 1 != 0,
        other_has_seen_it: case & 2 != 0,
        other_has_element: case & 4 != 0,
    };
    (0..8).map(|case| u8::from(stays(tag(case))) << case).sum()
}

/// A set of the one element that the search uses.
#[derive(Default)]
struct OrSet {
    rule: u8,
    added: usize,
    tags: BTreeSet<Value>,
    seen: BTreeSet<Value>,
}

impl OrSet {
    fn merge(&mut self, tags: &BTreeSet<Value>, seen: BTreeSet<Value>) {
        let stays =
            |tag: &Value, is_mine: bool, (tags, seen): (&BTreeSet<Value>, &BTreeSet<Value>)| {
                let case = u8::from(is_mine)
                    + 2 * u8::from(seen.contains(tag))
                    + 4 * u8::from(!tags.is_empty());
                tags.contains(tag) || self.rule >> case & 1 == 1
            };
        let mine = self
            .tags
            .iter()
            .filter(|tag| stays(tag, true, (tags, &seen)));
        let theirs = tags
            .iter()
            .filter(|tag| stays(tag, false, (&self.tags, &self.seen)));

        self.tags = mine.chain(theirs).cloned().collect();
        self.seen.extend(seen);
    }

    fn serve(&mut self, me: &str, request: &Request) -> Reply {
        let (kind, added, removed) = match request {
            Request::AddElement(_) => {
                self.added += 1;
                let tag = Value::text(format!("{me}-{}", self.added));
                self.tags.insert(tag.clone());
                self.seen.insert(tag.clone());
                (ChangeKind::Add, [tag].into(), BTreeSet::new())
            }
            Request::RemoveElement(_) => (
                ChangeKind::Remove,
                BTreeSet::new(),
                std::mem::take(&mut self.tags),
            ),
            _ => {
                return Reply::Elements(
                    self.tags
                        .first()
                        .map(|_| Value::Int(7))
                        .into_iter()
                        .collect(),
                );
            }
        };

        let names = |tags: BTreeSet<Value>| {
            tags.iter()
                .filter_map(Value::as_text)
                .map(Arc::from)
                .collect()
        };
        Reply::Changed(Change {
            kind,
            added: names(added),
            removed: names(removed),
        })
    }
}

impl Node for OrSet {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Request { from, request } => {
                let reply = self.serve(cx.me().as_str(), &request);
                cx.reply(from, reply);
            }
            Event::Peer {
                message:
                    PeerMessage::Custom {
                        content: Value::Map(state),
                    },
                ..
            } => {
                let set = |name: &str| match &state[name] {
                    Value::List(items) => items.iter().cloned().collect(),
                    _ => BTreeSet::new(),
                };
                self.merge(&set("tags"), set("seen"));
            }
            _ => {
                let list = |set: &BTreeSet<Value>| Value::List(set.iter().cloned().collect());
                let content = Value::map([("tags", list(&self.tags)), ("seen", list(&self.seen))]);
                for peer in cx.peers().cloned().collect::<Vec<_>>() {
                    let content = content.clone();
                    cx.send(&peer, PeerMessage::Custom { content });
                }
                cx.set_timer(Duration::from_secs(2), Timer::Round(0));
            }
        }
    }
}

fn counterexample(rule: u8) -> Option<Counterexample> {
    let make: MakeNode = Arc::new(move || {
        Box::new(OrSet {
            rule,
            ..OrSet::default()
        })
    });
    refusal(&make, &task(Workload::OrSet, 3, ANY_NETWORK))
}

#[test]
fn keeping_all_tags_of_an_element_that_both_sides_have_is_refused() {
    let found = counterexample(rule(|tag| tag.other_has_element || !tag.other_has_seen_it));
    let kinds = found.expect("a counterexample").checked.kinds;
    assert_eq!(kinds[0], "a removed element came back");
}

#[test]
#[ignore = "slow: exhaustive search"]
fn only_the_right_one_of_all_rules_passes() {
    let passing: Vec<_> = (0..=u8::MAX)
        .filter(|rule| counterexample(*rule).is_none())
        .collect();
    assert_eq!(passing, [rule(|tag| !tag.other_has_seen_it)]);

    // A rule that looks at the side is not commutative, and must be among the refused ones.
    assert!(!passing.contains(&rule(|tag| tag.is_mine || !tag.other_has_seen_it)));
}
