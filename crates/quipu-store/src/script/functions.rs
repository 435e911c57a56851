//! Libraries of functions: `FUNCTION` and `FCALL`.
//!
//! A library is a field of the reserved key, so all sites have it, and `FLUSHALL` leaves it. It runs anew for each call of one of
//! its functions, so its variables do not last.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quipu_rdb::{libraries, seal_libraries};
use serde::{Deserialize, Serialize};

use super::engine::Engine;
use super::flags::{FLAGS, Flags};
use super::{Hash, SLICE, Script, hash, library};
use crate::database::RESERVED;
use crate::ordered;
use crate::protocol::{Failure, Output, fits, is};
use crate::store::Store;

/// The fields of the reserved key that have libraries begin with this.
const FIELD: &[u8] = b"\0function ";

/// The first format whose releases know libraries.
const FORMAT: u8 = 5;

/// Maximum number of steps of a library until it has registered its functions.
const STEPS: u64 = 50 * SLICE;

pub(super) const NAME: &str = "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long";

/// A function of a library, without its code.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Function {
    pub(super) name: String,
    pub(super) description: Option<String>,
    /// A bit for each of the [`FLAGS`].
    pub(super) flags: u8,
}

/// A library as it is stored.
#[derive(Serialize, Deserialize)]
struct Library {
    functions: Vec<Function>,
    #[serde(with = "serde_bytes")]
    code: Vec<u8>,
}

/// The libraries of a store.
#[derive(Default)]
pub(crate) struct Libraries {
    all: BTreeMap<String, Arc<Library>>,
    /// The functions by their name in lower case.
    functions: BTreeMap<String, (Function, Hash, Arc<Library>)>,
}

/// Returns true if a library or a function can have this name.
pub(super) fn is_name(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

impl Libraries {
    fn add(&mut self, name: String, library: Library) {
        let (hash, library) = (hash(&library.code), Arc::new(library));
        for function in &library.functions {
            // Sites that could not reach each other can have loaded two functions with one name.
            let entry = self.functions.entry(function.name.to_ascii_lowercase());
            entry.or_insert_with(|| (function.clone(), hash, Arc::clone(&library)));
        }
        self.all.insert(name, library);
    }

    fn find(&self, name: &[u8]) -> Option<&(Function, Hash, Arc<Library>)> {
        self.functions.get(&std::str::from_utf8(name).ok()?.to_ascii_lowercase())
    }
}

/// Reads the line `#!lua name=...`, and returns the name of the library.
fn name_of(text: &[u8]) -> Result<String, Failure> {
    let line = text.strip_prefix(b"#!").ok_or(Failure::new("ERR Missing library metadata"))?;
    let end = line.iter().position(|byte| *byte == b'\n');
    let line = String::from_utf8_lossy(&line[..end.ok_or(Failure::new("ERR Invalid library metadata"))?]);
    let mut args = line.split_whitespace();
    let (engine, mut name) = (args.next().unwrap_or_default(), None);
    for arg in args {
        let value = arg.split_once('=').filter(|(key, _)| key.eq_ignore_ascii_case("name"));
        let (_, value) =
            value.ok_or_else(|| Failure::from(format!("ERR Invalid metadata value given: {arg}")))?;
        if name.replace(value.to_owned()).is_some() {
            return Err(Failure::new("ERR Invalid metadata value, name argument was given multiple times"));
        }
    }
    let name = name.ok_or(Failure::new("ERR Library name was not given"))?;
    if !is_name(&name) {
        return Err(Failure::from(format!("ERR {NAME}")));
    }
    if !engine.eq_ignore_ascii_case("lua") {
        return Err(Failure::from(format!("ERR Engine '{engine}' not found")));
    }
    Ok(name)
}

impl Store {
    fn libraries(&self) -> &Libraries {
        self.scripts.libraries.get_or_init(|| {
            let mut libraries = Libraries::default();
            let fields = self.fields(RESERVED).ok().flatten();
            let pairs = fields.into_iter().flat_map(|fields| fields.pairs(&self.incarnations));
            let mut stored: Vec<_> = pairs
                .filter_map(|(name, value)| {
                    let name = std::str::from_utf8(name.strip_prefix(FIELD)?).ok()?;
                    Some((name.to_owned(), postcard::from_bytes::<Library>(&value).ok()?))
                })
                .collect();
            ordered::sort_by(&mut stored, |(one, _), (other, _)| one.cmp(other));
            for (name, library) in stored {
                libraries.add(name, library);
            }
            libraries
        })
    }

    /// Returns the numbers of libraries and of functions.
    pub fn functions(&self) -> (usize, usize) {
        let libraries = self.libraries();
        (libraries.all.len(), libraries.all.values().map(|library| library.functions.len()).sum())
    }

    /// Returns the codes of all libraries.
    pub(crate) fn codes_of_libraries(&self) -> impl Iterator<Item = &[u8]> {
        self.libraries().all.values().map(|library| &library.code[..])
    }

    /// Returns the code of the library that has a function.
    pub fn function_code(&self, name: &[u8]) -> Option<&[u8]> {
        self.libraries().find(name).map(|(_, _, library)| &library.code[..])
    }

    /// Returns the flags of the function with this name.
    pub(super) fn flags_of_function(&self, name: &[u8]) -> Flags {
        Flags(self.libraries().find(name).map(|(function, ..)| function.flags))
    }

    /// Executes `FUNCTION` with a subcommand that concerns the libraries. The arguments begin with that.
    pub fn function(&mut self, args: &[&[u8]], out: &mut dyn Output) {
        let result = match args {
            [name, options @ .., text] if is(name, "load") => self.load_library(options, text, out),
            [name, library] if is(name, "delete") => self.delete_library(library, out),
            [name] if is(name, "dump") => {
                out.bulk(&seal_libraries(self.codes_of_libraries()));
                Ok(())
            }
            [name, dump] if is(name, "restore") => self.restore_libraries(dump, b"append", out),
            [name, dump, policy] if is(name, "restore") => self.restore_libraries(dump, policy, out),
            [name] | [name, _] if is(name, "flush") => self.flush_libraries(args.get(1).copied(), out),
            [name, options @ ..] if is(name, "list") => self.list_libraries(options, out),
            _ => {
                let name = String::from_utf8_lossy(args.first().copied().unwrap_or_default()).into_owned();
                Err(Failure::from(format!(
                    "ERR unknown subcommand or wrong number of arguments for '{name}'. Try FUNCTION HELP."
                )))
            }
        };
        if let Err(failure) = result {
            out.error(&failure.to_string());
        }
    }

    fn load_library(&mut self, options: &[&[u8]], text: &[u8], out: &mut dyn Output) -> Result<(), Failure> {
        if let Some(option) = options.iter().find(|option| !is(option, "replace")) {
            let option = String::from_utf8_lossy(option);
            return Err(Failure::from(format!("ERR Unknown option given: {option}")));
        }
        self.check_format()?;
        let name = name_of(text)?;
        if options.is_empty() && self.libraries().all.contains_key(&name) {
            return Err(Failure::from(format!("ERR Library '{name}' already exists")));
        }
        let new = [(name, Library { functions: self.functions_in(text)?, code: text.to_vec() })];
        self.check_functions(&new)?;
        self.keep(&new)?;
        out.bulk(new[0].0.as_bytes());
        Ok(())
    }

    fn restore_libraries(&mut self, dump: &[u8], policy: &[u8], out: &mut dyn Output) -> Result<(), Failure> {
        let (flushes, replaces) = (is(policy, "flush"), is(policy, "replace"));
        if !(flushes || replaces || is(policy, "append")) {
            return Err(Failure::new(
                "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.",
            ));
        }
        self.check_format()?;
        let codes = libraries(dump).ok_or(Failure::new("ERR DUMP payload version or checksum are wrong"))?;
        let mut new = Vec::new();
        for code in codes {
            let name = name_of(&code)?;
            if !(flushes || replaces) && self.libraries().all.contains_key(&name) {
                return Err(Failure::from(format!("ERR Library {name} already exists")));
            }
            new.push((name, Library { functions: self.functions_in(&code)?, code }));
        }
        if flushes {
            self.forget_libraries();
        } else {
            self.check_functions(&new)?;
        }
        self.keep(&new)?;
        out.status("OK");
        Ok(())
    }

    fn check_format(&self) -> Result<(), Failure> {
        if self.format() >= FORMAT {
            return Ok(());
        }
        Err(Failure::new("ERR some sites of the cluster run an older Quipu, which has no functions"))
    }

    /// Fails if a library that stays has a function with the same name as one of the new ones.
    fn check_functions(&self, new: &[(String, Library)]) -> Result<(), Failure> {
        let stays = |name: &String| new.iter().all(|(new, _)| new != name);
        let others = self.libraries().all.iter().filter(|(name, _)| stays(name));
        let others = others.flat_map(|(_, library)| &library.functions);
        let mut names = new.iter().flat_map(|(_, library)| &library.functions).map(|function| &function.name);
        let is_taken = |name: &&String| others.clone().any(|other| other.name.eq_ignore_ascii_case(name));
        match names.find(is_taken) {
            Some(name) => Err(Failure::from(format!("ERR Function {name} already exists"))),
            None => Ok(()),
        }
    }

    fn keep(&mut self, libraries: &[(String, Library)]) -> Result<(), Failure> {
        for (name, library) in libraries {
            let value = postcard::to_allocvec(library).map_err(|_| Failure::SYNTAX)?;
            self.set_shared(&[FIELD, name.as_bytes()].concat(), Some(&value));
        }
        Ok(())
    }

    /// Runs a library, and returns the functions that it has registered.
    fn functions_in(&mut self, text: &[u8]) -> Result<Vec<Function>, Failure> {
        let mut engine = Engine::take(&mut self.rng);
        engine.begin_library((&hash(text), text), None, (&[], &[]), self.rng.u64(..))?;
        let mut script = Script::new(engine, String::new(), Flags::default(), true)?;
        script.state.registry = Some(script.engine.registry());
        let problem = match script.advance(self, STEPS, Duration::ZERO) {
            Ok(true) => None,
            Ok(false) => Some("ERR FUNCTION LOAD timeout".to_owned()),
            Err(error) => Some(library::error_text(&error)),
        };
        if let Some(problem) = problem {
            return Err(Failure::from(format!("ERR Error registering functions: {problem}")));
        }
        let functions =
            script.state.registry.take().map(|mut registry| std::mem::take(&mut registry.functions));
        functions.filter(|found| !found.is_empty()).ok_or(Failure::new("ERR No functions registered"))
    }

    fn delete_library(&mut self, name: &[u8], out: &mut dyn Output) -> Result<(), Failure> {
        let is_known = std::str::from_utf8(name).is_ok_and(|name| self.libraries().all.contains_key(name));
        if !is_known {
            return Err(Failure::new("ERR Library not found"));
        }
        self.set_shared(&[FIELD, name].concat(), None);
        out.status("OK");
        Ok(())
    }

    fn flush_libraries(&mut self, mode: Option<&[u8]>, out: &mut dyn Output) -> Result<(), Failure> {
        if !mode.is_none_or(|mode| is(mode, "sync") || is(mode, "async")) {
            return Err(Failure::new("ERR FUNCTION FLUSH only supports SYNC|ASYNC option"));
        }
        self.forget_libraries();
        out.status("OK");
        Ok(())
    }

    fn forget_libraries(&mut self) {
        for name in self.libraries().all.keys().cloned().collect::<Vec<_>>() {
            self.set_shared(&[FIELD, name.as_bytes()].concat(), None);
        }
    }

    fn list_libraries(&self, mut options: &[&[u8]], out: &mut dyn Output) -> Result<(), Failure> {
        let (mut pattern, mut has_code) = (None, false);
        while let [option, rest @ ..] = options {
            options = rest;
            if is(option, "withcode") && !has_code {
                has_code = true;
            } else if is(option, "libraryname") && pattern.is_none() {
                let (name, rest) =
                    options.split_first().ok_or(Failure::new("ERR library name argument was not given"))?;
                pattern = Some(name.to_ascii_lowercase());
                options = rest;
            } else {
                let option = String::from_utf8_lossy(option);
                return Err(Failure::from(format!("ERR Unknown argument {option}")));
            }
        }
        let is_wanted = |name: &str| {
            pattern.as_ref().is_none_or(|pattern| fits(pattern, name.to_ascii_lowercase().as_bytes()))
        };
        let found: Vec<_> = self.libraries().all.iter().filter(|(name, _)| is_wanted(name)).collect();
        out.array(found.len());
        for (name, library) in found {
            library.show(name, has_code, out);
        }
        Ok(())
    }
}

impl Library {
    fn show(&self, name: &str, has_code: bool, out: &mut dyn Output) {
        out.map(3 + usize::from(has_code));
        for (field, value) in [("library_name", name), ("engine", "LUA")] {
            out.bulk(field.as_bytes());
            out.bulk(value.as_bytes());
        }
        out.bulk(b"functions");
        out.array(self.functions.len());
        for function in &self.functions {
            out.map(3);
            out.bulk(b"name");
            out.bulk(function.name.as_bytes());
            out.bulk(b"description");
            match &function.description {
                Some(text) => out.bulk(text.as_bytes()),
                None => out.null(),
            }
            out.bulk(b"flags");
            let flags = (0..).zip(FLAGS).filter(|(bit, _)| function.flags >> bit & 1 > 0);
            out.set(flags.clone().count());
            flags.for_each(|(_, flag)| out.status(flag));
        }
        if has_code {
            out.bulk(b"library_code");
            out.bulk(&self.code);
        }
    }
}

impl Script {
    /// Begins `FCALL`.
    pub(super) fn of_function(
        store: &mut Store,
        name: &[u8],
        args: (&[&[u8]], &[&[u8]]),
        is_read_only: bool,
    ) -> Result<Self, Failure> {
        let found = store.libraries().find(name).cloned();
        let (function, hash, library) = found.ok_or(Failure::new("ERR Function not found"))?;
        let mut engine = Engine::take(&mut store.rng);
        engine.begin_library((&hash, &library.code), Some(&function.name), args, store.rng.u64(..))?;
        let mut script = Self::new(engine, function.name, Flags(Some(function.flags)), is_read_only)?;
        script.state.registry = Some(script.engine.registry());
        Ok(script)
    }
}
