//! The report of a run, shared by all commands that run tests: files, page, summary and exit code.

use std::fs;
use std::path::{Path, PathBuf};

use quipu_harness::cause::story::{self, Sentence};
use quipu_harness::check::{Checked, Validity};
use quipu_harness::history::{MistakeKind, Options, Run};
use quipu_harness::report::catalog::{self, Catalog};
use quipu_harness::report::page::{self, PageData, RunLabels};
use quipu_harness::report::store::{RunDirectory, StoreError};
use quipu_harness::report::{edn, results, summary};
use quipu_harness::run::saved::{self, SavedRun};
use quipu_lessons::grade::challenge::Outcome;
use serde_json::json;

use crate::exit::{Exit, Status};
use crate::terminal::{Paint, fits_terminal, print_field, print_line, print_text};
use crate::test_flags::program_name;

/// The names of a run in its report.
pub(crate) struct Labels {
    /// The node, with the settings that differ from the defaults: `cas --fence identity`, or a program's name.
    pub node: String,
    /// The command that runs the test again.
    pub command: String,
    /// The names of the nodes in messages, if they are not n0, n1, and so on.
    pub names: Vec<String>,
    /// The seed of the run, if it is known.
    pub seed: Option<u64>,
    /// True if the run was in virtual time. The command then repeats it exactly.
    pub is_virtual: bool,
    /// True if the nodes have written their own logs. Otherwise the report writes logs from the trace.
    pub has_logs: bool,
    /// True if the messages and logs are written even for a run that passes.
    pub keeps_trace: bool,
}

impl Labels {
    pub(crate) const fn new(
        node: String,
        command: String,
        options: &Options,
        is_virtual: bool,
    ) -> Self {
        Self {
            node,
            command,
            names: Vec::new(),
            seed: Some(options.seed),
            is_virtual,
            has_logs: !is_virtual,
            keeps_trace: true,
        }
    }

    /// Returns the names of the nodes as `n0 is alpha, n1 is beta`, or `None` if they have the default names.
    fn legend(&self) -> Option<String> {
        if self.names.is_empty() {
            return None;
        }

        let names = self.names.iter().enumerate();
        let names: Vec<_> = names
            .map(|(node, name)| format!("n{node} is {name}"))
            .collect();
        Some(names.join(", "))
    }
}

/// Output format of the results.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Style {
    /// A summary for people.
    Summary,
    /// The run as a list of steps, then the summary.
    Story,
    /// The results as one JSON document.
    Json,
}

/// Creates the directory that [`run_dir_path`] returns. Inside `store/`, it also points the link `current` to it.
/// Removes `run.json` and the diagram of an earlier run, and fails if the directory has files but no run.
pub(crate) fn create_run_dir(
    out: Option<&Path>,
    options: &Options,
    node: &str,
) -> Result<RunDirectory, Exit> {
    let dir = RunDirectory::create(&run_dir_path(out, options, node)).map_err(Exit::usage)?;
    if let Some(catalog) = Catalog::of(dir.path()) {
        catalog.begin(dir.path());
    }
    Ok(dir)
}

/// Returns the directory of a run: `out`, or `store/WORKLOAD/NODE-SEED`.
pub(crate) fn run_dir_path(out: Option<&Path>, options: &Options, node: &str) -> PathBuf {
    let plain: String = node
        .chars()
        .map(|c| if c.is_ascii_alphanumeric() { c } else { '-' })
        .collect();
    let name = plain
        .split('-')
        .filter(|word| !word.is_empty())
        .collect::<Vec<_>>()
        .join("-");

    let default = || {
        PathBuf::from(catalog::NAME)
            .join(options.workload.to_string())
            .join(format!("{name}-{}", options.seed))
    };
    out.map_or_else(default, Path::to_path_buf)
}

/// A finished run, with everything that its report needs.
#[derive(Clone, Copy)]
pub(crate) struct RunReport<'a> {
    pub options: &'a Options,
    pub labels: &'a Labels,
    pub run: &'a Run,
    pub checked: &'a Checked,
    /// The content of `run.json`, if the run can be repeated.
    pub saved: Option<&'a SavedRun>,
    pub dir: &'a RunDirectory,
}

impl RunReport<'_> {
    /// Writes the run's files, prints the report in the given style, and returns the run's status.
    pub(crate) fn write_and_print(&self, style: Style) -> Result<Status, Exit> {
        let WrittenReport { results, sentences } = self.write()?;
        match style {
            Style::Json => print_line(results.trim_end()),
            Style::Story => {
                story::lines(&sentences).iter().for_each(print_text);
                print_line("");
                self.print_summary();
                self.print_verdict();
            }
            Style::Summary => {
                self.print_summary();
                self.print_verdict();
            }
        }
        Ok(self.status())
    }

    /// Prints the summary of a run of a challenge. It ends with the goals, because the verdict follows after all runs.
    pub(crate) fn print_with_goals(&self) {
        self.print_summary();
        // The conclusion of a challenge lists only unmet goals, so any other failure needs the verdict here.
        let has_unmet_goal = self
            .checked
            .goals
            .iter()
            .any(|goal| goal.validity > Some(Validity::Valid));
        let needs_verdict = match self.status() {
            Status::Passed => false,
            Status::Failed => !has_unmet_goal,
            _ => true,
        };
        if needs_verdict || self.checked.broken_protocol().is_some() {
            self.print_verdict();
        }
    }

    /// The status of the run: its verdict, unless it was interrupted or a node has crashed.
    pub(crate) fn status(&self) -> Status {
        Outcome::of(self.run, self.checked).into()
    }

    /// Writes the run's files. Inside `store/`, it also updates the list of runs and the links `latest`.
    pub(crate) fn write(&self) -> Result<WrittenReport, Exit> {
        let Self {
            options,
            labels,
            run,
            checked,
            dir,
            ..
        } = *self;

        let mut results = results::to_json(options, &labels.node, run, checked);
        if !labels.is_virtual || self.saved.is_none() {
            // `quipu replay` cannot repeat this run, so the results include all that it prints.
            results["command"] = json!(labels.command);
            results["reasons"] = json!(checked.reasons(options.strict));
        }
        dir.write("results.edn", &edn::from_results(&results))
            .map_err(Exit::crash)?;
        let results = serde_json::to_string_pretty(&results).map_err(Exit::crash)? + "\n";

        let has_story = labels.is_virtual && !run.trace.is_empty();
        let sentences = if has_story {
            story::narrate(run, checked)
        } else {
            Vec::new()
        };
        dir.write("results.json", &results).map_err(Exit::crash)?;

        dir.write_history(run).map_err(Exit::crash)?;
        self.write_trace().map_err(Exit::crash)?;
        if let Some(saved) = self.saved {
            dir.write(saved::FILE_NAME, &saved.to_text())
                .map_err(Exit::crash)?;
        }

        let files = self.file_names();
        let shown = RunLabels {
            node: &labels.node,
            command: &labels.command,
            is_virtual: labels.is_virtual,
            files: &files,
        };
        // Long stories are left out of the page, which shows plots instead.
        let story: &[Sentence] = if sentences.len() <= 80 {
            &sentences
        } else {
            &[]
        };
        let mut data = PageData::from_run(options, shown, run, checked, story);
        data.seed = labels.seed;
        if let Some(legend) = labels.legend() {
            data.node = format!("{} ({legend})", data.node);
        }

        if let Some(diagram) = page::diagram_svg(&data) {
            dir.write("diagram.svg", &diagram).map_err(Exit::crash)?;
        }
        dir.write("index.html", &page::render(&data))
            .map_err(Exit::crash)?;

        if let Some(catalog) = Catalog::of(dir.path()) {
            catalog.end(dir.path()).map_err(Exit::crash)?;
        }
        Ok(WrittenReport { results, sentences })
    }

    /// Writes the messages and the logs of the nodes, or removes those of an earlier run.
    fn write_trace(&self) -> Result<(), StoreError> {
        let Self { run, dir, .. } = *self;
        if !self.keeps_trace() {
            let _ = fs::remove_file(dir.path().join("messages.jsonl"));
            let _ = fs::remove_dir_all(dir.node_logs());
            return RunDirectory::claim(dir.path());
        }

        let has_events = !run.trace.is_empty() || !run.step_stderr.is_empty();
        if !self.labels.has_logs && has_events {
            dir.write_node_logs(run, self.options.node_count)?;
        }
        if !run.trace.is_empty() {
            dir.write_messages(run)?;
        }
        Ok(())
    }

    fn keeps_trace(&self) -> bool {
        self.labels.keeps_trace || self.status() != Status::Passed
    }

    fn print_summary(&self) {
        let Self {
            options,
            labels,
            run,
            checked,
            dir,
            ..
        } = *self;
        let paint = Paint::of_stdout();
        let seed = labels
            .seed
            .map(|seed| format!(", seed {seed}"))
            .unwrap_or_default();

        print_text(paint.bold(&format!(
            "Test of `{}` with the {} workload{seed}",
            labels.node, options.workload
        )));
        print_summary_lines(&summary::lines(options, run, checked));
        if let Some(legend) = labels.legend() {
            print_text(format!("nodes        {legend}"));
        }

        let path = dir.path().display();
        print_text(format!(
            "files        {path}/ ({})",
            self.file_names().join(", ")
        ));
        print_text(format!("page         {path}/index.html"));
        print_text(format!("again        {}", labels.command));

        if !checked.goals.is_empty() {
            print_line("");
            self.print_goals();
        }
    }

    /// Prints the goals as a table, or as a list if the terminal is too narrow.
    fn print_goals(&self) {
        let table = summary::goals(self.checked);
        if table.iter().all(|row| fits_terminal(row)) {
            return table.iter().for_each(print_line);
        }
        for goal in &self.checked.goals {
            print_field(
                goal.status(),
                format!("{} ({})", goal.demand, goal.measured),
            );
        }
    }

    fn print_verdict(&self) {
        let Self { run, checked, .. } = *self;
        let paint = Paint::of_stdout();
        print_line("");
        match &self.exited_nodes()[..] {
            _ if run.interrupted => print_text(interrupted_message(checked.verdict)),
            [] => {
                let verdict = match checked.strict_only_remark() {
                    Some(remark) => {
                        format!("{} {remark}", paint.coloured(checked.verdict, "Valid."))
                    }
                    None => paint.verdict(checked.verdict),
                };
                match checked.broken_protocol() {
                    Some(why) => print_text(format!("{verdict} {why}.")),
                    None => print_text(verdict),
                }
            }
            exited => print_text(format!(
                "Crashed: {} exited before the end, so the run has no verdict.",
                exited.join(", ")
            )),
        }
    }

    /// Returns the files that the summary lists. A history from `quipu analyze` has no trace, and so fewer files.
    fn file_names(&self) -> Vec<String> {
        let traced = if self.run.trace.is_empty() || !self.keeps_trace() {
            &[][..]
        } else {
            &["messages.jsonl", "node-logs/"]
        };
        let has_node_files = self.dir.node_files().exists();
        ["results.json", "results.edn", "history.jsonl"]
            .iter()
            .chain(traced)
            .chain(has_node_files.then_some(&"node-files/"))
            .map(|name| (*name).to_owned())
            .collect()
    }

    /// The nodes that exited by themselves. As in Maelstrom, the run then counts as a crash, but its files are written.
    fn exited_nodes(&self) -> Vec<&str> {
        let exits = self
            .run
            .mistakes
            .iter()
            .filter(|mistake| mistake.kind == MistakeKind::Exited);
        exits.map(|mistake| &*mistake.node).collect()
    }
}

/// Prints lines of a summary. The command of a lesson then begins with [`program_name`].
pub(crate) fn print_summary_lines(lines: &[String]) {
    for line in lines {
        if line.starts_with(summary::LESSON_LABEL) {
            print_text(line.replacen("quipu", &program_name(), 1));
        } else {
            print_text(line);
        }
    }
}

/// The last line about a run that was interrupted.
pub(super) const fn interrupted_message(verdict: Validity) -> &'static str {
    match verdict {
        Validity::Invalid => {
            "Interrupted. The run is already invalid: no later operation could correct \
            this."
        }
        Validity::Unknown | Validity::Valid => "Interrupted. An unfinished run has no verdict.",
    }
}

/// The parts of a written report that a command may also print.
pub(crate) struct WrittenReport {
    /// The text of `results.json`.
    pub results: String,
    /// The run as sentences. Empty for a run in real time.
    pub sentences: Vec<Sentence>,
}
