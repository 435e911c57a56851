//! The commands of an outbox's batch that share one position, and the transaction that runs them.
//!
//! The transaction stores the [refusals](super::refusals) that are known by then. Since format 7, it also stores
//! the [errors](BatchErrors) that only its execution shows. A second transaction adds these to the refusals, which
//! is all that an older format has.
//!
//! Each step is a pair of methods: one returns commands, or none if the part skips the step, and the other takes
//! their replies. All parts of a batch can then share their round trips.

use std::collections::BTreeMap;

use quipu_store::{BatchErrors, OUTBOX_LIFETIME};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use super::json::{Reply, Text};
use super::problem::Problem;
use super::refusals::Refusals;
use crate::net::resp::{encode, error_code};

/// The outcome of one command of a batch.
#[derive(Clone, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum Fate {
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
    /// The fates that are known. The other commands have yet to run.
    fates: BTreeMap<u64, Fate>,
    /// The expected position of the source.
    position: u64,
    /// False if the user may not store refusals.
    may_store: bool,
    stage: PartStage,
}

/// The next step of a part.
enum PartStage {
    Run,
    /// The source is elsewhere, or a command was refused when it was queued.
    Recall,
    /// The transaction has shown further errors.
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

impl<'a> SourcePart<'a> {
    pub(super) fn new(source: Vec<u8>, position: u64) -> Self {
        let (commands, fates) = (BTreeMap::new(), BTreeMap::new());
        Self {
            source,
            commands,
            fates,
            position,
            may_store: true,
            stage: PartStage::Run,
        }
    }

    /// Adds a command, which has a fate if it is refused.
    pub(super) fn push(&mut self, number: u64, args: &'a [Text], fate: Option<Fate>) {
        self.commands.insert(number, args);
        self.fates.extend(fate.map(|fate| (number, fate)));
    }

    pub(super) fn fail(&mut self, problem: Problem) {
        self.stage = PartStage::Failed(problem);
    }

    /// Adds the fates of all commands to those of the batch, and returns the source's position.
    pub(super) fn finish(self, fates: &mut BTreeMap<u64, Fate>) -> Result<u64, Problem> {
        match self.stage {
            PartStage::Done => fates.extend(self.fates),
            PartStage::Failed(problem) => return Err(problem),
            _ => {
                return Err(Problem::of_reply(
                    "UNBLOCKED other requests keep moving this source",
                ));
            }
        }
        Ok(self.position)
    }

    /// Reads the position without the home. The transaction fails if it is stale.
    pub(super) fn position_request(&self) -> Vec<Vec<u8>> {
        vec![get(&self.source)]
    }

    pub(super) fn note_position(&mut self, replies: Vec<Reply>) -> Result<(), Problem> {
        let [position] = without_errors(replies)?;
        self.position = position_in(position);
        if self.commands.range(..=self.position).next().is_some() {
            self.stage = PartStage::Recall;
        }
        Ok(())
    }

    /// Asks for the source's position, and for the fates of the commands up to it.
    pub(super) fn recall_request(&self) -> Vec<Vec<u8>> {
        let PartStage::Recall = self.stage else {
            return Vec::new();
        };
        // The reply of the home arrives after everything that it knew, so the other reads are not stale.
        vec![
            self.ask_home(),
            get(&Refusals::key_of(&self.source)),
            get(&BatchErrors::key_of(&self.source)),
        ]
    }

    pub(super) fn note_recall(&mut self, replies: Vec<Reply>) -> Result<(), Problem> {
        let [position, refusals, errors] = without_errors(replies)?;
        let (mut refusals, errors) = (Refusals::decode(refusals), errors.text());
        self.position = position_in(position);

        for (&number, _) in self.commands.range(..=self.position) {
            let failure = || Some(BatchErrors::find(&errors.as_ref()?.0, number)?.to_owned());
            let error = refusals.take(number).or_else(failure);
            self.fates
                .insert(number, error.map_or(Fate::Repeated(true), Fate::Error));
        }
        self.stage = if self.position >= self.last() {
            PartStage::Done
        } else {
            PartStage::Run
        };
        Ok(())
    }

    /// Runs the commands without a fate, and moves the source to the last one.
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
        commands.extend(self.stores_refusals().then(|| self.store_refusals()));

        // The place of a command tells its number, so those that are refused or in other slots leave placeholders.
        let command = |number| {
            self.open_command(number)
                .map_or_else(|| self.ask_home(), encode)
        };
        commands.extend(self.numbers().map(command));
        commands.push(encode(&["EXEC"]));
        commands
    }

    pub(super) fn note_transaction(&mut self, mut replies: Vec<Reply>) -> Result<(), Problem> {
        let (numbers, has_store, stored) =
            (self.numbers(), self.stores_refusals(), self.refusals());
        let head = 3 + usize::from(has_store);
        let executed = replies.pop();

        let mut is_refused = false;
        for (at, reply) in replies.into_iter().enumerate() {
            let Reply::Error(error) = reply else { continue };
            let is_final = matches!(error_code(&error), "ERR" | "NOPERM");
            if is_final && has_store && at == head - 1 {
                self.may_store = false;
                return Ok(());
            }
            let number = at.checked_sub(head).and_then(|at| numbers.clone().nth(at));
            let number = number.filter(|number| is_final && self.open_command(*number).is_some());
            self.fates.insert(
                number.ok_or_else(|| Problem::of_reply(&error))?,
                Fate::Error(error),
            );
            is_refused = true;
        }

        let results = match executed {
            Some(Reply::List(results)) => results,
            Some(Reply::Error(error)) if !is_refused => return Err(Problem::of_reply(&error)),
            _ => {
                self.stage = PartStage::Recall;
                return Ok(());
            }
        };
        for (number, result) in numbers.zip(results.into_iter().skip(head - 1)) {
            if self.open_command(number).is_some() {
                let fate = if let Reply::Error(error) = result {
                    Fate::Error(error)
                } else {
                    Fate::Result(result)
                };
                self.fates.insert(number, fate);
            }
        }
        self.position = self.last();
        self.stage = if self.refusals() == stored {
            PartStage::Done
        } else {
            PartStage::Store
        };
        Ok(())
    }

    /// Stores the refusals that the transaction could not know.
    pub(super) fn late_refusals(&self) -> Vec<Vec<u8>> {
        let PartStage::Store = self.stage else {
            return Vec::new();
        };
        // Reading the position takes the transaction to the home.
        vec![
            encode(&["MULTI"]),
            self.ask_home(),
            self.store_refusals(),
            encode(&["EXEC"]),
        ]
    }

    /// Ignores a failure, because the response still has the errors.
    #[expect(clippy::unnecessary_wraps, reason = "all steps have one signature")]
    pub(super) fn note_stored(&mut self, _: Vec<Reply>) -> Result<(), Problem> {
        self.stage = PartStage::Done;
        Ok(())
    }

    fn last(&self) -> u64 {
        self.commands
            .last_key_value()
            .map_or(0, |(number, _)| *number)
    }

    /// Returns the numbers that the transaction has places for: from the first open command to the last of all.
    fn numbers(&self) -> std::ops::Range<u64> {
        let end = self.last() + 1;
        self.commands
            .keys()
            .copied()
            .find(|number| !self.fates.contains_key(number))
            .unwrap_or(end)..end
    }

    /// Returns the command with a number, if it belongs to this part and has no fate.
    fn open_command(&self, number: u64) -> Option<&'a [Text]> {
        self.commands
            .get(&number)
            .copied()
            .filter(|_| !self.fates.contains_key(&number))
    }

    fn refusals(&self) -> Refusals {
        Refusals::new(self.fates.iter().filter_map(|(number, fate)| match fate {
            Fate::Error(error) => Some((*number, error.as_str())),
            _ => None,
        }))
    }

    fn stores_refusals(&self) -> bool {
        self.may_store && !self.refusals().is_empty()
    }

    /// Returns the command that stores the refusals.
    fn store_refusals(&self) -> Vec<u8> {
        let (key, refusals) = (Refusals::key_of(&self.source), self.refusals().encode());
        encode(&[&b"SET"[..], &key, &refusals, b"EX", OUTBOX_LIFETIME])
    }

    /// Returns the command that reads the position at the source's home.
    fn ask_home(&self) -> Vec<u8> {
        encode(&[b"QUIPU.FROM", &self.source[..]])
    }
}

fn get(key: &[u8]) -> Vec<u8> {
    encode(&[b"GET", key])
}

/// Returns the replies. The first error is a problem.
fn without_errors<const N: usize>(replies: Vec<Reply>) -> Result<[Reply; N], Problem> {
    if let Some(Reply::Error(error)) = replies
        .iter()
        .find(|reply| matches!(reply, Reply::Error(_)))
    {
        return Err(Problem::of_reply(error));
    }
    replies
        .try_into()
        .map_err(|_| Problem::of_reply("TIMEOUT the connection was closed"))
}
