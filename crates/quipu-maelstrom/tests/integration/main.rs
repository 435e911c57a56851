//! The integration tests of `quipu-maelstrom`, in one program because each program costs compile and link time.

mod codec;
mod hostile;
mod old_names;
mod round_trip;
mod session;
mod streams;
