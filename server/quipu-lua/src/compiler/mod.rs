//! Compiles the syntax tree to bytecode.
//!
//! Each local variable has a register. Expressions are computed in the registers after them. Closures
//! capture variables by copy. A captured variable that is also assigned lives in a shared box instead, and
//! its register refers to the box.

mod expressions;

use std::rc::Rc;

use crate::ast::{Block, Expr, Function, Local, Source, Statement};
use crate::code::{ALL, Capture, Op, OperandName, Proto};
use crate::memory::{Charge, Meter};
use crate::parser::parse;
use crate::syntax_error::{CompileError, Reason, SyntaxError};
use crate::table::Table;
use crate::value::Value;

/// Maximum number of registers of a function.
const MAX_REGISTERS: u8 = 250;

/// The state shared by all functions of one program.
struct Unit<'a> {
    meter: &'a Rc<Meter>,
    source: &'a Rc<str>,
    /// The machine's interned strings.
    names: &'a Table,
    /// The program's other string constants, interned so that equal constants are one object.
    texts: Table,
}

/// The compiler of one function.
struct Compiler<'a> {
    unit: &'a Unit<'a>,
    code: Vec<Op>,
    lines: Vec<u32>,
    constants: Vec<Value>,
    protos: Vec<Rc<Proto>>,
    names: Vec<OperandName>,
    line: u32,
    /// The first free register.
    free: u8,
    /// The number of registers that the function needs so far.
    registers: u8,
    /// The `break` jumps of each enclosing loop, innermost last. They are patched when the loop ends.
    breaks: Vec<Vec<usize>>,
}

/// Compiles a program. `source` is the name that errors show. `names` holds the machine's interned strings.
pub(crate) fn compile(
    program: &[u8],
    source: &Rc<str>,
    names: &Table,
    meter: &Rc<Meter>,
) -> Result<Rc<Proto>, CompileError> {
    let with_source = |error| CompileError::new(source, error);
    let function = parse(program).map_err(with_source)?;

    let unit = Unit {
        meter,
        source,
        names,
        texts: Table::new(0, 0, meter),
    };
    compile_function(&function, &unit).map_err(with_source)
}

fn compile_function(function: &Function, unit: &Unit<'_>) -> Result<Rc<Proto>, SyntaxError> {
    let mut compiler = Compiler {
        unit,
        code: Vec::new(),
        lines: Vec::new(),
        constants: Vec::new(),
        protos: Vec::new(),
        names: Vec::new(),
        line: function.line,
        free: 0,
        registers: 2,
        breaks: Vec::new(),
    };

    for local in &function.parameters {
        compiler.allocate(1)?;
        compiler.bind(local, compiler.free - 1);
    }
    if let Some((local, is_table)) = &function.arg_local {
        let at = compiler.allocate(1)?;
        compiler.emit(if *is_table {
            Op::ArgTable { to: at }
        } else {
            Op::Nil { to: at, count: 1 }
        });
        compiler.bind(local, at);
    }

    compiler.block(&function.body)?;
    compiler.line = function.last_line;
    compiler.emit(Op::Return { at: 0, count: 0 });

    let capture = |source: &Source| match source {
        Source::Local(local) => Capture::Register(local.register.get()),
        Source::Upvalue(index) => Capture::Upvalue(*index),
    };
    let size = size_of::<Proto>()
        + size_of_val(&*compiler.code)
        + size_of_val(&*compiler.lines)
        + size_of_val(&*compiler.constants)
        + compiler
            .names
            .iter()
            .map(|name| size_of_val(name) + name.description.len())
            .sum::<usize>();

    Ok(Rc::new(Proto {
        size: Charge::new(size, unit.meter),
        code: compiler.code.into(),
        lines: compiler.lines.into(),
        constants: compiler.constants.into(),
        protos: compiler.protos.into(),
        captures: function.captures.iter().map(capture).collect(),
        parameters: function.parameters.len() as u8,
        has_varargs: function.has_varargs,
        is_bound: false,
        registers: compiler.registers,
        names: compiler.names.into(),
        source: Rc::clone(unit.source),
    }))
}

impl Compiler<'_> {
    /// Appends an instruction, and returns its index.
    #[inline(never)]
    fn emit(&mut self, op: Op) -> usize {
        self.code.push(op);
        self.lines.push(self.line);
        self.code.len() - 1
    }

    #[cold]
    fn error(&self, reason: Reason) -> SyntaxError {
        SyntaxError::at_line(reason, self.line)
    }

    /// Allocates the next free registers, and returns the first.
    #[inline(never)]
    fn allocate(&mut self, count: usize) -> Result<u8, SyntaxError> {
        let first = self.free;
        let after = usize::from(first) + count;
        if after > usize::from(MAX_REGISTERS) {
            return Err(self.error(Reason::TooComplex));
        }

        self.free = after as u8;
        self.registers = self.registers.max(self.free + 1);
        Ok(first)
    }

    /// Binds a variable to the register that holds its initial value, and moves the value into a box if needed.
    fn bind(&mut self, local: &Rc<Local>, register: u8) {
        local.register.set(register);
        if local.needs_box() {
            self.emit(Op::Capture { at: register });
        }
    }

    /// Returns the position of the next instruction.
    fn here(&self) -> usize {
        self.code.len()
    }

    /// Sets the target of an emitted jump.
    fn patch(&mut self, jump: usize, target: usize) {
        let target = target as u32;
        match &mut self.code[jump] {
            Op::Jump { to }
            | Op::If { to, .. }
            | Op::ForBegin { to, .. }
            | Op::ForNext { to, .. }
            | Op::ForTest { to, .. } => *to = target,
            otherwise => unreachable!("{otherwise:?} is not a jump"),
        }
    }

    #[inline(never)]
    fn patch_all(&mut self, jumps: &[usize], target: usize) {
        for jump in jumps {
            self.patch(*jump, target);
        }
    }

    fn patch_to_here(&mut self, jumps: &[usize]) {
        self.patch_all(jumps, self.here());
    }

    /// Compiles a block, and frees the registers of its variables.
    fn block(&mut self, block: &Block) -> Result<(), SyntaxError> {
        let free = self.free;
        self.statements(block)?;
        self.free = free;
        Ok(())
    }

    fn statements(&mut self, block: &Block) -> Result<(), SyntaxError> {
        for (line, statement) in block {
            self.line = *line;
            self.statement(statement)?;
        }
        Ok(())
    }

    fn statement(&mut self, statement: &Statement) -> Result<(), SyntaxError> {
        let free = self.free;
        match statement {
            Statement::Local(locals, values) => return self.locals(locals, values),
            Statement::LocalFunction(local, function) => {
                return self.local_function(local, function);
            }
            Statement::Assign(targets, values) => self.assign(targets, values)?,
            Statement::Call(call) => _ = self.call(call, 0)?,
            Statement::Do(body) => self.block(body)?,
            Statement::While(condition, body) => self.while_loop(condition, body)?,
            Statement::Repeat(body, condition) => self.repeat_loop(body, condition)?,
            Statement::If(branches, otherwise) => self.branches(branches, otherwise.as_ref())?,
            Statement::For(local, bounds, body) => self.numeric_for(local, bounds, body)?,
            Statement::ForIn(locals, values, body) => self.generic_for(locals, values, body)?,
            Statement::Return(values) => self.return_statement(values)?,
            Statement::Break => {
                let jump = self.emit(Op::Jump { to: 0 });
                // The parser accepts it only in loops.
                if let Some(jumps) = self.breaks.last_mut() {
                    jumps.push(jump);
                }
            }
        }

        self.free = free;
        Ok(())
    }

    fn while_loop(&mut self, condition: &Expr, body: &Block) -> Result<(), SyntaxError> {
        // The condition follows the body, so that an iteration needs only one jump.
        let entry = self.emit(Op::Jump { to: 0 });
        let line = self.line;
        self.breaks.push(Vec::new());
        self.block(body)?;

        self.patch_to_here(&[entry]);
        self.line = line;
        let mut back_jumps = Vec::new();
        self.jump_if(condition, true, &mut back_jumps)?;
        self.patch_all(&back_jumps, entry + 1);
        self.end_loop();
        Ok(())
    }

    fn repeat_loop(&mut self, body: &Block, condition: &Expr) -> Result<(), SyntaxError> {
        let start = self.here();
        self.breaks.push(Vec::new());
        // Not `block`: the condition can use the body's variables, so their registers stay allocated.
        self.statements(body)?;

        let mut back_jumps = Vec::new();
        self.jump_if(condition, false, &mut back_jumps)?;
        self.patch_all(&back_jumps, start);
        self.end_loop();
        Ok(())
    }

    /// Points the `break` jumps of the innermost loop at the next instruction.
    fn end_loop(&mut self) {
        let jumps = self.breaks.pop().unwrap_or_default();
        self.patch_to_here(&jumps);
    }

    /// Compiles a `local` statement. The registers of its variables stay allocated.
    fn locals(&mut self, locals: &[Rc<Local>], values: &[Expr]) -> Result<(), SyntaxError> {
        let first = self.free;
        self.push_exactly(values, locals.len())?;
        for (at, local) in (first..).zip(locals) {
            self.bind(local, at);
        }
        Ok(())
    }

    fn local_function(
        &mut self,
        local: &Rc<Local>,
        function: &Function,
    ) -> Result<(), SyntaxError> {
        let at = self.allocate(1)?;
        if local.needs_box() {
            self.emit(Op::Nil { to: at, count: 1 });
        }
        self.bind(local, at);

        let value = self.function(function)?;
        self.store(local, value.into());
        self.free = at + 1;
        Ok(())
    }

    /// Emits an assignment to a local variable. `x` must be a register unless the variable has a box.
    fn store(&mut self, local: &Local, x: u16) {
        let register = local.register.get();
        if local.needs_box() {
            self.emit(Op::SetCaptured { boxed: register, x });
        } else {
            self.emit(Op::Move {
                to: register,
                from: x as u8,
            });
        }
    }

    /// Compiles an `if` statement.
    fn branches(
        &mut self,
        branches: &[(Expr, Block)],
        otherwise: Option<&Block>,
    ) -> Result<(), SyntaxError> {
        let mut ends = Vec::new();
        for (number, (condition, body)) in branches.iter().enumerate() {
            let mut next = Vec::new();
            self.jump_if(condition, false, &mut next)?;
            self.block(body)?;
            if otherwise.is_some() || number + 1 < branches.len() {
                ends.push(self.emit(Op::Jump { to: 0 }));
            }
            self.patch_to_here(&next);
        }

        if let Some(otherwise) = otherwise {
            self.block(otherwise)?;
        }
        self.patch_to_here(&ends);
        Ok(())
    }

    fn numeric_for(
        &mut self,
        local: &Rc<Local>,
        bounds: &[Expr; 3],
        body: &Block,
    ) -> Result<(), SyntaxError> {
        let at = self.free;
        for bound in bounds {
            self.push(bound)?;
        }
        let loop_variable = self.allocate(1)?;
        let begin = self.emit(Op::ForBegin { at, to: 0 });

        self.breaks.push(Vec::new());
        let first = self.here();
        self.bind(local, loop_variable);
        let line = self.line;
        self.block(body)?;

        self.line = line;
        let next = self.here();
        self.patch(begin, next);
        self.emit(Op::ForNext {
            at,
            to: first as u32,
        });
        self.end_loop();
        Ok(())
    }

    fn generic_for(
        &mut self,
        locals: &[Rc<Local>],
        values: &[Expr],
        body: &Block,
    ) -> Result<(), SyntaxError> {
        let at = self.free;
        self.push_exactly(values, 3)?;
        // `ForCall` copies the iterator and its two arguments into these registers, so it needs at least three.
        let first = self.allocate(locals.len().max(3))?;
        let begin = self.emit(Op::Jump { to: 0 });

        self.breaks.push(Vec::new());
        let top = self.here();
        for (register, local) in (first..).zip(locals) {
            self.bind(local, register);
        }
        let line = self.line;
        self.block(body)?;

        self.line = line;
        self.patch_to_here(&[begin]);
        self.emit(Op::ForCall {
            at,
            results: locals.len() as u8,
        });
        self.emit(Op::ForTest { at, to: top as u32 });
        self.end_loop();
        Ok(())
    }

    fn return_statement(&mut self, values: &[Expr]) -> Result<(), SyntaxError> {
        if let [Expr::Call(call)] = values {
            let at = self.call(call, ALL)?;
            let last = self.code.len() - 1;
            if let Op::Call { at, arguments, .. } = self.code[last] {
                self.code[last] = Op::TailCall { at, arguments };
            }
            self.emit(Op::Return { at, count: ALL });
            return Ok(());
        }

        if let [Expr::Local(local)] = values
            && !local.needs_box()
        {
            self.emit(Op::Return {
                at: local.register.get(),
                count: 1,
            });
            return Ok(());
        }

        let first = self.free;
        let count = self.push_all(values)?;
        self.emit(Op::Return { at: first, count });
        Ok(())
    }

    /// Returns an operand for a string.
    fn text(&mut self, text: &[u8]) -> Result<u16, SyntaxError> {
        self.constant_operand(self.unit.text(text))
    }
}

impl Unit<'_> {
    /// Returns the interned string with these bytes: the machine's if it has one, otherwise the program's.
    fn text(&self, bytes: &[u8]) -> Value {
        let name = self.names.get_text(bytes);
        if name.is_nil() {
            self.texts.intern(bytes).into()
        } else {
            name
        }
    }
}
