//! The server's log: plain messages on a terminal, and entries with a timestamp and a level elsewhere.

use std::fs::OpenOptions;
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use quipu_server::{Level, LogFormat};
use serde_json::json;
use time::UtcDateTime;

use super::error::ServiceError;

/// The destination and format of log messages.
pub(super) struct Messages {
    /// `None` writes only the messages.
    format: Option<LogFormat>,
    file: Option<PathBuf>,
    /// The text before each line of a message, if several processes write them. It follows the timestamp and level.
    prefix: String,
}

impl Messages {
    /// Creates the log. Without a format, entries are text with timestamps, or plain messages if they go to a terminal.
    pub(super) fn new(format: Option<LogFormat>, file: Option<PathBuf>) -> Self {
        let is_interactive = file.is_none() && io::stderr().is_terminal();
        let default = if is_interactive {
            None
        } else {
            Some(LogFormat::Text)
        };
        Self {
            format: format.or(default),
            file,
            prefix: String::new(),
        }
    }

    /// Sets the text before each line of a message.
    pub(super) fn set_prefix(&mut self, prefix: &str) {
        prefix.clone_into(&mut self.prefix);
    }

    /// Checks that the log file can be written, and creates it if it is missing.
    pub(super) fn check_writable(&self) -> Result<(), ServiceError> {
        let Some(path) = &self.file else {
            return Ok(());
        };
        append(path, "").map_err(|source| ServiceError::LogFile {
            path: path.clone(),
            source,
        })
    }

    /// Writes a message, one entry per line. It does not filter by level.
    pub(super) fn write(&self, level: Level, message: &str) {
        let entries: String = message
            .lines()
            .map(|line| {
                format_entry(
                    self.format,
                    unix_millis(),
                    level,
                    &(self.prefix.clone() + line),
                ) + "\n"
            })
            .collect();
        // There is no other place to report a full disk or a closed pipe.
        let _ = match &self.file {
            Some(path) => append(path, &entries),
            None => io::stderr().write_all(entries.as_bytes()),
        };
    }
}

/// Appends to a file. The file is opened each time, so that log rotation works.
fn append(path: &Path, text: &str) -> io::Result<()> {
    OpenOptions::new()
        .create(true)
        .append(true)
        .open(path)?
        .write_all(text.as_bytes())
}

fn format_entry(format: Option<LogFormat>, millis: u64, level: Level, line: &str) -> String {
    match format {
        None => line.to_owned(),
        Some(LogFormat::Text) => format!("{} {level} {line}", timestamp(millis)),
        Some(LogFormat::Json) => {
            json!({ "time": timestamp(millis), "level": level.to_string(), "message": line })
                .to_string()
        }
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "messages have the time at which they are written"
)]
fn unix_millis() -> u64 {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

/// Formats milliseconds since 1970 as an RFC 3339 time in UTC.
fn timestamp(millis: u64) -> String {
    let nanos = i128::from(millis) * 1_000_000;
    let time = UtcDateTime::from_unix_timestamp_nanos(nanos).unwrap_or(UtcDateTime::MAX);
    let (hours, minutes, seconds, millis) = time.as_hms_milli();
    format!(
        "{}T{hours:02}:{minutes:02}:{seconds:02}.{millis:03}Z",
        time.date()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_have_time_and_level() {
        for (millis, time) in [
            (0, "1970-01-01T00:00:00.000Z"),
            (951_782_400_000, "2000-02-29T00:00:00.000Z"),
            (951_868_799_999, "2000-02-29T23:59:59.999Z"),
            (1_798_122_000_123, "2026-12-24T14:20:00.123Z"),
            (4_107_542_400_000, "2100-03-01T00:00:00.000Z"),
        ] {
            assert_eq!(timestamp(millis), time);
        }
        let line = "link to \"oslo\": in sync";
        assert_eq!(format_entry(None, 0, Level::Notice, line), line);
        assert_eq!(
            format_entry(Some(LogFormat::Text), 0, Level::Notice, line),
            format!("1970-01-01T00:00:00.000Z notice {line}")
        );
        let json: serde_json::Value = serde_json::from_str(&format_entry(
            Some(LogFormat::Json),
            0,
            Level::Warning,
            line,
        ))
        .unwrap();
        assert_eq!(
            (&json["level"], &json["message"]),
            (&"warning".into(), &line.into())
        );
    }
}
