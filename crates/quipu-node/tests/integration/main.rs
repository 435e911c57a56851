//! The integration tests of `quipu-node`, in one program because each program costs compile and link time.

mod contract;
mod one_node;
mod peers;
