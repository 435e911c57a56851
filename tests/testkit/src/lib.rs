//! Starts real servers, talks to them and disturbs their links, for tests and benchmarks.
//!
//! ```no_run
//! use quipu_testkit::{Proxy, Site};
//!
//! let proxy = Proxy::start();
//! let paris = Site::start("paris", &format!("--announce 127.0.0.1:{}", proxy.port));
//! proxy.set_target(paris.port);
//! let tokyo = Site::start("tokyo", &format!("--peer 127.0.0.1:{}", proxy.port));
//!
//! paris.client().expect(&[("INCR likes", ":1")]);
//! tokyo.client().until("GET likes", |reply| reply == "\"1\"");
//! proxy.cut();
//! ```
//!
//! # Guarantees
//!
//! - **No race for a port.** The system chooses the port of a [`Site`] or a [`Proxy`] when it binds. A port that must
//!   be known earlier comes from [`Ports`], which excludes all other processes of the machine.
//! - **Every wait has a deadline,** by default [`TIMEOUT`]. The failure says what was awaited. A test that fails also
//!   prints the log of each of its processes.
//!
//! Functions panic if they fail, as a test should. Those that begin with `try_` return an error instead.
//!
//! # Code map
//!
//! | file | content |
//! |---|---|
//! | `site.rs` | `quipu serve` in a temporary directory |
//! | `server.rs` | any server on a reserved port, such as Redis or NATS |
//! | `process.rs`, `log.rs` | a child process, and its output |
//! | `run.rs` | programs that end by themselves |
//! | `programs.rs` | the paths of `quipu` and of other programs |
//! | `directories.rs` | the repository, and directories for data |
//! | `client.rs`, `reply.rs` | a RESP client |
//! | `proxy.rs` | delays and partitions |
//! | `ports.rs`, `socket.rs` | reserved ports, and sockets with timeouts |
//! | `wait.rs`, `error.rs` | polling with a deadline |

mod client;
mod directories;
mod error;
mod log;
mod ports;
mod process;
mod programs;
mod proxy;
mod reply;
mod run;
mod server;
mod site;
mod socket;
mod wait;

pub use rustix::process::Signal;
pub use tempfile::TempDir;

pub use client::{Client, Stream};
pub use directories::{root, scratch_dir, temp_dir};
pub use error::Error;
pub use ports::{Ports, free_port, free_ports};
#[cfg(target_os = "linux")]
pub use process::limit_file_size;
pub use process::{Process, signal};
pub use programs::{program, quipu_command, tool, tool_command, tools, write_script};
pub use proxy::Proxy;
pub use reply::Reply;
pub use run::Run;
pub use server::Server;
pub use site::{SPEEDUP, Site};
pub use socket::{accept, connect, try_connect};
pub use wait::{TIMEOUT, try_wait_for, wait_for};
