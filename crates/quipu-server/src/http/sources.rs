//! `/v1/sources`: the outbox of a client that works offline. Each of its commands runs once.
//!
//! A *source* numbers its commands, and its *position* is the number of the last one that has run. A batch is
//! a transaction that begins with `QUIPU.FROM`, so the position changes together with the keys.
//!
//! The same transaction stores the [refusals](super::refusals) that are known by then. Since format 7, it also stores
//! the [errors](BatchErrors) that only its execution shows. A second transaction adds these to the refusals, which
//! is all that an older format has.

use axum::http::{Method, StatusCode};
use quipu_store::{BatchErrors, OUTBOX_LIFETIME, OUTBOX_PREFIX};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::caller::HttpClient;
use super::endpoint::{Endpoint, HttpCall, Json};
use super::json::{Reply, Text, read_replies};
use super::permits::{Effect, Permits, admit_requests, effect_of};
use super::problem::Problem;
use super::refusals::Refusals;
use super::token::Grant;
use crate::net::resp::encode;

const MAX_COMMANDS: usize = 100;

/// The largest number of a command. JavaScript represents it exactly.
const MAX_POSITION: u64 = (1 << 53) - 1;

/// The number of times that a batch is tried while other tabs send batches of the same source.
const ATTEMPTS: usize = 5;

pub(super) fn endpoint() -> Endpoint {
    let about = "Execute numbered commands of a client once, however often and wherever they are sent.";
    Endpoint::new(Method::POST, "/v1/sources/{name}", about, submit)
}

/// Checks the name of a source or of a page. It is random, and long enough that nobody guesses it.
pub(super) fn random_name(name: &[u8]) -> Result<&str, Problem> {
    let is_allowed = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_".contains(byte);
    let is_valid = (16..=64).contains(&name.len()) && name.iter().all(is_allowed);
    str::from_utf8(name).ok().filter(|_| is_valid).ok_or_else(|| {
        let detail = "the name of a source or a client must have 16 to 64 letters, digits, `-` or `_`";
        Problem::new(StatusCode::BAD_REQUEST, detail, "use a random name, such as a UUID")
    })
}

/// Returns the key that holds the position of a source.
pub(super) fn key_of(source: &str) -> String {
    format!("{OUTBOX_PREFIX}{source}")
}

/// Returns the position in the value of a source's key. An unknown source is at 0.
pub(super) fn position_in(value: Reply) -> u64 {
    value.text().and_then(|text| str::from_utf8(&text.0).ok()?.parse().ok()).unwrap_or(0)
}

/// Consecutive commands of a source.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct SourceBatch {
    /// The number of the first command. A source begins at 1.
    first: u64,
    /// Up to 100 writes to counters, strings, sets, hashes or sorted sets, such as `["INCR", "likes"]`.
    commands: Vec<Vec<Text>>,
}

/// The outcome of a batch.
#[derive(Serialize, JsonSchema)]
struct BatchResults {
    /// The number of the source's last command that has run or was refused.
    position: u64,
    results: Vec<Fate>,
}

/// The outcome of one command of a batch.
#[derive(Clone, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Fate {
    Result(#[schemars(with = "Value")] Reply),
    /// The command was refused, and will never run.
    Error(String),
    /// An earlier request has run this command.
    Repeated(bool),
}

/// The outcome of one transaction of a batch.
enum BatchAttempt {
    Ran,
    /// The source is elsewhere, or a command was refused when it was queued.
    NotRun,
    /// Nothing has run, because the user may not store refusals.
    MayNotStore,
}

async fn submit(call: HttpCall, batch: SourceBatch) -> Result<Json<BatchResults>, Problem> {
    call.refuse_id()?;
    let source = key_of(random_name(call.key())?);
    if !(1..=MAX_COMMANDS).contains(&batch.commands.len()) || !(1..MAX_POSITION).contains(&batch.first) {
        let detail = format!("a batch has 1 to {MAX_COMMANDS} commands, and `first` is at least 1");
        return Err(Problem::new(StatusCode::BAD_REQUEST, detail, "send a long outbox in several requests"));
    }
    let grant = call.grant();
    let results = call.caller.perform(async move |caller| {
        let refusals = batch.check(caller, grant.as_deref()).await?;
        batch.run(caller, source.as_bytes(), refusals).await
    });
    results.await.map(Json)
}

impl SourceBatch {
    /// Returns the refusal of each command that may not run. Fails if the client must try again later.
    async fn check(
        &self,
        caller: &mut HttpClient,
        grant: Option<&Grant>,
    ) -> Result<Vec<Option<Fate>>, Problem> {
        if let Some(grant) = grant {
            if grant.claims().write.is_empty() {
                return Err(Problem::of_reply("NOPERM the token may not write any key"));
            }
            admit_requests(&mut caller.server.borrow_mut(), grant, self.commands.len() as u64 - 1)?;
        }
        let mut permits = grant.map(Permits::new);
        let mut refusals = Vec::new();
        for command in &self.commands {
            let args: Vec<&[u8]> = command.iter().map(Text::as_ref).collect();
            let checked = match (effect_of(&args), &mut permits) {
                (None | Some((Effect::Reads, _)), _) => {
                    Err("ERR a source cannot send this command".to_owned())
                }
                (_, Some(permits)) => permits.check(caller, &args).await,
                (_, None) => Ok(()),
            };
            match checked {
                Err(error) if error.starts_with("RATELIMIT") => return Err(Problem::of_reply(&error)),
                checked => refusals.push(checked.err().map(Fate::Error)),
            }
        }
        Ok(refusals)
    }

    /// Runs the commands beyond the source's position. `fates` has `None` for those that are not refused.
    async fn run(
        &self,
        caller: &mut HttpClient,
        source: &[u8],
        mut fates: Vec<Option<Fate>>,
    ) -> Result<BatchResults, Problem> {
        caller.must_finish.set(true);
        let last = self.first - 1 + self.commands.len() as u64;
        // Most batches follow the previous one, which saves a round trip to the source's home.
        let mut position = self.first - 1;
        let mut may_store = true;

        for _ in 0..ATTEMPTS {
            let known = self.refusals(&fates);
            let store = (may_store && !known.is_empty()).then(|| store_command(source, &known));
            match self.try_after(caller, source, [position, last], store, &mut fates).await? {
                BatchAttempt::Ran => {
                    position = last;
                    store_late(caller, source, &known, &self.refusals(&fates)).await;
                }
                BatchAttempt::NotRun => position = self.recall(caller, source, &mut fates).await?,
                BatchAttempt::MayNotStore => may_store = false,
            }
            if position >= last {
                return Ok(BatchResults { position, results: fates.into_iter().flatten().collect() });
            }
        }
        Err(Problem::of_reply("UNBLOCKED other requests keep moving this source"))
    }

    /// Returns the source's position, and gives the commands up to it the fates that they had.
    async fn recall(
        &self,
        caller: &mut HttpClient,
        source: &[u8],
        fates: &mut [Option<Fate>],
    ) -> Result<u64, Problem> {
        // The reply of the home arrives after everything that it knew, so the other reads are not stale.
        let get = |key: Vec<u8>| encode(&[&b"GET"[..], &key]);
        let reads = [
            encode(&[b"QUIPU.FROM", source]),
            get(Refusals::key_of(source)),
            get(BatchErrors::key_of(source)),
        ];
        let [position, refusals, errors] = caller.call_all(reads).await?;
        let (position, mut refusals, errors) =
            (position_in(position), Refusals::decode(refusals), errors.text());

        for (number, fate) in (self.first..=position).zip(fates) {
            let failure = || Some(BatchErrors::find(&errors.as_ref()?.0, number)?.to_owned());
            *fate = Some(refusals.take(number).or_else(failure).map_or(Fate::Repeated(true), Fate::Error));
        }
        Ok(position)
    }

    fn refusals(&self, fates: &[Option<Fate>]) -> Refusals {
        Refusals::new((self.first..).zip(fates).filter_map(|(number, fate)| match fate {
            Some(Fate::Error(error)) => Some((number, error.as_str())),
            _ => None,
        }))
    }

    /// Runs the commands without a fate and the command `store`, and moves the source from `position` to `last`.
    async fn try_after(
        &self,
        caller: &mut HttpClient,
        source: &[u8],
        [position, last]: [u64; 2],
        store: Option<Vec<u8>>,
        fates: &mut [Option<Fate>],
    ) -> Result<BatchAttempt, Problem> {
        let [position, last] = [position, last].map(|number| number.to_string());
        let mut input = encode(&["MULTI"]);
        input.extend(encode(&[b"QUIPU.FROM", source, last.as_bytes(), b"AFTER", position.as_bytes()]));
        let renew = encode(&[b"EXPIRE", source, OUTBOX_LIFETIME]);
        input.extend(&renew);
        let (has_store, head) = (store.is_some(), 3 + usize::from(store.is_some()));
        input.extend(store.unwrap_or_default());

        // The place of a command in the transaction tells its number, so a refused one leaves a placeholder.
        let mut open = Vec::new();
        for (command, fate) in self.commands.iter().zip(fates).skip_while(|(_, fate)| fate.is_some()) {
            input.extend(if fate.is_none() { encode(command) } else { renew.clone() });
            open.push(fate);
        }
        input.extend(encode(&["EXEC"]));

        let mut replies = read_replies(&caller.run(input).await);
        let executed = replies.pop();
        let mut is_refused = false;
        for (at, reply) in replies.into_iter().enumerate() {
            let Reply::Error(error) = reply else { continue };
            let is_final = error.starts_with("ERR") || error.starts_with("NOPERM");
            if is_final && has_store && at == head - 1 {
                return Ok(BatchAttempt::MayNotStore);
            }
            let fate = at.checked_sub(head).and_then(|at| open.get_mut(at)).filter(|_| is_final);
            let fate = fate.ok_or_else(|| Problem::of_reply(&error))?;
            **fate = Some(Fate::Error(error));
            is_refused = true;
        }
        let results = match executed {
            Some(Reply::List(results)) => results,
            Some(Reply::Error(error)) if !is_refused => return Err(Problem::of_reply(&error)),
            _ => return Ok(BatchAttempt::NotRun),
        };
        for (fate, result) in
            open.into_iter().zip(results.into_iter().skip(head - 1)).filter(|(fate, _)| fate.is_none())
        {
            *fate = Some(if let Reply::Error(error) = result {
                Fate::Error(error)
            } else {
                Fate::Result(result)
            });
        }
        Ok(BatchAttempt::Ran)
    }
}

/// Returns the command that stores the refusals of a source.
fn store_command(source: &[u8], refusals: &Refusals) -> Vec<u8> {
    encode(&[&b"SET"[..], &Refusals::key_of(source), &refusals.encode(), b"EX", OUTBOX_LIFETIME])
}

/// Stores the refusals of a batch that has run, unless its transaction has stored them all.
async fn store_late(caller: &mut HttpClient, source: &[u8], stored: &Refusals, all: &Refusals) {
    if all != stored {
        // Reading the position takes the transaction to the home. If it fails, the response still has the errors.
        let position = encode(&[b"QUIPU.FROM", source]);
        caller
            .run([encode(&["MULTI"]), position, store_command(source, all), encode(&["EXEC"])].concat())
            .await;
    }
}
