//! In-memory engines with one typical bug each, which the conformance suite must find.

use std::error::Error;
use std::sync::Mutex;
use std::time::Duration;

use quipu_engines::conformance::EngineUnderTest;
use quipu_engines::{EngineClient, Kv, KvError, Memory, Own, Settings, Token, Value, Wire};

/// The bugs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mistake {
    SwapsWithoutComparing,
    SwapsInTwoSteps,
    AddsInTwoSteps,
    ReusesTokens,
    FencesNothing,
    ReportsUnknownAsRefused,
    RetriesUnknown,
    WaitsForEver,
}

/// An engine under test that has one bug.
pub(crate) struct Broken {
    memory: Memory,
    mistake: Mistake,
}

/// A client of this engine.
pub(crate) struct Client {
    memory: Memory,
    mistake: Mistake,
    first_token: Mutex<Option<Token>>,
}

impl Broken {
    pub(crate) fn new(mistake: Mistake) -> Self {
        let settings = Settings {
            lease: Duration::from_millis(200),
            ..Settings::default()
        };
        Self {
            memory: Memory::new(&settings),
            mistake,
        }
    }

    fn client(&self, memory: Memory) -> Client {
        Client {
            memory,
            mistake: self.mistake,
            first_token: Mutex::default(),
        }
    }
}

impl EngineUnderTest for Broken {
    type Engine = Client;

    async fn connect(&self, deadline: Duration) -> Result<Client, KvError> {
        Ok(self.client(self.memory.with_wire(&Wire::default(), deadline)))
    }

    async fn connect_over(&self, wire: &Wire, deadline: Duration) -> Result<Client, KvError> {
        Ok(self.client(self.memory.with_wire(wire, deadline)))
    }

    async fn restart(&self) -> Result<(), Box<dyn Error + Send + Sync>> {
        self.memory.clear();
        Ok(())
    }

    fn survives_restart(&self) -> bool {
        false
    }
}

impl Kv for Client {
    async fn read(&self, key: &str) -> Result<Value, KvError> {
        match self.memory.read(key).await {
            Err(KvError::Unknown(_)) if self.mistake == Mistake::WaitsForEver => {
                std::future::pending().await
            }
            other => other,
        }
    }

    async fn write(&self, key: &str, value: Value) -> Result<(), KvError> {
        match self.memory.write(key, value).await {
            Err(KvError::Unknown(text)) if self.mistake == Mistake::ReportsUnknownAsRefused => {
                Err(KvError::Refused(text))
            }
            other => other,
        }
    }

    async fn compare_and_swap(
        &self,
        key: &str,
        from: Value,
        to: Value,
        create: bool,
    ) -> Result<(), KvError> {
        match self.mistake {
            Mistake::SwapsWithoutComparing => self.write(key, to).await,
            Mistake::SwapsInTwoSteps => match self.read(key).await {
                Ok(stored) if stored == from => self.delayed_write(key, to).await,
                Err(KvError::KeyDoesNotExist) if create => self.delayed_write(key, to).await,
                Ok(_) => Err(KvError::PreconditionFailed),
                Err(error) => Err(error),
            },
            _ => self.memory.compare_and_swap(key, from, to, create).await,
        }
    }
}

impl Client {
    async fn delayed_write(&self, key: &str, value: Value) -> Result<(), KvError> {
        tokio::time::sleep(Duration::from_millis(2)).await;
        self.write(key, value).await
    }
}

impl EngineClient for Client {
    fn own_mechanisms(&self) -> &'static [Own] {
        self.memory.own_mechanisms()
    }

    async fn try_add(&self, own: Own, key: &str, delta: i64) -> Result<(), KvError> {
        match (self.mistake, own) {
            (Mistake::AddsInTwoSteps, Own::AtomicAdd) => {
                let sum = self.read_int_or(key, 0).await?;
                self.delayed_write(key, (sum + delta).into()).await
            }
            (Mistake::RetriesUnknown, Own::AtomicAdd) => {
                match self.memory.try_add(own, key, delta).await {
                    Err(KvError::Unknown(_)) => self.memory.try_add(own, key, delta).await,
                    other => other,
                }
            }
            _ => self.memory.try_add(own, key, delta).await,
        }
    }

    async fn acquire(&self, key: &str) -> Result<Option<Token>, KvError> {
        let acquired = self.memory.acquire(key).await?;
        if self.mistake == Mistake::ReusesTokens
            && let Some(token) = acquired
        {
            return Ok(Some(*self.first_token.lock().unwrap().get_or_insert(token)));
        }
        Ok(acquired)
    }

    async fn write_fenced(&self, key: &str, token: Token, value: Value) -> Result<(), KvError> {
        if self.mistake == Mistake::FencesNothing {
            return self.write(key, value).await;
        }
        self.memory.write_fenced(key, token, value).await
    }

    async fn release(&self, key: &str, token: Token) -> Result<(), KvError> {
        self.memory.release(key, token).await
    }
}
