//! Values of Lua.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::Rc;

use smallvec::SmallVec;

use crate::code::Proto;
use crate::memory::{COPIED_PER_STEP, Charge, Meter, Variable};
use crate::native::Native;
use crate::number::{parse_number, show};
use crate::table::Table;
use crate::thread::Thread;

/// Size of texts that need no second allocation.
const SHORT: usize = 24;

/// The time for parsing a byte of a number, as the number of bytes that are copied in the same time.
pub(crate) const PARSING: usize = 4;

/// A value of Lua.
#[derive(Clone, Default)]
pub enum Value {
    /// `nil`.
    #[default]
    Nil,
    /// The null of JSON, a light userdata.
    Null,
    /// A boolean.
    Bool(bool),
    /// A number.
    Number(f64),
    /// A string of bytes.
    Text(Text),
    /// A table.
    Table(Table),
    /// A function of Lua.
    Function(Rc<Closure>),
    /// A function of Rust.
    Native(&'static Native),
    /// A coroutine.
    Thread(Rc<Coroutine>),
    /// A captured variable. Programs never see it as a value.
    #[doc(hidden)]
    Variable(Rc<Variable>),
}

/// A string of bytes.
#[derive(Clone)]
pub struct Text(Rc<TextBody>);

struct TextBody {
    bytes: SmallVec<[u8; SHORT]>,
    meter: Rc<Meter>,
}

/// A function of Lua, with the variables that it has captured.
pub struct Closure {
    pub(crate) proto: Rc<Proto>,
    pub(crate) captures: Box<[Rc<Variable>]>,
}

/// A coroutine.
pub struct Coroutine {
    /// `None` while it runs, and after its end.
    pub(crate) thread: RefCell<Option<Thread>>,
    pub(crate) status: Cell<Status>,
    pub(crate) round: Cell<u32>,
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

impl Text {
    pub(crate) fn new(bytes: &[u8], meter: &Rc<Meter>) -> Self {
        Self::wrap(SmallVec::from_slice(bytes), meter)
    }

    pub(crate) fn from_vec(mut bytes: Vec<u8>, meter: &Rc<Meter>) -> Self {
        if bytes.len() <= SHORT {
            Self::new(&bytes, meter)
        } else {
            bytes.shrink_to(bytes.len() + bytes.len() / 8 + SHORT);
            Self::wrap(SmallVec::from_vec(bytes), meter)
        }
    }

    /// Makes a text of bytes that were only copied, which takes less time than computing them.
    pub(crate) fn from_copy(bytes: Vec<u8>, meter: &Rc<Meter>) -> Self {
        if bytes.len() <= COPIED_PER_STEP {
            return Self::from_vec(bytes, meter);
        }
        let body = TextBody { bytes: SmallVec::from_vec(bytes), meter: Rc::clone(meter) };
        meter.grow_by_copy(body.size());
        Self(Rc::new(body))
    }

    fn wrap(bytes: SmallVec<[u8; SHORT]>, meter: &Rc<Meter>) -> Self {
        let body = TextBody { bytes, meter: Rc::clone(meter) };
        meter.grow(body.size());
        Self(Rc::new(body))
    }

    /// Returns the bytes.
    pub fn bytes(&self) -> &[u8] {
        &self.0.bytes
    }

    /// Returns the bytes, and counts the time for one pass over them.
    #[inline]
    pub(crate) fn read(&self) -> &[u8] {
        self.0.meter.spend(self.0.bytes.len());
        &self.0.bytes
    }

    /// Compares the bytes.
    pub(crate) fn compare(&self, other: &Self) -> std::cmp::Ordering {
        self.0.meter.spend(self.bytes().len().min(other.bytes().len()));
        self.bytes().cmp(other.bytes())
    }

    fn to_number(&self) -> Option<f64> {
        self.0.meter.spend(PARSING * self.bytes().len());
        parse_number(self.bytes())
    }

    fn is_same(&self, other: &Self) -> bool {
        Rc::ptr_eq(&self.0, &other.0) || {
            let (one, other) = (self.bytes(), other.bytes());
            if one.len() != other.len() {
                return false;
            }
            self.0.meter.spend(one.len());
            one == other
        }
    }
}

impl TextBody {
    fn size(&self) -> usize {
        size_of::<Self>() + if self.bytes.spilled() { self.bytes.capacity() } else { 0 }
    }
}

impl Drop for TextBody {
    fn drop(&mut self) {
        self.meter.shrink(self.size());
    }
}

impl Closure {
    pub(crate) fn new(proto: Rc<Proto>, captures: Box<[Rc<Variable>]>) -> Rc<Self> {
        let closure = Self { proto, captures };
        closure.proto.size.meter.grow(closure.size());
        Rc::new(closure)
    }

    fn size(&self) -> usize {
        size_of::<Self>() + size_of_val(&*self.captures)
    }
}

impl Drop for Closure {
    fn drop(&mut self) {
        self.proto.size.meter.shrink(self.size());
    }
}

impl Drop for Coroutine {
    fn drop(&mut self) {
        self.clear();
    }
}

impl Coroutine {
    /// Drops the stack, unless the coroutine runs.
    pub(crate) fn clear(&self) {
        if let Some(thread) = self.thread.take() {
            let mut values = Vec::new();
            thread.add_roots(&mut values);
            drop(thread);
            self.size.meter.bury(values.into_iter());
        }
    }
}

impl Value {
    /// Returns true unless the value is `nil` or `false`.
    pub const fn is_true(&self) -> bool {
        !matches!(self, Self::Nil | Self::Bool(false))
    }

    /// Returns true for `nil`.
    pub const fn is_nil(&self) -> bool {
        matches!(self, Self::Nil)
    }

    /// Returns the name of the value's type.
    pub const fn type_name(&self) -> &'static str {
        match self {
            Self::Nil => "nil",
            Self::Null => "userdata",
            Self::Bool(_) => "boolean",
            Self::Number(_) => "number",
            Self::Text(_) => "string",
            Self::Table(_) => "table",
            Self::Function(_) | Self::Native(_) => "function",
            Self::Thread(_) | Self::Variable(_) => "thread",
        }
    }

    /// Returns the value as a number. Texts are converted.
    pub fn to_number(&self) -> Option<f64> {
        match self {
            Self::Number(number) => Some(*number),
            Self::Text(text) => text.to_number(),
            _ => None,
        }
    }

    /// Returns the bytes of a text, or the digits of a number.
    pub fn to_bytes(&self) -> Option<std::borrow::Cow<'_, [u8]>> {
        match self {
            Self::Text(text) => Some(text.bytes().into()),
            Self::Number(number) => Some(show(*number).into_bytes().into()),
            _ => None,
        }
    }

    /// Returns the table.
    pub const fn table(&self) -> Option<&Table> {
        match self {
            Self::Table(table) => Some(table),
            _ => None,
        }
    }

    /// Compares without metamethods.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Nil, Self::Nil) | (Self::Null, Self::Null) => true,
            (Self::Bool(one), Self::Bool(other)) => one == other,
            (Self::Number(one), Self::Number(other)) => one == other,
            (Self::Text(one), Self::Text(other)) => one.is_same(other),
            (Self::Table(one), Self::Table(other)) => Rc::ptr_eq(&one.0, &other.0),
            (Self::Function(one), Self::Function(other)) => Rc::ptr_eq(one, other),
            (Self::Native(one), Self::Native(other)) => std::ptr::eq(*one, *other),
            (Self::Thread(one), Self::Thread(other)) => Rc::ptr_eq(one, other),
            _ => false,
        }
    }
}

impl From<f64> for Value {
    fn from(number: f64) -> Self {
        Self::Number(number)
    }
}

impl From<bool> for Value {
    fn from(value: bool) -> Self {
        Self::Bool(value)
    }
}

/// The text that `tostring` returns for a value without metamethods.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nil => f.write_str("nil"),
            Self::Null => f.write_str("userdata: (nil)"),
            Self::Bool(value) => write!(f, "{value}"),
            Self::Number(number) => f.write_str(&show(*number)),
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
