//! Values of Coq's definitions, and their conversion from values of Rust.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::rc::Rc;

use super::coq::{Expression, Fixed};

/// A constructor with its fields, or a function.
#[derive(Clone)]
pub(crate) enum Value {
    Data(Rc<(&'static str, Vec<Value>)>),
    Function(Rc<Function>),
}

pub(crate) enum Function {
    Plain {
        parameters: usize,
        body: &'static Expression,
        scope: Scope,
        /// The arguments of earlier partial applications.
        given: Vec<Value>,
    },
    /// One of several functions that call each other.
    Fix {
        funcs: &'static [Fixed],
        selected: usize,
        scope: Scope,
    },
}

/// The variables in scope, the last one first.
pub(crate) type Scope = Option<Rc<Bound>>;

pub(crate) struct Bound {
    value: Value,
    outer: Scope,
}

#[expect(clippy::unnecessary_wraps, reason = "a scope may be empty")]
pub(crate) fn bind(outer: Scope, value: Value) -> Scope {
    Some(Rc::new(Bound { value, outer }))
}

/// The value of the variable with this de Bruijn index. 0 is the innermost.
pub(crate) fn look_up(scope: &Scope, de_bruijn_index: usize) -> Value {
    let mut bound = scope;
    for _ in 0..de_bruijn_index {
        bound = &bound.as_ref().expect("a bound variable").outer;
    }
    bound.as_ref().expect("a bound variable").value.clone()
}

impl Value {
    pub(crate) fn data(name: &'static str, fields: Vec<Self>) -> Self {
        Self::Data(Rc::new((name, fields)))
    }

    /// The constructor and its fields.
    pub(crate) fn parts(&self) -> (&'static str, &[Self]) {
        let Self::Data(data) = self else {
            panic!("a function is not data")
        };
        (data.0, &data.1)
    }

    /// The value as a number: of `N`, or of `Z` without its sign.
    pub(crate) fn number(&self) -> Option<u128> {
        let Self::Data(data) = self else { return None };
        match (data.0, &data.1[..]) {
            ("N0" | "Z0", _) => Some(0),
            ("Npos" | "Zpos" | "Zneg", [size]) => size.number(),
            ("XH", _) => Some(1),
            ("XO", [half]) => Some(2 * half.number()?),
            ("XI", [half]) => Some(2 * half.number()? + 1),
            _ => None,
        }
    }

    /// The value as a list.
    pub(crate) fn items(&self) -> Option<Vec<&Self>> {
        let mut items = Vec::new();
        let mut rest = self;
        while let Self::Data(data) = rest {
            match (data.0, &data.1[..]) {
                ("Nil", _) => return Some(items),
                ("Cons", [item, more]) => {
                    items.push(item);
                    rest = more;
                }
                _ => return None,
            }
        }
        None
    }
}

impl PartialEq for Value {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Data(a), Self::Data(b)) => Rc::ptr_eq(a, b) || a == b,
            _ => false,
        }
    }
}

/// Writes numbers, lists and pairs as usual, and other values as Coq does.
impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(number) = self.number() {
            return write!(
                f,
                "{}{number}",
                if self.parts().0 == "Zneg" { "-" } else { "" }
            );
        }
        if let Some(items) = self.items() {
            return f.debug_list().entries(items).finish();
        }
        let Self::Data(data) = self else {
            return f.write_str("a function");
        };
        let mut tuple = f.debug_tuple(if data.0 == "Pair" { "" } else { data.0 });
        data.1.iter().for_each(|field| _ = tuple.field(field));
        tuple.finish()
    }
}

/// Converts a Rust value to a Coq value: unsigned numbers to `N`, signed numbers to `Z`, and collections to lists. A
/// string is parsed as a number, and sets and maps of strings are sorted by these numbers.
pub(crate) trait ToCoq {
    fn value(&self) -> Value;
}

impl ToCoq for Value {
    fn value(&self) -> Value {
        self.clone()
    }
}

impl ToCoq for () {
    fn value(&self) -> Value {
        Value::data("Tt", vec![])
    }
}

impl ToCoq for bool {
    fn value(&self) -> Value {
        Value::data(if *self { "True" } else { "False" }, vec![])
    }
}

/// Encodes a number as Coq's `positive`: `XI p` is 2p + 1, `XO p` is 2p, and `XH` is 1.
fn positive(number: u128) -> Value {
    match number {
        0 | 1 => Value::data("XH", vec![]),
        _ => Value::data(
            if number % 2 == 1 { "XI" } else { "XO" },
            vec![positive(number / 2)],
        ),
    }
}

impl ToCoq for u128 {
    fn value(&self) -> Value {
        if *self == 0 {
            Value::data("N0", vec![])
        } else {
            Value::data("Npos", vec![positive(*self)])
        }
    }
}

impl ToCoq for i128 {
    fn value(&self) -> Value {
        match self.signum() {
            0 => Value::data("Z0", vec![]),
            1 => Value::data("Zpos", vec![positive(self.unsigned_abs())]),
            _ => Value::data("Zneg", vec![positive(self.unsigned_abs())]),
        }
    }
}

impl ToCoq for u64 {
    fn value(&self) -> Value {
        u128::from(*self).value()
    }
}

impl ToCoq for i64 {
    fn value(&self) -> Value {
        i128::from(*self).value()
    }
}

impl ToCoq for str {
    fn value(&self) -> Value {
        self.parse::<u128>()
            .unwrap_or_else(|_| panic!("`{self}` is not a number"))
            .value()
    }
}

impl ToCoq for String {
    fn value(&self) -> Value {
        self.as_str().value()
    }
}

impl<A: ToCoq, B: ToCoq> ToCoq for (A, B) {
    fn value(&self) -> Value {
        Value::data("Pair", vec![self.0.value(), self.1.value()])
    }
}

impl<T: ToCoq> ToCoq for Option<T> {
    fn value(&self) -> Value {
        match self {
            None => Value::data("None", vec![]),
            Some(inner) => Value::data("Some", vec![inner.value()]),
        }
    }
}

impl<T: ToCoq> ToCoq for Vec<T> {
    fn value(&self) -> Value {
        let end = Value::data("Nil", vec![]);
        self.iter().rev().fold(end, |rest, item| {
            Value::data("Cons", vec![item.value(), rest])
        })
    }
}

impl ToCoq for BTreeSet<String> {
    fn value(&self) -> Value {
        let mut elements: Vec<Value> = self.iter().map(ToCoq::value).collect();
        elements.sort_by_key(Value::number);
        elements.value()
    }
}

impl<T: ToCoq> ToCoq for BTreeMap<String, T> {
    fn value(&self) -> Value {
        let mut entries: Vec<(Value, Value)> = self
            .iter()
            .map(|(key, value)| (key.value(), value.value()))
            .collect();
        entries.sort_by_key(|(key, _)| key.number());
        entries.value()
    }
}
