//! `echo`: nodes return the text that they receive.

use quipu_maelstrom::ReplyShape;
use quipu_node::{Reply, Request, Value};
use serde_json::json;

use super::{ClientView, Generator, Rules};
use crate::check::{Finding, Incarnations, Validity};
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
        let errors: Vec<_> = history.iter().filter_map(error).collect();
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
            wrong_reply: history.iter().position(|op| error(op).is_some()),
            kinds: if errors.is_empty() {
                vec![]
            } else {
                vec!["wrong echo"]
            },
            ..Finding::new("workload", validity, details, sentence)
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
