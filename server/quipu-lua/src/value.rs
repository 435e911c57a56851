//! Lua values, and the closures and coroutines that they can refer to. Strings and tables have their own modules.
//!
//! A value fits into two CPU registers. A closure copies the captured variables that are never assigned, which saves an
//! allocation.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::Rc;

use crate::code::Proto;
use crate::memory::{Charge, Variable};
use crate::native::Native;
use crate::number::{DIGITS, format_number, write_number};
use crate::table::Table;
use crate::text::Text;
use crate::thread::Thread;

/// A Lua value.
///
/// Each variant holds one integer or pointer at most. Rust then passes a value in two registers, and not
/// through memory. The reference-counted variants come last, so that one comparison distinguishes them from the
/// others.
#[derive(Default)]
pub enum Value {
    /// `nil`.
    #[default]
    Nil,
    /// `false`.
    False,
    /// `true`.
    True,
    /// `cjson.null`, which programs see as a light userdata.
    Null,
    /// A number.
    Number(Float),
    /// A native function.
    Native(&'static Native),
    /// A string of bytes.
    Text(Text),
    /// A table.
    Table(Table),
    /// A Lua function.
    Function(Rc<Closure>),
    /// A coroutine.
    Thread(Rc<Coroutine>),
    /// The *box* through which closures share a captured variable. Programs never see it as a value.
    #[doc(hidden)]
    Variable(Rc<Variable>),
}

/// An `f64`, stored as its bits for the layout of [`Value`].
#[derive(Clone, Copy)]
pub struct Float(u64);

/// A Lua function, with the variables that it has captured.
pub struct Closure {
    pub(crate) proto: Rc<Proto>,
    /// The upvalues: the box of each variable, or a copy of its value if the variable is never assigned.
    pub(crate) captures: Box<[Value]>,
    /// The number of the last collection that marked this function as reachable.
    pub(crate) mark_epoch: Cell<u32>,
}

/// A coroutine.
pub struct Coroutine {
    /// The stack. It is `Some` only while the coroutine is suspended; the machine owns it while it runs.
    pub(crate) thread: RefCell<Option<Box<Thread>>>,
    pub(crate) status: Cell<Status>,
    /// The number of the last collection that marked this coroutine as reachable.
    pub(crate) mark_epoch: Cell<u32>,
    pub(crate) size: Charge,
}

/// The state of a coroutine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    Suspended,
    Running,
    /// It has resumed another coroutine.
    Normal,
    Dead,
}

impl Float {
    /// Returns the number.
    #[inline]
    pub const fn get(self) -> f64 {
        f64::from_bits(self.0)
    }
}

impl From<f64> for Float {
    #[inline]
    fn from(number: f64) -> Self {
        Self(number.to_bits())
    }
}

impl Closure {
    pub(crate) fn new(proto: Rc<Proto>, captures: Box<[Value]>) -> Rc<Self> {
        let closure = Self {
            proto,
            captures,
            mark_epoch: Cell::new(0),
        };
        closure.proto.size.meter.grow(closure.size());
        Rc::new(closure)
    }

    fn size(&self) -> usize {
        size_of::<Self>() + size_of_val(&*self.captures)
    }
}

impl Drop for Closure {
    fn drop(&mut self) {
        let meter = &self.proto.size.meter;
        meter.shrink(self.size());
        self.captures
            .iter_mut()
            .for_each(|value| meter.release(value.take()));
    }
}

impl Drop for Coroutine {
    fn drop(&mut self) {
        self.clear();
    }
}

impl Coroutine {
    /// Drops the stack of a suspended coroutine, without deep recursion. Does nothing in any other state.
    pub(crate) fn clear(&self) {
        if let Some(thread) = self.thread.take() {
            let mut values = Vec::new();
            thread.add_roots(&mut values);
            drop(thread);
            for value in values {
                self.size.meter.release(value);
            }
        }
    }
}

impl Value {
    /// The names of the types.
    pub(crate) const TYPES: [&str; 8] = [
        "nil", "userdata", "boolean", "number", "string", "table", "function", "thread",
    ];

    /// Returns a length or a position as a number.
    #[inline]
    pub(crate) fn from_index(index: usize) -> Self {
        // CPUs convert signed integers faster.
        (index as i64 as f64).into()
    }

    /// Clones the value. It is always inlined, for the interpreter's inner loop. It tests for the frequent variants
    /// first, because a single `match` would compile to an indirect jump.
    #[inline(always)]
    pub(crate) fn clone_inline(&self) -> Self {
        #[inline(never)]
        fn clone_rare(value: &Value) -> Value {
            match value {
                Value::Null => Value::Null,
                Value::Thread(thread) => Value::Thread(Rc::clone(thread)),
                Value::Variable(variable) => Value::Variable(Rc::clone(variable)),
                _ => Value::Nil,
            }
        }

        match self {
            _ if self.is_ref_counted() => match self {
                Self::Text(text) => Self::Text(text.clone()),
                Self::Table(table) => Self::Table(table.clone()),
                Self::Function(closure) => Self::Function(Rc::clone(closure)),
                _ => clone_rare(self),
            },
            Self::Number(number) => Self::Number(*number),
            Self::Native(native) => Self::Native(native),
            Self::False | Self::True => self.is_true().into(),
            _ => clone_rare(self),
        }
    }

    /// Replaces the value. This is faster than an assignment, which calls the destructor even for a number.
    #[inline]
    pub(crate) fn set(&mut self, value: Self) {
        std::mem::replace(self, value).discard();
    }

    /// Drops the value, but skips the destructor call unless the value is reference-counted.
    #[inline]
    pub(crate) fn discard(self) {
        #[inline(never)]
        fn drop_counted(value: Value) {
            match value {
                Value::Text(text) => drop(text),
                Value::Table(table) => drop(table),
                other => drop(other),
            }
        }

        if self.is_ref_counted() {
            drop_counted(self);
        } else {
            std::mem::forget(self);
        }
    }

    #[inline]
    pub(crate) fn take(&mut self) -> Self {
        std::mem::take(self)
    }

    /// Takes the value and leaves `nil` if it is a Lua function. Any other value stays in place.
    #[inline(always)]
    pub(crate) fn take_function(&mut self) -> Option<Rc<Closure>> {
        if matches!(self, Self::Function(_))
            && let Self::Function(closure) = self.take()
        {
            Some(closure)
        } else {
            None
        }
    }

    #[inline]
    const fn is_ref_counted(&self) -> bool {
        matches!(self, Self::Text(_)) || self.is_container()
    }

    /// Returns true if the value can hold other values, and so be part of a cycle.
    #[inline]
    pub(crate) const fn is_container(&self) -> bool {
        matches!(
            self,
            Self::Table(_) | Self::Function(_) | Self::Thread(_) | Self::Variable(_)
        )
    }

    /// Returns the value of a captured variable: the content of the box, or `self` if it was captured by copy.
    #[inline(always)]
    pub(crate) fn read_captured(&self) -> Self {
        match self {
            Self::Variable(variable) => variable.value.borrow().clone_inline(),
            other => other.clone_inline(),
        }
    }

    /// Stores `value` in this box. Does nothing if `self` is not a [`Variable`](Self::Variable).
    #[inline]
    pub(crate) fn write_captured(&self, value: &Self) {
        if let Self::Variable(variable) = self {
            variable.value.replace(value.clone()).discard();
        }
    }

    /// Returns true unless the value is `nil` or `false`.
    pub const fn is_true(&self) -> bool {
        !matches!(self, Self::Nil | Self::False)
    }

    /// Returns true for `nil`.
    pub const fn is_nil(&self) -> bool {
        matches!(self, Self::Nil)
    }

    /// Returns the name of the value's type.
    pub const fn type_name(&self) -> &'static str {
        Self::TYPES[self.type_number()]
    }

    /// Returns the position of the value's type in [`TYPES`](Self::TYPES).
    pub(crate) const fn type_number(&self) -> usize {
        match self {
            Self::Nil => 0,
            Self::Null => 1,
            Self::False | Self::True => 2,
            Self::Number(_) => 3,
            Self::Text(_) => 4,
            Self::Table(_) => 5,
            Self::Function(_) | Self::Native(_) => 6,
            Self::Thread(_) | Self::Variable(_) => 7,
        }
    }

    /// Returns the number, or `None` for any other type, including a numeric string.
    #[inline]
    pub const fn number(&self) -> Option<f64> {
        match self {
            Self::Number(number) => Some(number.get()),
            _ => None,
        }
    }

    /// Returns the number, or parses a string as one. Returns `None` for any other value.
    #[inline]
    pub fn to_number(&self) -> Option<f64> {
        match self {
            Self::Number(number) => Some(number.get()),
            Self::Text(text) => text.to_number(),
            _ => None,
        }
    }

    /// Returns the bytes of a string, or the digits of a number. Returns `None` for any other type.
    pub fn to_bytes(&self) -> Option<std::borrow::Cow<'_, [u8]>> {
        match self {
            Self::Text(text) => Some(text.bytes().into()),
            Self::Number(number) => Some(format_number(number.get()).into_bytes().into()),
            _ => None,
        }
    }

    /// Appends the bytes of a string, or the digits of a number. Appends nothing for any other type.
    #[inline]
    pub(crate) fn write_to(&self, out: &mut Vec<u8>) {
        match self {
            Self::Text(text) => out.extend_from_slice(text.bytes()),
            Self::Number(number) => write_number(number.get(), DIGITS, out),
            _ => {}
        }
    }

    /// Returns the table, or `None` for any other type.
    #[inline]
    pub const fn table(&self) -> Option<&Table> {
        match self {
            Self::Table(table) => Some(table),
            _ => None,
        }
    }

    /// Compares as Lua's `rawequal` does: numbers and strings by value, other objects by identity.
    pub(crate) fn raw_eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Nil, Self::Nil)
            | (Self::False, Self::False)
            | (Self::True, Self::True)
            | (Self::Null, Self::Null) => true,
            (Self::Number(one), Self::Number(other)) => one.get() == other.get(),
            (Self::Text(one), Self::Text(other)) => one.raw_eq(other),
            (Self::Table(one), Self::Table(other)) => Rc::ptr_eq(&one.0, &other.0),
            (Self::Function(one), Self::Function(other)) => Rc::ptr_eq(one, other),
            (Self::Native(one), Self::Native(other)) => std::ptr::eq(*one, *other),
            (Self::Thread(one), Self::Thread(other)) => Rc::ptr_eq(one, other),
            _ => false,
        }
    }
}

impl Clone for Value {
    #[inline(never)]
    fn clone(&self) -> Self {
        self.clone_inline()
    }
}

impl From<f64> for Value {
    #[inline]
    fn from(number: f64) -> Self {
        Self::Number(number.into())
    }
}

impl From<bool> for Value {
    #[inline]
    fn from(value: bool) -> Self {
        if value { Self::True } else { Self::False }
    }
}

/// The text that `tostring` returns for a value without metamethods.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nil => f.write_str("nil"),
            Self::Null => f.write_str("userdata: (nil)"),
            Self::False | Self::True => write!(f, "{}", self.is_true()),
            Self::Number(number) => f.write_str(&format_number(number.get())),
            Self::Text(text) => f.write_str(&String::from_utf8_lossy(text.bytes())),
            Self::Table(table) => write!(f, "table: {:p}", Rc::as_ptr(&table.0)),
            Self::Function(closure) => write!(f, "function: {:p}", Rc::as_ptr(closure)),
            Self::Native(native) => write!(f, "function: {native:p}"),
            Self::Thread(thread) => write!(f, "thread: {:p}", Rc::as_ptr(thread)),
            Self::Variable(_) => f.write_str("variable"),
        }
    }
}

impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => write!(f, "\"{}\"", text.bytes().escape_ascii()),
            other => write!(f, "{other}"),
        }
    }
}
