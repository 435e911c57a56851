//! The in-memory store as an engine under test.

use std::error::Error;
use std::time::Duration;

use quipu_node::KvError;

use super::EngineUnderTest;
use crate::memory::Memory;
use crate::settings::Settings;
use crate::wire::Wire;

/// A store in memory under test.
#[derive(Clone, Debug)]
pub struct InMemory(Memory);

impl InMemory {
    /// An empty store.
    pub fn new() -> Self {
        Self(Memory::new(&Settings {
            lease: Duration::from_secs(1),
            ..Settings::default()
        }))
    }
}

impl Default for InMemory {
    fn default() -> Self {
        Self::new()
    }
}

impl EngineUnderTest for InMemory {
    type Engine = Memory;

    async fn connect(&self, deadline: Duration) -> Result<Memory, KvError> {
        Ok(self.0.with_wire(&Wire::default(), deadline))
    }

    async fn connect_over(&self, wire: &Wire, deadline: Duration) -> Result<Memory, KvError> {
        Ok(self.0.with_wire(wire, deadline))
    }

    async fn restart(&self) -> Result<(), Box<dyn Error + Send + Sync>> {
        self.0.clear();
        Ok(())
    }

    fn survives_restart(&self) -> bool {
        false
    }
}
