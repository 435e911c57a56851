//! Calls, returns and coroutines.
//!
//! No function here runs a Lua function to completion. A call pushes a frame together with its [`Continuation`], and
//! returns to the interpreter loop. In this file, `at` is the stack position of the called function, `count` the number
//! of arguments or results, and `then` the continuation. A `u8` position is a register of the innermost call instead.
//!
//! A *native* function is written in Rust. A *bound* function is a native one with some arguments already given.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use super::{Error, Event, Host, Machine, Parent};
use crate::code::{ALL, Proto};
use crate::job::Job;
use crate::memory::Charge;
use crate::native::{Call, Kind, Native};
use crate::number::formatting_steps;
use crate::text::Text;
use crate::thread::{
    Continuation, Frame, MAX_CALL_DEPTH, MAX_STACK_LEN, NOT_STORED, Paused, Protection, Thread,
};
use crate::value::{Closure, Coroutine, Status, Value};

/// Maximum nesting depth of coroutines.
const MAX_COROUTINE_DEPTH: usize = 200;

/// Maximum depth of direct calls between native functions, such as `pcall(pcall, ...)`, as in Lua.
const MAX_NATIVE_CALLS: usize = 200;

/// The steps of a call of a native function, besides one for each argument and result.
const NATIVE_STEPS: usize = 2;

/// A call: the function's position, the number of arguments, and its continuation.
type Prepared = (usize, usize, Continuation);

impl Machine {
    /// Executes [`Op::Call`](crate::code::Op::Call).
    #[inline]
    pub(super) fn call_at(
        &mut self,
        host: &mut dyn Host,
        at: u8,
        arguments: u8,
        results: u8,
    ) -> Result<(), Error> {
        let (at, count) = self.locate_call(at, arguments);
        self.call_stored(host, at, count, results)
    }

    /// Calls the value at `at`. The first `results` results replace it and the values after it.
    #[inline(never)]
    fn call_stored(
        &mut self,
        host: &mut dyn Host,
        at: usize,
        mut count: usize,
        results: u8,
    ) -> Result<(), Error> {
        if let Some(closure) = self.thread.stack[at].take_function() {
            if !closure.proto.is_bound {
                let then = Continuation::Store {
                    to: at,
                    count: results,
                };
                return self.enter(closure, at, count, then);
            }
            count = self.unbind(&closure, at, count);
        }

        match self.thread.stack[at] {
            Value::Native(
                native @ Native {
                    kind: Kind::Plain(_) | Kind::Host(_),
                    ..
                },
            ) => self.call_plain(host, native, at, count, results),
            _ => self.call(
                host,
                at,
                count,
                Continuation::Store {
                    to: at,
                    count: results,
                },
            ),
        }
    }

    /// Calls a native function from a call instruction. This is the fast path of
    /// [`call_native`](Self::call_native).
    #[inline]
    fn call_plain(
        &mut self,
        host: &mut dyn Host,
        native: &Native,
        at: usize,
        count: usize,
        wanted: u8,
    ) -> Result<(), Error> {
        let mut call = Call {
            machine: self,
            name: native.name,
            first: at + 1,
            count,
            results: 0,
            paused: None,
        };
        let result = native.run(host, &mut call);
        let Call {
            results, paused, ..
        } = call;
        self.shared.meter.add_steps(NATIVE_STEPS + count + results);
        result?;

        if let Some(job) = paused {
            let then = Continuation::Store {
                to: at,
                count: wanted,
            };
            return self.park_job(
                host,
                Box::new(Paused {
                    job,
                    at,
                    count,
                    then,
                }),
            );
        }

        self.store_results(at + 1 + count, results, at, wanted);
        Ok(())
    }

    /// Converts the operands of a call instruction to the function's stack position and the number of arguments.
    #[inline]
    fn locate_call(&self, at: u8, arguments: u8) -> (usize, usize) {
        let at = self.thread.frame().base + usize::from(at);
        let count = if arguments == ALL {
            self.top - at - 1
        } else {
            arguments.into()
        };
        (at, count)
    }

    /// Executes [`Op::TailCall`](crate::code::Op::TailCall).
    pub(super) fn tail_call(
        &mut self,
        host: &mut dyn Host,
        at: u8,
        arguments: u8,
    ) -> Result<(), Error> {
        let (at, count) = self.locate_call(at, arguments);
        // A prelude function keeps its caller's frame, because errors show the caller's line.
        let closure = match &self.thread.stack[at] {
            Value::Function(closure) if !closure.proto.source.is_empty() => closure,
            _ => return self.call_stored(host, at, count, ALL),
        };

        let closure = Rc::clone(closure);
        let to = self.thread.frame().function_position();
        self.shared.meter.add_steps(count / 4);
        (0..count).for_each(|index| self.thread.move_value(at + 1 + index, to + 1 + index));

        let (base, vararg_count) = self.allocate_registers(&closure.proto, to, count)?;
        let (frame, _) = self.thread.frame_and_stack();
        frame.closure = closure;
        frame.pc = 0;
        frame.base = base;
        frame.vararg_count = vararg_count;
        Ok(())
    }

    /// Pushes the frame of a Lua function, whose arguments become its first registers. Fails on stack overflow.
    #[inline(always)]
    pub(super) fn enter(
        &mut self,
        closure: Rc<Closure>,
        at: usize,
        count: usize,
        then: Continuation,
    ) -> Result<(), Error> {
        let (base, vararg_count) = self.allocate_registers(&closure.proto, at, count)?;
        self.thread.push_frame(closure, base, vararg_count, then);
        Ok(())
    }

    /// Makes room for the registers of a call. Returns the position of the first, and the number of
    /// extra arguments.
    #[inline(always)]
    fn allocate_registers(
        &mut self,
        proto: &Proto,
        at: usize,
        count: usize,
    ) -> Result<(usize, usize), Error> {
        let parameters = usize::from(proto.parameters);
        let vararg_count = if count == parameters {
            0
        } else {
            self.adjust_arguments(at, count, proto)
        };
        let base = at + 1 + if vararg_count > 0 { count } else { 0 };
        let end = base + usize::from(proto.registers);

        if self.thread.frames.len() > MAX_CALL_DEPTH || end > MAX_STACK_LEN {
            return Err(self.runtime_error("stack overflow"));
        }
        if self.thread.stack.len() < end {
            self.thread.grow(end);
        }
        Ok((base, vararg_count))
    }

    /// Pads missing arguments with `nil`, or moves the parameters after the extra arguments of a variadic call. Returns
    /// the number of extra arguments.
    fn adjust_arguments(&mut self, at: usize, count: usize, proto: &Proto) -> usize {
        let parameters = usize::from(proto.parameters);
        (count..parameters).for_each(|index| self.thread.write(at + 1 + index, Value::Nil));
        if count < parameters || !proto.has_varargs {
            return 0;
        }

        self.shared.meter.add_steps(count / 4);
        for from in at + 1..at + 1 + parameters {
            self.thread.move_value(from, from + count);
        }
        count - parameters
    }

    /// Creates a partial application: a function that calls the native function `values[0]` with the
    /// remaining values, followed by its own arguments.
    pub(crate) fn bind(&self, values: Box<[Value]>) -> Value {
        Value::Function(Closure::new(Rc::clone(&self.idle.proto), values))
    }

    /// Replaces the bound function at `at` by its native function, and inserts the bound arguments before the others.
    /// Returns the new number of arguments.
    fn unbind(&mut self, closure: &Closure, at: usize, count: usize) -> usize {
        let added = closure.captures.len() - 1;
        for from in (at + 1..at + 1 + count).rev() {
            self.thread.move_value(from, from + added);
        }
        for (to, value) in (at..).zip(&closure.captures) {
            self.thread.write(to, value.clone());
        }
        count + added
    }

    /// Calls any value with the `count` arguments after it. This is the general path.
    ///
    /// Bound functions, `__call`, `pcall`, `xpcall` and `tostring` lead to another call, which the next iteration
    /// makes.
    pub(super) fn call(
        &mut self,
        host: &mut dyn Host,
        mut at: usize,
        mut count: usize,
        mut then: Continuation,
    ) -> Result<(), Error> {
        for _ in 0..MAX_NATIVE_CALLS {
            let native = match &self.thread.stack[at] {
                Value::Native(native) => *native,
                Value::Function(closure) if closure.proto.is_bound => {
                    count = self.unbind(&Rc::clone(closure), at, count);
                    continue;
                }
                Value::Function(closure) => return self.enter(Rc::clone(closure), at, count, then),
                other => {
                    let function = self.metamethod(other, Event::Call);
                    if !matches!(function, Value::Function(_) | Value::Native(_)) {
                        let error = self.wrong_operand("call", 0, &other.clone());
                        return self.deliver_error(host, then, error);
                    }
                    self.shared
                        .meter
                        .add_steps((self.thread.stack.len() - at) / 16);
                    self.thread.stack.insert(at, function);
                    count += 1;
                    continue;
                }
            };

            let result = match native.kind {
                Kind::Plain(_) | Kind::Next(_) | Kind::NextIndex(_) | Kind::Host(_) => {
                    return self.call_native(host, native, at, count, then);
                }
                Kind::Resume => return self.resume(host, at, count, then, false),
                Kind::Wrapped => return self.resume(host, at, count, then, true),
                Kind::Yield => return self.yield_to_parent(host, at, count, then),
                Kind::Pcall => Ok(Some(self.prepare_pcall(at, count, then))),
                Kind::Xpcall => self.prepare_xpcall(at, count, then),
                Kind::ToString => self.prepare_tostring(host, at, count, then)?,
            };
            match result {
                Ok(Some(next)) => (at, count, then) = next,
                Ok(None) => return Ok(()),
                Err((then, error)) => return self.deliver_error(host, then, error),
            }
        }

        let error = Error::new(self.factory().text(b"C stack overflow"));
        self.deliver_error(host, then, error)
    }

    /// Runs a Rust function or a host function, and passes its outcome to `then`.
    fn call_native(
        &mut self,
        host: &mut dyn Host,
        native: &'static Native,
        at: usize,
        count: usize,
        then: Continuation,
    ) -> Result<(), Error> {
        let mut call = self.begin_native(native.name, at, count, &then);
        let result = native.run(host, &mut call);
        let outcome = result.map(|()| (call.results, call.paused));
        self.end_native(host, (at, count, then), outcome)
    }

    /// Polls a paused library call again.
    pub(super) fn continue_native(
        &mut self,
        host: &mut dyn Host,
        mut paused: Box<Paused>,
    ) -> Result<(), Error> {
        let mut call = self.begin_native("", paused.at, paused.count, &paused.then);
        let outcome = call
            .poll(&mut paused.job)
            .map(|has_ended| has_ended.then_some(call.results));
        self.hides_location = false;

        let Some(outcome) = outcome.transpose() else {
            return self.park_job(host, paused);
        };
        self.end_native(
            host,
            (paused.at, paused.count, paused.then),
            outcome.map(|results| (results, None)),
        )
    }

    /// Handles a job that has returned `Pending`. If it has left a function and its arguments in `Meter::mailbox`,
    /// begins that call. Otherwise it ran out of fuel, and is stored to be polled again.
    fn park_job(&mut self, host: &mut dyn Host, paused: Box<Paused>) -> Result<(), Error> {
        let at = paused.at + 1 + paused.count;
        let mut mailbox = self.shared.meter.mailbox.borrow_mut();
        let Some(count) = mailbox.len().checked_sub(1) else {
            self.paused = Some(paused);
            return Ok(());
        };

        while let Some(value) = mailbox.pop() {
            self.thread.write(at + mailbox.len(), value);
        }
        drop(mailbox);
        self.call(host, at, count, Continuation::Job(paused))
    }

    /// Builds the [`Call`] for a native function. If `pcall` or `xpcall` calls it directly, sets `hides_location`, so
    /// that its errors have no source location.
    #[inline]
    fn begin_native(
        &mut self,
        name: &'static str,
        at: usize,
        count: usize,
        then: &Continuation,
    ) -> Call<'_> {
        self.hides_location = matches!(then, Continuation::Protected(_));
        Call {
            machine: self,
            name,
            first: at + 1,
            count,
            results: 0,
            paused: None,
        }
    }

    /// Handles the outcome of a native function: the number of its results, a paused job that will produce them, or an
    /// error.
    #[inline]
    fn end_native(
        &mut self,
        host: &mut dyn Host,
        (at, count, then): Prepared,
        outcome: Result<(usize, Option<Job>), Error>,
    ) -> Result<(), Error> {
        self.hides_location = false;
        self.shared.meter.add_steps(NATIVE_STEPS + count);
        match outcome {
            Ok((results, None)) => {
                self.shared.meter.add_steps(results);
                self.deliver_results(host, at + 1 + count, results, then)
            }
            Ok((_, Some(job))) => self.park_job(
                host,
                Box::new(Paused {
                    job,
                    at,
                    count,
                    then,
                }),
            ),
            Err(error) => self.deliver_error(host, then, error),
        }
    }

    /// Calls a metamethod with two or three arguments, above the registers of the innermost call.
    pub(super) fn call_metamethod(
        &mut self,
        host: &mut dyn Host,
        function: Value,
        first: Value,
        second: Value,
        third: Option<Value>,
        then: Continuation,
    ) -> Result<(), Error> {
        let at = self.thread.frame().registers_end();
        let count = 2 + usize::from(third.is_some());
        self.thread.write(at, function);
        self.thread.write(at + 1, first);
        self.thread.write(at + 2, second);
        if let Some(third) = third {
            self.thread.write(at + 3, third);
        }

        if let Some(closure) = self.thread.take_callee(at, count as u8) {
            self.thread.push_frame(closure, at + 1, 0, then);
            return Ok(());
        }
        self.call(host, at, count, then)
    }

    /// Executes [`Op::Return`](crate::code::Op::Return).
    #[inline(always)]
    pub(super) fn return_from_call(
        &mut self,
        host: &mut dyn Host,
        at: u8,
        count: u8,
    ) -> Result<(), Error> {
        let Frame {
            base, to, wanted, ..
        } = *self.thread.frame();
        let from = base + usize::from(at);
        let count = if count == ALL {
            self.top - from
        } else {
            count.into()
        };

        if wanted != NOT_STORED {
            self.thread.pop_frame();
            self.store_results(from, count, to, wanted as u8);
            return Ok(());
        }
        match self.thread.pop_frame_with_continuation() {
            Some(then) => self.deliver_results(host, from, count, then),
            None => Ok(()),
        }
    }

    /// Passes the `count` results at the stack position `from` to a continuation.
    pub(super) fn deliver_results(
        &mut self,
        host: &mut dyn Host,
        mut from: usize,
        mut count: usize,
        mut then: Continuation,
    ) -> Result<(), Error> {
        loop {
            match then {
                Continuation::Store { to, count: wanted } => {
                    self.store_results(from, count, to, wanted);
                    return Ok(());
                }
                Continuation::Compare { expected } => {
                    self.finish_comparison(
                        count > 0 && self.thread.stack[from].is_true(),
                        expected,
                    );
                    return Ok(());
                }
                Continuation::Concat {
                    to,
                    from: first,
                    count: parts,
                } => {
                    let at = self.thread.frame().base + usize::from(first + parts - 1);
                    self.store_results(from, count, at, 1);
                    return self.concat(host, to, first, parts);
                }
                Continuation::Ignore => return Ok(()),
                Continuation::Job(paused) => {
                    let result = if count > 0 {
                        self.thread.stack[from].take()
                    } else {
                        Value::Nil
                    };
                    self.shared.meter.mailbox.borrow_mut().push(result);
                    self.paused = Some(paused);
                    return Ok(());
                }
                Continuation::Protected(protection) => {
                    from -= 1;
                    count += 1;
                    self.thread.write(from, Value::True);
                    then = protection.then;
                }
                Continuation::Handled(protection) => {
                    let at = protection.at;
                    let value = if count > 0 {
                        self.thread.stack[from].take()
                    } else {
                        Value::Nil
                    };
                    self.thread.write(at, Value::False);
                    self.thread.write(at + 1, value);
                    (from, count, then) = (at, 2, protection.then);
                }
                Continuation::End => return self.end_thread(host, from, count),
            }
        }
    }

    /// Moves `count` results from `from` to `to`, truncated or padded with `nil` to `wanted`. For [`ALL`], it moves all
    /// and sets `top` to their end.
    #[inline(always)]
    fn store_results(&mut self, from: usize, count: usize, to: usize, wanted: u8) {
        if count == 1 && (wanted == 1 || wanted == ALL) {
            self.thread.move_value(from, to);
            self.top = to + 1;
        } else if wanted > 0 {
            self.store_many(from, count, to, wanted);
        }
    }

    fn store_many(&mut self, from: usize, count: usize, to: usize, wanted: u8) {
        let wanted = if wanted == ALL {
            self.top = to + count;
            self.shared.meter.add_steps(count / 4);
            count
        } else {
            wanted.into()
        };

        for index in 0..wanted {
            let value = if index < count {
                self.thread.stack[from + index].take()
            } else {
                Value::Nil
            };
            self.thread.write(to + index, value);
        }
    }

    /// Ends the running thread. Its results go to the thread that resumed it, or become those of the program.
    fn end_thread(&mut self, host: &mut dyn Host, from: usize, count: usize) -> Result<(), Error> {
        let Some(parent) = self.parents.pop() else {
            self.results.extend(
                self.thread
                    .stack
                    .iter_mut()
                    .skip(from)
                    .take(count)
                    .map(Value::take),
            );
            self.is_finished = true;
            return Ok(());
        };

        parent.child.status.set(Status::Dead);
        self.return_to_parent(host, parent, from, count)
    }

    /// Marks the innermost coroutine as running again.
    pub(super) fn mark_running(&self) {
        if let Some(parent) = self.parents.last() {
            parent.child.status.set(Status::Running);
        }
    }

    /// Switches back to the thread that resumed the running coroutine, which has yielded or returned. The `count`
    /// values at `from` become the results of its `resume`.
    fn return_to_parent(
        &mut self,
        host: &mut dyn Host,
        parent: Parent,
        from: usize,
        count: usize,
    ) -> Result<(), Error> {
        let Parent {
            mut thread,
            child,
            at,
            then,
            is_wrapped,
        } = parent;

        self.shared.meter.add_steps(count);
        thread.write(at, Value::True);
        self.thread.move_values_to(from, count, &mut thread, at + 1);
        self.switch(&mut thread);
        if child.status.get() == Status::Suspended {
            *child.thread.borrow_mut() = Some(thread);
        }

        self.mark_running();
        // `coroutine.wrap` does not return the leading `true`.
        let skipped = usize::from(is_wrapped);
        self.deliver_results(host, at + skipped, count + 1 - skipped, then)
    }

    /// Swaps the running thread with `other`.
    fn switch(&mut self, other: &mut Thread) {
        self.thread.report_size();
        std::mem::swap(&mut self.thread, other);
    }

    /// Implements `coroutine.resume`, or a function from `coroutine.wrap` if `is_wrapped`: switches to the coroutine in
    /// the first argument, and passes the other arguments to it.
    fn resume(
        &mut self,
        host: &mut dyn Host,
        at: usize,
        count: usize,
        then: Continuation,
        is_wrapped: bool,
    ) -> Result<(), Error> {
        let child = match self.thread.stack.get(at + 1) {
            Some(Value::Thread(child)) if count > 0 => Rc::clone(child),
            _ => {
                let error =
                    self.runtime_error_at(b"bad argument #1 to 'resume' (coroutine expected)", 0);
                return self.deliver_error(host, then, error);
            }
        };

        // A coroutine that is refused keeps its stack, so that it can be resumed later.
        let thread = if self.parents.len() < MAX_COROUTINE_DEPTH {
            child.thread.take()
        } else {
            None
        };
        let Some(mut thread) = thread else {
            let text = match child.status.get() {
                Status::Suspended => "C stack overflow",
                Status::Running | Status::Normal => "cannot resume non-suspended coroutine",
                Status::Dead => "cannot resume dead coroutine",
            };
            if is_wrapped {
                let error = Error::new(self.factory().text(text.as_bytes()));
                return self.deliver_error(host, then, error);
            }
            self.thread.write(at, Value::False);
            let text = self.factory().text(text.as_bytes());
            self.thread.write(at + 1, text);
            return self.deliver_results(host, at, 2, then);
        };

        if let Some(parent) = self.parents.last() {
            parent.child.status.set(Status::Normal);
        }
        child.status.set(Status::Running);
        self.shared.meter.add_steps(count);

        let (yield_at, yield_then) = thread.yield_point.take().unwrap_or((0, Continuation::End));
        self.thread
            .move_values_to(at + 2, count - 1, &mut thread, yield_at + 1);
        self.switch(&mut thread);
        self.parents.push(Parent {
            thread,
            child,
            at,
            then,
            is_wrapped,
        });

        // A coroutine that has never yielded starts with a call of its function.
        if matches!(yield_then, Continuation::End) {
            return self.call(host, yield_at, count - 1, yield_then);
        }
        self.deliver_results(host, yield_at + 1, count - 1, yield_then)
    }

    /// Implements `coroutine.yield`. It is an error outside a coroutine.
    fn yield_to_parent(
        &mut self,
        host: &mut dyn Host,
        at: usize,
        count: usize,
        then: Continuation,
    ) -> Result<(), Error> {
        let Some(parent) = self.parents.pop() else {
            let error = Error::new(
                self.factory()
                    .text(b"attempt to yield across metamethod/C-call boundary"),
            );
            return self.deliver_error(host, then, error);
        };
        self.thread.yield_point = Some((at, then));
        parent.child.status.set(Status::Suspended);
        self.return_to_parent(host, parent, at + 1, count)
    }

    /// Creates a coroutine that will call a Lua function.
    pub(crate) fn new_coroutine(&self, function: Value) -> Value {
        let mut thread = Thread::new(&self.idle, &self.shared.meter);
        thread.stack.push(function);
        thread.report_size();

        let coroutine = Rc::new(Coroutine {
            thread: RefCell::new(Some(Box::new(thread))),
            status: Cell::new(Status::Suspended),
            mark_epoch: Cell::new(0),
            size: Charge::new(
                size_of::<Coroutine>() + size_of::<Thread>(),
                &self.shared.meter,
            ),
        });
        self.shared.meter.add_coroutine(&coroutine);
        Value::Thread(coroutine)
    }

    /// Returns the running coroutine, or `None` in the main thread.
    pub(crate) fn running(&self) -> Option<&Rc<Coroutine>> {
        self.parents.last().map(|parent| &parent.child)
    }

    /// Prepares the inner call of `pcall`.
    fn prepare_pcall(&mut self, at: usize, count: usize, then: Continuation) -> Prepared {
        if count == 0 {
            self.thread.write(at + 1, Value::Nil);
        }
        let then = Continuation::Protected(Box::new(Protection {
            at,
            handler: Value::Nil,
            then,
        }));
        (at + 1, count.saturating_sub(1), then)
    }

    /// Prepares the inner call of `xpcall`. If the handler is missing, returns the continuation with the error.
    fn prepare_xpcall(
        &self,
        at: usize,
        count: usize,
        then: Continuation,
    ) -> Result<Option<Prepared>, (Continuation, Error)> {
        if count < 2 {
            return Err((
                then,
                self.runtime_error_at(b"bad argument #2 to 'xpcall' (value expected)", 0),
            ));
        }

        let handler = self.thread.stack[at + 2].clone();
        Ok(Some((
            at + 1,
            0,
            Continuation::Protected(Box::new(Protection { at, handler, then })),
        )))
    }

    /// Implements `tostring`. The inner result is the call of `__tostring` to make, `None` if the result has already
    /// been passed to `then`, or an argument error with the unused continuation. The outer error comes from running
    /// `then`.
    fn prepare_tostring(
        &mut self,
        host: &mut dyn Host,
        at: usize,
        count: usize,
        then: Continuation,
    ) -> Result<Result<Option<Prepared>, (Continuation, Error)>, Error> {
        if count == 0 {
            return Ok(Err((
                then,
                self.runtime_error_at(b"bad argument #1 to 'tostring' (value expected)", 0),
            )));
        }

        let value = self.thread.stack[at + 1].clone();
        let function = self.metamethod(&value, Event::ToString);
        if function.is_nil() {
            let text = match value {
                Value::Text(_) => value,
                Value::Number(_) => {
                    self.shared.meter.add_steps(formatting_steps(&value));
                    let mut digits = self.shared.meter.buffer();
                    value.write_to(&mut digits);
                    Value::Text(Text::from_vec(digits, &self.shared.meter))
                }
                other => self.factory().text(other.to_string().as_bytes()),
            };
            self.thread.write(at, text);
            return self.deliver_results(host, at, 1, then).map(|()| Ok(None));
        }

        self.thread.write(at, function);
        Ok(Ok(Some((at, 1, then))))
    }
}
