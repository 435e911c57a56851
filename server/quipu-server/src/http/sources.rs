//! `/v1/sources`: runs each command of a client's *outbox* exactly once. The outbox is the queue in which the client
//! keeps its writes until they are acknowledged, also while it is offline.
//!
//! A *source* numbers its commands, and its *position* is the number of the last one that has run. A batch is
//! a transaction that begins with `QUIPU.FROM`, so the position changes together with the keys.
//!
//! A transaction cannot span hash slots. On a sharded server, a source therefore has a position in each slot, and
//! a batch has a transaction for each.
//!
//! A split of an unsharded server leaves the source's single position where it is. That *inherited* position never
//! changes again, and is the minimum for all slots until it expires.

use std::collections::BTreeMap;

use axum::http::{Method, StatusCode};
use quipu_store::OUTBOX_PREFIX;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::caller::HttpClient;
use super::endpoint::{Endpoint, HttpCall, Json};
use super::error::AccessError;
use super::json::{Reply, Text, read_replies};
use super::permits::{Effect, Permits, charge_requests, effect_of};
use super::problem::{CONNECTION_CLOSED, Problem};
use super::source_part::{CommandOutcome, SourcePart, recall_inherited};
use super::token::Grant;
use crate::server::Server;
use crate::slots::{slot, tag_for};
use crate::split::has_inherited_outboxes;

const MAX_COMMANDS: usize = 100;

/// The exclusive limit on the number of a batch's first command. It is JavaScript's largest safe integer.
const MAX_POSITION: u64 = (1 << 53) - 1;

/// The number of times that a batch is tried while other browser tabs send batches of the same source.
const ATTEMPTS: usize = 5;

pub(super) fn endpoint() -> Endpoint {
    let summary =
        "Execute numbered commands of a client once, however often and wherever they are sent.";
    Endpoint::new(Method::POST, "/v1/sources/{name}", summary, submit)
}

/// Validates the name of a source, or the name by which a web page reports its presence. The client chooses it at
/// random, and it must be too long to guess.
pub(super) fn parse_client_name(name: &[u8]) -> Result<&str, Problem> {
    let is_allowed = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_".contains(byte);
    let is_valid = (16..=64).contains(&name.len()) && name.iter().all(is_allowed);
    if is_valid && let Ok(name) = str::from_utf8(name) {
        return Ok(name);
    }

    let detail = "the name of a source or a client must have 16 to 64 letters, digits, `-` or `_`";
    Err(Problem::new(
        StatusCode::BAD_REQUEST,
        detail,
        "use a random name, such as a UUID",
    ))
}

/// Returns the key that holds the position of a source.
pub(super) fn key_of(source: &str) -> String {
    format!("{OUTBOX_PREFIX}{source}")
}

/// Returns the suffix of a source's key for commands on `key`. On a sharded server, it is a hash tag for the slot of
/// `key`. Otherwise it is empty.
pub(super) fn slot_suffix(server: &Server, key: &[u8]) -> String {
    if server.ranges.is_some() {
        format!(":{{{}}}", tag_for(slot(key)))
    } else {
        String::new()
    }
}

/// Returns true if sources may have inherited positions. A server that is still loading cannot rule that out.
pub(super) fn inherits_positions(server: &Server) -> bool {
    let mut sites = server.shards.iter().map(|shard| shard.host.site());
    server.ranges.is_some()
        && sites
            .find(|site| !site.is_loading())
            .is_none_or(has_inherited_outboxes)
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
    results: Vec<CommandOutcome>,
}

async fn submit(call: HttpCall, batch: SourceBatch) -> Result<Json<BatchResults>, Problem> {
    call.reject_idempotency_key()?;
    let source = key_of(parse_client_name(call.key())?);
    if !(1..=MAX_COMMANDS).contains(&batch.commands.len())
        || !(1..MAX_POSITION).contains(&batch.first)
    {
        let detail = format!("a batch has 1 to {MAX_COMMANDS} commands, and `first` is at least 1");
        return Err(Problem::new(
            StatusCode::BAD_REQUEST,
            detail,
            "send a long outbox in several requests",
        ));
    }

    let grant = call.grant();
    let results = call.caller.run_job(async move |caller| {
        let rejections = batch.check(caller, grant.as_deref()).await?;
        batch.run(caller, source.as_bytes(), rejections).await
    });
    results.await.map(Json)
}

impl SourceBatch {
    /// Returns the rejection of each command, or `None` if it may run. Charges the commands to a token's rate limits.
    /// Fails if the token is read-only, or if the client must try again later.
    async fn check(
        &self,
        caller: &mut HttpClient,
        grant: Option<&Grant>,
    ) -> Result<Vec<Option<CommandOutcome>>, Problem> {
        if let Some(grant) = grant {
            if grant.claims().write.is_empty() {
                return Err(AccessError::ReadOnlyToken.into());
            }
            charge_requests(
                &mut caller.server.borrow_mut(),
                grant,
                self.commands.len() as u64 - 1,
            );
        }

        let mut permits = grant.map(Permits::new);
        let mut rejections = Vec::new();
        for command in &self.commands {
            let args: Vec<&[u8]> = command.iter().map(Text::as_ref).collect();
            let checked = match (effect_of(&args), &mut permits) {
                (None | Some((Effect::Reads, _)), _) => Err(AccessError::NotForSources),
                (_, Some(permits)) => permits.check(caller, &args).await,
                (_, None) => Ok(()),
            };
            match checked {
                Ok(()) => rejections.push(None),
                Err(error) if error.is_retryable() => return Err(error.into()),
                Err(error) => rejections.push(Some(CommandOutcome::Error(error.to_string()))),
            }
        }
        Ok(rejections)
    }

    /// Runs the commands beyond the source's position. `outcomes` has `None` for those that are not rejected.
    async fn run(
        &self,
        caller: &mut HttpClient,
        source: &[u8],
        outcomes: Vec<Option<CommandOutcome>>,
    ) -> Result<BatchResults, Problem> {
        caller.must_finish.set(true);
        let inherits = inherits_positions(&caller.server.borrow());
        let (mut position, mut known) = if inherits {
            recall_inherited(
                caller,
                source,
                self.first..self.first + self.commands.len() as u64,
            )
            .await?
        } else {
            (0, BTreeMap::new())
        };

        let mut parts = self.divide(&caller.server.borrow(), source, position, outcomes);

        if caller.server.borrow().ranges.is_some() {
            // The previous command of a slot can have any number.
            exchange(
                caller,
                &mut parts,
                SourcePart::position_request,
                SourcePart::on_position,
            )
            .await;
        }

        // A *recall* reads the source's position at the home, and the stored errors of commands that have run.
        // *Late rejections* are errors that only the execution shows; a second transaction stores them.
        // Each step skips the parts that do not need it. The last round only finds out what has run.
        for attempt in 0..=ATTEMPTS {
            exchange(
                caller,
                &mut parts,
                SourcePart::recall_request,
                SourcePart::on_recall,
            )
            .await;
            if attempt < ATTEMPTS {
                exchange(
                    caller,
                    &mut parts,
                    SourcePart::transaction,
                    SourcePart::on_transaction,
                )
                .await;
                exchange(
                    caller,
                    &mut parts,
                    SourcePart::late_rejections,
                    SourcePart::on_stored,
                )
                .await;
            }
        }

        for part in parts {
            position = position.max(part.finish(&mut known)?);
        }
        Ok(BatchResults {
            position,
            results: known.into_values().collect(),
        })
    }

    /// Divides the commands after the `inherited` position by the keys that hold their positions. The parts of one range
    /// are neighbours.
    fn divide(
        &self,
        server: &Server,
        source: &[u8],
        inherited: u64,
        outcomes: Vec<Option<CommandOutcome>>,
    ) -> Vec<SourcePart<'_>> {
        let mut parts = BTreeMap::new();
        for ((number, args), outcome) in (self.first..).zip(&self.commands).zip(outcomes) {
            if number <= inherited {
                continue;
            }

            // A command without a key is rejected, and any slot can store that rejection.
            let key = args.get(1).map_or(&[][..], Text::as_ref);
            let part = parts
                .entry(server.ranges.is_some().then(|| slot(key)))
                .or_insert_with(|| {
                    // Assume that the batch directly follows the previous one. That saves a round trip to the home.
                    SourcePart::new(
                        [source, slot_suffix(server, key).as_bytes()].concat(),
                        self.first - 1,
                    )
                });
            part.push(number, args, outcome);
        }
        parts.into_values().collect()
    }
}

/// Sends the `request` of each part that has one, all as one pipeline, and passes each part its replies.
async fn exchange<'a>(
    caller: &mut HttpClient,
    parts: &mut [SourcePart<'a>],
    request: fn(&SourcePart<'a>) -> Vec<Vec<u8>>,
    on_replies: fn(&mut SourcePart<'a>, Vec<Reply>) -> Result<(), Problem>,
) {
    let requests: Vec<_> = parts.iter().map(request).collect();
    let input = requests.concat().concat();
    if input.is_empty() {
        return;
    }

    let mut replies = read_replies(&caller.run(input).await).into_iter();
    // Replies are missing after an error that ends the pipeline.
    let end = match replies.as_slice().last() {
        Some(error @ Reply::Error(_)) => error.clone(),
        _ => Reply::Error(CONNECTION_CLOSED.to_owned()),
    };

    for (part, request) in parts
        .iter_mut()
        .zip(requests)
        .filter(|(_, request)| !request.is_empty())
    {
        let own = request
            .iter()
            .map(|_| replies.next().unwrap_or_else(|| end.clone()))
            .collect();
        // The other parts continue, because their ranges may work.
        if let Err(problem) = on_replies(part, own) {
            part.fail(problem);
        }
    }
}
