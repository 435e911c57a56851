//! Parses tokens into a syntax tree. It also resolves names, so the tree records which variables functions capture.

mod expressions;

use std::rc::Rc;

use crate::ast::{Block, Expr, Function, Local, Source, Statement};
use crate::lexer::{Lexer, Token};
use crate::syntax_error::{Reason, SyntaxError};

/// Maximum nesting depth of blocks, functions and parentheses.
const MAX_DEPTH: usize = 190;

/// Maximum numbers of local variables and of upvalues in a function.
const MAX_LOCALS: usize = 200;
const MAX_UPVALUES: usize = 60;

/// Maximum number of tokens in a program. Compiling cannot pause, and the tree takes much more memory than the text.
const MAX_TOKENS: usize = 1 << 20;

/// The cost of compiling a token, measured in name comparisons. Resolving names counts against the same limit as
/// tokens.
const NAMES_PER_TOKEN: usize = 128;

/// A function whose body is being parsed.
#[derive(Default)]
struct Scope {
    /// The visible variables, inner ones last.
    locals: Vec<Rc<Local>>,
    /// The upvalues so far, each with its name.
    captures: Vec<(Rc<str>, Source)>,
    has_varargs: bool,
    uses_varargs: bool,
    /// The number of loops around the current statement.
    loops: usize,
}

/// A recursive descent parser.
pub(crate) struct Parser<'a> {
    lexer: Lexer<'a>,
    token: Token,
    /// The line on which the previous token ended.
    line: u32,
    /// The lookahead token, if one was read, with the line before it.
    ahead: Option<(Token, u32)>,
    /// The functions that are being parsed, innermost last.
    scopes: Vec<Scope>,
    /// The current recursion depth, up to [`MAX_DEPTH`].
    depth: usize,
    /// The height of the tallest subtree of the current expression so far, in operators and suffixes.
    height: usize,
    /// The work so far, in [name comparisons](NAMES_PER_TOKEN).
    work: usize,
}

/// Parses a whole program as the body of a variadic function.
pub(crate) fn parse(source: &[u8]) -> Result<Function, SyntaxError> {
    let scope = Scope {
        has_varargs: true,
        uses_varargs: true,
        ..Scope::default()
    };
    let mut parser = Parser {
        lexer: Lexer::new(source),
        token: Token::End,
        line: 1,
        ahead: None,
        scopes: vec![scope],
        depth: 0,
        height: 0,
        work: 0,
    };

    parser.advance()?;
    let body = parser.block()?;
    if parser.token != Token::End {
        return Err(parser.expected("<eof>"));
    }

    Ok(Function {
        parameters: Vec::new(),
        has_varargs: true,
        arg_local: None,
        body,
        captures: Vec::new(),
        line: 0,
        last_line: parser.lexer.line,
    })
}

impl Parser<'_> {
    /// Moves to the next token, and returns the one that was current. Fails if the program is too large.
    fn advance(&mut self) -> Result<Token, SyntaxError> {
        self.work += NAMES_PER_TOKEN;
        if self.work > MAX_TOKENS * NAMES_PER_TOKEN {
            return Err(self.lexer.error(Reason::TooLarge));
        }

        self.line = self.lexer.line;
        let next = match self.ahead.take() {
            Some((token, _)) => token,
            None => self.lexer.next()?,
        };
        Ok(std::mem::replace(&mut self.token, next))
    }

    /// Returns the token after the current one.
    fn peek(&mut self) -> Result<&Token, SyntaxError> {
        if self.ahead.is_none() {
            let line = self.lexer.line;
            self.ahead = Some((self.lexer.next()?, line));
        }
        Ok(self.ahead.as_ref().map_or(&Token::End, |(token, _)| token))
    }

    fn is_at(&self, symbol: &str) -> bool {
        matches!(self.token, Token::Symbol(found) if found == symbol)
    }

    /// Consumes the current token if it is `symbol`, and returns true if it was.
    fn accept(&mut self, symbol: &str) -> Result<bool, SyntaxError> {
        let is_next = self.is_at(symbol);
        if is_next {
            self.advance()?;
        }
        Ok(is_next)
    }

    fn expect(&mut self, symbol: &'static str) -> Result<(), SyntaxError> {
        if self.accept(symbol)? {
            Ok(())
        } else {
            Err(self.expected(symbol))
        }
    }

    /// Expects the symbol that closes a construct, which `open` began on `line`.
    fn expect_closing(
        &mut self,
        symbol: &'static str,
        open: &'static str,
        line: u32,
    ) -> Result<(), SyntaxError> {
        if self.accept(symbol)? {
            return Ok(());
        }
        if line == self.lexer.line {
            return Err(self.expected(symbol));
        }
        Err(self.lexer.error(Reason::Unclosed {
            close: symbol,
            open,
            line,
        }))
    }

    fn expected(&self, symbol: &'static str) -> SyntaxError {
        self.lexer.error(Reason::Expected(symbol))
    }

    /// Consumes a name, or fails if the current token is not one.
    fn name(&mut self) -> Result<Rc<str>, SyntaxError> {
        match &self.token {
            Token::Name(name) => {
                let name = Rc::clone(name);
                self.advance()?;
                Ok(name)
            }
            _ => Err(self.lexer.error(Reason::ExpectedName)),
        }
    }

    /// Increases the nesting depth, or fails at the limit. The caller decreases it again.
    fn enter(&mut self) -> Result<(), SyntaxError> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            Err(self.lexer.error(Reason::TooDeep))
        } else {
            Ok(())
        }
    }

    fn scope(&mut self) -> &mut Scope {
        let last = self.scopes.len() - 1;
        &mut self.scopes[last]
    }

    /// Makes a variable visible.
    fn declare(&mut self, local: &Rc<Local>) -> Result<(), SyntaxError> {
        let locals = &mut self.scope().locals;
        locals.push(Rc::clone(local));
        if locals.len() > MAX_LOCALS {
            return Err(self
                .lexer
                .error(Reason::TooManyLocals { limit: MAX_LOCALS }));
        }
        Ok(())
    }

    /// Resolves a name to a local variable, an upvalue or a global variable.
    fn resolve(&mut self, name: &Rc<str>) -> Result<Expr, SyntaxError> {
        Ok(match self.find_or_capture(self.scopes.len() - 1, name) {
            None => Expr::Global(Rc::clone(name)),
            Some(Source::Local(local)) => Expr::Local(local),
            Some(Source::Upvalue(index)) if usize::from(index) < MAX_UPVALUES => {
                Expr::Upvalue(index, Rc::clone(name))
            }
            Some(Source::Upvalue(_)) => {
                return Err(self.lexer.error(Reason::TooManyUpvalues {
                    limit: MAX_UPVALUES,
                }));
            }
        })
    }

    /// Looks up a name from the function `scopes[level]` outwards. Returns `None` for a global variable.
    ///
    /// A variable of an enclosing function is added to the upvalues of this function and of all functions between.
    fn find_or_capture(&mut self, level: usize, name: &Rc<str>) -> Option<Source> {
        let scope = &self.scopes[level];
        self.work += scope.locals.len() + scope.captures.len();
        if let Some(local) = scope.locals.iter().rev().find(|local| local.name == *name) {
            return Some(Source::Local(Rc::clone(local)));
        }
        if let Some(at) = scope
            .captures
            .iter()
            .position(|(captured, _)| captured == name)
        {
            return Some(Source::Upvalue(at as u8));
        }

        let source = self.find_or_capture(level.checked_sub(1)?, name)?;
        if let Source::Local(local) = &source {
            local.is_captured.set(true);
        }

        let captures = &mut self.scopes[level].captures;
        captures.push((Rc::clone(name), source));
        Some(Source::Upvalue(
            (captures.len() - 1).min(usize::from(u8::MAX)) as u8,
        ))
    }

    /// Marks the local variable that an assignment changes, in whichever function it is declared.
    fn mark_assigned(&self, target: &Expr) {
        let mut source = match target {
            Expr::Local(local) => &Source::Local(Rc::clone(local)),
            Expr::Upvalue(index, _) => &Source::Upvalue(*index),
            _ => return,
        };

        for scope in self.scopes.iter().rev() {
            match source {
                Source::Local(local) => return local.is_assigned.set(true),
                Source::Upvalue(index) => source = &scope.captures[usize::from(*index)].1,
            }
        }
    }

    /// Parses a block. Its variables are not visible after it.
    fn block(&mut self) -> Result<Block, SyntaxError> {
        let visible = self.scope().locals.len();
        let block = self.statements()?;
        self.scope().locals.truncate(visible);
        Ok(block)
    }

    /// Parses statements up to the end of their block.
    fn statements(&mut self) -> Result<Block, SyntaxError> {
        self.enter()?;

        let mut block = Vec::new();
        loop {
            let is_end = ["end", "else", "elseif", "until"]
                .iter()
                .any(|symbol| self.is_at(symbol));
            if is_end || self.token == Token::End {
                break;
            }

            let line = self.lexer.line;
            let is_last = self.is_at("return") || self.is_at("break");
            block.push((line, self.statement()?));
            self.accept(";")?;
            if is_last {
                break;
            }
        }

        self.depth -= 1;
        Ok(block)
    }

    fn statement(&mut self) -> Result<Statement, SyntaxError> {
        let line = self.lexer.line;
        let Token::Symbol(symbol) = self.token else {
            return self.expression_statement();
        };

        match symbol {
            "if" => self.if_statement(line),
            "while" => {
                self.advance()?;
                let condition = self.expression()?;
                self.expect("do")?;
                let body = self.loop_body("while", line)?;
                Ok(Statement::While(condition, body))
            }
            "do" => {
                self.advance()?;
                let body = self.block()?;
                self.expect_closing("end", "do", line)?;
                Ok(Statement::Do(body))
            }
            "for" => self.for_statement(line),
            "repeat" => self.repeat(line),
            "function" => self.function_statement(line),
            "local" => self.local(line),
            "return" => {
                self.advance()?;
                let is_end = ["end", "else", "elseif", "until", ";"]
                    .iter()
                    .any(|symbol| self.is_at(symbol));
                let values = if is_end || self.token == Token::End {
                    Vec::new()
                } else {
                    self.expressions()?
                };
                Ok(Statement::Return(values))
            }
            "break" => {
                self.advance()?;
                if self.scope().loops == 0 {
                    return Err(self.lexer.error(Reason::BreakOutsideLoop));
                }
                Ok(Statement::Break)
            }
            _ => self.expression_statement(),
        }
    }

    /// Parses the body of a loop and its `end`. The keyword `open` began the loop on `line`.
    fn loop_body(&mut self, open: &'static str, line: u32) -> Result<Block, SyntaxError> {
        self.scope().loops += 1;
        let body = self.block()?;
        self.scope().loops -= 1;
        self.expect_closing("end", open, line)?;
        Ok(body)
    }

    fn if_statement(&mut self, line: u32) -> Result<Statement, SyntaxError> {
        let mut branches = Vec::new();
        loop {
            self.advance()?;
            let condition = self.expression()?;
            self.expect("then")?;
            branches.push((condition, self.block()?));
            if !self.is_at("elseif") {
                break;
            }
        }

        let otherwise = if self.accept("else")? {
            Some(self.block()?)
        } else {
            None
        };
        self.expect_closing("end", "if", line)?;
        Ok(Statement::If(branches, otherwise))
    }

    fn for_statement(&mut self, line: u32) -> Result<Statement, SyntaxError> {
        self.advance()?;
        let mut names = vec![self.name()?];
        let visible = self.scope().locals.len();

        if self.accept("=")? {
            let from = self.expression()?;
            self.expect(",")?;
            let to = self.expression()?;
            let step = if self.accept(",")? {
                self.expression()?
            } else {
                Expr::Number(1.0)
            };
            self.expect("do")?;

            let local = Local::new(&names[0]);
            self.declare(&local)?;
            let body = self.loop_body("for", line)?;
            self.scope().locals.truncate(visible);
            return Ok(Statement::For(local, Box::new([from, to, step]), body));
        }

        while self.accept(",")? {
            names.push(self.name()?);
        }
        if !self.accept("in")? {
            return Err(self.lexer.error(Reason::ExpectedEqualsOrIn));
        }
        let values = self.expressions()?;
        self.expect("do")?;

        let locals: Vec<_> = names.iter().map(Local::new).collect();
        locals.iter().try_for_each(|local| self.declare(local))?;
        let body = self.loop_body("for", line)?;
        self.scope().locals.truncate(visible);
        Ok(Statement::ForIn(locals, values, body))
    }

    /// Parses `repeat ... until`, whose condition sees the variables of the body.
    fn repeat(&mut self, line: u32) -> Result<Statement, SyntaxError> {
        self.advance()?;
        let visible = self.scope().locals.len();
        self.scope().loops += 1;
        let body = self.statements()?;
        self.scope().loops -= 1;

        self.expect_closing("until", "repeat", line)?;
        let condition = self.expression()?;
        self.scope().locals.truncate(visible);
        Ok(Statement::Repeat(body, condition))
    }

    fn function_statement(&mut self, line: u32) -> Result<Statement, SyntaxError> {
        self.advance()?;
        let name = self.name()?;
        let mut target = self.resolve(&name)?;
        let mut has_self = false;
        while !has_self && (self.is_at(".") || self.is_at(":")) {
            has_self = self.is_at(":");
            self.advance()?;
            let key = Expr::Text(self.name()?.as_bytes().into());
            target = Expr::Index(Box::new((target, key)), line);
        }
        self.mark_assigned(&target);

        let function = self.function(has_self, line)?;
        Ok(Statement::Assign(
            vec![target],
            vec![Expr::Function(Box::new(function))],
        ))
    }

    /// Parses a statement that starts with `local`.
    fn local(&mut self, line: u32) -> Result<Statement, SyntaxError> {
        self.advance()?;
        if self.accept("function")? {
            let local = Local::new(&self.name()?);
            // Declared before the body, so that the function can call itself.
            self.declare(&local)?;
            let function = self.function(false, line)?;
            // A recursive function captures the variable before it has its value.
            if local.is_captured.get() {
                local.is_assigned.set(true);
            }
            return Ok(Statement::LocalFunction(local, Box::new(function)));
        }

        let mut locals = vec![Local::new(&self.name()?)];
        while self.accept(",")? {
            locals.push(Local::new(&self.name()?));
        }
        let values = if self.accept("=")? {
            self.expressions()?
        } else {
            Vec::new()
        };
        locals.iter().try_for_each(|local| self.declare(local))?;
        Ok(Statement::Local(locals, values))
    }

    /// Parses a call or an assignment.
    fn expression_statement(&mut self) -> Result<Statement, SyntaxError> {
        let first = self.suffixed()?;
        if !self.is_at("=") && !self.is_at(",") {
            return match first {
                Expr::Call(call) => Ok(Statement::Call(*call)),
                Expr::Local(_) | Expr::Upvalue(..) | Expr::Global(_) | Expr::Index(..) => {
                    Err(self.expected("="))
                }
                _ => Err(self.lexer.error(Reason::Syntax)),
            };
        }

        let mut targets = vec![first];
        while self.accept(",")? {
            targets.push(self.suffixed()?);
        }
        if targets
            .iter()
            .any(|target| matches!(target, Expr::Call(_) | Expr::Single(_)))
        {
            return Err(self.lexer.error(Reason::Syntax));
        }

        for target in &targets {
            self.mark_assigned(target);
        }
        self.expect("=")?;
        Ok(Statement::Assign(targets, self.expressions()?))
    }
}
