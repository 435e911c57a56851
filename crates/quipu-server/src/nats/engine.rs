//! The connection to NATS JetStream, which executes a site's requests to the shared log.
//!
//! The log is one stream with a subject for each site. A *position* is a sequence number in that stream.
//!
//! A *session* is one connection to NATS. After an error, a new session replaces it.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use async_nats::jetstream::stream::{
    Config, DiscardPolicy, Info, RetentionPolicy, StorageType, Stream,
};
use async_nats::jetstream::{Context, ContextBuilder, message::PublishMessage};
use async_nats::{Client, ConnectOptions, Event, ServerAddr, ServerInfo, ToServerAddrs};
use futures_util::StreamExt;
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};
use quipu_crdt::NodeName;
use quipu_site::{EngineReply, EngineRequest, StoredMessage};
use tokio::runtime::Handle;
use tokio::sync::{Mutex, watch};

use super::backlog::Backlog;
use super::bucket::Bucket;
use super::consumer::Consumer;
use super::error::{FailureKind, NatsError, failed};
use super::login::{add_credentials, log_in};
use super::provision;
use super::thread;
use super::traffic::{MAX_WAIT, Traffic};
use crate::clock::monotonic;
use crate::config::network::{SharedLog, Tls};
use crate::slots::Range;

/// The name of the shared log if its address has none.
const DEFAULT_NAME: &str = "quipu";

/// The timeout of requests while a session begins.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Interval of the client's pings. The client closes its socket if they stay unanswered. Otherwise a silent socket
/// with unsent bytes would stay open after its session has ended.
const PING_INTERVAL: Duration = Duration::from_secs(20);

/// Maximum number of messages that wait to be written to the socket. Their senders also limit the bytes.
const MAX_UNSENT: usize = 256;

/// Maximum size of a message with its headers, in bytes.
const MAX_MESSAGE: usize = 800_000;

/// The number of servers that keep a new shared log, if NATS has several.
const REPLICAS: usize = 3;

/// Characters with a meaning in the subjects of NATS.
const SPECIAL: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'.')
    .add(b'*')
    .add(b'>')
    .add(b'%')
    .add(b'$');

/// The error if another process has appended as this site.
const DUPLICATE_SITE: &str = "two sites have the same name: give each its own with --site";

/// A reply of the engine that owns its content.
pub(crate) enum NatsReply {
    Appended(u64),
    Read(Vec<StoredMessage>),
    Part(Option<Vec<u8>>),
    Saved,
    /// Old messages were removed. The site awaits no reply, so it receives this as `Writable`.
    Trimmed,
}

impl NatsReply {
    pub(crate) fn as_reply(&self) -> EngineReply<'_> {
        match self {
            Self::Appended(position) => EngineReply::Appended(*position),
            Self::Read(messages) => EngineReply::Read(messages),
            Self::Part(part) => EngineReply::Part(part.as_deref()),
            Self::Saved => EngineReply::Saved,
            Self::Trimmed => EngineReply::Writable,
        }
    }
}

const NO_THREAD: &str = "cannot run the client of NATS";

/// A connection to NATS.
pub(crate) struct Engine {
    client: Client,
    runtime: &'static Handle,
    backlog: Cell<Backlog>,
    name: String,
    discovery_subject: Option<String>,
    /// The prefix of JetStream's subjects, which depends on the domain.
    api: String,
    context: Context,
    stream: Stream<()>,
    bucket: Bucket,
    traffic: Rc<Traffic>,
    /// The subject to which this site appends.
    subject: String,
    /// Becomes true when the connection is lost.
    is_lost: watch::Receiver<bool>,
    current_consumer: Mutex<Option<Consumer>>,
    /// The number of messages that are missing after the first one, and the position of the last of them.
    deleted: Cell<(u64, u64)>,
}

/// Returns the name of a shared log and the addresses of its servers.
fn parse_address(address: &str) -> (String, Vec<String>) {
    let mut name = DEFAULT_NAME.to_owned();
    let servers = address.split(',').map(|server| {
        let (scheme, rest) = server
            .trim()
            .split_once("://")
            .unwrap_or(("nats", server.trim()));
        let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
        if !path.is_empty() {
            path.clone_into(&mut name);
        }
        format!("{scheme}://{host}")
    });
    let servers = servers.collect();
    (name, servers)
}

/// Returns the part of a subject that names a site.
pub(crate) fn token(site: &str) -> String {
    utf8_percent_encode(site, SPECIAL).to_string()
}

/// Decodes a percent-encoded text, such as the [`token`] of a site.
pub(super) fn decode(token: &str) -> String {
    percent_decode_str(token).decode_utf8_lossy().into_owned()
}

/// Returns true for NATS 2.10 and later. In earlier releases, a replicated stream can accept two conditional appends
/// with the same expected sequence number.
fn can_replicate(version: &str) -> bool {
    let mut numbers = version
        .split('.')
        .map(|number| number.parse().unwrap_or(0_u32));
    (numbers.next(), numbers.next()) >= (Some(2), Some(10))
}

/// Refuses a stream that may not keep the messages of a site in order.
fn check_replicas(version: &str, replicas: usize) -> Result<(), NatsError> {
    if replicas <= 1 || can_replicate(version) {
        return Ok(());
    }
    Err(NatsError::new(format!(
        "a stream with {replicas} replicas needs NATS 2.10 or later, and this is {version}"
    )))
}

/// Refuses a stream that can remove, change or reject messages by itself. A stream that rejects new messages when it
/// is full loses nothing, and is allowed.
pub(super) fn check_retention(config: &Config) -> Result<(), NatsError> {
    let discards = config.discard == DiscardPolicy::Old;
    let is_small =
        usize::try_from(config.max_message_size).is_ok_and(|size| (1..MAX_MESSAGE).contains(&size));
    let settings = [
        (!config.max_age.is_zero(), "max_age"),
        (
            config.max_messages > 0 && discards,
            "max_msgs with discard old",
        ),
        (
            config.max_bytes > 0 && discards,
            "max_bytes with discard old",
        ),
        (
            config.max_messages_per_subject > 0 && !config.discard_new_per_subject,
            "max_msgs_per_subject",
        ),
        (
            config.retention != RetentionPolicy::Limits,
            "a retention other than limits",
        ),
        (config.storage != StorageType::File, "memory storage"),
        (is_small, "a max_msg_size below 1MB"),
        (config.no_ack, "no_ack"),
        (
            config.mirror.is_some() || config.sources.iter().flatten().next().is_some(),
            "a mirror or sources",
        ),
    ];

    let found: Vec<&str> = settings
        .into_iter()
        .filter_map(|(is_set, name)| is_set.then_some(name))
        .collect();
    if found.is_empty() {
        return Ok(());
    }

    let found = found.join(" and ");
    let hint = "so NATS could lose changes: remove that setting";
    Err(NatsError::new(format!(
        "the stream {} has {found}, {hint}",
        config.name
    )))
}

/// Returns the settings of the stream of a new shared log.
fn new_stream(name: &str, settings: &SharedLog, server_info: &ServerInfo) -> Config {
    Config {
        name: format!("{name}-0"),
        subjects: vec![format!("{name}.0.*")],
        max_message_size: -1,
        max_bytes: settings
            .max_bytes
            .map_or(0, |bytes| i64::try_from(bytes).unwrap_or(i64::MAX)),
        num_replicas: if server_info.cluster.is_some() && can_replicate(&server_info.version) {
            REPLICAS
        } else {
            1
        },
        ..Config::default()
    }
}

/// Fails if the stream `own` does not exist yet, and the shared log `name` has streams for another number of ranges. A
/// new stream would then be separate from those of its cluster.
async fn check_ranges(
    context: &Context,
    name: &str,
    own: &str,
    range: Option<Range>,
) -> Result<(), NatsError> {
    if context.get_stream(own).await.is_ok() {
        return Ok(());
    }

    let count = |stream: &str| {
        let numbers = stream
            .strip_prefix(name)?
            .strip_prefix('-')?
            .strip_suffix("-0")?;
        let (count, number) = numbers.split_once('-')?;
        number.parse::<u16>().and(count.parse::<u16>()).ok()
    };

    // A user of NATS may not be allowed to list them.
    let mut streams = context.stream_names();
    while let Some(Ok(stream)) = streams.next().await {
        if let Some(count) = count(&stream)
            && range.is_none_or(|range| range.count != count)
        {
            return Err(NatsError::new(format!(
                "the shared log has {count} ranges: start with --ranges {count}, or give the log another name (nats://HOST:PORT/NAME)"
            )));
        }
    }
    Ok(())
}

/// Opens a connection. `is_lost` is set when it ends, or when the client drops messages of a slow subscription. Fails
/// if the `max_payload` of NATS is below `MAX_MESSAGE`.
async fn open(
    settings: &SharedLog,
    tls: &Tls,
    servers: &[String],
    site: NodeName,
    runtime: &Handle,
    is_lost: watch::Sender<bool>,
) -> Result<Client, NatsError> {
    let options = ConnectOptions::new()
        .name(format!("quipu {site}"))
        .connection_timeout(TIMEOUT)
        .request_timeout(Some(TIMEOUT))
        .ping_interval(PING_INTERVAL)
        // The next session has a connection of its own.
        .max_reconnects(1)
        .client_capacity(MAX_UNSENT)
        .event_callback(move |event| {
            // The client drops the messages of a slow subscription.
            if let Event::Disconnected | Event::Closed | Event::SlowConsumer(_) = event {
                is_lost.send_replace(true);
            }
            std::future::ready(())
        });

    let servers: Vec<ServerAddr> = servers
        .to_server_addrs()
        .map_err(failed("the address of the shared log"))?
        .collect();
    let options = add_credentials(options, settings, tls, &servers)?;
    let client = runtime
        .spawn(log_in(options, servers))
        .await
        .map_err(failed(NO_THREAD))??;

    let max = client.max_payload();
    if max < MAX_MESSAGE {
        return Err(NatsError::new(format!(
            "NATS accepts only messages of {max} bytes: set max_payload to 1MB in its configuration"
        )));
    }
    Ok(client)
}

impl Engine {
    /// Connects to the shared log of a range, or to that of all keys. Creates its stream and its snapshot bucket if
    /// they are missing. Fails if their settings could lose data.
    pub(crate) async fn connect(
        settings: &SharedLog,
        tls: &Tls,
        site: NodeName,
        range: Option<Range>,
    ) -> Result<Self, NatsError> {
        let (mut name, servers) = parse_address(&settings.address);
        let base_name = name.clone();
        let discovery_subject = range.map(|_| format!("{name}.directory"));
        if let Some(Range { number, count }) = range {
            name = format!("{name}-{count}-{number}");
        }

        let (sender, is_lost) = watch::channel(false);
        let runtime = thread::runtime().map_err(failed(NO_THREAD))?;
        let client = open(settings, tls, &servers, site, runtime, sender).await?;

        let api = settings.domain.as_ref().map_or_else(
            || "$JS.API".to_owned(),
            |domain| format!("$JS.{domain}.API"),
        );
        let context = |timeout| {
            ContextBuilder::new()
                .api_prefix(&api)
                .timeout(timeout)
                .ack_timeout(timeout)
                .build(client.clone())
        };
        let setup = context(TIMEOUT);
        let context = context(MAX_WAIT);
        let traffic = Rc::new(Traffic::new(client.statistics()));

        let stream = format!("{name}-0");
        check_ranges(&setup, &base_name, &stream, range).await?;
        let server_info = client.server_info();
        // Each range has a stream and a bucket.
        let streams = 2 * i64::from(range.map_or(1, |range| range.count));
        let found = Box::pin(provision::get_or_create(
            &setup,
            new_stream(&name, settings, &server_info),
            streams,
        ))
        .await?;
        check_retention(&found)?;
        check_replicas(&server_info.version, found.num_replicas)?;

        let stream = context
            .get_stream_no_info(stream)
            .await
            .map_err(failed("NATS"))?;
        let author = (!settings.only_reads).then_some(site.as_str());
        let bucket = traffic
            .wait(Bucket::open(&context, &traffic, &name, &found, author))
            .await?;
        bucket.check().await?;

        Ok(Self {
            subject: format!("{name}.0.{}", token(site.as_str())),
            client,
            runtime,
            backlog: Cell::new(Backlog::new(monotonic())),
            name,
            discovery_subject,
            api,
            context,
            stream,
            bucket,
            traffic,
            is_lost,
            current_consumer: Mutex::default(),
            deleted: Cell::default(),
        })
    }

    /// Returns the runtime of the client. Its tasks keep running while the main thread is busy.
    pub(crate) const fn runtime(&self) -> &Handle {
        self.runtime
    }

    pub(crate) const fn client(&self) -> &Client {
        &self.client
    }

    pub(crate) fn traffic(&self) -> &Traffic {
        &self.traffic
    }

    /// Returns the name of the shared log, with which all its subjects begin.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Returns the subject on which servers announce their ranges, if the keys are sharded.
    pub(crate) const fn discovery_subject(&self) -> Option<&String> {
        self.discovery_subject.as_ref()
    }

    /// Waits until the connection is lost.
    pub(crate) async fn wait_until_lost(&self) -> NatsError {
        // A sender that is gone also means that the connection has ended.
        let _ = self.is_lost.clone().wait_for(|is_lost| *is_lost).await;
        NatsError::new("the connection was lost").with_kind(FailureKind::Transient)
    }

    /// Returns the positions of the first message, the last one, and this site's last one.
    pub(crate) async fn positions(&self) -> Result<(u64, u64, u64), NatsError> {
        let info = self.info(false).await?;
        let own = self.own_last_position().await?;
        Ok((
            info.state.first_sequence.max(1),
            info.state.last_sequence.max(own),
            own,
        ))
    }

    /// Fails if NATS is silent, or could lose messages. Removes abandoned snapshots, and returns the highest removed
    /// position.
    pub(crate) async fn check(&self) -> Result<u64, NatsError> {
        self.bucket.check().await?;
        self.highest_removed().await
    }

    /// Returns the highest position that the stream no longer has, and records the stream's end for
    /// [`Engine::is_behind`]. Fails if the stream could lose messages.
    pub(crate) async fn highest_removed(&self) -> Result<u64, NatsError> {
        let requested_at = monotonic();
        let state = self.info(false).await?.state;
        self.update_backlog(|backlog| backlog.record_end(state.last_sequence, requested_at));

        let first = state.first_sequence.max(1);
        let missing = (state.last_sequence + 1).saturating_sub(first + state.messages);
        if missing != self.deleted.get().0 {
            let deleted = self.info(true).await?.state.deleted;
            self.deleted
                .set((missing, deleted.into_iter().flatten().max().unwrap_or(0)));
        }
        Ok(self.deleted.get().1.max(first - 1))
    }

    /// Fetches the state of the stream. Fails if its settings could lose or reorder messages.
    async fn info(&self, with_deleted: bool) -> Result<Info, NatsError> {
        let info = self
            .stream
            .info_builder()
            .with_deleted(with_deleted)
            .fetch();
        let info = self.traffic.request(info, "NATS").await?.info;
        check_retention(&info.config)?;
        check_replicas(&self.client.server_info().version, info.config.num_replicas)?;
        Ok(info)
    }

    /// Returns the position of this site's last message, or 0.
    async fn own_last_position(&self) -> Result<u64, NatsError> {
        let message = self
            .traffic
            .last_message(&self.stream, &self.subject, "NATS")
            .await?;
        Ok(message.map_or(0, |message| message.sequence))
    }

    /// Executes one request of the site.
    pub(crate) async fn execute(&self, request: EngineRequest) -> Result<NatsReply, NatsError> {
        match request {
            EngineRequest::Append(after, message) => {
                self.append(after, message).await.map(NatsReply::Appended)
            }
            EngineRequest::Read(after) => self.read(after).await.map(NatsReply::Read),
            EngineRequest::Begin | EngineRequest::Load => {
                self.bucket.load().await.map(NatsReply::Part)
            }
            EngineRequest::LoadMore => self.bucket.load_more().await.map(NatsReply::Part),
            EngineRequest::Save(step) => self.bucket.save(step).await.map(|()| NatsReply::Saved),
            EngineRequest::Trim(before) => {
                let purge = self.stream.purge().sequence(before);
                self.traffic
                    .request(purge, "cannot remove old messages")
                    .await
                    .map(|_| NatsReply::Trimmed)
            }
        }
    }

    /// Appends a message if this site's previous one is at `after`. Returns its position.
    async fn append(&self, after: u64, message: Vec<u8>) -> Result<u64, NatsError> {
        let size = message.len();
        let message = PublishMessage::build()
            .payload(message.into())
            .expected_last_subject_sequence(after);
        match self
            .traffic
            .store(&self.context, &self.subject, message, size, "cannot append")
            .await?
        {
            Some(position) => Ok(position),
            None if self.own_last_position().await? != 0 => {
                Err(NatsError::new(DUPLICATE_SITE).with_kind(FailureKind::DuplicateSite))
            }
            // Usually another site has removed it, because a snapshot covers it.
            None => Err(
                NatsError::new("cannot append: the previous message was removed")
                    .with_kind(FailureKind::Transient),
            ),
        }
    }

    /// Waits for the messages after a position. The previous consumer is reused if it has stopped at that position.
    async fn read(&self, after: u64) -> Result<Vec<StoredMessage>, NatsError> {
        let mut current_consumer = self.current_consumer.lock().await;
        let consumer = if let Some(consumer) = current_consumer
            .take()
            .filter(|reader| reader.position() == after)
        {
            consumer
        } else {
            self.bucket.end_loading().await;
            self.traffic
                .wait(Consumer::new(&self.context, &self.api, &self.stream, after))
                .await?
        };

        let consumer = current_consumer.insert(consumer);
        let messages = consumer.read(&self.traffic).await?;
        self.update_backlog(|backlog| backlog.record_read(consumer.position(), monotonic()));
        Ok(messages)
    }

    fn update_backlog(&self, change: impl FnOnce(&mut Backlog)) {
        let mut backlog = self.backlog.get();
        change(&mut backlog);
        self.backlog.set(backlog);
    }

    /// Returns true while the messages that arrive are several seconds old. Returns false if none arrive.
    pub(crate) fn is_behind(&self) -> bool {
        self.backlog.get().is_behind(monotonic())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_can_have_several_servers_and_the_name_of_the_log() {
        let parse_address = |address| {
            let (name, servers) = parse_address(address);
            (name, servers.join(" "))
        };
        assert_eq!(
            parse_address("nats://one:4222"),
            ("quipu".to_owned(), "nats://one:4222".to_owned())
        );
        assert_eq!(
            parse_address("one,tls://u:p@two:1/shop"),
            ("shop".to_owned(), "nats://one tls://u:p@two:1".to_owned())
        );
    }

    #[test]
    fn only_newer_versions_of_nats_may_replicate_the_log() {
        let versions = ["2.9.10", "2.10.27", "2.12.0-RC.1", "3.0.0"];
        assert_eq!(
            versions.map(|version| check_replicas(version, 3).is_ok()),
            [false, true, true, true]
        );
        assert!(check_replicas("2.9.10", 1).is_ok());
    }

    #[test]
    fn every_name_of_a_site_is_one_part_of_a_subject() {
        for name in ["paris", "eu.west 1", "a*>%", "Zürich"] {
            assert!(!token(name).contains(['.', ' ', '*', '>']));
            assert_eq!(decode(&token(name)), name);
        }
    }

    #[test]
    fn only_limits_that_refuse_new_messages_are_accepted() {
        let old = || Config {
            max_bytes: -1,
            max_messages: -1,
            max_message_size: -1,
            ..Config::default()
        };
        let new = || Config {
            discard: DiscardPolicy::New,
            ..old()
        };
        for config in [
            old(),
            Config {
                max_bytes: 1 << 30,
                max_messages: 1000,
                ..new()
            },
        ] {
            assert!(check_retention(&config).is_ok());
        }
        for (config, setting) in [
            (
                Config {
                    max_age: Duration::from_mins(1),
                    ..new()
                },
                "max_age",
            ),
            (
                Config {
                    max_messages: 1000,
                    ..old()
                },
                "max_msgs with",
            ),
            (
                Config {
                    max_bytes: 1 << 30,
                    ..old()
                },
                "max_bytes",
            ),
            (
                Config {
                    max_messages_per_subject: 1,
                    ..new()
                },
                "max_msgs_per_subject",
            ),
            (
                Config {
                    retention: RetentionPolicy::Interest,
                    ..old()
                },
                "retention",
            ),
            (
                Config {
                    retention: RetentionPolicy::WorkQueue,
                    ..old()
                },
                "retention",
            ),
            (
                Config {
                    storage: StorageType::Memory,
                    ..old()
                },
                "memory",
            ),
            (
                Config {
                    max_message_size: 1000,
                    ..old()
                },
                "max_msg_size",
            ),
            (
                Config {
                    no_ack: true,
                    ..old()
                },
                "no_ack",
            ),
        ] {
            assert!(
                check_retention(&config)
                    .unwrap_err()
                    .to_string()
                    .contains(setting),
                "{setting}"
            );
        }
    }
}
