//! `quipu analyze`: checks a stored history again.

use std::path::{Path, PathBuf};

use clap::Args;
use quipu_harness::history::{ConsistencyModels, Workload};
use quipu_harness::recorded::{OptionOverrides, Recorded};

use super::report::{Labels, RunReport, Style, create_run_dir};
use crate::exit::{Exit, Status};
use crate::terminal::eprint_line;
use crate::test_flags::{name_parser, parse_availability, push_option, shell_command};

/// Check a saved history from Quipu, Maelstrom or Jepsen.
///
/// Settings that the history does not record are read from the other files in its directory, or inferred from its
/// content.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub struct AnalyzeCommand {
    /// History file, run directory, store directory (selects its latest run), or `-` for stdin
    ///
    /// Supported formats are EDN, JSON, and the `history.txt` and log of Maelstrom and Jepsen, under any file
    /// name. Files may be in a gzip, zip or tar archive of up to 512 MiB unpacked. `runs.zip/a/history.edn` selects one
    /// file in an archive.
    run: PathBuf,
    /// Workload of the run [default: as stored, or guessed]
    #[arg(short, long, value_parser = name_parser::<Workload>())]
    workload: Option<Workload>,
    /// Consistency models that transactions must satisfy, separated by commas [default: as stored]
    #[arg(long, value_name = "MODELS")]
    consistency_models: Option<ConsistencyModels>,
    /// Number of nodes [default: as stored, or guessed]
    #[arg(long, value_name = "N")]
    node_count: Option<u16>,
    /// Minimum fraction of operations that must succeed: `total`, or a number from 0 to 1 [default: as stored]
    #[arg(long, value_parser = parse_availability, value_name = "SHARE")]
    availability: Option<f64>,
    /// Also fail on a wrong read during the load, or a missing final read
    #[arg(long)]
    strict: bool,
    /// Directory for the results and the HTML report [default: `analysis`, beside the history]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Print the results as JSON instead of a summary
    #[arg(long)]
    json: bool,
}

const EXAMPLES: &str = "\
Examples:
  quipu analyze store/lin-kv/latest
  quipu analyze ~/maelstrom/store/latest --strict
  quipu analyze history.edn -w txn-list-append --consistency-models serializable
  quipu analyze attached.zip

Exit codes: 0 valid, 1 invalid, 2 unknown, 254 usage error or unreadable history.";

impl AnalyzeCommand {
    pub(crate) fn run(self) -> Result<Status, Exit> {
        let given = OptionOverrides {
            workload: self.workload,
            consistency_models: self.consistency_models.clone(),
            node_count: self.node_count,
            availability: self.availability,
            strict: self.strict,
        };
        let recorded = Recorded::load(&self.run, &given).map_err(Exit::usage)?;
        if let Some(line) = recorded.cut_off {
            eprint_line(format!(
                "warning: the history is truncated; skipping the incomplete line {line}"
            ));
        }

        let out = self
            .out
            .clone()
            .unwrap_or_else(|| recorded.file.with_file_name("analysis"));
        if is_parent_of(&out, &recorded.file) {
            return Err(Exit::usage(format!(
                "--out: {} is the run's own directory, and its results would be overwritten; choose another directory",
                out.display()
            )));
        }

        let dir = create_run_dir(Some(&out), &recorded.options, "")?;
        let file = recorded
            .file
            .file_name()
            .unwrap_or_default()
            .to_string_lossy();
        let labels = Labels {
            node: recorded.node.clone().unwrap_or_else(|| file.into_owned()),
            command: shell_command(&self.to_args()),
            seed: recorded.seed,
            names: Vec::new(),
            is_virtual: recorded.is_virtual,
            has_logs: true,
            keeps_trace: true,
        };

        let checked = recorded.check();
        let options = &recorded.options;
        let run = &recorded.run;
        let style = if self.json {
            Style::Json
        } else {
            Style::Summary
        };
        RunReport {
            options,
            labels: &labels,
            run,
            checked: &checked,
            saved: None,
            dir: &dir,
        }
        .write_and_print(style)
    }

    /// The command line that checks the history again.
    fn to_args(&self) -> Vec<String> {
        let mut args = vec![
            "quipu".into(),
            "analyze".into(),
            self.run.display().to_string(),
        ];

        let mut add = |name, value| push_option(&mut args, name, value);
        add(
            "workload",
            self.workload.map(|workload| workload.to_string()),
        );
        add(
            "consistency-models",
            self.consistency_models.as_ref().map(ToString::to_string),
        );
        add("node-count", self.node_count.map(|count| count.to_string()));
        add(
            "availability",
            self.availability.map(|share| share.to_string()),
        );

        if self.strict {
            args.push("--strict".into());
        }
        args
    }
}

/// Returns true if `file` is directly in `dir`. Compares canonical paths.
fn is_parent_of(dir: &Path, file: &Path) -> bool {
    let (Ok(dir), Ok(file)) = (dir.canonicalize(), file.canonicalize()) else {
        return false;
    };
    file.parent() == Some(&dir)
}
