//! Detects the techniques that a node uses, such as gossip or compare-and-swap, by experiments on its behaviour.
//!
//! The course tells learners which of these techniques their solution uses. An experiment may miss an unusual
//! implementation, but it must not report a technique that the node does not use.

pub(super) mod replicated;
pub(super) mod stored;

use quipu_harness::history::Workload;
use quipu_sim::Endpoint;
use serde_json::json;

use super::SubjectError;
use super::scene::Action;
use super::stage::{LATENCY, Stage, read};

/// True if the node uses a technique.
type Experiment = fn(&Stage<'_>) -> Result<bool, SubjectError>;

const COUNTER_TECHNIQUES: [(&str, Experiment); 12] = [
    ("in-memory", stored::counts_in_memory),
    ("compare-and-swap", stored::swaps_sum),
    ("versioned", stored::swaps_for_reads),
    ("fence", stored::fences_reads),
    ("lock", stored::locks_sum),
    ("key-per-node", stored::keeps_key_per_node),
    ("g-counter", replicated::is_g_counter),
    ("pn-counter", replicated::is_pn_counter),
    ("fixed-point", replicated::sends_integers),
    ("eager-push", replicated::pushes_eagerly),
    ("anti-entropy", replicated::relays_when_idle),
    ("gossip", replicated::gossips),
];

/// The names of the techniques that a node uses. An experiment in which it crashes shows none.
pub(super) fn detect(stage: &Stage<'_>) -> Vec<&'static str> {
    match stage.options.workload {
        Workload::GCounter | Workload::PnCounter => {
            let used = COUNTER_TECHNIQUES
                .iter()
                .filter(|(_, is_used)| is_used(stage).unwrap_or(false));
            used.map(|(name, _)| *name).collect()
        }
        Workload::OrSet => {
            let name = |grows| {
                if grows {
                    "tombstones"
                } else {
                    "causal-context"
                }
            };
            grows_with_removals(stage).map(name).into_iter().collect()
        }
        Workload::Text if orders_like_rga(stage) == Some(true) => vec!["rga"],
        _ => Vec::new(),
    }
}

/// True if each removed element enlarges the periodic messages by a byte or more, as tombstones do. `None` if the node
/// fails or sends no periodic messages.
fn grows_with_removals(stage: &Stage<'_>) -> Option<bool> {
    let size = |removals: u16| {
        let scene = stage.play(stage.cluster(LATENCY), |player| {
            for index in 0..2 * removals {
                let kind = if index % 2 == 0 { "add" } else { "remove" };
                player.request(
                    100.0 + 20.0 * f64::from(index),
                    0,
                    json!({ "type": kind, "element": 1 }),
                );
            }
            player.run_until(6000.0);
        });

        let ((), recording) = scene.ok()?;
        let last = recording
            .between_nodes()
            .rfind(|message| message.from == Endpoint::Node(0))?;
        (last.sent > 4000.0 && last.body().as_object()?.len() > 1)
            .then(|| last.body().to_string().len())
    };

    let few = 10;
    let many = 50;
    Some(size(many)? >= size(few)? + usize::from(many - few))
}

/// True if concurrent words merge as in an RGA: typed forwards they stay whole, and typed backwards they interleave,
/// newest character first. Fractional indexes interleave in both cases, Fugue and YATA in neither. `None` if the node
/// fails or returns no text.
fn orders_like_rga(stage: &Stage<'_>) -> Option<bool> {
    // n0 types "abc" and n1 "xyz". A `step` of 1 types forwards, and 0 backwards.
    let merged = |step: u16| {
        let scene = stage.play(stage.cluster(LATENCY), |player| {
            stage.set_all_links(player, 0.0, Action::Cut);
            for (index, text) in (0..).zip("axbycz".chars()) {
                let insert =
                    json!({ "type": "insert", "position": step * (index / 2), "text": text });
                player.request(100.0 + 50.0 * f64::from(index), index % 2, insert);
            }
            stage.set_all_links(player, 500.0, Action::Heal);
            let reader = player.request(5000.0, 0, read());
            player.run_until(5100.0).reply_body(reader)["text"]
                .as_str()
                .map(str::to_owned)
        });
        scene.ok()?.0
    };

    let forwards = merged(1)?;
    let backwards = merged(0)?;
    // Map both words to the same letters, so that only the order of typing remains.
    let ages = backwards
        .replace('x', "a")
        .replace('y', "b")
        .replace('z', "c");
    Some(matches!(&*forwards, "abcxyz" | "xyzabc") && ages == "ccbbaa")
}
