//! `lock`: clients take a lock that expires, and release it, as redis-py, Redlock and Django do.
//!
//! A client holds the lock for certain from the answer to its request until it releases the lock, or until the earliest
//! time at which the lock can expire. If these spans of two clients overlap, the lock has two holders.
//!
//! A client that pauses does not notice that its lock has expired, so it may write to a storage at any later time. No
//! lock can prevent that. The storage can, if the server numbers the holders: it refuses lower numbers than the highest
//! one that it has seen. The check models this storage, and a late write of each holder.

use std::time::Duration;

use quipu_maelstrom::ReplyShape;
use quipu_node::{Answer, Reply, Request, Time, Value};
use serde_json::json;

use super::{Generator, LastRead, Rules};
use crate::check::{Finding, Incarnations, Proof, ReadCheck, Validity};
use crate::history::{Action, Operation, Outcome};
use crate::text::counted;

/// The lock expires after this time.
const EXPIRES_AFTER: Duration = Duration::from_secs(1);

/// The shortest time after which it can expire, because clocks run at different speeds.
const SHORTEST: Duration = Duration::from_millis(990);

/// The time after which a server must have noticed that the lock has expired.
const LONGEST: Duration = Duration::from_millis(1500);

/// One holder in this many forgets to release the lock.
const FORGETS_EVERY: u64 = 16;

const TWO_HOLDERS: &str = "two clients hold the lock at the same time";
const ENDS_EARLY: &str = "a lock is gone before its time";
const GOES_BACK: &str = "a fencing number goes back";
const LATE_WRITE: &str = "a late write of an old holder is accepted";
const REFUSED: &str = "a free lock is refused";

/// The name of the check of released locks.
pub(crate) const RELEASED: &str = "released-locks-are-free";

pub(super) struct Lock;

impl Rules for Lock {
    fn draw(&self, generator: &mut Generator) -> Action {
        Action::Lock(generator.next_number())
    }

    fn draw_for(&self, client: &LastRead, generator: &mut Generator) -> Action {
        match client.token {
            Some(token) if generator.rng.below(FORGETS_EVERY) > 0 => Action::Unlock(token),
            _ => self.draw(generator),
        }
    }

    fn request(&self, action: &Action, _: &LastRead) -> Option<(Request, ReplyShape)> {
        let fields = match action {
            Action::Lock(token) => {
                let span = u64::try_from(EXPIRES_AFTER.as_millis()).unwrap_or(u64::MAX);
                vec![("token", (*token).into()), ("milliseconds", span.into())]
            }
            Action::Unlock(token) => vec![("token", (*token).into())],
            _ => return None,
        };
        Some((
            Request::Custom {
                kind: action.name().into(),
                fields: Value::map(fields),
            },
            ReplyShape::ReadKey,
        ))
    }

    fn check_history(&self, incarnations: &Incarnations, history: &[Operation]) -> Finding {
        let holds = holds(history);
        let mut errors = two_holders(history, &holds);
        errors.extend(early_ends(history, &holds));
        errors.extend(refused_writes(history, &holds));
        let refused =
            refusals(incarnations, history, &holds, false).filter(|(_, is_wrong)| *is_wrong);
        errors.extend(refused.map(|(index, _)| {
            let sentence = format!(
                "n{} refuses the lock although nobody can hold it",
                history[index].node
            );
            (REFUSED, Proof::of(sentence, vec![index]))
        }));

        let mut kinds: Vec<_> = errors.iter().map(|(kind, _)| *kind).collect();
        kinds.sort_unstable();
        kinds.dedup();
        let numbered = holds.iter().filter(|hold| hold.number.is_some()).count();
        let count = |wanted: &[&str]| {
            errors
                .iter()
                .filter(|(kind, _)| wanted.contains(kind))
                .count()
        };
        let details = json!({
            "holder-count": holds.len(),
            "numbered-count": numbered,
            "overlap-count": count(&[TWO_HOLDERS]),
            "stale-token-count": count(&[GOES_BACK, LATE_WRITE]),
            "problem-count": errors.len(),
            "problems": errors
                .iter()
                .take(10)
                .map(|(kind, proof)| json!({ "type": kind, "ops": proof.operations, "why": proof.sentence }))
                .collect::<Vec<_>>(),
        });

        let sentence = match &errors[..] {
            [] => holds.is_empty().then(|| "nobody took the lock".into()),
            [(_, first)] => Some(first.sentence.clone()),
            [(_, first), more @ ..] => Some(format!(
                "{}; {}",
                first.sentence,
                counted(more.len(), "more problem")
            )),
        };
        let is_unknown = holds.is_empty() && errors.is_empty();
        let validity = if is_unknown {
            Validity::Unknown
        } else {
            Validity::of(errors.is_empty())
        };

        let proofs: Vec<Proof> = errors.into_iter().map(|(_, proof)| proof).collect();
        let blamed = proofs
            .iter()
            .flat_map(|proof| &proof.operations)
            .copied()
            .collect();
        Finding {
            blamed,
            proofs,
            kinds,
            ..Finding::new("workload", validity, details, sentence)
        }
    }

    fn check_reads(&self, incarnations: &Incarnations, history: &[Operation]) -> Vec<ReadCheck> {
        let mut check = ReadCheck::new(RELEASED);
        for (index, is_wrong) in refusals(incarnations, history, &holds(history), true) {
            let describe = || {
                format!(
                    "n{} refuses the lock although it was released",
                    history[index].node
                )
            };
            check.record(index, is_wrong.then(describe));
        }
        vec![check]
    }

    /// Takes the lock once more. By then, all earlier locks have expired.
    fn final_read(&self, history: &[Operation]) -> Action {
        Action::Lock(history.len() as u64)
    }
}

/// The token of the lock that a client holds after an operation.
pub(super) fn held(action: &Action, outcome: &Outcome) -> Option<u64> {
    match (action, outcome) {
        (Action::Lock(token), Outcome::Ok(reply)) => value(reply).map(|_| *token),
        _ => None,
    }
}

/// The value of a reply: the number of the holder, if the lock was taken.
const fn value(reply: &Reply) -> Option<&Value> {
    match reply {
        Reply::Kv(Answer::Value(Value::Null)) => None,
        Reply::Kv(Answer::Value(value)) => Some(value),
        _ => None,
    }
}

/// A client's possession of the lock.
struct Hold {
    /// The operation that took it.
    taken: usize,
    /// The operation that released it, if there is one.
    released: Option<usize>,
    /// The number of the holder, if the server gives one.
    number: Option<i128>,
    /// The client holds the lock for certain from the answer until then.
    until: Time,
}

/// All possessions, in the order of the requests.
fn holds(history: &[Operation]) -> Vec<Hold> {
    let mut holds: Vec<Hold> = Vec::new();
    for (index, op) in history.iter().enumerate() {
        match (&op.action, &op.outcome) {
            (Action::Lock(_), Outcome::Ok(reply)) => {
                let Some(number) = value(reply) else { continue };
                let until = op.invoked + SHORTEST;
                holds.push(Hold {
                    taken: index,
                    released: None,
                    number: number.as_int(),
                    until,
                });
            }
            (Action::Unlock(_), _) => {
                let own = holds
                    .iter_mut()
                    .rfind(|hold| history[hold.taken].worker == op.worker);
                if let Some(hold) = own {
                    hold.released = Some(index);
                }
            }
            _ => {}
        }
    }
    holds
}

type Anomaly = (&'static str, Proof);

fn two_holders(history: &[Operation], holds: &[Hold]) -> Vec<Anomaly> {
    let end = |hold: &Hold| {
        hold.released
            .map_or(hold.until, |index| hold.until.min(history[index].invoked))
    };
    let mut spans: Vec<_> = holds
        .iter()
        .map(|hold| (history[hold.taken].completed, end(hold), hold.taken))
        .collect();
    spans.retain(|(from, until, _)| from < until);
    spans.sort();

    let mut anomalies = Vec::new();
    let mut last: Option<(Time, usize)> = None;
    for (from, until, taken) in spans {
        if let Some((_, other)) = last.filter(|(end, _)| from < *end) {
            let at = from.as_secs_f64();
            let one = history[other].node;
            let two = history[taken].node;
            let sentence =
                format!("at {at:.3} s, a client at n{one} and one at n{two} both hold the lock");
            anomalies.push((TWO_HOLDERS, Proof::of(sentence, vec![other, taken])));
        }
        last = last.max(Some((until, taken)));
    }
    anomalies
}

/// Locks that the server had forgotten when their holders released them in time.
fn early_ends(history: &[Operation], holds: &[Hold]) -> Vec<Anomaly> {
    let gone = |hold: &Hold| {
        let released = hold.released?;
        let op = &history[released];
        let is_gone = op.counter() == Some(0) && op.completed < hold.until;
        let sentence = || {
            format!(
                "the lock of a client at n{} was gone before it could expire",
                op.node
            )
        };
        is_gone.then(|| {
            (
                ENDS_EARLY,
                Proof::of(sentence(), vec![hold.taken, released]),
            )
        })
    };
    holds.iter().filter_map(gone).collect()
}

/// Lets each holder write to the storage, and the previous one write again.
fn refused_writes(history: &[Operation], holds: &[Hold]) -> Vec<Anomaly> {
    let mut anomalies = Vec::new();
    let mut by_end: Vec<_> = holds
        .iter()
        .filter_map(|hold| Some((hold.taken, hold.number?)))
        .collect();
    let numbered = by_end.clone();
    by_end.sort_by_key(|(taken, _)| history[*taken].completed);

    let mut earlier = by_end.into_iter().peekable();
    let mut highest: Option<(i128, usize)> = None;
    for (taken, number) in numbered {
        let op = &history[taken];
        let node = |index: usize| history[index].node;
        while let Some((before, seen)) =
            earlier.next_if(|(before, _)| history[*before].completed < op.invoked)
        {
            highest = highest.max(Some((seen, before)));
        }
        let Some((seen, before)) = highest.filter(|(seen, _)| number <= *seen) else {
            continue;
        };

        let (kind, sentence) = if number < seen {
            let numbers = format!(
                "n{} gives the number {number} after n{} gave {seen}",
                op.node,
                node(before)
            );
            (
                GOES_BACK,
                format!("{numbers}: a storage refuses the new holder"),
            )
        } else {
            let numbers = format!(
                "n{} and n{} give two holders the number {number}",
                node(before),
                op.node
            );
            (
                LATE_WRITE,
                format!("{numbers}: a storage accepts late writes of the first"),
            )
        };
        anomalies.push((kind, Proof::of(sentence, vec![before, taken])));
    }
    anomalies
}

/// Returns each rejected request for the lock, with true if the lock must have been free. With `counts_releases`, a
/// released lock is free at once. Otherwise only its expiry counts.
fn refusals<'a>(
    incarnations: &Incarnations,
    history: &'a [Operation],
    holds: &[Hold],
    counts_releases: bool,
) -> impl Iterator<Item = (usize, bool)> + use<'a> {
    // The latest time at which the lock may still be taken by each operation.
    let mut taken_until = vec![Time::ZERO; history.len()];
    for (index, op) in history.iter().enumerate() {
        if matches!(op.action, Action::Lock(_)) && op.is_unknown() {
            taken_until[index] = incarnations
                .last_effect(op)
                .map_or(Time::ZERO, |at| at + LONGEST);
        }
    }

    for hold in holds {
        let released = hold
            .released
            .map(|index| &history[index])
            .filter(|op| op.counter() == Some(1));
        taken_until[hold.taken] = match released {
            Some(release) if counts_releases => release.completed,
            _ => history[hold.taken].completed + LONGEST,
        };
    }

    let mut before = Time::ZERO;
    history.iter().enumerate().filter_map(move |(index, op)| {
        before = before.max(taken_until[index]);
        let is_refused = matches!((&op.action, &op.outcome), (Action::Lock(_), Outcome::Ok(reply)) if value(reply).is_none());
        let mut during =
            (index + 1..history.len()).take_while(|other| history[*other].invoked <= op.completed);
        is_refused.then(|| {
            (index, before < op.invoked && during.all(|other| taken_until[other] == Time::ZERO))
        })
    })
}
