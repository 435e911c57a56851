//! Parses expressions, by precedence climbing, and function bodies.

use std::rc::Rc;

use super::{Parser, Scope};
use crate::ast::{Binary, Call, Expr, Field, Function, Local, Unary};
use crate::lexer::Token;
use crate::syntax_error::{Reason, SyntaxError};

/// Maximum number of binary operators and suffixes on a path through the syntax tree.
///
/// The parser reads `a + b + c` or `a.b.c` in a loop, but each step adds a level to the tree, and the compiler
/// recurses over some of those levels.
const MAX_HEIGHT: usize = 1000;

/// The precedence of unary operators.
const UNARY_PRECEDENCE: u8 = 8;

/// An operator with two operands.
enum Operator {
    Binary(Binary),
    And,
    Or,
}

/// Returns an operator, with its left and right binding power.
fn operator(symbol: &str) -> Option<(Operator, u8, u8)> {
    let (binary, left, right) = match symbol {
        "or" => return Some((Operator::Or, 1, 1)),
        "and" => return Some((Operator::And, 2, 2)),
        "<" => (Binary::Less, 3, 3),
        ">" => (Binary::Greater, 3, 3),
        "<=" => (Binary::LessEqual, 3, 3),
        ">=" => (Binary::GreaterEqual, 3, 3),
        "~=" => (Binary::NotEqual, 3, 3),
        "==" => (Binary::Equal, 3, 3),
        ".." => (Binary::Concat, 5, 4),
        "+" => (Binary::Add, 6, 6),
        "-" => (Binary::Subtract, 6, 6),
        "*" => (Binary::Multiply, 7, 7),
        "/" => (Binary::Divide, 7, 7),
        "%" => (Binary::Modulo, 7, 7),
        "^" => (Binary::Power, 10, 9),
        _ => return None,
    };
    Some((Operator::Binary(binary), left, right))
}

impl Parser<'_> {
    /// Parses one or more expressions, separated by commas.
    pub(super) fn expressions(&mut self) -> Result<Vec<Expr>, SyntaxError> {
        let mut list = vec![self.expression()?];
        while self.accept(",")? {
            list.push(self.expression()?);
        }
        Ok(list)
    }

    pub(super) fn expression(&mut self) -> Result<Expr, SyntaxError> {
        self.binary(0)
    }

    /// Parses an expression whose binary operators all bind more tightly than `limit`.
    fn binary(&mut self, limit: u8) -> Result<Expr, SyntaxError> {
        self.enter()?;
        let sibling_height = std::mem::take(&mut self.height);
        let mut left = self.unary()?;

        while let Token::Symbol(symbol) = self.token {
            let Some((operator, _, right_power)) =
                operator(symbol).filter(|(_, left_power, _)| *left_power > limit)
            else {
                break;
            };

            self.advance()?;
            let line = self.line;
            let pair = Box::new((left, self.binary(right_power)?));
            left = match operator {
                Operator::And => Expr::And(pair),
                Operator::Or => Expr::Or(pair),
                Operator::Binary(binary) => Expr::Binary(binary, pair, line),
            };
            self.add_level()?;
        }

        self.height = self.height.max(sibling_height);
        self.depth -= 1;
        Ok(left)
    }

    /// Adds one level to the height of the current expression's tree, or fails at the limit.
    fn add_level(&mut self) -> Result<(), SyntaxError> {
        self.height += 1;
        if self.height > MAX_HEIGHT {
            return Err(self.lexer.error(Reason::TooDeep));
        }
        Ok(())
    }

    fn unary(&mut self) -> Result<Expr, SyntaxError> {
        let operator = match self.token {
            Token::Symbol("not") => Unary::Not,
            Token::Symbol("-") => Unary::Negate,
            Token::Symbol("#") => Unary::Length,
            _ => return self.simple(),
        };

        self.advance()?;
        let line = self.line;
        Ok(match (operator, self.binary(UNARY_PRECEDENCE)?) {
            (Unary::Negate, Expr::Number(number)) => Expr::Number(-number),
            (operator, operand) => Expr::Unary(operator, Box::new(operand), line),
        })
    }

    /// Parses an expression without a unary or binary operator at the top.
    fn simple(&mut self) -> Result<Expr, SyntaxError> {
        let value = match &mut self.token {
            Token::Number(number) => Expr::Number(*number),
            Token::Text(text) => Expr::Text(std::mem::take(text).into()),
            Token::Symbol("nil") => Expr::Nil,
            Token::Symbol("true") => Expr::Bool(true),
            Token::Symbol("false") => Expr::Bool(false),
            Token::Symbol("...") => {
                if !self.scope().has_varargs {
                    return Err(self.lexer.error(Reason::VarargsOutsideFunction));
                }
                self.scope().uses_varargs = true;
                Expr::Varargs
            }
            Token::Symbol("{") => return self.table(),
            Token::Symbol("function") => {
                let line = self.lexer.line;
                self.advance()?;
                return Ok(Expr::Function(Box::new(self.function(false, line)?)));
            }
            _ => return self.suffixed(),
        };

        self.advance()?;
        Ok(value)
    }

    /// Parses a name or an expression in parentheses, with indexes and calls after it.
    pub(super) fn suffixed(&mut self) -> Result<Expr, SyntaxError> {
        let sibling_height = std::mem::take(&mut self.height);
        let mut value = match &self.token {
            Token::Name(name) => {
                let name = Rc::clone(name);
                self.advance()?;
                self.resolve(&name)?
            }
            Token::Symbol("(") => {
                let line = self.lexer.line;
                self.advance()?;
                let inner = self.expression()?;
                self.expect_closing(")", "(", line)?;
                Expr::Single(Box::new(inner))
            }
            _ => return Err(self.lexer.error(Reason::UnexpectedSymbol)),
        };

        loop {
            let line = self.lexer.line;
            value = match &self.token {
                Token::Symbol(".") => {
                    self.advance()?;
                    let key = Expr::Text(self.name()?.as_bytes().into());
                    Expr::Index(Box::new((value, key)), line)
                }
                Token::Symbol("[") => {
                    self.advance()?;
                    let key = self.expression()?;
                    self.expect("]")?;
                    Expr::Index(Box::new((value, key)), line)
                }
                Token::Symbol(":") => {
                    self.advance()?;
                    let method = Some(self.name()?);
                    let arguments = self.arguments()?;
                    Expr::Call(Box::new(Call {
                        function: value,
                        method,
                        arguments,
                        line,
                    }))
                }
                Token::Symbol("(" | "{") | Token::Text(_) => {
                    let arguments = self.arguments()?;
                    Expr::Call(Box::new(Call {
                        function: value,
                        method: None,
                        arguments,
                        line,
                    }))
                }
                _ => break,
            };
            self.add_level()?;
        }

        self.height = self.height.max(sibling_height);
        Ok(value)
    }

    fn arguments(&mut self) -> Result<Vec<Expr>, SyntaxError> {
        match &mut self.token {
            Token::Text(text) => {
                let text = Expr::Text(std::mem::take(text).into());
                self.advance()?;
                Ok(vec![text])
            }
            Token::Symbol("{") => Ok(vec![self.table()?]),
            Token::Symbol("(") => {
                if self.line != self.lexer.line {
                    return Err(self.lexer.error(Reason::AmbiguousCall));
                }

                let line = self.lexer.line;
                self.advance()?;
                if self.accept(")")? {
                    return Ok(Vec::new());
                }
                let arguments = self.expressions()?;
                self.expect_closing(")", "(", line)?;
                Ok(arguments)
            }
            _ => Err(self.lexer.error(Reason::ExpectedArguments)),
        }
    }

    fn table(&mut self) -> Result<Expr, SyntaxError> {
        let line = self.lexer.line;
        let mut fields = Vec::new();
        self.expect("{")?;
        while !self.is_at("}") {
            fields.push(self.field()?);
            if !self.accept(",")? && !self.accept(";")? {
                break;
            }
        }
        self.expect_closing("}", "{", line)?;
        Ok(Expr::Table(fields, line))
    }

    fn field(&mut self) -> Result<Field, SyntaxError> {
        if self.accept("[")? {
            let key = self.expression()?;
            self.expect("]")?;
            self.expect("=")?;
            return Ok(Field::Entry(key, self.expression()?));
        }

        if matches!(self.token, Token::Name(_)) && *self.peek()? == Token::Symbol("=") {
            let key = Expr::Text(self.name()?.as_bytes().into());
            self.advance()?;
            return Ok(Field::Entry(key, self.expression()?));
        }

        Ok(Field::Item(self.expression()?))
    }

    /// Parses a function from its parameter list to its `end`. `has_self` adds the parameter `self` of a method.
    pub(super) fn function(&mut self, has_self: bool, line: u32) -> Result<Function, SyntaxError> {
        self.expect("(")?;
        self.scopes.push(Scope::default());

        let mut parameters = Vec::new();
        if has_self {
            parameters.push(Local::new(&"self".into()));
        }
        while !self.is_at(")") {
            if self.accept("...")? {
                self.scope().has_varargs = true;
                break;
            }
            parameters.push(Local::new(&self.name()?));
            if !self.accept(",")? {
                break;
            }
            if self.is_at(")") {
                return Err(self.lexer.error(Reason::ExpectedName));
            }
        }
        self.expect(")")?;

        parameters
            .iter()
            .try_for_each(|local| self.declare(local))?;
        let arg_local = self.scope().has_varargs.then(|| Local::new(&"arg".into()));
        if let Some(arg_local) = &arg_local {
            self.declare(arg_local)?;
        }

        let body = self.block()?;
        let last_line = self.lexer.line;
        self.expect_closing("end", "function", line)?;

        let Scope {
            captures,
            has_varargs,
            uses_varargs,
            ..
        } = self.scopes.pop().unwrap_or_default();
        let arg_local = arg_local.map(|local| (local, !uses_varargs));
        let captures = captures.into_iter().map(|(_, source)| source).collect();
        Ok(Function {
            parameters,
            has_varargs,
            arg_local,
            body,
            captures,
            line,
            last_line,
        })
    }
}
