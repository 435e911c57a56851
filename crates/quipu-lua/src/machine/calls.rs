//! Calls, returns and coroutines.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use super::{Error, Host, Machine, Parent, Paused};
use crate::code::ALL;
use crate::memory::Charge;
use crate::native::{Call, Kind, Native};
use crate::number::steps_to_show;
use crate::task::Task;
use crate::thread::{Frame, Then, Thread};
use crate::value::{Closure, Coroutine, Status, Value};

/// Most calls inside each other, as in Lua.
const CALLS: usize = 20_000;

/// Most values on a stack.
const STACK: usize = 1 << 20;

/// Most coroutines that have resumed each other.
const COROUTINES: usize = 200;

/// Most functions of Rust that call each other directly, such as `pcall(pcall, ...)`, as in Lua.
const MAX_NATIVE_CALLS: usize = 200;

/// The steps of a call of a function of Rust, beside one for each argument and result.
const NATIVE_STEPS: usize = 2;

/// A call: the function's position, the number of arguments, and the use of the results.
type Prepared = (usize, usize, Then);

impl Machine {
    pub(super) fn call_at(
        &mut self,
        host: &mut dyn Host,
        at: u8,
        arguments: u8,
        results: u8,
    ) -> Result<(), Error> {
        let (at, count) = self.called(at, arguments);
        let then = Then::Store { to: at, count: results };
        if let Value::Function(closure) = &self.thread.stack[at] {
            return self.enter(Rc::clone(closure), at, count, then);
        }
        self.call(host, at, count, then)
    }

    /// Returns the position of a function, and the number of its arguments.
    fn called(&self, at: u8, arguments: u8) -> (usize, usize) {
        let at = self.thread.frame.base + usize::from(at);
        (at, if arguments == ALL { self.top - at - 1 } else { arguments.into() })
    }

    pub(super) fn tail_call(&mut self, host: &mut dyn Host, at: u8, arguments: u8) -> Result<(), Error> {
        let (at, count) = self.called(at, arguments);
        // Functions of this crate are no replacement: errors show the line of their caller.
        let closure = match &self.thread.stack[at] {
            Value::Function(closure) if !closure.proto.source.is_empty() => closure,
            _ => return self.call(host, at, count, Then::Store { to: at, count: ALL }),
        };
        let (closure, to) = (Rc::clone(closure), self.thread.frame.base - 1);
        self.meter.count(count / 4);
        (0..=count).for_each(|index| self.thread.stack[to + index] = self.thread.stack[at + index].take());
        let then = self.thread.leave().map_or(Then::End, |frame| frame.then);
        self.enter(closure, to, count, then)
    }

    /// Begins a call of a function of Lua. Its arguments become its first registers.
    pub(super) fn enter(
        &mut self,
        closure: Rc<Closure>,
        at: usize,
        count: usize,
        then: Then,
    ) -> Result<(), Error> {
        let (base, parameters) = (at + 1, usize::from(closure.proto.parameters));
        let has_varargs = closure.proto.has_varargs;
        let frame = Frame::new(closure, base, then);
        let thread = &mut self.thread;
        if thread.callers.len() >= CALLS || frame.end() > STACK {
            return Err(self.fault("stack overflow"));
        }
        if thread.stack.len() < frame.end() {
            thread.stack.resize(frame.end(), Value::Nil);
        }
        thread.callers.push(std::mem::replace(&mut thread.frame, frame));
        if count < parameters {
            thread.stack[base + count..base + parameters].fill(Value::Nil);
        } else if has_varargs && count > parameters {
            thread.frame.rest = thread.stack[base + parameters..base + count].to_vec();
            thread.frame.rest_size = Some(Charge::new(size_of_val(&*thread.frame.rest), &self.meter));
        }
        Ok(())
    }

    /// Calls any value, with the arguments after it.
    pub(super) fn call(
        &mut self,
        host: &mut dyn Host,
        mut at: usize,
        mut count: usize,
        mut then: Then,
    ) -> Result<(), Error> {
        for _ in 0..MAX_NATIVE_CALLS {
            let native = match &self.thread.stack[at] {
                Value::Native(native) => *native,
                Value::Function(closure) => return self.enter(Rc::clone(closure), at, count, then),
                other => {
                    let function = self.event(other, "__call");
                    if !matches!(function, Value::Function(_) | Value::Native(_)) {
                        let error = self.wrong_operand("call", 0, &other.clone());
                        return self.fail(host, then, error);
                    }
                    self.meter.count((self.thread.stack.len() - at) / 16);
                    self.thread.stack.insert(at, function);
                    count += 1;
                    continue;
                }
            };
            let result = match native.kind {
                Kind::Plain(_) | Kind::Host(_) => return self.call_native(host, native, at, count, then),
                Kind::Resume => return self.resume(host, at, count, then, false),
                Kind::Wrapped => return self.resume(host, at, count, then, true),
                Kind::Yield => return self.suspend(host, at, count, then),
                Kind::Pcall => Ok(Some(self.protect(at, count, then))),
                Kind::Xpcall => self.protect_with(at, count, then),
                Kind::ToString => self.show(host, at, count, then)?,
            };
            match result {
                Ok(Some(next)) => (at, count, then) = next,
                Ok(None) => return Ok(()),
                Err((then, error)) => return self.fail(host, then, error),
            }
        }
        let error = Error::new(self.maker().text(b"C stack overflow"));
        self.fail(host, then, error)
    }

    fn call_native(
        &mut self,
        host: &mut dyn Host,
        native: &'static Native,
        at: usize,
        count: usize,
        then: Then,
    ) -> Result<(), Error> {
        let mut call = self.begin_native(native.name, at, count, &then);
        let result = match native.kind {
            Kind::Host(number) => host.call(number, &mut call),
            Kind::Plain(run) => run(&mut call),
            _ => Ok(()),
        };
        let outcome = result.map(|()| (call.results, call.paused));
        self.end_native(host, (at, count, then), outcome)
    }

    /// Continues the library call that has paused.
    pub(super) fn continue_native(&mut self, host: &mut dyn Host, paused: Paused) -> Result<(), Error> {
        let Paused { task, at, count, then } = paused;
        let mut call = self.begin_native("", at, count, &then);
        let outcome = call.poll(task).map(|()| (call.results, call.paused));
        self.end_native(host, (at, count, then), outcome)
    }

    #[inline]
    fn begin_native(&mut self, name: &'static str, at: usize, count: usize, then: &Then) -> Call<'_> {
        self.hides_place = matches!(then, Then::Protected { .. });
        Call { machine: self, name, first: at + 1, count, results: 0, paused: None }
    }

    /// Uses the outcome of a function of Rust: the number of its results, or the task that will give them.
    #[inline]
    fn end_native(
        &mut self,
        host: &mut dyn Host,
        (at, count, then): Prepared,
        outcome: Result<(usize, Option<Task>), Error>,
    ) -> Result<(), Error> {
        self.hides_place = false;
        self.meter.count(NATIVE_STEPS + count);
        match outcome {
            Ok((results, None)) => {
                self.meter.count(results);
                self.finish(host, at + 1 + count, results, then)
            }
            // The meter is tired, so no instruction runs before the task continues.
            Ok((_, Some(task))) => {
                self.paused = Some(Paused { task, at, count, then });
                Ok(())
            }
            Err(error) => self.fail(host, then, error),
        }
    }

    /// Calls a function with arguments that are not on the stack yet.
    pub(super) fn call_event<const N: usize>(
        &mut self,
        host: &mut dyn Host,
        function: Value,
        arguments: [Value; N],
        then: Then,
    ) -> Result<(), Error> {
        let at = self.thread.frame.end();
        self.thread.write(at, function);
        (at + 1..).zip(arguments).for_each(|(at, argument)| self.thread.write(at, argument));
        self.call(host, at, N, then)
    }

    pub(super) fn give_back(&mut self, host: &mut dyn Host, at: u8, count: u8) -> Result<(), Error> {
        let from = self.thread.frame.base + usize::from(at);
        let count = if count == ALL { self.top - from } else { count.into() };
        match self.thread.leave() {
            Some(frame) => self.finish(host, from, count, frame.then),
            None => Ok(()),
        }
    }

    /// Uses the results of a call.
    pub(super) fn finish(
        &mut self,
        host: &mut dyn Host,
        mut from: usize,
        mut count: usize,
        mut then: Then,
    ) -> Result<(), Error> {
        loop {
            match then {
                Then::Store { to, count: wanted } => {
                    self.store(from, count, to, wanted);
                    return Ok(());
                }
                Then::Compare { is } => {
                    if (count > 0 && self.thread.stack[from].is_true()) != is {
                        self.thread.frame.skip();
                    }
                    return Ok(());
                }
                Then::Concat { to, from: first, count: parts } => {
                    let at = self.thread.frame.base + usize::from(first + parts - 1);
                    self.store(from, count, at, 1);
                    return self.concat(host, to, first, parts);
                }
                Then::Ignore => return Ok(()),
                Then::Protected { then: inner, .. } => {
                    from -= 1;
                    count += 1;
                    self.thread.write(from, Value::Bool(true));
                    then = *inner;
                }
                Then::Handled { at, then: inner } => {
                    let value = if count > 0 { self.thread.stack[from].take() } else { Value::Nil };
                    self.thread.write(at, Value::Bool(false));
                    self.thread.write(at + 1, value);
                    (from, count, then) = (at, 2, *inner);
                }
                Then::End => return self.end(host, from, count),
            }
        }
    }

    /// Moves results down to their place.
    #[inline]
    fn store(&mut self, from: usize, count: usize, to: usize, wanted: u8) {
        let wanted = if wanted == ALL {
            self.top = to + count;
            self.meter.count(count / 4);
            count
        } else {
            wanted.into()
        };
        for index in 0..wanted {
            let value = if index < count { self.thread.stack[from + index].take() } else { Value::Nil };
            self.thread.write(to + index, value);
        }
    }

    /// Ends a thread with its results.
    fn end(&mut self, host: &mut dyn Host, from: usize, count: usize) -> Result<(), Error> {
        let results: Vec<Value> =
            self.thread.stack.get_mut(from..from + count).into_iter().flatten().map(Value::take).collect();
        let Some(parent) = self.parents.pop() else {
            self.results = results;
            self.is_over = true;
            return Ok(());
        };
        parent.child.status.set(Status::Dead);
        self.thread = parent.thread;
        self.wake();
        self.deliver(host, parent.at, results, parent.then, parent.is_wrapped)
    }

    /// Marks the coroutine that runs again.
    pub(super) fn wake(&self) {
        if let Some(parent) = self.parents.last() {
            parent.child.status.set(Status::Running);
        }
    }

    /// Gives values to the call that has resumed a coroutine.
    fn deliver(
        &mut self,
        host: &mut dyn Host,
        at: usize,
        values: Vec<Value>,
        then: Then,
        is_wrapped: bool,
    ) -> Result<(), Error> {
        let count = values.len();
        self.meter.count(count);
        self.thread.write(at, Value::Bool(true));
        (at + 1..).zip(values).for_each(|(at, value)| self.thread.write(at, value));
        let skipped = usize::from(is_wrapped);
        self.finish(host, at + skipped, count + 1 - skipped, then)
    }

    fn resume(
        &mut self,
        host: &mut dyn Host,
        at: usize,
        count: usize,
        then: Then,
        is_wrapped: bool,
    ) -> Result<(), Error> {
        let child = match self.thread.stack.get(at + 1) {
            Some(Value::Thread(child)) if count > 0 => Rc::clone(child),
            _ => {
                let error = self.fault_at(b"bad argument #1 to 'resume' (coroutine expected)", 0);
                return self.fail(host, then, error);
            }
        };
        let thread = child.thread.take().filter(|_| self.parents.len() < COROUTINES);
        let Some(thread) = thread else {
            let state = if child.status.get() == Status::Dead { "dead" } else { "non-suspended" };
            let text = format!("cannot resume {state} coroutine");
            if is_wrapped {
                let error = self.fault(&text);
                return self.fail(host, then, error);
            }
            self.thread.write(at, Value::Bool(false));
            let text = self.maker().text(text.as_bytes());
            self.thread.write(at + 1, text);
            return self.finish(host, at, 2, then);
        };
        if let Some(parent) = self.parents.last() {
            parent.child.status.set(Status::Normal);
        }
        child.status.set(Status::Running);
        let arguments = self.thread.stack[at + 2..=at + count].to_vec();
        self.meter.count(count);
        self.thread.measure();
        let parent = std::mem::replace(&mut self.thread, thread);
        self.parents.push(Parent { thread: parent, child, at, then, is_wrapped });
        let waiting = self.thread.waiting.take();
        let (at, then) = waiting.unwrap_or((0, Then::End));
        let count = arguments.len();
        (at + 1..).zip(arguments).for_each(|(at, argument)| self.thread.write(at, argument));
        if matches!(then, Then::End) {
            return self.call(host, at, count, then);
        }
        self.finish(host, at + 1, count, then)
    }

    fn suspend(&mut self, host: &mut dyn Host, at: usize, count: usize, then: Then) -> Result<(), Error> {
        let Some(parent) = self.parents.pop() else {
            let error = Error::new(self.maker().text(b"attempt to yield across metamethod/C-call boundary"));
            return self.fail(host, then, error);
        };
        let values = self.thread.stack[at + 1..=at + count].to_vec();
        self.thread.waiting = Some((at, then));
        self.thread.measure();
        let thread = std::mem::replace(&mut self.thread, parent.thread);
        *parent.child.thread.borrow_mut() = Some(thread);
        parent.child.status.set(Status::Suspended);
        self.wake();
        self.deliver(host, parent.at, values, parent.then, parent.is_wrapped)
    }

    /// Creates a coroutine that will call a function of Lua.
    pub(crate) fn new_coroutine(&self, function: Value) -> Value {
        let mut thread = Thread::new(&self.idle, &self.meter);
        thread.stack.push(function);
        thread.measure();
        let coroutine = Rc::new(Coroutine {
            thread: RefCell::new(Some(thread)),
            status: Cell::new(Status::Suspended),
            round: Cell::new(0),
            size: Charge::new(size_of::<Coroutine>(), &self.meter),
        });
        self.meter.add_coroutine(&coroutine);
        Value::Thread(coroutine)
    }

    /// Returns the coroutine that runs.
    pub(crate) fn running(&self) -> Option<&Rc<Coroutine>> {
        self.parents.last().map(|parent| &parent.child)
    }

    fn protect(&mut self, at: usize, count: usize, then: Then) -> Prepared {
        if count == 0 {
            self.thread.write(at + 1, Value::Nil);
        }
        let then = Then::Protected { at, handler: Value::Nil, then: Box::new(then) };
        (at + 1, count.saturating_sub(1), then)
    }

    fn protect_with(&self, at: usize, count: usize, then: Then) -> Result<Option<Prepared>, (Then, Error)> {
        if count < 2 {
            return Err((then, self.fault_at(b"bad argument #2 to 'xpcall' (value expected)", 0)));
        }
        let handler = self.thread.stack[at + 2].clone();
        Ok(Some((at + 1, 0, Then::Protected { at, handler, then: Box::new(then) })))
    }

    /// Prepares `tostring`, which can call a metamethod.
    fn show(
        &mut self,
        host: &mut dyn Host,
        at: usize,
        count: usize,
        then: Then,
    ) -> Result<Result<Option<Prepared>, (Then, Error)>, Error> {
        if count == 0 {
            return Ok(Err((then, self.fault_at(b"bad argument #1 to 'tostring' (value expected)", 0))));
        }
        let value = self.thread.stack[at + 1].clone();
        let function = self.event(&value, "__tostring");
        if function.is_nil() {
            let text = match value {
                Value::Text(_) => value,
                other => {
                    self.meter.count(steps_to_show(&other));
                    self.maker().text(other.to_string().as_bytes())
                }
            };
            self.thread.write(at, text);
            return self.finish(host, at, 1, then).map(|()| Ok(None));
        }
        self.thread.write(at, function);
        Ok(Ok(Some((at, 1, then))))
    }
}
