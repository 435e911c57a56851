//! The libraries that programs see: those of Lua 5.1 without files and processes, and `cjson`, `cmsgpack`, `struct` and
//! `bit`.

mod base;
mod bits;
mod class;
mod format;
mod json;
mod json_reader;
mod math;
mod msgpack;
mod pack;
mod pattern;
mod sort;
mod strings;
mod tables;

use crate::machine::{Error, Host, Machine, Progress};
use crate::native::{Call, Native};
use crate::table::Table;
use crate::value::Value;

/// The prelude: the library functions that are written in Lua. They call back into the program, and can be paused like
/// any Lua code.
const PRELUDE: &[u8] = include_bytes!("prelude.lua");

/// The state of the libraries that a program can change.
#[derive(Default)]
pub(crate) struct Settings {
    pub(crate) json: json::Instances,
    /// The state of `math.random`.
    pub(crate) random: u64,
}

/// Functions that only the prelude can call, as its arguments.
static PRELUDE_NATIVES: [Native; 4] = [
    Native::new("gsub", strings::gsub),
    Native::new("error", base::error_for_caller),
    Native::new("sort", tables::length_to_sort),
    Native::new("choose", json::choose_instance),
];

/// The host for running the prelude, which calls no host functions.
struct NoHost;

impl Host for NoHost {
    fn call(&mut self, _: u8, call: &mut Call<'_>) -> Result<(), Error> {
        Err(call.error("there is no host"))
    }
}

/// Fills the global variables of a new machine.
pub(crate) fn install(machine: &mut Machine) {
    let globals = machine.shared.globals.clone();
    register(machine, &globals, base::FUNCTIONS);

    let set = |table: &Table, name: &str, value: Value| table.set(&machine.name(name), value);
    set(&globals, "_G", Value::Table(globals.clone()));
    set(&globals, "_VERSION", machine.factory().text(b"Lua 5.1"));

    for (name, functions) in [
        ("string", strings::FUNCTIONS),
        ("table", tables::FUNCTIONS),
        ("math", math::FUNCTIONS),
        ("coroutine", base::COROUTINES),
        ("cjson", json::FUNCTIONS),
        ("cmsgpack", msgpack::FUNCTIONS),
        ("struct", pack::FUNCTIONS),
        ("bit", bits::FUNCTIONS),
    ] {
        let library = machine.factory().table(0, functions.len());
        register(machine, &library, functions);
        set(&globals, name, Value::Table(library));
    }

    let library = |name: &str| {
        globals
            .get_text(name.as_bytes())
            .table()
            .cloned()
            .unwrap_or_else(|| globals.clone())
    };
    set(&library("math"), "pi", Value::from(std::f64::consts::PI));
    set(&library("math"), "huge", Value::from(f64::INFINITY));
    set(&library("cjson"), "null", Value::Null);
    set(&library("cjson"), "_NAME", machine.factory().text(b"cjson"));
    set(
        &library("cjson"),
        "_VERSION",
        machine.factory().text(b"2.1.0"),
    );
    set(
        &library("string"),
        "gfind",
        library("string").get_text(b"gmatch"),
    );
    set(
        &machine.shared.string_metatable,
        "__index",
        Value::Table(library("string")),
    );

    let program = machine.compile(PRELUDE, "").expect("the prelude is valid");
    let prelude_args: Vec<_> = PRELUDE_NATIVES.iter().map(Value::Native).collect();
    machine.begin_with(&program, &prelude_args, usize::MAX, 0);
    let progress = machine.run(&mut NoHost, u64::MAX);
    debug_assert!(matches!(progress, Ok(Progress::Done)), "{progress:?}");
    machine.stop();
}

fn register(machine: &Machine, table: &Table, functions: &'static [Native]) {
    for function in functions {
        table.set(&machine.name(function.name), Value::Native(function));
    }
}
