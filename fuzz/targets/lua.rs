//! Fuzzes the Lua compiler. A program that compiles also runs for a while, because only that reveals wrong bytecode.

#![no_main]

use quipu_lua::{Call, Error, Host, Machine};

const MAX_STEPS: u64 = 20_000;
const MAX_MEMORY_BYTES: usize = 1 << 20;

struct NoHost;

impl Host for NoHost {
    fn call(&mut self, _: u8, call: &mut Call<'_>) -> Result<(), Error> {
        Err(call.error("there is no host"))
    }
}

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let mut machine = Machine::new(7);
    if let Ok(program) = machine.compile(input, "fuzz") {
        machine.begin(&program, MAX_MEMORY_BYTES, 7);
        // The program may fail, but nothing may panic.
        let _ = machine.run(&mut NoHost, MAX_STEPS);
    }
});
