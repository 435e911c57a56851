//! `quipu check --watch`: checks a project after each save, and reacts to key presses.

use std::io::{Read, stdin};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, SystemTime};
use std::{fs, thread};

use rustix::termios::{self, LocalModes, OptionalActions, SpecialCodeIndex, Termios};

use super::checker::Settings;
use super::progress::Progress;
use super::project::Project;
use super::{checker, page};
use crate::exit::{Exit, Status};
use crate::interrupt;
use crate::terminal::{Paint, print_line};

const POLL_INTERVAL: Duration = Duration::from_millis(150);
const KEY_HELP: &str =
    "Save a file, or press  h: hint  t: task  r: run again  n: next  l: list  q: quit";

/// Checks the project after each save, until the learner quits.
///
/// Returns the status of the last check of the current exercise. Without a check, the exercise has failed.
pub(crate) fn watch(mut project: Project, settings: Settings) -> Result<Status, Exit> {
    let _mode = UnbufferedMode::enable();
    let keys = Keys::spawn_reader();
    // The state of the files at the last complete check. `None` causes a new check.
    let mut checked = None;
    let mut current = snapshot(&project);
    let mut status = Status::Failed;

    while !interrupt::is_requested() && !keys.has_quit() {
        // An editor may save in several steps, so wait until the files stay the same.
        let previous = std::mem::replace(&mut current, snapshot(&project));
        if current == previous && checked.as_ref() != Some(&current) {
            print_line(
                Paint::of_stdout().bold(&format!("\nChecking {}\n", project.source().display())),
            );
            let outcome = checker::check(&project, settings, &|| {
                keys.has_quit() || snapshot(&project) != current
            })?;
            outcome.print(&project);
            status = outcome.exit_status();
            if outcome.is_interrupted() {
                checked = None;
            } else {
                checked = Some(current.clone());
                print_line(KEY_HELP);
            }
        }

        let Ok(key) = keys.pressed.try_recv() else {
            thread::park_timeout(POLL_INTERVAL);
            continue;
        };
        match key.to_ascii_lowercase() {
            b'r' => checked = None,
            b'h' => page::print_hints(&project)?,
            b't' => page::print_exercise(&project)?,
            b'l' => page::print_list(&Progress::of_user()),
            b'n' => {
                if let Some(next) = checker::start_next(&project)? {
                    print_line(format!("Edit {}.", next.source().display()));
                    // The text stays on the screen until the first save.
                    checked = Some(snapshot(&next));
                    status = Status::Failed;
                    project = next;
                }
            }
            _ => continue,
        }
        if checked.is_some() {
            print_line(KEY_HELP);
        }
    }
    Ok(status)
}

/// Returns the path, modification time and size of each source file. Polling paths also detects a save by rename.
fn snapshot(project: &Project) -> Vec<(PathBuf, Option<SystemTime>, u64)> {
    let describe = |path| {
        let metadata = fs::metadata(&path).ok()?;
        Some((path, metadata.modified().ok(), metadata.len()))
    };
    project.sources().into_iter().filter_map(describe).collect()
}

/// The keys that the learner presses. `q` also takes effect during a check, but does not stop its build.
struct Keys {
    pressed: Receiver<u8>,
    has_quit: Arc<AtomicBool>,
}

impl Keys {
    fn spawn_reader() -> Self {
        let (sender, pressed) = mpsc::channel();
        let keys = Self {
            pressed,
            has_quit: Arc::default(),
        };

        let has_quit = Arc::clone(&keys.has_quit);
        thread::spawn(move || {
            stdin()
                .lock()
                .bytes()
                .map_while(Result::ok)
                .try_for_each(|key| {
                    has_quit.fetch_or(key.eq_ignore_ascii_case(&b'q'), Ordering::Relaxed);
                    sender.send(key)
                })
        });
        keys
    }

    fn has_quit(&self) -> bool {
        self.has_quit.load(Ordering::Relaxed)
    }
}

/// A guard that makes the terminal pass on keys without Enter and without echo. Dropping it restores the old mode.
struct UnbufferedMode(Termios);

impl UnbufferedMode {
    /// Returns `None` if stdin is not a terminal.
    fn enable() -> Option<Self> {
        let original = termios::tcgetattr(stdin()).ok()?;
        let mut mode = original.clone();
        mode.local_modes
            .remove(LocalModes::ICANON | LocalModes::ECHO);
        mode.special_codes[SpecialCodeIndex::VMIN] = 1;
        termios::tcsetattr(stdin(), OptionalActions::Now, &mode).ok()?;
        Some(Self(original))
    }
}

impl Drop for UnbufferedMode {
    fn drop(&mut self) {
        // This fails only if the terminal is gone.
        let _ = termios::tcsetattr(stdin(), OptionalActions::Now, &self.0);
    }
}
