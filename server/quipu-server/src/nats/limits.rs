//! The size limits of a log and its bucket.
//!
//! A NATS node that reaches its own storage limit gives up its leaderships, so nothing can be trimmed any more. A full
//! stream only refuses messages. The streams must therefore fill up first.
//!
//! Without `--shared-log-max-bytes`, the limits that an operator has set in NATS stay, and the others follow its
//! storage:
//!
//! - If up to about 4 GB are free, the logs are limited to a quarter of that, and the buckets to half. The limits rise
//!   if the storage grows by more than half.
//! - If more is free, the logs are compacted as if they were limited to a quarter. Nothing is reserved.
//! - If the account limits the storage, the logs are compacted as if all streams shared half of it. If the account
//!   requires limits, each stream gets at most 1 GB.

use async_nats::jetstream::ErrorCode;
use serde_json::Value;

use super::api::JetStream;
use super::error::{FailureKind, NatsError};
use super::provision::share_of_account;
use super::reply::ApiReply;
use super::request::ApiRequest;
use crate::slots::Range;

/// The storage of NATS up to which streams get limits, in bytes. NATS reserves each limit, and may refuse to load the
/// stream after its storage has shrunk. A larger NATS has room for bursts, so early compaction suffices.
const SMALL_STORAGE: u64 = 4 << 30;

/// The bounds of the measured storage, in bytes.
const MIN_STORAGE: u64 = 1 << 20;
const MAX_STORAGE: u64 = 1 << 40;

/// The number of steps of the measurement. The result is at most a fifth too low.
const PROBES: usize = 6;

/// The description of a stream whose limit no operator has chosen. The limit follows.
const AUTOMATIC: &str = "Quipu has chosen the limit ";

const CANNOT_LIMIT: &str = "cannot set a stream's size limit";
const CANNOT_MEASURE: &str = "cannot measure the storage of NATS, so set --shared-log-max-bytes";

/// The settings and the size of a stream.
struct StreamSize {
    name: String,
    /// As JSON, the settings keep the fields that only a newer NATS knows.
    config: Value,
    description: Option<String>,
    limit: Option<u64>,
    used: u64,
}

impl StreamSize {
    async fn fetch(api: &JetStream, name: &str) -> Result<Self, NatsError> {
        let mut info = api
            .call(ApiRequest::StreamInfo { stream: name }, CANNOT_LIMIT)
            .await?;
        Ok(Self {
            name: name.to_owned(),
            description: info["config"]["description"].as_str().map(str::to_owned),
            limit: info["config"]["max_bytes"]
                .as_u64()
                .filter(|limit| *limit > 0),
            used: info["state"]["bytes"].as_u64().unwrap_or(0),
            config: info
                .get_mut("config")
                .filter(|config| config.is_object())
                .map(Value::take)
                .unwrap_or_default(),
        })
    }

    /// Returns true unless an operator has chosen the limit.
    fn is_automatic(&self) -> bool {
        self.limit
            .is_none_or(|limit| self.description == Some(format!("{AUTOMATIC}{limit}")))
    }

    /// Changes the limit. NATS removes the messages beyond a new limit, so the stream must be well below it.
    async fn set_limit(&self, api: &JetStream, limit: Option<u64>) -> Result<(), NatsError> {
        let (name, used) = (&self.name, self.used);
        if let Some(limit) = limit
            && self.limit.is_none_or(|old| old > limit)
            && used > limit / 2
        {
            let error = NatsError::new(format!(
                "the stream {name} gets its limit of {limit} bytes once it is compacted to half of that: if this \
                 lasts, raise --shared-log-max-bytes or the storage limit of NATS"
            ));
            return Err(error.with_kind(FailureKind::Refused));
        }

        let request = ApiRequest::SetLimit {
            stream: name,
            config: &self.config,
            max_bytes: limit,
            description: self.description.as_deref(),
        };
        match api.call(request, CANNOT_LIMIT).await {
            Ok(_) => Ok(()),
            Err(error) => Err(
                NatsError::new(format!("{error}; see --shared-log-max-bytes"))
                    .with_kind(error.kind),
            ),
        }
    }
}

/// Gives both streams of a range the limit of `--shared-log-max-bytes`.
pub(super) async fn apply_flag(
    api: &JetStream,
    range: Option<Range>,
    limit: u64,
) -> Result<(), NatsError> {
    let mut result = Ok(());
    for name in api.streams_of(range).iter().rev() {
        let stream = StreamSize::fetch(api, name).await?;
        if stream.limit != Some(limit) {
            result = result.and(stream.set_limit(api, Some(limit)).await);
        }
    }
    result
}

/// Fits the streams of a range into the storage of NATS. The log gets a quarter of the range's share, and the bucket half
/// of it. `set_target` receives the size that a log without a limit should stay below.
pub(super) async fn apply_default(
    api: &JetStream,
    range: Option<Range>,
    set_target: &dyn Fn(u64),
) -> Result<(), NatsError> {
    let names = api.streams_of(range);
    let ranges = range.map_or(1, |range| range.count);
    let log = StreamSize::fetch(api, &names[0]).await?;
    if !log.is_automatic() {
        return Ok(());
    }

    let account = match api.call(ApiRequest::AccountInfo, CANNOT_MEASURE).await {
        Err(error) if error.kind == FailureKind::Denied => Value::Null,
        result => result?,
    };
    let replicas = serde_json::from_value(log.config["num_replicas"].clone()).unwrap_or(1);
    // NATS reserves the storage of an account, and a full account only refuses messages.
    if let Some(share) = share_of_account(&account, replicas, 2 * i64::from(ranges)) {
        set_target(share.unsigned_abs());
        return Ok(());
    }

    // No site has this name.
    let subject = log.config["subjects"][0]
        .as_str()
        .unwrap_or_default()
        .replace(['*', '>'], "%probe");
    let (free, is_clustered) = measure(api, &subject).await?;
    let log = StreamSize::fetch(api, &names[0]).await?;
    let bucket = StreamSize::fetch(api, &names[1]).await?;
    // A single server counts only reservations as taken.
    let taken = |stream: &StreamSize| {
        stream
            .limit
            .unwrap_or(if is_clustered { stream.used } else { 0 })
    };
    let share = free / u64::from(ranges) + taken(&log) + taken(&bucket);
    set_target(share / 4);

    let mut result = Ok(());
    for (mut stream, limit) in [(bucket, share / 2), (log, share / 4)] {
        let limit = (free <= SMALL_STORAGE).then_some(limit);
        // Measurements vary, so only a much larger storage changes a limit.
        let is_due = match (stream.limit, limit) {
            (Some(old), Some(new)) => new >= old + old / 2,
            (old, new) => old != new,
        };
        if is_due && stream.is_automatic() {
            if stream
                .description
                .as_ref()
                .is_none_or(|text| text.starts_with(AUTOMATIC))
            {
                stream.description = limit.map(|limit| format!("{AUTOMATIC}{limit}"));
            }
            result = result.and(stream.set_limit(api, limit).await);
        }
    }
    result
}

/// Returns the bytes that NATS could still reserve, and whether JetStream is clustered. `subject` belongs to a stream.
///
/// Only the system account may ask for that number. But NATS refuses a stream that is too large before it notices other
/// faults, so a bisection with faulty streams finds it, and reserves nothing.
async fn measure(api: &JetStream, subject: &str) -> Result<(u64, bool), NatsError> {
    let reply = probe(api, MIN_STORAGE, None).await?;
    let is_clustered = reply.error_code() != Some(ErrorCode::STREAM_REPLICAS_NOT_SUPPORTED);

    let taken = (!is_clustered).then_some(subject);
    let (mut fits, mut exceeds) = (MIN_STORAGE, MAX_STORAGE);
    for _ in 0..PROBES {
        let size = fits.isqrt() * exceeds.isqrt();
        let reply = probe(api, size, taken).await?;
        if reply.description().contains("insufficient storage") {
            exceeds = size;
        } else {
            fits = size;
        }
    }
    Ok((fits, is_clustered))
}

/// Requests a stream with a subject that is `taken`, or else with too many replicas. A cluster checks subjects first.
async fn probe(api: &JetStream, size: u64, taken: Option<&str>) -> Result<ApiReply, NatsError> {
    let stream = &format!("{}-probe", api.name);
    let request = ApiRequest::ProbeStorage {
        stream,
        max_bytes: size,
        taken,
    };
    let reply = api.request(request, CANNOT_MEASURE).await?;

    // A cluster of five nodes does create the stream.
    let code = reply.error_code();
    if matches!(code, None | Some(ErrorCode::STREAM_NAME_EXIST)) {
        api.request(ApiRequest::DeleteStream { stream }, CANNOT_MEASURE)
            .await?;
    }
    if code == Some(ErrorCode::STREAM_NAME_EXIST) {
        return Err(NatsError::new("another site measures NATS").with_kind(FailureKind::Transient));
    }
    Ok(reply)
}
