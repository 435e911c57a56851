//! Establishing, authenticating and closing a link between sites.
//!
//! The dialing site sends `QUIPU.LINK` with its hello to the other site's client port. Each end then answers the
//! other's challenge with an HMAC, which proves that it has the cluster's secret without revealing it.
//!
//! During a rotation, a site has several secrets. The accepting site proves its first one, and the dialing site answers
//! with the same, if it has it. The messages do not differ from those of a site with one secret.

use std::error::Error;
use std::io::{self, ErrorKind};
use std::time::Duration;

use quipu_crdt::NodeName;
use quipu_site::{CLOCKS_DIFFER, Hello, IN_SYNC, Message, Now, Role};
use quipu_store::FrameError;
use serde_bytes::ByteBuf;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, copy, sink};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::sleep;
use tokio_rustls::rustls;

use super::traffic::{WriteBatch, read_all, write_all};
use super::tunnel;
use crate::clock::{self, instant};
use crate::config::network::{SharedLog, TlsRule};
use crate::link::state::{HEARTBEAT_INTERVAL, Link};
use crate::logging::Logger;
use crate::net::framing::{
    COMMAND, SILENCE_TIMEOUT, frame, link_error, proof, receive, send, with_timeout,
};
use crate::net::pem::explain_certificate_error;
use crate::net::resp::encode;
use crate::net::stream::{ReadEnd, TlsSession, WriteEnd, encrypted, plain};
use crate::net::tls::name_of;
use crate::pubsub::feed::Feed;
use crate::server::{ServerHandle, ShardHandle, ShardMoved};
use crate::shard::{Global, Shard};
use crate::tasks::spawn;

/// The maximum size of a message before the other end is authenticated, in bytes.
const MAX_HELLO: usize = 16 << 10;

/// The first format whose releases use a [key of its own](dialer_proof) for the proof of the dialing site.
const DIALER_KEY: u8 = 8;

/// The time for which a stop waits for all links.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The time for which a stop waits for a link without progress, in milliseconds.
const IDLE_TIMEOUT: u64 = 500;

/// The transport of a link.
#[derive(Clone, Copy)]
pub(crate) enum Transport {
    /// A connection between the sites, which may be encrypted.
    Socket(Option<TlsSession>),
    /// The connections of both sites to the shared log. They are as safe as the operator has made them.
    SharedLog,
}

impl Transport {
    const fn tls(self) -> Option<TlsSession> {
        if let Self::Socket(session) = self {
            session
        } else {
            None
        }
    }

    /// Returns the TLS channel binding, or no bytes without TLS.
    fn binding(self) -> Vec<u8> {
        self.tls()
            .map(|session| session.binding.to_vec())
            .unwrap_or_default()
    }
}

/// Authenticates a site that has connected and sent `hello`, and then runs the link until one end stops.
/// A hello from an existing cluster pauses this site's bootstrap, even before its sender is authenticated.
pub(crate) async fn accept(
    shard: ShardHandle,
    mut reader: impl AsyncRead + Unpin,
    mut writer: impl AsyncWrite + Send + Unpin + 'static,
    transport: Transport,
    hello: Vec<u8>,
) -> io::Result<()> {
    let _connection = shard.get()?.links.connection_token();
    let theirs = match read_hello(&hello) {
        Ok(theirs) => theirs,
        Err(error) => {
            // Send only the first byte of a hello, so that the other end can report the incompatibility.
            send(&mut writer, &ByteBuf::from([Hello::BEGIN])).await?;
            return Err(error);
        }
    };
    shard.get()?.host.site.on_hello(&theirs, clock::now());

    let is_trusted = matches!(
        transport,
        Transport::SharedLog
            | Transport::Socket(Some(TlsSession {
                has_certificate: true,
                ..
            }))
    );
    if shard.global().config.tls.cluster == TlsRule::Yes && !is_trusted {
        let error =
            "refused, because it does not use TLS with a certificate (tls-cluster is yes here)";
        shard.get()?.logger.log_link_state(&theirs.site, error);
        return Err(ErrorKind::PermissionDenied.into());
    }

    let binding = transport.binding();
    let secret = secrets(&shard, &theirs).into_iter().next();
    let answer = proof(secret.as_deref(), theirs.challenge, &theirs.site, &binding);
    let ours = shard.get()?.host.site.hello(fastrand::u128(..), answer);
    send(&mut writer, &ByteBuf::from(ours.encode())).await?;

    let answer: ByteBuf = receive(&mut reader, MAX_HELLO).await?;
    // The other end receives no content unless it knows the secret.
    if answer != dialer_proof(secret.as_deref(), &theirs, &ours, &binding) {
        return Err(io::Error::new(
            ErrorKind::PermissionDenied,
            "a site without the cluster's secret",
        ));
    }

    // The proof of an older release can be obtained without the secret. Once the cluster has a newer format, it refuses
    // such sites anyway. An older witness may still be in use, and gets its link when this site dials it.
    let is_older_witness = theirs.role == Role::Witness && theirs.formats.1 < DIALER_KEY;
    if is_older_witness && shard.get()?.host.site.format() >= DIALER_KEY {
        return Err(ErrorKind::PermissionDenied.into());
    }

    if ends_after_hellos(&shard, &ours, &theirs) {
        return Ok(());
    }
    Ok(run(&shard, reader, writer, transport, &theirs).await?)
}

/// Connects to a site and stays linked until one end stops. Fails if the connection or the authentication fails.
/// Returns `Ok` without a new link if the sites are already linked, or in the cases of [`ends_after_hellos`].
async fn dial(shard: ShardHandle, address: &str) -> io::Result<()> {
    let ours = shard.get()?.host.site.hello(fastrand::u128(..), Vec::new());
    let sent_at = clock::now();

    let tunnel_address = SharedLog::parse(address);
    if let Some((site, _)) = tunnel_address
        && shard.global().config.shared_log.is_some()
    {
        let (reader, writer) = tunnel::dial(&shard, site, ours.encode()).await?;
        return authenticate(
            shard,
            address,
            reader,
            writer,
            Transport::SharedLog,
            &ours,
            sent_at,
        )
        .await;
    }

    // After a split, a member has its direct address until its new one arrives through the shared log.
    if shard.global().config.ranges.is_some() {
        return match shard.global().config.shared_log {
            Some(_) => Ok(()),
            None => Err(io::Error::other(
                "a sharded server needs --shared-log to reach other sites",
            )),
        };
    }

    let direct = tunnel_address.map_or(address, |(_, direct)| direct);
    let (reader, mut writer) = connect(shard.server(), direct).await?;
    writer
        .write_all(&encode(&[COMMAND, &ours.encode()]))
        .await?;
    writer.flush().await?;
    let transport = Transport::Socket(reader.session().copied());
    authenticate(shard, address, reader, writer, transport, &ours, sent_at).await
}

/// Exchanges proofs with a site that has received this site's hello. Stays linked until one end stops.
async fn authenticate(
    shard: ShardHandle,
    address: &str,
    mut reader: impl AsyncRead + Unpin,
    mut writer: impl AsyncWrite + Send + Unpin + 'static,
    transport: Transport,
    ours: &Hello,
    sent_at: Now,
) -> io::Result<()> {
    let _connection = shard.get()?.links.connection_token();
    let binding = transport.binding();

    let theirs: ByteBuf =
        receive(&mut reader, MAX_HELLO)
            .await
            .map_err(|error| match error.kind() {
                // The other end checks this site's certificate after the handshake has ended here.
                _ if error
                    .get_ref()
                    .is_some_and(<dyn Error + Send + Sync>::is::<rustls::Error>) =>
                {
                    io::Error::other(format!(
                        "no TLS: {error}; compare --tls-ca-cert-file at both sites"
                    ))
                }
                ErrorKind::InvalidData => io::Error::other("this is not a Quipu server"),
                _ => error,
            })?;
    let theirs = read_hello(&theirs)?;
    shard.get()?.host.site.on_hello(&theirs, clock::now());

    let is_proven =
        |secret: &String| theirs.proof == proof(Some(secret), ours.challenge, &ours.site, &binding);
    let secret = secrets(&shard, &theirs).into_iter().find(is_proven);
    if secret.is_none() {
        let error = "the site does not have the cluster's secret";
        return Err(io::Error::new(ErrorKind::PermissionDenied, error));
    }
    let answer = dialer_proof(secret.as_deref(), ours, &theirs, &binding);
    send(&mut writer, &ByteBuf::from(answer)).await?;

    shard
        .get()?
        .logger
        .forget_link_state(SharedLog::display_name(address));
    shard
        .get()?
        .host
        .site
        .on_answer(address, &theirs, sent_at, clock::now());
    if ends_after_hellos(&shard, ours, &theirs) {
        return Ok(());
    }
    Ok(run(&shard, reader, writer, transport, &theirs).await?)
}

/// Returns the dialing site's answer to the accepting site's challenge.
///
/// An accepting site answers any challenge. If both ends used the same key, a stranger could get the answer for one
/// connection by opening a second one (a reflection attack).
fn dialer_proof(secret: Option<&str>, dialer: &Hello, acceptor: &Hello, binding: &[u8]) -> Vec<u8> {
    let has_own_key = dialer.formats.1.min(acceptor.formats.1) >= DIALER_KEY;
    let key = secret
        .filter(|secret| has_own_key && !secret.is_empty())
        .map(|secret| format!("dialer {secret}"));
    proof(
        key.as_deref().or(secret),
        acceptor.challenge,
        &acceptor.site,
        binding,
    )
}

/// Returns true if a connection ends after the hellos, without an error: it is between two sites that are
/// bootstrapping their cluster, or from a site to its own address in a list of all sites.
fn ends_after_hellos(shard: &ShardHandle, ours: &Hello, theirs: &Hello) -> bool {
    // A snapshot gives a site a new incarnation, which can happen between its two hellos.
    let is_same_site = ours.incarnation == theirs.incarnation
        || ours.directory != 0
            && (&ours.site, ours.directory, &ours.address)
                == (&theirs.site, theirs.directory, &theirs.address);
    ours.bootstrap != 0 && ours.bootstrap == theirs.bootstrap
        || is_same_site && shard.global().config.peers.len() > 1
}

/// Connects to a site, with TLS if `tls-cluster` enables it. If TLS is optional and the handshake fails, it connects
/// again without TLS.
pub(crate) async fn connect(
    server: &ServerHandle,
    address: &str,
) -> io::Result<(ReadEnd, WriteEnd)> {
    let connector = server.borrow().certificates.connector();
    let rule = server.borrow().global.config.tls.cluster;
    let begin = async || {
        let socket = with_timeout(TcpStream::connect(address)).await?;
        socket.set_nodelay(true)?;
        io::Result::Ok(socket)
    };

    let socket = begin().await?;
    let Some(connector) = connector else {
        return Ok(plain(socket));
    };

    match with_timeout(connector.connect(name_of(address), socket)).await {
        Ok(stream) => encrypted(stream.into()),
        Err(_) if rule == TlsRule::Optional => Ok(plain(begin().await?)),
        Err(error) => {
            let cause = explain_certificate_error(&error)
                .map(|cause| format!(" ({cause})"))
                .unwrap_or_default();
            Err(io::Error::new(
                error.kind(),
                format!("no TLS: {error}{cause}"),
            ))
        }
    }
}

fn read_hello(bytes: &[u8]) -> io::Result<Hello> {
    Hello::decode(bytes).map_err(|error| match error {
        FrameError::Malformed { .. } => io::Error::other("this is not a Quipu server"),
        FrameError::Version(_) => io::Error::other(error),
    })
}

/// Returns the secrets for the handshake with a site: at least one, which is empty in a cluster without a secret. The
/// first release parses a settings file differently, so it gets the [legacy secret](crate::config::LegacyCredentials)
/// if there is one.
fn secrets(shard: &ShardHandle, theirs: &Hello) -> Vec<String> {
    let config = &shard.global().config;
    let is_first_release = theirs.formats == (Hello::BEGIN, Hello::BEGIN);
    match &config.legacy.secret {
        Some(legacy) if is_first_release => vec![legacy.clone()],
        _ if config.has_secret() => config.secrets().map(str::to_owned).collect(),
        _ => vec![String::new()],
    }
}

/// Runs an authenticated link until one end stops. Returns at once if the sites are already linked. The reason for the
/// end is logged, and also sent to the other site if it concerns both.
async fn run(
    shard: &ShardHandle,
    mut reader: impl AsyncRead + Unpin,
    writer: impl AsyncWrite + Send + Unpin + 'static,
    transport: Transport,
    theirs: &Hello,
) -> Result<(), ShardMoved> {
    let name = NodeName::new(&theirs.site);
    let begin = instant();
    let mut linked = shard.get()?.host.site.link(theirs);
    if linked.is_err() && matches!(transport, Transport::SharedLog) {
        // A stale link from a killed process ends when the next heartbeat on it fails.
        sleep(3 * HEARTBEAT_INTERVAL).await;
        linked = shard.get()?.host.site.link(theirs);
    }

    let mut writer = shard.global().keepalives.share(writer);
    let mut batch = WriteBatch::default();
    let result = match linked {
        Ok(false) => return Ok(()),
        Ok(true) => {
            let wake = shard.with(|shard, global| {
                shard.begin_link(global, theirs, transport.tls().is_some())
            })?;
            if theirs.role == Role::Witness || shard.get()?.host.site.is_witness() {
                // There is nothing to replicate.
                shard.get()?.logger.log_link_state(name.as_str(), IN_SYNC);
            }
            let result = tokio::select! {
                result = write_all(shard, &mut writer, (name, &wake), &mut batch) => result,
                result = read_all(shard, &mut reader, name) => result,
            };
            writer.end_batch(None);
            shard.with(|shard, global| shard.end_link(global, name))?;
            result
        }
        Err(reason) => {
            let Shard { host, links, .. } = &mut *shard.get()?;
            let has_link = links.get(name).is_some();
            if !links
                .refusals
                .record(&host.site, theirs, has_link, clock::monotonic())
            {
                return Ok(());
            }
            Err(link_error(reason))
        }
    };

    let Err(error) = result else { return Ok(()) };
    log_end(
        &mut shard.get()?.logger,
        name.as_str(),
        begin.elapsed(),
        &error,
    );

    if error.kind() == ErrorKind::InvalidInput {
        // The reason can get lost if the connection is closed before the other end has read it.
        let send_reason = async {
            let error = Message::Problem(&error.to_string()).encode();
            writer.write_all(batch.rest()).await?;
            writer.write_all(&frame(Vec::new(), &error)?).await?;
            writer.shutdown().await?;
            copy(&mut reader, &mut sink()).await
        };
        // The reason was logged here, whether or not it arrives there.
        let _ = with_timeout(send_reason).await;
    }
    Ok(())
}

/// Logs the error that has ended the link to a site, unless the other end has only closed the connection, or the
/// error repeats that of the previous attempt. `time` is how long the link lasted.
fn log_end(logger: &mut Logger, site: &str, time: Duration, error: &io::Error) {
    if time > SILENCE_TIMEOUT
        || logger.has_link_state(site, IN_SYNC)
        || logger.has_link_state(site, CLOCKS_DIFFER)
    {
        logger.forget_link_state(site);
    }

    // If the other site has only stopped, the next attempt to connect finds the reason.
    if !matches!(
        error.kind(),
        ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe
    ) {
        logger.log_link_state(site, &error.to_string());
    }
}

/// Connects to each address that a shard asks for, and logs the failures.
pub(crate) async fn dial_all(shard: ShardHandle, mut addresses: mpsc::UnboundedReceiver<String>) {
    while let Some(address) = addresses.recv().await {
        let shard = shard.clone();
        spawn(async move {
            let Err(error) = dial(shard.clone(), &address).await else {
                return;
            };

            let is_tunnel =
                shard.global().config.shared_log.is_some() && SharedLog::parse(&address).is_some();
            if let Ok(mut shard) = shard.get()
                && !(is_tunnel && is_expected_error(&shard, &error))
            {
                shard
                    .logger
                    .log_link_state(SharedLog::display_name(&address), &error.to_string());
            }
        });
    }
}

/// Returns true if the error of a link through the shared log need not be logged:
///
/// - The shared log is unreachable, which is already logged.
/// - The peer may not have noticed this site's new connection yet.
/// - The tunnel was closed, and a retry will give a more specific error.
fn is_expected_error(shard: &Shard, error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::UnexpectedEof | ErrorKind::BrokenPipe
    ) || !shard.nats().is_some_and(|session| session.is_established())
}

/// Announces the stop to peers, after queued messages. Returns once they acknowledge, or on a timeout.
/// It also [ends publishing](Shard::end_publishing), which decides whether the next start reports lost messages.
pub(crate) async fn close_all(shard: &ShardHandle) -> Result<(), ShardMoved> {
    shard.get()?.links.all_mut().for_each(Link::announce_stop);

    let mut is_drained = |shard: &Shard, global: &Global| {
        !shard.links.all().any(|link| link.is_draining(IDLE_TIMEOUT))
            && !shard.feeds(global).any(Feed::is_draining)
    };
    shard.poll_until(CLOSE_TIMEOUT, &mut is_drained).await;
    shard.with(|shard, global| shard.end_publishing(global))?;

    let shard = shard.get()?;
    for (name, link) in shard.links.iter() {
        let count = link.undelivered();
        if count > 0 {
            shard.logger.warn(format!(
                "the stop drops up to {count} published messages for {name}"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use quipu_crdt::ReplicaId;
    use quipu_site::{Settings, Site};
    use quipu_store::Store;

    use super::*;

    #[test]
    fn the_answer_of_an_accepting_site_is_no_proof_for_a_dialing_one() {
        let store = Store::new(ReplicaId::new("paris".into(), 1), 7);
        let current = Site::open(store.into(), Settings::new("paris"), 7).hello(42, Vec::new());
        let older = Hello {
            formats: (4, 7),
            ..current.clone()
        };

        let reflected = proof(Some("secret"), 42, "paris", &[]);
        let is_valid =
            |dialer, acceptor| dialer_proof(Some("secret"), dialer, acceptor, &[]) == reflected;
        assert!(!is_valid(&current, &current));
        assert!(is_valid(&older, &current) && is_valid(&current, &older));
    }
}
