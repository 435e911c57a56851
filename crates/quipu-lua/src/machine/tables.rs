//! Variables, tables, loops and new functions.

use std::rc::Rc;

use super::{Error, Host, Machine};
use crate::code::{ALL, Capture};
use crate::memory::Variable;
use crate::table::{BadKey, Table};
use crate::thread::Then;
use crate::value::{Closure, Value};

/// Most metatables that are followed for one access.
const CHAIN: usize = 100;

impl Machine {
    pub(super) fn capture(&mut self, at: u8) {
        let variable = Variable::new(self.register(at).clone(), &self.meter);
        self.put(at, Value::Variable(variable));
    }

    pub(super) fn get_captured(&mut self, to: u8, cell: u8) {
        if let Value::Variable(variable) = self.register(cell) {
            let value = variable.value.borrow().clone();
            self.put(to, value);
        }
    }

    pub(super) fn set_captured(&self, cell: u8, x: u16) {
        if let Value::Variable(variable) = self.register(cell) {
            let old = variable.value.replace(self.operand(x).clone());
            drop(old);
        }
    }

    pub(super) fn get_outer(&mut self, to: u8, index: u8) {
        let value = self.thread.frame.closure.captures[usize::from(index)].value.borrow().clone();
        self.put(to, value);
    }

    pub(super) fn set_outer(&self, index: u8, x: u16) {
        let variable = &self.thread.frame.closure.captures[usize::from(index)];
        let old = variable.value.replace(self.operand(x).clone());
        drop(old);
    }

    pub(super) fn get_global(&mut self, host: &mut dyn Host, to: u8, index: u32) -> Result<(), Error> {
        let value = self.globals.get(self.constant(index));
        if !value.is_nil() {
            self.put(to, value);
            return Ok(());
        }
        let (table, key) = (Value::Table(self.globals.clone()), self.constant(index).clone());
        self.get_from(host, to, table, key)
    }

    pub(super) fn set_global(&mut self, host: &mut dyn Host, x: u16, index: u32) -> Result<(), Error> {
        let (key, value) = (self.constant(index).clone(), self.operand(x).clone());
        self.set_in(host, Value::Table(self.globals.clone()), key, value)
    }

    #[inline]
    pub(super) fn get(&mut self, host: &mut dyn Host, to: u8, x: u16, y: u16) -> Result<(), Error> {
        if let Value::Table(table) = self.operand(x) {
            let value = table.get(self.operand(y));
            if !value.is_nil() {
                self.put(to, value);
                return Ok(());
            }
        }
        let (table, key) = (self.operand(x).clone(), self.operand(y).clone());
        self.get_from(host, to, table, key)
    }

    pub(super) fn method(&mut self, host: &mut dyn Host, to: u8, x: u16, y: u16) -> Result<(), Error> {
        let (object, key) = (self.operand(x).clone(), self.operand(y).clone());
        self.put(to + 1, object.clone());
        self.get_from(host, to, object, key)
    }

    /// Reads an element, with metamethods.
    fn get_from(&mut self, host: &mut dyn Host, to: u8, mut object: Value, key: Value) -> Result<(), Error> {
        for _ in 0..CHAIN {
            let event = match &object {
                Value::Table(table) => {
                    let value = table.get(&key);
                    let event = if value.is_nil() { table.meta_event("__index") } else { Value::Nil };
                    if event.is_nil() {
                        self.put(to, value);
                        return Ok(());
                    }
                    event
                }
                other => self.event(other, "__index"),
            };
            match event {
                Value::Nil => return Err(self.wrong_operand("index", 0, &object)),
                Value::Function(_) | Value::Native(_) => {
                    let to = self.thread.frame.base + usize::from(to);
                    return self.call_event(host, event, [object, key], Then::Store { to, count: 1 });
                }
                other => object = other,
            }
            self.meter.count(1);
        }
        Err(self.fault("loop in gettable"))
    }

    #[inline]
    pub(super) fn set(&mut self, host: &mut dyn Host, x: u16, y: u16, z: u16) -> Result<(), Error> {
        let (table, key, value) = (self.operand(x).clone(), self.operand(y).clone(), self.operand(z).clone());
        self.set_in(host, table, key, value)
    }

    /// Writes an element, with metamethods.
    fn set_in(
        &mut self,
        host: &mut dyn Host,
        mut object: Value,
        key: Value,
        value: Value,
    ) -> Result<(), Error> {
        for _ in 0..CHAIN {
            let event = match &object {
                Value::Table(table) => {
                    let event = table.meta_event("__newindex");
                    if event.is_nil() || !table.get(&key).is_nil() {
                        return self.set_raw(table, key, value);
                    }
                    event
                }
                other => self.event(other, "__newindex"),
            };
            match event {
                Value::Nil => return Err(self.wrong_operand("index", 0, &object)),
                Value::Function(_) | Value::Native(_) => {
                    return self.call_event(host, event, [object, key, value], Then::Ignore);
                }
                other => object = other,
            }
            self.meter.count(1);
        }
        Err(self.fault("loop in settable"))
    }

    /// Writes an element of a table that programs may change.
    pub(crate) fn set_raw(&self, table: &Table, key: Value, value: Value) -> Result<(), Error> {
        if table.is_fixed() {
            return Err(self.fault("Attempt to modify a readonly table"));
        }
        table.try_set(key, value).map_err(|problem| {
            self.fault(match problem {
                BadKey::NotANumber => "table index is NaN",
                BadKey::Nil | BadKey::Unknown => "table index is nil",
            })
        })
    }

    pub(super) fn new_table(&mut self, to: u8, list: u16, entries: u16) {
        let table = Table::new(list.into(), entries.into(), &self.meter);
        self.put(to, Value::Table(table));
    }

    /// Adds the values after a new table to its list.
    pub(super) fn extend(&mut self, at: u8, count: u8, first: u32) {
        let begin = self.thread.frame.base + usize::from(at) + 1;
        let end = if count == ALL { self.top } else { begin + usize::from(count) };
        if let Value::Table(table) = self.register(at).clone() {
            table.extend(first as usize, self.thread.stack[begin..end].iter_mut().map(Value::take));
        }
    }

    pub(super) fn new_function(&mut self, to: u8, index: u32) {
        let outer = &self.thread.frame.closure;
        let proto = Rc::clone(&outer.proto.protos[index as usize]);
        let capture = |capture: &Capture| match capture {
            Capture::Outer(index) => Rc::clone(&outer.captures[usize::from(*index)]),
            Capture::Register(at) => match self.register(*at) {
                Value::Variable(variable) => Rc::clone(variable),
                other => Variable::new(other.clone(), &self.meter),
            },
        };
        let captures = proto.captures.iter().map(capture).collect();
        self.put(to, Value::Function(Closure::new(proto, captures)));
    }

    pub(super) fn varargs(&mut self, to: u8, count: u8) {
        let to = self.thread.frame.base + usize::from(to);
        let have = self.thread.frame.rest.len();
        let wanted = if count == ALL { have } else { count.into() };
        self.meter.count(wanted / 2);
        for index in 0..wanted {
            let value = self.thread.frame.rest.get(index).cloned().unwrap_or_default();
            self.thread.write(to + index, value);
        }
        if count == ALL {
            self.top = to + wanted;
        }
    }

    pub(super) fn for_begin(&mut self, at: u8, to: u32) -> Result<(), Error> {
        for (offset, name) in ["initial value", "limit", "step"].into_iter().enumerate() {
            let at = at + offset as u8;
            let Some(number) = self.register(at).to_number() else {
                return Err(self.fault(&format!("'for' {name} must be a number")));
            };
            self.put(at, Value::Number(number));
        }
        if let (Value::Number(from), Value::Number(step)) = (self.register(at), self.register(at + 2)) {
            let before = from - step;
            self.put(at, Value::Number(before));
        }
        self.thread.frame.pc = to as usize;
        Ok(())
    }

    #[inline]
    pub(super) fn for_next(&mut self, at: u8, to: u32) {
        let base = self.thread.frame.base + usize::from(at);
        let [Value::Number(counter), Value::Number(limit), Value::Number(step), visible] =
            &mut self.thread.stack[base..base + 4]
        else {
            return;
        };
        *counter += *step;
        if if *step > 0.0 { *counter <= *limit } else { *counter >= *limit } {
            *visible = Value::Number(*counter);
            self.thread.frame.pc = to as usize;
        }
    }

    pub(super) fn for_call(&mut self, host: &mut dyn Host, at: u8, results: u8) -> Result<(), Error> {
        for offset in 0..3 {
            let value = self.register(at + offset).clone();
            self.put(at + 3 + offset, value);
        }
        self.call_at(host, at + 3, 2, results)
    }

    #[inline]
    pub(super) fn for_test(&mut self, at: u8, to: u32) {
        let control = self.register(at + 3).clone();
        if !control.is_nil() {
            self.put(at + 2, control);
            self.thread.frame.pc = to as usize;
        }
    }
}
