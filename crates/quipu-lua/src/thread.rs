//! The stack of a program or a coroutine.

use std::rc::Rc;

use crate::code::Op;
use crate::memory::{Charge, Meter};
use crate::value::{Closure, Value};

/// Most values and calls for which an idle thread keeps room.
const KEPT: usize = 256;

/// A stack of values and calls. The innermost call is apart, because nearly every instruction uses it.
pub(crate) struct Thread {
    pub(crate) stack: Vec<Value>,
    pub(crate) frame: Frame,
    pub(crate) callers: Vec<Frame>,
    /// The place for the next values, if the thread has yielded.
    pub(crate) waiting: Option<(usize, Then)>,
    size: Charge,
}

/// A call of a function of Lua.
pub(crate) struct Frame {
    pub(crate) closure: Rc<Closure>,
    pub(crate) code: Rc<[Op]>,
    /// The next instruction.
    pub(crate) pc: usize,
    /// The position of the first register.
    pub(crate) base: usize,
    /// Arguments beyond the parameters.
    pub(crate) rest: Vec<Value>,
    pub(crate) rest_size: Option<Charge>,
    pub(crate) then: Then,
}

/// The use of a call's results.
pub(crate) enum Then {
    /// They go to a position of the stack. `count` of them are wanted, or [`ALL`](crate::code::ALL).
    Store {
        to: usize,
        count: u8,
    },
    /// The truth of the first result decides about the next instruction.
    Compare {
        is: bool,
    },
    /// The result is a part of a text that is being joined.
    Concat {
        to: u8,
        from: u8,
        count: u8,
    },
    Ignore,
    /// `pcall` or `xpcall` at a position adds `true`, or `false` and the error.
    Protected {
        at: usize,
        handler: Value,
        then: Box<Self>,
    },
    /// The first result is what the handler of `xpcall` makes of an error.
    Handled {
        at: usize,
        then: Box<Self>,
    },
    /// The thread ends.
    End,
}

impl Thread {
    /// Creates a thread without a function. `idle` is a function without instructions.
    pub(crate) fn new(idle: &Rc<Closure>, meter: &Rc<Meter>) -> Self {
        Self {
            stack: Vec::new(),
            frame: Frame::new(Rc::clone(idle), 0, Then::End),
            callers: Vec::new(),
            waiting: None,
            size: Charge::new(0, meter),
        }
    }

    /// Drops all calls and values.
    pub(crate) fn reset(&mut self, idle: &Rc<Closure>) {
        self.callers.clear();
        self.callers.shrink_to(KEPT);
        self.frame = Frame::new(Rc::clone(idle), 0, Then::End);
        self.stack.clear();
        self.stack.shrink_to(KEPT);
        self.waiting = None;
        self.measure();
    }

    /// Reports the size of the stack to the meter.
    #[inline]
    pub(crate) fn measure(&mut self) {
        let values = self.stack.capacity() * size_of::<Value>();
        self.size.set(values + self.callers.capacity() * size_of::<Frame>());
    }

    /// Adds everything that the thread refers to.
    pub(crate) fn add_roots(&self, roots: &mut Vec<Value>) {
        roots.extend(self.stack.iter().cloned());
        for frame in self.callers.iter().chain([&self.frame]) {
            roots.push(Value::Function(Rc::clone(&frame.closure)));
            roots.extend(frame.rest.iter().cloned());
            frame.then.add_roots(roots);
        }
        if let Some((_, then)) = &self.waiting {
            then.add_roots(roots);
        }
    }

    /// Ends the innermost call, and returns it.
    pub(crate) fn leave(&mut self) -> Option<Frame> {
        let caller = self.callers.pop()?;
        Some(std::mem::replace(&mut self.frame, caller))
    }

    /// Writes a value at a position, which can be beyond the end.
    #[inline]
    pub(crate) fn write(&mut self, at: usize, value: Value) {
        if at >= self.stack.len() {
            self.stack.resize(at + 1, Value::Nil);
        }
        self.stack[at] = value;
    }

    /// Returns the source and the line of the innermost function that is not one of this crate.
    pub(crate) fn place(&self, level: usize) -> Option<(&Rc<str>, u32)> {
        let frames = std::iter::once(&self.frame).chain(self.callers.iter().rev());
        let mut visible = frames.filter(|frame| !frame.closure.proto.source.is_empty());
        let frame = visible.nth(level)?;
        let proto = &frame.closure.proto;
        Some((&proto.source, proto.lines.get(frame.pc.saturating_sub(1)).copied().unwrap_or(0)))
    }
}

impl Frame {
    pub(crate) fn new(closure: Rc<Closure>, base: usize, then: Then) -> Self {
        let code = Rc::clone(&closure.proto.code);
        Self { closure, code, pc: 0, base, rest: Vec::new(), rest_size: None, then }
    }

    /// Returns the position after the last register.
    pub(crate) fn end(&self) -> usize {
        self.base + usize::from(self.closure.proto.registers)
    }
}

impl Then {
    pub(crate) fn add_roots(&self, roots: &mut Vec<Value>) {
        if let Self::Protected { handler, .. } = self {
            roots.push(handler.clone());
        }
        if let Self::Protected { then, .. } | Self::Handled { then, .. } = self {
            then.add_roots(roots);
        }
    }
}
