//! The slow paths of the instructions for variables, tables, loops and closures. Most methods are named after the
//! [`Op`](crate::code::Op) that they execute.

use std::rc::Rc;

use super::{Error, Event, Host, Machine, Shared};
use crate::code::{ALL, Capture};
use crate::memory::Variable;
use crate::table::Table;
use crate::thread::{Continuation, Frame};
use crate::value::{Closure, Value};

/// Maximum number of metatables that are followed for one access.
const MAX_META_DEPTH: usize = 100;

/// Maximum number of metatables that the inner loop follows.
const MAX_FAST_META_DEPTH: usize = 4;

impl Shared {
    /// Returns a metamethod of a value, or `nil`.
    #[inline]
    pub(super) fn metamethod(&self, value: &Value, event: Event) -> Value {
        match value {
            Value::Table(table) => table.metamethod(self.names.event_name(event)),
            Value::Text(_) => self
                .string_metatable
                .get(&self.names.event_name(event).clone().into()),
            _ => Value::Nil,
        }
    }

    /// Reads an element, following `__index` through the first few tables. Returns `None` if the lookup
    /// needs the slow path, such as a metamethod call.
    #[inline(never)]
    pub(super) fn inherited(&self, object: &Value, key: &Value) -> Option<Value> {
        let index = self.names.event_name(Event::Index);
        match (object, key) {
            (Value::Table(table), Value::Text(key)) => {
                table.inherited(key, index, MAX_FAST_META_DEPTH)
            }
            (Value::Text(_), Value::Text(key)) => {
                self.string_metatable
                    .inherited_through(key, index, MAX_FAST_META_DEPTH)
            }
            (Value::Table(table), _) => {
                Some(table.get(key)).filter(|value| !value.is_nil() || !table.has_meta())
            }
            _ => None,
        }
    }
}

impl Machine {
    pub(super) fn capture(&mut self, at: u8) {
        let variable = Variable::new(self.take(at), &self.shared.meter);
        self.put(at, Value::Variable(variable));
    }

    pub(super) fn get_global(
        &mut self,
        host: &mut dyn Host,
        to: u8,
        index: u32,
    ) -> Result<(), Error> {
        let table = Value::Table(self.shared.globals.clone());
        let key = self.constant(index).clone();
        self.get_from(host, to, table, key)
    }

    pub(super) fn set_global(
        &mut self,
        host: &mut dyn Host,
        x: u16,
        index: u32,
    ) -> Result<(), Error> {
        let key = self.constant(index).clone();
        let value = self.operand(x).clone();
        self.set_in(host, Value::Table(self.shared.globals.clone()), key, value)
    }

    pub(super) fn get(&mut self, host: &mut dyn Host, to: u8, x: u16, y: u16) -> Result<(), Error> {
        let table = self.operand(x).clone();
        let key = self.operand(y).clone();
        self.get_from(host, to, table, key)
    }

    pub(super) fn method(
        &mut self,
        host: &mut dyn Host,
        to: u8,
        x: u16,
        y: u16,
    ) -> Result<(), Error> {
        let object = self.operand(x).clone();
        let key = self.operand(y).clone();
        self.put(to + 1, object.clone());
        self.get_from(host, to, object, key)
    }

    /// Reads `object[key]` into the register `to`, following `__index`.
    fn get_from(
        &mut self,
        host: &mut dyn Host,
        to: u8,
        mut object: Value,
        key: Value,
    ) -> Result<(), Error> {
        for _ in 0..MAX_META_DEPTH {
            let handler = match &object {
                Value::Table(table) => {
                    let value = table.get(&key);
                    let handler = if value.is_nil() {
                        self.metamethod(&object, Event::Index)
                    } else {
                        Value::Nil
                    };
                    if handler.is_nil() {
                        self.put(to, value);
                        return Ok(());
                    }
                    handler
                }
                other => self.metamethod(other, Event::Index),
            };

            match handler {
                Value::Nil => return Err(self.wrong_operand("index", 0, &object)),
                Value::Function(_) | Value::Native(_) => {
                    let to = self.thread.frame().base + usize::from(to);
                    return self.call_metamethod(
                        host,
                        handler,
                        object,
                        key,
                        None,
                        Continuation::Store { to, count: 1 },
                    );
                }
                other => object = other,
            }
            self.shared.meter.add_steps(1);
        }
        Err(self.runtime_error("loop in gettable"))
    }

    pub(super) fn set(&mut self, host: &mut dyn Host, x: u16, y: u16, z: u16) -> Result<(), Error> {
        let table = self.operand(x).clone();
        let key = self.operand(y).clone();
        let value = self.operand(z).clone();
        self.set_in(host, table, key, value)
    }

    /// Executes `object[key] = value`, following `__newindex`.
    fn set_in(
        &mut self,
        host: &mut dyn Host,
        mut object: Value,
        key: Value,
        value: Value,
    ) -> Result<(), Error> {
        for _ in 0..MAX_META_DEPTH {
            let handler = match &object {
                Value::Table(table) => {
                    let handler = self.metamethod(&object, Event::NewIndex);
                    if handler.is_nil() || !table.get(&key).is_nil() {
                        return self.set_raw(table, &key, value);
                    }
                    handler
                }
                other => self.metamethod(other, Event::NewIndex),
            };

            match handler {
                Value::Nil => return Err(self.wrong_operand("index", 0, &object)),
                Value::Function(_) | Value::Native(_) => {
                    return self.call_metamethod(
                        host,
                        handler,
                        object,
                        key,
                        Some(value),
                        Continuation::Ignore,
                    );
                }
                other => object = other,
            }
            self.shared.meter.add_steps(1);
        }
        Err(self.runtime_error("loop in settable"))
    }

    /// Writes an element without metamethods. Fails if the table is read-only, or if the key is `nil` or NaN.
    pub(crate) fn set_raw(&self, table: &Table, key: &Value, value: Value) -> Result<(), Error> {
        if table.is_readonly() {
            return Err(self.runtime_error("Attempt to modify a readonly table"));
        }
        table
            .try_set(key, value)
            .map_err(|error| self.runtime_error(error.write_error()))
    }

    pub(super) fn new_table(&mut self, to: u8, list: u16, entries: u16, is_open: bool) {
        let table =
            Table::for_constructor(list.into(), is_open, entries.into(), &self.shared.meter);
        self.put(to, Value::Table(table));
    }

    /// Moves the `count` values after the table in the register `at` into its array, from the index `first` on.
    pub(super) fn extend(&mut self, at: u8, count: u8, first: u32) {
        let at = self.thread.frame().base + usize::from(at);
        let end = if count == ALL {
            self.top
        } else {
            at + 1 + usize::from(count)
        };
        if let [Value::Table(table), values @ ..] = &mut self.thread.stack[at..end] {
            table.extend(first as usize, values);
        }
    }

    pub(super) fn new_function(&mut self, to: u8, index: u32) {
        let outer = &self.thread.frame().closure;
        let proto = Rc::clone(&outer.proto.protos[index as usize]);
        let capture = |capture: &Capture| match capture {
            Capture::Upvalue(index) => outer.captures[usize::from(*index)].clone(),
            Capture::Register(at) => self.register(*at).clone(),
        };
        let captures = proto.captures.iter().map(capture).collect();
        self.put(to, Value::Function(Closure::new(proto, captures)));
    }

    /// Copies `count` extra arguments, or [`ALL`], to the registers from `to` on.
    pub(super) fn varargs(&mut self, to: u8, count: u8) {
        let to = self.thread.frame().base + usize::from(to);
        let Frame {
            base,
            vararg_count: available,
            ..
        } = *self.thread.frame();
        let wanted = if count == ALL {
            available
        } else {
            count.into()
        };
        self.shared.meter.add_steps(wanted / 2);

        for index in 0..wanted {
            let value = if index < available {
                self.thread.stack[base - available + index].clone()
            } else {
                Value::Nil
            };
            self.thread.write(to + index, value);
        }
        if count == ALL {
            self.top = to + wanted;
        }
    }

    /// Creates the table `arg`, with the extra arguments and their number.
    #[inline(never)]
    pub(super) fn new_arg_table(&mut self, to: u8) {
        let Frame {
            base,
            vararg_count: count,
            ..
        } = *self.thread.frame();
        let table = Table::for_constructor(0, true, 1, &self.shared.meter);
        // The arguments can be moved out, because a function that has this table does not use `...`.
        table.extend(1, &mut self.thread.stack[base - count..base]);
        table.set(&self.name("n"), Value::from_index(count));
        self.put(to, Value::Table(table));
    }

    pub(super) fn for_begin(&mut self, at: u8, to: u32) -> Result<(), Error> {
        let bound = |offset, name| {
            self.register(at + offset)
                .to_number()
                .ok_or_else(|| self.runtime_error(&format!("'for' {name} must be a number")))
        };
        let first = bound(0, "initial value")?;
        let limit = bound(1, "limit")?;
        let step = bound(2, "step")?;

        // `ForNext` adds the step before the first iteration too.
        self.put(at, Value::from(first - step));
        self.put(at + 1, limit.into());
        self.put(at + 2, step.into());
        self.thread.jump(to as usize);
        Ok(())
    }

    /// Calls the iterator of a generic `for`, on a copy of its three control registers.
    #[inline(never)]
    pub(super) fn for_call(
        &mut self,
        host: &mut dyn Host,
        at: u8,
        results: u8,
    ) -> Result<(), Error> {
        let first = self.thread.frame().base + usize::from(at);
        let (state, call) = self.thread.stack[first..first + 6].split_at_mut(3);
        call.iter_mut()
            .zip(state)
            .for_each(|(copy, value)| copy.set(value.clone()));
        self.call_at(host, at + 3, 2, results)
    }
}
