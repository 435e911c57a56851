//! Runtime errors, and unwinding to `pcall`.

use std::fmt;
use std::rc::Rc;

use super::{Host, Machine};
use crate::text::Text;
use crate::thread::{Continuation, Protection};
use crate::value::{Status, Value};

/// The cost of building an error message, in steps.
const ERROR_STEPS: usize = 16;

/// An error that a program has raised, or the reason why it was stopped.
pub struct Error(Box<Content>);

struct Content {
    value: Value,
    /// The source and line that raised it.
    location: Option<(Rc<str>, u32)>,
    /// The message of a fatal error, which the program cannot catch.
    fatal_reason: Option<&'static str>,
}

impl Error {
    /// Creates an error with a value, as `error` does.
    pub fn new(value: Value) -> Self {
        Self(Box::new(Content {
            value,
            location: None,
            fatal_reason: None,
        }))
    }

    /// Creates an error that ends the program. `pcall` cannot catch it.
    pub fn fatal(reason: &'static str) -> Self {
        Self(Box::new(Content {
            value: Value::Nil,
            location: None,
            fatal_reason: Some(reason),
        }))
    }

    /// Creates the error that ends a program at its memory limit.
    pub fn out_of_memory() -> Self {
        Self::fatal("not enough memory")
    }

    /// Returns the value that was raised, or `nil` for a fatal error.
    pub const fn value(&self) -> &Value {
        &self.0.value
    }

    /// Returns the name of the program and the line that raised the error.
    pub fn location(&self) -> Option<(&str, u32)> {
        self.0
            .location
            .as_ref()
            .map(|(source, line)| (&**source, *line))
    }

    /// Returns the message of a [fatal](Self::fatal) error, or `None` for any other error.
    pub const fn reason(&self) -> Option<&'static str> {
        self.0.fatal_reason
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.fatal_reason {
            Some(reason) => f.write_str(reason),
            None => write!(f, "{}", self.0.value),
        }
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Error {}

impl Value {
    /// Converts an error value for `pcall`. A table with a string field `err` becomes that string, as in Redis.
    fn into_pcall_result(self) -> Self {
        match self.table().map(|table| table.get_text(b"err")) {
            Some(text @ Self::Text(_)) => text,
            _ => self,
        }
    }
}

impl Machine {
    /// Returns an error whose message starts with the current source location, except in a function of the prelude.
    pub(crate) fn runtime_error(&self, text: &str) -> Error {
        if self.thread.frame().closure.proto.source.is_empty() {
            return Error::new(self.factory().text(text.as_bytes()));
        }
        self.runtime_error_at(text.as_bytes(), 0)
    }

    /// Returns true if the latest instruction calls a method.
    pub(crate) fn is_method_call(&self) -> bool {
        let frame = self.thread.frame();
        let name = frame
            .closure
            .proto
            .operand_name(frame.pc.saturating_sub(1), 0);
        name.is_some_and(|name| name.is_method)
    }

    /// Returns an error whose message starts with the source location of a call: the innermost one for `level` 0, its
    /// caller for 1, and so on. The location is omitted while `hides_location` is set.
    pub(crate) fn runtime_error_at(&self, text: &[u8], level: usize) -> Error {
        self.shared
            .meter
            .add_steps(ERROR_STEPS + self.thread.frames.len() / 4);

        let prefix = match self.thread.location(level) {
            Some((source, line)) if !self.hides_location => format!("{source}:{line}: "),
            _ => String::new(),
        };
        let message = [prefix.as_bytes(), text].concat();
        Error::new(Value::Text(Text::new(&message, &self.shared.meter)))
    }

    /// Returns the error "attempt to `action` ..." for an operand of the latest instruction that has the wrong type.
    pub(super) fn wrong_operand(&self, action: &str, operand: u8, value: &Value) -> Error {
        let frame = self.thread.frame();
        let name = frame
            .closure
            .proto
            .operand_name(frame.pc.saturating_sub(1), operand);
        let kind = value.type_name();
        let message = match name {
            Some(name) => format!("attempt to {action} {} (a {kind} value)", name.description),
            None => format!("attempt to {action} a {kind} value"),
        };
        self.runtime_error(&message)
    }

    /// Pops frames until a `pcall` or a `coroutine.resume` catches the error. If none does, or the error is fatal, ends
    /// the program and returns the error.
    pub(super) fn unwind(&mut self, host: &mut dyn Host, mut error: Error) -> Result<(), Error> {
        if error.0.location.is_none() {
            self.shared.meter.add_steps(self.thread.frames.len() / 4);
            error.0.location = self
                .thread
                .location(0)
                .map(|(source, line)| (Rc::clone(source), line));
        }

        while error.0.fatal_reason.is_none() && !self.is_finished {
            let Some(then) = self.thread.pop_frame_with_continuation() else {
                break;
            };
            match self.deliver_error(host, then, error) {
                Ok(()) => return Ok(()),
                Err(uncaught) => error = uncaught,
            }
        }

        self.is_finished = true;
        Err(error)
    }

    /// Passes an error to the continuation of the call that failed.
    ///
    /// `pcall`, `xpcall` and `coroutine.resume` catch it. A coroutine of `coroutine.wrap` ends, and raises it again in
    /// its parent. Any other continuation returns it, so that the caller unwinds further. A fatal error is always
    /// returned.
    pub(super) fn deliver_error(
        &mut self,
        host: &mut dyn Host,
        then: Continuation,
        mut error: Error,
    ) -> Result<(), Error> {
        if error.0.fatal_reason.is_some() {
            return Err(error);
        }

        match then {
            Continuation::Protected(mut protection) if !protection.handler.is_nil() => {
                let at = protection.at;
                self.thread.write(at + 1, protection.handler.take());
                self.thread.write(at + 2, error.0.value);
                self.call(host, at + 1, 1, Continuation::Handled(protection))
            }
            Continuation::Protected(protection) | Continuation::Handled(protection) => {
                let Protection { at, then, .. } = *protection;
                self.thread.write(at, Value::False);
                self.thread.write(at + 1, error.0.value.into_pcall_result());
                self.deliver_results(host, at, 2, then)
            }
            Continuation::End => {
                let Some(parent) = self.parents.pop() else {
                    self.is_finished = true;
                    return Err(error);
                };
                parent.child.status.set(Status::Dead);
                self.thread = *parent.thread;
                self.mark_running();

                if parent.is_wrapped {
                    // As in Lua, the message also gets the source location of the caller.
                    if let Value::Text(text) = error.value() {
                        error.0.value = self.runtime_error_at(text.bytes(), 0).0.value;
                    }
                    return self.deliver_error(host, parent.then, error);
                }
                self.thread.write(parent.at, Value::False);
                self.thread.write(parent.at + 1, error.0.value);
                self.deliver_results(host, parent.at, 2, parent.then)
            }
            Continuation::Store { .. }
            | Continuation::Compare { .. }
            | Continuation::Concat { .. }
            | Continuation::Ignore
            | Continuation::Job(_) => Err(error),
        }
    }
}
