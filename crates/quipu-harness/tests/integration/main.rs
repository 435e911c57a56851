//! The integration tests of `quipu-harness`, in one program because each program costs compile and link time.

mod causes;
mod exploring;
mod golden;
mod overload;
mod processes;
mod recorded;
mod runner;
mod searching;
mod verdicts;
