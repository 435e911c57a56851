//! Registers and flags: single values that are overwritten. They differ in the result of concurrent writes.
//!
//! - `lww_register.rs`: the write with the later timestamp wins.
//! - `mv_register.rs`: all concurrent writes are kept.
//! - `ew_flag.rs`, `dw_flag.rs`: a Boolean, in which the enable or the disable wins.

pub(crate) mod dw_flag;
pub(crate) mod ew_flag;
pub(crate) mod lww_register;
pub(crate) mod mv_register;
