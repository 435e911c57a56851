//! `MONITOR`: every command as a line of text.

use std::fmt::Display;
use std::rc::Rc;

use crate::client::session::Session;
use crate::pubsub::channels::Push;
use crate::server::Server;

/// Sends a command to all clients that use `MONITOR`.
pub(crate) fn show(server: &mut Server, session: &Session, args: &[&[u8]]) {
    show_from(server, session.database, &session.client.address, args);
}

/// Does the same for a command from any source: an address, or `lua`.
pub(crate) fn show_from(server: &mut Server, database: usize, source: &dyn Display, args: &[&[u8]]) {
    if server.monitors.is_empty() {
        return;
    }
    let now = server.site.store.now();
    let mut line = format!("+{}.{:06} [{database} {source}]", now / 1000, now % 1000 * 1000);
    let secrets = secrets_from(args);
    for (at, arg) in args.iter().enumerate() {
        let arg = if at >= secrets { "(redacted)".into() } else { quoted(arg) };
        line.extend([" \"", &arg, "\""]);
    }
    line.push_str("\r\n");
    let line: Rc<[u8]> = line.into_bytes().into();
    server.monitors.retain(|monitor| monitor.send(Push::Line(Rc::clone(&line))));
}

/// Returns the position of the first argument that may be a password.
pub(crate) fn secrets_from(args: &[&[u8]]) -> usize {
    let is =
        |at: usize, name: &str| args.get(at).is_some_and(|arg| arg.eq_ignore_ascii_case(name.as_bytes()));
    if is(0, "auth") {
        1
    } else if is(0, "hello") && is(2, "auth") {
        3
    } else if is(0, "acl") && is(1, "setuser") {
        2
    } else {
        args.len()
    }
}

/// Escapes unprintable characters as Redis does.
fn quoted(arg: &[u8]) -> String {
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
    fn args_are_quoted_and_passwords_left_out() {
        assert_eq!(quoted(b"a\"b\\\r\n\x07\x00'"), "a\\\"b\\\\\\r\\n\\a\\x00'");
        assert_eq!(secrets_from(&[b"AUTH", b"sesame"]), 1);
        assert_eq!(secrets_from(&[b"hello", b"3", b"AUTH", b"default", b"sesame"]), 3);
        assert_eq!(secrets_from(&[b"get", b"auth"]), 2);
    }
}
