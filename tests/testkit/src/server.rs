//! A server on a reserved port.

use std::process::Command;

use crate::error::{Error, or_panic};
use crate::{Ports, Process, try_connect};

/// A process that takes the flag `--port`, such as `quipu serve`, Redis or NATS. It keeps its port across restarts.
#[derive(Debug)]
pub struct Server {
    /// The latest process.
    pub process: Process,
    name: String,
    command: Command,
    ports: Ports,
}

impl Server {
    /// Appends `--port` to the command, starts it, and waits until it accepts connections.
    #[track_caller]
    pub fn start(name: &str, command: Command) -> Self {
        or_panic(Self::try_start(name, command))
    }

    /// Like [`Self::start`], but returns an error if the server does not listen.
    pub fn try_start(name: &str, mut command: Command) -> Result<Self, Error> {
        let ports = Ports::reserve(1);
        command.args(["--port", &ports.first().to_string()]);

        Ok(Self {
            process: launch(name, &mut command, ports.first())?,
            name: name.to_owned(),
            command,
            ports,
        })
    }

    /// Kills the server unless it has exited, starts it again, and waits until it accepts connections.
    #[track_caller]
    pub fn restart(&mut self) {
        or_panic(self.try_restart());
    }

    /// Like [`Self::restart`], but returns an error if the server does not listen.
    pub fn try_restart(&mut self) -> Result<(), Error> {
        self.process.kill();
        self.process = launch(&self.name, &mut self.command, self.ports.first())?;
        Ok(())
    }

    /// Returns the port.
    pub const fn port(&self) -> u16 {
        self.ports.first()
    }
}

fn launch(name: &str, command: &mut Command, port: u16) -> Result<Process, Error> {
    let process = Process::try_spawn(name, command)?;
    process.try_until(&format!("port {port}"), || try_connect(port).ok())?;
    Ok(process)
}
