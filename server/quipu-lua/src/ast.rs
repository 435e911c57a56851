//! The abstract syntax tree, which the parser builds and the compiler reads. Names are already resolved.
//!
//! A trailing `u32` in a variant of [`Expr`] is the source line, for error messages.

use std::cell::Cell;
use std::rc::Rc;

/// An expression.
pub(crate) enum Expr {
    Nil,
    Bool(bool),
    Number(f64),
    Text(Rc<[u8]>),
    Varargs,
    Local(Rc<Local>),
    /// An upvalue: a variable of an enclosing function, by its index among the captures.
    Upvalue(u8, Rc<str>),
    Global(Rc<str>),
    /// `table[key]` or `table.key`.
    Index(Box<(Expr, Expr)>, u32),
    Call(Box<Call>),
    Function(Box<Function>),
    Unary(Unary, Box<Expr>, u32),
    Binary(Binary, Box<(Expr, Expr)>, u32),
    And(Box<(Expr, Expr)>),
    Or(Box<(Expr, Expr)>),
    Table(Vec<Field>, u32),
    /// An expression in parentheses, which is truncated to one value.
    Single(Box<Expr>),
}

/// An operator with one operand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unary {
    Negate,
    Not,
    Length,
}

/// An operator with two operands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Binary {
    Add,
    Subtract,
    Multiply,
    Divide,
    Modulo,
    Power,
    Concat,
    Equal,
    NotEqual,
    Less,
    LessEqual,
    Greater,
    GreaterEqual,
}

/// A part of a table constructor.
pub(crate) enum Field {
    /// A value without a key, which gets the next array index.
    Item(Expr),
    /// A key and its value.
    Entry(Expr, Expr),
}

/// A call of a function, or of a method.
pub(crate) struct Call {
    /// The callee, or the receiver if this is a method call.
    pub(crate) function: Expr,
    pub(crate) method: Option<Rc<str>>,
    pub(crate) arguments: Vec<Expr>,
    pub(crate) line: u32,
}

/// A local variable.
pub(crate) struct Local {
    pub(crate) name: Rc<str>,
    /// True if an inner function uses the variable.
    pub(crate) is_captured: Cell<bool>,
    /// True if the variable is assigned after its declaration.
    pub(crate) is_assigned: Cell<bool>,
    /// The variable's register, which the compiler sets.
    pub(crate) register: Cell<u8>,
}

impl Local {
    pub(crate) fn new(name: &Rc<str>) -> Rc<Self> {
        Rc::new(Self {
            name: Rc::clone(name),
            is_captured: Cell::new(false),
            is_assigned: Cell::new(false),
            register: Cell::new(0),
        })
    }

    /// Returns true if closures must share the variable through a box on the heap. Other variables are
    /// captured by copy.
    pub(crate) fn needs_box(&self) -> bool {
        self.is_captured.get() && self.is_assigned.get()
    }
}

/// The origin of a captured variable in the enclosing function.
#[derive(Clone)]
pub(crate) enum Source {
    Local(Rc<Local>),
    Upvalue(u8),
}

/// A function.
pub(crate) struct Function {
    pub(crate) parameters: Vec<Rc<Local>>,
    pub(crate) has_varargs: bool,
    /// The implicit variable `arg` of a variadic function, and whether it is a table of the extra arguments.
    /// It is `nil` in functions that use `...`.
    pub(crate) arg_local: Option<(Rc<Local>, bool)>,
    pub(crate) body: Block,
    pub(crate) captures: Vec<Source>,
    pub(crate) line: u32,
    /// The line of its `end`.
    pub(crate) last_line: u32,
}

/// Statements with their lines.
pub(crate) type Block = Vec<(u32, Statement)>;

/// A statement.
pub(crate) enum Statement {
    Local(Vec<Rc<Local>>, Vec<Expr>),
    LocalFunction(Rc<Local>, Box<Function>),
    /// The targets and the values.
    Assign(Vec<Expr>, Vec<Expr>),
    Call(Call),
    Do(Block),
    While(Expr, Block),
    Repeat(Block, Expr),
    /// The `if` and `elseif` branches, and the `else` block.
    If(Vec<(Expr, Block)>, Option<Block>),
    /// A numeric `for`, with its initial value, limit and step.
    For(Rc<Local>, Box<[Expr; 3]>, Block),
    ForIn(Vec<Rc<Local>>, Vec<Expr>, Block),
    Return(Vec<Expr>),
    Break,
}
