//! Errors of the lexer, the parser and the compiler. The messages follow Lua 5.1.

use std::fmt;
use std::rc::Rc;

/// A program that does not compile. It is displayed as `name:line: message`.
#[derive(Debug)]
pub struct CompileError {
    /// The name of the program.
    source: Rc<str>,
    error: SyntaxError,
}

/// An error at a line of a program. It is boxed to keep the stack frames of the recursive parser small.
#[derive(Debug)]
pub(crate) struct SyntaxError(Box<Details>);

#[derive(Debug)]
struct Details {
    reason: Reason,
    /// The latest token. Errors from code generation have none.
    near: Option<String>,
    line: u32,
}

/// The cause of a [`SyntaxError`].
#[derive(Debug)]
pub(crate) enum Reason {
    UnexpectedSymbol,
    MalformedNumber,
    UnfinishedString,
    UnfinishedLongString,
    EscapeTooLarge,
    Expected(&'static str),
    ExpectedName,
    ExpectedEqualsOrIn,
    ExpectedArguments,
    /// The construct that `open` began on an earlier `line` lacks its `close`.
    Unclosed {
        close: &'static str,
        open: &'static str,
        line: u32,
    },
    BreakOutsideLoop,
    VarargsOutsideFunction,
    /// A `(` at the start of a line could continue the previous expression or begin a statement.
    AmbiguousCall,
    /// An expression is used as a statement or as an assignment target, and cannot be one.
    Syntax,
    TooLarge,
    TooDeep,
    /// A function needs too many registers.
    TooComplex,
    TooManyLocals {
        limit: usize,
    },
    TooManyUpvalues {
        limit: usize,
    },
}

impl CompileError {
    pub(crate) fn new(source: &Rc<str>, error: SyntaxError) -> Self {
        Self {
            source: Rc::clone(source),
            error,
        }
    }
}

impl SyntaxError {
    pub(crate) fn at_line(reason: Reason, line: u32) -> Self {
        Self(Box::new(Details {
            reason,
            near: None,
            line,
        }))
    }

    pub(crate) fn near(reason: Reason, token: &str, line: u32) -> Self {
        Self(Box::new(Details {
            reason,
            near: Some(token.to_owned()),
            line,
        }))
    }
}

impl fmt::Display for CompileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Details { reason, near, line } = &*self.error.0;
        write!(f, "{}:{line}: {reason}", self.source)?;
        if let Some(token) = near {
            write!(f, " near '{token}'")?;
        }
        Ok(())
    }
}

impl std::error::Error for CompileError {}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnexpectedSymbol => f.write_str("unexpected symbol"),
            Self::MalformedNumber => f.write_str("malformed number"),
            Self::UnfinishedString => f.write_str("unfinished string"),
            Self::UnfinishedLongString => f.write_str("unfinished long string"),
            Self::EscapeTooLarge => f.write_str("escape sequence too large"),
            Self::Expected(symbol) => write!(f, "'{symbol}' expected"),
            Self::ExpectedName => f.write_str("<name> expected"),
            Self::ExpectedEqualsOrIn => f.write_str("'=' or 'in' expected"),
            Self::ExpectedArguments => f.write_str("function arguments expected"),
            Self::Unclosed { close, open, line } => {
                write!(f, "'{close}' expected (to close '{open}' at line {line})")
            }
            Self::BreakOutsideLoop => f.write_str("no loop to break"),
            Self::VarargsOutsideFunction => {
                f.write_str("cannot use '...' outside a vararg function")
            }
            Self::AmbiguousCall => f.write_str("ambiguous syntax (function call x new statement)"),
            Self::Syntax => f.write_str("syntax error"),
            Self::TooLarge => f.write_str("chunk is too large"),
            Self::TooDeep => f.write_str("chunk has too many syntax levels"),
            Self::TooComplex => f.write_str("function or expression too complex"),
            Self::TooManyLocals { limit } => {
                write!(f, "too many local variables (limit is {limit})")
            }
            Self::TooManyUpvalues { limit } => write!(f, "function has more than {limit} upvalues"),
        }
    }
}
