//! The permanently interned strings: names of metamethods, of types and of library functions.

use std::rc::Rc;

use crate::memory::Meter;
use crate::table::Table;
use crate::text::Text;
use crate::value::Value;

/// A key of a metatable, such as `__index`. The Lua manual calls these keys events, and their values metamethods. The
/// order is that of [`EVENTS`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Event {
    Index,
    NewIndex,
    Call,
    Add,
    Sub,
    Mul,
    Div,
    Mod,
    Pow,
    Unm,
    Concat,
    Eq,
    Lt,
    Le,
    ToString,
    Metatable,
}

#[rustfmt::skip]
const EVENTS: [&str; 16] = [
    "__index", "__newindex", "__call", "__add", "__sub", "__mul", "__div", "__mod", "__pow", "__unm", "__concat",
    "__eq", "__lt", "__le", "__tostring", "__metatable",
];

/// A machine's interned strings. The compiler uses the same objects for equal constants.
pub(crate) struct Names {
    /// Each string, as its own key.
    all: Table,
    events: Box<[Text]>,
    types: Box<[Text]>,
    /// All one-byte strings, so that reading a string byte by byte does not allocate.
    single_bytes: Box<[Text]>,
}

impl Names {
    pub(super) fn new(meter: &Rc<Meter>) -> Self {
        let all = Table::new(0, 0, meter);
        let intern = |names: &[&str]| {
            names
                .iter()
                .map(|name| all.intern(name.as_bytes()))
                .collect()
        };
        let single_bytes = (0..=u8::MAX).map(|byte| all.intern(&[byte])).collect();
        Self {
            events: intern(&EVENTS),
            types: intern(&Value::TYPES),
            single_bytes,
            all,
        }
    }

    /// Returns the string that consists of this byte.
    pub(crate) fn single_byte(&self, byte: u8) -> Value {
        self.single_bytes[usize::from(byte)].clone().into()
    }

    pub(crate) const fn all(&self) -> &Table {
        &self.all
    }

    /// Returns the name of an event, such as `__index`.
    #[inline]
    pub(crate) fn event_name(&self, event: Event) -> &Text {
        &self.events[event as usize]
    }

    /// Returns the name of a value's type.
    pub(crate) fn type_of(&self, value: &Value) -> Value {
        self.types[value.type_number()].clone().into()
    }
}
