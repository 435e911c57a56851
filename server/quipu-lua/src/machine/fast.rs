//! The inner loop: the frequent instructions, for their usual operands.
//!
//! The loop borrows the registers, constants and code of the call once, so that they stay in the CPU's
//! registers. It cannot call a native function or raise an error. In those cases it advances past the
//! instruction and returns it to the machine, which executes it on the slow path.

use super::operators::{modulo, power};
use super::{Event, Shared};
use crate::code::{FIRST_CONSTANT, Op, Proto};
use crate::native::Kind;
use crate::thread::{Continuation, Frame, Thread};
use crate::value::{Closure, Value};

/// The outcome of an instruction. `None` means that it has changed nothing, and needs the slow path.
type Handled = Option<()>;

/// The innermost call, while its instructions run.
struct Activation<'a> {
    registers: &'a mut [Value],
    closure: &'a Closure,
    proto: &'a Proto,
    code: &'a [Op],
    pc: usize,
    /// The number of instructions that may still run.
    fuel: i64,
    shared: &'a Shared,
}

/// Runs instructions, and subtracts one from `fuel` for each. Returns the first instruction that needs the slow path,
/// or `None` when the fuel is used up.
#[inline(always)]
pub(super) fn run(thread: &mut Thread, shared: &Shared, fuel: &mut i64) -> Option<Op> {
    loop {
        let (frame, stack) = thread.frame_and_stack();
        let closure = &*frame.closure;
        let proto = &*closure.proto;
        let registers = &mut stack[frame.base..frame.base + usize::from(proto.registers)];

        let mut call = Activation {
            registers,
            closure,
            proto,
            code: &proto.code,
            pc: frame.pc,
            fuel: *fuel,
            shared,
        };
        call.run();
        frame.pc = call.pc;
        *fuel = call.fuel;
        if call.fuel < 0 {
            return None;
        }

        // The most frequent calls and returns need none of the machine's checks.
        let Frame {
            base, to, wanted, ..
        } = *frame;
        match call.code[call.pc - 1] {
            Op::Call {
                at,
                arguments,
                results,
            } => {
                let to = base + usize::from(at);
                let Some(closure) = thread.take_callee(to, arguments) else {
                    return Some(Op::Call {
                        at,
                        arguments,
                        results,
                    });
                };
                thread.push_frame(
                    closure,
                    to + 1,
                    0,
                    Continuation::Store { to, count: results },
                );
            }
            Op::Return { at, count: 1 } if wanted == 1 => {
                thread.move_value(base + usize::from(at), to);
                thread.pop_frame();
            }
            Op::Return { count: 0, .. } if wanted == 0 => thread.pop_frame(),
            ref other => return Some(*other),
        }
    }
}

impl Activation<'_> {
    /// Runs the instructions of this call until the fuel is used up (`Some`), or one is not handled here (`None`).
    #[inline(always)]
    fn run(&mut self) -> Handled {
        loop {
            self.fuel -= 1;
            if self.fuel < 0 {
                return Some(());
            }
            let op = &self.code[self.pc];
            self.pc += 1;
            match *op {
                Op::Move { to, from } => self.put(to, self.register(from).clone_inline()),
                Op::Constant { to, index } => self.put(to, self.constant(index).clone_inline()),
                Op::Nil { to, count } => self.clear(to, count),
                Op::Bool { to, value } => self.put(to, value.into()),
                Op::GetCaptured { to, boxed } => self.put(to, self.register(boxed).read_captured()),
                Op::SetCaptured { boxed, x } => {
                    self.register(boxed).write_captured(self.operand(x));
                }
                Op::GetUpvalue { to, index } => self.put(to, self.captured(index).read_captured()),
                Op::SetUpvalue { index, x } => self.captured(index).write_captured(self.operand(x)),
                Op::GetGlobal { to, index } => self.get_global(to, index)?,
                Op::Get { to, x, y } => self.index(to, x, y)?,
                Op::Set { x, y, z } => self.set(x, y, z)?,
                Op::Method { to, x, y } => self.method(to, x, y)?,
                Op::Add { to, x, y } => self.arithmetic(to, x, y, |x, y| x + y)?,
                Op::Subtract { to, x, y } => self.arithmetic(to, x, y, |x, y| x - y)?,
                Op::Multiply { to, x, y } => self.arithmetic(to, x, y, |x, y| x * y)?,
                Op::Divide { to, x, y } => self.arithmetic(to, x, y, |x, y| x / y)?,
                Op::Modulo { to, x, y } => self.arithmetic(to, x, y, modulo)?,
                Op::Power { to, x, y } => self.arithmetic(to, x, y, power)?,
                Op::Negate { to, x } => self.arithmetic(to, x, x, |x, _| -x)?,
                Op::Not { to, x } => self.put(to, (!self.operand(x).is_true()).into()),
                Op::Length { to, x } => self.length(to, x)?,
                Op::Jump { to } => self.pc = to as usize,
                Op::If { at, expected, to } => {
                    self.jump_if(self.register(at).is_true() == expected, to);
                }
                Op::Equal { x, y, expected } => self.equal(x, y, expected)?,
                Op::Less { x, y, expected } => {
                    self.jump_or_skip((self.number(x)? < self.number(y)?) == expected);
                }
                Op::LessEqual { x, y, expected } => {
                    self.jump_or_skip((self.number(x)? <= self.number(y)?) == expected);
                }
                Op::ForNext { at, to } => self.for_next(at, to),
                Op::ForCall { at, results } => self.for_call(at, results)?,
                Op::ForTest { at, to } => self.for_test(at, to),
                Op::Call { .. }
                | Op::Return { .. }
                | Op::TailCall { .. }
                | Op::Capture { .. }
                | Op::SetGlobal { .. }
                | Op::Concat { .. }
                | Op::Varargs { .. }
                | Op::ArgTable { .. }
                | Op::ForBegin { .. }
                | Op::Table { .. }
                | Op::Extend { .. }
                | Op::Function { .. } => return None,
            }
        }
    }

    #[inline(always)]
    fn register(&self, at: u8) -> &Value {
        &self.registers[usize::from(at)]
    }

    #[inline(always)]
    fn constant(&self, index: u32) -> &Value {
        &self.proto.constants[index as usize]
    }

    #[inline(always)]
    fn captured(&self, index: u8) -> &Value {
        &self.closure.captures[usize::from(index)]
    }

    /// Returns a register or a constant. The bounds check of the registers also distinguishes the two.
    #[inline(always)]
    fn operand(&self, x: u16) -> &Value {
        let x = usize::from(x);
        if x < self.registers.len() {
            &self.registers[x]
        } else {
            &self.proto.constants[x.wrapping_sub(FIRST_CONSTANT.into())]
        }
    }

    #[inline(always)]
    fn number(&self, x: u16) -> Option<f64> {
        self.operand(x).number()
    }

    #[inline(always)]
    fn put(&mut self, to: u8, value: Value) {
        // Indexing could panic, so the value would first be saved for the unwinder.
        match self.registers.get_mut(usize::from(to)) {
            Some(register) => register.set(value),
            None => value.discard(),
        }
    }

    #[inline(always)]
    fn clear(&mut self, to: u8, count: u8) {
        for to in to..to + count {
            self.put(to, Value::Nil);
        }
    }

    /// Ends the loop after this instruction if work on long strings or large tables has used up the fuel. The `Meter`
    /// counts those steps, apart from `self.fuel`.
    #[inline(always)]
    fn stop_if_out_of_fuel(&mut self) {
        if self.shared.meter.is_out_of_fuel() {
            self.fuel = 0;
        }
    }

    #[inline(always)]
    fn jump_if(&mut self, condition: bool, to: u32) {
        if condition {
            // Keeps this a branch. With a conditional move, the next instruction would wait for the
            // condition.
            std::hint::cold_path();
            self.pc = to as usize;
        }
    }

    /// Executes or skips the jump that follows a comparison.
    #[inline(always)]
    fn jump_or_skip(&mut self, jumps: bool) {
        if jumps && let Op::Jump { to } = self.code[self.pc] {
            self.pc = to as usize;
        } else {
            self.pc += 1;
        }
    }

    #[inline(always)]
    fn arithmetic(&mut self, to: u8, x: u16, y: u16, compute: impl Fn(f64, f64) -> f64) -> Handled {
        self.put(to, compute(self.number(x)?, self.number(y)?).into());
        Some(())
    }

    #[inline(always)]
    fn length(&mut self, to: u8, x: u16) -> Handled {
        let length = match self.operand(x) {
            Value::Table(table) => table.len(),
            Value::Text(text) => text.bytes().len(),
            _ => return None,
        };
        self.put(to, Value::from_index(length));
        Some(())
    }

    #[inline(always)]
    fn equal(&mut self, x: u16, y: u16, expected: bool) -> Handled {
        let is_same = match (self.operand(x), self.operand(y)) {
            (Value::Number(x), Value::Number(y)) => x.get() == y.get(),
            (Value::Table(x), Value::Table(y)) if x.has_meta() && y.has_meta() => return None,
            (x, y) => {
                let is_same = x.raw_eq(y);
                self.stop_if_out_of_fuel();
                is_same
            }
        };
        self.jump_or_skip(is_same == expected);
        Some(())
    }

    /// Reads a global variable if its position is cached and it is not `nil`.
    #[inline(always)]
    fn get_global(&mut self, to: u8, index: u32) -> Handled {
        let value = self.shared.globals.get_fast(self.constant(index));
        if value.is_nil() {
            return None;
        }
        self.put(to, value);
        Some(())
    }

    /// Returns `x[y]`, or `None` if that needs the slow path.
    #[inline(always)]
    fn get(&mut self, x: u16, y: u16) -> Option<Value> {
        let object = self.operand(x);
        let key = self.operand(y);
        let mut value = if let Value::Table(table) = object {
            table.get_fast(key)
        } else {
            Value::Nil
        };
        if value.is_nil() {
            value.set(self.shared.inherited(object, key)?);
            self.stop_if_out_of_fuel();
        }
        Some(value)
    }

    #[inline(always)]
    fn index(&mut self, to: u8, x: u16, y: u16) -> Handled {
        let value = self.get(x, y)?;
        self.put(to, value);
        Some(())
    }

    #[inline(always)]
    fn method(&mut self, to: u8, x: u16, y: u16) -> Handled {
        let method = self.get(x, y)?;
        self.put(to + 1, self.operand(x).clone());
        self.put(to, method);
        Some(())
    }

    /// Executes `x[y] = z`, unless the table is read-only, the key is invalid, or `__newindex` may apply.
    #[inline(always)]
    fn set(&mut self, x: u16, y: u16, z: u16) -> Handled {
        let table = self.operand(x).table()?;
        if table.is_readonly() {
            return None;
        }

        let key = self.operand(y);
        let value = self.operand(z);
        if !table.replace_fast(key, value) {
            if table.has_meta()
                && !table
                    .metamethod(self.shared.names.event_name(Event::NewIndex))
                    .is_nil()
            {
                return None;
            }
            table.try_set(key, value.clone()).ok()?;
            self.stop_if_out_of_fuel();
        }
        Some(())
    }

    #[inline(always)]
    fn for_next(&mut self, at: u8, to: u32) {
        if let [
            Value::Number(counter),
            Value::Number(limit),
            Value::Number(step),
            loop_variable,
        ] = &mut self.registers[usize::from(at)..usize::from(at) + 4]
        {
            let next = counter.get() + step.get();
            *counter = next.into();
            let (low, high) = if step.get() > 0.0 {
                (next, limit.get())
            } else {
                (limit.get(), next)
            };
            if low <= high {
                loop_variable.set(next.into());
                self.pc = to as usize;
            }
        }
    }

    /// Advances the iterator of `ipairs` or `pairs` without a call. Other iterators need the slow path.
    #[inline(always)]
    fn for_call(&mut self, at: u8, results: u8) -> Handled {
        let [
            Value::Native(iterator),
            Value::Table(table),
            control,
            key,
            value,
        ] = &mut self.registers[usize::from(at)..usize::from(at) + 5]
        else {
            return None;
        };

        let entry = match iterator.kind {
            Kind::NextIndex(_) if results <= 2 => {
                control.number().map(|index| table.next_index(index))
            }
            Kind::Next(_) if results <= 2 => table.next(control).ok(),
            _ => None,
        };
        let (next_key, next_value) = entry?;

        key.set(next_key);
        value.set(next_value);
        self.stop_if_out_of_fuel();
        Some(())
    }

    #[inline(always)]
    fn for_test(&mut self, at: u8, to: u32) {
        let control = self.register(at + 3);
        if !control.is_nil() {
            self.put(at + 2, control.clone());
            self.pc = to as usize;
        }
    }
}
