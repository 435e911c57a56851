//! The page of `quipu --help`. Clap has no headings for commands, so this inserts them into clap's own list.

use clap::Subcommand;
use clap::builder::Styles;

use super::Command;

/// The headings and their commands, in the order of the page.
const GROUPS: [(&str, &[&str]); 4] = [
    (
        "Learn",
        &["learn", "new", "check", "challenge", "demo", "compare"],
    ),
    (
        "Test distributed systems",
        &[
            "test", "explore", "replay", "analyze", "search", "rates", "node",
        ],
    ),
    (
        "Run the server",
        &["serve", "import", "backup", "restore", "repair", "token"],
    ),
    (
        "Operate a cluster",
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
  # Test a built-in counter under network partitions
  quipu test -w g-counter --node-count 3 --rate 100 --nemesis partition
  # Test your own node
  quipu test -w broadcast --bin ./my-node.py --time-limit 10
  # Start a server, and a second replica in another terminal
  quipu serve
  quipu serve --port 7002 --data ./second --peer 127.0.0.1:6379

Run `quipu help COMMAND` for the options of a command.";

/// Returns clap's template for the page.
pub(super) fn template() -> String {
    let style = *Styles::default().get_header();
    let heading = |text: &str| format!("\n\n{style}{text}:{style:#}");
    // One item per command: `Some(heading)` for the first command of a group, and `None` for the others.
    let mut headings = GROUPS
        .iter()
        .flat_map(|(text, names)| (0..names.len()).map(|index| (index == 0).then_some(*text)));

    let mut page = String::from("{about}\n\n{usage-heading} {usage}");
    for line in command_list()
        .lines()
        .filter(|line| !line.trim().is_empty())
    {
        // Wrapped summaries continue with a deeper indent.
        let is_command = !line.starts_with("   ");
        if is_command && let Some(text) = headings.next().flatten() {
            page += &heading(text);
        }
        page.extend(["\n", line]);
    }
    page + &heading("Options") + "\n{options}{after-help}"
}

/// Returns the commands and their summaries in the order of the groups, styled and wrapped by clap.
fn command_list() -> String {
    let all = Command::augment_subcommands(clap::Command::new("quipu"));
    let names = GROUPS.iter().flat_map(|(_, names)| *names);
    let commands = names.enumerate().map(|(index, name)| {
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
            .collect();
        defined.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, defined);
    }
}
