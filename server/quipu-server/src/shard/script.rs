//! The state of a long script that has yielded to the event loop, so that other clients can be served.
//!
//! While a script is paused, the store must not change. Commands on keys wait for its end, or are refused
//! with `BUSY` after a while. Nothing is committed, and messages of other sites wait.

use std::sync::OnceLock;
use std::time::{Duration, Instant};

use quipu_store::{ErrorReply, Gauges, Output, Script};
use rustix::time::{ClockId, clock_gettime};

use crate::clock;
use crate::config::Config;

/// The error for a command that a script or a function has kept waiting. The texts are those of Redis.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(crate) enum Busy {
    #[error(
        "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
    )]
    Script,
    #[error(
        "BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE."
    )]
    Function,
}

/// The reason why `SCRIPT KILL` or `FUNCTION KILL` fails. The texts are those of Redis.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(crate) enum KillError {
    #[error("NOTBUSY No scripts in execution right now.")]
    NotBusy,
    /// The running code needs the other command: `FUNCTION KILL` instead of `SCRIPT KILL`, or the reverse.
    #[error(transparent)]
    OtherKind(Busy),
    #[error(
        "UNKILLABLE Sorry the script already executed write commands against the dataset. You can either wait the \
        script termination or kill the server in a hard way using the SHUTDOWN NOSAVE command."
    )]
    HasWritten,
}

impl From<KillError> for ErrorReply {
    fn from(error: KillError) -> Self {
        error.to_string().into()
    }
}

/// Returns the clocks and the measure of allocated memory with which the limits of scripts are checked.
pub(crate) fn gauges(config: &Config) -> Gauges {
    static BEGIN: OnceLock<Instant> = OnceLock::new();
    Gauges {
        clock: || BEGIN.get_or_init(clock::instant).elapsed(),
        cpu_time: || {
            let time = clock_gettime(ClockId::ThreadCPUTime);
            Duration::try_from(time).unwrap_or_default()
        },
        allocated: config.allocated,
    }
}

/// The paused script of a server, if there is one.
#[derive(Default)]
pub(crate) struct PausedScript(Option<Running>);

struct Running {
    /// The name of the function that runs, if it is one of a library, and the arguments of its call.
    function: Option<(String, Vec<Vec<u8>>)>,
    since: Instant,
    client: u64,
    has_written: bool,
    is_killed: bool,
}

impl Running {
    const fn busy_error(&self) -> Busy {
        if self.function.is_some() {
            Busy::Function
        } else {
            Busy::Script
        }
    }
}

impl PausedScript {
    #[inline]
    pub(crate) const fn is_paused(&self) -> bool {
        self.0.is_some()
    }

    /// Records that a client's script has paused for the first time. `args` are those of its call.
    pub(crate) fn begin(&mut self, client: u64, script: &Script, args: &[&[u8]]) {
        let function = script.function().map(|name| {
            (
                name.to_owned(),
                args.iter().map(|arg| arg.to_vec()).collect(),
            )
        });
        let has_written = script.has_written();
        self.0 = Some(Running {
            function,
            since: clock::instant(),
            client,
            has_written,
            is_killed: false,
        });
    }

    /// Records that the script has paused again.
    pub(crate) fn update(&mut self, script: &Script) {
        if let Some(running) = &mut self.0 {
            running.has_written = script.has_written();
        }
    }

    /// Clears the paused script if it belongs to this client, and then returns the time since its first pause.
    pub(crate) fn end(&mut self, client: u64) -> Option<Duration> {
        self.0
            .take_if(|running| running.client == client)
            .map(|running| running.since.elapsed())
    }

    /// Returns the `BUSY` error for other commands, once `timeout` milliseconds have passed since the first pause.
    /// A timeout of 0 never passes, as in Redis.
    pub(crate) fn busy_error(&self, timeout: u64) -> Option<Busy> {
        let running = self.0.as_ref()?;
        let has_passed = timeout > 0 && running.since.elapsed() >= Duration::from_millis(timeout);
        has_passed.then(|| running.busy_error())
    }

    pub(crate) fn is_killed(&self) -> bool {
        self.0.as_ref().is_some_and(|running| running.is_killed)
    }

    /// Writes the paused function's name, call and duration for `FUNCTION STATS`. Returns false if no function is
    /// paused.
    pub(crate) fn show_function(&self, out: &mut dyn Output) -> bool {
        let Some(script) = &self.0 else { return false };
        let Some((name, args)) = &script.function else {
            return false;
        };

        out.map(3);
        out.bulk(b"name");
        out.bulk(name.as_bytes());
        out.bulk(b"command");
        out.array(args.len());
        for arg in args {
            out.bulk(arg);
        }
        out.bulk(b"duration_ms");
        out.integer(i64::try_from(script.since.elapsed().as_millis()).unwrap_or(i64::MAX));
        true
    }

    /// Marks the paused script or function as killed, so that it ends at its next step. `is_function` is true for
    /// `FUNCTION KILL`.
    pub(crate) fn kill(&mut self, is_function: bool) -> Result<(), KillError> {
        match &mut self.0 {
            None => Err(KillError::NotBusy),
            Some(script) if script.function.is_some() != is_function => {
                Err(KillError::OtherKind(script.busy_error()))
            }
            Some(script) if script.has_written => Err(KillError::HasWritten),
            Some(script) => {
                script.is_killed = true;
                Ok(())
            }
        }
    }
}
