//! The virtual machine.
//!
//! The interpreter does not recurse: calls, metamethods, `pcall` and coroutines are entries of an explicit stack.
//! So a program can be paused between any two instructions, and endless recursion only fills that stack.
//!
//! A *frame* here is a call frame. The *meter* counts the machine's memory, and its steps outside instructions.

mod calls;
mod errors;
mod fast;
mod names;
mod operators;
mod tables;

use std::rc::Rc;

use crate::code::{FIRST_CONSTANT, Op, Proto};
use crate::compiler::compile;
use crate::library;
use crate::memory::Meter;
use crate::native::{Call, Factory};
use crate::syntax_error::CompileError;
use crate::table::Table;
use crate::thread::{Continuation, Paused, Thread};
use crate::value::{Closure, Coroutine, Status, Value};

pub use errors::Error;
pub(crate) use names::Event;
use names::Names;

/// Number of instructions between two checks of the time and memory limits.
const BATCH_SIZE: i64 = 1024;

/// A Lua virtual machine. It runs programs one after another, and they share the global variables.
#[expect(
    clippy::struct_excessive_bools,
    reason = "they do not depend on each other"
)]
pub struct Machine {
    pub(crate) shared: Shared,
    /// The running thread.
    pub(crate) thread: Thread,
    /// The threads that wait for a coroutine, innermost last.
    parents: Vec<Parent>,
    /// The library call to poll in place of the next instruction.
    paused: Option<Box<Paused>>,
    /// The empty function in the bottom frame of every thread. Partial applications, which `bind` creates, share its
    /// prototype.
    idle: Rc<Closure>,
    /// The values that the host keeps between programs.
    kept: Vec<Value>,
    /// The bytes in use after the last collection in [`stop`](Self::stop). More than that can mean cycles.
    baseline: usize,
    /// True if [`stop`](Self::stop) has cleaned up after the latest program.
    is_stopped: bool,
    /// True if the programs [share state](Self::keep_state).
    keeps_state: bool,
    /// The end of a variable-length list of values on the stack.
    top: usize,
    results: Vec<Value>,
    /// True if the program has returned, failed or been stopped.
    is_finished: bool,
    /// True while `pcall` directly calls a native function, whose error messages then have no source location.
    hides_location: bool,
    /// The steps since the program began.
    steps: u64,
    pub(crate) settings: library::Settings,
}

/// The parts of a machine that all its threads use.
pub(crate) struct Shared {
    pub(crate) meter: Rc<Meter>,
    pub(crate) globals: Table,
    /// The metatable of strings.
    pub(crate) string_metatable: Table,
    pub(crate) names: Names,
}

/// A thread that has resumed a coroutine.
struct Parent {
    thread: Box<Thread>,
    child: Rc<Coroutine>,
    /// The position of the call that resumed it, and its continuation.
    at: usize,
    then: Continuation,
    /// True for `coroutine.wrap`, which passes errors on.
    is_wrapped: bool,
}

/// A compiled program.
#[derive(Clone)]
pub struct Program(Rc<Closure>);

impl Program {
    /// Returns the program as a function, for other programs.
    pub fn function(&self) -> Value {
        Value::Function(Rc::clone(&self.0))
    }
}

/// The state of a program after some steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// It has ended.
    Done,
    /// It has used its steps, or the host [wants a pause](Host::wants_pause). Run it again to continue.
    Paused,
}

/// Functions that the embedding application offers to programs.
pub trait Host {
    /// Runs the function with this [number](crate::Native::host).
    fn call(&mut self, function: u8, call: &mut Call<'_>) -> Result<(), Error>;

    /// Returns true if the program must pause although it has steps left. Asked after [`Call::interrupt`].
    fn wants_pause(&self) -> bool {
        false
    }
}

impl Machine {
    /// Creates a machine with the libraries of Lua. `seed` is a secret number for the hashes of tables.
    pub fn new(seed: u64) -> Self {
        let meter = Meter::new(seed);
        meter.allow(usize::MAX);
        let globals = Table::new(0, 64, &meter);
        let string_metatable = Table::new(0, 1, &meter);
        let idle = Closure::new(Rc::new(Proto::empty(&meter)), Box::default());

        let mut machine = Self {
            thread: Thread::new(&idle, &meter),
            shared: Shared {
                globals,
                string_metatable,
                names: Names::new(&meter),
                meter,
            },
            paused: None,
            idle,
            kept: Vec::new(),
            baseline: 0,
            is_stopped: true,
            keeps_state: false,
            parents: Vec::new(),
            top: 0,
            results: Vec::new(),
            is_finished: true,
            hides_location: false,
            steps: 0,
            settings: library::Settings::default(),
        };

        library::install(&mut machine);
        machine
    }

    /// Returns the table of global variables.
    pub const fn globals(&self) -> &Table {
        &self.shared.globals
    }

    /// Returns the metatable of all strings.
    pub const fn string_metatable(&self) -> &Table {
        &self.shared.string_metatable
    }

    /// Returns a factory of strings and tables.
    pub fn factory(&self) -> Factory {
        Factory(Rc::clone(&self.shared.meter))
    }

    /// Interns a string permanently, for use as a key of a library. Programs that are compiled later use the
    /// same object, and tables find such keys fastest.
    pub fn name(&self, name: &str) -> Value {
        self.shared.names.all().intern(name.as_bytes()).into()
    }

    /// Adds a value to the roots of the cycle collector. Otherwise a collection empties every table that
    /// neither a global variable nor the running program can reach.
    pub fn keep(&mut self, value: Value) {
        self.kept.push(value);
    }

    /// Enables state that outlives a program, for programs that share [kept](Self::keep) values. The
    /// settings of `cjson` then persist too. Cycles are freed only after memory use has grown by half,
    /// because a collection visits all values.
    pub const fn keep_state(&mut self) {
        self.keeps_state = true;
    }

    /// Returns the bytes in use.
    pub fn memory(&self) -> usize {
        self.shared.meter.used()
    }

    /// Compiles a program. Errors show `name` and a line.
    pub fn compile(&self, program: &[u8], name: &str) -> Result<Program, CompileError> {
        let proto = compile(
            program,
            &name.into(),
            self.shared.names.all(),
            &self.shared.meter,
        )?;
        Ok(Program(Closure::new(proto, Box::default())))
    }

    /// Stops the previous program, and prepares this one for [`run`](Self::run).
    ///
    /// The program may allocate `bytes` more than is in use now. `seed` is the initial state of `math.random`.
    pub fn begin(&mut self, program: &Program, bytes: usize, seed: u64) {
        self.begin_with(program, &[], bytes, seed);
    }

    /// Like [`begin`](Self::begin), but passes arguments, which the program receives as `...`.
    pub fn begin_with(&mut self, program: &Program, arguments: &[Value], bytes: usize, seed: u64) {
        self.stop();
        self.shared.meter.take_work();
        self.shared.meter.allow(bytes);
        self.settings.random = seed;
        self.is_finished = false;
        self.is_stopped = false;
        self.steps = 0;

        self.thread.stack.push(Value::Nil);
        self.thread.stack.extend_from_slice(arguments);
        let entered = self.enter(Rc::clone(&program.0), 0, arguments.len(), Continuation::End);
        debug_assert!(entered.is_ok(), "there is room for the first call");
    }

    /// Ends the program, and frees its stack and its unreachable cycles. Tables in its results or its error value may
    /// be emptied, so read them first.
    pub fn stop(&mut self) {
        if std::mem::replace(&mut self.is_stopped, true) {
            return;
        }

        self.is_finished = true;
        self.paused = None;
        self.top = 0;
        self.results.clear();
        self.results.shrink_to(1);
        while let Some(parent) = self.parents.pop() {
            parent.child.status.set(Status::Dead);
        }
        self.shared.meter.mailbox.borrow_mut().clear();
        self.thread.reset();

        let used = self.shared.meter.used();
        let is_collection_due = if self.keeps_state {
            self.settings.json.chosen = None;
            self.baseline = self.baseline.min(used);
            used - self.baseline > self.baseline / 2
        } else {
            self.settings = library::Settings::default();
            // Most programs make no cycle, so everything is free already.
            used != self.baseline
        };
        if is_collection_due {
            self.collect();
            self.baseline = self.shared.meter.used();
        }
    }

    /// Runs the program until it ends, or until its [total steps](Self::steps) reach `steps`. The limit is checked
    /// between batches of instructions, so it can be exceeded.
    ///
    /// An error that the program does not catch ends the program.
    pub fn run(&mut self, host: &mut dyn Host, steps: u64) -> Result<Progress, Error> {
        while !self.is_finished {
            if self.steps >= steps {
                return Ok(Progress::Paused);
            }

            if let Err(error) = self.run_batch(host) {
                self.unwind(host, error)?;
            }
            self.thread.report_size();

            // A paused call holds values that a collection does not see. It checks the memory limit itself.
            if self.shared.meter.is_collection_due() && self.paused.is_none() && !self.collect() {
                self.is_finished = true;
                return Err(Error::out_of_memory());
            }

            let is_interrupted = self.shared.meter.is_interrupted();
            self.steps = self.steps.saturating_add(1 + self.shared.meter.take_work());
            if is_interrupted && !self.is_finished && host.wants_pause() {
                return Ok(Progress::Paused);
            }
        }
        Ok(Progress::Done)
    }

    /// Returns the current source location as a suffix for an error message, such as `, on @name:3.`, or an empty
    /// string if no function is running.
    pub fn location_suffix(&self) -> String {
        self.thread
            .location(0)
            .map(|(source, line)| format!(", on @{source}:{line}."))
            .unwrap_or_default()
    }

    /// Returns the number of steps since the program began.
    pub const fn steps(&self) -> u64 {
        self.steps
    }

    /// Returns the results of the program that has ended.
    pub fn results(&self) -> &[Value] {
        &self.results
    }

    /// Frees unreachable cycles. Returns false if memory use is still above the limit.
    fn collect(&mut self) -> bool {
        // Values above the registers are stale, and must not keep objects alive.
        let end = self.thread.frame().registers_end().max(self.top);
        self.thread
            .stack
            .iter_mut()
            .skip(end)
            .for_each(|value| *value = Value::Nil);

        let Shared {
            globals,
            string_metatable,
            names,
            ..
        } = &self.shared;
        let mut roots = Vec::from(
            [globals, string_metatable, names.all()].map(|table| Value::Table(table.clone())),
        );
        self.thread.add_roots(&mut roots);
        for parent in &self.parents {
            parent.thread.add_roots(&mut roots);
            parent.then.add_roots(&mut roots);
            roots.push(Value::Thread(Rc::clone(&parent.child)));
        }
        roots.extend(self.results.iter().chain(&self.kept).cloned());

        self.shared.meter.collect(roots)
    }

    /// Executes up to [`BATCH_SIZE`] instructions. Stops early at an error, at the end of the program, or when the
    /// meter is out of fuel.
    fn run_batch(&mut self, host: &mut dyn Host) -> Result<(), Error> {
        let mut fuel = BATCH_SIZE;
        let mut result = Ok(());
        while result.is_ok() && !self.is_finished && !self.shared.meter.is_out_of_fuel() {
            if let Some(paused) = self.paused.take() {
                result = self.continue_native(host, paused);
                continue;
            }
            result = match fast::run(&mut self.thread, &self.shared, &mut fuel) {
                None => break,
                Some(Op::Call {
                    at,
                    arguments,
                    results,
                }) => self.call_at(host, at, arguments, results),
                Some(Op::ForCall { at, results }) => self.for_call(host, at, results),
                Some(Op::Return { at, count }) => self.return_from_call(host, at, count),
                Some(other) => self.execute_slow(host, other),
            };
        }

        self.steps = self.steps.saturating_add((BATCH_SIZE - fuel) as u64);
        result
    }

    /// Executes an instruction that the [inner loop](fast) cannot handle.
    #[inline(never)]
    fn execute_slow(&mut self, host: &mut dyn Host, op: Op) -> Result<(), Error> {
        match op {
            Op::Capture { at } => self.capture(at),
            Op::GetGlobal { to, index } => self.get_global(host, to, index)?,
            Op::SetGlobal { x, index } => self.set_global(host, x, index)?,
            Op::Get { to, x, y } => self.get(host, to, x, y)?,
            Op::Set { x, y, z } => self.set(host, x, y, z)?,
            Op::Method { to, x, y } => self.method(host, to, x, y)?,
            Op::Add { to, x, y } => self.arithmetic(host, to, (x, y), |x, y| x + y, Event::Add)?,
            Op::Subtract { to, x, y } => {
                self.arithmetic(host, to, (x, y), |x, y| x - y, Event::Sub)?;
            }
            Op::Multiply { to, x, y } => {
                self.arithmetic(host, to, (x, y), |x, y| x * y, Event::Mul)?;
            }
            Op::Divide { to, x, y } => {
                self.arithmetic(host, to, (x, y), |x, y| x / y, Event::Div)?;
            }
            Op::Modulo { to, x, y } => {
                self.arithmetic(host, to, (x, y), operators::modulo, Event::Mod)?;
            }
            Op::Power { to, x, y } => {
                self.arithmetic(host, to, (x, y), operators::power, Event::Pow)?;
            }
            Op::Negate { to, x } => self.arithmetic(host, to, (x, x), |x, _| -x, Event::Unm)?,
            Op::Length { x, .. } => {
                return Err(self.wrong_operand("get length of", 0, self.operand(x)));
            }
            Op::Concat { to, from, count } => self.concat(host, to, from, count)?,
            Op::Equal { x, y, expected } => self.equal(host, x, y, expected)?,
            Op::Less { x, y, expected } => self.compare(host, x, y, Event::Lt, expected)?,
            Op::LessEqual { x, y, expected } => self.compare(host, x, y, Event::Le, expected)?,
            Op::TailCall { at, arguments } => self.tail_call(host, at, arguments)?,
            Op::Varargs { to, count } => self.varargs(to, count),
            Op::ArgTable { to } => self.new_arg_table(to),
            Op::ForBegin { at, to } => self.for_begin(at, to)?,
            Op::Table {
                to,
                list,
                entries,
                is_open,
            } => self.new_table(to, list, entries, is_open),
            Op::Extend { at, count, first } => self.extend(at, count, first),
            Op::Function { to, index } => self.new_function(to, index),
            other => debug_assert!(false, "the inner loop executes {other:?}"),
        }
        Ok(())
    }

    #[inline]
    fn register(&self, at: u8) -> &Value {
        &self.thread.stack[self.thread.frame().base + usize::from(at)]
    }

    /// Takes the value of a register that is not read again.
    #[inline]
    fn take(&mut self, at: u8) -> Value {
        let at = self.thread.frame().base + usize::from(at);
        self.thread.stack[at].take()
    }

    /// Writes a register of the innermost call.
    fn put(&mut self, to: u8, value: Value) {
        let at = self.thread.frame().base + usize::from(to);
        self.thread.stack[at].set(value);
    }

    #[inline]
    fn constant(&self, index: u32) -> &Value {
        &self.thread.frame().closure.proto.constants[index as usize]
    }

    /// Returns the value of a register or constant.
    #[inline]
    fn operand(&self, x: u16) -> &Value {
        if x < FIRST_CONSTANT {
            self.register(x as u8)
        } else {
            self.constant((x - FIRST_CONSTANT).into())
        }
    }
}

impl Drop for Machine {
    /// Also frees the global variables, which form a cycle through `_G`.
    fn drop(&mut self) {
        self.stop();
        self.shared.meter.collect(Vec::new());
    }
}
