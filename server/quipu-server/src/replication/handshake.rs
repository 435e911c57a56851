//! Establishing, authenticating and closing a link between sites.
//!
//! The dialing site sends `QUIPU.LINK` with its hello to the other site's client port. Each end then
//! [proves the cluster's secret](crate::net::auth).
//!
//! During a rotation, a site has several secrets. The accepting site proves its first one, and the dialing site answers
//! with the same, if it has it. The messages do not differ from those of a site with one secret.
//!
//! A release before the previous one is refused whatever it proves, because the proof of the oldest ones can be forged.

use std::io::{self, ErrorKind};
use std::time::Duration;

use quipu_crdt::NodeName;
use quipu_site::{CLOCKS_DIFFER, Hello, IN_SYNC, Message, Now, Role};
use quipu_store::FrameError;
use serde_bytes::ByteBuf;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, copy, sink};
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::dial::{connect_tcp, greet};
use super::traffic::{WriteBatch, read_all, write_all};
use super::tunnel;
use crate::clock::{self, instant};
use crate::config::network::SharedLog;
use crate::error::StartError;
use crate::link::state::Link;
use crate::logging::Logger;
use crate::net::auth::{self, Greeting, Proof};
use crate::net::framing::{SILENCE_TIMEOUT, frame, link_error, receive, send, with_timeout};
use crate::net::stream::TlsSession;
use crate::pubsub::feed::Feed;
use crate::server::{ShardHandle, ShardMoved};
use crate::shard::{Global, Shard};
use crate::tasks::spawn;

/// The maximum size of a message before the other end is authenticated, in bytes.
const MAX_HELLO: usize = 16 << 10;

/// The name under which refused servers are logged. Their own names are not authenticated.
pub(super) const STRANGER: &str = "an unknown server";

/// The reason for which a server with a login and no secret has no links.
const NEEDS_SECRET: &str =
    "refused, because this server has a login but no secret: give all sites the same --secret-file";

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
    const fn tls(&self) -> Option<&TlsSession> {
        if let Self::Socket(session) = self {
            session.as_ref()
        } else {
            None
        }
    }

    const fn is_tunnel(&self) -> bool {
        !matches!(self, Self::Socket(_))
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
    shard.get()?.host.site_mut().on_hello(&theirs, clock::now());

    if !transport.is_tunnel()
        && !auth::is_transport_allowed(&shard.global().config, transport.tls())
    {
        let error =
            "refused, because it does not use TLS with a certificate (tls-cluster is yes here)";
        let name = theirs.long_name.as_ref().unwrap_or(&theirs.site);
        shard.get()?.logger.log_link_state(name, error);
        return Err(ErrorKind::PermissionDenied.into());
    }

    let secret = shard.server().borrow().secrets()?.swap_remove(0);
    let answer = acceptor_proof(&secret, &theirs, transport).into_bytes();
    let ours = own_hello(&shard, answer.into_vec())?;
    send(&mut writer, &ByteBuf::from(ours.encode())).await?;

    // The other end receives no content unless it knows the secret.
    let answer: ByteBuf = receive(&mut reader, MAX_HELLO).await?;
    if let Err(reason) = theirs.check_release(NodeName::new(&ours.site)) {
        return refuse_release(&shard, reader, writer, &reason.text).await;
    }
    if !dialer_proof(&secret, &ours, transport).matches(&answer) {
        let reason = if shard.server().borrow().lacks_secret() {
            NEEDS_SECRET
        } else {
            "refused, because it has another secret"
        };
        shard.get()?.logger.log_link_state(STRANGER, reason);
        return Err(ErrorKind::PermissionDenied.into());
    }

    record_match(&shard, &ours, &theirs);
    if ends_after_hellos(&shard, &ours, &theirs) {
        return Ok(());
    }
    Ok(run(&shard, reader, writer, transport, &theirs).await?)
}

/// Returns this site's hello, with a new challenge and the answer to that of the other end.
fn own_hello(shard: &ShardHandle, proof: Vec<u8>) -> io::Result<Hello> {
    let mut hello = shard.get()?.host.site().hello(auth::challenge()?, proof);
    if let Some(name) = &shard.global().config.site {
        hello.set_long_name(name);
    }
    Ok(hello)
}

/// Sends a site of a release before the previous one the reason for its refusal. This site logs it when it dials that one.
async fn refuse_release(
    shard: &ShardHandle,
    mut reader: impl AsyncRead + Unpin,
    mut writer: impl AsyncWrite + Unpin,
    reason: &str,
) -> io::Result<()> {
    shard
        .get()?
        .logger
        .log_link_state(STRANGER, "refused, because it runs a release before 0.1.8");
    with_timeout(send_problem(&mut reader, &mut writer, reason)).await?;
    Err(ErrorKind::PermissionDenied.into())
}

/// Sends the reason for the end of a link. It could get lost if the connection were closed before it is read.
async fn send_problem(
    reader: &mut (impl AsyncRead + Unpin),
    writer: &mut (impl AsyncWrite + Unpin),
    reason: &str,
) -> io::Result<()> {
    let message = Message::Problem(reason).encode();
    writer.write_all(&frame(Vec::new(), &message)?).await?;
    writer.shutdown().await?;
    copy(reader, &mut sink()).await.map(drop)
}

/// Records that the other end has this server's secret, and its name. A server also dials its own address in a list of peers.
fn record_match(shard: &ShardHandle, ours: &Hello, theirs: &Hello) {
    if let Some(name) = &theirs.long_name {
        shard.global().logger.add_name(name);
    }
    if ours.site != theirs.site {
        shard.server().borrow_mut().secret_check.confirm();
    }
}

/// Records that the other end has another secret, and stops this server if [its own](crate::link::secret_check) is wrong.
fn record_mismatch(shard: &ShardHandle, ours: &Hello, theirs: &Hello) -> Result<(), ShardMoved> {
    let servers = match (ours.cluster, theirs.cluster) {
        (0, 0) => shard.global().config.peers.len().max(2),
        // A server that has not joined yet has no say.
        (0, _) => 1,
        (own, other) if own == other => shard.get()?.host.site().servers().len(),
        _ => return Ok(()),
    };

    let mut server = shard.server().borrow_mut();
    if server
        .secret_check
        .record_mismatch(&theirs.site, servers, clock::monotonic())
    {
        server.failure = Some(StartError::Secret(format!(
            "this server does not have the cluster's secret: give it that of {} with --secret-file",
            theirs.site.escape_debug()
        )));
        server.stop.notify_one();
    }
    Ok(())
}

/// Connects to a site and stays linked until one end stops. Fails if the connection or the authentication fails.
/// Returns `Ok` without a new link if the sites are already linked, or in the cases of [`ends_after_hellos`].
async fn dial(shard: ShardHandle, address: &str) -> io::Result<()> {
    if shard.server().borrow().lacks_secret() {
        return Err(io::Error::new(ErrorKind::PermissionDenied, NEEDS_SECRET));
    }
    let ours = own_hello(&shard, Vec::new())?;
    let sent_at = clock::now();

    let tunnel_address = SharedLog::parse(address);
    if let Some((site, _)) = tunnel_address
        && shard.global().config.shared_log.is_some()
    {
        let (reader, writer) = tunnel::dial(&shard, site, ours.encode()).await?;
        let transport = Transport::SharedLog;
        return authenticate(shard, address, reader, writer, transport, &ours, sent_at).await;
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
    let greeting = Greeting::Link(ours.encode()).encode();
    let socket = connect_tcp(direct).await?;

    // A site with an unverified clock must wait for this handshake, even if the first reply is slow.
    let _connection = shard.get()?.links.connection_token();
    let (reader, writer) = greet(shard.server(), socket, direct, &greeting).await?;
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

    let theirs: ByteBuf = receive(&mut reader, MAX_HELLO)
        .await
        .map_err(|error| auth::explain_first_reply(error, "this is not a Quipu server"))?;
    let theirs = read_hello(&theirs)?;
    shard.get()?.host.site_mut().on_hello(&theirs, clock::now());

    theirs
        .check_release(NodeName::new(&ours.site))
        .map_err(link_error)?;

    let is_proven =
        |secret: &String| acceptor_proof(secret, ours, transport).matches(&theirs.proof);
    let secrets = shard.server().borrow().secrets()?;
    let Some(secret) = secrets.into_iter().find(is_proven) else {
        record_mismatch(&shard, ours, &theirs)?;
        // An empty proof tells the other end that the secrets differ. It then closes the connection.
        send(&mut writer, &ByteBuf::new()).await?;
        with_timeout(copy(&mut reader, &mut sink())).await.ok();

        let error = "the site does not have the cluster's secret, or this one does not";
        return Err(io::Error::new(ErrorKind::PermissionDenied, error));
    };
    record_match(&shard, ours, &theirs);
    let answer = dialer_proof(&secret, &theirs, transport);
    send(&mut writer, &answer.into_bytes()).await?;

    shard
        .get()?
        .logger
        .forget_link_state(SharedLog::display_name(address));
    shard
        .get()?
        .host
        .site_mut()
        .on_answer(address, &theirs, sent_at, clock::now());
    if ends_after_hellos(&shard, ours, &theirs) {
        return Ok(());
    }
    Ok(run(&shard, reader, writer, transport, &theirs).await?)
}

/// Returns the accepting site's answer to the dialing site's challenge.
fn acceptor_proof(secret: &str, dialer: &Hello, transport: Transport) -> Proof {
    Proof::new(secret, dialer.challenge, &dialer.site, transport.tls())
}

/// Returns the dialing site's answer to the accepting site's challenge.
///
/// An accepting site answers any challenge. If both ends used the same key, a stranger could get the answer for one
/// connection by opening a second one (a reflection attack).
fn dialer_proof(secret: &str, acceptor: &Hello, transport: Transport) -> Proof {
    let prefix = if secret.is_empty() { "" } else { "dialer " };
    acceptor_proof(&format!("{prefix}{secret}"), acceptor, transport)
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

fn read_hello(bytes: &[u8]) -> io::Result<Hello> {
    Hello::decode(bytes).map_err(|error| match error {
        FrameError::Malformed { .. } => io::Error::other("this is not a Quipu server"),
        FrameError::Version(_) => io::Error::other(error),
    })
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
    let mut linked = shard.get()?.host.site_mut().link(theirs);
    if linked.is_err() && transport.is_tunnel() {
        // A stale link from a killed process ends when the next heartbeat on it fails.
        sleep(3 * crate::tasks::TICK).await;
        linked = shard.get()?.host.site_mut().link(theirs);
    }

    let mut writer = shard.global().keepalives.share(writer);
    let mut batch = WriteBatch::default();
    let result = match linked {
        Ok(false) => return Ok(()),
        Ok(true) => {
            let wake = shard.with(|shard, global| {
                shard.begin_link(global, theirs, transport.tls().is_some())
            })?;
            if theirs.role == Role::Witness || shard.get()?.host.site().is_witness() {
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
                .record(host.site(), theirs, has_link, clock::monotonic())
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
        let send_reason = async {
            writer.write_all(batch.rest()).await?;
            send_problem(&mut reader, &mut writer, &error.to_string()).await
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

        let plain = Transport::Socket(None);
        let reflected = acceptor_proof("secret", &current, plain).into_bytes();
        assert!(!dialer_proof("secret", &current, plain).matches(&reflected));
    }
}
