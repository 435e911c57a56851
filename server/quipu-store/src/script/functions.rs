//! Libraries of functions: `FUNCTION` and `FCALL`.
//!
//! A library runs once to be checked, and once at each site for the first call of one of its functions. Its variables
//! then last at that site, until the library is loaded again or is evicted to save memory (`loaded.rs`). They are
//! neither stored nor replicated.

use std::time::Duration;

use quipu_rdb::{libraries, seal_libraries};

use super::engine::{Lease, unload, unload_deleted};
use super::{DirectCaller, SLICE_STEPS, Script, library};
use crate::database::Database;
use crate::protocol::{
    ErrorReply, OK, OptionParser, Output, Result, glob_matches, is, reply, write_fields,
};
use crate::revisions::set_shared_field;
use crate::script::state::{FLAGS, LIBRARY_FIELD, Library, LibraryFunction, ScriptFlags, hash};
use crate::store::Store;

/// Maximum number of steps of a library until it has registered its functions.
const MAX_LOAD_STEPS: u64 = 50 * SLICE_STEPS;

pub(super) const INVALID_NAME: &str = "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long";

/// Returns true if a library or a function can have this name.
pub(super) fn is_name(name: &str) -> bool {
    !name.is_empty()
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// Reads the line `#!lua name=...`, and returns the name of the library.
fn parse_library_name(text: &[u8]) -> Result<String> {
    let line = text
        .strip_prefix(b"#!")
        .ok_or("ERR Missing library metadata")?;
    let end = line.iter().position(|byte| *byte == b'\n');
    let line = String::from_utf8_lossy(&line[..end.ok_or("ERR Invalid library metadata")?]);
    let mut args = line.split_whitespace();
    let engine = args.next().unwrap_or_default();

    let mut name = None;
    for arg in args {
        let value = arg
            .split_once('=')
            .filter(|(key, _)| key.eq_ignore_ascii_case("name"));
        let (_, value) = value.ok_or_else(|| format!("ERR Invalid metadata value given: {arg}"))?;
        if name.replace(value.to_owned()).is_some() {
            return Err(
                "ERR Invalid metadata value, name argument was given multiple times".into(),
            );
        }
    }

    let name = name.ok_or("ERR Library name was not given")?;
    if !is_name(&name) {
        return Err(format!("ERR {INVALID_NAME}").into());
    }
    if !engine.eq_ignore_ascii_case("lua") {
        return Err(format!("ERR Engine '{engine}' not found").into());
    }
    Ok(name)
}

/// Executes `FUNCTION` with a subcommand for libraries. The arguments begin with the subcommand.
pub fn run_function_command(store: &mut Store, args: &[&[u8]], out: &mut dyn Output) {
    let result = match args {
        [name, options @ .., text] if is(name, "load") => load_library(store, options, text, out),
        [name, library] if is(name, "delete") => delete_library(store, library, out),
        [name] if is(name, "dump") => reply(out, seal_libraries(store.libraries().codes())),
        [name, dump] if is(name, "restore") => restore_libraries(store, dump, b"append", out),
        [name, dump, policy] if is(name, "restore") => restore_libraries(store, dump, policy, out),
        [name] | [name, _] if is(name, "flush") => {
            flush_libraries(store, args.get(1).copied(), out)
        }
        [name, options @ ..] if is(name, "list") => list_libraries(store, options, out),
        _ => {
            let name = String::from_utf8_lossy(args.first().copied().unwrap_or_default());
            Err(format!("ERR unknown subcommand or wrong number of arguments for '{name}'. Try FUNCTION HELP.").into())
        }
    };

    unload_deleted(store);
    if let Err(error) = result {
        out.error(error.as_str());
    }
}

fn load_library(store: &mut Store, options: &[&[u8]], text: &[u8], out: &mut dyn Output) -> Result {
    if let Some(option) = options.iter().find(|option| !is(option, "replace")) {
        let option = String::from_utf8_lossy(option);
        return Err(format!("ERR Unknown option given: {option}").into());
    }
    let name = parse_library_name(text)?;
    if options.is_empty() && store.libraries().all().contains_key(&name) {
        return Err(format!("ERR Library '{name}' already exists").into());
    }

    let library = Library {
        functions: functions_in(store, text)?,
        code: text.to_vec(),
    };
    let new = [(name, library)];
    check_functions(store, &new)?;
    store_libraries(store, &new)?;
    reply(out, &new[0].0)
}

fn restore_libraries(
    store: &mut Store,
    dump: &[u8],
    policy: &[u8],
    out: &mut dyn Output,
) -> Result {
    let flushes = is(policy, "flush");
    let replaces = is(policy, "replace");
    if !(flushes || replaces || is(policy, "append")) {
        return Err(
            "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE."
                .into(),
        );
    }

    let codes = libraries(dump).ok_or("ERR DUMP payload version or checksum are wrong")?;
    let mut new = Vec::new();
    for code in codes {
        let name = parse_library_name(&code)?;
        if !(flushes || replaces) && store.libraries().all().contains_key(&name) {
            return Err(format!("ERR Library {name} already exists").into());
        }
        let functions = functions_in(store, &code)?;
        new.push((name, Library { functions, code }));
    }

    if flushes {
        forget_libraries(store);
    } else {
        check_functions(store, &new)?;
    }
    store_libraries(store, &new)?;
    reply(out, OK)
}

/// Fails if a library that stays has a function with the same name as one of the new ones.
///
/// The new libraries are not compared with each other: after concurrent loads at two sites, a dump can have a name twice.
fn check_functions(store: &Store, new: &[(String, Library)]) -> Result {
    let stays = |name: &String| new.iter().all(|(new, _)| new != name);
    let others = store
        .libraries()
        .all()
        .iter()
        .filter(|(name, _)| stays(name));
    let others = others.flat_map(|(_, library)| &library.functions);

    let mut names = new
        .iter()
        .flat_map(|(_, library)| &library.functions)
        .map(|function| &function.name);
    let is_taken = |name: &&String| {
        others
            .clone()
            .any(|other| other.name.eq_ignore_ascii_case(name))
    };
    match names.find(is_taken) {
        Some(name) => Err(format!("ERR Function {name} already exists").into()),
        None => Ok(()),
    }
}

/// Writes libraries into the reserved key, and resets their variables at this site.
fn store_libraries(store: &mut Store, libraries: &[(String, Library)]) -> Result {
    for (name, library) in libraries {
        let value = postcard::to_vec(library).map_err(|_| ErrorReply::SYNTAX)?;
        set_shared_field(
            store,
            &[LIBRARY_FIELD, name.as_bytes()].concat(),
            Some(&value),
        );
        unload(store, &hash(&library.code));
    }
    Ok(())
}

/// Runs a library, and returns the functions that it has registered.
fn functions_in(store: &mut Store, text: &[u8]) -> Result<Vec<LibraryFunction>> {
    let (engine, registry) = Lease::check_library(store, text)?;
    let mut script = Script::new(engine, &[], ScriptFlags::default(), true)?;
    script.state.registry = Some(registry);

    let mut caller = DirectCaller::new(store, Database::STORED);
    let error = match script.advance(&mut caller, MAX_LOAD_STEPS, Duration::ZERO) {
        Ok(true) => {
            return match script.state.registry.take() {
                Some(registry) if !registry.functions.is_empty() => Ok(registry.functions),
                _ => Err("ERR No functions registered".into()),
            };
        }
        Ok(false) => "ERR FUNCTION LOAD timeout".to_owned(),
        Err(error) => library::error_text(&error),
    };
    Err(format!("ERR Error registering functions: {error}").into())
}

fn delete_library(store: &mut Store, name: &[u8], out: &mut dyn Output) -> Result {
    let is_known =
        std::str::from_utf8(name).is_ok_and(|name| store.libraries().all().contains_key(name));
    if !is_known {
        return Err("ERR Library not found".into());
    }
    set_shared_field(store, &[LIBRARY_FIELD, name].concat(), None);
    reply(out, OK)
}

fn flush_libraries(store: &mut Store, mode: Option<&[u8]>, out: &mut dyn Output) -> Result {
    if !mode.is_none_or(|mode| is(mode, "sync") || is(mode, "async")) {
        return Err("ERR FUNCTION FLUSH only supports SYNC|ASYNC option".into());
    }
    forget_libraries(store);
    reply(out, OK)
}

/// Deletes all libraries, at all sites.
fn forget_libraries(store: &mut Store) {
    for name in store.libraries().all().keys().cloned().collect::<Vec<_>>() {
        set_shared_field(store, &[LIBRARY_FIELD, name.as_bytes()].concat(), None);
    }
}

fn list_libraries(store: &Store, args: &[&[u8]], out: &mut dyn Output) -> Result {
    let mut pattern = None;
    let mut has_code = false;
    let mut options = OptionParser(args);
    while let Some(option) = options.0.first() {
        if !has_code && options.flag("withcode") {
            has_code = true;
        } else if pattern.is_none() && is(option, "libraryname") {
            let name = options
                .value("libraryname")
                .ok_or("ERR library name argument was not given")?;
            pattern = Some(name.to_ascii_lowercase());
        } else {
            return Err(format!("ERR Unknown argument {}", String::from_utf8_lossy(option)).into());
        }
    }

    let is_wanted = |name: &str| {
        pattern
            .as_ref()
            .is_none_or(|pattern| glob_matches(pattern, name.to_ascii_lowercase().as_bytes()))
    };
    let found: Vec<_> = store
        .libraries()
        .all()
        .iter()
        .filter(|(name, _)| is_wanted(name))
        .collect();

    out.array(found.len());
    for (name, library) in found {
        write_library(library, name, has_code, out);
    }
    Ok(())
}

impl Script {
    /// Begins `FCALL`.
    pub(super) fn of_function(
        store: &mut Store,
        name: &[u8],
        args: (&[&[u8]], &[&[u8]]),
        is_read_only: bool,
    ) -> Result<Self> {
        let found = store.libraries().find(name).cloned();
        let (function, hash, library) = found.ok_or("ERR Function not found")?;
        let (engine, registry) =
            Lease::begin_function(store, (&hash, &library.code), &function.name, args)?;

        let mut script = Self::new(
            engine,
            function.name.as_bytes(),
            ScriptFlags(Some(function.flags)),
            is_read_only,
        )?;
        script.state.registry = registry;
        Ok(script)
    }
}

/// Writes one entry of the reply of `FUNCTION LIST`.
fn write_library(library: &Library, name: &str, has_code: bool, out: &mut dyn Output) {
    out.map(3 + usize::from(has_code));
    write_fields(out, &[("library_name", &name), ("engine", &"LUA")]);

    out.bulk(b"functions");
    out.array(library.functions.len());
    for function in &library.functions {
        out.map(3);
        write_fields(
            out,
            &[
                ("name", &function.name),
                ("description", &function.description),
            ],
        );

        out.bulk(b"flags");
        let flags = (0..)
            .zip(FLAGS)
            .filter(|(bit, _)| function.flags >> bit & 1 > 0);
        out.set(flags.clone().count());
        for (_, flag) in flags {
            out.status(flag);
        }
    }

    if has_code {
        write_fields(out, &[("library_code", &library.code)]);
    }
}
