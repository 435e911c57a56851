//! The machine that runs programs.
//!
//! No function of Rust calls itself while a program runs: calls, metamethods, `pcall` and coroutines are entries of a list.
//! So a program can be paused between any two instructions, and endless recursion only fills that list.

mod calls;
mod errors;
mod operators;
mod tables;

use std::rc::Rc;

use crate::code::{CONSTANTS, Op, Proto};
use crate::compiler::compile;
use crate::library;
use crate::memory::Meter;
use crate::native::{Call, Maker};
use crate::table::Table;
use crate::task::Task;
use crate::thread::{Frame, Then, Thread};
use crate::value::{Closure, Coroutine, Value};

pub use errors::Error;

/// Instructions between two looks at time and memory.
const ROUND: u64 = 64;

/// A machine that runs one program after the other. They share the global variables.
pub struct Machine {
    pub(crate) meter: Rc<Meter>,
    pub(crate) globals: Table,
    /// The metatable of texts.
    pub(crate) strings: Table,
    pub(crate) thread: Thread,
    /// The threads that wait for a coroutine, innermost last.
    parents: Vec<Parent>,
    /// The library call that has paused.
    paused: Option<Paused>,
    /// The function of threads that have not begun.
    idle: Rc<Closure>,
    /// The values that the owner holds between programs.
    kept: Vec<Value>,
    /// The bytes in use after the latest program was stopped.
    settled: usize,
    is_stopped: bool,
    /// The end of an open list of values.
    top: usize,
    results: Vec<Value>,
    is_over: bool,
    /// True while `pcall` calls a function of Rust, whose errors then have no position.
    hides_place: bool,
    /// The steps since the program began.
    steps: u64,
    pub(crate) settings: library::Settings,
}

/// A thread that has resumed a coroutine.
struct Parent {
    thread: Thread,
    child: Rc<Coroutine>,
    /// The position of the call that resumed it, and the use of its results.
    at: usize,
    then: Then,
    /// True for `coroutine.wrap`, which passes errors on.
    is_wrapped: bool,
}

/// A library call that has paused, with the position of its function, the number of arguments and the use of its results.
struct Paused {
    task: Task,
    at: usize,
    count: usize,
    then: Then,
}

/// A compiled program.
#[derive(Clone)]
pub struct Program(Rc<Proto>);

impl Program {
    /// Returns the program as a function, for other programs.
    pub fn function(&self) -> Value {
        Value::Function(self.closure())
    }

    fn closure(&self) -> Rc<Closure> {
        Closure::new(Rc::clone(&self.0), Box::default())
    }
}

/// The state of a program after some steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// It has ended.
    Done,
    /// It has used all steps. Run it again to continue.
    Paused,
}

/// Functions that the machine's owner offers to programs.
pub trait Host {
    /// Runs the function with this [number](crate::Native::of_host).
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
        let idle = Closure::new(Rc::new(Proto::empty(&meter)), Box::default());
        let mut machine = Self {
            strings: Table::new(0, 1, &meter),
            globals,
            thread: Thread::new(&idle, &meter),
            meter,
            paused: None,
            idle,
            kept: Vec::new(),
            settled: 0,
            is_stopped: true,
            parents: Vec::new(),
            top: 0,
            results: Vec::new(),
            is_over: true,
            hides_place: false,
            steps: 0,
            settings: library::Settings::default(),
        };
        library::install(&mut machine);
        machine
    }

    /// Returns the table of global variables.
    pub const fn globals(&self) -> &Table {
        &self.globals
    }

    /// Returns the metatable of all texts.
    pub const fn strings(&self) -> &Table {
        &self.strings
    }

    /// Returns a maker of texts and tables.
    pub fn maker(&self) -> Maker {
        Maker(Rc::clone(&self.meter))
    }

    /// Protects a value from collections, which empty the tables that neither a global variable nor the program holds.
    pub fn keep(&mut self, value: Value) {
        self.kept.push(value);
    }

    /// Returns the bytes in use.
    pub fn memory(&self) -> usize {
        self.meter.used()
    }

    /// Compiles a program. Errors show `name` and a line.
    pub fn compile(&self, program: &[u8], name: &str) -> Result<Program, String> {
        compile(program, &name.into(), &self.meter).map(Program)
    }

    /// Begins a program that may use this many bytes. `seed` decides what `math.random` returns.
    pub fn begin(&mut self, program: &Program, bytes: usize, seed: u64) {
        self.begin_with(program, &[], bytes, seed);
    }

    /// Begins a program with arguments, which it finds in `...`.
    pub fn begin_with(&mut self, program: &Program, arguments: &[Value], bytes: usize, seed: u64) {
        self.stop();
        self.meter.take_work();
        self.meter.allow(bytes);
        self.settings = library::Settings { random: seed, ..Default::default() };
        (self.is_over, self.is_stopped, self.steps) = (false, false, 0);
        let closure = program.closure();
        self.thread.stack.push(Value::Function(Rc::clone(&closure)));
        self.thread.stack.extend_from_slice(arguments);
        let entered = self.enter(closure, 0, arguments.len(), Then::End);
        debug_assert!(entered.is_ok(), "there is room for the first call");
    }

    /// Ends the program, and frees what it has left. Its results and the value of its error become invalid.
    pub fn stop(&mut self) {
        if std::mem::replace(&mut self.is_stopped, true) {
            return;
        }
        (self.is_over, self.paused, self.top) = (true, None, 0);
        self.results = Vec::new();
        self.parents.clear();
        self.thread.reset(&self.idle);
        self.settings = library::Settings::default();
        // Most programs make no cycle, so everything is free already.
        if self.meter.used() != self.settled {
            self.collect();
            self.settled = self.meter.used();
        }
    }

    /// Runs the program until it has made a number of steps since its begin. A step is one instruction, or work that takes
    /// as long.
    pub fn run(&mut self, host: &mut dyn Host, steps: u64) -> Result<Progress, Error> {
        while !self.is_over {
            if self.steps >= steps {
                return Ok(Progress::Paused);
            }
            let result = match self.paused.take() {
                Some(paused) => self.continue_native(host, paused),
                None => self.execute(host),
            };
            if let Err(error) = result {
                self.recover(host, error)?;
            }
            self.thread.measure();
            // A paused call holds values that a collection does not see. It checks the memory limit itself.
            if self.meter.is_due() && self.paused.is_none() && !self.collect() {
                self.is_over = true;
                return Err(Error::out_of_memory());
            }
            let is_interrupted = self.meter.is_interrupted();
            self.steps = self.steps.saturating_add(ROUND + self.meter.take_work());
            if is_interrupted && !self.is_over && host.wants_pause() {
                return Ok(Progress::Paused);
            }
        }
        Ok(Progress::Done)
    }

    /// Returns the name of the program and the line that runs, as errors show them.
    pub fn place(&self) -> String {
        self.thread.place(0).map(|(source, line)| format!(", on @{source}:{line}.")).unwrap_or_default()
    }

    /// Returns the number of steps since the program began.
    pub const fn steps(&self) -> u64 {
        self.steps
    }

    /// Returns the results of the program that has ended.
    pub fn results(&self) -> &[Value] {
        &self.results
    }

    /// Frees what only refers to itself. Returns false if too much memory is still in use.
    fn collect(&mut self) -> bool {
        // Values above the registers are left from earlier calls.
        let end = self.thread.frame.end().max(self.top);
        self.thread.stack.iter_mut().skip(end).for_each(|value| *value = Value::Nil);
        let mut roots = vec![Value::Table(self.globals.clone()), Value::Table(self.strings.clone())];
        self.thread.add_roots(&mut roots);
        for parent in &self.parents {
            parent.thread.add_roots(&mut roots);
            parent.then.add_roots(&mut roots);
            roots.push(Value::Thread(Rc::clone(&parent.child)));
        }
        roots.extend(self.results.iter().chain(&self.kept).cloned());
        self.meter.collect(roots)
    }

    /// Executes some instructions.
    fn execute(&mut self, host: &mut dyn Host) -> Result<(), Error> {
        for _ in 0..ROUND {
            if self.meter.is_tired() {
                break;
            }
            let frame = &mut self.thread.frame;
            let op = frame.code[frame.pc];
            frame.pc += 1;
            match op {
                Op::Move { to, from } => self.put(to, self.register(from).clone()),
                Op::Constant { to, index } => self.put(to, self.constant(index).clone()),
                Op::Nil { to, count } => (to..to + count).for_each(|to| self.put(to, Value::Nil)),
                Op::Bool { to, value } => self.put(to, Value::Bool(value)),
                Op::Capture { at } => self.capture(at),
                Op::GetCaptured { to, cell } => self.get_captured(to, cell),
                Op::SetCaptured { cell, x } => self.set_captured(cell, x),
                Op::GetOuter { to, index } => self.get_outer(to, index),
                Op::SetOuter { index, x } => self.set_outer(index, x),
                Op::GetGlobal { to, index } => self.get_global(host, to, index)?,
                Op::SetGlobal { x, index } => self.set_global(host, x, index)?,
                Op::Get { to, x, y } => self.get(host, to, x, y)?,
                Op::Set { x, y, z } => self.set(host, x, y, z)?,
                Op::Method { to, x, y } => self.method(host, to, x, y)?,
                Op::Add { to, x, y } => self.arithmetic(host, to, (x, y), |x, y| x + y, "__add")?,
                Op::Subtract { to, x, y } => self.arithmetic(host, to, (x, y), |x, y| x - y, "__sub")?,
                Op::Multiply { to, x, y } => self.arithmetic(host, to, (x, y), |x, y| x * y, "__mul")?,
                Op::Divide { to, x, y } => self.arithmetic(host, to, (x, y), |x, y| x / y, "__div")?,
                Op::Modulo { to, x, y } => self.arithmetic(host, to, (x, y), operators::modulo, "__mod")?,
                Op::Power { to, x, y } => self.arithmetic(host, to, (x, y), libm::pow, "__pow")?,
                Op::Negate { to, x } => self.arithmetic(host, to, (x, x), |x, _| -x, "__unm")?,
                Op::Not { to, x } => self.put(to, Value::Bool(!self.operand(x).is_true())),
                Op::Length { to, x } => self.length(to, x)?,
                Op::Concat { to, from, count } => self.concat(host, to, from, count)?,
                Op::Jump { to } => self.thread.frame.pc = to as usize,
                Op::If { at, is, to } => self.jump_if(at, is, to),
                Op::Equal { x, y, is } => self.equal(host, x, y, is)?,
                Op::Less { x, y, is } => self.less(host, x, y, is)?,
                Op::LessEqual { x, y, is } => self.less_equal(host, x, y, is)?,
                Op::Call { at, arguments, results } => self.call_at(host, at, arguments, results)?,
                Op::TailCall { at, arguments } => self.tail_call(host, at, arguments)?,
                Op::Return { at, count } => {
                    self.give_back(host, at, count)?;
                    if self.is_over {
                        return Ok(());
                    }
                }
                Op::Varargs { to, count } => self.varargs(to, count),
                Op::ForBegin { at, to } => self.for_begin(at, to)?,
                Op::ForNext { at, to } => self.for_next(at, to),
                Op::ForCall { at, results } => self.for_call(host, at, results)?,
                Op::ForTest { at, to } => self.for_test(at, to),
                Op::Table { to, list, entries } => self.new_table(to, list, entries),
                Op::Extend { at, count, first } => self.extend(at, count, first),
                Op::Function { to, index } => self.new_function(to, index),
            }
        }
        Ok(())
    }

    #[inline]
    fn jump_if(&mut self, at: u8, is: bool, to: u32) {
        if self.register(at).is_true() == is {
            self.thread.frame.pc = to as usize;
        }
    }

    #[inline]
    fn register(&self, at: u8) -> &Value {
        &self.thread.stack[self.thread.frame.base + usize::from(at)]
    }

    #[inline]
    fn put(&mut self, to: u8, value: Value) {
        let at = self.thread.frame.base + usize::from(to);
        self.thread.stack[at] = value;
    }

    #[inline]
    fn constant(&self, index: u32) -> &Value {
        &self.thread.frame.closure.proto.constants[index as usize]
    }

    /// Returns the value of a register or constant.
    #[inline]
    fn operand(&self, x: u16) -> &Value {
        if x < CONSTANTS { self.register(x as u8) } else { self.constant((x - CONSTANTS).into()) }
    }
}

impl Drop for Machine {
    /// Frees the global variables too, which refer to themselves.
    fn drop(&mut self) {
        self.stop();
        self.meter.collect(Vec::new());
    }
}

impl Frame {
    /// Skips the next instruction.
    fn skip(&mut self) {
        self.pc += 1;
    }
}
