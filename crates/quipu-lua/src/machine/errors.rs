//! Runtime errors, and unwinding to `pcall`.

use std::fmt;
use std::rc::Rc;

use super::{Host, Machine};
use crate::text::Text;
use crate::thread::{Continuation, Protection};
use crate::value::{Status, Value};

/// The steps for the text of an error.
const ERROR_STEPS: usize = 16;

/// An error that a program has raised, or the reason why it was stopped.
pub struct Error(Box<Content>);

struct Content {
    value: Value,
    /// The source and line that raised it.
    location: Option<(Rc<str>, u32)>,
    /// The reason, if the program cannot catch the error.
    end: Option<&'static str>,
}

impl Error {
    /// Creates an error with a value, as `error` does.
    pub fn new(value: Value) -> Self {
        Self(Box::new(Content {
            value,
            location: None,
            end: None,
        }))
    }

    /// Creates an error that ends the program, whatever `pcall` it uses.
    pub fn fatal(reason: &'static str) -> Self {
        Self(Box::new(Content {
            value: Value::Nil,
            location: None,
            end: Some(reason),
        }))
    }

    /// Creates the error that ends a program at its memory limit.
    pub fn out_of_memory() -> Self {
        Self::fatal("not enough memory")
    }

    /// Returns the value that was raised.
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

    /// Returns the reason, if the program could not catch the error.
    pub const fn reason(&self) -> Option<&'static str> {
        self.0.end
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.end {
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
    /// Converts an error value for `pcall`. Tables with a string `err` become the text, as in Redis.
    fn into_pcall_result(self) -> Self {
        match self.table().map(|table| table.get_text(b"err")) {
            Some(text @ Self::Text(_)) => text,
            _ => self,
        }
    }
}

impl Machine {
    /// Returns the error of an instruction, with its position. Prelude functions have none.
    pub(crate) fn runtime_error(&self, text: &str) -> Error {
        if self.thread.frame().closure.proto.source.is_empty() {
            return Error::new(self.factory().text(text.as_bytes()));
        }
        self.runtime_error_at(text.as_bytes(), 0)
    }

    /// Returns true if the latest instruction calls a method.
    pub(crate) fn is_method(&self) -> bool {
        let frame = self.thread.frame();
        let name = frame
            .closure
            .proto
            .operand_name(frame.pc.saturating_sub(1), 0);
        name.is_some_and(|name| name.is_method)
    }

    /// Returns an error with the position of a function of the program: the innermost one, or one of its callers.
    pub(crate) fn runtime_error_at(&self, text: &[u8], level: usize) -> Error {
        self.shared
            .meter
            .count(ERROR_STEPS + self.thread.frames.len() / 4);

        let prefix = match self.thread.location(level) {
            Some((source, line)) if !self.hides_location => format!("{source}:{line}: "),
            _ => String::new(),
        };
        let message = [prefix.as_bytes(), text].concat();
        Error::new(Value::Text(Text::new(&message, &self.shared.meter)))
    }

    /// Returns the error about an operand of the latest instruction.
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

    /// Unwinds the stack to the innermost `pcall`. Fails if there is none.
    pub(super) fn recover(&mut self, host: &mut dyn Host, mut error: Error) -> Result<(), Error> {
        if error.0.location.is_none() {
            self.shared.meter.count(self.thread.frames.len() / 4);
            error.0.location = self
                .thread
                .location(0)
                .map(|(source, line)| (Rc::clone(source), line));
        }

        while error.0.end.is_none() && !self.is_finished {
            let Some(then) = self.thread.leave() else {
                break;
            };
            match self.fail(host, then, error) {
                Ok(()) => return Ok(()),
                Err(same) => error = same,
            }
        }

        self.is_finished = true;
        Err(error)
    }

    /// Passes an error to the `pcall` for which a call was made. Returns the error if there is none.
    pub(super) fn fail(
        &mut self,
        host: &mut dyn Host,
        then: Continuation,
        mut error: Error,
    ) -> Result<(), Error> {
        if error.0.end.is_some() {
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
                self.finish(host, at, 2, then)
            }
            Continuation::End => {
                let Some(parent) = self.parents.pop() else {
                    self.is_finished = true;
                    return Err(error);
                };
                parent.child.status.set(Status::Dead);
                self.thread = *parent.thread;
                self.wake();

                if parent.is_wrapped {
                    // The text gets the position of the caller too.
                    if let Value::Text(text) = error.value() {
                        error.0.value = self.runtime_error_at(text.bytes(), 0).0.value;
                    }
                    return self.fail(host, parent.then, error);
                }
                self.thread.write(parent.at, Value::False);
                self.thread.write(parent.at + 1, error.0.value);
                self.finish(host, parent.at, 2, parent.then)
            }
            Continuation::Store { .. }
            | Continuation::Compare { .. }
            | Continuation::Concat { .. }
            | Continuation::Ignore
            | Continuation::Task(_) => Err(error),
        }
    }
}
