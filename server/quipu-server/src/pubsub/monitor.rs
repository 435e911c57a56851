//! `MONITOR`, which streams commands to a client as lines of text. Those with the flag `UNMONITORED` are left out.

use std::rc::Rc;

use crate::registry::{Client, Push};

/// The clients that use `MONITOR`.
#[derive(Default)]
pub(crate) struct Monitors(Vec<Rc<Client>>);

impl Monitors {
    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn contains(&self, client: u64) -> bool {
        self.0.iter().any(|monitor| monitor.id == client)
    }

    pub(crate) fn add(&mut self, client: &Rc<Client>) {
        if !self.contains(client.id) {
            self.0.push(Rc::clone(client));
        }
    }

    pub(crate) fn remove(&mut self, client: u64) {
        self.0.retain(|monitor| monitor.id != client);
    }

    /// Sends a command to all monitors, and removes those that are gone or whose queue is full. `source` is the address
    /// of the command's client, or `lua`. `now` is in milliseconds. `is_secret` selects the positions to redact.
    pub(crate) fn show(
        &mut self,
        now: u64,
        database: usize,
        source: &str,
        args: &[&[u8]],
        is_secret: impl Fn(usize) -> bool,
    ) {
        if self.0.is_empty() {
            return;
        }

        let mut line = format!(
            "+{}.{:06} [{database} {source}]",
            now / 1000,
            now % 1000 * 1000
        );

        for (at, arg) in args.iter().enumerate() {
            let arg = if is_secret(at) {
                "(redacted)".into()
            } else {
                escape(arg)
            };
            line.extend([" \"", &arg, "\""]);
        }
        line.push_str("\r\n");

        let line: Rc<[u8]> = line.into_bytes().into();
        self.0
            .retain(|monitor| monitor.send(Push::Line(Rc::clone(&line))));
    }
}

/// Escapes unprintable characters as Redis does.
fn escape(arg: &[u8]) -> String {
    let mut text = String::with_capacity(arg.len());
    for byte in arg {
        match byte {
            b'\x07' => text.push_str("\\a"),
            b'\x08' => text.push_str("\\b"),
            b'\'' => text.push('\''),
            other => text.extend(other.escape_ascii().map(char::from)),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_are_escaped() {
        assert_eq!(escape(b"a\"b\\\r\n\x07\x00'"), "a\\\"b\\\\\\r\\n\\a\\x00'");
    }
}
