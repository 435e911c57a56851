//! `lock`: clients take a lock that expires, and release it, as redis-py, Redlock and Django do.
//!
//! A client holds the lock for certain from the answer to its request until it releases the lock, or until the earliest
//! time at which the lock can expire. If these spans of two clients overlap, the lock has two holders.
//!
//! A client that pauses does not notice that its lock has expired, so it may write to a storage service at any later
//! time. No lock can prevent that, but fencing tokens can: the storage refuses tokens below the highest one that it has
//! seen. The check therefore requires each holder's fencing token to exceed those of all earlier holders.
//!
//! Below, a lock's `token` is the unique value that its client stores in it, and `number` is the fencing token.

use std::time::Duration;

use quipu_maelstrom::ReplyShape;
use quipu_node::{Answer, Reply, Request, Time, Value};
use serde_json::json;

use super::{ClientView, Generator, Rules};
use crate::check::{Finding, FindingName, Incarnations, Proof, ReadCheck, ReadCheckName, Validity};
use crate::history::{Action, Operation, Outcome};
use crate::text::counted;

/// The lock expires after this time.
const EXPIRES_AFTER: Duration = Duration::from_secs(1);

/// The shortest time after which it can expire, because clocks run at different speeds.
const MIN_LIFETIME: Duration = Duration::from_millis(990);

/// The time after which a server must have noticed that the lock has expired.
const MAX_LIFETIME: Duration = Duration::from_millis(1500);

/// One holder in this many forgets to release the lock.
const FORGETS_EVERY: u64 = 16;

const TWO_HOLDERS: &str = "two clients hold the lock at the same time";
const ENDS_EARLY: &str = "a lock is gone before its time";
const GOES_BACK: &str = "a fencing number goes back";
const LATE_WRITE: &str = "a late write of an old holder is accepted";
const REFUSED: &str = "a free lock is refused";

pub(super) struct Lock;

impl Rules for Lock {
    fn draw(&self, generator: &mut Generator) -> Action {
        Action::Lock(generator.next_number())
    }

    fn draw_for(&self, client: &ClientView, generator: &mut Generator) -> Action {
        match client.token {
            Some(token) if generator.rng.below(FORGETS_EVERY) > 0 => Action::Unlock(token),
            _ => self.draw(generator),
        }
    }

    fn request(&self, action: &Action, _: &ClientView) -> Option<(Request, ReplyShape)> {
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
        let mut errors = find_overlaps(history, &holds);
        errors.extend(find_early_expiries(history, &holds));
        errors.extend(find_stale_fencing_tokens(history, &holds));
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
            ..Finding::new(FindingName::Workload, validity, details, sentence)
        }
    }

    fn check_reads(&self, incarnations: &Incarnations, history: &[Operation]) -> Vec<ReadCheck> {
        let mut check = ReadCheck::new(ReadCheckName::ReleasedLocksAreFree);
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
pub(super) fn held_token(action: &Action, outcome: &Outcome) -> Option<u64> {
    match (action, outcome) {
        (Action::Lock(token), Outcome::Ok(reply)) => fencing_token(reply).map(|_| *token),
        _ => None,
    }
}

/// The fencing token in the reply to a request for the lock. `None` if the lock was refused.
const fn fencing_token(reply: &Reply) -> Option<&Value> {
    match reply {
        Reply::Kv(Answer::Value(Value::Null)) => None,
        Reply::Kv(Answer::Value(value)) => Some(value),
        _ => None,
    }
}

/// A client's possession of the lock.
struct Hold {
    /// The operation that took it.
    acquired: usize,
    /// The operation that tried to release it, if there is one.
    released: Option<usize>,
    /// The fencing token, if it is an integer.
    number: Option<i128>,
    /// The earliest time at which the lock can expire.
    until: Time,
}

/// All possessions, in the order of the requests.
fn holds(history: &[Operation]) -> Vec<Hold> {
    let mut holds: Vec<Hold> = Vec::new();
    for (index, op) in history.iter().enumerate() {
        match (&op.action, &op.outcome) {
            (Action::Lock(_), Outcome::Ok(reply)) => {
                let Some(number) = fencing_token(reply) else {
                    continue;
                };
                let until = op.invoked + MIN_LIFETIME;
                holds.push(Hold {
                    acquired: index,
                    released: None,
                    number: number.as_int(),
                    until,
                });
            }
            (Action::Unlock(_), _) => {
                let own = holds
                    .iter_mut()
                    .rfind(|hold| history[hold.acquired].worker == op.worker);
                if let Some(hold) = own {
                    hold.released = Some(index);
                }
            }
            _ => {}
        }
    }
    holds
}

/// The kind of a failure, and the operations that contradict each other.
type Anomaly = (&'static str, Proof);

/// Finds clients that certainly held the lock at the same time.
fn find_overlaps(history: &[Operation], holds: &[Hold]) -> Vec<Anomaly> {
    let end = |hold: &Hold| {
        hold.released
            .map_or(hold.until, |index| hold.until.min(history[index].invoked))
    };
    let mut spans: Vec<_> = holds
        .iter()
        .map(|hold| (history[hold.acquired].completed, end(hold), hold.acquired))
        .collect();
    spans.retain(|(from, until, _)| from < until);
    spans.sort();

    let mut anomalies = Vec::new();
    let mut last: Option<(Time, usize)> = None;
    for (from, until, acquired) in spans {
        if let Some((_, other)) = last.filter(|(end, _)| from < *end) {
            let at = from.as_secs_f64();
            let one = history[other].node;
            let two = history[acquired].node;
            let sentence =
                format!("at {at:.3} s, a client at n{one} and one at n{two} both hold the lock");
            anomalies.push((TWO_HOLDERS, Proof::of(sentence, vec![other, acquired])));
        }
        last = last.max(Some((until, acquired)));
    }
    anomalies
}

/// Finds locks that were already gone when their holders released them, although they cannot have expired.
fn find_early_expiries(history: &[Operation], holds: &[Hold]) -> Vec<Anomaly> {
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
                Proof::of(sentence(), vec![hold.acquired, released]),
            )
        })
    };
    holds.iter().filter_map(gone).collect()
}

/// Finds holders whose fencing token does not exceed that of every holder who got the lock before they asked for it.
fn find_stale_fencing_tokens(history: &[Operation], holds: &[Hold]) -> Vec<Anomaly> {
    let mut anomalies = Vec::new();
    let mut by_end: Vec<_> = holds
        .iter()
        .filter_map(|hold| Some((hold.acquired, hold.number?)))
        .collect();
    let numbered = by_end.clone();
    by_end.sort_by_key(|(acquired, _)| history[*acquired].completed);

    let mut earlier = by_end.into_iter().peekable();
    let mut highest: Option<(i128, usize)> = None;
    for (acquired, number) in numbered {
        let op = &history[acquired];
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
                "n{} gives the fencing token {number} after n{} gave {seen}",
                op.node,
                node(before)
            );
            (
                GOES_BACK,
                format!("{numbers}: a storage system refuses the new holder"),
            )
        } else {
            let numbers = format!(
                "n{} and n{} give two holders the fencing token {number}",
                node(before),
                op.node
            );
            (
                LATE_WRITE,
                format!("{numbers}: a storage system accepts late writes of the first"),
            )
        };
        anomalies.push((kind, Proof::of(sentence, vec![before, acquired])));
    }
    anomalies
}

/// Returns each request for the lock whose reply says that it is taken, with true if it must have been free. Error
/// replies do not count. With `counts_releases`, a released lock is free at once. Otherwise only its expiry counts.
fn refusals<'a>(
    incarnations: &Incarnations,
    history: &'a [Operation],
    holds: &[Hold],
    counts_releases: bool,
) -> impl Iterator<Item = (usize, bool)> + use<'a> {
    // For each operation, the latest time until which it may keep the lock. Zero if it cannot have taken it.
    let mut held_until = vec![Time::ZERO; history.len()];
    for (index, op) in history.iter().enumerate() {
        if matches!(op.action, Action::Lock(_)) && op.is_unknown() {
            held_until[index] = incarnations
                .last_effect(op)
                .map_or(Time::ZERO, |at| at + MAX_LIFETIME);
        }
    }

    for hold in holds {
        let released = hold
            .released
            .map(|index| &history[index])
            .filter(|op| op.counter() == Some(1));
        held_until[hold.acquired] = match released {
            Some(release) if counts_releases => release.completed,
            _ => history[hold.acquired].completed + MAX_LIFETIME,
        };
    }

    let mut held_before = Time::ZERO;
    history.iter().enumerate().filter_map(move |(index, op)| {
        held_before = held_before.max(held_until[index]);
        let is_refused = matches!((&op.action, &op.outcome), (Action::Lock(_), Outcome::Ok(reply)) if fencing_token(reply).is_none());
        let mut overlapping =
            (index + 1..history.len()).take_while(|other| history[*other].invoked <= op.completed);
        is_refused.then(|| {
            (index, held_before < op.invoked && overlapping.all(|other| held_until[other] == Time::ZERO))
        })
    })
}
