//! `quipu learn`: shows lessons on replicated data.

mod course;
mod offline;

use std::fs;
use std::path::{Path, PathBuf};

use clap::Args;
use quipu_harness::history::Challenge;
use quipu_harness::report::store::check_directory;
use quipu_lessons::outline::{self, Topic};
use quipu_lessons::overview::Overview;
use quipu_lessons::site::Site;
use quipu_lessons::task::Exercise;
use quipu_lessons::{Lab, Report, measure, plain};

use crate::course::page;
use crate::course::progress::Progress;
use crate::course::suggestion::did_you_mean;
use crate::exit::{Exit, Status};
use crate::interrupt;
use crate::pager::Pager;
use crate::terminal::{Paint, ProgressLine, print_line, text_width};
use crate::test_flags::program_name;
use offline::Pyodide;

/// Take the course on CRDTs and replication, in the terminal or browser.
///
/// Each topic explains an idea on an example. Its lesson then measures how often a broken node and its fix fail.
/// Without arguments, this lists the topics.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct LearnCommand {
    /// Topics or challenges to show, or `questions`, `mistakes` or `comparison`
    lessons: Vec<String>,
    /// Show all topics
    #[arg(long, conflicts_with = "lessons")]
    all: bool,
    /// Open the course in the browser, where you write nodes and test them under faults. Given a course link or the
    /// name of a lesson or task, open that page
    #[arg(long, value_name = "LINK", num_args = 0..=1, default_missing_value = "", conflicts_with_all = ["lessons", "all"])]
    open: Option<String>,
    /// Write the browser course to this directory, as one file that any web server can serve
    #[arg(long, value_name = "DIR", conflicts_with_all = ["lessons", "all"])]
    html: Option<PathBuf>,
    /// With `--html`: omit the solutions of the tasks, for homework
    #[arg(long, requires = "html")]
    without_solutions: bool,
    /// Download Python for the browser course once, with npm. From then on, `--open` needs no network. With `--html`,
    /// the written page includes it
    #[arg(long, conflicts_with_all = ["lessons", "all", "pages"])]
    offline_python: bool,
    /// Write the given lessons, or all of them, to this directory as HTML pages with their results; with `--all`, also
    /// print them
    #[arg(long, value_name = "DIR", conflicts_with_all = ["open", "html"])]
    pages: Option<PathBuf>,
    /// Number of seeds per measurement [default: chosen by each lesson]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    seeds: Option<u64>,
    /// Number of parallel runs [default: one per core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1024))]
    jobs: Option<u64>,
    /// Do not record completed lessons
    #[arg(long)]
    no_progress: bool,
}

const EXAMPLES: &str = "\
All results are measured when a lesson is shown. A lesson reports each of its claims that this run \
does not confirm. With few seeds, that can happen to a correct claim. On a terminal, long output goes \
to the program in PAGER, or to less; an empty PAGER turns that off.

Examples:
  # Open the course in the browser
  quipu learn --open
  # List all topics
  quipu learn
  # Show one topic
  quipu learn stale-reads
  # Read a challenge, or the interview questions
  quipu learn 3d
  quipu learn questions
  # Show a lesson with more seeds
  quipu learn or-set --seeds 500
  # Solve its exercise in your own editor
  quipu new or-set --lang go
  # Write all lessons as pages; open lessons/index.html
  quipu learn --pages lessons
  # Write the course for a web server
  quipu learn --html site
  # Open one page of the course, or a shared link
  quipu learn --open or-set

Exit codes: 0 all claims confirmed, 1 at least one not, 130 interrupted, 254 usage error, 255 crash.";

impl LearnCommand {
    pub(crate) fn run(self) -> Result<Status, Exit> {
        if self.open.is_some() || self.html.is_some() {
            return self.write_course();
        }
        if self.offline_python {
            Pyodide::set_up()?;
            print_line(format!(
                "`{} learn --open` now runs Python without a network.",
                program_name()
            ));
            return Ok(Status::Passed);
        }

        let mut chosen = self
            .lessons
            .iter()
            .map(|name| Page::find(name))
            .collect::<Result<Vec<_>, _>>()?;
        let progress = if self.no_progress {
            Progress::disabled()
        } else {
            Progress::of_user()
        };
        if chosen.is_empty() && !self.all && self.pages.is_none() {
            let _pager = Pager::start();
            print_list(&progress);
            return Ok(Status::Passed);
        }
        if chosen.is_empty() {
            chosen = outline::topics().map(Page::Topic).collect();
        }
        if self.pages.is_some() && chosen.iter().any(|it| !matches!(it, Page::Topic(_))) {
            return Err(Exit::usage(
                "--pages writes only topics; use --html for the whole course, with its challenges and overviews",
            ));
        }

        let is_pages_dir_empty = self
            .pages
            .as_deref()
            .map(|dir| check_directory(dir, MARKER_DIR))
            .transpose();
        let is_pages_dir_empty =
            is_pages_dir_empty.map_err(|error| Exit::usage(format!("--pages: {error}")))?;

        interrupt::listen();
        let pager = self.pages.is_none().then(Pager::start).flatten();
        let shows_progress = pager.is_none();
        let line = std::sync::Mutex::new(ProgressLine::new());
        let watch = |what: &str, done: u64, total: u64| {
            let mut line = line
                .lock()
                .unwrap_or_else(std::sync::PoisonError::into_inner);
            if shows_progress {
                line.update(|| format!("{what}: {done} of {total}"));
            }
            interrupt::break_if_requested()
        };
        let lab = Lab::new(self.seeds, self.jobs(), &watch);

        let is_printed = self.all || self.pages.is_none();
        let mut reports = Vec::new();
        for chosen in chosen {
            let topic = match chosen {
                Page::Topic(topic) => topic,
                Page::Overview(overview) => {
                    page::print(&overview.markdown(&program_name()));
                    continue;
                }
                Page::Challenge(challenge) => {
                    page::print_challenge(challenge)?;
                    continue;
                }
            };

            // The learner can read while the lesson measures.
            if is_printed {
                page::print_topic(topic);
            }
            let report = measure(topic, &lab);
            line.lock()
                .unwrap_or_else(std::sync::PoisonError::into_inner)
                .finish();
            if interrupt::is_requested() {
                break;
            }

            let report = report.map_err(Exit::crash)?;
            if is_printed {
                print_report(topic, &report);
            }
            if report.is_confirmed() {
                progress.record_line(&topic.name);
            }
            reports.push((topic, report));
        }

        match &self.pages {
            // Partial results must not replace earlier pages.
            Some(dir)
                if interrupt::is_requested()
                    && (reports.is_empty() || is_pages_dir_empty == Some(false)) =>
            {
                print_line(format!(
                    "interrupted after {} lessons; {} is unchanged",
                    reports.len(),
                    dir.display()
                ));
            }
            Some(dir) => write_site(&reports, dir)?,
            None => {}
        }
        let is_confirmed = reports.iter().all(|(_, report)| report.is_confirmed());
        Ok(interrupt::status_or(Status::passed_if(is_confirmed)))
    }

    /// Writes the browser course, and opens it with `--open`.
    fn write_course(&self) -> Result<Status, Exit> {
        let dir = self
            .html
            .as_deref()
            .unwrap_or(Path::new(course::DEFAULT_DIR));
        let text = course::text(!self.without_solutions)?;
        // Validate the link before anything is written.
        let link = self.open.as_deref().filter(|link| !link.is_empty());
        let fragment = link.map(|link| course::fragment(&text, link)).transpose()?;

        let python = match (self.offline_python, &self.html) {
            (true, _) => Some(Pyodide::set_up()?),
            (false, None) => Pyodide::cached(),
            (false, Some(_)) => None,
        };
        let text = python
            .map(|python| python.embedded_in(&text))
            .unwrap_or(text);

        let page = course::write(dir, &text)?;
        print_line(format!("wrote {}", page.display()));
        match fragment {
            Some(fragment) => course::open(&course::write_redirect(dir, &fragment)?)?,
            None if self.open.is_some() => course::open(&page)?,
            None => {}
        }
        Ok(Status::Passed)
    }

    fn jobs(&self) -> usize {
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        self.jobs
            .map_or(cores, |jobs| usize::try_from(jobs).unwrap_or(cores))
    }
}

/// A subdirectory by which an output directory of `--pages` is recognized.
const MARKER_DIR: &str = "skeletons";

/// Something to read.
#[derive(Clone, Copy)]
enum Page {
    Topic(&'static Topic),
    Overview(Overview),
    Challenge(Challenge),
}

impl Page {
    /// Finds a page by its name. The error suggests a similar name.
    fn find(name: &str) -> Result<Self, Exit> {
        let lowercase = name.to_lowercase();
        let overview = Overview::ALL.into_iter().find(|it| it.name() == lowercase);
        let challenge = || match Exercise::find(name)? {
            Exercise::Challenge(challenge) => Some(Self::Challenge(challenge)),
            Exercise::Task(_) => None,
        };
        let topic = outline::find(&lowercase).map(Self::Topic);

        topic
            .or(overview.map(Self::Overview))
            .or_else(challenge)
            .ok_or_else(|| {
                let names = outline::topics().map(|it| it.name.clone());
                let names = names.chain(Overview::ALL.map(|it| it.name().to_owned()));
                Exit::usage(format!(
                    "there is no topic `{name}`;{} `{} learn` lists them",
                    did_you_mean(name, names),
                    program_name()
                ))
            })
    }
}

fn print_list(progress: &Progress) {
    page::print(
        "You need functions, loops and maps in Go, Rust, Python or JavaScript, and nothing about distributed \
         systems. Each topic names the earlier ones that it builds on.",
    );
    page::print_list(progress);
}

fn print_report(topic: &Topic, report: &Report) {
    let paint = Paint::of_stdout();
    let bold = |text: &str| paint.bold(text);
    for line in plain::report(topic, report, text_width(), &bold, &program_name()) {
        print_line(line);
    }
    print_line("");
}

/// Writes the lessons as HTML pages. Prints the claims that were not confirmed, and the path of the index.
fn write_site(reports: &[(&Topic, Report)], dir: &Path) -> Result<(), Exit> {
    let site = Site::new(reports);
    for (path, text) in site.files() {
        write(&dir.join(path), text)?;
    }

    for (topic, report) in reports {
        for claim in report.unconfirmed() {
            print_line(format!("{}: {}", topic.name, plain::unconfirmed(claim)));
        }
    }
    print_line(format!(
        "wrote {} files; open {}",
        site.files().len(),
        dir.join("index.html").display()
    ));
    Ok(())
}

fn write(path: &Path, text: &str) -> Result<(), Exit> {
    let failed = |error| Exit::usage(format!("cannot write {}: {error}", path.display()));
    if let Some(dir) = path.parent() {
        fs::create_dir_all(dir).map_err(failed)?;
    }
    fs::write(path, text).map_err(failed)
}
