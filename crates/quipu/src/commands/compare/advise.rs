//! `quipu compare advise`: recommends a mechanism, predicts its cost, and shows why cheaper ones fail.

use std::time::Duration;

use clap::Args;
use quipu_harness::text::counted;
use quipu_study::Mechanism;
use quipu_study::advise::{Advice, Application, Candidate, Invariant, Search};

use crate::terminal::{Paint, print_line, print_text};

/// Recommend a mechanism for an application.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct AdviseCommand {
    /// Invariant of the application: none, read-your-writes, non-negative, uniqueness, exactly-one-winner
    #[arg(long, default_value = "none")]
    invariant: Invariant,
    /// Number of nodes
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..=99))]
    replicas: u16,
    /// Round-trip time between nodes, in milliseconds
    #[arg(long, default_value_t = 20, value_name = "MS", value_parser = clap::value_parser!(u64).range(..=10_000))]
    round_trip: u64,
    /// Number of concurrent clients
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=4096))]
    clients: u32,
    /// Percentage of operations that go to the hottest counter
    #[arg(long, default_value_t = 10, value_name = "PERCENT", value_parser = clap::value_parser!(u8).range(..=100))]
    hot_share: u8,
    /// Percentage of operations that are reads
    #[arg(long, default_value_t = 50, value_name = "PERCENT", value_parser = clap::value_parser!(u8).range(..=100))]
    reads: u8,
    /// Require that both sides of a partition stay available
    #[arg(long)]
    survive_partition: bool,
    /// Duration of the fsync before each acknowledgement, in milliseconds; 0 means no fsync
    #[arg(long, default_value_t = 0, value_name = "MS", value_parser = clap::value_parser!(u64).range(..=10_000))]
    fsync: u64,
}

const EXAMPLES: &str = "\
The costs are predictions. `quipu compare` checks the formulas against its measurements. If the cheapest mechanism breaks \
the invariant, the command searches for the shortest schedule of two nodes that shows this.

Examples:
  quipu compare advise --invariant exactly-one-winner --round-trip 80
  quipu compare advise --invariant non-negative --hot-share 40 --clients 256 --fsync 5";

impl AdviseCommand {
    pub(crate) fn run(&self) {
        let application = Application {
            replicas: self.replicas,
            round_trip: Duration::from_millis(self.round_trip),
            clients: self.clients,
            hot_share: f64::from(self.hot_share) / 100.0,
            reads: f64::from(self.reads) / 100.0,
            survives_partition: self.survive_partition,
            fsync: Duration::from_millis(self.fsync),
            invariant: self.invariant,
        };
        let advice = application.advise();

        self.print_assumptions();
        print_choice(&application, &advice);
        print_costs(&advice);
        if let Some(refutation) = &advice.refutation {
            print_search(refutation, application.invariant);
        }
        if let Some(confirmation) = &advice.confirmation {
            print_search(confirmation, application.invariant);
        }
    }

    /// Prints the load that the advice is for, because most of it comes from defaults.
    fn print_assumptions(&self) {
        let fsync = match self.fsync {
            0 => "no fsync".to_owned(),
            millis => format!("an fsync of {millis} ms"),
        };
        let partition = if self.survive_partition {
            "Both sides of a partition must be served."
        } else {
            "A partition may stop one side."
        };
        print_text(format!(
            "Assumed load: {} that are {} ms apart (round trip), {}, and {fsync}. {} % of the operations are \
             reads, and {} % go to the hottest counter.",
            counted(self.replicas, "node"),
            self.round_trip,
            counted(self.clients, "client"),
            self.reads,
            self.hot_share
        ));
        print_text(format!(
            "Invariant: {}. {partition} `--help` lists the flags that change these assumptions.\n",
            self.invariant
        ));
    }
}

fn print_choice(application: &Application, advice: &Advice) {
    let paint = Paint::of_stdout();
    let cost = |candidate: &Candidate| {
        format!(
            "{:.1} ms per change, {:.1} ms per read, at most {} operations a second in total",
            candidate.changes.latency_ms,
            candidate.read_ms,
            format_rounded(candidate.operations)
        )
    };

    match (&advice.choice, &advice.next_best) {
        (Some(choice), _) => {
            print_text(paint.bold(&format!("Recommended: {}", choice.mechanism.title())));
            print_text(format!("Predicted: {}.", cost(choice)));
            if application.invariant == Invariant::ReadYourWrites && choice.mechanism.is_local() {
                print_text(
                    "This requires that a user always uses the same node. The search below shows a user \
                     who does not.",
                );
            }
        }
        (None, Some(next)) => {
            print_text(paint.bold(&format!(
                "None: no mechanism keeps `{}` and serves both sides of a partition.",
                application.invariant
            )));
            print_text(format!(
                "If only the side of the home node must be served: {}. Predicted: {}.",
                next.mechanism.title(),
                cost(next)
            ));
        }
        (None, None) => {
            return print_text(paint.bold("None of the mechanisms keeps this invariant."));
        }
    }

    print_text(
        "The model counts waiting for messages, disks and other clients, but no CPU time. Real nodes \
         are slower.",
    );
    let chosen = advice
        .choice
        .or(advice.next_best)
        .map(|candidate| candidate.mechanism);
    if chosen == Some(Mechanism::Escrow) {
        print_text(
            "The cost of escrow: a node can sell only the items that it has rights for. It refuses buyers \
             while other nodes still have items, until rights are transferred.",
        );
    }
}

/// Formats a number with two significant digits, with commas between thousands: 710,000.
fn format_rounded(number: f64) -> String {
    let unit = 10_f64.powf((number.max(1.0).log10().floor() - 1.0).max(0.0));
    let mut text = format!("{:.0}", (number / unit).round() * unit);

    let digits = text.len();
    for index in (1..digits).rev() {
        if (digits - index).is_multiple_of(3) {
            text.insert(index, ',');
        }
    }
    text
}

fn print_costs(advice: &Advice) {
    print_line("");
    print_line("                   change    read  operations                       both sides");
    print_line("mechanism              ms      ms  per second  attempts  invariant  served");

    for candidate in &advice.candidates {
        let kept = if candidate.keeps_invariant {
            "kept"
        } else {
            "broken"
        };
        let sides = if candidate.serves_both_sides {
            "yes"
        } else {
            "no"
        };
        print_line(format!(
            "{:<16} {:>8.1} {:>7.1} {:>11} {:>9.2}  {kept:<9}  {sides}",
            candidate.mechanism.title(),
            candidate.changes.latency_ms,
            candidate.read_ms,
            format_rounded(candidate.operations),
            candidate.changes.attempts,
        ));
    }
}

/// Prints the result of an exhaustive search: the shortest schedule that breaks the invariant, or that there is none.
fn print_search(search: &Search, invariant: Invariant) {
    print_line("");
    if search.story.is_empty() {
        print_text(format!(
            "Searched {}: none of {} schedules with up to {} steps breaks `{invariant}`.",
            search.subject, search.schedules, search.steps
        ));

        return;
    }

    print_text(format!(
        "Searched {}: `{invariant}` breaks. The shortest such schedule, after {} schedules:",
        search.subject, search.schedules
    ));
    for (number, step) in (1..).zip(&search.story) {
        print_text(format!("  {number}.  {step}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_two_significant_digits() {
        let shown = [0.0, 7.4, 85.4, 1234.0, 709_423.0, 12_345_678.0].map(format_rounded);
        assert_eq!(shown, ["0", "7", "85", "1,200", "710,000", "12,000,000"]);
    }
}
