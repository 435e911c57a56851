//! Native functions: Rust functions that programs can call.

use std::borrow::Cow;
use std::rc::Rc;

use crate::job::Job;
use crate::machine::{Error, Host, Machine};
use crate::memory::Meter;
use crate::number::{formatting_steps, to_integer};
use crate::table::Table;
use crate::text::Text;
use crate::value::Value;

/// Maximum number of results of a native function, as in Lua.
pub(crate) const MAX_RESULTS: usize = 8000;

/// A native function.
pub struct Native {
    /// The name that errors show.
    pub name: &'static str,
    pub(crate) kind: Kind,
}

/// The implementation of a function that needs only its arguments.
pub type Run = fn(&mut Call<'_>) -> Result<(), Error>;

/// The way in which a native function is implemented.
#[derive(Clone, Copy)]
pub(crate) enum Kind {
    /// An ordinary Rust function.
    Plain(Run),
    /// `next`, the iterator of `pairs`. The inner loop recognizes it, and advances a `for` loop without a call.
    Next(Run),
    /// The iterator of `ipairs`, which the inner loop recognizes too.
    NextIndex(Run),
    /// The host implements the function under this number.
    Host(u8),
    /// `pcall`. This and the following functions transfer control to Lua code, so the machine implements them.
    Pcall,
    Xpcall,
    ToString,
    /// `coroutine.resume`.
    Resume,
    /// The function that `coroutine.wrap` returns, with the coroutine as first argument.
    Wrapped,
    /// `coroutine.yield`.
    Yield,
}

impl Native {
    /// Creates a function.
    pub const fn new(name: &'static str, run: Run) -> Self {
        Self {
            name,
            kind: Kind::Plain(run),
        }
    }

    /// Creates a function that the [host](crate::Host) implements under a number.
    pub const fn host(name: &'static str, number: u8) -> Self {
        Self {
            name,
            kind: Kind::Host(number),
        }
    }

    pub(crate) const fn special(name: &'static str, kind: Kind) -> Self {
        Self { name, kind }
    }

    /// Runs a Rust function or a host function. Does nothing for the kinds that the machine implements.
    #[inline]
    pub(crate) fn run(&self, host: &mut dyn Host, call: &mut Call<'_>) -> Result<(), Error> {
        match self.kind {
            Kind::Plain(run) | Kind::Next(run) | Kind::NextIndex(run) => run(call),
            Kind::Host(number) => host.call(number, call),
            _ => Ok(()),
        }
    }
}

/// A call of a native function: its arguments, and its results.
pub struct Call<'a> {
    pub(crate) machine: &'a mut Machine,
    pub(crate) name: &'static str,
    /// The stack position of the first argument.
    pub(crate) first: usize,
    /// The number of arguments.
    pub(crate) count: usize,
    /// The number of results so far. They follow the arguments on the stack.
    pub(crate) results: usize,
    /// The rest of the call, if it has paused.
    pub(crate) paused: Option<Job>,
}

/// A handle that creates strings and tables, and counts them against one machine's memory limit.
/// Creating them never fails, so check `has_room` before a large allocation.
#[derive(Clone)]
pub struct Factory(pub(crate) Rc<Meter>);

impl Factory {
    /// Creates a string.
    pub fn text(&self, bytes: &[u8]) -> Value {
        Value::Text(Text::new(bytes, &self.0))
    }

    /// Creates an empty table with capacity for this many array elements and other entries.
    pub fn table(&self, elements: usize, entries: usize) -> Table {
        Table::new(elements, entries, &self.0)
    }

    /// Returns true if `bytes` more would fit within the memory limit.
    pub fn has_room(&self, bytes: usize) -> bool {
        self.0.has_room(bytes)
    }

    /// Returns the memory limit in bytes, including the bytes in use when the program began.
    pub fn limit(&self) -> usize {
        self.0.limit()
    }
}

impl Call<'_> {
    /// Returns the number of arguments.
    pub const fn len(&self) -> usize {
        self.count
    }

    /// Returns true if there are no arguments.
    pub const fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Returns the argument at a 0-based index, or `nil` if there is none.
    #[inline]
    pub fn get(&self, index: usize) -> &Value {
        if index < self.count {
            &self.machine.thread.stack[self.first + index]
        } else {
            &Value::Nil
        }
    }

    /// Returns an argument that must be a string or a number.
    pub fn bytes(&self, index: usize) -> Result<Cow<'_, [u8]>, Error> {
        self.machine
            .shared
            .meter
            .add_steps(formatting_steps(self.get(index)));
        self.get(index)
            .to_bytes()
            .ok_or_else(|| self.wrong_type(index, "string"))
    }

    /// Returns an argument that must be a string or a number, as a string.
    #[inline]
    pub fn text(&self, index: usize) -> Result<Text, Error> {
        match self.get(index) {
            Value::Text(text) => Ok(text.clone()),
            _ => Ok(Text::new(&self.bytes(index)?, &self.machine.shared.meter)),
        }
    }

    /// Returns an argument that must be a number or a numeric string.
    #[inline(never)]
    pub fn number(&self, index: usize) -> Result<f64, Error> {
        self.get(index)
            .number()
            .map_or_else(|| self.coerce_to_number(index), Ok)
    }

    /// The slow path of [`number`](Self::number): parses a string argument.
    #[cold]
    fn coerce_to_number(&self, index: usize) -> Result<f64, Error> {
        self.check_time()?;
        self.get(index)
            .to_number()
            .ok_or_else(|| self.wrong_type(index, "number"))
    }

    /// Like [`number`](Self::number), but truncates the fraction. NaN and numbers out of range become `i64::MIN`.
    #[inline(never)]
    pub fn integer(&self, index: usize) -> Result<i64, Error> {
        self.number(index).map(to_integer)
    }

    /// Like [`integer`](Self::integer), but returns `default` if the argument is `nil` or missing.
    #[inline]
    pub fn integer_or(&self, index: usize, default: i64) -> Result<i64, Error> {
        if self.get(index).is_nil() {
            Ok(default)
        } else {
            self.integer(index)
        }
    }

    /// Returns an argument that must be a table.
    #[inline(never)]
    pub fn table(&self, index: usize) -> Result<Table, Error> {
        self.get(index)
            .table()
            .cloned()
            .ok_or_else(|| self.wrong_type(index, "table"))
    }

    /// Adds a result.
    #[inline]
    pub fn push_result(&mut self, value: impl Into<Value>) {
        self.push(value.into());
    }

    #[inline(never)]
    fn push(&mut self, value: Value) {
        self.machine
            .thread
            .write(self.first + self.count + self.results, value);
        self.results += 1;
    }

    /// Adds a string as a result. Fails if it exceeds the memory limit.
    pub fn push_text(&mut self, bytes: Vec<u8>) -> Result<(), Error> {
        self.check_memory(bytes.len())?;
        let text = Text::from_vec(bytes, &self.machine.shared.meter);
        self.push_result(Value::Text(text));
        Ok(())
    }

    /// Adds a copy of some bytes as a result. Fails if it exceeds the memory limit.
    pub(crate) fn push_bytes(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.check_memory(bytes.len())?;
        self.push_result(match bytes {
            [byte] => self.machine.shared.names.single_byte(*byte),
            _ => Text::new(bytes, &self.machine.shared.meter).into(),
        });
        Ok(())
    }

    /// Fails if the call has worked too long. Calls that cannot pause check this in their loops.
    #[inline]
    pub(crate) fn check_time(&self) -> Result<(), Error> {
        if self.machine.shared.meter.exceeds_call_limit() {
            Err(Error::fatal("a library call takes too long"))
        } else {
            Ok(())
        }
    }

    /// Makes the machine ask [`Host::wants_pause`](crate::Host::wants_pause) after this call.
    pub fn interrupt(&self) {
        self.machine.shared.meter.interrupt();
    }

    /// Fails with a fatal error if `bytes` more would exceed the memory limit.
    pub fn check_memory(&self, bytes: usize) -> Result<(), Error> {
        if self.machine.shared.meter.has_room(bytes) {
            Ok(())
        } else {
            Err(Error::out_of_memory())
        }
    }

    /// Counts the steps for reading or writing this many bytes.
    pub fn spend(&self, bytes: usize) {
        self.machine.shared.meter.spend(bytes);
    }

    /// Returns a factory of strings and tables.
    pub fn factory(&self) -> Factory {
        Factory(Rc::clone(&self.machine.shared.meter))
    }

    /// Returns an error whose message starts with the source location of the call.
    pub fn error(&self, text: &str) -> Error {
        self.machine.runtime_error_at(text.as_bytes(), 0)
    }

    /// Returns an error whose message has no source location.
    pub(crate) fn bare_error(&self, text: &str) -> Error {
        Error::new(self.factory().text(text.as_bytes()))
    }

    /// Returns Lua's "bad argument" error for the argument at a 0-based index.
    pub fn bad_argument(&self, index: usize, text: &str) -> Error {
        let name = self.name;
        // The object of a method is not counted.
        let number = if self.machine.is_method_call() {
            index
        } else {
            index + 1
        };

        let message = if number == 0 {
            format!("calling '{name}' on bad self ({text})")
        } else {
            format!("bad argument #{number} to '{name}' ({text})")
        };
        self.error(&message)
    }

    #[cold]
    fn wrong_type(&self, index: usize, expected: &str) -> Error {
        let found = if index < self.count {
            self.get(index).type_name()
        } else {
            "no value"
        };
        self.bad_argument(index, &format!("{expected} expected, got {found}"))
    }
}

impl From<Text> for Value {
    fn from(text: Text) -> Self {
        Self::Text(text)
    }
}

impl From<Table> for Value {
    fn from(table: Table) -> Self {
        Self::Table(table)
    }
}
