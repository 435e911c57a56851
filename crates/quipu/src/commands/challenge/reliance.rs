//! The last remark of challenge 4: what the counter relies on. It does not affect the verdict.

use std::path::PathBuf;

use quipu_harness::history::Challenge;
use quipu_harness::run::reliance::Reliance;
use serde_json::{Value as Json, json};

use super::attempt::Attempt;
use super::outcome::Outcome;
use super::story::replay_command;
use crate::exit::{Exit, Status};
use crate::interrupt;

const OVERLOADED: &str = "The counter failed while this machine was overloaded, which can make its requests time out. \
                          Close other programs, or add --virtual.";

/// The class of a counter, with the run that shows it.
pub(super) struct Finding {
    /// `None` if the run has failed on an overloaded machine.
    reliance: Option<Reliance>,
    sentence: String,
    directory: PathBuf,
    /// The command that shows the run.
    command: String,
}

impl Finding {
    /// The finding as lines of a summary.
    pub(super) fn lines(&self) -> [String; 3] {
        [
            format!(
                "relies on    {}",
                self.reliance.map_or("unknown", Reliance::name)
            ),
            format!("{:13}{}", "", self.sentence),
            format!("{:13}See the run: {}", "", self.command),
        ]
    }
}

/// Classifies the counter of a finished attempt at challenge 4. An error is only a warning, because the attempt has its
/// verdict.
pub(super) fn find(attempt: &Attempt<'_>, outcome: &Outcome) -> Option<Finding> {
    if attempt.challenge != Challenge::Counter
        || !outcome.status.is_finished()
        || interrupt::is_requested()
    {
        return None;
    }

    classify(attempt, outcome).unwrap_or_else(|error| {
        error.warn("cannot tell what the counter relies on");
        None
    })
}

fn classify(attempt: &Attempt<'_>, outcome: &Outcome) -> Result<Option<Finding>, Exit> {
    let directory = outcome.directory.join("relies-on");
    let mut last = None;
    let reliance = Reliance::find(attempt.seed, &mut |options| {
        attempt.run_short(options, &directory, &mut last)
    })?;
    let Some((options, tested)) = last else {
        return Ok(None);
    };
    tested.report(&options).write()?;

    // Sequential consistency is not enough for a counter that fails the challenge.
    let is_true = |reliance: &Reliance| {
        outcome.status == Status::Passed || *reliance != Reliance::SequentialConsistency
    };
    let reliance = reliance.filter(is_true);
    let sentence = match reliance {
        Some(reliance) => reliance.sentence(&tested.run, &tested.checked),
        None if Reliance::is_hidden_by_overload(&tested.checked) => OVERLOADED.to_owned(),
        None => return Ok(None),
    };
    Ok(Some(Finding {
        reliance,
        sentence,
        directory,
        command: replay_command(&tested),
    }))
}

/// Adds the fields `relies_on` and `relies_on_run` to a report. Both are null without a finding, and the
/// first is also null after an overload.
pub(super) fn add_to_report(finding: Option<&Finding>, report: &mut Json) {
    report["relies_on"] = json!(
        finding
            .and_then(|finding| finding.reliance)
            .map(Reliance::name)
    );
    report["relies_on_run"] = finding.map_or(Json::Null, |finding| {
        json!({
            "sentence": finding.sentence,
            "directory": finding.directory.display().to_string(),
            "command": finding.command,
        })
    });
}
