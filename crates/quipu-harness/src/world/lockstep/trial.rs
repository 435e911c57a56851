//! The first moments of a node in virtual time. They show whether a program can be simulated as it is.

use std::collections::{BTreeSet, VecDeque};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;

use quipu_maelstrom::parse_line;
use quipu_node::{Time, Value};

use super::node::Node;
use super::program::Program;
use super::runtime::WrapperError;
use crate::world::process::children::ChildEventKind;
use crate::world::process::directories::scratch_directory;
use crate::world::process::scheduler::NodeStart;

/// The message that a node gets in a trial, and when it is observed in real time.
pub(super) const INIT: &str = concat!(
    r#"{"id":0,"src":"c0","dest":"n0","#,
    r#""body":{"type":"init","node_id":"n0","node_ids":["n0","n1","n2"],"msg_id":1}}"#,
    "\n"
);

/// The time limit for a node's answer to `init`, the same as Maelstrom's.
pub(super) const INIT_TIMEOUT: Duration = Duration::from_secs(10);

/// The most files of a node that are compared.
const FILES_MAX: usize = 1000;

/// The visible effects of a node, up to a message.
#[derive(Debug)]
pub(super) struct Conduct {
    /// The type of that message, usually `init_ok`.
    pub(super) message_type: String,
    /// The files and directories in the node's directory, as relative paths.
    pub(super) files: BTreeSet<PathBuf>,
}

/// Starts a node, sends it `init`, and runs it until it sends a message whose type `is_awaited`. Returns `None` if it
/// sends none in time. The host then serves later nodes.
pub(super) fn run(
    program: &Program,
    is_awaited: &dyn Fn(&str) -> bool,
) -> Result<Option<Conduct>, WrapperError> {
    let directory = scratch_directory(&std::env::temp_dir())?;
    let start = NodeStart {
        node: 0,
        incarnation: 0,
        directory: directory.path().to_owned(),
        log: File::options().write(true).open("/dev/null")?,
        echo: None,
    };
    let mut node = Node::start(program, start, 0, Time::ZERO)?;
    node.queue(INIT.into());

    let mut now = Time::ZERO;
    let mut message_type = None;
    while message_type.is_none()
        && let Some(due) = node.due(now)
        && due <= Time::ZERO + INIT_TIMEOUT
    {
        now = due;
        let mut events = VecDeque::new();
        node.step(now, &mut events)
            .map_err(|escape| WrapperError::Escapes(escape.cause))?;

        for event in events {
            match event.kind {
                ChildEventKind::Lines(bytes) => {
                    let text = String::from_utf8_lossy(&bytes);
                    let mut types = text.lines().filter_map(self::message_type);
                    message_type = message_type.or(types.find(|it| is_awaited(it)));
                }
                ChildEventKind::Ended if message_type.is_none() => return Err(WrapperError::Exits),
                _ => {}
            }
        }
    }

    node.stop();
    Ok(message_type.map(|message_type| Conduct {
        message_type,
        files: files_in(directory.path()),
    }))
}

/// Returns the type of the message in a line, or `None` if the line is no message.
pub(super) fn message_type(line: &str) -> Option<String> {
    Some(match parse_line(line).ok()?.body.get("type") {
        Some(Value::Text(text)) => text.to_string(),
        _ => String::new(),
    })
}

/// Lists a directory and those below it. Links are not followed.
pub(super) fn files_in(directory: &Path) -> BTreeSet<PathBuf> {
    let mut files = BTreeSet::new();
    let mut unlisted = VecDeque::from([PathBuf::new()]);
    while let Some(parent) = unlisted.pop_front() {
        let entries = fs::read_dir(directory.join(&parent)).into_iter().flatten();
        for entry in entries.flatten().take(FILES_MAX - files.len()) {
            let path = parent.join(entry.file_name());
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                unlisted.push_back(path.clone());
            }
            files.insert(path);
        }
    }
    files
}
