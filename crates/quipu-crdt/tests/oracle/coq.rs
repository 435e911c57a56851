//! An interpreter for the definitions that Coq has extracted to `proofs/specification.json`.
//!
//! Coq writes plain lambda terms: variables, functions, application, `match`, `let`, `fix` and constructors, without
//! types and proofs. Coq has checked that the terms are well typed and terminate, so anything unexpected panics.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::{LazyLock, OnceLock};

use serde::Deserialize;

use super::value::{Function, Scope, Value, bind, look_up};

static DEFINITIONS: LazyLock<BTreeMap<String, Expression>> = LazyLock::new(|| {
    let file = include_str!("../../../../proofs/specification.json");
    let File { declarations } =
        serde_json::from_str(file).expect("what Coq has extracted can be read");
    let mut definitions = BTreeMap::new();
    for declaration in declarations {
        match declaration {
            Declaration::Term { name, value } => _ = definitions.insert(name, value),
            Declaration::Fixes { fixlist } => {
                definitions.extend(fixlist.into_iter().map(|fixed| (fixed.name, fixed.value)));
            }
            Declaration::Type => {}
        }
    }
    for value in definitions.values_mut() {
        value.resolve_variables(&mut Vec::new());
    }
    definitions
});

#[derive(Deserialize)]
struct File {
    declarations: Vec<Declaration>,
}

#[derive(Deserialize)]
#[serde(tag = "what")]
enum Declaration {
    #[serde(rename = "decl:term")]
    Term { name: String, value: Expression },
    #[serde(rename = "decl:fixgroup")]
    Fixes { fixlist: Vec<Fixed> },
    #[serde(rename = "decl:type", alias = "decl:ind")]
    Type,
}

#[derive(Deserialize)]
pub(crate) struct Fixed {
    name: String,
    #[serde(alias = "body")]
    value: Expression,
}

#[derive(Deserialize)]
#[serde(tag = "what")]
pub(crate) enum Expression {
    #[serde(rename = "expr:rel")]
    Local {
        name: String,
        /// The number of variables bound after this one.
        #[serde(skip)]
        de_bruijn_index: usize,
    },
    #[serde(rename = "expr:global")]
    Global {
        name: String,
        #[serde(skip)]
        value: OnceLock<&'static Expression>,
    },
    #[serde(rename = "expr:apply")]
    Apply {
        func: Box<Expression>,
        args: Vec<Expression>,
    },
    #[serde(rename = "expr:lambda")]
    Lambda {
        argnames: Vec<String>,
        body: Box<Expression>,
    },
    #[serde(rename = "expr:case")]
    Case {
        expr: Box<Expression>,
        cases: Vec<Case>,
    },
    #[serde(rename = "expr:constructor")]
    Constructor { name: String, args: Vec<Expression> },
    #[serde(rename = "expr:let")]
    Let {
        name: String,
        nameval: Box<Expression>,
        body: Box<Expression>,
    },
    #[serde(rename = "expr:fix")]
    Fix {
        funcs: Vec<Fixed>,
        #[serde(rename = "for")]
        selected: usize,
    },
}

#[derive(Deserialize)]
pub(crate) struct Case {
    pat: Pattern,
    body: Expression,
}

#[derive(Deserialize)]
#[serde(tag = "what")]
enum Pattern {
    #[serde(rename = "pat:wild")]
    Wild,
    #[serde(rename = "pat:rel")]
    Variable { name: String },
    #[serde(rename = "pat:constructor")]
    Constructor { name: String, argnames: Vec<String> },
}

impl Expression {
    /// Sets the de Bruijn index of each local variable. `scope` holds the names that are bound around this expression.
    fn resolve_variables(&mut self, scope: &mut Vec<String>) {
        match self {
            Self::Local {
                name,
                de_bruijn_index,
            } => {
                *de_bruijn_index = scope
                    .iter()
                    .rev()
                    .position(|bound| bound == name)
                    .expect("a bound variable");
            }
            Self::Global { .. } => {}
            Self::Apply { func, args } => {
                func.resolve_variables(scope);
                for argument in args {
                    argument.resolve_variables(scope);
                }
            }
            Self::Lambda { argnames, body } => body.resolve_variables_under(argnames, scope),
            Self::Case { expr, cases } => {
                expr.resolve_variables(scope);
                for Case { pat, body } in cases {
                    match pat {
                        Pattern::Wild => body.resolve_variables(scope),
                        Pattern::Variable { name } => {
                            body.resolve_variables_under(std::slice::from_ref(name), scope);
                        }
                        Pattern::Constructor { argnames, .. } => {
                            body.resolve_variables_under(argnames, scope);
                        }
                    }
                }
            }
            Self::Constructor { args, .. } => args
                .iter_mut()
                .for_each(|part| part.resolve_variables(scope)),
            Self::Let {
                name,
                nameval,
                body,
            } => {
                nameval.resolve_variables(scope);
                body.resolve_variables_under(std::slice::from_ref(name), scope);
            }
            Self::Fix { funcs, .. } => {
                let names: Vec<String> =
                    funcs.iter().map(|function| function.name.clone()).collect();
                for function in funcs {
                    function.value.resolve_variables_under(&names, scope);
                }
            }
        }
    }

    /// Like [`Self::resolve_variables`], with the names in `bound` added to the scope.
    fn resolve_variables_under(&mut self, bound: &[String], scope: &mut Vec<String>) {
        scope.extend_from_slice(bound);
        self.resolve_variables(scope);
        scope.truncate(scope.len() - bound.len());
    }
}

/// True if there is a definition of this name.
pub(crate) fn is_defined(name: &str) -> bool {
    DEFINITIONS.contains_key(name)
}

/// Applies a definition to these arguments.
pub(crate) fn call(name: &str, arguments: Vec<Value>) -> Value {
    apply(run(definition(name), None), arguments)
}

fn definition(name: &str) -> &'static Expression {
    DEFINITIONS
        .get(name)
        .unwrap_or_else(|| panic!("there is no definition `{name}`"))
}

/// Evaluates an expression. Expressions in tail position continue the loop instead of recursing.
fn run(mut expression: &'static Expression, mut scope: Scope) -> Value {
    loop {
        match expression {
            Expression::Local {
                de_bruijn_index, ..
            } => return look_up(&scope, *de_bruijn_index),
            Expression::Global { name, value } => {
                (expression, scope) = (*value.get_or_init(|| definition(name)), None);
            }
            Expression::Lambda { argnames, body } if argnames.is_empty() => expression = body,
            Expression::Lambda { argnames, body } => {
                return Value::Function(Rc::new(Function::Plain {
                    parameters: argnames.len(),
                    body,
                    scope,
                    given: vec![],
                }));
            }
            Expression::Fix { funcs, selected } => return recursive(funcs, *selected, &scope),
            Expression::Constructor { name, args } => {
                return Value::data(name, run_all(args, &scope));
            }
            Expression::Let { nameval, body, .. } => {
                scope = bind(scope.clone(), run(nameval, scope));
                expression = body;
            }
            Expression::Case { expr, cases } => {
                (expression, scope) = match_case(cases, &run(expr, scope.clone()), scope);
            }
            Expression::Apply { func, args } => {
                let arguments = run_all(args, &scope);
                // Most calls pass all arguments to a definition.
                if let Some((parameters, body)) = global_function(func)
                    && parameters == arguments.len()
                {
                    scope = arguments.into_iter().fold(None, bind);
                    expression = body;
                    continue;
                }
                let function = run(func, scope);
                match enter(function, arguments) {
                    Ok(body) => (expression, scope) = body,
                    Err(value) => return value,
                }
            }
        }
    }
}

/// The number of parameters and the body of `function`, if it names a top-level function.
fn global_function(function: &'static Expression) -> Option<(usize, &'static Expression)> {
    let Expression::Global { name, value } = function else {
        return None;
    };
    let Expression::Lambda { argnames, body } = *value.get_or_init(|| definition(name)) else {
        return None;
    };
    Some((argnames.len(), body))
}

fn run_all(expressions: &'static [Expression], scope: &Scope) -> Vec<Value> {
    expressions
        .iter()
        .map(|expression| run(expression, scope.clone()))
        .collect()
}

fn recursive(funcs: &'static [Fixed], selected: usize, scope: &Scope) -> Value {
    Value::Function(Rc::new(Function::Fix {
        funcs,
        selected,
        scope: scope.clone(),
    }))
}

fn apply(function: Value, arguments: Vec<Value>) -> Value {
    if arguments.is_empty() {
        return function;
    }
    match enter(function, arguments) {
        Ok((body, scope)) => run(body, scope),
        Err(value) => value,
    }
}

/// Applies a function. Returns `Ok` with the body and scope that remain to be evaluated, if the number of arguments is
/// exact. Otherwise returns `Err` with the finished value, which is not a failure.
fn enter(
    function: Value,
    mut arguments: Vec<Value>,
) -> Result<(&'static Expression, Scope), Value> {
    let Value::Function(function) = function else {
        panic!("a value that is not a function is applied")
    };

    match *function {
        Function::Plain {
            parameters,
            body,
            ref scope,
            ref given,
        } => {
            arguments.splice(0..0, given.iter().cloned());
            if arguments.len() < parameters {
                let partial = Function::Plain {
                    parameters,
                    body,
                    scope: scope.clone(),
                    given: arguments,
                };
                return Err(Value::Function(Rc::new(partial)));
            }
            let rest = arguments.split_off(parameters);
            let scope = arguments.into_iter().fold(scope.clone(), bind);
            if rest.is_empty() {
                Ok((body, scope))
            } else {
                Err(apply(run(body, scope), rest))
            }
        }
        Function::Fix {
            funcs,
            selected,
            ref scope,
        } => {
            let siblings = (0..funcs.len()).map(|one| recursive(funcs, one, scope));
            enter(
                run(&funcs[selected].value, siblings.fold(scope.clone(), bind)),
                arguments,
            )
        }
    }
}

/// The first matching branch, with its variables bound.
fn match_case(cases: &'static [Case], value: &Value, scope: Scope) -> (&'static Expression, Scope) {
    let (constructor, fields) = value.parts();
    for Case { pat, body } in cases {
        match pat {
            Pattern::Wild => return (body, scope),
            Pattern::Variable { .. } => return (body, bind(scope, value.clone())),
            Pattern::Constructor { name, .. } if name == constructor => {
                return (body, fields.iter().cloned().fold(scope, bind));
            }
            Pattern::Constructor { .. } => {}
        }
    }
    panic!("no branch matches `{constructor}`")
}
