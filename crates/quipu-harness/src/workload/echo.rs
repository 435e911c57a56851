//! `echo`: nodes return the text that they receive.

use quipu_maelstrom::ReplyShape;
use quipu_node::{Reply, Request, Value};
use serde_json::json;

use super::{ClientView, Generator, Rules};
use crate::check::{Finding, FindingName, Incarnations, Validity};
use crate::history::{Action, Operation, Outcome};
use crate::text::{are, counted};

/// Endings of echoes under `--strict`. Some need JSON escapes, others more than one byte per character in UTF-8.
const ENDINGS: [&str; 6] = [
    "",
    " \"twice\"",
    " \\ \\n",
    "\n",
    " žluťoučký",
    " \u{1F426}",
];

/// The kind of failure if a request got an error or no reply. It is only unavailability.
pub(super) const MISSING_ECHO: &str = "an echo is missing";

pub(super) struct Echo;

impl Rules for Echo {
    fn draw(&self, generator: &mut Generator) -> Action {
        // The ending is drawn in any case, so that the draws do not depend on `strict`.
        let ending = generator
            .detail_rng
            .pick(&ENDINGS)
            .copied()
            .unwrap_or_default();
        let ending = if generator.strict { ending } else { "" };
        Action::Echo(format!("Please echo {}{ending}", generator.rng.below(128)))
    }

    fn request(&self, action: &Action, _: &ClientView) -> Option<(Request, ReplyShape)> {
        let Action::Echo(text) = action else {
            return None;
        };
        Some((Request::Echo(Value::text(text.as_str())), ReplyShape::Echo))
    }

    fn check_history(&self, _: &Incarnations, history: &[Operation]) -> Finding {
        // Wrong replies come first, so that timeouts cannot hide them.
        let mut failed: Vec<_> = (0..history.len())
            .filter(|index| error(&history[*index]).is_some())
            .collect();
        failed.sort_by_key(|index| !history[*index].is_ok());

        let operations = || failed.iter().map(|index| &history[*index]);
        let errors: Vec<_> = operations().filter_map(error).collect();
        let mut kinds: Vec<_> = operations()
            .map(|op| {
                if op.is_ok() {
                    "wrong echo"
                } else {
                    MISSING_ECHO
                }
            })
            .collect();
        kinds.dedup();

        let sentence = match errors.first() {
            Some(first) => {
                let echoes = counted(errors.len(), "echo");
                let are = are(errors.len());
                Some(format!("{echoes} {are} wrong, e.g. {first}"))
            }
            None => history.is_empty().then(|| "no echo was requested".into()),
        };

        let validity = if history.is_empty() {
            Validity::Unknown
        } else {
            Validity::of(errors.is_empty())
        };
        let details = json!({ "error-count": errors.len(), "errors": errors.iter().take(32).collect::<Vec<_>>() });
        Finding {
            maelstrom: Validity::of(errors.is_empty()),
            wrong_reply: failed.first().copied(),
            kinds,
            ..Finding::new(FindingName::Workload, validity, details, sentence)
        }
    }

    fn has_final_reads(&self) -> bool {
        false
    }

    fn trusts_errors(&self) -> bool {
        false
    }
}

/// Describes an echo that differs from its request, or that got no successful reply. An interrupted one does not count.
fn error(op: &Operation) -> Option<String> {
    let Action::Echo(sent) = &op.action else {
        return None;
    };
    match &op.outcome {
        _ if op.is_interrupted() => None,
        Outcome::Ok(Reply::Echo(got)) if got.as_text() == Some(sent) => None,
        Outcome::Ok(_) => Some(format!("expected {sent:?}, got {}", op.outcome)),
        Outcome::Fail(error) | Outcome::Info(error) => {
            Some(format!("expected {sent:?}, got none: {error}"))
        }
    }
}
