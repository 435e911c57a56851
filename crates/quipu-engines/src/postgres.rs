//! The key-value interface over PostgreSQL: one table, `quipu_kv`, with keys and values as text.
//!
//! Each [`Kv`] operation is one statement and therefore one transaction. If the server reports an error, the
//! operation was not done, except with the codes of `is_indeterminate`, such as those of a shutdown. The outcome is
//! also unknown if the connection ends or the deadline passes before the reply.
//!
//! The deadline is also the server's `statement_timeout`, so the server aborts a statement that runs longer.

use std::sync::Arc;
use std::time::Duration;

use quipu_node::{Kv, KvError, Value, all};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Config, IsolationLevel, NoTls, Row, Statement};

use crate::codec;
use crate::deadline::Deadline;
use crate::engine::EngineKind;
use crate::lease::before_change;
use crate::mechanism::{EngineClient, Own, not_offered};
use crate::sessions::{Borrowed, Sessions};
use crate::settings::Settings;

/// A client of a PostgreSQL server.
#[derive(Clone)]
pub struct Postgres {
    shared: Arc<Shared>,
}

struct Shared {
    config: Config,
    sessions: Sessions<Session>,
    deadline: Duration,
}

/// A connection with its statements prepared.
struct Session {
    client: Client,
    read: Statement,
    write: Statement,
    swap: Statement,
    swap_or_create: Statement,
    add: Statement,
    lock: Statement,
    create: Statement,
}

const TABLE: &str =
    "CREATE TABLE IF NOT EXISTS quipu_kv (key text PRIMARY KEY, value text NOT NULL)";
const READ: &str = "SELECT value FROM quipu_kv WHERE key = $1";
const WRITE: &str =
    "INSERT INTO quipu_kv (key, value) VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET value = $2";
/// Two result columns: whether the value was swapped, and whether the key exists.
const SWAP: &str = "WITH swapped AS (UPDATE quipu_kv SET value = $3 WHERE key = $1 AND value = $2 RETURNING 1) \
     SELECT EXISTS (SELECT FROM swapped), EXISTS (SELECT FROM quipu_kv WHERE key = $1)";
const SWAP_OR_CREATE: &str = "INSERT INTO quipu_kv AS kv (key, value) VALUES ($1, $3) \
     ON CONFLICT (key) DO UPDATE SET value = $3 WHERE kv.value = $2";
const ADD: &str = "INSERT INTO quipu_kv AS kv (key, value) VALUES ($1, ($2::bigint)::text) \
     ON CONFLICT (key) DO UPDATE SET value = (kv.value::bigint + $2)::text";
const LOCK: &str = "SELECT value FROM quipu_kv WHERE key = $1 FOR UPDATE";
const CREATE: &str =
    "INSERT INTO quipu_kv (key, value) VALUES ($1, $2) ON CONFLICT (key) DO NOTHING";

const STATEMENTS: [&str; 7] = [READ, WRITE, SWAP, SWAP_OR_CREATE, ADD, LOCK, CREATE];

impl Postgres {
    /// Connects to the server at `postgres://USER:PASSWORD@HOST:PORT/DATABASE`. Creates the table for all keys if it
    /// is missing. Connections do not use TLS.
    ///
    /// # Errors
    /// [`KvError::Refused`] if `url` is not such a URL, or if no server answers there within the deadline. Nothing
    /// else was changed.
    pub async fn connect(url: &str, settings: &Settings) -> Result<Self, KvError> {
        let config = parse_config(url, settings.deadline)?;

        let sessions = Sessions::new(settings.connections);
        let shared = Shared {
            config,
            sessions,
            deadline: settings.deadline,
        };
        let this = Self {
            shared: Arc::new(shared),
        };

        let deadline = Deadline::after(settings.deadline);
        this.session(deadline).await?.keep();
        Ok(this)
    }

    /// Takes a connection from the pool, or opens one.
    async fn session(&self, deadline: Deadline) -> Result<Borrowed<'_, Session>, KvError> {
        let Shared {
            sessions, config, ..
        } = &*self.shared;
        let is_usable = |session: &Session| !session.client.is_closed();
        // Boxed, because it is large and rarely needed.
        let open = async { Box::pin(Session::open(config)).await };
        deadline
            .before_sending(sessions.take(is_usable, open))
            .await
    }

    /// Adds under a row lock that is held from the read to the commit. Other clients wait, and none has to retry.
    async fn add_in_row_lock(&self, key: &str, delta: i64) -> Result<(), KvError> {
        let deadline = Deadline::after(self.shared.deadline);
        let mut borrowed = self.session(deadline).await?;
        let session = &mut borrowed.session;
        let begun =
            deadline.before_sending(async { session.client.transaction().await.map_err(refused) });
        let transaction = begun.await?;

        let zero = codec::encode(&Value::from(0_i64))?;
        let prepared = deadline.before_sending(async {
            let mut row = transaction
                .query_opt(&session.lock, &[&key])
                .await
                .map_err(refused)?;
            // A missing row cannot be locked, so create it first.
            if row.is_none() {
                transaction
                    .execute(&session.create, &[&key, &zero])
                    .await
                    .map_err(refused)?;
                row = transaction
                    .query_opt(&session.lock, &[&key])
                    .await
                    .map_err(refused)?;
            }
            let sum = stored_int(row.as_ref())?;
            let increased = codec::encode(&codec::sum(sum, delta)?.into())?;
            transaction
                .execute(&session.write, &[&key, &increased])
                .await
                .map_err(refused)
        });
        prepared.await.map_err(before_change)?;

        deadline
            .while_sending(async { transaction.commit().await.map_err(classify_commit_error) })
            .await?;
        borrowed.keep();
        Ok(())
    }

    /// Adds in a serializable transaction. Fails with [`KvError::PreconditionFailed`] if a concurrent one
    /// conflicts.
    async fn add_serializable(&self, key: &str, delta: i64) -> Result<(), KvError> {
        let deadline = Deadline::after(self.shared.deadline);
        let mut borrowed = self.session(deadline).await?;
        let session = &mut borrowed.session;

        let prepared = deadline.before_sending(async {
            let begin = session
                .client
                .build_transaction()
                .isolation_level(IsolationLevel::Serializable);
            let transaction = begin.start().await.map_err(refused)?;
            let row = transaction
                .query_opt(&session.read, &[&key])
                .await
                .map_err(classify_error_before_commit)?;
            let increased = codec::encode(&codec::sum(stored_int(row.as_ref())?, delta)?.into())?;
            transaction
                .execute(&session.write, &[&key, &increased])
                .await
                .map_err(classify_error_before_commit)?;
            Ok(transaction)
        });

        let result = match prepared.await {
            Ok(transaction) => {
                deadline
                    .while_sending(async {
                        transaction.commit().await.map_err(classify_commit_error)
                    })
                    .await
            }
            Err(error) => Err(before_change(error)),
        };

        // After a conflict the server has rolled back, and the connection can be used again.
        if matches!(result, Ok(()) | Err(KvError::PreconditionFailed)) {
            borrowed.keep();
        }
        result
    }
}

impl Session {
    /// Connects, creates the table if it is missing, and prepares the statements.
    async fn open(config: &Config) -> Result<Self, KvError> {
        let (client, connection) = config.connect(NoTls).await.map_err(refused)?;
        // The task ends when the client is dropped. Its result is ignored, because the calls fail too if it does.
        tokio::spawn(connection);
        if let Err(error) = client.prepare(READ).await {
            if error.code() != Some(&SqlState::UNDEFINED_TABLE) {
                return Err(refused(error));
            }
            create_table(&client).await?;
        }

        // All in one round trip.
        let prepared = all(STATEMENTS.map(|sql| client.prepare(sql))).await;
        let prepared: Result<Vec<Statement>, _> = prepared.into_iter().collect();
        let prepared: Result<[Statement; STATEMENTS.len()], _> =
            prepared.map_err(refused)?.try_into();
        let [read, write, swap, swap_or_create, add, lock, create] =
            prepared.map_err(|_| KvError::Refused("a statement could not be prepared".into()))?;
        Ok(Self {
            client,
            read,
            write,
            swap,
            swap_or_create,
            add,
            lock,
            create,
        })
    }
}

/// Parses a URL and adds the deadline. It follows the URL's own `options`, so it overrides a `statement_timeout` there.
fn parse_config(url: &str, deadline: Duration) -> Result<Config, KvError> {
    let mut config: Config = url
        .parse()
        .map_err(|error| KvError::Refused(format!("not a URL of PostgreSQL: {error}").into()))?;
    let timeout = format!("-c statement_timeout={}", deadline.as_millis().max(1));
    let options = match config.get_options() {
        Some(own) => format!("{own} {timeout}"),
        None => timeout,
    };
    config.options(options).connect_timeout(deadline);
    Ok(config)
}

/// Creates the table. Several clients may do so at once; all but one learn that it exists already.
async fn create_table(client: &Client) -> Result<(), KvError> {
    match client.batch_execute(TABLE).await {
        Err(error)
            if !matches!(
                error.code(),
                Some(
                    &SqlState::UNIQUE_VIOLATION
                        | &SqlState::DUPLICATE_TABLE
                        | &SqlState::DUPLICATE_OBJECT
                )
            ) =>
        {
            Err(refused(error))
        }
        _ => Ok(()),
    }
}

impl Kv for Postgres {
    async fn read(&self, key: &str) -> Result<Value, KvError> {
        let deadline = Deadline::after(self.shared.deadline);
        let borrowed = self.session(deadline).await?;
        let Session { client, read, .. } = &borrowed.session;
        let row = deadline
            .while_sending(async {
                client
                    .query_opt(read, &[&key])
                    .await
                    .map_err(classify_error)
            })
            .await;
        let row = borrowed.keep_after(row)?;
        codec::decode(stored_text(&row.ok_or(KvError::KeyDoesNotExist)?)?.as_bytes())
    }

    async fn write(&self, key: &str, value: Value) -> Result<(), KvError> {
        let value = codec::encode(&value)?;
        let deadline = Deadline::after(self.shared.deadline);
        let borrowed = self.session(deadline).await?;
        let Session { client, write, .. } = &borrowed.session;
        let written = deadline
            .while_sending(async {
                client
                    .execute(write, &[&key, &value])
                    .await
                    .map_err(classify_error)
            })
            .await;
        borrowed.keep_after(written).map(|_| ())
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
        let deadline = Deadline::after(self.shared.deadline);
        let borrowed = self.session(deadline).await?;
        let Session {
            client,
            swap,
            swap_or_create,
            ..
        } = &borrowed.session;

        let swapped = deadline.while_sending(async {
            if create_if_not_exists {
                let rows = client
                    .execute(swap_or_create, &[&key, &from, &to])
                    .await
                    .map_err(classify_error)?;
                return Ok((rows > 0, true));
            }
            let row = client
                .query_one(swap, &[&key, &from, &to])
                .await
                .map_err(classify_error)?;
            Ok((column(&row, 0)?, column(&row, 1)?))
        });
        let swapped = swapped.await;

        match borrowed.keep_after(swapped)? {
            (true, _) => Ok(()),
            (false, true) => Err(KvError::PreconditionFailed),
            (false, false) => Err(KvError::KeyDoesNotExist),
        }
    }
}

impl EngineClient for Postgres {
    fn own_mechanisms(&self) -> &'static [Own] {
        EngineKind::Postgres.own_mechanisms()
    }

    async fn try_add(&self, own: Own, key: &str, delta: i64) -> Result<(), KvError> {
        match own {
            Own::AtomicAdd => {
                let deadline = Deadline::after(self.shared.deadline);
                let borrowed = self.session(deadline).await?;
                let Session { client, add, .. } = &borrowed.session;
                let added = deadline
                    .while_sending(async {
                        client
                            .execute(add, &[&key, &delta])
                            .await
                            .map_err(classify_error)
                    })
                    .await;
                borrowed.keep_after(added).map(|_| ())
            }
            Own::Optimistic => self.add_serializable(key, delta).await,
            Own::RowLock => self.add_in_row_lock(key, delta).await,
            Own::Lease => Err(not_offered(own)),
        }
    }
}

impl std::fmt::Debug for Postgres {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Postgres")
            .field("deadline", &self.shared.deadline)
            .finish_non_exhaustive()
    }
}

fn column<'a, T: tokio_postgres::types::FromSql<'a>>(
    row: &'a Row,
    index: usize,
) -> Result<T, KvError> {
    row.try_get(index)
        .map_err(|error| KvError::Malformed(error.to_string().into()))
}

fn stored_text(row: &Row) -> Result<&str, KvError> {
    column(row, 0)
}

/// Returns the integer in a row, or 0 if there is no row.
fn stored_int(row: Option<&Row>) -> Result<i64, KvError> {
    row.map_or(Ok(0), |row| codec::decode_int(stored_text(row)?.as_bytes()))
}

/// Converts an error that occurred before any change could be committed.
#[expect(clippy::needless_pass_by_value, reason = "as `map_err` hands it over")]
fn refused(error: tokio_postgres::Error) -> KvError {
    KvError::Refused(describe(&error).into())
}

/// Classifies the error of a commit, or of a statement that is a transaction by itself.
#[expect(clippy::needless_pass_by_value, reason = "as `map_err` hands it over")]
fn classify_error(error: tokio_postgres::Error) -> KvError {
    let text = describe(&error).into();
    match error.code() {
        Some(code) if !is_indeterminate(code) => KvError::Refused(text),
        _ => KvError::Unknown(text),
    }
}

/// Like [`classify_error`], but a conflict becomes [`KvError::PreconditionFailed`].
fn classify_commit_error(error: tokio_postgres::Error) -> KvError {
    if is_conflict(&error) {
        KvError::PreconditionFailed
    } else {
        classify_error(error)
    }
}

/// Like [`refused`], but a conflict becomes [`KvError::PreconditionFailed`].
fn classify_error_before_commit(error: tokio_postgres::Error) -> KvError {
    if is_conflict(&error) {
        KvError::PreconditionFailed
    } else {
        refused(error)
    }
}

fn is_conflict(error: &tokio_postgres::Error) -> bool {
    let conflicts = [
        &SqlState::T_R_SERIALIZATION_FAILURE,
        &SqlState::T_R_DEADLOCK_DETECTED,
        &SqlState::UNIQUE_VIOLATION,
    ];
    error.code().is_some_and(|code| conflicts.contains(&code))
}

/// Returns true for the codes after which a transaction may still have been committed: connection exceptions (08),
/// a stopping server (57P0x), and `statement_completion_unknown` (40003).
fn is_indeterminate(code: &SqlState) -> bool {
    let code = code.code();
    code.starts_with("08") || code.starts_with("57P0") || code == "40003"
}

fn describe(error: &tokio_postgres::Error) -> String {
    match error.as_db_error() {
        Some(db) => format!("{} ({})", db.message(), db.code().code()),
        None => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_statement_timeout_is_added_to_the_options_of_the_url() {
        let cases = [
            ("", "-c statement_timeout=2000"),
            (
                "?options=-c%20search_path%3Dtest",
                "-c search_path=test -c statement_timeout=2000",
            ),
        ];
        for (query, expected) in cases {
            let url = format!("postgres://user@localhost/db{query}");
            let config = parse_config(&url, Duration::from_secs(2)).unwrap();
            assert_eq!(config.get_options(), Some(expected));
        }
    }
}
