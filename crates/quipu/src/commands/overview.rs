//! The page of `quipu --help`: a newcomer's commands with their summaries, and then the names of the others.

use clap::Subcommand;
use clap::builder::Styles;

use super::Command;
use crate::{help, wrap};

/// The commands that a newcomer needs, in the order of the page.
const FIRST: [&str; 6] = ["learn", "new", "check", "challenge", "test", "serve"];

/// The other commands, by subject.
const GROUPS: [(&str, &[&str]); 4] = [
    (
        "Testing",
        &["explore", "search", "replay", "analyze", "node"],
    ),
    ("Studies", &["demo", "compare", "rates"]),
    (
        "Server",
        &["init", "import", "backup", "restore", "repair", "token"],
    ),
    (
        "Cluster",
        &[
            "members", "doctor", "forget", "reclaim", "home", "move", "drain", "split",
        ],
    ),
];

pub(super) const EXAMPLES: &str = "\
Examples:
  # Open the course in the browser
  quipu learn --open
  # Solve its first task in your own editor
  quipu new lost-update --lang go
  # Test your solution of a Gossip Glomers challenge
  quipu challenge 4 --bin ./my-counter

Run `quipu help COMMAND` for the options of a command.";

/// Returns clap's template for the page.
pub(super) fn template() -> String {
    let style = *Styles::default().get_header();
    let heading = |text: &str| format!("\n\n{style}{text}:{style:#}");

    let mut page = String::from("{about}\n\n{usage-heading} {usage}");
    page += &heading("Start here");
    page.extend(["\n", command_list().trim_end()]);

    page += &heading("More commands");
    for (subject, names) in GROUPS {
        let line = format!("  {subject:<9}  {}", names.join(", "));
        page.extend(["\n", &wrap::sentences(&line, help::width())]);
    }
    page + &heading("Options") + "\n{options}{after-help}"
}

/// Returns the first commands and their summaries, styled and wrapped by clap.
fn command_list() -> String {
    let all = Command::augment_subcommands(clap::Command::new("quipu"));
    let commands = FIRST.iter().enumerate().map(|(index, name)| {
        let summary = all.find_subcommand(name).and_then(clap::Command::get_about);
        clap::Command::new(*name)
            .about(summary.cloned().unwrap_or_default())
            .display_order(index)
    });

    let list = clap::Command::new("quipu")
        .subcommands(commands)
        .disable_help_subcommand(true);
    list.help_template("{subcommands}")
        .render_help()
        .ansi()
        .to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_in_one_group() {
        let all = Command::augment_subcommands(clap::Command::new("quipu"));
        let mut defined: Vec<_> = all.get_subcommands().map(clap::Command::get_name).collect();
        let mut grouped: Vec<_> = GROUPS
            .iter()
            .flat_map(|(_, names)| *names)
            .copied()
            .chain(FIRST)
            .collect();
        defined.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, defined);
    }
}
