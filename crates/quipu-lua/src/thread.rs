//! The stack of a program or a coroutine.

use std::rc::Rc;

use crate::memory::{Charge, Meter};
use crate::task::Task;
use crate::value::{Closure, Value};

/// Maximum call depth, as in Lua.
pub(crate) const MAX_CALL_DEPTH: usize = 20_000;

/// Maximum number of values on a stack.
pub(crate) const MAX_STACK_LEN: usize = 1 << 20;

/// The capacity, in values and in frames, that an idle thread keeps.
const IDLE_CAPACITY: usize = 256;

/// The number of wanted results of a call whose results are not stored.
pub(crate) const NOT_STORED: usize = usize::MAX;

/// A stack of values and calls.
pub(crate) struct Thread {
    pub(crate) stack: Vec<Value>,
    /// The calls, innermost last. The first is that of a function without instructions, and never ends.
    pub(crate) frames: Vec<Frame>,
    /// The continuation of each call that does not simply store its results. It is separate so that the other calls stay
    /// cheap.
    continuations: Vec<Continuation>,
    /// The position and continuation of the `yield` call, if the thread has yielded.
    pub(crate) waiting: Option<(usize, Continuation)>,
    size: Charge,
}

/// A call of a Lua function.
pub(crate) struct Frame {
    pub(crate) closure: Rc<Closure>,
    /// The next instruction.
    pub(crate) pc: usize,
    /// The position of the first register.
    pub(crate) base: usize,
    /// The number of arguments beyond the parameters. They lie just before the first register.
    pub(crate) rest: usize,
    /// The position and the number of the results, as in [`Continuation::Store`]. The number is [`NOT_STORED`] if they
    /// are not stored.
    pub(crate) to: usize,
    pub(crate) wanted: usize,
}

/// A continuation: what happens to the results of a call.
pub(crate) enum Continuation {
    /// They go to a position of the stack. `count` of them are wanted, or [`ALL`](crate::code::ALL).
    Store {
        to: usize,
        count: u8,
    },
    /// The truth value of the first result decides whether the next instruction is skipped.
    Compare {
        is: bool,
    },
    /// The result is a part of a string that is being joined.
    Concat {
        to: u8,
        from: u8,
        count: u8,
    },
    Ignore,
    /// `pcall` or `xpcall` adds `true`, or `false` and the error.
    Protected(Box<Protection>),
    /// The first result is what the handler of `xpcall` makes of an error.
    Handled(Box<Protection>),
    /// The first result goes to the library call that has asked for it.
    Task(Box<Paused>),
    /// The thread ends.
    End,
}

/// A library call that has paused, with the position of its function, the number of arguments and the use of
/// its results.
pub(crate) struct Paused {
    pub(crate) task: Task,
    pub(crate) at: usize,
    pub(crate) count: usize,
    pub(crate) then: Continuation,
}

/// A call of `pcall` or `xpcall`: its position, the handler or `nil`, and its continuation.
pub(crate) struct Protection {
    pub(crate) at: usize,
    pub(crate) handler: Value,
    pub(crate) then: Continuation,
}

impl Thread {
    /// Creates a thread without a function. `idle` is a function without instructions.
    pub(crate) fn new(idle: &Rc<Closure>, meter: &Rc<Meter>) -> Self {
        Self {
            stack: Vec::new(),
            frames: vec![Frame {
                closure: Rc::clone(idle),
                pc: 0,
                base: 0,
                rest: 0,
                to: 0,
                wanted: NOT_STORED,
            }],
            continuations: Vec::new(),
            waiting: None,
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
        self.waiting = None;
        self.measure();
    }

    /// Reports the size of the stack to the meter.
    #[inline]
    pub(crate) fn measure(&mut self) {
        let values = self.stack.capacity() * size_of::<Value>();
        self.size.set(
            values
                + self.continuations.capacity() * size_of::<Continuation>()
                + self.frames.capacity() * size_of::<Frame>(),
        );
    }

    /// Adds everything that the thread refers to.
    pub(crate) fn add_roots(&self, roots: &mut Vec<Value>) {
        roots.extend(self.stack.iter().cloned());
        for frame in &self.frames {
            roots.push(Value::Function(Rc::clone(&frame.closure)));
        }
        for then in self
            .continuations
            .iter()
            .chain(self.waiting.iter().map(|(_, then)| then))
        {
            then.add_roots(roots);
        }
    }

    /// Returns the innermost call.
    #[inline]
    pub(crate) fn frame(&self) -> &Frame {
        &self.frames[self.frames.len() - 1]
    }

    /// Returns the innermost call and the stack, to change them.
    #[inline]
    pub(crate) fn frame_and_stack(&mut self) -> (&mut Frame, &mut [Value]) {
        let last = self.frames.len() - 1;
        (&mut self.frames[last], &mut self.stack)
    }

    /// Sets the next instruction.
    pub(crate) fn jump(&mut self, to: usize) {
        self.frame_and_stack().0.pc = to;
    }

    /// Takes the value at a position if it is a Lua function with this many parameters, and there is room
    /// for its call.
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

    /// Begins a call.
    #[inline(always)]
    pub(crate) fn push(
        &mut self,
        closure: Rc<Closure>,
        base: usize,
        rest: usize,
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

        // With known room, the frame is written in its place. Otherwise it is copied there, which stalls the
        // CPU.
        if self.frames.len() < self.frames.capacity() {
            self.frames.push(Frame {
                closure,
                pc: 0,
                base,
                rest,
                to,
                wanted,
            });
        } else {
            std::hint::cold_path();
            self.frames.push(Frame {
                closure,
                pc: 0,
                base,
                rest,
                to,
                wanted,
            });
        }
    }

    /// Ends the innermost call, which stores its results.
    #[inline(always)]
    pub(crate) fn pop(&mut self) {
        if let Some(Frame { closure, .. }) = self.frames.pop() {
            drop(closure);
        }
    }

    /// Ends the innermost call, and returns its continuation.
    pub(crate) fn leave(&mut self) -> Option<Continuation> {
        let Frame { to, wanted, .. } = *self.frame();
        let then = if wanted == NOT_STORED {
            self.continuations.pop()?
        } else {
            Continuation::Store {
                to,
                count: wanted as u8,
            }
        };
        self.pop();
        Some(then)
    }

    /// Makes the stack longer.
    #[cold]
    pub(crate) fn grow(&mut self, length: usize) {
        self.stack.resize_with(length, Value::default);
        self.measure();
    }

    /// Moves a value to another position.
    #[inline(always)]
    pub(crate) fn shift(&mut self, from: usize, to: usize) {
        let value = self.stack[from].take();
        self.write(to, value);
    }

    /// Moves values to a position of another thread.
    pub(crate) fn send(&mut self, from: usize, count: usize, other: &mut Self, to: usize) {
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

    /// Returns the source and the line of the innermost function outside the prelude, or of its caller at `level`.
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
    /// Returns the position of the function.
    pub(crate) fn begin(&self) -> usize {
        let moved = if self.rest > 0 {
            usize::from(self.closure.proto.parameters)
        } else {
            0
        };
        self.base - self.rest - moved - 1
    }

    /// Returns the position after the last register.
    pub(crate) fn end(&self) -> usize {
        self.base + usize::from(self.closure.proto.registers)
    }
}

impl Continuation {
    pub(crate) fn add_roots(&self, roots: &mut Vec<Value>) {
        if let Self::Protected(protection) | Self::Handled(protection) = self {
            roots.push(protection.handler.clone());
            protection.then.add_roots(roots);
        }
    }
}
