//! The connections between sites. The site's machine decides what is sent; this module moves the bytes.
//!
//! A link begins on the port for clients, with a command that only sites send. Both ends prove that they know the
//! cluster's secret without revealing it.
//!
//! - `state.rs`: a link, and what outlasts it. `traffic.rs`: its writer and its reader.
//! - `queues.rs`: traffic classes and chunks. `chunks.rs`: their reassembly. `window.rs`: the bytes in flight. `signal.rs`: messages about
//!   the link itself.
//! - `publishing.rs`: backpressure on publishers. `missed.rs`: dropped messages.

use std::error::Error;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use quipu_crdt::NodeName;
use quipu_site::{CLOCKS_DIFFER, Hello, IN_SYNC, Message, Reason};
use quipu_store::{FrameError, Output};
use serde_bytes::ByteBuf;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, copy, sink};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::sleep;
use tokio_rustls::rustls;

use super::traffic::{WriteBatch, read_all, write_all};
use crate::client::script;
use crate::clock::instant;
use crate::config::Config;
use crate::net::framing::{SILENCE, frame, receive, send, with_timeout};
use crate::net::hello::{COMMAND, proof};
use crate::net::resp::Writer;
use crate::net::stream::{ReadEnd, TlsSession, WriteEnd, encrypted, plain};
use crate::net::tls::{TlsRule, name_of};
use crate::replication::shared_log::{self, SharedLog};
use crate::shard::Handle;

pub(crate) use crate::link::fuzzing::feed_signals;
pub(crate) use crate::link::{EndedLink, Link};
pub(crate) use crate::pubsub::congestion::Congestion;
pub(crate) use crate::pubsub::feed::Feed;

/// Longest message while the other end has not proved that it knows the secret, in bytes.
const STRANGERS_LONGEST: usize = 16 << 10;

/// Minimum time between two small batches. Under load, fewer and larger messages cost less.
pub(crate) const PACE: Duration = Duration::from_millis(2);

/// Longest time between two reports.
pub(crate) const REPORT_EVERY: Duration = Duration::from_millis(100);

/// The way of a link.
#[derive(Clone, Copy)]
pub(crate) enum Transport {
    /// A connection between the sites, which may be encrypted.
    Socket(Option<TlsSession>),
    /// The connections of both sites to the engine of the shared log. They are as safe as the operator has made them.
    Log,
}

impl Transport {
    const fn has_certificate(self) -> bool {
        match self {
            Self::Socket(Some(session)) => session.has_certificate,
            Self::Socket(None) => false,
            Self::Log => true,
        }
    }

    const fn is_encrypted(self) -> bool {
        matches!(self, Self::Socket(Some(_)))
    }

    /// Returns bytes that only both ends know.
    fn binding(self) -> Vec<u8> {
        match self {
            Self::Socket(Some(session)) => session.binding.to_vec(),
            _ => Vec::new(),
        }
    }
}

/// Accepts the link of a site that has connected and sent `hello`.
pub(crate) async fn accept(
    server: Rc<Handle>,
    mut reader: impl AsyncRead + Unpin,
    mut writer: impl AsyncWrite + Unpin,
    way: Transport,
    hello: Vec<u8>,
) -> io::Result<()> {
    let _connection = Rc::clone(&server.borrow().connections);
    let theirs = match read_hello(&hello) {
        Ok(theirs) => theirs,
        Err(error) => {
            // The other end reports the difference.
            send(&mut writer, &ByteBuf::from([Hello::BEGIN])).await?;
            return Err(error);
        }
    };
    if server.borrow().config.tls.cluster == TlsRule::Yes && !way.has_certificate() {
        let problem = "refused, because it does not use TLS with a certificate (tls-cluster is yes here)";
        server.borrow_mut().logger.link_state(&theirs.site, problem);
        return Err(io::ErrorKind::PermissionDenied.into());
    }
    let binding = way.binding();
    let secret = secret(&server, &theirs);
    let answer = proof(secret.as_deref(), theirs.challenge, &theirs.site, &binding);
    let ours = server.borrow_mut().site.hello(fastrand::u128(..), answer);
    send(&mut writer, &ByteBuf::from(ours.encode())).await?;
    let answer: ByteBuf = receive(&mut reader, STRANGERS_LONGEST).await?;
    // The other end receives no content unless it knows the secret.
    if answer != proof(secret.as_deref(), ours.challenge, &ours.site, &binding) {
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, "a site without the cluster's secret"));
    }
    run(&server, reader, writer, way, &theirs).await;
    Ok(())
}

/// Connects to a site and stays linked until one end stops. Returns an error if no link begins.
async fn dial(server: Rc<Handle>, address: &str) -> io::Result<()> {
    let ours = server.borrow_mut().site.hello(fastrand::u128(..), Vec::new());
    let on_log = SharedLog::parse(address);
    if let Some((site, _)) = on_log.filter(|_| server.borrow().config.log.is_some()) {
        let (reader, writer) = shared_log::dial(&server, site, ours.encode()).await?;
        return greet(server, address, (reader, writer), Transport::Log, &ours).await;
    }
    let (reader, mut writer) = connect(&server, on_log.map_or(address, |(_, direct)| direct)).await?;
    let mut command = Writer::default();
    command.array(2);
    command.bulk(COMMAND);
    command.bulk(&ours.encode());
    writer.write_all(&command.bytes).await?;
    writer.flush().await?;
    let way = Transport::Socket(reader.session().copied());
    greet(server, address, (reader, writer), way, &ours).await
}

/// Exchanges proofs with a site that has received this one's first message, and stays linked until one end stops.
async fn greet(
    server: Rc<Handle>,
    address: &str,
    (mut reader, mut writer): (impl AsyncRead + Unpin, impl AsyncWrite + Unpin),
    way: Transport,
    ours: &Hello,
) -> io::Result<()> {
    let _connection = Rc::clone(&server.borrow().connections);
    let binding = way.binding();
    let theirs: ByteBuf =
        receive(&mut reader, STRANGERS_LONGEST).await.map_err(|error| match error.kind() {
            // The other end checks this site's certificate after the handshake has ended here.
            _ if error.get_ref().is_some_and(<dyn Error + Send + Sync>::is::<rustls::Error>) => {
                io::Error::other(format!("no TLS: {error}; compare --tls-ca-cert-file at both sites"))
            }
            io::ErrorKind::InvalidData => io::Error::other("this is not a Quipu server"),
            _ => error,
        })?;
    let theirs = read_hello(&theirs)?;
    let secret = secret(&server, &theirs);
    if theirs.proof != proof(secret.as_deref(), ours.challenge, &ours.site, &binding) {
        return Err(io::Error::new(
            io::ErrorKind::PermissionDenied,
            "the site does not have the cluster's secret",
        ));
    }
    let answer = proof(secret.as_deref(), theirs.challenge, &theirs.site, &binding);
    send(&mut writer, &ByteBuf::from(answer)).await?;
    server.borrow_mut().logger.forget(SharedLog::shown(address));
    run(&server, reader, writer, way, &theirs).await;
    Ok(())
}

/// Connects to a site, with TLS if that is wanted. If it is optional, a site that has no TLS yet gets a plain connection.
pub(crate) async fn connect(server: &Rc<Handle>, address: &str) -> io::Result<(ReadEnd, WriteEnd)> {
    let (connector, rule) = {
        let server = server.borrow();
        (server.keys.connector.clone(), server.config.tls.cluster)
    };
    let begin = async || {
        let socket = with_timeout(TcpStream::connect(address)).await?;
        socket.set_nodelay(true)?;
        io::Result::Ok(socket)
    };
    let socket = begin().await?;
    let Some(connector) = connector else { return Ok(plain(socket)) };
    match with_timeout(connector.connect(name_of(address), socket)).await {
        Ok(stream) => encrypted(stream.into()),
        Err(_) if rule == TlsRule::Optional => Ok(plain(begin().await?)),
        Err(error) => Err(io::Error::new(error.kind(), format!("no TLS: {error}"))),
    }
}

fn read_hello(bytes: &[u8]) -> io::Result<Hello> {
    Hello::decode(bytes).map_err(|error| match error {
        FrameError::Malformed { .. } => io::Error::other("this is not a Quipu server"),
        FrameError::Version(_) => io::Error::other(error),
    })
}

/// Returns the cluster's secret as the other site reads it from a settings file.
fn secret(server: &Rc<Handle>, theirs: &Hello) -> Option<String> {
    let Config { secret, earlier, .. } = &server.borrow().config;
    let is_first_release = theirs.formats == (Hello::BEGIN, Hello::BEGIN);
    earlier.secret.clone().filter(|_| is_first_release).or_else(|| secret.clone())
}

/// Exchanges messages until one end stops. If a reason prevents the link, both ends report it.
async fn run(
    server: &Rc<Handle>,
    mut reader: impl AsyncRead + Unpin,
    mut writer: impl AsyncWrite + Unpin,
    way: Transport,
    theirs: &Hello,
) {
    let (name, begin) = (NodeName::new(&theirs.site), instant());
    let mut linked = server.borrow_mut().site.link(theirs);
    if linked.is_err() && matches!(way, Transport::Log) {
        // The link of an earlier process that was killed ends with the next report to it.
        sleep(3 * REPORT_EVERY).await;
        linked = server.borrow_mut().site.link(theirs);
    }
    let mut batch = WriteBatch::default();
    let result = match linked {
        Ok(false) => return,
        Ok(true) => {
            let wake = server.borrow_mut().add_link(name, theirs.formats.1, way.is_encrypted());
            let result = tokio::select! {
                result = write_all(server, &mut writer, (name, &wake), &mut batch) => result,
                result = read_all(server, &mut reader, name) => result,
            };
            server.borrow_mut().remove_link(name);
            result
        }
        Err(reason) => Err(error(reason)),
    };
    let Err(error) = result else { return };
    {
        let mut server = server.borrow_mut();
        if begin.elapsed() > SILENCE
            || [IN_SYNC, CLOCKS_DIFFER].iter().any(|state| server.logger.is(name.as_str(), state))
        {
            server.logger.forget(name.as_str());
        }
        // If the other site has only stopped, the next attempt to connect finds the reason.
        if !matches!(
            error.kind(),
            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe
        ) {
            server.logger.link_state(name.as_str(), &error.to_string());
        }
    }
    if error.kind() == io::ErrorKind::InvalidInput {
        // The reason can get lost if the connection is closed before the other end has read it.
        let farewell = async {
            let problem = Message::Problem(&error.to_string()).encode();
            writer.write_all(batch.rest()).await?;
            writer.write_all(&frame(Vec::new(), &problem)?).await?;
            writer.shutdown().await?;
            copy(&mut reader, &mut sink()).await
        };
        // The reason was reported here, whether or not it arrives there.
        let _ = with_timeout(farewell).await;
    }
}

/// Returns the reason as an error. The kind says whether the other site must know it.
pub(crate) fn error(reason: Reason) -> io::Error {
    let kind = if reason.is_for_both { io::ErrorKind::InvalidInput } else { io::ErrorKind::Other };
    io::Error::new(kind, reason.text)
}

pub(crate) fn damaged() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "a damaged message")
}

/// Waits until no script is paused: the store must not change before its end.
pub(crate) async fn wait_for_script(server: &Rc<Handle>) {
    while server.borrow().has_script() {
        sleep(script::PAUSE).await;
    }
}

/// Connects to the sites that the machine asks for.
pub(crate) async fn dial_all(server: Rc<Handle>, mut addresses: mpsc::UnboundedReceiver<String>) {
    while let Some(address) = addresses.recv().await {
        let server = Rc::clone(&server);
        tokio::task::spawn_local(async move {
            if let Err(error) = dial(Rc::clone(&server), &address).await
                && !server.borrow().awaits_link(&address, &error)
            {
                server.borrow_mut().logger.link_state(SharedLog::shown(&address), &error.to_string());
            }
        });
    }
}
