//! Unchanged programs in virtual time.
//!
//! Each node is a child process, the *host*, which runs only on command: it receives the time and at most one
//! message, and answers with its output and its next deadline. `docs/internals/lock-step.md` defines this protocol.
//!
//! The world is the same [`ProcessWorld`] as in real time, with another scheduler. The network, the services, the
//! faults and the checks for protocol mistakes are therefore the same too.
//!
//! | file | content |
//! |---|---|
//! | `runtime` | recognizes the user's program, and provides the command that starts its host |
//! | `program` | a runtime with a pool of idle hosts |
//! | `wrapper` | finds the program behind a script or a build tool |
//! | `trial` | tries whether a program can be simulated as it is |
//! | `protocol` | the lines of the protocol |
//! | `host` | the process and its streams |
//! | `node` | one incarnation of a node: its input, its deadline and its steps |
//! | `log` | its stderr |
//! | `quota` | the limits on a node's output |
//! | `inspect` | the memory limit of a native program, and the reason why it hangs |
//! | `scheduler` | the virtual clock, and the order of steps |
//! | `stepped` | a single node that its caller steps by hand |
//! | `affinity` | keeps a run on one core |
//! | `escape` | the report about a program that cannot be simulated |
//!
//! [`ProcessWorld`]: super::process::ProcessWorld

#[cfg(target_os = "linux")]
mod affinity;
mod escape;
mod host;
mod inspect;
mod log;
mod node;
mod program;
mod protocol;
mod quota;
mod runtime;
mod scheduler;
mod stepped;
mod trial;
mod wrapper;

pub use escape::{Escape, EscapeSlot};
pub use program::Program;
pub use runtime::{CommandError, Fidelity, Runtime, RuntimeError, WrapperError, user_cache};
pub use scheduler::start;
