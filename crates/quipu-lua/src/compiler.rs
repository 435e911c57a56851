//! A tree to instructions.
//!
//! Each local variable has a register. Expressions are computed in the registers after them. Inner functions
//! copy the variables that they use. Those that are also assigned are in cells of their own, which the
//! register refers to.

mod expressions;

use std::rc::Rc;

use crate::ast::{Block, Expr, Function, Local, Source, Statement};
use crate::code::{ALL, Capture, Op, Proto};
use crate::lexer::Problem;
use crate::memory::{Charge, Meter};
use crate::parser::parse;
use crate::table::Table;
use crate::value::Value;

/// Most registers of a function.
const REGISTERS: u8 = 250;

/// The parts of the compiler that the functions of a program share.
struct Unit<'a> {
    meter: &'a Rc<Meter>,
    source: &'a Rc<str>,
    /// The texts that the machine keeps, and the program's other ones. Equal constants are one object.
    names: &'a Table,
    texts: Table,
}

/// The compiler of one function.
struct Compiler<'a> {
    unit: &'a Unit<'a>,
    code: Vec<Op>,
    lines: Vec<u32>,
    constants: Vec<Value>,
    protos: Vec<Rc<Proto>>,
    names: Vec<(u32, u8, String)>,
    line: u32,
    /// The first free register.
    free: u8,
    registers: u8,
    /// The jumps out of each open loop.
    breaks: Vec<Vec<usize>>,
}

/// Compiles a program. `source` is the name that errors show. `names` has the texts that the machine keeps.
pub(crate) fn compile(
    program: &[u8],
    source: &Rc<str>,
    names: &Table,
    meter: &Rc<Meter>,
) -> Result<Rc<Proto>, String> {
    let show = |problem: Problem| format!("{source}:{}: {}", problem.line, problem.text);
    let function = parse(program).map_err(show)?;
    compile_function(
        &function,
        &Unit {
            meter,
            source,
            names,
            texts: Table::new(0, 0, meter),
        },
    )
    .map_err(show)
}

fn compile_function(function: &Function, unit: &Unit<'_>) -> Result<Rc<Proto>, Problem> {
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
        compiler.take(1)?;
        compiler.begin(local, compiler.free - 1);
    }
    if let Some((local, is_table)) = &function.rest {
        let at = compiler.take(1)?;
        compiler.emit(if *is_table {
            Op::Rest { to: at }
        } else {
            Op::Nil { to: at, count: 1 }
        });
        compiler.begin(local, at);
    }
    compiler.block(&function.body)?;
    compiler.line = function.last_line;
    compiler.emit(Op::Return { at: 0, count: 0 });
    let capture = |source: &Source| match source {
        Source::Local(local) => Capture::Register(local.register.get()),
        Source::Outer(index) => Capture::Outer(*index),
    };
    let size = size_of::<Proto>()
        + size_of_val(&*compiler.code)
        + size_of_val(&*compiler.lines)
        + size_of_val(&*compiler.constants)
        + compiler
            .names
            .iter()
            .map(|name| size_of_val(name) + name.2.len())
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
    #[inline(never)]
    fn emit(&mut self, op: Op) -> usize {
        self.code.push(op);
        self.lines.push(self.line);
        self.code.len() - 1
    }

    #[cold]
    fn problem(&self, text: &str) -> Problem {
        Problem {
            text: text.to_owned(),
            line: self.line,
        }
    }

    /// Takes the next free registers, and returns the first.
    #[inline(never)]
    fn take(&mut self, count: usize) -> Result<u8, Problem> {
        let first = self.free;
        let after = usize::from(first) + count;
        if after > usize::from(REGISTERS) {
            return Err(self.problem("function or expression too complex"));
        }
        self.free = after as u8;
        self.registers = self.registers.max(self.free + 1);
        Ok(first)
    }

    /// Begins the life of a variable whose value is in a register.
    fn begin(&mut self, local: &Rc<Local>, register: u8) {
        local.register.set(register);
        if local.needs_cell() {
            self.emit(Op::Capture { at: register });
        }
    }

    /// Returns the position of the next instruction.
    fn here(&self) -> usize {
        self.code.len()
    }

    /// Makes a jump lead to a position.
    fn lead(&mut self, jump: usize, target: usize) {
        let target = target as u32;
        match &mut self.code[jump] {
            Op::Jump { to }
            | Op::If { to, .. }
            | Op::ForBegin { to, .. }
            | Op::ForNext { to, .. }
            | Op::ForTest { to, .. } => *to = target,
            other => unreachable!("{other:?} is no jump"),
        }
    }

    #[inline(never)]
    fn lead_all(&mut self, jumps: &[usize], target: usize) {
        for jump in jumps {
            self.lead(*jump, target);
        }
    }

    fn lead_here(&mut self, jumps: &[usize]) {
        self.lead_all(jumps, self.here());
    }

    /// Compiles a block, and frees the registers of its variables.
    fn block(&mut self, block: &Block) -> Result<(), Problem> {
        let free = self.free;
        self.statements(block)?;
        self.free = free;
        Ok(())
    }

    fn statements(&mut self, block: &Block) -> Result<(), Problem> {
        for (line, statement) in block {
            self.line = *line;
            self.statement(statement)?;
        }
        Ok(())
    }

    fn statement(&mut self, statement: &Statement) -> Result<(), Problem> {
        let free = self.free;
        match statement {
            Statement::Local(locals, values) => return self.locals(locals, values),
            Statement::LocalFunction(local, function) => {
                return self.local_function(local, function);
            }
            Statement::Assign(targets, values) => self.assign(targets, values)?,
            Statement::Call(call) => _ = self.call(call, 0)?,
            Statement::Do(body) => self.block(body)?,
            Statement::While(condition, body) => {
                // The condition follows the body, so that a round needs only one jump.
                let (entry, line, mut again) =
                    (self.emit(Op::Jump { to: 0 }), self.line, Vec::new());
                self.breaks.push(Vec::new());
                self.block(body)?;
                self.lead_here(&[entry]);
                self.line = line;
                self.jump(condition, true, &mut again)?;
                self.lead_all(&again, entry + 1);
                self.end_loop();
            }
            Statement::Repeat(body, condition) => {
                let (begin, mut again) = (self.here(), Vec::new());
                self.breaks.push(Vec::new());
                self.statements(body)?;
                self.jump(condition, false, &mut again)?;
                self.lead_all(&again, begin);
                self.end_loop();
            }
            Statement::If(branches, other) => self.branches(branches, other.as_ref())?,
            Statement::For(local, bounds, body) => self.count(local, bounds, body)?,
            Statement::ForIn(locals, values, body) => self.iterate(locals, values, body)?,
            Statement::Return(values) => self.give_back(values)?,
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

    fn end_loop(&mut self) {
        let jumps = self.breaks.pop().unwrap_or_default();
        self.lead_here(&jumps);
    }

    fn locals(&mut self, locals: &[Rc<Local>], values: &[Expr]) -> Result<(), Problem> {
        let first = self.free;
        self.push_exactly(values, locals.len())?;
        for (at, local) in (first..).zip(locals) {
            self.begin(local, at);
        }
        Ok(())
    }

    fn local_function(&mut self, local: &Rc<Local>, function: &Function) -> Result<(), Problem> {
        let at = self.take(1)?;
        if local.needs_cell() {
            self.emit(Op::Nil { to: at, count: 1 });
        }
        self.begin(local, at);
        let value = self.function(function)?;
        self.store(local, value.into());
        self.free = at + 1;
        Ok(())
    }

    /// Puts a value into a variable.
    fn store(&mut self, local: &Local, x: u16) {
        let register = local.register.get();
        if local.needs_cell() {
            self.emit(Op::SetCaptured { cell: register, x });
        } else {
            self.emit(Op::Move {
                to: register,
                from: x as u8,
            });
        }
    }

    fn branches(
        &mut self,
        branches: &[(Expr, Block)],
        other: Option<&Block>,
    ) -> Result<(), Problem> {
        let mut ends = Vec::new();
        for (number, (condition, body)) in branches.iter().enumerate() {
            let mut next = Vec::new();
            self.jump(condition, false, &mut next)?;
            self.block(body)?;
            if other.is_some() || number + 1 < branches.len() {
                ends.push(self.emit(Op::Jump { to: 0 }));
            }
            self.lead_here(&next);
        }
        if let Some(other) = other {
            self.block(other)?;
        }
        self.lead_here(&ends);
        Ok(())
    }

    fn count(
        &mut self,
        local: &Rc<Local>,
        bounds: &[Expr; 3],
        body: &Block,
    ) -> Result<(), Problem> {
        let at = self.free;
        bounds
            .iter()
            .try_for_each(|bound| self.push(bound).map(|_| ()))?;
        let visible = self.take(1)?;
        let begin = self.emit(Op::ForBegin { at, to: 0 });
        self.breaks.push(Vec::new());
        let first = self.here();
        self.begin(local, visible);
        let line = self.line;
        self.block(body)?;
        self.line = line;
        let next = self.here();
        self.lead(begin, next);
        self.emit(Op::ForNext {
            at,
            to: first as u32,
        });
        self.end_loop();
        Ok(())
    }

    fn iterate(
        &mut self,
        locals: &[Rc<Local>],
        values: &[Expr],
        body: &Block,
    ) -> Result<(), Problem> {
        let at = self.free;
        self.push_exactly(values, 3)?;
        let first = self.take(locals.len().max(3))?;
        let begin = self.emit(Op::Jump { to: 0 });
        self.breaks.push(Vec::new());
        let top = self.here();
        for (register, local) in (first..).zip(locals) {
            self.begin(local, register);
        }
        let line = self.line;
        self.block(body)?;
        self.line = line;
        self.lead_here(&[begin]);
        self.emit(Op::ForCall {
            at,
            results: locals.len() as u8,
        });
        self.emit(Op::ForTest { at, to: top as u32 });
        self.end_loop();
        Ok(())
    }

    fn give_back(&mut self, values: &[Expr]) -> Result<(), Problem> {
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
            && !local.needs_cell()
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

    /// Returns an operand for a text.
    fn text(&mut self, text: &[u8]) -> Result<u16, Problem> {
        self.constant_operand(self.unit.text(text))
    }
}

impl Unit<'_> {
    fn text(&self, bytes: &[u8]) -> Value {
        let name = self.names.get_text(bytes);
        if name.is_nil() {
            self.texts.intern(bytes).into()
        } else {
            name
        }
    }
}
