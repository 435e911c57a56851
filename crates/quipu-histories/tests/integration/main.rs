//! The integration tests of `quipu-histories`, in one program because each program costs compile and link time.

mod logs;
mod old_names;
mod registers;
mod transactions;
