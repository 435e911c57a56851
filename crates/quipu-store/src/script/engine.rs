//! The interpreter, and the programs that it has compiled.

use std::cell::Cell;
use std::collections::BTreeMap;

use quipu_lua::{Machine, Program, Value};

use super::registry::Registry;
use super::{MEMORY, library};
use crate::protocol::Result;
use crate::store::scripts::{Hash, ScriptFlags};

/// Maximum compiled programs. All are dropped when there are more.
const PROGRAMS: usize = 1000;

/// Maximum size of the compiled programs, in bytes. All are dropped when they exceed it.
const MAX_PROGRAM_BYTES: usize = 16 << 20;

/// The names of scripts and libraries in errors, as in Redis.
const NAME: &str = "user_script";
const LIBRARY: &str = "user_function";

/// Runs a library, and then one of its functions. It hides what the library must not use, and restores it.
const LAUNCHER: &[u8] = b"
local library, open, close, name = ...
local keys, arguments, functions = KEYS, ARGV, open()
library()
close()
if name then return functions[name](keys, arguments) end";

thread_local! {
    /// The interpreter that is not in use. Making one takes a hundred times longer than a small script.
    static IDLE: Cell<Option<Box<Interpreter>>> = const { Cell::new(None) };
}

/// An interpreter that a script uses. Others can use it afterwards.
pub(super) struct Lease {
    /// `None` only while it is dropped.
    inner: Option<Box<Interpreter>>,
}

type Compiled = (Program, ScriptFlags);

pub(super) struct Interpreter {
    pub(super) machine: Machine,
    /// Programs by their hash, and whether they are libraries.
    programs: BTreeMap<(Hash, bool), Compiled>,
    launcher: Program,
    /// The names `KEYS` and `ARGV`.
    names: [Value; 2],
    /// The name `redis` and its value, and its value for libraries.
    pub(super) redis: [Value; 3],
}

impl std::ops::Deref for Lease {
    type Target = Interpreter;

    fn deref(&self) -> &Interpreter {
        self.inner.as_ref().expect("an engine has its interpreter until it is dropped")
    }
}

impl std::ops::DerefMut for Lease {
    fn deref_mut(&mut self) -> &mut Interpreter {
        self.inner.as_mut().expect("an engine has its interpreter until it is dropped")
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        if let Some(mut inner) = self.inner.take() {
            inner.names.iter().for_each(|name| inner.machine.globals().set(name, Value::Nil));
            inner.machine.stop();
            IDLE.set(Some(inner));
        }
    }
}

impl Lease {
    /// Takes the thread's interpreter, or makes one.
    pub(super) fn take(rng: &mut fastrand::Rng) -> Self {
        let inner = IDLE.take().unwrap_or_else(|| {
            let mut machine = Machine::new(rng.u64(..));
            let redis = library::install(&mut machine);
            let names = ["KEYS", "ARGV"].map(|name| machine.name(name));
            let launcher = machine.compile(LAUNCHER, "").expect("the launcher is valid");
            Box::new(Interpreter { machine, programs: BTreeMap::new(), launcher, names, redis })
        });
        Self { inner: Some(inner) }
    }
}

impl Interpreter {
    /// Returns the program of a script or library, compiling it if it is new. Fails with the error reply.
    pub(super) fn program(&mut self, hash: &Hash, text: &[u8], is_library: bool) -> Result<Compiled> {
        if let Some(known) = self.programs.get(&(*hash, is_library)) {
            return Ok(known.clone());
        }
        let (flags, name, kind) = if is_library {
            (ScriptFlags::default(), LIBRARY, "function")
        } else {
            (ScriptFlags::of_script(text)?, NAME, "script (new function)")
        };
        if self.programs.len() >= PROGRAMS || self.machine.memory() > MAX_PROGRAM_BYTES {
            self.forget_programs();
        }
        let program = if text.len() > MEMORY {
            Err("chunk is too large".to_owned())
        } else {
            self.machine.compile(text, name)
        };
        let program = program.map_err(|error| format!("ERR Error compiling {kind}: {error}"))?;
        self.programs.insert((*hash, is_library), (program.clone(), flags));
        Ok((program, flags))
    }

    pub(super) fn forget_programs(&mut self) {
        self.programs.clear();
    }

    pub(super) fn begin(&mut self, program: &Program, keys: &[&[u8]], args: &[&[u8]], seed: u64) {
        self.set_args(keys, args);
        self.machine.begin(program, MEMORY, seed);
    }

    fn set_args(&self, keys: &[&[u8]], args: &[&[u8]]) {
        let maker = self.machine.maker();
        for (name, args) in self.names.iter().zip([keys, args]) {
            let table = maker.table(args.len(), 0);
            for arg in args {
                table.push(maker.text(arg));
            }
            self.machine.globals().set(name, Value::Table(table));
        }
    }

    /// Begins a library, and then its function with this name, if any. The hash is the library's.
    pub(super) fn begin_library(
        &mut self,
        (hash, text): (&Hash, &[u8]),
        name: Option<&str>,
        (keys, args): (&[&[u8]], &[&[u8]]),
        seed: u64,
    ) -> Result {
        let (program, _) = self.program(hash, text, true)?;
        self.set_args(keys, args);
        let name = name.map_or(Value::Nil, |name| self.machine.maker().text(name.as_bytes()));
        let [open, close] = &library::HIDDEN;
        let args = [program.function(), Value::Native(open), Value::Native(close), name];
        self.machine.begin_with(&self.launcher, &args, MEMORY, seed);
        Ok(())
    }

    pub(super) fn registry(&self) -> Registry {
        Registry::new(self.machine.globals().clone(), self.names.clone(), self.redis.clone())
    }
}
