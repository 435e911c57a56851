//! The slow paths of arithmetic, concatenation and comparison, including their metamethods.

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
    pub(crate) fn metamethod(&self, value: &Value, event: Event) -> Value {
        self.shared.metamethod(value, event)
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

        let function = self.binary_metamethod(&left, &right, event);
        if function.is_nil() {
            let (operand, wrong) = if left.to_number().is_none() {
                (0, &left)
            } else {
                (1, &right)
            };
            return Err(self.wrong_operand("perform arithmetic on", operand, wrong));
        }

        let to = self.thread.frame().base + usize::from(to);
        self.call_metamethod(
            host,
            function,
            left,
            right,
            None,
            Continuation::Store { to, count: 1 },
        )
    }

    /// Returns the metamethod of the left operand, else that of the right one, else `nil`.
    fn binary_metamethod(&self, left: &Value, right: &Value, event: Event) -> Value {
        let function = self.metamethod(left, event);
        if function.is_nil() {
            self.metamethod(right, event)
        } else {
            function
        }
    }

    /// Concatenates `count` registers, starting at `from`, into `to`. It works from right to left, and joins each run
    /// of strings and numbers at once. If it calls `__concat`, the continuation does the rest.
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
                return self.concat_with_metamethod(host, to, from, count);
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
                .add_steps(parts.iter().map(formatting_steps).sum());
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
    fn concat_with_metamethod(
        &mut self,
        host: &mut dyn Host,
        to: u8,
        from: u8,
        count: u8,
    ) -> Result<(), Error> {
        let last = from + count - 1;
        let left = self.register(last - 1).clone();
        let right = self.register(last).clone();
        let function = self.binary_metamethod(&left, &right, Event::Concat);
        if function.is_nil() {
            let is_left = !matches!(left, Value::Text(_) | Value::Number(_));
            let (operand, wrong) = if is_left {
                (count - 2, &left)
            } else {
                (count - 1, &right)
            };
            return Err(self.wrong_operand("concatenate", operand, wrong));
        }

        self.call_metamethod(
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

    /// Completes a comparison: skips the next instruction, a jump, unless `result` equals `expected`.
    pub(super) fn finish_comparison(&mut self, result: bool, expected: bool) {
        self.thread
            .jump(self.thread.frame().pc + usize::from(result != expected));
    }

    /// Compares two tables that have metatables. Calls `__eq` if they are different objects with the same metamethod.
    pub(super) fn equal(
        &mut self,
        host: &mut dyn Host,
        x: u16,
        y: u16,
        expected: bool,
    ) -> Result<(), Error> {
        let left = self.operand(x);
        let right = self.operand(y);
        let is_same = left.raw_eq(right);
        let function = self.metamethod(left, Event::Eq);
        if !is_same && !function.is_nil() && function.raw_eq(&self.metamethod(right, Event::Eq)) {
            let left = left.clone();
            let right = right.clone();
            return self.call_metamethod(
                host,
                function,
                left,
                right,
                None,
                Continuation::Compare { expected },
            );
        }
        self.finish_comparison(is_same, expected);
        Ok(())
    }

    /// Computes `<` or `<=` for strings, or with a metamethod.
    pub(super) fn compare(
        &mut self,
        host: &mut dyn Host,
        x: u16,
        y: u16,
        event: Event,
        expected: bool,
    ) -> Result<(), Error> {
        if let (Value::Text(left), Value::Text(right)) = (self.operand(x), self.operand(y)) {
            let holds = if event == Event::Lt {
                Ordering::is_lt
            } else {
                Ordering::is_le
            };
            self.finish_comparison(holds(left.compare(right)), expected);
            return Ok(());
        }

        let left = self.operand(x).clone();
        let right = self.operand(y).clone();
        // Both operands must have the same metamethod.
        let common = |event| {
            let function = self.metamethod(&left, event);
            (!function.is_nil() && function.raw_eq(&self.metamethod(&right, event)))
                .then_some(function)
        };
        if let Some(function) = common(event) {
            return self.call_metamethod(
                host,
                function,
                left,
                right,
                None,
                Continuation::Compare { expected },
            );
        }
        if event == Event::Le
            && let Some(function) = common(Event::Lt)
        {
            // Without `__le`, `x <= y` is evaluated as `not (y < x)`.
            return self.call_metamethod(
                host,
                function,
                right,
                left,
                None,
                Continuation::Compare {
                    expected: !expected,
                },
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
