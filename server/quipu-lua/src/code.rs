//! Bytecode: instructions and compiled functions.

use std::rc::Rc;

use crate::memory::{Charge, Meter};
use crate::value::Value;

/// A count of arguments or results that means "all values up to the top of the stack".
pub(crate) const ALL: u8 = 255;

/// The first operand that refers to a constant, namely to constant 0. Lower operands are registers.
pub(crate) const FIRST_CONSTANT: u16 = 256;

/// An instruction of the register machine.
///
/// Fields of type `u8` named `to`, `from`, `at` and `boxed` are registers. A `to` of type `u32` is the index of the
/// instruction to jump to. `x`, `y` and `z` are operands: registers or constants. `index` selects a constant, an
/// upvalue or a nested function.
///
/// A *box* is a shared allocation that holds a local variable which a closure has captured.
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
    /// Replaces the value in a register by a new box that holds it, so that closures can share the variable.
    Capture {
        at: u8,
    },
    /// Reads a local variable through its box.
    GetCaptured {
        to: u8,
        boxed: u8,
    },
    /// Writes a local variable through its box.
    SetCaptured {
        boxed: u8,
        x: u16,
    },
    GetUpvalue {
        to: u8,
        index: u8,
    },
    SetUpvalue {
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
    /// `to = x[y]`.
    Get {
        to: u8,
        x: u16,
        y: u16,
    },
    /// `x[y] = z`.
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
    /// Jumps if the register's truthiness equals `expected`.
    If {
        at: u8,
        expected: bool,
        to: u32,
    },
    /// Like all comparisons, skips the next instruction, which is a jump, unless the result equals `expected`.
    Equal {
        x: u16,
        y: u16,
        expected: bool,
    },
    Less {
        x: u16,
        y: u16,
        expected: bool,
    },
    LessEqual {
        x: u16,
        y: u16,
        expected: bool,
    },
    /// Calls the function at `at` with the arguments after it. The results begin at `at`.
    Call {
        at: u8,
        arguments: u8,
        results: u8,
    },
    /// Replaces the current frame if the callee is a Lua function outside the prelude. Otherwise acts as `Call`; a
    /// `Return` follows.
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
    /// Creates `arg`, the table of the extra arguments that Lua 5.1 gives to a variadic function.
    ArgTable {
        to: u8,
    },
    /// Starts a numeric `for`: converts the initial value, limit and step at `at` to numbers, subtracts the step from
    /// the initial value, and jumps to the loop's `ForNext`.
    ForBegin {
        at: u8,
        to: u32,
    },
    /// Adds the step to the counter. Unless it has passed the limit, copies it into the loop variable at `at + 3` and
    /// jumps to the loop's body.
    ForNext {
        at: u8,
        to: u32,
    },
    /// Calls the iterator of a generic `for`. The iterator, its state and the control value are at `at`; the results
    /// begin at `at + 3`.
    ForCall {
        at: u8,
        results: u8,
    },
    /// Unless the iterator has returned `nil`, makes its first result the control value and jumps to the loop's body.
    ForTest {
        at: u8,
        to: u32,
    },
    /// Creates a table, sized for a constructor with `list` array items and `entries` other fields.
    Table {
        to: u8,
        list: u16,
        entries: u16,
        /// True if the last listed value, which `list` does not count, is a call or `...`.
        is_open: bool,
    },
    /// Moves the `count` values after the table at `at` into its array, from the index `first` on.
    Extend {
        at: u8,
        count: u8,
        first: u32,
    },
    /// Creates a closure of a nested function.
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
    Upvalue(u8),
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

/// A function prototype: the compiled code that all closures of one function share.
pub(crate) struct Proto {
    pub(crate) code: Box<[Op]>,
    /// The line of each instruction.
    pub(crate) lines: Box<[u32]>,
    pub(crate) constants: Box<[Value]>,
    /// The nested functions.
    pub(crate) protos: Box<[Rc<Self>]>,
    pub(crate) captures: Box<[Capture]>,
    pub(crate) parameters: u8,
    pub(crate) has_varargs: bool,
    /// True for a partial application. It has no instructions, and calls its first capture, a native function,
    /// with its other captures followed by its own arguments.
    pub(crate) is_bound: bool,
    /// Number of registers.
    pub(crate) registers: u8,
    /// The names of operands, sorted by `pc`.
    pub(crate) names: Box<[OperandName]>,
    /// The name of the program. Empty for functions that this crate defines in Lua.
    pub(crate) source: Rc<str>,
    /// Counts the prototype's bytes as used memory until it is dropped.
    pub(crate) size: Charge,
}

impl Proto {
    /// Creates the prototype without instructions that all [bound](Self::is_bound) functions share.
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
