//! Tests that a node's merge functions are idempotent, commutative and associative.
//!
//! The node's own code answers `{"type": "combine", "field": NAME, "a": A, "b": B}` with
//! `{"type": "combine_ok", "value": MERGED}`. No runtime needs to know about merges, so this works in any language.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::SubjectError;
use super::scene::Player;
use super::stage::{LATENCY, Stage};

/// A merge function of a task, with the values to try.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Merge {
    name: String,
    /// The arguments to try, the simplest first, so that counterexamples are simple.
    values: Vec<Json>,
    /// Two arguments and their result. The laws alone would allow a merge that discards all data.
    #[serde(default)]
    examples: Vec<[Json; 3]>,
    /// True if a solution may represent its state differently. It then does not have to answer `combine`.
    #[serde(default)]
    optional: bool,
}

/// Describes the laws that each merge of a node breaks, with counterexamples, or else its first wrong example. An
/// error of the node is ignored if all merges are optional.
pub(super) fn unmet(stage: &Stage<'_>, merges: &[Merge]) -> Result<Vec<String>, SubjectError> {
    if merges.is_empty() {
        return Ok(Vec::new());
    }
    let scene = stage.play(stage.cluster(LATENCY), |player| {
        let mut now = 100.0;
        merges
            .iter()
            .flat_map(|merge| merge.check(player, &mut now))
            .collect()
    });
    match scene {
        Err(_) if merges.iter().all(|merge| merge.optional) => Ok(Vec::new()),
        scene => Ok(scene?.0),
    }
}

impl Merge {
    /// Returns the reasons why this merge is wrong. `now` is the scene's time in milliseconds, which this advances.
    fn check(&self, player: &mut Player<'_>, now: &mut f64) -> Vec<String> {
        let name = &self.name;
        let Some(results) = self.collect_results(player, now) else {
            let reason = format!(
                "The laws of `{name}` cannot be checked. The node must answer the request `combine` with `combine_ok` \
                 and the merged `value`, as the starting code does."
            );
            return if self.optional {
                Vec::new()
            } else {
                vec![reason]
            };
        };

        let laws = [
            (
                "idempotent",
                results.idempotence_counterexample(&self.values),
            ),
            (
                "commutative",
                results.commutativity_counterexample(&self.values),
            ),
            (
                "associative",
                results.associativity_counterexample(&self.values),
            ),
        ];
        let broken = laws
            .into_iter()
            .filter_map(|(law, example)| Some((law, example?)));
        let mut reasons: Vec<_> = broken
            .map(|(law, example)| format!("The merge of `{name}` is not {law}: {example}."))
            .collect();

        let failed_example = self
            .examples
            .iter()
            .find(|[a, b, expected]| results.merged(a, b) != expected);
        if reasons.is_empty()
            && let Some([a, b, expected]) = failed_example
        {
            let result = results.merged(a, b);
            reasons.push(format!(
                "The merge of `{name}` obeys the laws, but `merge({a}, {b})` is `{result}` and must be `{expected}`."
            ));
        }
        reasons
    }

    /// Asks for every merge that the laws and examples need. `None` if the node does not answer one of them.
    fn collect_results(&self, player: &mut Player<'_>, now: &mut f64) -> Option<Results> {
        let mut results = Results::default();
        let examples = self.examples.iter().map(|[a, b, _]| (a.clone(), b.clone()));
        let value_pairs = pairs(&self.values).map(|(a, b)| (a.clone(), b.clone()));
        results.request_all(
            &self.name,
            value_pairs.chain(examples).collect(),
            player,
            now,
        )?;

        let mut nested = Vec::new();
        for (a, b) in pairs(&self.values) {
            let merged = results.merged(a, b);
            nested.extend(
                self.values
                    .iter()
                    .flat_map(|c| [(merged.clone(), c.clone()), (c.clone(), merged.clone())]),
            );
        }
        results.request_all(&self.name, nested, player, now)?;
        Some(results)
    }
}

fn pairs(values: &[Json]) -> impl Iterator<Item = (&Json, &Json)> {
    values
        .iter()
        .flat_map(move |a| values.iter().map(move |b| (a, b)))
}

/// The results of one merge function, by the text of its arguments.
#[derive(Default)]
struct Results(BTreeMap<(String, String), Json>);

impl Results {
    /// Asks n0 to merge each pair whose result is not stored yet, and stores the results. `None` if a reply is missing.
    fn request_all(
        &mut self,
        field: &str,
        pairs: Vec<(Json, Json)>,
        player: &mut Player<'_>,
        now: &mut f64,
    ) -> Option<()> {
        let mut clients = BTreeMap::new();
        for (a, b) in pairs {
            let key = (a.to_string(), b.to_string());
            if !self.0.contains_key(&key) {
                let request = json!({ "type": "combine", "field": field, "a": a, "b": b });
                clients
                    .entry(key)
                    .or_insert_with(|| player.request(*now, 0, request));
            }
        }

        *now += 200.0;
        let recording = player.run_until(*now);
        for (key, client) in clients {
            let reply = recording.reply_body(client);
            if reply["type"] != "combine_ok" {
                return None;
            }
            self.0.insert(key, reply.get("value")?.clone());
        }
        Some(())
    }

    /// The stored result of `merge(a, b)`; null if there is none.
    fn merged(&self, a: &Json, b: &Json) -> &Json {
        self.0
            .get(&(a.to_string(), b.to_string()))
            .unwrap_or(&Json::Null)
    }

    fn idempotence_counterexample(&self, values: &[Json]) -> Option<String> {
        let a = values.iter().find(|a| self.merged(a, a) != *a)?;
        Some(format!(
            "with a = `{a}`, `merge(a, a)` is `{}`",
            self.merged(a, a)
        ))
    }

    fn commutativity_counterexample(&self, values: &[Json]) -> Option<String> {
        pairs(values).find_map(|(a, b)| {
            let left = self.merged(a, b);
            let right = self.merged(b, a);
            (left != right).then(|| {
                format!(
                    "with a = `{a}` and b = `{b}`, `merge(a, b)` is `{left}`, but `merge(b, a)` is `{right}`"
                )
            })
        })
    }

    fn associativity_counterexample(&self, values: &[Json]) -> Option<String> {
        let mut triples: Vec<_> = pairs(values)
            .flat_map(|(a, b)| values.iter().map(move |c| (a, b, c)))
            .collect();
        // Three different values make the clearest example.
        triples.sort_by_key(|(a, b, c)| a == b || b == c || a == c);
        triples.into_iter().find_map(|(a, b, c)| {
            let left = self.merged(self.merged(a, b), c);
            let right = self.merged(a, self.merged(b, c));
            (left != right).then(|| {
                format!(
                    "with a = `{a}`, b = `{b}` and c = `{c}`, `merge(merge(a, b), c)` is `{left}`, but \
                     `merge(a, merge(b, c))` is `{right}`"
                )
            })
        })
    }
}
