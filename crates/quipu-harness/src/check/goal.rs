//! The goals of a challenge, and their effect on the verdict.

use serde_json::{Value as Json, json};

use super::{Checked, Finding, FindingName, GoalName, ReadCheckName, Validity};

/// One demand of a challenge, with the value that a run achieved.
#[derive(Clone, Debug, PartialEq)]
pub struct Goal {
    /// Its name.
    pub name: GoalName,
    /// The demand, for people: `median latency below 400 ms`.
    pub demand: String,
    /// The measurement, for people: `172 ms`.
    pub measured: String,
    /// The measurement, if it is a single number.
    pub value: Option<f64>,
    /// The number below which `value` must stay, if there is one.
    pub limit: Option<f64>,
    /// Valid if the goal is met. `None` if the challenge sets no limit, so that the value is only reported.
    pub validity: Option<Validity>,
    /// True if Maelstrom does not check it.
    pub is_beyond_maelstrom: bool,
}

impl Goal {
    /// The kind of failure of a run that only misses goals.
    pub(crate) const MISSED: &str = "a goal of the challenge is missed";

    /// A goal that Maelstrom does not check.
    pub(crate) fn new(
        name: GoalName,
        demand: &str,
        measured: String,
        validity: Option<Validity>,
    ) -> Self {
        Self {
            name,
            demand: demand.into(),
            measured,
            value: None,
            limit: None,
            validity,
            is_beyond_maelstrom: true,
        }
    }

    /// A goal about which the run gives no evidence.
    pub(crate) fn unmeasured(name: GoalName, demand: &str) -> Self {
        Self::new(
            name,
            demand,
            "nothing to measure".into(),
            Some(Validity::Unknown),
        )
    }

    /// The result in a word or two.
    pub const fn status(&self) -> &'static str {
        match self.validity {
            Some(Validity::Valid) => "met",
            Some(Validity::Invalid) => "missed",
            Some(Validity::Unknown) => "unknown",
            None => "no limit",
        }
    }

    /// The goal and its measurement, for a sentence about goals that were not met. The quotes keep the demand from
    /// reading as a fact.
    pub fn quoted(&self) -> String {
        format!("the goal \"{}\" ({})", self.demand, self.measured)
    }

    /// The goal as it appears in the results.
    pub fn to_json(&self) -> Json {
        json!({
            "name": self.name.as_str(),
            "goal": self.demand,
            "measured": self.measured,
            "value": self.value,
            "status": self.status(),
            "beyond-maelstrom?": self.is_beyond_maelstrom,
        })
    }
}

impl Checked {
    /// Adds a finding about the goals of a challenge, and includes it in the verdict. Maelstrom's verdict is unchanged.
    pub(crate) fn apply_goals(&mut self, goals: Vec<Goal>) {
        let validity = goals
            .iter()
            .filter_map(|goal| goal.validity)
            .max()
            .unwrap_or(Validity::Valid);
        let worst = goals.iter().filter(|goal| goal.validity == Some(validity));
        let worst: Vec<_> = worst.map(Goal::quoted).collect();
        let sentence = match validity {
            Validity::Valid => None,
            Validity::Unknown => Some(format!("Not checked: {}", worst.join("; "))),
            Validity::Invalid => Some(format!("Not met: {}", worst.join("; "))),
        };

        let met = goals
            .iter()
            .filter(|goal| goal.validity == Some(Validity::Valid))
            .count();
        let details =
            json!({ "met-count": met, "goals": goals.iter().map(Goal::to_json).collect::<Json>() });
        let finding = Finding::new(FindingName::Challenge, validity, details, sentence);

        // The workload's finding stays the last one.
        let position = self.findings.len() - 1;
        self.findings.insert(
            position,
            Finding {
                maelstrom: Validity::Valid,
                ..finding
            },
        );

        if validity == Validity::Invalid && self.kinds.is_empty() {
            self.kinds.push(Goal::MISSED);
        }
        self.verdict = self.verdict.max(validity);
        self.goals = goals;
    }

    /// True if the `ReadCheck` with this name is a goal, so that it counts without `--strict`.
    pub(crate) fn has_goal(&self, check: ReadCheckName) -> bool {
        self.goals
            .iter()
            .any(|goal| goal.name == GoalName::ReadCheck(check))
    }
}
