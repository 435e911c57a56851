//! The tables `redis` and `os` that scripts see.

use quipu_lua::{Call, Error, Machine, Native, Table, Value};

use super::context::REPL_ALL;
use super::replies::text_field;
use crate::script::state::hash;

pub(super) const NOT_LOADING: &str =
    "ERR redis.register_function can only be called on FUNCTION LOAD command";

/// The global names of the table `redis`. Scripts for Valkey use the second.
const API_NAMES: [&str; 2] = ["redis", "server"];

/// The table `redis` in its two forms.
#[derive(Clone)]
pub(super) struct Api {
    globals: Table,
    names: [Value; 2],
    for_scripts: Table,
    for_libraries: Table,
}

impl Api {
    /// Makes the table for scripts and functions the global one.
    pub(super) fn show_to_scripts(&self) {
        self.show(&self.for_scripts);
    }

    /// Makes the table for a library that is loading the global one.
    pub(super) fn show_to_library(&self) {
        self.show(&self.for_libraries);
    }

    fn show(&self, table: &Table) {
        for name in &self.names {
            self.globals.set(name, Value::Table(table.clone()));
        }
    }
}

/// The cost of hashing one byte, expressed as the number of bytes that could be copied in the same time.
const HASH_COST: usize = 8;

/// The functions that the [context](super::context::Context) implements.
#[derive(Clone, Copy)]
pub(super) enum Function {
    Call,
    Pcall,
    SetResp,
    SetRepl,
    CheckAcl,
    Log,
    Clock,
    Register,
    Close,
}

impl Function {
    /// All functions by their number.
    pub(super) const ALL: [Self; 9] = {
        use Function::{Call, CheckAcl, Clock, Close, Log, Pcall, Register, SetRepl, SetResp};
        [
            Call, Pcall, SetResp, SetRepl, CheckAcl, Log, Clock, Register, Close,
        ]
    };

    const fn named(self, name: &'static str) -> Native {
        Native::host(name, self as u8)
    }
}

/// The function that is called after the code of a library has run. It ends the registration of functions, and gives
/// the library the same `redis` table as scripts have. Scripts cannot call it.
pub(super) static CLOSE: Native = Function::Close.named("close");

/// The function that only libraries see.
static REGISTER_FUNCTION: Native = Function::Register.named("register_function");

/// The only function of `os`, as in Redis.
static CLOCK: Native = Function::Clock.named("clock");

static FUNCTIONS: &[Native] = &[
    Function::Call.named("call"),
    Function::Pcall.named("pcall"),
    Function::SetResp.named("setresp"),
    Function::SetRepl.named("set_repl"),
    Function::CheckAcl.named("acl_check_cmd"),
    Function::Log.named("log"),
    // In Redis, too, these two have no effect unless a debugger runs.
    Native::new("breakpoint", |call| {
        call.push_result(false);
        Ok(())
    }),
    Native::new("debug", |_| Ok(())),
    Native::new("error_reply", |call| {
        let text = single_string(call)?;
        let text = text.strip_prefix(b"-").unwrap_or(&text);
        let code: &[u8] = if text.contains(&b' ') { b"" } else { b"ERR " };
        call.push_result(text_field(&call.factory(), b"err", &[code, text].concat()));
        Ok(())
    }),
    Native::new("replicate_commands", |call| {
        call.push_result(true);
        Ok(())
    }),
    Native::new("sha1hex", |call| {
        if call.len() != 1 {
            return Err(coded_error(call, "ERR wrong number of arguments"));
        }
        let text = call.get(0).to_bytes().unwrap_or_default();
        call.spend(HASH_COST * (text.len() + 64));
        call.push_result(call.factory().text(&hash(&text)));
        Ok(())
    }),
    Native::new("status_reply", |call| {
        let text = single_string(call)?;
        call.push_result(text_field(&call.factory(), b"ok", &text));
        Ok(())
    }),
];

static UNKNOWN_GLOBAL: Native = Native::new("__index", |call| {
    let name = call.get(1).to_string();
    Err(call.error(&format!(
        "Script attempted to access nonexistent global variable '{name}'"
    )))
});

/// Adds `redis`, `server` and `os` to the global variables, and prevents changes of all tables that scripts share.
pub(super) fn install(machine: &mut Machine) -> Api {
    let globals = machine.globals();
    let factory = machine.factory();

    let redis = factory.table(0, FUNCTIONS.len());
    for function in FUNCTIONS {
        redis.set(&machine.name(function.name), Value::Native(function));
    }
    let numbers = [
        ("LOG_DEBUG", 0.0),
        ("LOG_VERBOSE", 1.0),
        ("LOG_NOTICE", 2.0),
        ("LOG_WARNING", 3.0),
        ("REPL_NONE", 0.0),
        ("REPL_AOF", 1.0),
        ("REPL_SLAVE", 2.0),
        ("REPL_REPLICA", 2.0),
        ("REPL_ALL", REPL_ALL.into()),
        // 0x070400, for 7.4.0.
        ("REDIS_VERSION_NUM", 459_776.0),
    ];
    for (name, number) in numbers {
        redis.set(&machine.name(name), Value::from(number));
    }
    redis.set(&factory.text(b"REDIS_VERSION"), factory.text(b"7.4.0"));

    let meta = factory.table(0, 1);
    meta.set(&machine.name("__index"), Value::Native(&UNKNOWN_GLOBAL));
    globals.set_meta(Some(meta.clone()));

    // While a library loads, it sees only the functions that need no store.
    let for_libraries = factory.table(0, 8);
    for (name, value) in redis.entries() {
        let is_shown = |name: &[u8]| {
            name == b"log" || name.starts_with(b"LOG_") || name.starts_with(b"REDIS_")
        };
        if name.to_bytes().is_some_and(|name| is_shown(&name)) {
            for_libraries.set(&name, value);
        }
    }
    for_libraries.set(
        &factory.text(REGISTER_FUNCTION.name.as_bytes()),
        Value::Native(&REGISTER_FUNCTION),
    );
    for_libraries.set_meta(Some(meta.clone()));

    let api = Api {
        globals: globals.clone(),
        names: API_NAMES.map(|name| machine.name(name)),
        for_scripts: redis.clone(),
        for_libraries: for_libraries.clone(),
    };
    api.show_to_scripts();
    let os = factory.table(0, 1);
    os.set(&machine.name(CLOCK.name), Value::Native(&CLOCK));
    globals.set(&machine.name("os"), Value::Table(os));

    let libraries: Vec<_> = globals.entries().map(|(_, value)| value).collect();
    let own = [&meta, globals, machine.string_metatable(), &for_libraries];
    own.into_iter()
        .chain(libraries.iter().filter_map(Value::table))
        .for_each(Table::set_readonly);

    // Only one of the two is a global variable at a time.
    machine.keep(Value::Table(redis));
    machine.keep(Value::Table(for_libraries));
    api
}

/// Returns a Lua error in the form that `redis.call` raises: a table whose field `err` is `text`, which begins with
/// an error code.
pub(super) fn coded_error(call: &Call<'_>, text: &str) -> Error {
    Error::new(text_field(&call.factory(), b"err", text.as_bytes()))
}

fn single_string(call: &Call<'_>) -> Result<Vec<u8>, Error> {
    match call.get(0) {
        Value::Text(text) if call.len() == 1 => Ok(text.bytes().to_vec()),
        _ => Err(coded_error(call, "ERR wrong number or type of arguments")),
    }
}

/// Returns the error reply for an error that the script with this name has not caught.
pub(super) fn uncaught_text(error: &Error, name: &str) -> String {
    let location = error
        .location()
        .map(|(source, line)| format!(", on @{source}:{line}."))
        .unwrap_or_default();
    format!("{} script: {name}{location}", error_text(error))
}

/// Returns the error reply for a Lua error, without its location.
pub(super) fn error_text(error: &Error) -> String {
    match error.value() {
        _ if error.reason().is_some() => format!("ERR {error}"),
        Value::Table(table) => match table.get_text(b"err") {
            text @ Value::Text(_) => text.to_string(),
            _ => "ERR unknown error".to_owned(),
        },
        other => format!("ERR {other}"),
    }
}
