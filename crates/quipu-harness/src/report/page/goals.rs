//! The goals of a challenge in a run's HTML report.

use super::data::{PageData, PageGoal, Verdict};
use super::sections::chip;
use super::text::escape;
use crate::check::Goal;

impl From<&Goal> for PageGoal {
    fn from(goal: &Goal) -> Self {
        Self {
            demand: goal.demand.clone(),
            measured: goal.measured.clone(),
            verdict: goal.validity.map(Verdict::from),
            is_beyond_maelstrom: goal.is_beyond_maelstrom,
        }
    }
}

/// The table of goals; empty if the run belongs to no challenge.
pub(super) fn section(data: &PageData) -> String {
    if data.goals.is_empty() {
        return String::new();
    }
    format!(
        "<section aria-labelledby='goals-title'><h2 id='goals-title'>Goals</h2><div class='scroll' tabindex='0'>\
         <table class='stacked goals'><thead><tr><th scope='col'>Goal</th><th scope='col'>Checked by</th>\
         <th scope='col'>Result</th><th scope='col'>Measured</th></tr></thead><tbody>{}</tbody></table></div></section>",
        data.goals.iter().map(row).collect::<String>()
    )
}

fn row(goal: &PageGoal) -> String {
    let result = match goal.verdict {
        Some(Verdict::Valid) => chip(Verdict::Valid, "Met"),
        Some(Verdict::Invalid) => chip(Verdict::Invalid, "Missed"),
        Some(Verdict::Unknown) => chip(Verdict::Unknown, "Unknown"),
        None => "<span class='quiet'>No limit</span>".into(),
    };
    let harness = match (goal.verdict, goal.is_beyond_maelstrom) {
        (None, _) => "",
        (_, true) => "Quipu only",
        (_, false) => "Maelstrom too",
    };
    format!(
        "<tr><th scope='row'>{}</th><td class='quiet'>{harness}</td><td>{result}</td><td>{}</td></tr>",
        escape(&goal.demand),
        escape(&goal.measured)
    )
}
