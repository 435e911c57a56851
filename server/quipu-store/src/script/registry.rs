//! The functions that a Lua library registers while it is loaded, as by `FUNCTION LOAD`.

use std::collections::BTreeSet;

use quipu_lua::{Call, Error, Table, Value};

use super::functions::{INVALID_NAME, is_name};
use super::library::{Api, NOT_LOADING, coded_error};
use crate::script::state::{LibraryFunction, bit_of};

/// Maximum number of bytes of the names and descriptions of a library's functions.
const MAX_BYTES: usize = 4 << 20;

const REGISTER: &str = "redis.register_function";

/// The functions that a library has registered.
pub(super) struct Registry {
    redis: Api,
    /// The functions by name. The table is read-only once the library has reached its end.
    callbacks: Table,
    pub(super) functions: Vec<LibraryFunction>,
    /// The names of the functions in lowercase.
    names: BTreeSet<String>,
    /// The size of the functions' names and descriptions.
    bytes: usize,
}

impl Registry {
    /// Starts loading a library, whose functions go into `callbacks`.
    pub(super) fn open(redis: Api, callbacks: Table) -> Self {
        redis.show_to_library();
        Self {
            redis,
            callbacks,
            functions: Vec::new(),
            names: BTreeSet::new(),
            bytes: 0,
        }
    }

    /// Finishes loading the library. From now on its functions see the same `redis` table as scripts do.
    pub(super) fn close(&self) {
        self.redis.show_to_scripts();
        self.callbacks.set_readonly();
    }

    /// Runs `redis.register_function`.
    pub(super) fn register(&mut self, call: &Call<'_>) -> Result<(), Error> {
        let fail = |text: &str| coded_error(call, &format!("ERR {text}"));
        if self.callbacks.is_readonly() {
            return Err(coded_error(call, NOT_LOADING));
        }

        let (function, callback) = match (call.len(), call.get(0)) {
            (1, Value::Table(options)) => parse_named_args(call, options)?,
            (1, _) => {
                return Err(fail(
                    "calling redis.register_function with a single argument is only applicable to Lua table (representing named arguments).",
                ));
            }
            (2, name) => {
                let wrong = |ordinal, kind| {
                    fail(&format!(
                        "{ordinal} argument to {REGISTER} must be a {kind}"
                    ))
                };
                let name = text(call, name).ok_or_else(|| wrong("first", "string"))?;
                let callback = function(call.get(1)).ok_or_else(|| wrong("second", "function"))?;
                let function = LibraryFunction {
                    name,
                    ..LibraryFunction::default()
                };
                (function, callback)
            }
            _ => return Err(fail("wrong number of arguments to redis.register_function")),
        };

        if !is_name(&function.name) {
            return Err(fail(INVALID_NAME));
        }

        let bytes = size_of::<LibraryFunction>()
            + function.name.len()
            + function.description.as_ref().map_or(0, String::len);
        if self.bytes + bytes > MAX_BYTES {
            return Err(fail(
                "the names and descriptions of the library's functions are too large",
            ));
        }
        call.spend(4 * bytes);
        if !self.names.insert(function.name.to_ascii_lowercase()) {
            return Err(fail("Function already exists in the library"));
        }

        self.callbacks
            .set(&call.factory().text(function.name.as_bytes()), callback);
        self.functions.push(function);
        self.bytes += bytes;
        Ok(())
    }
}

/// Reads the named arguments of `redis.register_function`.
fn parse_named_args(call: &Call<'_>, options: &Table) -> Result<(LibraryFunction, Value), Error> {
    let fail = |text: &str| coded_error(call, &format!("ERR {text}"));
    let mut found = LibraryFunction::default();
    let mut name = None;
    let mut callback = None;
    for (key, value) in options.entries() {
        let key = text(call, &key).unwrap_or_default();
        let wrong = |kind: &str| {
            fail(&format!(
                "{key} argument given to {REGISTER} must be a {kind}"
            ))
        };
        match &*key {
            "function_name" => name = Some(text(call, &value).ok_or_else(|| wrong("string"))?),
            "description" => {
                found.description = Some(text(call, &value).ok_or_else(|| wrong("string"))?);
            }
            "callback" => callback = Some(function(&value).ok_or_else(|| wrong("function"))?),
            "flags" => {
                let Some(flags) = value.table() else {
                    return Err(fail(&format!(
                        "flags argument to {REGISTER} must be a table representing function flags"
                    )));
                };
                call.spend(64 * flags.len());
                found.flags = flags_in(flags).ok_or_else(|| fail("unknown flag given"))?;
            }
            _ => return Err(fail(&format!("unknown argument given to {REGISTER}"))),
        }
    }

    let missing = |what: &str| fail(&format!("{REGISTER} must get a {what} argument"));
    found.name = name.ok_or_else(|| missing("function name"))?;
    let callback = callback.ok_or_else(|| missing("callback"))?;
    Ok((found, callback))
}

/// Returns the set of flags in a list, unless one is unknown.
fn flags_in(list: &Table) -> Option<u8> {
    (1..=list.len()).try_fold(0, |flags, index| {
        Some(flags | bit_of(&list.get_index(index).to_bytes()?)?)
    })
}

fn text(call: &Call<'_>, value: &Value) -> Option<String> {
    let bytes = value.to_bytes()?;
    call.spend(4 * bytes.len());
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

fn function(value: &Value) -> Option<Value> {
    matches!(value, Value::Function(_) | Value::Native(_)).then(|| value.clone())
}
