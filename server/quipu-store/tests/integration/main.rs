//! The integration tests of `quipu-store`, in one program because each program costs compile and link time.

mod concurrent;
#[cfg(target_os = "linux")]
mod cost;
mod functions;
mod large;
mod recorded;
mod samples;
mod scripts;
