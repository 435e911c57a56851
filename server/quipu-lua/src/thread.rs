//! Lua threads: the value stack and the call stack of the main program or of one coroutine.
//!
//! A *position* is an index into the value stack. A call occupies the position of its function, followed by its
//! arguments. The registers of a Lua function are a window of the stack that starts at its frame's `base`.

use std::rc::Rc;

use crate::job::Job;
use crate::memory::{Charge, Meter};
use crate::value::{Closure, Value};

/// Maximum call depth, as in Lua.
pub(crate) const MAX_CALL_DEPTH: usize = 20_000;

/// Maximum number of values on a stack.
pub(crate) const MAX_STACK_LEN: usize = 1 << 20;

/// The capacity, in values and in frames, that an idle thread keeps.
const IDLE_CAPACITY: usize = 256;

/// The value of [`Frame::wanted`] for a call whose continuation is not [`Continuation::Store`].
pub(crate) const NOT_STORED: usize = usize::MAX;

/// A stack of values and calls.
pub(crate) struct Thread {
    pub(crate) stack: Vec<Value>,
    /// The call frames, innermost last. The first is a sentinel without instructions, and is never popped.
    pub(crate) frames: Vec<Frame>,
    /// The continuation of each frame whose `wanted` is [`NOT_STORED`], innermost last. The sentinel has none. They
    /// are kept outside the frames so that ordinary calls stay cheap.
    continuations: Vec<Continuation>,
    /// The position and continuation of the `yield` call, if the thread has yielded.
    pub(crate) yield_point: Option<(usize, Continuation)>,
    size: Charge,
}

/// A call of a Lua function.
pub(crate) struct Frame {
    pub(crate) closure: Rc<Closure>,
    /// The index of the next instruction.
    pub(crate) pc: usize,
    /// The position of the first register.
    pub(crate) base: usize,
    /// The number of arguments beyond the parameters. They lie just before the first register.
    pub(crate) vararg_count: usize,
    /// The stack position that receives the results.
    pub(crate) to: usize,
    /// The number of results to store, [`ALL`](crate::code::ALL), or [`NOT_STORED`].
    pub(crate) wanted: usize,
}

/// The action that the machine takes with the results of a call when the call returns.
pub(crate) enum Continuation {
    /// Stores `count` results, or [`ALL`](crate::code::ALL), from the stack position `to` on.
    Store { to: usize, count: u8 },
    /// Completes a comparison metamethod: skips the next instruction unless the truthiness of the first result equals
    /// `expected`.
    Compare { expected: bool },
    /// Completes `__concat`: the result replaces the last of the `count` remaining operands, and the concatenation
    /// continues.
    Concat { to: u8, from: u8, count: u8 },
    /// Discards the results, as for `__newindex`.
    Ignore,
    /// Completes `pcall` or `xpcall`: prepends `true` to the results, or catches an error.
    Protected(Box<Protection>),
    /// Completes the message handler of `xpcall`, which then returns `false` and the handler's first result.
    Handled(Box<Protection>),
    /// Passes the first result to the paused library call that requested it.
    Job(Box<Paused>),
    /// Ends the thread.
    End,
}

/// A library call that has paused.
pub(crate) struct Paused {
    pub(crate) job: Job,
    /// The stack position of the function.
    pub(crate) at: usize,
    /// The number of arguments.
    pub(crate) count: usize,
    pub(crate) then: Continuation,
}

/// A call of `pcall` or `xpcall` in progress.
pub(crate) struct Protection {
    /// The stack position of `pcall` or `xpcall` itself.
    pub(crate) at: usize,
    /// The message handler of `xpcall`, or `nil`.
    pub(crate) handler: Value,
    pub(crate) then: Continuation,
}

impl Thread {
    /// Creates a thread with only the sentinel frame. `idle` is the function of that frame.
    pub(crate) fn new(idle: &Rc<Closure>, meter: &Rc<Meter>) -> Self {
        Self {
            stack: Vec::new(),
            frames: vec![Frame {
                closure: Rc::clone(idle),
                pc: 0,
                base: 0,
                vararg_count: 0,
                to: 0,
                wanted: NOT_STORED,
            }],
            continuations: Vec::new(),
            yield_point: None,
            size: Charge::new(0, meter),
        }
    }

    /// Drops all calls and values.
    pub(crate) fn reset(&mut self) {
        self.frames.truncate(1);
        self.frames.shrink_to(IDLE_CAPACITY);
        self.continuations.clear();
        self.continuations.shrink_to(IDLE_CAPACITY);
        self.stack.clear();
        self.stack.shrink_to(IDLE_CAPACITY);
        self.yield_point = None;
        self.report_size();
    }

    /// Updates the bytes for which the thread's stacks count against the memory limit.
    #[inline]
    pub(crate) fn report_size(&mut self) {
        let values = self.stack.capacity() * size_of::<Value>();
        self.size.set(
            values
                + self.continuations.capacity() * size_of::<Continuation>()
                + self.frames.capacity() * size_of::<Frame>(),
        );
    }

    /// Appends the values that the thread refers to, as the garbage collector needs them. Values that a paused library
    /// call holds are left out.
    pub(crate) fn add_roots(&self, roots: &mut Vec<Value>) {
        roots.extend(self.stack.iter().cloned());
        for frame in &self.frames {
            roots.push(Value::Function(Rc::clone(&frame.closure)));
        }
        for then in self
            .continuations
            .iter()
            .chain(self.yield_point.iter().map(|(_, then)| then))
        {
            then.add_roots(roots);
        }
    }

    /// Returns the innermost call.
    #[inline]
    pub(crate) fn frame(&self) -> &Frame {
        &self.frames[self.frames.len() - 1]
    }

    /// Returns mutable references to the innermost call and the stack.
    #[inline]
    pub(crate) fn frame_and_stack(&mut self) -> (&mut Frame, &mut [Value]) {
        let last = self.frames.len() - 1;
        (&mut self.frames[last], &mut self.stack)
    }

    /// Sets the next instruction.
    pub(crate) fn jump(&mut self, to: usize) {
        self.frame_and_stack().0.pc = to;
    }

    /// Takes the function at the position `at` for the fast path of a call. Returns `None`, and leaves the value,
    /// unless it is a Lua function with exactly `arguments` parameters whose frame and registers fit without growing
    /// the stack.
    #[inline(always)]
    pub(crate) fn take_callee(&mut self, at: usize, arguments: u8) -> Option<Rc<Closure>> {
        let room = self.stack.len().min(MAX_STACK_LEN);
        let slot = self.stack.get_mut(at)?;
        let Value::Function(closure) = slot else {
            return None;
        };
        let fits =
            at + usize::from(closure.proto.registers) < room && self.frames.len() <= MAX_CALL_DEPTH;
        if fits && closure.proto.parameters == arguments {
            slot.take_function()
        } else {
            None
        }
    }

    /// Pushes the frame of a call. The caller has made room for its registers.
    #[inline(always)]
    pub(crate) fn push_frame(
        &mut self,
        closure: Rc<Closure>,
        base: usize,
        vararg_count: usize,
        then: Continuation,
    ) {
        let (to, wanted) = if let Continuation::Store { to, count } = then {
            // There is nothing to drop, but the compiler would call the destructor.
            std::mem::forget(then);
            (to, count.into())
        } else {
            self.continuations.push(then);
            (0, NOT_STORED)
        };

        // The branches are identical on purpose. With known capacity, the compiler writes the frame in place. Otherwise
        // it builds the frame first and copies it, which stalls the CPU.
        if self.frames.len() < self.frames.capacity() {
            self.frames.push(Frame {
                closure,
                pc: 0,
                base,
                vararg_count,
                to,
                wanted,
            });
        } else {
            std::hint::cold_path();
            self.frames.push(Frame {
                closure,
                pc: 0,
                base,
                vararg_count,
                to,
                wanted,
            });
        }
    }

    /// Pops the innermost frame. Its continuation must be [`Continuation::Store`], or have been removed already.
    #[inline(always)]
    pub(crate) fn pop_frame(&mut self) {
        if let Some(Frame { closure, .. }) = self.frames.pop() {
            drop(closure);
        }
    }

    /// Pops the innermost frame, and returns its continuation. Returns `None` if only the sentinel frame is left.
    pub(crate) fn pop_frame_with_continuation(&mut self) -> Option<Continuation> {
        let Frame { to, wanted, .. } = *self.frame();
        let then = if wanted == NOT_STORED {
            self.continuations.pop()?
        } else {
            Continuation::Store {
                to,
                count: wanted as u8,
            }
        };
        self.pop_frame();
        Some(then)
    }

    /// Extends the stack with `nil` to `length` values.
    #[cold]
    pub(crate) fn grow(&mut self, length: usize) {
        self.stack.resize_with(length, Value::default);
        self.report_size();
    }

    /// Moves a value to another position, and leaves `nil` behind.
    #[inline(always)]
    pub(crate) fn move_value(&mut self, from: usize, to: usize) {
        let value = self.stack[from].take();
        self.write(to, value);
    }

    /// Moves `count` values from the position `from` of this thread to the position `to` of `other`.
    pub(crate) fn move_values_to(
        &mut self,
        from: usize,
        count: usize,
        other: &mut Self,
        to: usize,
    ) {
        (0..count).for_each(|index| other.write(to + index, self.stack[from + index].take()));
    }

    /// Writes a value at a position, which can be beyond the end.
    #[inline(always)]
    pub(crate) fn write(&mut self, at: usize, value: Value) {
        match self.stack.get_mut(at) {
            Some(slot) => slot.set(value),
            None => self.write_beyond(at, value),
        }
    }

    #[cold]
    fn write_beyond(&mut self, at: usize, value: Value) {
        self.grow(at);
        self.stack.push(value);
    }

    /// Returns the source name and current line of a call: the innermost one for `level` 0, its caller for 1, and so
    /// on. Functions of the prelude are skipped.
    pub(crate) fn location(&self, level: usize) -> Option<(&Rc<str>, u32)> {
        let mut visible = self
            .frames
            .iter()
            .rev()
            .filter(|frame| !frame.closure.proto.source.is_empty());
        let frame = visible.nth(level)?;
        let proto = &frame.closure.proto;
        let line = proto.lines.get(frame.pc.saturating_sub(1));
        Some((&proto.source, line.copied().unwrap_or(0)))
    }
}

impl Frame {
    /// Returns the stack position of the called function. In a call with extra arguments, all the original arguments
    /// lie between it and `base`.
    pub(crate) fn function_position(&self) -> usize {
        let moved = if self.vararg_count > 0 {
            usize::from(self.closure.proto.parameters)
        } else {
            0
        };
        self.base - self.vararg_count - moved - 1
    }

    /// Returns the position after the last register.
    pub(crate) fn registers_end(&self) -> usize {
        self.base + usize::from(self.closure.proto.registers)
    }
}

impl Continuation {
    /// Adds the message handlers of `xpcall` that the continuation holds.
    pub(crate) fn add_roots(&self, roots: &mut Vec<Value>) {
        if let Self::Protected(protection) | Self::Handled(protection) = self {
            roots.push(protection.handler.clone());
            protection.then.add_roots(roots);
        }
    }
}
