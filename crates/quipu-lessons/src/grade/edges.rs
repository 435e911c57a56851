//! Scenes at the edges of what a task teaches: skewed clocks, a long absence, similar values and long typing.
//!
//! Each is a [`Session`] that has one right result. Each function returns the reason
//! why the node fails, or `None` if it passes.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use quipu_harness::history::Workload;
use quipu_harness::text::{counted, printable};
use quipu_sim::Endpoint;
use serde_json::{Value as Json, json};

use super::SubjectError;
use super::scene::{Action, Link};
use super::session::{Deviation, Session};
use super::stage::{LATENCY, Stage, add};
use super::updates::{delete, element, insert, item, remove_item};

/// The difference between two clocks, and the length of an absence. It is longer than a session waits for a value.
const MINUTES: u64 = 2;
const LEAP: Duration = Duration::from_secs(60 * MINUTES);

/// The milliseconds in which a node writes to each peer. No common tick divides them, so no step meets a timer.
const ROUND: f64 = 1013.0;

/// The number of messages on each link that arrive late.
const MAX_LATE_MESSAGES: usize = 4;

/// A request, and the value that all nodes must show after it.
type Update = (Json, Json);

/// The reason why a node fails a scene, if it does.
type Reason = Result<Option<String>, SubjectError>;

/// Catches an order by wall clock: the nodes take turns to update one value, while the clock of n0 is ahead.
pub(super) fn skewed_clocks(stage: &Stage<'_>) -> Reason {
    let updates = dependent_updates(stage.options.workload);
    let play_with = |skew| {
        play(stage, |session| {
            session
                .player
                .schedule(session.player.now(), Action::AdvanceClock(0, skew));
            // The leap itself expires the node's timeouts.
            session.wait(500.0);
            take_turns(session, stage.nodes(), &updates)
        })
    };

    let Some(failure) = play_with(LEAP)? else {
        return Ok(None);
    };
    Ok(Some(play_with(Duration::ZERO)?.unwrap_or_else(|| {
        format!(
            "The clock of n0 was {MINUTES} minutes ahead. {failure} The same run passes with equal clocks. A clock cannot \
             tell which change came later: record what each change has seen."
        )
    })))
}

/// Catches tombstones that expire: the last node misses a removal, and returns after all clocks have leapt ahead.
pub(super) fn long_absence(stage: &Stage<'_>) -> Reason {
    let updates = match stage.options.workload {
        Workload::Text => vec![(insert(0, "ab"), json!("ab")), (delete(0, 1), json!("b"))],
        workload => dependent_updates(workload),
    };
    let (removal, expected) = &updates[1];
    let absent = stage.options.node_count - 1;

    play(stage, |session| {
        take_turns(session, stage.nodes(), &updates[..1])?;
        for node in 0..absent {
            session
                .player
                .schedule(session.player.now(), Action::Cut(Link::Nodes(node, absent)));
        }
        session.ask(0, removal.clone());
        session.wait(500.0);

        for node in stage.nodes() {
            session
                .player
                .schedule(session.player.now(), Action::AdvanceClock(node, LEAP));
        }
        session.wait(1000.0);
        let now = session.player.now();
        stage.set_all_links(session.player, now, Action::Heal);

        session.await_value(stage.nodes(), expected).map_err(|Deviation { node, shown }| {
            format!(
                "n0 received `{removal}` while n{absent} was cut off for {MINUTES} minutes. Afterwards, n{node} showed {} \
                 instead of `{expected}`. Remember a removal for as long as any node may have missed it.",
                quoted(&shown)
            )
        })
    })
}

/// Catches values that are compared without their case or by their beginning, or that serve as the name of a change.
pub(super) fn similar_values(stage: &Stage<'_>) -> Reason {
    let updates = match stage.options.workload {
        Workload::OrSet if accepts_strings(stage) => {
            similar_elements(&["tea", "Tea", "teapot"].map(Json::from))
        }
        Workload::OrSet => similar_elements(&[1, 10, 11].map(Json::from)),
        Workload::Cart => vec![
            (item("add_item", "tea", 1), json!({ "tea": 1 })),
            (item("add_item", "Tea", 2), json!({ "tea": 1, "Tea": 2 })),
            (
                item("add_item", "teapot", 3),
                json!({ "tea": 1, "Tea": 2, "teapot": 3 }),
            ),
            (
                item("set_quantity", "tea", 4),
                json!({ "tea": 4, "Tea": 2, "teapot": 3 }),
            ),
            (remove_item("tea"), json!({ "Tea": 2, "teapot": 3 })),
        ],
        Workload::MvRegister => [7, 0, 7].map(write).into(),
        Workload::Text => vec![
            (insert(0, "aa"), json!("aa")),
            (insert(1, "A a"), json!("aA aa")),
            (delete(0, 1), json!("A aa")),
        ],
        _ => return Ok(None),
    };
    let reason = play(stage, |session| {
        take_turns(session, stage.nodes(), &updates)
    })?;
    reason.map_or_else(|| crossed_adds(stage), |reason| Ok(Some(reason)))
}

/// Catches nodes that take equal values for equal states, as by a digest of their elements. n0 and n1 each add and
/// remove the same element, and then receive each other's add. All nodes show it, until they exchange the removals.
fn crossed_adds(stage: &Stage<'_>) -> Reason {
    let workload = stage.options.workload;
    if !matches!(workload, Workload::OrSet | Workload::Cart) || stage.options.node_count < 2 {
        return Ok(None);
    }
    let updates = dependent_updates(workload);
    let ((addition, _), (removal, expected)) = (&updates[0], &updates[1]);

    let (result, _) = stage.play(stage.cluster(LATENCY), |player| {
        stage.set_all_links(player, 0.0, Action::Cut);
        let session = &mut Session::new(player);
        session.wait(ROUND);

        // After each pair of updates, the messages from before it arrive. A node that pulls gets its data that way.
        for update in [addition, removal] {
            let late = last_lost_messages(session);
            for node in [0, 1] {
                let reply = session.ask(node, update.clone());
                if reply.is_null() || reply["type"] == "error" {
                    return Ok(());
                }
            }
            session.wait(ROUND);
            deliver_through_cut(stage, session, late);
        }

        let now = session.player.now();
        stage.set_all_links(session.player, now, Action::Heal);
        session.await_value(stage.nodes(), expected)
    })?;

    Ok(result.err().map(|Deviation { node, shown }| {
        format!(
            "n0 and n1 each received `{addition}` and then `{removal}`. The messages about the adds arrived late, and those \
             about the removals were lost. A minute after the network had healed, n{node} showed {} instead of \
             `{expected}`. Nodes that show the same value may still know different changes, and must exchange them.",
            quoted(&shown)
        )
    }))
}

/// The actions that send the last lost messages of each link again, in their order.
fn last_lost_messages(session: &mut Session<'_, '_>) -> Vec<Action> {
    let now = session.player.now();
    let mut counts = BTreeMap::new();
    let mut actions = Vec::new();
    for message in session.player.run_until(now).between_nodes().rev() {
        let count = counts.entry((message.from, message.to)).or_insert(0);
        if let (Endpoint::Node(from), Endpoint::Node(to)) = (message.from, message.to)
            && message.is_lost
            && message.is_verbatim
            && *count < MAX_LATE_MESSAGES
        {
            *count += 1;
            let body = message.text.clone();
            actions.push(Action::Send { from, to, body });
        }
    }
    actions.reverse();
    actions
}

/// Opens all links for just long enough that these messages arrive. The answers to them are lost.
fn deliver_through_cut(stage: &Stage<'_>, session: &mut Session<'_, '_>, messages: Vec<Action>) {
    let now = session.player.now();
    stage.set_all_links(session.player, now, Action::Heal);
    for message in messages {
        session.player.schedule(now, message);
    }
    stage.set_all_links(session.player, now + 1.5 * LATENCY, Action::Cut);
    session.wait(3.0 * LATENCY);
}

/// True if a set can hold a string. The test runs add only numbers, so a node need not.
fn accepts_strings(stage: &Stage<'_>) -> bool {
    let scene = stage.play(stage.cluster(1.0), |player| {
        let tea = json!("tea");
        let updates = [
            (element("add", &tea), json!([tea])),
            (element("remove", &tea), json!([])),
        ];
        take_turns(&mut Session::new(player), stage.nodes(), &updates)
    });
    matches!(scene, Ok((Ok(()), _)))
}

/// Adds three elements, and removes the first.
fn similar_elements([first, second, third]: &[Json; 3]) -> Vec<Update> {
    let set = |elements: &[&Json]| {
        let mut sorted = elements.to_vec();
        sorted.sort_by_cached_key(ToString::to_string);
        json!(sorted)
    };
    vec![
        (element("add", first), set(&[first])),
        (element("add", second), set(&[first, second])),
        (element("add", third), set(&[first, second, third])),
        (element("remove", first), set(&[second, third])),
    ]
}

/// A way to type into the text `[]`.
struct Typing {
    description: &'static str,
    characters: usize,
    /// Returns the position of the next character, given the number of those typed so far.
    position: fn(usize) -> usize,
}

/// Halving a gap uses up a 64-bit position within 70 characters. The last way costs at least a bit per character however
/// the gap is divided, so it uses up 128 bits too.
const TYPINGS: [Typing; 5] = [
    Typing {
        description: "forwards in the middle of the text",
        characters: 70,
        position: |typed| 1 + typed,
    },
    Typing {
        description: "backwards in the middle of the text",
        characters: 70,
        position: |_| 1,
    },
    Typing {
        description: "at the end of the text",
        characters: 70,
        position: |typed| 2 + typed,
    },
    Typing {
        description: "at the start of the text",
        characters: 70,
        position: |_| 0,
    },
    Typing {
        description: "between the two newest ones",
        characters: 150,
        position: |typed| 1 + typed / 2,
    },
];

/// Catches positions of limited precision: types many characters at one place.
pub(super) fn long_typing(stage: &Stage<'_>) -> Reason {
    let mut scenes = TYPINGS
        .iter()
        .map(|typing| play(stage, |session| typing.check(session, stage.nodes())));
    scenes.find_map(Result::transpose).transpose()
}

impl Typing {
    /// Types at n0, and reads it after each character. The other nodes must show the same text in the end.
    fn check(&self, session: &mut Session<'_, '_>, nodes: Range<u16>) -> Result<(), String> {
        let how = self.description;
        let mut text = String::from("[]");
        session.ask(0, insert(0, &text));

        for (typed, letter) in ('a'..='z').cycle().take(self.characters).enumerate() {
            let position = (self.position)(typed);
            text.insert(position, letter);
            session.ask(0, insert(position, &letter.to_string()));

            let shown = session.read(0);
            if shown != text {
                return Err(format!(
                    "A user typed {} {how}, one at a time. The next one, {letter:?} at position {position}, is not where \
                     it was typed: n0 showed {}. There must always be room between two neighbours.",
                    counted(typed, "character"),
                    difference(&shown, &text)
                ));
            }
        }

        session.await_value(nodes, &json!(text)).map_err(|Deviation { node, shown }| {
            format!(
                "A user of n0 typed {} characters {how}, one at a time. Afterwards, n{node} showed {}.",
                self.characters,
                difference(&shown, &text)
            )
        })
    }
}

/// Quotes a wrong text and the expected one around their first difference.
pub(super) fn difference(shown: &Json, expected: &str) -> String {
    let shown = shown.as_str().unwrap_or_default();
    let common = shown
        .chars()
        .zip(expected.chars())
        .take_while(|(one, other)| one == other);
    let start = common.count().saturating_sub(5);
    let excerpt = |text: &str| {
        let rest: String = text.chars().skip(start).collect();
        format!(
            "{}{}",
            if start > 0 { "..." } else { "" },
            printable(&rest, 12)
        )
    };
    format!("`{}` instead of `{}`", excerpt(shown), excerpt(expected))
}

/// Plays a session that ends with the description of its first failure, if it has one.
fn play(
    stage: &Stage<'_>,
    script: impl FnOnce(&mut Session<'_, '_>) -> Result<(), String>,
) -> Reason {
    let (result, _) = stage.play(stage.cluster(1.0), |player| {
        script(&mut Session::new(player))
    })?;
    Ok(result.err())
}

/// Sends the updates to `nodes` in turn. Each must show on all of them before the next is sent.
fn take_turns(
    session: &mut Session<'_, '_>,
    nodes: Range<u16>,
    updates: &[Update],
) -> Result<(), String> {
    let mut before = "Nothing had happened yet".to_owned();
    for (writer, (request, expected)) in nodes.clone().cycle().zip(updates) {
        session.ask(writer, request.clone());
        session.await_value(nodes.clone(), expected).map_err(|Deviation { node, shown }| {
            format!(
                "{before}. Then n{writer} received `{request}`, and a minute later n{node} showed {} instead of `{expected}`.",
                quoted(&shown)
            )
        })?;
        before = format!("After n{writer} had received `{request}`, all nodes showed `{expected}`");
    }
    Ok(())
}

/// Updates that each undo or extend the one before. With three nodes, n0 makes the first and the fourth.
fn dependent_updates(workload: Workload) -> Vec<Update> {
    match workload {
        Workload::OrSet => {
            let added = || (element("add", &json!(1)), json!([1]));
            let removed = || (element("remove", &json!(1)), json!([]));
            vec![added(), removed(), added(), removed(), added()]
        }
        Workload::MvRegister => [5, 4, 6, 3, 7].map(write).into(),
        Workload::Cart => vec![
            (item("add_item", "tea", 5), json!({ "tea": 5 })),
            (remove_item("tea"), json!({})),
            (item("add_item", "tea", 1), json!({ "tea": 1 })),
            (item("set_quantity", "tea", 4), json!({ "tea": 4 })),
            (item("set_quantity", "tea", 2), json!({ "tea": 2 })),
            (item("add_item", "tea", 1), json!({ "tea": 3 })),
            (json!({ "type": "checkout" }), json!({})),
            (item("add_item", "tea", 1), json!({ "tea": 1 })),
        ],
        Workload::Text => vec![
            (insert(0, "ac"), json!("ac")),
            (insert(1, "b"), json!("abc")),
            (insert(0, "x"), json!("xabc")),
            (insert(4, "y"), json!("xabcy")),
            (delete(4, 1), json!("xabc")),
        ],
        Workload::PnCounter => vec![(add(1), json!(1)), (add(-3), json!(-2)), (add(2), json!(0))],
        _ => vec![(add(1), json!(1)), (add(2), json!(3)), (add(4), json!(7))],
    }
}

fn quoted(value: &Json) -> String {
    format!("`{}`", printable(&value.to_string(), 160))
}

fn write(value: i64) -> Update {
    (json!({ "type": "write", "value": value }), json!([value]))
}
