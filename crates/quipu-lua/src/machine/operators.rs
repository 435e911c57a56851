//! Operators, and the metamethods behind them.

use super::{Error, Host, Machine};
use crate::number::steps_to_show;
use crate::thread::Then;
use crate::value::{Text, Value};

/// The remainder, with the sign of the divisor.
pub(super) fn modulo(x: f64, y: f64) -> f64 {
    x - (x / y).floor() * y
}

impl Machine {
    /// Returns a metamethod of a value, or `nil`.
    pub(crate) fn event(&self, value: &Value, name: &str) -> Value {
        match value {
            Value::Table(table) => table.meta_event(name),
            Value::Text(_) => self.strings.get_text(name.as_bytes()),
            _ => Value::Nil,
        }
    }

    #[inline]
    pub(super) fn arithmetic(
        &mut self,
        host: &mut dyn Host,
        to: u8,
        (x, y): (u16, u16),
        compute: fn(f64, f64) -> f64,
        event: &str,
    ) -> Result<(), Error> {
        if let (Value::Number(left), Value::Number(right)) = (self.operand(x), self.operand(y)) {
            let result = compute(*left, *right);
            self.put(to, Value::Number(result));
            return Ok(());
        }
        self.arithmetic_of_others(host, to, (x, y), compute, event)
    }

    fn arithmetic_of_others(
        &mut self,
        host: &mut dyn Host,
        to: u8,
        (x, y): (u16, u16),
        compute: fn(f64, f64) -> f64,
        event: &str,
    ) -> Result<(), Error> {
        let (left, right) = (self.operand(x).clone(), self.operand(y).clone());
        if let (Some(left), Some(right)) = (left.to_number(), right.to_number()) {
            self.put(to, Value::Number(compute(left, right)));
            return Ok(());
        }
        let function = self.binary_event(&left, &right, event);
        if function.is_nil() {
            let (operand, wrong) = if left.to_number().is_none() { (0, &left) } else { (1, &right) };
            return Err(self.wrong_operand("perform arithmetic on", operand, wrong));
        }
        let to = self.thread.frame.base + usize::from(to);
        self.call_event(host, function, [left, right], Then::Store { to, count: 1 })
    }

    fn binary_event(&self, left: &Value, right: &Value, event: &str) -> Value {
        let function = self.event(left, event);
        if function.is_nil() { self.event(right, event) } else { function }
    }

    pub(super) fn length(&mut self, to: u8, x: u16) -> Result<(), Error> {
        let length = match self.operand(x) {
            Value::Text(text) => text.bytes().len(),
            Value::Table(table) => table.len(),
            other => return Err(self.wrong_operand("get length of", 0, &other.clone())),
        };
        self.put(to, Value::Number(length as f64));
        Ok(())
    }

    /// Joins the values of several registers, beginning with the last two.
    pub(super) fn concat(
        &mut self,
        host: &mut dyn Host,
        to: u8,
        from: u8,
        mut count: u8,
    ) -> Result<(), Error> {
        while count > 1 {
            let first = self.thread.frame.base + usize::from(from);
            let parts = &self.thread.stack[first..first + usize::from(count)];
            let joined =
                parts.iter().rev().take_while(|part| matches!(part, Value::Text(_) | Value::Number(_)));
            let joined = joined.count();
            if joined < 2 {
                return self.concat_others(host, to, from, count);
            }
            let parts = &parts[parts.len() - joined..];
            let length = |part: &Value| if let Value::Text(text) = part { text.bytes().len() } else { 24 };
            let size = parts.iter().map(length).sum();
            if !self.meter.has_room(size) {
                return Err(Error::out_of_memory());
            }
            self.meter.count(parts.iter().map(steps_to_show).sum());
            let mut text = Vec::with_capacity(size);
            parts.iter().filter_map(Value::to_bytes).for_each(|part| text.extend_from_slice(&part));
            count -= (joined - 1) as u8;
            let text = Text::from_copy(text, &self.meter);
            self.put(from + count - 1, Value::Text(text));
        }
        let result = self.register(from).clone();
        self.put(to, result);
        Ok(())
    }

    /// Joins the last two values with a metamethod.
    fn concat_others(&mut self, host: &mut dyn Host, to: u8, from: u8, count: u8) -> Result<(), Error> {
        let last = from + count - 1;
        let (left, right) = (self.register(last - 1).clone(), self.register(last).clone());
        let function = self.binary_event(&left, &right, "__concat");
        if function.is_nil() {
            let is_left = !matches!(left, Value::Text(_) | Value::Number(_));
            let (operand, wrong) = if is_left { (count - 2, &left) } else { (count - 1, &right) };
            return Err(self.wrong_operand("concatenate", operand, wrong));
        }
        self.call_event(host, function, [left, right], Then::Concat { to, from, count: count - 1 })
    }

    /// Skips the next instruction unless a comparison has the wanted result.
    #[inline]
    fn decide(&mut self, result: bool, is: bool) {
        if result != is {
            self.thread.frame.skip();
        }
    }

    #[inline]
    pub(super) fn equal(&mut self, host: &mut dyn Host, x: u16, y: u16, is: bool) -> Result<(), Error> {
        let (left, right) = (self.operand(x), self.operand(y));
        let is_same = left.is_same(right);
        if !is_same && let (Value::Table(one), Value::Table(other)) = (left, right) {
            let function = one.meta_event("__eq");
            if !function.is_nil() && function.is_same(&other.meta_event("__eq")) {
                let arguments = [left.clone(), right.clone()];
                return self.call_event(host, function, arguments, Then::Compare { is });
            }
        }
        self.decide(is_same, is);
        Ok(())
    }

    #[inline]
    pub(super) fn less(&mut self, host: &mut dyn Host, x: u16, y: u16, is: bool) -> Result<(), Error> {
        match (self.operand(x), self.operand(y)) {
            (Value::Number(left), Value::Number(right)) => {
                let result = left < right;
                self.decide(result, is);
                Ok(())
            }
            (Value::Text(left), Value::Text(right)) => {
                let result = left.compare(right).is_lt();
                self.decide(result, is);
                Ok(())
            }
            _ => self.compare_others(host, x, y, "__lt", is),
        }
    }

    #[inline]
    pub(super) fn less_equal(&mut self, host: &mut dyn Host, x: u16, y: u16, is: bool) -> Result<(), Error> {
        match (self.operand(x), self.operand(y)) {
            (Value::Number(left), Value::Number(right)) => {
                let result = left <= right;
                self.decide(result, is);
                Ok(())
            }
            (Value::Text(left), Value::Text(right)) => {
                let result = left.compare(right).is_le();
                self.decide(result, is);
                Ok(())
            }
            _ => self.compare_others(host, x, y, "__le", is),
        }
    }

    fn compare_others(
        &mut self,
        host: &mut dyn Host,
        x: u16,
        y: u16,
        event: &str,
        is: bool,
    ) -> Result<(), Error> {
        let (left, right) = (self.operand(x).clone(), self.operand(y).clone());
        let common = |event| {
            let function = self.event(&left, event);
            Some(function.clone())
                .filter(|_| !function.is_nil() && function.is_same(&self.event(&right, event)))
        };
        if let Some(function) = common(event) {
            return self.call_event(host, function, [left, right], Then::Compare { is });
        }
        if event == "__le"
            && let Some(function) = common("__lt")
        {
            // x <= y is not y < x.
            return self.call_event(host, function, [right, left], Then::Compare { is: !is });
        }
        let (one, other) = (left.type_name(), right.type_name());
        Err(self.fault(&if one == other {
            format!("attempt to compare two {one} values")
        } else {
            format!("attempt to compare {one} with {other}")
        }))
    }
}
