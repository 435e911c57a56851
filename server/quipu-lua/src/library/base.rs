//! The global functions, and `coroutine`.

use crate::machine::{Error, Event};
use crate::native::{Call, Kind, MAX_RESULTS, Native};
use crate::number::parse_in_base;
use crate::text::PARSE_COST;
use crate::value::{Closure, Status, Value};

/// Maximum length of a chunk's name in error messages, in bytes.
const MAX_NAME_LEN: usize = 256;

pub(super) const FUNCTIONS: &[Native] = &[
    Native::new("assert", assert),
    Native::new("collectgarbage", collectgarbage),
    Native::new("error", error),
    Native::new("gcinfo", gcinfo),
    Native::new("getmetatable", getmetatable),
    Native::new("ipairs", ipairs),
    Native::new("loadstring", loadstring),
    Native::special("next", Kind::Next(next)),
    Native::new("pairs", pairs),
    Native::special("pcall", Kind::Pcall),
    Native::new("rawequal", rawequal),
    Native::new("rawget", rawget),
    Native::new("rawset", rawset),
    Native::new("select", select),
    Native::new("setmetatable", setmetatable),
    Native::new("tonumber", tonumber),
    Native::special("tostring", Kind::ToString),
    Native::new("type", type_of),
    Native::new("unpack", unpack),
    Native::special("xpcall", Kind::Xpcall),
];

pub(super) const COROUTINES: &[Native] = &[
    Native::new("create", create),
    Native::special("resume", Kind::Resume),
    Native::new("running", running),
    Native::new("status", status),
    Native::new("wrap", wrap),
    Native::special("yield", Kind::Yield),
];

static WRAPPED: Native = Native::special("resume", Kind::Wrapped);
static NEXT: Native = Native::special("next", Kind::Next(next));
static NEXT_INDEX: Native = Native::special("ipairs", Kind::NextIndex(next_index));

#[inline]
fn required_arg<'a>(call: &'a Call<'_>, index: usize) -> Result<&'a Value, Error> {
    if index < call.len() {
        Ok(call.get(index))
    } else {
        Err(call.bad_argument(index, "value expected"))
    }
}

fn assert(call: &mut Call<'_>) -> Result<(), Error> {
    if !required_arg(call, 0)?.is_true() {
        let text = if call.get(1).is_nil() {
            b"assertion failed!".into()
        } else {
            call.bytes(1)?
        };
        return Err(call.machine.runtime_error_at(&text, 0));
    }

    for index in 0..call.len() {
        call.push_result(call.get(index).clone());
    }
    Ok(())
}

fn collectgarbage(call: &mut Call<'_>) -> Result<(), Error> {
    let option = if call.get(0).is_nil() {
        b"collect".into()
    } else {
        call.bytes(0)?
    };

    match &*option {
        b"count" => call.push_result(call.machine.memory() as f64 / 1024.0),
        b"collect" | b"step" => {
            let result = if *option == *b"step" {
                Value::True
            } else {
                Value::from(0.0)
            };
            call.machine.shared.meter.request_collection();
            call.push_result(result);
        }
        // These options would tune the collector. They are ignored, because the memory limit depends on it.
        b"stop" | b"restart" => call.push_result(0.0),
        b"setpause" | b"setstepmul" => call.push_result(200.0),
        other => {
            let text = format!("invalid option '{}'", String::from_utf8_lossy(other));
            return Err(call.bad_argument(0, &text));
        }
    }
    Ok(())
}

fn gcinfo(call: &mut Call<'_>) -> Result<(), Error> {
    call.push_result((call.machine.memory() / 1024) as f64);
    Ok(())
}

fn error(call: &mut Call<'_>) -> Result<(), Error> {
    let level = call.integer_or(1, 1)?;
    Err(match call.get(0) {
        Value::Text(_) | Value::Number(_) if level > 0 => call
            .machine
            .runtime_error_at(&call.bytes(0)?, (level - 1) as usize),
        other => Error::new(other.clone()),
    })
}

/// Raises an error for a function of the prelude, with the source location of the program's call.
pub(super) fn error_for_caller(call: &mut Call<'_>) -> Result<(), Error> {
    Err(call.machine.runtime_error_at(&call.bytes(0)?, 0))
}

fn getmetatable(call: &mut Call<'_>) -> Result<(), Error> {
    let meta = match required_arg(call, 0)? {
        Value::Table(table) => table.meta(),
        Value::Text(_) => Some(call.machine.shared.string_metatable.clone()),
        _ => None,
    };
    let result = meta.map_or(Value::Nil, |meta| match meta.get_text(b"__metatable") {
        Value::Nil => Value::Table(meta),
        other => other,
    });
    call.push_result(result);
    Ok(())
}

fn setmetatable(call: &mut Call<'_>) -> Result<(), Error> {
    let table = call.table(0)?;
    let meta = match call.get(1) {
        Value::Table(meta) => Some(meta.clone()),
        Value::Nil if call.len() > 1 => None,
        _ => return Err(call.bad_argument(1, "nil or table expected")),
    };
    if !call
        .machine
        .metamethod(call.get(0), Event::Metatable)
        .is_nil()
    {
        return Err(call.error("cannot change a protected metatable"));
    }
    if table.is_readonly() {
        return Err(call.bare_error("Attempt to modify a readonly table"));
    }

    table.set_meta(meta);
    call.push_result(table);
    Ok(())
}

fn ipairs(call: &mut Call<'_>) -> Result<(), Error> {
    let table = call.table(0)?;
    call.push_result(Value::Native(&NEXT_INDEX));
    call.push_result(table);
    call.push_result(0.0);
    Ok(())
}

fn next_index(call: &mut Call<'_>) -> Result<(), Error> {
    let index = call.number(1)?;
    let entry = call.table(0)?.next_index(index);
    push_entry(call, entry)
}

/// Pushes a key and its value as results, or only `nil` after the last entry.
fn push_entry(call: &mut Call<'_>, (key, value): (Value, Value)) -> Result<(), Error> {
    call.push_result(key);
    if !value.is_nil() {
        call.push_result(value);
    }
    Ok(())
}

fn pairs(call: &mut Call<'_>) -> Result<(), Error> {
    let table = call.table(0)?;
    call.push_result(Value::Native(&NEXT));
    call.push_result(table);
    call.push_result(Value::Nil);
    Ok(())
}

fn next(call: &mut Call<'_>) -> Result<(), Error> {
    let entry = call
        .table(0)?
        .next(call.get(1))
        .map_err(|_| call.bare_error("invalid key to 'next'"))?;
    push_entry(call, entry)
}

fn loadstring(call: &mut Call<'_>) -> Result<(), Error> {
    let program = call.text(0)?;
    // A precompiled chunk begins with ESC.
    if program.bytes().first() == Some(&27) {
        call.push_result(Value::Nil);
        return call.push_text(b"binary chunks are not supported".to_vec());
    }

    let name = if call.get(1).is_nil() {
        program.clone()
    } else {
        call.text(1)?
    };
    let name =
        String::from_utf8_lossy(&name.bytes()[..name.bytes().len().min(MAX_NAME_LEN)]).into_owned();
    let name = match name.strip_prefix(['=', '@']) {
        Some(name) => name.to_owned(),
        None => match name.split_once('\n') {
            Some((line, _)) => format!("[string \"{line}...\"]"),
            None => format!("[string \"{name}\"]"),
        },
    };

    // Compiling cannot pause, so its estimated time and memory are charged in advance.
    call.spend(128 * program.bytes().len());
    call.check_memory(32 * program.bytes().len())?;
    match crate::compiler::compile(
        program.bytes(),
        &name.into(),
        call.machine.shared.names.all(),
        &call.machine.shared.meter,
    ) {
        Ok(proto) => call.push_result(Value::Function(Closure::new(proto, Box::default()))),
        Err(error) => {
            call.push_result(Value::Nil);
            call.push_text(error.to_string().into_bytes())?;
        }
    }
    Ok(())
}

fn rawequal(call: &mut Call<'_>) -> Result<(), Error> {
    let is_same = required_arg(call, 0)?.raw_eq(required_arg(call, 1)?);
    call.push_result(is_same);
    Ok(())
}

fn rawget(call: &mut Call<'_>) -> Result<(), Error> {
    let value = call.table(0)?.get(required_arg(call, 1)?);
    call.push_result(value);
    Ok(())
}

fn rawset(call: &mut Call<'_>) -> Result<(), Error> {
    let table = call.table(0)?;
    let key = required_arg(call, 1)?;
    let value = required_arg(call, 2)?;
    if table.is_readonly() {
        return Err(call.bare_error("Attempt to modify a readonly table"));
    }

    call.machine.set_raw(&table, key, value.clone())?;
    call.push_result(table);
    Ok(())
}

fn select(call: &mut Call<'_>) -> Result<(), Error> {
    let count = call.len() as i64 - 1;
    if matches!(call.get(0), Value::Text(text) if text.bytes() == b"#") {
        call.push_result(count as f64);
        return Ok(());
    }

    let index = call.integer(0)?;
    let first = if index < 0 { count + index } else { index - 1 };
    if first < 0 {
        return Err(call.bad_argument(0, "index out of range"));
    }

    for index in first..count {
        call.push_result(call.get(index as usize + 1).clone());
    }
    Ok(())
}

fn tonumber(call: &mut Call<'_>) -> Result<(), Error> {
    let base = call.integer_or(1, 10)?;
    let number = if base == 10 {
        required_arg(call, 0)?.to_number()
    } else {
        let base = u32::try_from(base)
            .ok()
            .filter(|base| (2..=36).contains(base));
        let base = base.ok_or_else(|| call.bad_argument(1, "base out of range"))?;
        let text = call.bytes(0)?;
        call.spend(PARSE_COST * text.len());
        parse_in_base(&text, base)
    };
    call.push_result(number.map_or(Value::Nil, Value::from));
    Ok(())
}

fn type_of(call: &mut Call<'_>) -> Result<(), Error> {
    call.push_result(call.machine.shared.names.type_of(required_arg(call, 0)?));
    Ok(())
}

fn unpack(call: &mut Call<'_>) -> Result<(), Error> {
    let table = call.table(0)?;
    let first = call.integer_or(1, 1)?;
    let last = call.integer_or(2, table.len() as i64)?;
    if last.saturating_sub(first) >= MAX_RESULTS as i64 {
        return Err(call.error("too many results to unpack"));
    }

    for index in first..=last {
        call.push_result(table.get(&Value::from(index as f64)));
    }
    Ok(())
}

fn create(call: &mut Call<'_>) -> Result<(), Error> {
    call.push_result(coroutine(call)?);
    Ok(())
}

fn wrap(call: &mut Call<'_>) -> Result<(), Error> {
    call.push_result(
        call.machine
            .bind([Value::Native(&WRAPPED), coroutine(call)?].into()),
    );
    Ok(())
}

/// Creates a coroutine for the first argument.
fn coroutine(call: &Call<'_>) -> Result<Value, Error> {
    match call.get(0) {
        function @ Value::Function(_) => Ok(call.machine.new_coroutine(function.clone())),
        _ => Err(call.bad_argument(0, "Lua function expected")),
    }
}

fn running(call: &mut Call<'_>) -> Result<(), Error> {
    let thread = call.machine.running().cloned();
    call.push_result(thread.map_or(Value::Nil, Value::Thread));
    Ok(())
}

fn status(call: &mut Call<'_>) -> Result<(), Error> {
    let Value::Thread(thread) = call.get(0) else {
        return Err(call.bad_argument(0, "coroutine expected"));
    };
    let name = match thread.status.get() {
        Status::Suspended => "suspended",
        Status::Running => "running",
        Status::Normal => "normal",
        Status::Dead => "dead",
    };
    call.push_text(name.into())
}
