//! Lua 5.1 for scripts in a database: with limits on time and memory, and pauses between any two instructions.
//!
//! This crate is internal to Quipu: its items may change in any release.
//!
//! ```
//! use quipu_lua::{Call, Error, Host, Machine, Native, Progress};
//!
//! /// Offers `double` to programs.
//! struct Doubler;
//!
//! impl Host for Doubler {
//!     fn call(&mut self, _: u8, call: &mut Call<'_>) -> Result<(), Error> {
//!         call.push_result(2.0 * call.number(0)?);
//!         Ok(())
//!     }
//! }
//!
//! static DOUBLE: Native = Native::host("double", 0);
//!
//! let mut machine = Machine::new(7);
//! machine.globals().set(&machine.name("double"), quipu_lua::Value::Native(&DOUBLE));
//! let program = machine.compile(b"local n = 1 while n < 100 do n = double(n) end return n", "example")?;
//!
//! machine.begin(&program, 1 << 20, 7);
//! while machine.run(&mut Doubler, machine.steps() + 64)? == Progress::Paused {
//!     // The host can do other work here.
//! }
//! assert_eq!(machine.results()[0].to_number(), Some(128.0));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Limits
//!
//! Time is counted in *steps*: a step is one instruction, or other work that takes about as long.
//!
//! A program runs for a number of steps, and can then be continued or dropped. Large operations cost more steps.
//! Library calls that can take long, such as pattern matching and the encoders, pause too. `pcall` cannot catch a
//! [fatal](Error::fatal) error, such as running out of memory. Infinite recursion raises an error and does not use
//! the native stack. [`Machine::stop`] frees the objects that neither a global variable nor the host holds.
//!
//! The nesting of source code and data is limited too. In every build profile, the deepest program fits into the 2 MiB
//! of stack that Rust gives a new thread.
//!
//! # Differences from Lua 5.1
//!
//! There are no files, no processes, no `debug` and no function environments. Metatables have no `__gc` and `__mode`.
//! Tables can be [read-only](Table::set_readonly), so that programs cannot change them.
//!
//! # Code map
//! - `lexer.rs`, `parser/`, `ast.rs`: source to syntax tree. `syntax_error.rs`: their errors.
//! - `compiler/`, `code.rs`: syntax tree to bytecode.
//! - `machine/`, `thread.rs`: its execution. `machine/fast.rs` is the inner loop.
//! - `native.rs`: native functions. `job.rs`: those that pause.
//! - `value.rs`, `text.rs`, `table/`, `number.rs`: values. `memory.rs`: limits, and the cycle collector.
//! - `library/`: one file for each library. `library/prelude.lua`: the library functions that are written in Lua.
//!
//! # Alternatives
//!
//! No existing interpreter has Lua's libraries, and can be limited and paused safely:
//!
//! - In `omnilua` 0.7, `while true do s = s .. s end` aborts the process. Once a script has been paused, `pcall`
//!   catches the error for an exhausted budget.
//! - C Lua, through `mlua`, cannot be stopped inside a library call, such as a pattern match. Its copy of Lua 5.1
//!   (`lua-src` 551.1.1) lacks Redis's security fixes, such as the fix for CVE-2025-49844.
//! - `piccolo` lacks `string.find` and `string.format`.

#![allow(
    clippy::cast_possible_truncation,
    clippy::cast_possible_wrap,
    clippy::cast_sign_loss,
    reason = "Lua converts between kinds of numbers everywhere, and positions fit"
)]
#![allow(clippy::float_cmp, reason = "equality in Lua is exact")]
#![allow(
    clippy::inline_always,
    reason = "a call in the inner loop moves its state from registers into memory"
)]
#![allow(
    clippy::unnecessary_wraps,
    reason = "all functions of a library have one type"
)]

mod ast;
mod code;
mod compiler;
mod job;
mod lexer;
mod library;
mod machine;
mod memory;
mod native;
mod number;
mod parser;
mod syntax_error;
mod table;
mod text;
mod thread;
mod value;

pub use machine::{Error, Host, Machine, Program, Progress};
pub use native::{Call, Factory, Native, Run};
pub use number::{format_general, to_integer, write_number};
pub use syntax_error::CompileError;
pub use table::Table;
pub use text::Text;
pub use value::{Closure, Coroutine, Float, Value};
