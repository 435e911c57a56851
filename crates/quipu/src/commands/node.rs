//! `quipu node`: runs a built-in node as a program.

use std::process::ExitCode;

use clap::Args;
use quipu_node::nodes::BuiltIn;

use crate::exit::Exit;
use crate::node_flags::{ServeFlags, SettingFlags};

/// Run a built-in node that speaks Maelstrom's protocol.
///
/// The node reads stdin and writes stdout. Use it with Maelstrom or `quipu test --bin`.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct NodeCommand {
    /// Node to run
    #[arg(value_parser = crate::node_flags::node_parser())]
    kind: BuiltIn,
    #[command(flatten)]
    settings: SettingFlags,
    #[command(flatten)]
    serve: ServeFlags,
}

const EXAMPLES: &str = "\
Examples:
  maelstrom test -w broadcast --bin target/release/quipu -- node broadcast
  quipu test -w g-counter --bin target/release/quipu -- node cas --fence fresh
  quipu test -w text --bin target/release/quipu -- node text";

impl NodeCommand {
    pub(crate) fn run(&self) -> Result<ExitCode, Exit> {
        self.settings.check(self.kind)?;
        self.serve.run(self.kind, &self.settings.settings())
    }
}
