//! Runs the conformance suite of `quipu-engines` on Debian's engines: on all of them, or on those named.
//! Missing engines are installed system-wide with `apt-get`, without asking.
//!
//! `cargo run --package quipu-engines --all-features --example conformance -- redis etcd`

#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a program for people"
)]

use std::process::ExitCode;
use std::time::Instant;

use quipu_engines::conformance::{Case, LaunchedEngine, try_case};
use quipu_engines::launch::{LaunchError, Launched, ensure_installed};
use quipu_engines::{EngineKind, block_on};

/// The engines run with fsync, so that acknowledged changes are durable.
const FSYNC: bool = true;

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let named: Result<Vec<EngineKind>, _> = args.iter().map(|arg| arg.parse()).collect();
    let kinds = match named {
        Ok(kinds) if kinds.is_empty() => EngineKind::REAL.to_vec(),
        Ok(kinds) => kinds,
        Err(error) => {
            eprintln!("error: {error}");
            return ExitCode::from(2);
        }
    };
    match check(&kinds) {
        Ok(0) => ExitCode::SUCCESS,
        Ok(_) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Runs all cases on these engines, and returns the number of failures.
fn check(kinds: &[EngineKind]) -> Result<u32, LaunchError> {
    ensure_installed(kinds, &mut |line| println!("{line}"))?;
    let mut passed = 0;
    let mut failed = 0;
    for kind in kinds {
        let begin = now();
        let launched = Launched::start(*kind, FSYNC)?;
        let subject = block_on_runtime(LaunchedEngine::new(launched))??;
        println!(
            "{kind}: answers after {:.1} s",
            begin.elapsed().as_secs_f64()
        );
        for case in Case::ALL {
            let begin = now();
            let outcome = block_on_runtime(try_case(&subject, case, "conformance"))?;
            let seconds = begin.elapsed().as_secs_f64();
            match outcome {
                Ok(()) => passed += 1,
                Err(_) => failed += 1,
            }
            let result = outcome.err().map_or_else(
                || "ok".to_owned(),
                |violation| format!("FAILED: {violation}"),
            );
            println!("{kind}: {} ... {result} ({seconds:.1} s)", case.name());
        }
    }
    println!("{passed} passed, {failed} failed");
    Ok(failed)
}

/// Runs a future on a new runtime. Fails if the runtime cannot be created.
fn block_on_runtime<F: Future>(future: F) -> Result<F::Output, LaunchError> {
    block_on(future).map_err(|error| LaunchError::System("the runtime".to_owned(), error))
}

#[expect(clippy::disallowed_methods, reason = "a program in real time")]
fn now() -> Instant {
    Instant::now()
}
