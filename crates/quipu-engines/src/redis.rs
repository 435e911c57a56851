//! The key-value interface over Redis, and over other servers that speak its protocol and run Lua.
//!
//! The key `KEY` is stored as the string `quipu:kv:KEY`. Compare-and-swap and leases are scripts, which Redis runs
//! atomically. If the server refuses a command, nothing was done. After a timeout at the server, an unfamiliar error or
//! the end of a connection, the outcome is unknown.
//!
//! The server's `appendfsync` decides which acknowledged data survives a restart.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use quipu_node::{Kv, KvError, Rng, Value};
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Client, Cmd, RedisError, Script, ScriptInvocation, cmd, pipe};

use crate::codec;
use crate::deadline::Deadline;
use crate::engine::EngineKind;
use crate::lease::{self, Token, before_change};
use crate::mechanism::{EngineClient, Own, not_offered};
use crate::sessions::{Borrowed, Sessions};
use crate::settings::Settings;

/// A client of a Redis server.
#[derive(Clone)]
pub struct Redis {
    shared: Arc<Shared>,
}

struct Shared {
    client: Client,
    sessions: Sessions<MultiplexedConnection>,
    scripts: Scripts,
    rng: Mutex<Rng>,
    deadline: Duration,
    lease: Duration,
}

struct Scripts {
    swap: Script,
    acquire: Script,
    write_fenced: Script,
    release: Script,
}

/// Arguments: the expected value, the new value, and 1 to create a missing key. Returns 1 if swapped, 0 if another
/// value is stored, and -1 if the key does not exist.
const SWAP: &str = "\
local there = redis.call('GET', KEYS[1])
if there == false then
  if ARGV[3] == '0' then return -1 end
elseif there ~= ARGV[1] then
  return 0
end
redis.call('SET', KEYS[1], ARGV[2])
return 1";

/// Keys: the lock, and the last token. Argument: the lease in ms. Returns the new token, or 0 if the lease is held.
const ACQUIRE: &str = "\
if redis.call('EXISTS', KEYS[1]) == 1 then return 0 end
local token = redis.call('INCR', KEYS[2])
redis.call('SET', KEYS[1], token, 'PX', ARGV[1])
return token";

/// Keys: the value, and the last token. Arguments: the writer's token, and the new value. Writes and returns 1 if
/// the writer's token is the last one, and returns 0 otherwise.
const WRITE_FENCED: &str = "\
if redis.call('GET', KEYS[2]) ~= ARGV[1] then return 0 end
redis.call('SET', KEYS[1], ARGV[2])
return 1";

/// Deletes the lock if it still holds the token in the argument.
const RELEASE: &str = "\
if redis.call('GET', KEYS[1]) == ARGV[1] then redis.call('DEL', KEYS[1]) end
return 1";

impl Redis {
    /// Connects to the server at `redis://HOST:PORT`.
    ///
    /// # Errors
    /// [`KvError::Refused`] if `url` is not such a URL, or if no server answers there within the deadline. Nothing was
    /// changed.
    pub async fn connect(url: &str, settings: &Settings) -> Result<Self, KvError> {
        let client = Client::open(url)
            .map_err(|error| KvError::Refused(format!("not a URL of Redis: {error}").into()))?;
        let scripts = Scripts {
            swap: Script::new(SWAP),
            acquire: Script::new(ACQUIRE),
            write_fenced: Script::new(WRITE_FENCED),
            release: Script::new(RELEASE),
        };

        let shared = Shared {
            client,
            sessions: Sessions::new(settings.connections),
            scripts,
            rng: Mutex::new(Rng::new(settings.seed)),
            deadline: settings.deadline,
            lease: settings.lease,
        };
        let this = Self {
            shared: Arc::new(shared),
        };

        this.session(this.deadline()).await?.keep();
        Ok(this)
    }

    fn deadline(&self) -> Deadline {
        Deadline::after(self.shared.deadline)
    }

    /// Takes a connection from the pool, or opens one.
    async fn session(
        &self,
        deadline: Deadline,
    ) -> Result<Borrowed<'_, MultiplexedConnection>, KvError> {
        let open = async {
            // The call's deadline covers connecting and the response, so the client's own timeouts are turned off.
            let config = AsyncConnectionConfig::new()
                .set_connection_timeout(None)
                .set_response_timeout(None);
            // Boxed, because it is large and rarely needed.
            let connecting = self
                .shared
                .client
                .get_multiplexed_async_connection_with_config(&config);
            Box::pin(connecting)
                .await
                .map_err(|error| KvError::Refused(error.to_string().into()))
        };
        deadline
            .before_sending(self.shared.sessions.take(|_| true, open))
            .await
    }

    async fn run_command<T: redis::FromRedisValue>(&self, command: &Cmd) -> Result<T, KvError> {
        let deadline = self.deadline();
        let mut borrowed = self.session(deadline).await?;
        let session = &mut borrowed.session;
        let answer = deadline
            .while_sending(async { command.query_async(session).await.map_err(classify_error) })
            .await;
        borrowed.keep_after(answer)
    }

    async fn run_script(&self, script: &ScriptInvocation<'_>) -> Result<i64, KvError> {
        let deadline = self.deadline();
        let mut borrowed = self.session(deadline).await?;
        let session = &mut borrowed.session;
        let answer = deadline
            .while_sending(async { script.invoke_async(session).await.map_err(classify_error) })
            .await;
        borrowed.keep_after(answer)
    }

    /// Uses `WATCH` and a read, then writes in a transaction that Redis drops if the key was changed in between.
    async fn add_watching(&self, key: &str, delta: i64) -> Result<(), KvError> {
        let key = data_key(key);
        let deadline = self.deadline();
        let mut borrowed = self.session(deadline).await?;
        let session = &mut borrowed.session;

        let increased = deadline.before_sending(async {
            let mut read = pipe();
            read.cmd("WATCH").arg(&key).ignore().cmd("GET").arg(&key);
            let (stored,): (Option<Vec<u8>>,) =
                read.query_async(session).await.map_err(classify_error)?;
            let sum = stored.map_or(Ok(0), |text| codec::decode_int(&text))?;
            codec::encode(&codec::sum(sum, delta)?.into())
        });
        let increased = increased.await.map_err(before_change)?;

        let written: Result<Option<()>, KvError> = deadline
            .while_sending(async {
                let mut write = pipe();
                write.atomic().cmd("SET").arg(&key).arg(&increased).ignore();
                write.query_async(session).await.map_err(classify_error)
            })
            .await;
        match borrowed.keep_after(written)? {
            Some(()) => Ok(()),
            None => Err(KvError::PreconditionFailed),
        }
    }
}

impl Kv for Redis {
    async fn read(&self, key: &str) -> Result<Value, KvError> {
        let stored: Option<Vec<u8>> = self.run_command(cmd("GET").arg(data_key(key))).await?;
        codec::decode(&stored.ok_or(KvError::KeyDoesNotExist)?)
    }

    async fn write(&self, key: &str, value: Value) -> Result<(), KvError> {
        self.run_command(cmd("SET").arg(data_key(key)).arg(codec::encode(&value)?))
            .await
    }

    async fn compare_and_swap(
        &self,
        key: &str,
        from: Value,
        to: Value,
        create_if_not_exists: bool,
    ) -> Result<(), KvError> {
        // A value that cannot be stored is never present, so nothing equals it.
        let from = codec::encode(&from).unwrap_or_default();
        let to = codec::encode(&to)?;
        let mut swap = self.shared.scripts.swap.prepare_invoke();
        swap.key(data_key(key))
            .arg(from)
            .arg(to)
            .arg(i32::from(create_if_not_exists));

        match self.run_script(&swap).await? {
            1 => Ok(()),
            0 => Err(KvError::PreconditionFailed),
            _ => Err(KvError::KeyDoesNotExist),
        }
    }
}

impl EngineClient for Redis {
    fn own_mechanisms(&self) -> &'static [Own] {
        EngineKind::Redis.own_mechanisms()
    }

    async fn try_add(&self, own: Own, key: &str, delta: i64) -> Result<(), KvError> {
        match own {
            Own::AtomicAdd => self
                .run_command::<i64>(cmd("INCRBY").arg(data_key(key)).arg(delta))
                .await
                .map(|_| ()),
            Own::Optimistic => self.add_watching(key, delta).await,
            Own::Lease => lease::add(self, self.deadline(), &self.shared.rng, key, delta).await,
            Own::RowLock => Err(not_offered(own)),
        }
    }

    async fn acquire(&self, key: &str) -> Result<Option<Token>, KvError> {
        let mut acquire = self.shared.scripts.acquire.prepare_invoke();
        let milliseconds = u64::try_from(self.shared.lease.as_millis()).unwrap_or(u64::MAX);
        acquire
            .key(lock_key(key))
            .key(fence_key(key))
            .arg(milliseconds);
        let token = self.run_script(&acquire).await?;
        Ok(u64::try_from(token)
            .ok()
            .filter(|token| *token > 0)
            .map(Token))
    }

    async fn write_fenced(&self, key: &str, token: Token, value: Value) -> Result<(), KvError> {
        let mut write = self.shared.scripts.write_fenced.prepare_invoke();
        write
            .key(data_key(key))
            .key(fence_key(key))
            .arg(token.0)
            .arg(codec::encode(&value)?);
        if self.run_script(&write).await? == 1 {
            Ok(())
        } else {
            Err(KvError::PreconditionFailed)
        }
    }

    async fn release(&self, key: &str, token: Token) -> Result<(), KvError> {
        let mut release = self.shared.scripts.release.prepare_invoke();
        release.key(lock_key(key)).arg(token.0);
        self.run_script(&release).await.map(|_| ())
    }
}

impl std::fmt::Debug for Redis {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Redis")
            .field("deadline", &self.shared.deadline)
            .finish_non_exhaustive()
    }
}

fn data_key(key: &str) -> String {
    format!("quipu:kv:{key}")
}

fn lock_key(key: &str) -> String {
    format!("quipu:lock:{key}")
}

/// Returns the key that holds the last fencing token of a lock.
fn fence_key(key: &str) -> String {
    format!("quipu:fence:{key}")
}

/// The codes with which a server refuses a command without running it. Quipu's `TIMEOUT` is not one: the home may have
/// run the command.
const REFUSALS: [&str; 18] = [
    "ASK",
    "BUSY",
    "CLUSTERDOWN",
    "CROSSSLOT",
    "ERR",
    "EXECABORT",
    "LOADING",
    "MASTERDOWN",
    "MISCONF",
    "MOVED",
    "NOAUTH",
    "NOPERM",
    "NOREPLICAS",
    "NOSCRIPT",
    "OOM",
    "READONLY",
    "TRYAGAIN",
    "WRONGTYPE",
];

/// One of the [`REFUSALS`] means that nothing was done. Any other error leaves the outcome unknown.
#[expect(clippy::needless_pass_by_value, reason = "as `map_err` hands it over")]
fn classify_error(error: RedisError) -> KvError {
    let text = error.to_string().into();
    match error.code() {
        Some(code) if REFUSALS.contains(&code) => KvError::Refused(text),
        _ => KvError::Unknown(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn classify(reply: &str) -> KvError {
        let value = redis::parse_redis_value(reply.as_bytes()).unwrap();
        classify_error(value.extract_error().unwrap_err())
    }

    #[test]
    fn only_a_refusal_means_that_nothing_was_done() {
        assert!(matches!(
            classify("-OOM no memory\r\n"),
            KvError::Refused(_)
        ));
        assert!(matches!(
            classify("-TIMEOUT no reply\r\n"),
            KvError::Unknown(_)
        ));
    }
}
