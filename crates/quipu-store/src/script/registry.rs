//! The functions that a library registers while it runs.

use std::collections::BTreeSet;

use quipu_lua::{Call, Error, Table, Value};

use super::functions::{NAME, is_name};
use super::library::{NOT_LOADING, coded_error};
use crate::store::scripts::{LibraryFunction, bit_of};

/// Maximum number of bytes of the names and descriptions of a library's functions.
const MAX_BYTES: usize = 4 << 20;

const REGISTER: &str = "redis.register_function";

/// The functions of a library, and the global variables that it sees.
pub(super) struct Registry {
    globals: Table,
    /// The names `KEYS` and `ARGV`, which no library and no function sees.
    args: [Value; 2],
    /// The name `redis`, its value, and its value for libraries.
    redis: [Value; 3],
    /// The functions by name, while the library runs.
    callbacks: Option<Table>,
    pub(super) functions: Vec<LibraryFunction>,
    /// The names of the functions in lowercase.
    names: BTreeSet<String>,
    /// The size of the functions' names and descriptions.
    bytes: usize,
}

impl Drop for Registry {
    fn drop(&mut self) {
        self.close();
    }
}

impl Registry {
    pub(super) const fn new(globals: Table, args: [Value; 2], redis: [Value; 3]) -> Self {
        Self {
            globals,
            args,
            redis,
            callbacks: None,
            functions: Vec::new(),
            names: BTreeSet::new(),
            bytes: 0,
        }
    }

    /// Begins a library. Gives the table that will have its functions.
    pub(super) fn open(&mut self, call: &mut Call<'_>) {
        self.args.iter().for_each(|name| self.globals.set(name, Value::Nil));
        let [name, _, shown] = self.redis.clone();
        self.globals.set(&name, shown);
        let callbacks = call.maker().table(0, 1);
        self.callbacks = Some(callbacks.clone());
        call.give(callbacks);
    }

    /// Ends the library. Its functions see what scripts see.
    pub(super) fn close(&mut self) {
        let [name, redis, _] = self.redis.clone();
        self.globals.set(&name, redis);
        self.callbacks = None;
    }

    /// Runs `redis.register_function`.
    pub(super) fn register(&mut self, call: &Call<'_>) -> Result<(), Error> {
        let fail = |text: &str| coded_error(call, &format!("ERR {text}"));
        let callbacks = self.callbacks.as_ref().ok_or_else(|| coded_error(call, NOT_LOADING))?;
        let (function, callback) = match (call.len(), call.get(0)) {
            (1, Value::Table(options)) => named(call, options).map_err(|text| fail(&text))?,
            (1, _) => {
                return Err(fail(
                    "calling redis.register_function with a single argument is only applicable to Lua table (representing named arguments).",
                ));
            }
            (2, name) => {
                let wrong = |place, kind| fail(&format!("{place} argument to {REGISTER} must be a {kind}"));
                let name = text(call, name).ok_or_else(|| wrong("first", "string"))?;
                let callback = function(call.get(1)).ok_or_else(|| wrong("second", "function"))?;
                (LibraryFunction { name, ..LibraryFunction::default() }, callback)
            }
            _ => return Err(fail("wrong number of arguments to redis.register_function")),
        };
        if !is_name(&function.name) {
            return Err(fail(NAME));
        }
        let bytes = size_of::<LibraryFunction>()
            + function.name.len()
            + function.description.as_ref().map_or(0, String::len);
        if self.bytes + bytes > MAX_BYTES {
            return Err(fail("the names and descriptions of the library's functions are too large"));
        }
        call.spend(4 * bytes);
        if !self.names.insert(function.name.to_ascii_lowercase()) {
            return Err(fail("Function already exists in the library"));
        }
        callbacks.set(&call.maker().text(function.name.as_bytes()), callback);
        self.functions.push(function);
        self.bytes += bytes;
        Ok(())
    }
}

/// Reads the named arguments of `redis.register_function`.
fn named(call: &Call<'_>, options: &Table) -> Result<(LibraryFunction, Value), String> {
    let mut found = LibraryFunction::default();
    let mut name = None;
    let mut callback = None;
    for (key, value) in options.entries() {
        let key = text(call, &key).unwrap_or_default();
        let wrong = |kind: &str| format!("{key} argument given to {REGISTER} must be a {kind}");
        match &*key {
            "function_name" => name = Some(text(call, &value).ok_or_else(|| wrong("string"))?),
            "description" => found.description = Some(text(call, &value).ok_or_else(|| wrong("string"))?),
            "callback" => callback = Some(function(&value).ok_or_else(|| wrong("function"))?),
            "flags" => {
                let flags = value.table().ok_or_else(|| {
                    format!("flags argument to {REGISTER} must be a table representing function flags")
                })?;
                call.spend(64 * flags.len());
                found.flags = flags_in(flags).ok_or("unknown flag given")?;
            }
            _ => return Err(format!("unknown argument given to {REGISTER}")),
        }
    }
    found.name = name.ok_or("redis.register_function must get a function name argument")?;
    Ok((found, callback.ok_or("redis.register_function must get a callback argument")?))
}

/// Returns the set of flags in a list, unless one is unknown.
fn flags_in(list: &Table) -> Option<u8> {
    (1..=list.len()).try_fold(0, |flags, index| Some(flags | bit_of(&list.get_index(index).to_bytes()?)?))
}

fn text(call: &Call<'_>, value: &Value) -> Option<String> {
    let bytes = value.to_bytes()?;
    call.spend(4 * bytes.len());
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

fn function(value: &Value) -> Option<Value> {
    matches!(value, Value::Function(_) | Value::Native(_)).then(|| value.clone())
}
