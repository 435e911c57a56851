//! The integration tests of `quipu-histories`, in one program because each program costs compile and link time.

mod logs;
mod registers;
mod transactions;
