//! Bytecode: instructions and compiled functions.

use std::rc::Rc;

use crate::memory::{Charge, Meter};
use crate::value::Value;

/// The number of results or arguments that stands for all of them, up to the top of the stack.
pub(crate) const ALL: u8 = 255;

/// Operands from this number on are constants. Lower ones are registers.
pub(crate) const FIRST_CONSTANT: u16 = 256;

/// An instruction. `to`, `from`, `at` and `cell` are registers; `x`, `y` and `z` are operands: registers or constants.
#[derive(Clone, Copy, Debug)]
#[repr(align(8))]
pub(crate) enum Op {
    Move {
        to: u8,
        from: u8,
    },
    Constant {
        to: u8,
        index: u32,
    },
    Nil {
        to: u8,
        count: u8,
    },
    Bool {
        to: u8,
        value: bool,
    },
    /// Puts the value of a register into the cell of a new captured variable.
    Capture {
        at: u8,
    },
    GetCaptured {
        to: u8,
        cell: u8,
    },
    SetCaptured {
        cell: u8,
        x: u16,
    },
    GetOuter {
        to: u8,
        index: u8,
    },
    SetOuter {
        index: u8,
        x: u16,
    },
    GetGlobal {
        to: u8,
        index: u32,
    },
    SetGlobal {
        x: u16,
        index: u32,
    },
    Get {
        to: u8,
        x: u16,
        y: u16,
    },
    Set {
        x: u16,
        y: u16,
        z: u16,
    },
    /// Puts `x[y]` into a register and `x` into the next one.
    Method {
        to: u8,
        x: u16,
        y: u16,
    },
    Add {
        to: u8,
        x: u16,
        y: u16,
    },
    Subtract {
        to: u8,
        x: u16,
        y: u16,
    },
    Multiply {
        to: u8,
        x: u16,
        y: u16,
    },
    Divide {
        to: u8,
        x: u16,
        y: u16,
    },
    Modulo {
        to: u8,
        x: u16,
        y: u16,
    },
    Power {
        to: u8,
        x: u16,
        y: u16,
    },
    Negate {
        to: u8,
        x: u16,
    },
    Not {
        to: u8,
        x: u16,
    },
    Length {
        to: u8,
        x: u16,
    },
    /// Concatenates the values of several registers.
    Concat {
        to: u8,
        from: u8,
        count: u8,
    },
    Jump {
        to: u32,
    },
    /// Jumps if the register's truth is `is`.
    If {
        at: u8,
        is: bool,
        to: u32,
    },
    /// The comparisons skip the next instruction, a jump, unless the result is `is`.
    Equal {
        x: u16,
        y: u16,
        is: bool,
    },
    Less {
        x: u16,
        y: u16,
        is: bool,
    },
    LessEqual {
        x: u16,
        y: u16,
        is: bool,
    },
    /// Calls the function at `at` with the arguments after it. The results begin at `at`.
    Call {
        at: u8,
        arguments: u8,
        results: u8,
    },
    /// Replaces the current frame if the callee is a Lua function. Otherwise acts as `Call`; a `Return` follows.
    TailCall {
        at: u8,
        arguments: u8,
    },
    Return {
        at: u8,
        count: u8,
    },
    Varargs {
        to: u8,
        count: u8,
    },
    /// Creates the table `arg`.
    Rest {
        to: u8,
    },
    /// Checks the bounds at `at` and the next two registers, and jumps to the loop's end.
    ForBegin {
        at: u8,
        to: u32,
    },
    /// Steps the counter, copies it into the fourth register, and jumps to the loop's body until it is over.
    ForNext {
        at: u8,
        to: u32,
    },
    /// Calls the iterator. Its results begin at the fourth register.
    ForCall {
        at: u8,
        results: u8,
    },
    /// Jumps to the loop's body if the iterator has returned a value.
    ForTest {
        at: u8,
        to: u32,
    },
    Table {
        to: u8,
        list: u16,
        entries: u16,
        /// True if the last listed value, which `list` does not count, is a call or `...`.
        is_open: bool,
    },
    /// Puts the values after a table into its list.
    Extend {
        at: u8,
        count: u8,
        first: u32,
    },
    Function {
        to: u8,
        index: u32,
    },
}

/// The origin of a captured variable of a new closure.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Capture {
    /// A register of the enclosing function.
    Register(u8),
    /// A captured variable of the enclosing function.
    Outer(u8),
}

/// The variable that an operand comes from, for error messages.
pub(crate) struct OperandName {
    pub(crate) pc: u32,
    /// The index of the operand in its instruction.
    pub(crate) operand: u8,
    /// True for the callee of a method call.
    pub(crate) is_method: bool,
    /// A description such as `local 'x'`.
    pub(crate) description: String,
}

/// A compiled function.
pub(crate) struct Proto {
    pub(crate) code: Box<[Op]>,
    /// The line of each instruction.
    pub(crate) lines: Box<[u32]>,
    pub(crate) constants: Box<[Value]>,
    pub(crate) protos: Box<[Rc<Self>]>,
    pub(crate) captures: Box<[Capture]>,
    pub(crate) parameters: u8,
    pub(crate) has_varargs: bool,
    /// True for a partial application. It has no instructions, and calls its first capture, a native function,
    /// with its other captures followed by its own arguments.
    pub(crate) is_bound: bool,
    /// Number of registers.
    pub(crate) registers: u8,
    /// Sorted by `pc`.
    pub(crate) names: Box<[OperandName]>,
    /// The name of the program. Empty for functions that this crate defines in Lua.
    pub(crate) source: Rc<str>,
    pub(crate) size: Charge,
}

impl Proto {
    /// Creates a [bound](Self::is_bound) function.
    pub(crate) fn empty(meter: &Rc<Meter>) -> Self {
        Self {
            code: Box::default(),
            lines: Box::default(),
            constants: Box::default(),
            protos: Box::default(),
            captures: Box::default(),
            // No call has this many arguments, so none takes the fast path of the inner loop.
            parameters: ALL - 1,
            has_varargs: false,
            is_bound: true,
            registers: 0,
            names: Box::default(),
            source: Rc::default(),
            size: Charge::new(size_of::<Self>(), meter),
        }
    }

    /// Returns the name of an operand of the instruction at `pc`, if it has one.
    pub(crate) fn operand_name(&self, pc: usize, operand: u8) -> Option<&OperandName> {
        let first = self.names.partition_point(|name| (name.pc as usize) < pc);
        self.names[first..]
            .iter()
            .take_while(|name| name.pc as usize == pc)
            .find(|name| name.operand == operand)
    }
}
