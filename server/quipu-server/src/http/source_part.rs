//! A *part* of an [outbox's batch](super::sources): the commands that share one position, and the transaction that runs
//! them.
//!
//! A source numbers its commands, and its *position* is the number of the last one that has run. A *rejection* is the
//! error of a command, stored so that a client that retries gets it again.
//!
//! The transaction stores the [rejections](super::rejections) that are known by then. The site that runs it also stores the
//! [errors](BatchErrors) that only its execution shows. It misses those of commands without arguments, so a second
//! transaction adds all errors to the rejections.
//!
//! Each step is a pair of methods: one returns commands, or none if the part skips the step, and the other takes
//! their replies. All parts of a batch can then share their round trips.

use std::collections::BTreeMap;

use quipu_store::{BatchErrors, OUTBOX_LIFETIME};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use super::caller::{HttpClient, expect_replies};
use super::json::{Reply, Text, read_replies};
use super::problem::Problem;
use super::rejections::Rejections;
use crate::net::resp::{encode, error_code};

/// The outcome of one command of a batch.
#[derive(Clone, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "Fate")]
pub(super) enum CommandOutcome {
    Result(#[schemars(with = "Value")] Reply),
    /// The command was refused, and will never run.
    Error(String),
    /// An earlier request has run this command.
    Repeated(bool),
}

/// A whole batch or, on a sharded server, its commands for one hash slot.
pub(super) struct SourcePart<'a> {
    /// The key that holds the position.
    source: Vec<u8>,
    /// The commands by their numbers.
    commands: BTreeMap<u64, &'a [Text]>,
    /// The outcomes that are known. The other commands have yet to run.
    outcomes: BTreeMap<u64, CommandOutcome>,
    /// The expected position of the source.
    position: u64,
    /// False if the user may not store rejections.
    may_store: bool,
    stage: PartStage,
}

/// The next step of a part.
enum PartStage {
    /// Run the transaction.
    Run,
    /// Read the source's position and the stored errors from the home. This is needed if the position is not the
    /// expected one, or if a command was rejected when it was queued.
    Recall,
    /// Store the errors that only running the transaction has revealed.
    Store,
    Done,
    Failed(Problem),
}

/// Returns the position in the value of a source's key. An unknown source is at 0.
pub(super) fn position_in(value: Reply) -> u64 {
    value
        .text()
        .and_then(|text| str::from_utf8(&text.0).ok()?.parse().ok())
        .unwrap_or(0)
}

/// A position, and the outcomes of some commands up to it.
type PastOutcomes = (u64, BTreeMap<u64, CommandOutcome>);

/// Reads the position that a source had before its server was split, and the outcomes of the commands up to it.
pub(super) async fn recall_inherited(
    caller: &mut HttpClient,
    source: &[u8],
    numbers: std::ops::Range<u64>,
) -> Result<PastOutcomes, Problem> {
    let request = [
        get(source),
        get(&Rejections::key_of(source)),
        get(&BatchErrors::key_of(source)),
    ];
    past_outcomes(read_replies(&caller.run(request.concat()).await), numbers)
}

/// Reads the replies with a source's position, its rejections and its errors.
fn past_outcomes(
    replies: Vec<Reply>,
    numbers: impl Iterator<Item = u64>,
) -> Result<PastOutcomes, Problem> {
    let [position, rejections, errors] = expect_replies(replies)?;
    let position = position_in(position);
    let mut rejections = Rejections::decode(rejections);
    let errors = errors.text();

    let outcomes = numbers.filter(|number| *number <= position).map(|number| {
        let failure = || Some(BatchErrors::find(&errors.as_ref()?.0, number)?.to_owned());
        let error = rejections.take(number).or_else(failure);
        (
            number,
            error.map_or(CommandOutcome::Repeated(true), CommandOutcome::Error),
        )
    });
    Ok((position, outcomes.collect()))
}

impl<'a> SourcePart<'a> {
    pub(super) fn new(source: Vec<u8>, position: u64) -> Self {
        Self {
            source,
            commands: BTreeMap::new(),
            outcomes: BTreeMap::new(),
            position,
            may_store: true,
            stage: PartStage::Run,
        }
    }

    /// Adds a command, which already has an outcome if it is rejected.
    pub(super) fn push(&mut self, number: u64, args: &'a [Text], outcome: Option<CommandOutcome>) {
        self.commands.insert(number, args);
        if let Some(outcome) = outcome {
            self.outcomes.insert(number, outcome);
        }
    }

    pub(super) fn fail(&mut self, problem: Problem) {
        self.stage = PartStage::Failed(problem);
    }

    /// Adds the outcomes of all commands to those of the batch, and returns the source's position. Fails if the part
    /// has failed, or is not done yet.
    pub(super) fn finish(
        self,
        outcomes: &mut BTreeMap<u64, CommandOutcome>,
    ) -> Result<u64, Problem> {
        match self.stage {
            PartStage::Done => outcomes.extend(self.outcomes),
            PartStage::Failed(problem) => return Err(problem),
            _ => {
                return Err(Problem::of_reply(
                    "UNBLOCKED other requests keep moving this source",
                ));
            }
        }
        Ok(self.position)
    }

    /// Returns the command that reads the position at this site. If that is stale, the transaction fails later.
    pub(super) fn position_request(&self) -> Vec<Vec<u8>> {
        vec![get(&self.source)]
    }

    pub(super) fn on_position(&mut self, replies: Vec<Reply>) -> Result<(), Problem> {
        let [position] = expect_replies(replies)?;
        self.position = position_in(position);
        if self.commands.range(..=self.position).next().is_some() {
            self.stage = PartStage::Recall;
        }
        Ok(())
    }

    /// Returns the commands that read the source's position at the home, and the stored errors of earlier commands.
    pub(super) fn recall_request(&self) -> Vec<Vec<u8>> {
        let PartStage::Recall = self.stage else {
            return Vec::new();
        };
        // The home's reply arrives after all changes that the home had, so the other reads are not stale.
        vec![
            self.read_position_at_home(),
            get(&Rejections::key_of(&self.source)),
            get(&BatchErrors::key_of(&self.source)),
        ]
    }

    /// Marks the commands up to the position as repeated, or gives them their stored errors.
    pub(super) fn on_recall(&mut self, replies: Vec<Reply>) -> Result<(), Problem> {
        let (position, outcomes) = past_outcomes(replies, self.commands.keys().copied())?;
        self.position = position;
        self.outcomes.extend(outcomes);

        self.stage = if self.position >= self.last() {
            PartStage::Done
        } else {
            PartStage::Run
        };
        Ok(())
    }

    /// Returns the transaction that runs the commands without an outcome, and advances the source to the last command.
    pub(super) fn transaction(&self) -> Vec<Vec<u8>> {
        let PartStage::Run = self.stage else {
            return Vec::new();
        };

        let [position, last] = [self.position, self.last()].map(|number| number.to_string());
        let mut commands = vec![
            encode(&["MULTI"]),
            encode(&[
                b"QUIPU.FROM",
                &self.source[..],
                last.as_bytes(),
                b"AFTER",
                position.as_bytes(),
            ]),
            encode(&[b"EXPIRE", &self.source[..], OUTBOX_LIFETIME]),
        ];
        if self.stores_rejections() {
            commands.push(self.store_rejections());
        }

        // A command's index determines its number, so those that are rejected or in other slots leave placeholders.
        let command = |number| {
            self.pending_command(number)
                .map_or_else(|| self.read_position_at_home(), encode)
        };
        commands.extend(self.numbers().map(command));
        commands.push(encode(&["EXEC"]));
        commands
    }

    /// Records the outcomes of the transaction, and chooses the next step. Fails on an error that is not the final
    /// rejection of one of the batch's commands. If the command that stores the rejections is refused, the part stays
    /// at this step, to run again without that command.
    pub(super) fn on_transaction(&mut self, mut replies: Vec<Reply>) -> Result<(), Problem> {
        let numbers = self.numbers();
        let has_store = self.stores_rejections();
        let stored = self.rejections();
        // `MULTI`, `QUIPU.FROM`, `EXPIRE` and perhaps `SET` precede the commands of the batch.
        let head = 3 + usize::from(has_store);
        let executed = replies.pop();

        // These are the replies from queueing the commands. One error aborts the whole transaction.
        let mut is_rejected = false;
        for (at, reply) in replies.into_iter().enumerate() {
            let Reply::Error(error) = reply else { continue };
            let is_final = matches!(error_code(&error), "ERR" | "NOPERM");
            if is_final && has_store && at == head - 1 {
                self.may_store = false;
                return Ok(());
            }

            let number = at.checked_sub(head).and_then(|at| numbers.clone().nth(at));
            match number {
                Some(number) if is_final && self.pending_command(number).is_some() => {
                    self.outcomes.insert(number, CommandOutcome::Error(error));
                }
                _ => return Err(Problem::of_reply(&error)),
            }
            is_rejected = true;
        }

        let results = match executed {
            Some(Reply::List(results)) => results,
            Some(Reply::Error(error)) if !is_rejected => return Err(Problem::of_reply(&error)),
            _ => {
                self.stage = PartStage::Recall;
                return Ok(());
            }
        };

        for (number, result) in numbers.zip(results.into_iter().skip(head - 1)) {
            if self.pending_command(number).is_some() {
                let outcome = if let Reply::Error(error) = result {
                    CommandOutcome::Error(error)
                } else {
                    CommandOutcome::Result(result)
                };
                self.outcomes.insert(number, outcome);
            }
        }

        self.position = self.last();
        self.stage = if self.rejections() == stored {
            PartStage::Done
        } else {
            PartStage::Store
        };
        Ok(())
    }

    /// Returns the transaction that stores the errors that were unknown before the commands ran.
    pub(super) fn late_rejections(&self) -> Vec<Vec<u8>> {
        let PartStage::Store = self.stage else {
            return Vec::new();
        };
        // Reading the position takes the transaction to the home.
        vec![
            encode(&["MULTI"]),
            self.read_position_at_home(),
            self.store_rejections(),
            encode(&["EXEC"]),
        ]
    }

    /// Completes the part. A failure to store the errors is ignored, because the response still has them.
    #[expect(clippy::unnecessary_wraps, reason = "all steps have one signature")]
    pub(super) fn on_stored(&mut self, _: Vec<Reply>) -> Result<(), Problem> {
        self.stage = PartStage::Done;
        Ok(())
    }

    /// Returns the number of the part's last command.
    fn last(&self) -> u64 {
        self.commands
            .last_key_value()
            .map_or(0, |(number, _)| *number)
    }

    /// Returns the numbers that the transaction covers: from the first pending command to the last of all.
    fn numbers(&self) -> std::ops::Range<u64> {
        let end = self.last() + 1;
        self.commands
            .keys()
            .copied()
            .find(|number| !self.outcomes.contains_key(number))
            .unwrap_or(end)..end
    }

    /// Returns the command with a number, if it belongs to this part and has no outcome.
    fn pending_command(&self, number: u64) -> Option<&'a [Text]> {
        if self.outcomes.contains_key(&number) {
            return None;
        }
        self.commands.get(&number).copied()
    }

    fn rejections(&self) -> Rejections {
        Rejections::new(
            self.outcomes
                .iter()
                .filter_map(|(number, outcome)| match outcome {
                    CommandOutcome::Error(error) => Some((*number, error.as_str())),
                    _ => None,
                }),
        )
    }

    fn stores_rejections(&self) -> bool {
        self.may_store && !self.rejections().is_empty()
    }

    /// Returns the command that stores the rejections.
    fn store_rejections(&self) -> Vec<u8> {
        let key = Rejections::key_of(&self.source);
        let rejections = self.rejections().encode();
        encode(&[&b"SET"[..], &key, &rejections, b"EX", OUTBOX_LIFETIME])
    }

    /// Returns the command that reads the position at the source's home.
    fn read_position_at_home(&self) -> Vec<u8> {
        encode(&[b"QUIPU.FROM", &self.source[..]])
    }
}

fn get(key: &[u8]) -> Vec<u8> {
    encode(&[b"GET", key])
}
