//! A local server process as an engine under test.

use std::error::Error;
use std::net::SocketAddr;
use std::time::Duration;

use quipu_node::KvError;
use tokio::sync::Mutex;

use super::{EngineUnderTest, Proxy};
use crate::engine::Engine;
use crate::launch::{LaunchError, Launched};
use crate::settings::Settings;
use crate::wire::Wire;

/// A launched engine under test.
#[derive(Debug)]
pub struct LaunchedEngine {
    engine: Mutex<Launched>,
    address: SocketAddr,
    /// The proxies of all clients so far. They run until this is dropped.
    proxies: Mutex<Vec<Proxy>>,
}

impl LaunchedEngine {
    /// Waits until the engine answers.
    pub async fn new(mut engine: Launched) -> Result<Self, LaunchError> {
        engine
            .wait_until_ready(&settings(Duration::from_secs(2)))
            .await?;
        let address = engine.address();
        Ok(Self {
            engine: Mutex::new(engine),
            address,
            proxies: Mutex::default(),
        })
    }

    /// Connects to the engine or its proxy at `address`. Retries a refused connection for five seconds.
    async fn connect_at(&self, address: SocketAddr, deadline: Duration) -> Result<Engine, KvError> {
        let url = self.engine.lock().await.url_at(address);
        // Connecting is not under test and may take longer than the calls.
        let give_up_at = tokio::time::Instant::now() + Duration::from_secs(5);
        loop {
            match Engine::connect(&url, &settings(deadline)).await {
                Err(KvError::Refused(_)) if tokio::time::Instant::now() < give_up_at => {}
                other => return other,
            }
        }
    }
}

fn settings(deadline: Duration) -> Settings {
    Settings {
        lease: Duration::from_secs(1),
        ..Settings::default()
    }
    .with_deadline(deadline)
}

impl EngineUnderTest for LaunchedEngine {
    type Engine = Engine;

    async fn connect(&self, deadline: Duration) -> Result<Engine, KvError> {
        self.connect_at(self.address, deadline).await
    }

    async fn connect_over(&self, wire: &Wire, deadline: Duration) -> Result<Engine, KvError> {
        let proxy = Proxy::start(self.address, wire.clone()).await;
        let proxy = proxy.map_err(|error| KvError::Refused(format!("proxy: {error}").into()))?;
        let engine = self.connect_at(proxy.address(), deadline).await;
        self.proxies.lock().await.push(proxy);
        engine
    }

    async fn restart(&self) -> Result<(), Box<dyn Error + Send + Sync>> {
        self.engine.lock().await.restart().map_err(Into::into)
    }

    /// Each launched engine hands data to the operating system before it acknowledges. A restart kills only the engine,
    /// so the data survives even without fsync.
    fn survives_restart(&self) -> bool {
        true
    }
}
