//! Compiles expressions, calls and assignments.
//!
//! An *operand* is the number of a register or, from `FIRST_CONSTANT` on, of a constant. A *box* is the allocation
//! of a local variable that is both captured by a closure and assigned to.

use std::rc::Rc;

use super::{Compiler, compile_function};
use crate::ast::{Binary, Call, Expr, Field, Function, Local, Unary};
use crate::code::{ALL, FIRST_CONSTANT, Op, OperandName};
use crate::syntax_error::{Reason, SyntaxError};
use crate::value::Value;

/// Maximum number of list elements in one [`Op::Extend`].
const BATCH_SIZE: usize = 50;

/// Number of recent constants that are searched for a duplicate of a new one.
const DEDUP_WINDOW: usize = 64;

/// The target of an assignment.
enum Target {
    Variable,
    /// The operands of a table and its key. `None` stands for a variable in a box, which is read only at the
    /// assignment.
    Element(Option<u16>, Option<u16>),
}

impl Compiler<'_> {
    /// Returns the index of a constant. Adds the constant unless it is among the last [`DEDUP_WINDOW`].
    fn constant(&mut self, value: Value) -> usize {
        let is_same = |existing: &Value| match (existing, &value) {
            // Compares bits, to keep 0 and -0 apart.
            (Value::Number(one), Value::Number(other)) => {
                one.get().to_bits() == other.get().to_bits()
            }
            _ => existing.raw_eq(&value),
        };

        let last = self.constants.len();
        if let Some(from_end) = self
            .constants
            .iter()
            .rev()
            .take(DEDUP_WINDOW)
            .position(is_same)
        {
            return last - 1 - from_end;
        }

        self.constants.push(value);
        last
    }

    /// Returns an operand for a constant. If its index does not fit an operand, loads it into a new register.
    pub(super) fn constant_operand(&mut self, value: Value) -> Result<u16, SyntaxError> {
        let index = self.constant(value);
        if let Ok(operand) = u16::try_from(index + usize::from(FIRST_CONSTANT)) {
            return Ok(operand);
        }

        let to = self.allocate(1)?;
        self.emit(Op::Constant {
            to,
            index: index as u32,
        });
        Ok(to.into())
    }

    /// Returns the value of an expression if it is a constant.
    fn as_constant(&self, expr: &Expr) -> Option<Value> {
        match expr {
            Expr::Nil => Some(Value::Nil),
            Expr::Bool(value) => Some(Value::from(*value)),
            Expr::Number(number) => Some(Value::from(*number)),
            Expr::Unary(Unary::Negate, operand, _) if let Expr::Number(number) = **operand => {
                Some(Value::from(-number))
            }
            Expr::Text(text) => Some(self.unit.text(text)),
            _ => None,
        }
    }

    /// Returns an operand with the value of an expression. It gets a new register, unless it is a local variable
    /// without a box, or a constant whose index fits an operand.
    fn operand(&mut self, expr: &Expr) -> Result<u16, SyntaxError> {
        match expr {
            Expr::Local(local) if !local.needs_box() => Ok(local.register.get().into()),
            Expr::Single(inner) if !matches!(**inner, Expr::Varargs | Expr::Call(_)) => {
                self.operand(inner)
            }
            _ => match self.as_constant(expr) {
                Some(value) => self.constant_operand(value),
                None => self.push(expr).map(u16::from),
            },
        }
    }

    /// Returns the operands of one instruction.
    ///
    /// In Lua, an instruction reads a local variable from its register when it executes, so it sees an
    /// assignment made by a call in a later operand. To match this, variables in boxes are read last.
    fn operands<const N: usize>(&mut self, exprs: [&Expr; N]) -> Result<[u16; N], SyntaxError> {
        let mut operands = [0; N];
        for is_late in [false, true] {
            for (operand, expr) in operands.iter_mut().zip(exprs) {
                if boxed_local(expr).is_some() == is_late {
                    *operand = self.operand(expr)?;
                }
            }
        }
        Ok(operands)
    }

    /// Compiles an expression into a newly allocated register, and returns that register.
    pub(super) fn push(&mut self, expr: &Expr) -> Result<u8, SyntaxError> {
        match expr {
            Expr::Call(call) => self.call(call, 1),
            Expr::Single(inner) => self.push(inner),
            Expr::Function(function) => self.function(function),
            Expr::Table(fields, line) => self.table(fields, *line),
            Expr::And(pair) | Expr::Or(pair) => {
                let to = self.push(&pair.0)?;
                let jump = self.emit(Op::If {
                    at: to,
                    expected: matches!(expr, Expr::Or(_)),
                    to: 0,
                });
                self.free = to;
                self.push(&pair.1)?;
                self.patch_to_here(&[jump]);
                Ok(to)
            }
            _ => self.push_computed(expr),
        }
    }

    /// Like [`push`](Self::push), for the expressions that [`compute`](Self::compute) supports.
    fn push_computed(&mut self, expr: &Expr) -> Result<u8, SyntaxError> {
        // A chain such as `a.b.c + d + e` is as deep as it is long, so recursion would take much native stack.
        let mut innermost = expr;
        let mut outer = Vec::new();
        while let Some((left, right)) = operand_pair(innermost)
            && operand_pair(left).is_some()
        {
            outer.push((innermost, right));
            innermost = left;
        }

        // Checks that the register exists, but leaves it free for the operands until the result is computed.
        let to = self.allocate(1)?;
        self.free = to;
        self.compute(innermost, to)?;
        self.free = to + 1;

        while let Some((operation, right)) = outer.pop() {
            let y = self.operand(right)?;
            self.emit_operation(operation, [to.into(), y], to);
            self.free = to + 1;
        }
        Ok(to)
    }

    /// Compiles an expression into the register `to`. All operands are read before `to` is written, so `to` may be one
    /// of them.
    ///
    /// Calls, parentheses, functions, tables, `and` and `or` are not supported: [`push`](Self::push) compiles those.
    fn compute(&mut self, expr: &Expr, to: u8) -> Result<(), SyntaxError> {
        match expr {
            Expr::Local(local) => {
                let from = local.register.get();
                self.emit(if local.needs_box() {
                    Op::GetCaptured { to, boxed: from }
                } else {
                    Op::Move { to, from }
                });
            }
            Expr::Upvalue(index, _) => _ = self.emit(Op::GetUpvalue { to, index: *index }),
            Expr::Global(name) => {
                let index = self.constant(self.unit.text(name.as_bytes())) as u32;
                self.emit(Op::GetGlobal { to, index });
            }
            Expr::Unary(operator, operand, line) if self.as_constant(expr).is_none() => {
                let x = self.operand(operand)?;
                self.line = *line;
                self.record_operand_name(0, operand);
                self.emit(match operator {
                    Unary::Negate => Op::Negate { to, x },
                    Unary::Not => Op::Not { to, x },
                    Unary::Length => Op::Length { to, x },
                });
            }
            Expr::Binary(Binary::Concat, ..) => self.concat(expr, to)?,
            Expr::Binary(_, pair, _) | Expr::Index(pair, _) => {
                let operands = self.operands([&pair.0, &pair.1])?;
                self.emit_operation(expr, operands, to);
            }
            Expr::Varargs => _ = self.emit(Op::Varargs { to, count: 1 }),
            Expr::Nil => _ = self.emit(Op::Nil { to, count: 1 }),
            Expr::Bool(value) => _ = self.emit(Op::Bool { to, value: *value }),
            _ => {
                let value = self.as_constant(expr);
                let index = value.map_or(0, |value| self.constant(value)) as u32;
                self.emit(Op::Constant { to, index });
            }
        }
        Ok(())
    }

    /// Emits the instructions of an expression whose [`operand_pair`] is compiled already. The result goes into `to`.
    fn emit_operation(&mut self, expr: &Expr, [x, y]: [u16; 2], to: u8) {
        match expr {
            Expr::Index(pair, line) => {
                self.line = *line;
                self.record_operand_name(0, &pair.0);
                self.emit(Op::Get { to, x, y });
            }
            Expr::Binary(operator, _, line) if is_comparison(*operator) => {
                self.compare(*operator, [x, y], *line, true);
                let jump = self.emit(Op::Jump { to: 0 });
                self.emit(Op::Bool { to, value: false });
                let end = self.emit(Op::Jump { to: 0 });
                self.patch_to_here(&[jump]);
                self.emit(Op::Bool { to, value: true });
                self.patch_to_here(&[end]);
            }
            Expr::Binary(operator, pair, line) => {
                self.line = *line;
                self.record_operand_name(0, &pair.0);
                self.record_operand_name(1, &pair.1);
                self.emit(match operator {
                    Binary::Add => Op::Add { to, x, y },
                    Binary::Subtract => Op::Subtract { to, x, y },
                    Binary::Multiply => Op::Multiply { to, x, y },
                    Binary::Divide => Op::Divide { to, x, y },
                    Binary::Modulo => Op::Modulo { to, x, y },
                    _ => Op::Power { to, x, y },
                });
            }
            _ => unreachable!("no other expression has a pair of operands"),
        }
    }

    /// Compiles a whole sequence such as `a .. b .. c` to one instruction.
    fn concat(&mut self, expr: &Expr, to: u8) -> Result<(), SyntaxError> {
        let from = self.free;
        let mut rest = expr;
        let mut parts = Vec::new();
        let mut last_line = self.line;
        while let Expr::Binary(Binary::Concat, pair, line) = rest {
            self.push(&pair.0)?;
            parts.push(&pair.0);
            rest = &pair.1;
            last_line = *line;
        }
        self.push(rest)?;
        parts.push(rest);

        self.line = last_line;
        for (operand, part) in (0..).zip(&parts) {
            self.record_operand_name(operand, part);
        }
        self.emit(Op::Concat {
            to,
            from,
            count: parts.len() as u8,
        });
        Ok(())
    }

    /// Emits a comparison. The instruction after it runs only if the result equals `expected`.
    fn compare(&mut self, operator: Binary, [x, y]: [u16; 2], line: u32, expected: bool) {
        self.line = line;
        self.emit(match operator {
            Binary::Equal => Op::Equal { x, y, expected },
            Binary::NotEqual => Op::Equal {
                x,
                y,
                expected: !expected,
            },
            Binary::Less => Op::Less { x, y, expected },
            Binary::Greater => Op::Less {
                x: y,
                y: x,
                expected,
            },
            Binary::GreaterEqual => Op::LessEqual {
                x: y,
                y: x,
                expected,
            },
            _ => Op::LessEqual { x, y, expected },
        });
    }

    /// Emits jumps that are taken if the truthiness of a condition equals `expected`, and adds them to `jumps` for
    /// patching.
    pub(super) fn jump_if(
        &mut self,
        condition: &Expr,
        expected: bool,
        jumps: &mut Vec<usize>,
    ) -> Result<(), SyntaxError> {
        match condition {
            Expr::Unary(Unary::Not, inner, _) => self.jump_if(inner, !expected, jumps)?,
            Expr::Single(inner) => self.jump_if(inner, expected, jumps)?,
            // Either operand alone decides that an `or` is true, or that an `and` is false.
            Expr::And(pair) | Expr::Or(pair) if matches!(condition, Expr::Or(_)) == expected => {
                self.jump_if(&pair.0, expected, jumps)?;
                self.jump_if(&pair.1, expected, jumps)?;
            }
            Expr::And(pair) | Expr::Or(pair) => {
                let mut skips = Vec::new();
                self.jump_if(&pair.0, !expected, &mut skips)?;
                self.jump_if(&pair.1, expected, jumps)?;
                self.patch_to_here(&skips);
            }
            Expr::Binary(operator, pair, line) if is_comparison(*operator) => {
                let free = self.free;
                let operands = self.operands([&pair.0, &pair.1])?;
                self.free = free;
                self.compare(*operator, operands, *line, expected);
                jumps.push(self.emit(Op::Jump { to: 0 }));
            }
            _ => {
                let free = self.free;
                let at = match condition {
                    Expr::Local(local) if !local.needs_box() => local.register.get(),
                    _ => self.push(condition)?,
                };
                self.free = free;
                jumps.push(self.emit(Op::If {
                    at,
                    expected,
                    to: 0,
                }));
            }
        }
        Ok(())
    }

    /// Records the name of an operand of the next instruction, for error messages.
    fn record_operand_name(&mut self, operand: u8, expr: &Expr) {
        let description = match expr {
            Expr::Local(local) => format!("local '{}'", local.name),
            Expr::Upvalue(_, name) => format!("upvalue '{name}'"),
            Expr::Global(name) => format!("global '{name}'"),
            Expr::Index(pair, _) => match &pair.1 {
                Expr::Text(key) => format!("field '{}'", String::from_utf8_lossy(key)),
                _ => "field '?'".to_owned(),
            },
            _ => return,
        };

        self.names.push(OperandName {
            pc: self.here() as u32,
            operand,
            is_method: false,
            description,
        });
    }

    /// Compiles a nested function, and creates its closure in a new register. Returns that register.
    pub(super) fn function(&mut self, function: &Function) -> Result<u8, SyntaxError> {
        let proto = compile_function(function, self.unit)?;
        self.protos.push(proto);
        let to = self.allocate(1)?;
        self.emit(Op::Function {
            to,
            index: (self.protos.len() - 1) as u32,
        });
        Ok(to)
    }

    /// Compiles a table constructor into a new register, and returns that register.
    fn table(&mut self, fields: &[Field], line: u32) -> Result<u8, SyntaxError> {
        self.line = line;
        let at = self.allocate(1)?;

        let items = fields
            .iter()
            .filter(|field| matches!(field, Field::Item(_)))
            .count();
        let size = |count: usize| u16::try_from(count).unwrap_or(u16::MAX);
        let is_open = matches!(
            fields.last(),
            Some(Field::Item(Expr::Call(_) | Expr::Varargs))
        );
        let listed = size(items - usize::from(is_open));
        let entries = size(fields.len() - items);
        self.emit(Op::Table {
            to: at,
            list: listed,
            entries,
            is_open,
        });

        // List items collect in registers, and move into the table in batches.
        let mut first = 1;
        let mut pending = 0;
        for (number, field) in fields.iter().enumerate() {
            match field {
                Field::Entry(key, value) => {
                    let free = self.free;
                    let [y, z] = self.operands([key, value])?;
                    self.emit(Op::Set { x: at.into(), y, z });
                    self.free = free;
                }
                Field::Item(last @ (Expr::Call(_) | Expr::Varargs))
                    if number + 1 == fields.len() =>
                {
                    self.push_open(last)?;
                    self.emit(Op::Extend {
                        at,
                        count: ALL,
                        first,
                    });
                    pending = 0;
                }
                Field::Item(value) => {
                    self.push(value)?;
                    pending += 1;
                }
            }

            if pending == BATCH_SIZE || pending > 0 && number + 1 == fields.len() {
                self.emit(Op::Extend {
                    at,
                    count: pending as u8,
                    first,
                });
                first += pending as u32;
                pending = 0;
                self.free = at + 1;
            }
        }

        self.free = at + 1;
        Ok(at)
    }

    /// Computes all values of a call or of `...` in the next free registers.
    fn push_open(&mut self, expr: &Expr) -> Result<(), SyntaxError> {
        if let Expr::Call(call) = expr {
            self.call(call, ALL)?;
        } else {
            let to = self.allocate(1)?;
            self.emit(Op::Varargs { to, count: ALL });
        }
        Ok(())
    }

    /// Computes a list of values in the next free registers. Returns their number, or [`ALL`].
    pub(super) fn push_all(&mut self, values: &[Expr]) -> Result<u8, SyntaxError> {
        let Some((last, others)) = values.split_last() else {
            return Ok(0);
        };
        for value in others {
            self.push(value)?;
        }

        if matches!(last, Expr::Call(_) | Expr::Varargs) {
            self.push_open(last)?;
            return Ok(ALL);
        }
        self.push(last)?;
        Ok(values.len() as u8)
    }

    /// Computes values in the next free registers, and truncates them or pads them with `nil` to `count`.
    pub(super) fn push_exactly(
        &mut self,
        values: &[Expr],
        count: usize,
    ) -> Result<(), SyntaxError> {
        let first = self.free;
        // The number of results that the last value must supply. `None` if the others are too many already.
        let missing = (count + 1).checked_sub(values.len());
        for (number, value) in values.iter().enumerate() {
            let is_last = number + 1 == values.len();
            match (value, missing) {
                (Expr::Call(call), Some(missing)) if is_last => {
                    _ = self.call(call, missing as u8)?;
                }
                (Expr::Varargs, Some(missing)) if is_last => {
                    let to = self.allocate(missing)?;
                    self.emit(Op::Varargs {
                        to,
                        count: missing as u8,
                    });
                }
                _ => _ = self.push(value)?,
            }
        }

        let filled = usize::from(self.free - first);
        if filled < count {
            let to = self.allocate(count - filled)?;
            self.emit(Op::Nil {
                to,
                count: (count - filled) as u8,
            });
        }
        self.free = first + count as u8;
        Ok(())
    }

    /// Compiles a call, and allocates registers for `results` results, or one for [`ALL`]. Returns the first.
    pub(super) fn call(&mut self, call: &Call, results: u8) -> Result<u8, SyntaxError> {
        let at = self.free;
        match &call.method {
            None => _ = self.push(&call.function)?,
            Some(name) => {
                let x = self.operand(&call.function)?;
                self.free = at;
                self.allocate(2)?;
                let y = self.text(name.as_bytes())?;
                self.free = at + 2;
                self.line = call.line;
                self.record_operand_name(0, &call.function);
                self.emit(Op::Method { to: at, x, y });
            }
        }

        let receivers = u8::from(call.method.is_some());
        let arguments = match self.push_all(&call.arguments)? {
            ALL => ALL,
            count => count + receivers,
        };

        self.line = call.line;
        match &call.method {
            Some(name) => self.names.push(OperandName {
                pc: self.here() as u32,
                operand: 0,
                is_method: true,
                description: format!("method '{name}'"),
            }),
            None => self.record_operand_name(0, &call.function),
        }
        self.emit(Op::Call {
            at,
            arguments,
            results,
        });

        self.free = at;
        self.allocate(if results == ALL {
            1
        } else {
            usize::from(results)
        })?;
        Ok(at)
    }

    pub(super) fn assign(&mut self, targets: &[Expr], values: &[Expr]) -> Result<(), SyntaxError> {
        if let ([target], [value]) = (targets, values) {
            return self.assign_one(target, value);
        }

        let mut resolved = Vec::with_capacity(targets.len());
        for (number, target) in targets.iter().enumerate() {
            let later = &targets[number + 1..];
            resolved.push(match target {
                Expr::Index(pair, _) => Target::Element(
                    self.part_of_target(&pair.0, later)?,
                    self.part_of_target(&pair.1, later)?,
                ),
                _ => Target::Variable,
            });
        }

        let first = self.free;
        self.push_exactly(values, targets.len())?;

        // Lua assigns from right to left.
        for (number, (target, resolved)) in targets.iter().zip(&resolved).enumerate().rev() {
            self.emit_assignment(target, resolved, u16::from(first) + number as u16)?;
        }
        Ok(())
    }

    /// Compiles the table or the key of an element in a multiple assignment, and returns its register.
    ///
    /// Returns `None` for a variable in a box, which is read at the assignment, as in Lua. The `later` targets are
    /// assigned before this element, so a variable among them is copied now instead.
    fn part_of_target(&mut self, part: &Expr, later: &[Expr]) -> Result<Option<u16>, SyntaxError> {
        let is_target = |local| {
            later
                .iter()
                .filter_map(boxed_local)
                .any(|other| Rc::ptr_eq(local, other))
        };
        if boxed_local(part).is_some_and(|local| !is_target(local)) {
            return Ok(None);
        }
        Ok(Some(self.push(part)?.into()))
    }

    fn assign_one(&mut self, target: &Expr, value: &Expr) -> Result<(), SyntaxError> {
        let is_simple = !matches!(
            value,
            Expr::Call(_)
                | Expr::Single(_)
                | Expr::Function(_)
                | Expr::Table(..)
                | Expr::And(_)
                | Expr::Or(_)
        );

        match target {
            Expr::Local(local) if is_simple && !local.needs_box() => {
                self.compute(value, local.register.get())
            }
            Expr::Local(_) => {
                let x = self.push(value)?.into();
                self.emit_assignment(target, &Target::Variable, x)
            }
            Expr::Index(pair, _) => {
                let [x, y, z] = self.operands([&pair.0, &pair.1, value])?;
                self.emit_assignment(target, &Target::Element(Some(x), Some(y)), z)
            }
            _ => {
                let x = self.operand(value)?;
                self.emit_assignment(target, &Target::Variable, x)
            }
        }
    }

    /// Emits the instruction that assigns a value to a target.
    fn emit_assignment(
        &mut self,
        target: &Expr,
        resolved: &Target,
        value: u16,
    ) -> Result<(), SyntaxError> {
        match (target, resolved) {
            (Expr::Index(pair, line), Target::Element(x, y)) => {
                let free = self.free;
                let x = x.map_or_else(|| self.operand(&pair.0), Ok)?;
                let y = y.map_or_else(|| self.operand(&pair.1), Ok)?;
                self.free = free;
                self.line = *line;
                self.record_operand_name(0, &pair.0);
                self.emit(Op::Set { x, y, z: value });
            }
            (Expr::Local(local), _) => self.store(&Rc::clone(local), value),
            (Expr::Upvalue(index, _), _) => {
                _ = self.emit(Op::SetUpvalue {
                    index: *index,
                    x: value,
                });
            }
            (Expr::Global(name), _) => {
                let index = self.constant(self.unit.text(name.as_bytes())) as u32;
                self.emit(Op::SetGlobal { x: value, index });
            }
            _ => return Err(self.error(Reason::Syntax)),
        }
        Ok(())
    }
}

/// Returns the two operands of an index expression, of arithmetic or of a comparison.
fn operand_pair(expr: &Expr) -> Option<&(Expr, Expr)> {
    match expr {
        Expr::Binary(Binary::Concat, ..) => None,
        Expr::Binary(_, pair, _) | Expr::Index(pair, _) => Some(pair),
        _ => None,
    }
}

/// Returns the variable if the expression is a local variable that needs a box.
fn boxed_local(expr: &Expr) -> Option<&Rc<Local>> {
    match expr {
        Expr::Local(local) if local.needs_box() => Some(local),
        Expr::Single(inner) => boxed_local(inner),
        _ => None,
    }
}

const fn is_comparison(operator: Binary) -> bool {
    matches!(
        operator,
        Binary::Equal
            | Binary::NotEqual
            | Binary::Less
            | Binary::LessEqual
            | Binary::Greater
            | Binary::GreaterEqual
    )
}
