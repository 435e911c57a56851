//! The interpreters: one for the scripts of a thread, with their compiled programs, and one for each function library.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt::Display;

use quipu_lua::{Machine, Program, Table, Value};

use super::loaded::{LibraryKey, LoadedLibraries};
use super::registry::Registry;
use super::{MAX_MEMORY, library};
use crate::protocol::Result;
use crate::script::state::{Hash, ScriptFlags};
use crate::store::Store;

/// Maximum number of compiled programs. All are dropped when there are more.
const MAX_PROGRAMS: usize = 1000;

/// The memory of the interpreter for scripts, in bytes, above which it drops all programs before it compiles another.
const MAX_PROGRAM_BYTES: usize = 16 << 20;

/// The names of scripts and libraries in errors, as in Redis.
const SCRIPT_CHUNK: &str = "user_script";
const LIBRARY_CHUNK: &str = "user_function";

/// Runs a library unless it is loaded, and then one of its functions.
const LAUNCHER: &[u8] = b"
local functions, name, keys, arguments, library, close = ...
if library then library() close() end
if name then return functions[name](keys, arguments) end";

thread_local! {
    /// The interpreter for scripts, while it is not in use. Making one takes a hundred times longer than a small script.
    static IDLE: Cell<Option<Box<Interpreter>>> = const { Cell::new(None) };

    /// The interpreters of the function libraries that are loaded and not in use.
    static LOADED: RefCell<LoadedLibraries<Box<Interpreter>>> = const { RefCell::new(LoadedLibraries::new()) };
}

/// An interpreter in use by one script. Dropping the lease makes it available again, unless its library was only
/// checked or has failed to load.
pub(super) struct Lease {
    /// `None` only while it is dropped.
    inner: Option<Box<Interpreter>>,
}

type Compiled = (Program, ScriptFlags);

pub(super) struct Interpreter {
    pub(super) machine: Machine,
    /// The compiled scripts by their hash.
    programs: BTreeMap<Hash, Compiled>,
    /// The names `KEYS` and `ARGV`.
    names: [Value; 2],
    redis: library::Api,
    /// The library to which the interpreter belongs. `None` if it is for scripts.
    library: Option<LibraryState>,
}

struct LibraryState {
    /// `None` if the library only runs to be checked.
    key: Option<LibraryKey>,
    launcher: Program,
    /// The registered functions by their name. The table is read-only once the library has reached its end.
    functions: Table,
}

impl std::ops::Deref for Lease {
    type Target = Interpreter;

    fn deref(&self) -> &Interpreter {
        self.inner
            .as_ref()
            .expect("a lease has its interpreter until it is dropped")
    }
}

impl std::ops::DerefMut for Lease {
    fn deref_mut(&mut self) -> &mut Interpreter {
        self.inner
            .as_mut()
            .expect("a lease has its interpreter until it is dropped")
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let Some(mut inner) = self.inner.take() else {
            return;
        };
        match &inner.library {
            None => {
                for name in &inner.names {
                    inner.machine.globals().set(name, Value::Nil);
                }
                inner.machine.stop();
                IDLE.set(Some(inner));
            }
            Some(LibraryState {
                key: Some(key),
                functions,
                ..
            }) if functions.is_readonly() => {
                let key = key.clone();
                inner.machine.stop();
                LOADED.with_borrow_mut(|loaded| loaded.put(key, inner.machine.memory(), inner));
            }
            // The library was only checked, or has failed while it was loaded.
            Some(_) => {}
        }
    }
}

impl Lease {
    /// Takes the thread's interpreter for scripts, or makes one.
    pub(super) fn take(rng: &fastrand::Rng) -> Self {
        Self {
            inner: Some(IDLE.take().unwrap_or_else(|| Interpreter::new(rng))),
        }
    }

    /// Prepares a library to run in a throwaway interpreter, to find its errors and its functions.
    pub(super) fn check_library(store: &mut Store, text: &[u8]) -> Result<(Self, Registry)> {
        let mut inner = Interpreter::new(&store.rng);
        let (program, registry) = inner.open_library(None, text)?;
        inner.launch(Some(&program), None, (&[], &[]), store.rng.u64(..));
        Ok((Self { inner: Some(inner) }, registry))
    }

    /// Prepares a call of a function in the library with this hash and text. `args` has the keys and the other
    /// arguments. If the library is not loaded, it will run first, and the result has a `Registry` for its functions.
    ///
    /// If the loaded libraries exceed their memory limit, first unloads the largest ones, which resets their variables.
    pub(super) fn begin_function(
        store: &mut Store,
        (hash, text): (&Hash, &[u8]),
        name: &str,
        args: (&[&[u8]], &[&[u8]]),
    ) -> Result<(Self, Option<Registry>)> {
        if LOADED.with_borrow(LoadedLibraries::is_full) {
            unload_deleted(store);
            LOADED.with_borrow_mut(|loaded| loaded.shrink(&mut store.scripts));
        }

        let key = LibraryKey::new(&store.scripts, hash);
        let loaded = LOADED.with_borrow_mut(|loaded| loaded.take(&key));
        let (mut inner, opened) = if let Some(inner) = loaded {
            (inner, None)
        } else {
            // The library may have replaced another one.
            unload_deleted(store);
            let mut inner = Interpreter::new(&store.rng);
            let opened = inner.open_library(Some(key), text)?;
            (inner, Some(opened))
        };

        let (program, registry) = opened.unzip();
        inner.launch(program.as_ref(), Some(name), args, store.rng.u64(..));
        Ok((Self { inner: Some(inner) }, registry))
    }
}

/// Frees the variables of the libraries that a store no longer has.
pub(super) fn unload_deleted(store: &Store) {
    LOADED.with_borrow_mut(|loaded| {
        loaded.retain(&store.scripts, |hash| store.libraries().contains(hash));
    });
}

/// Frees the variables of a library, so that it runs again for the next call.
pub(super) fn unload(store: &Store, hash: &Hash) {
    LOADED.with_borrow_mut(|loaded| loaded.take(&LibraryKey::new(&store.scripts, hash)));
}

impl Interpreter {
    /// Creates an interpreter without advancing `rng`. Whether a new interpreter is needed depends on the
    /// stores that ran on this thread earlier, and that must not affect a deterministic simulation.
    fn new(rng: &fastrand::Rng) -> Box<Self> {
        let mut machine = Machine::new(rng.get_seed());
        let redis = library::install(&mut machine);
        let names = ["KEYS", "ARGV"].map(|name| machine.name(name));
        Box::new(Self {
            machine,
            programs: BTreeMap::new(),
            names,
            redis,
            library: None,
        })
    }

    /// Returns the program of a script, compiling it if it is new. Fails with the error reply.
    pub(super) fn program(&mut self, hash: &Hash, text: &[u8]) -> Result<Compiled> {
        if let Some(known) = self.programs.get(hash) {
            return Ok(known.clone());
        }

        let flags = ScriptFlags::of_script(text)?;
        if self.programs.len() >= MAX_PROGRAMS || self.machine.memory() > MAX_PROGRAM_BYTES {
            self.forget_programs();
        }
        let program = self.compile(text, SCRIPT_CHUNK, "script (new function)")?;
        self.programs.insert(*hash, (program.clone(), flags));
        Ok((program, flags))
    }

    pub(super) fn forget_programs(&mut self) {
        self.programs.clear();
    }

    /// Sets `KEYS` and `ARGV`, and prepares the Lua VM to run a script.
    pub(super) fn begin(&mut self, program: &Program, keys: &[&[u8]], args: &[&[u8]], seed: u64) {
        for (name, args) in self.names.iter().zip([keys, args]) {
            self.machine.globals().set(name, self.list_of(args));
        }
        self.machine.begin(program, MAX_MEMORY, seed);
    }

    /// Returns true if the interpreter belongs to a function library.
    pub(super) const fn has_library(&self) -> bool {
        self.library.is_some()
    }

    /// Dedicates a new interpreter to a library. Returns the library's program, and a `Registry` for its functions.
    fn open_library(
        &mut self,
        key: Option<LibraryKey>,
        text: &[u8],
    ) -> Result<(Program, Registry)> {
        let program = self.compile(text, LIBRARY_CHUNK, "function")?;
        let launcher = self.compile(LAUNCHER, "", "function")?;

        let functions = self.machine.factory().table(0, 1);
        self.machine.keep(functions.clone().into());
        self.machine.keep_state();

        let registry = Registry::open(self.redis.clone(), functions.clone());
        self.library = Some(LibraryState {
            key,
            launcher,
            functions,
        });
        Ok((program, registry))
    }

    /// Prepares the Lua VM to run the library's `program`, if any, and then its function `name`, if any. `args` has
    /// the keys and the other arguments.
    fn launch(
        &mut self,
        program: Option<&Program>,
        name: Option<&str>,
        args: (&[&[u8]], &[&[u8]]),
        seed: u64,
    ) {
        let Some(LibraryState {
            launcher,
            functions,
            ..
        }) = &self.library
        else {
            return;
        };

        let args = [
            functions.clone().into(),
            name.map_or(Value::Nil, |name| {
                self.machine.factory().text(name.as_bytes())
            }),
            self.list_of(args.0),
            self.list_of(args.1),
            program.map_or(Value::Nil, Program::function),
            Value::Native(&library::CLOSE),
        ];
        self.machine.begin_with(launcher, &args, MAX_MEMORY, seed);
    }

    /// Compiles a text. Errors show its `name` and its `kind`.
    fn compile(&self, text: &[u8], name: &str, kind: &str) -> Result<Program> {
        let error = |cause: &dyn Display| format!("ERR Error compiling {kind}: {cause}").into();
        if text.len() > MAX_MEMORY {
            return Err(error(&"chunk is too large"));
        }
        self.machine
            .compile(text, name)
            .map_err(|cause| error(&cause))
    }

    fn list_of(&self, args: &[&[u8]]) -> Value {
        let factory = self.machine.factory();
        let table = factory.table(args.len(), 0);
        for arg in args {
            table.push(factory.text(arg));
        }
        Value::Table(table)
    }
}
