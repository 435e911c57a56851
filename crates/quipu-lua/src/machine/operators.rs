//! Operators, and the metamethods behind them.

use std::cmp::Ordering;

use super::{Error, Event, Host, Machine};
use crate::number::{floor, formatting_steps};
use crate::text::Text;
use crate::thread::Continuation;
use crate::value::Value;

/// The remainder, with the sign of the divisor.
#[inline]
pub(super) fn modulo(x: f64, y: f64) -> f64 {
    x - floor(x / y) * y
}

#[inline]
pub(super) fn power(x: f64, y: f64) -> f64 {
    // The square of a number with at most 26 significant bits is exact.
    if y == 2.0 && x.to_bits().trailing_zeros() >= 27 {
        x * x
    } else {
        x.powf(y)
    }
}

impl Machine {
    /// Returns a metamethod of a value, or `nil`.
    pub(crate) fn event(&self, value: &Value, event: Event) -> Value {
        self.shared.event(value, event)
    }

    /// The slow path of arithmetic: converts strings to numbers, or calls a metamethod.
    pub(super) fn arithmetic(
        &mut self,
        host: &mut dyn Host,
        to: u8,
        (x, y): (u16, u16),
        compute: fn(f64, f64) -> f64,
        event: Event,
    ) -> Result<(), Error> {
        let left = self.operand(x).clone();
        let right = self.operand(y).clone();
        if let (Some(left), Some(right)) = (left.to_number(), right.to_number()) {
            self.put(to, Value::from(compute(left, right)));
            return Ok(());
        }

        let function = self.binary_event(&left, &right, event);
        if function.is_nil() {
            let (operand, wrong) = if left.to_number().is_none() {
                (0, &left)
            } else {
                (1, &right)
            };
            return Err(self.wrong_operand("perform arithmetic on", operand, wrong));
        }

        let to = self.thread.frame().base + usize::from(to);
        self.call_event(
            host,
            function,
            left,
            right,
            None,
            Continuation::Store { to, count: 1 },
        )
    }

    fn binary_event(&self, left: &Value, right: &Value, event: Event) -> Value {
        let function = self.event(left, event);
        if function.is_nil() {
            self.event(right, event)
        } else {
            function
        }
    }

    /// Concatenates the values of several registers, beginning with the last two.
    pub(super) fn concat(
        &mut self,
        host: &mut dyn Host,
        to: u8,
        from: u8,
        mut count: u8,
    ) -> Result<(), Error> {
        while count > 1 {
            let first = self.thread.frame().base + usize::from(from);
            let parts = &self.thread.stack[first..first + usize::from(count)];
            let joined = parts
                .iter()
                .rev()
                .take_while(|part| matches!(part, Value::Text(_) | Value::Number(_)));
            let joined = joined.count();
            if joined < 2 {
                return self.concat_others(host, to, from, count);
            }

            let parts = &parts[parts.len() - joined..];
            // 24 bytes are enough for any number.
            let length = |part: &Value| {
                if let Value::Text(text) = part {
                    text.bytes().len()
                } else {
                    24
                }
            };
            let size = parts.iter().map(length).sum();
            if !self.shared.meter.has_room(size) {
                return Err(Error::out_of_memory());
            }

            self.shared
                .meter
                .count(parts.iter().map(formatting_steps).sum());
            let mut text = self.shared.meter.buffer();
            text.reserve_exact(size);
            for part in parts {
                part.write_to(&mut text);
            }

            count -= (joined - 1) as u8;
            let text = Text::from_copy(text, &self.shared.meter);
            self.put(from + count - 1, Value::Text(text));
        }

        let result = self.take(from);
        self.put(to, result);
        Ok(())
    }

    /// Concatenates the last two values with a metamethod.
    fn concat_others(
        &mut self,
        host: &mut dyn Host,
        to: u8,
        from: u8,
        count: u8,
    ) -> Result<(), Error> {
        let last = from + count - 1;
        let left = self.register(last - 1).clone();
        let right = self.register(last).clone();
        let function = self.binary_event(&left, &right, Event::Concat);
        if function.is_nil() {
            let is_left = !matches!(left, Value::Text(_) | Value::Number(_));
            let (operand, wrong) = if is_left {
                (count - 2, &left)
            } else {
                (count - 1, &right)
            };
            return Err(self.wrong_operand("concatenate", operand, wrong));
        }

        self.call_event(
            host,
            function,
            left,
            right,
            None,
            Continuation::Concat {
                to,
                from,
                count: count - 1,
            },
        )
    }

    /// Skips the next instruction unless a comparison has the wanted result.
    pub(super) fn decide(&mut self, result: bool, is: bool) {
        self.thread
            .jump(self.thread.frame().pc + usize::from(result != is));
    }

    /// Compares two tables that have metatables.
    pub(super) fn equal(
        &mut self,
        host: &mut dyn Host,
        x: u16,
        y: u16,
        is: bool,
    ) -> Result<(), Error> {
        let left = self.operand(x);
        let right = self.operand(y);
        let is_same = left.is_same(right);
        let function = self.event(left, Event::Eq);
        if !is_same && !function.is_nil() && function.is_same(&self.event(right, Event::Eq)) {
            let left = left.clone();
            let right = right.clone();
            return self.call_event(
                host,
                function,
                left,
                right,
                None,
                Continuation::Compare { is },
            );
        }
        self.decide(is_same, is);
        Ok(())
    }

    /// Computes `<` or `<=` for strings, or with a metamethod.
    pub(super) fn compare(
        &mut self,
        host: &mut dyn Host,
        x: u16,
        y: u16,
        event: Event,
        is: bool,
    ) -> Result<(), Error> {
        if let (Value::Text(left), Value::Text(right)) = (self.operand(x), self.operand(y)) {
            let holds = if event == Event::Lt {
                Ordering::is_lt
            } else {
                Ordering::is_le
            };
            self.decide(holds(left.compare(right)), is);
            return Ok(());
        }

        let left = self.operand(x).clone();
        let right = self.operand(y).clone();
        // Both operands must have the same metamethod.
        let common = |event| {
            let function = self.event(&left, event);
            (!function.is_nil() && function.is_same(&self.event(&right, event))).then_some(function)
        };
        if let Some(function) = common(event) {
            return self.call_event(
                host,
                function,
                left,
                right,
                None,
                Continuation::Compare { is },
            );
        }
        if event == Event::Le
            && let Some(function) = common(Event::Lt)
        {
            // Without `__le`, `x <= y` is evaluated as `not (y < x)`.
            return self.call_event(
                host,
                function,
                right,
                left,
                None,
                Continuation::Compare { is: !is },
            );
        }

        let left_type = left.type_name();
        let right_type = right.type_name();
        let message = if left_type == right_type {
            format!("attempt to compare two {left_type} values")
        } else {
            format!("attempt to compare {left_type} with {right_type}")
        };
        Err(self.runtime_error(&message))
    }
}
