//! Fits the examples in the help to the terminal. Clap would break them like sentences, and so change the commands.

use clap::Command;
use clap::builder::StyledStr;

use crate::wrap;

/// The width of the help without a terminal and without `$COLUMNS`.
const DEFAULT_WIDTH: usize = 100;

/// The width of the help, in columns.
pub(crate) fn width() -> usize {
    let of_terminal = terminal_size::terminal_size().map(|(width, _)| usize::from(width.0));
    let of_variable = || std::env::var("COLUMNS").ok()?.parse().ok();
    of_terminal.or_else(of_variable).unwrap_or(DEFAULT_WIDTH)
}

/// Breaks the examples of a command and of its subcommands. They are the indented lines below the options.
pub(crate) fn fit_examples(mut command: Command, width: usize) -> Command {
    let fit_line = |line: &str| {
        if line.starts_with("  ") {
            wrap::shell_line(line, width)
        } else {
            line.to_owned()
        }
    };
    let fit = |text: &StyledStr| {
        text.to_string()
            .lines()
            .map(fit_line)
            .collect::<Vec<_>>()
            .join("\n")
    };

    if let Some(text) = command.get_after_help().map(fit) {
        command = command.after_help(text);
    }
    if let Some(text) = command.get_after_long_help().map(fit) {
        command = command.after_long_help(text);
    }
    command
        .term_width(width)
        .mut_subcommands(|inner| fit_examples(inner, width))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::Cli;

    #[test]
    fn every_example_stays_one_command() {
        for command in Cli::command().get_subcommands() {
            let text = command
                .get_after_help()
                .map(ToString::to_string)
                .unwrap_or_default();
            let page = fit_examples(command.clone(), 80).render_help().to_string();
            let page = page.replace(" \\\n    ", " ");

            for example in text.lines().filter(|line| line.starts_with("  quipu ")) {
                assert!(
                    page.lines().any(|line| line == example),
                    "{example}\n{page}"
                );
                assert!(
                    !example.trim().contains("  "),
                    "a comment belongs above: {example}"
                );
            }
        }
    }
}
