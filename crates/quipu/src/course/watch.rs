//! `quipu check --watch`: checks a project after each save, and reads single keys.

use std::io::{Read, stdin};
use std::path::PathBuf;
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, SystemTime};
use std::{fs, thread};

use rustix::termios::{self, LocalModes, OptionalActions, SpecialCodeIndex, Termios};

use super::progress::Progress;
use super::project::Project;
use super::{judge, page};
use crate::exit::Exit;
use crate::interrupt;
use crate::terminal::{Paint, say};

const POLL: Duration = Duration::from_millis(150);
const KEYS: &str = "Save a file, or press  h: hint  t: task  r: run again  n: next  l: list  q: quit";

/// Runs until the learner quits. Returns true if the last check has passed.
pub(crate) fn watch(mut project: Project) -> Result<bool, Exit> {
    let _mode = SingleKeys::enable();
    let keys = read_keys();
    let (mut checked, mut seen, mut is_solved) = (None, snapshot(&project), false);
    while !interrupt::is_asked() {
        // An editor may save in several steps, so wait until the files stay the same.
        let previous = std::mem::replace(&mut seen, snapshot(&project));
        if seen == previous && checked.as_ref() != Some(&seen) {
            say(Paint::of_stdout().bold(&format!("\nChecking {}\n", project.source().display())));
            let outcome = judge::check(&project, false, &|| snapshot(&project) != seen)?;
            outcome.print(&project);
            (checked, is_solved) = (Some(seen.clone()), outcome.is_solved());
            say(KEYS);
        }
        let Ok(key) = keys.try_recv() else {
            thread::park_timeout(POLL);
            continue;
        };
        match key.to_ascii_lowercase() {
            b'q' => break,
            b'r' => checked = None,
            b'h' => page::print_hints(&project)?,
            b't' => page::print_exercise(&project)?,
            b'l' => page::print_list(&Progress::of_user(true)),
            b'n' => {
                if let Some(next) = judge::start_next(&project)? {
                    say(format!("Edit {}.", next.source().display()));
                    // The text stays on the screen until the first save.
                    (checked, is_solved) = (Some(snapshot(&next)), false);
                    project = next;
                }
            }
            _ => continue,
        }
        if checked.is_some() {
            say(KEYS);
        }
    }
    Ok(is_solved)
}

/// Returns the sources with their times and sizes. Comparing by path also notices a save by renaming.
fn snapshot(project: &Project) -> Vec<(PathBuf, Option<SystemTime>, u64)> {
    let describe = |path| {
        let metadata = fs::metadata(&path).ok()?;
        Some((path, metadata.modified().ok(), metadata.len()))
    };
    project.sources().into_iter().filter_map(describe).collect()
}

fn read_keys() -> Receiver<u8> {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || stdin().lock().bytes().map_while(Result::ok).try_for_each(|key| sender.send(key)));
    receiver
}

/// While this exists, the terminal passes on keys without Enter, and does not echo them.
struct SingleKeys(Termios);

impl SingleKeys {
    /// Returns `None` if stdin is not a terminal.
    fn enable() -> Option<Self> {
        let original = termios::tcgetattr(stdin()).ok()?;
        let mut mode = original.clone();
        mode.local_modes.remove(LocalModes::ICANON | LocalModes::ECHO);
        mode.special_codes[SpecialCodeIndex::VMIN] = 1;
        termios::tcsetattr(stdin(), OptionalActions::Now, &mode).ok()?;
        Some(Self(original))
    }
}

impl Drop for SingleKeys {
    fn drop(&mut self) {
        // This fails only if the terminal is gone.
        let _ = termios::tcsetattr(stdin(), OptionalActions::Now, &self.0);
    }
}
