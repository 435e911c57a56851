//! The integration tests of `quipu-maelstrom`, in one program because each program costs compile and link time.

mod codec;
mod round_trip;
mod session;
mod streams;
