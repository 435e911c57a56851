//! The scene for a node with a bounded memory or a truncated message, such as one that keeps the last 50 tombstones.
//!
//! A test run has too few changes to fill such a memory. This scene has hundreds in each of its phases:
//!
//! ```text
//! n0         ── makes changes ──┬── undoes them, cut off ────┬── old messages arrive again
//! last node  ───────────────────┴── makes others, cut off ───┴──
//! ```

use std::collections::BTreeMap;

use quipu_harness::history::{NemesisKind, Workload};
use quipu_harness::text::printable;
use quipu_sim::Endpoint;
use serde_json::{Value as Json, json};

use super::SubjectError;
use super::edges::difference;
use super::requirements::SLOW_RECOVERY;
use super::scene::Action;
use super::session::{Deviation, Session};
use super::stage::{Stage, add, read};
use super::updates::{delete, element, insert, item, normalized, remove_item};

/// The number of changes that a node makes in one phase.
const CHANGES: usize = 300;

/// That number in a second run, which shows whether the size is to blame for a failure.
const FEW_CHANGES: usize = 3;

/// The beginnings of sentences about a phase.
const NO_FAULT: &str = "Without any fault";
const PARTITION: &str = "While all links were cut";

/// The latency in milliseconds. The changes follow each other so quickly that few rounds of gossip carry the large states.
const LATENCY: f64 = 0.05;

/// The number of characters that one request inserts or deletes.
const WORD: usize = 10;

/// The number of the first messages on each link that arrive again at the end. So does the last one before the partition.
const OLD_MESSAGES: usize = 3;

/// The requests of the scene, and the values that they lead to.
struct Script {
    /// The changes of n0 while all nodes are connected.
    before: Vec<Json>,
    value_before: Json,
    /// The changes of n0 during the partition.
    near: Vec<Json>,
    /// The changes of the node that is cut off.
    far: Vec<Json>,
    value_after: Json,
}

/// The reason why a node fails the scene.
enum Failure {
    /// It has not accepted all changes, which explains its value.
    Refusal(String),
    /// It has accepted all changes, but shows a wrong value.
    WrongValue(String),
}

/// Returns the reason why a node fails with many changes, if it does. Without `has_partition`, no message is lost.
pub(super) fn check(
    stage: &Stage<'_>,
    has_partition: bool,
) -> Result<Option<String>, SubjectError> {
    let play_with = |changes| {
        let played = stage.play(stage.cluster(LATENCY), |player| {
            let mut session = Session::new(player);
            // Only test runs with partitions set a deadline for recovery.
            if !stage.options.nemesis.contains(&NemesisKind::Partition) {
                session.timeout = 1000.0 * SLOW_RECOVERY;
            }
            play(stage, &mut session, changes, has_partition).err()
        });
        played.map(|(failure, _)| failure)
    };

    let failure = match play_with(CHANGES)? {
        None => return Ok(None),
        Some(Failure::Refusal(reason)) => return Ok(Some(reason)),
        Some(Failure::WrongValue(failure)) => failure,
    };
    Ok(Some(match play_with(FEW_CHANGES)? {
        Some(Failure::Refusal(reason) | Failure::WrongValue(reason)) => reason,
        None => format!(
            "{failure} With fewer changes, the node is right. Do not limit what it remembers or sends to the newest \
             entries: an old one may still be needed."
        ),
    }))
}

/// Plays the scene with a number of `changes` in each phase.
fn play(
    stage: &Stage<'_>,
    session: &mut Session<'_, '_>,
    changes: usize,
    has_partition: bool,
) -> Result<(), Failure> {
    let far = stage.options.node_count - 1;
    let context = session.ask(0, read())["context"].take();
    let script = Script::of(stage.options.workload, &context, changes);
    let expect = |session: &mut Session<'_, '_>, value: &Json, events: String| {
        let value = normalized(value.clone());
        let settled = session.await_value(stage.nodes(), &value);
        settled.map_err(|Deviation { node, shown }| {
            let shown = compare(&shown, &value);
            Failure::WrongValue(format!("{events} In the end, n{node} {shown}."))
        })
    };

    let began = session.player.now();
    let refusal = send_all(session, 0, &script.before, NO_FAULT);
    let events = format!("n0 received {}.", describe(&script.before));
    expect(session, &script.value_before, events).map_err(|it| refusal.unwrap_or(it))?;
    let old = old_messages(session, began);

    // A third node would remember some of what n0 forgets.
    if has_partition {
        let now = session.player.now();
        stage.set_all_links(session.player, now, Action::Cut);
    }
    let situation = if has_partition { PARTITION } else { NO_FAULT };
    let near_refusal = send_all(session, 0, &script.near, situation);
    let far_refusal = send_all(session, far, &script.far, situation);
    let refusal = near_refusal.or(far_refusal);
    let now = session.player.now();
    stage.set_all_links(session.player, now, Action::Heal);
    let events = format!(
        "{situation}, n0 received {}, and n{far} received {}.",
        describe(&script.near),
        describe(&script.far)
    );
    expect(session, &script.value_after, events).map_err(|it| refusal.unwrap_or(it))?;

    for message in old {
        session.player.schedule(session.player.now(), message);
    }
    let later = script.near.len() + script.far.len();
    let events = format!("Some messages arrived a second time, {later} changes later.");
    expect(session, &script.value_after, events)
}

/// Sends requests to a node, one at a time. Returns a refusal if it does not acknowledge all of them.
fn send_all(
    session: &mut Session<'_, '_>,
    node: u16,
    requests: &[Json],
    situation: &str,
) -> Option<Failure> {
    let is_refused = |request: &&Json| {
        let reply = session.ask(node, (*request).clone());
        reply.is_null() || reply["type"] == "error"
    };
    let refused: Vec<_> = requests.iter().filter(is_refused).cloned().collect();
    (!refused.is_empty()).then(|| {
        Failure::Refusal(format!(
            "{situation}, n{node} did not accept {}. A node must accept each change by itself, even if it reaches no \
             other node.",
            describe(&refused)
        ))
    })
}

impl Script {
    /// `context` is that of a read of the empty register. All writes with it are concurrent.
    fn of(workload: Workload, context: &Json, changes: usize) -> Self {
        let old = 0..changes;
        let new = changes..2 * changes;
        let product = |index: usize| format!("p{index}");

        match workload {
            Workload::OrSet => {
                let request = |kind| move |index| element(kind, &json!(index));
                // One element gets many tags.
                let added = old.clone().chain(std::iter::repeat_n(0, changes / 2));
                Self {
                    before: added.map(request("add")).collect(),
                    value_before: old.clone().collect(),
                    near: old.map(request("remove")).collect(),
                    far: new.clone().map(request("add")).collect(),
                    value_after: new.collect(),
                }
            }
            Workload::Cart => {
                let one_of = |name: String| item("add_item", &name, 1);
                Self {
                    before: old.clone().map(product).map(one_of).collect(),
                    value_before: old.clone().map(|index| (product(index), 1)).collect(),
                    near: old.map(|index| remove_item(&product(index))).collect(),
                    far: new.map(|_| one_of("tea".to_owned())).collect(),
                    value_after: json!({ "tea": changes }),
                }
            }
            Workload::MvRegister => {
                let sibling =
                    |value| json!({ "type": "write", "value": value, "context": context });
                let overwrite = |index| json!({ "type": "write", "value": 2 * changes + index });
                Self {
                    before: old.clone().map(sibling).collect(),
                    value_before: old.clone().collect(),
                    near: old.map(overwrite).collect(),
                    far: new.clone().map(sibling).collect(),
                    value_after: new.chain([3 * changes - 1]).collect(),
                }
            }
            Workload::Text => {
                // A simple node needs quadratic time for each request, so these are few, and the text stays short.
                let letters: String = ('a'..='z').cycle().take(changes).collect();
                let typed = letters[..changes / 3].to_uppercase();
                let word = WORD.min(typed.len());
                let starts = |length| (0..length).step_by(word);
                Self {
                    before: vec![insert(0, &format!("[{letters}]"))],
                    value_before: json!(format!("[{letters}]")),
                    near: starts(changes).map(|_| delete(1, word)).collect(),
                    far: starts(typed.len())
                        .map(|at| insert(at, &typed[at..at + word]))
                        .collect(),
                    value_after: json!(format!("{typed}[]")),
                }
            }
            _ => {
                let second = if workload == Workload::PnCounter {
                    -1
                } else {
                    1
                };
                let adds: Vec<_> = [3, second].into_iter().cycle().take(changes).collect();
                let sum: i64 = adds.iter().sum();
                let requests = || adds.iter().copied().map(add).collect();
                Self {
                    before: requests(),
                    value_before: json!(sum),
                    near: vec![add(1)],
                    far: requests(),
                    value_after: json!(2 * sum + 1),
                }
            }
        }
    }
}

/// The actions that repeat the first and the last messages of each link since a time.
fn old_messages(session: &mut Session<'_, '_>, since: f64) -> Vec<Action> {
    let now = session.player.now();
    let mut by_link = BTreeMap::<_, Vec<_>>::new();
    for message in session.player.run_until(now).between_nodes() {
        if let (Endpoint::Node(from), Endpoint::Node(to)) = (message.from, message.to)
            && message.is_verbatim
            && message.sent > since
        {
            by_link.entry((from, to)).or_default().push(&message.text);
        }
    }

    let mut actions = Vec::new();
    for ((from, to), bodies) in by_link {
        let (first, rest) = bodies.split_at(OLD_MESSAGES.min(bodies.len()));
        for body in first.iter().chain(rest.last()) {
            let body = (*body).clone();
            actions.push(Action::Send { from, to, body });
        }
    }
    actions
}

/// Counts requests of one kind, and shows the first.
fn describe(requests: &[Json]) -> String {
    let first = printable(&requests[0].to_string(), 60);
    match requests.len() {
        1 => format!("`{first}`"),
        count => format!("{count} requests such as `{first}`"),
    }
}

/// Says how a large value differs from the expected one, as a verb phrase.
fn compare(shown: &Json, expected: &Json) -> String {
    let entries = |value: &Json| match value {
        Json::Array(items) => Some(items.iter().map(Json::to_string).collect::<Vec<_>>()),
        Json::Object(lines) => Some(
            lines
                .iter()
                .map(|(name, quantity)| format!("{name}: {quantity}"))
                .collect(),
        ),
        _ => None,
    };
    if let Some(text) = expected.as_str() {
        return format!("showed {}", difference(shown, text));
    }
    let Some((shown, expected)) = entries(shown).zip(entries(expected)) else {
        return format!(
            "showed `{}` instead of `{expected}`",
            printable(&shown.to_string(), 60)
        );
    };

    let surplus = |verb, one: &[String], other: &[String]| {
        let extra: Vec<_> = one.iter().filter(|it| !other.contains(it)).collect();
        let first = printable(extra.first()?, 60);
        Some(match extra.len() - 1 {
            0 => format!("{verb} `{first}`"),
            more => format!("{verb} `{first}` and {more} more"),
        })
    };
    let clauses = [
        surplus("wrongly showed", &shown, &expected),
        surplus("lacked", &expected, &shown),
    ];
    let clauses: Vec<_> = clauses.into_iter().flatten().collect();
    if clauses.is_empty() {
        return "showed some values twice".to_owned();
    }
    clauses.join(", and ")
}
