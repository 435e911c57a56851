//! The result of a lesson: a few failure rates, and the claims that they must confirm.

use crate::stats::Rate;

/// The measurements that follow a topic's text. [`crate::plain`] and [`crate::site`] format them.
///
/// A report tells no story of its own. It measures the mistake and the fix of the text's example, under their names
/// there.
#[derive(Clone, Debug)]
pub struct Report {
    /// The experiment, and the rule by which it fails.
    pub setup: String,
    /// The failure rates, the mistake first.
    pub rates: Vec<Rate>,
    /// The meaning of the rates, or the cost of the fix.
    pub conclusion: Option<String>,
    /// All that the report claims about the measurements. Only unconfirmed claims are shown.
    pub claims: Vec<Claim>,
    /// A further step after the topic's exercise, if no task covers its subject.
    pub extension: Option<Extension>,
}

/// A claim about the measurements.
#[derive(Clone, Debug)]
pub struct Claim {
    /// The claim in one sentence.
    pub text: String,
    /// True if the run confirms it.
    pub holds: bool,
}

/// An optional further exercise that builds on the topic's own, and the command that tests it.
#[derive(Clone, Copy, Debug)]
pub struct Extension {
    /// The task.
    pub task: &'static str,
    /// Options of `quipu test` that test the program, except `--bin`.
    pub test_args: &'static str,
}

impl Report {
    pub(crate) fn new(setup: impl Into<String>) -> Self {
        Self {
            setup: setup.into(),
            rates: Vec::new(),
            conclusion: None,
            claims: Vec::new(),
            extension: None,
        }
    }

    /// Adds a rate, and claims that it is above zero.
    pub(crate) fn fails(self, rate: &Rate) -> Self {
        let claim = format!("at least one test fails with “{}”", rate.what);
        self.rate(rate).claim(claim, rate.hits > 0)
    }

    /// Adds a rate, and claims that it is zero.
    pub(crate) fn passes(self, rate: &Rate) -> Self {
        let claim = format!("no test fails with “{}”", rate.what);
        self.rate(rate).claim(claim, rate.hits == 0)
    }

    /// Adds a rate without a claim.
    pub(crate) fn rate(mut self, rate: &Rate) -> Self {
        self.rates.push(rate.clone());
        self
    }

    pub(crate) fn claim(mut self, text: impl Into<String>, holds: bool) -> Self {
        let text = text.into();
        self.claims.push(Claim { text, holds });
        self
    }

    pub(crate) fn conclude(mut self, text: impl Into<String>) -> Self {
        self.conclusion = Some(text.into());
        self
    }

    pub(crate) fn extend(mut self, extension: Extension) -> Self {
        self.extension = Some(extension);
        self
    }

    /// The claims that this run does not confirm.
    pub fn unconfirmed(&self) -> impl Iterator<Item = &Claim> {
        self.claims.iter().filter(|claim| !claim.holds)
    }

    /// True if this run confirms every claim.
    pub fn is_confirmed(&self) -> bool {
        self.unconfirmed().next().is_none()
    }
}
