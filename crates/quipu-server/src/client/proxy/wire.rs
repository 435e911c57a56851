//! The messages between a holder and a *proxy*: another server, which forwards the commands of its HTTP clients.
//!
//! The proxy connects to the holder's port for clients, and sends [`GREETING`]. Both ends then prove the cluster's
//! secret, the proxy first. The holder accepts any of its secrets, and proves the same one.
//! All further messages are [queued](crate::net::frame_queue).

use std::io::{self, ErrorKind};

use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use tokio::io::AsyncWriteExt;

use crate::cluster::proxies::ProxyOutcome;
use crate::config::Config;
use crate::config::network::TlsRule;
use crate::net::framing::{proof, receive, send};
use crate::net::stream::{ReadEnd, WriteEnd};
use crate::net::tls::fill_random;
use crate::server::ServerHandle;

/// The command that begins a connection. Its argument is the version of these messages.
pub(in crate::client) const GREETING: &[u8] = b"*2\r\n$11\r\nQUIPU.PROXY\r\n$1\r\n1\r\n";

/// The maximum size of a message, in bytes: that of the longest command.
pub(super) const MAX_MESSAGE: usize = 1 << 30;

/// The maximum size of a message before the other end is authenticated, in bytes.
const MAX_HANDSHAKE: usize = 256;

/// Commands of one client. The holder answers each request once, in any order.
#[derive(Serialize, Deserialize)]
pub(super) struct ProxyRequest {
    pub(super) number: u64,
    /// The ACL user, whom the proxy has authenticated.
    pub(super) user: String,
    pub(super) database: usize,
    /// True if reading commands run at the holder even if their keys have a home, as after `READONLY`.
    pub(super) reads_here: bool,
    /// The keys whose next change the holder reports.
    pub(super) tracked: Vec<ByteBuf>,
    /// The maximum size of the replies, in bytes.
    pub(super) max_replies: usize,
    pub(super) commands: ByteBuf,
}

/// A message to the proxy.
#[derive(Serialize, Deserialize)]
pub(super) enum HolderMessage {
    /// The outcome of the request with this number.
    Outcome(u64, ProxyOutcome),
    /// The invalidation of these tracked keys, or of all.
    Stale(Option<Vec<ByteBuf>>),
}

/// Performs the proxy's side of the handshake: sends the greeting, proves the secret, and checks the holder's proof.
pub(super) async fn initiate_handshake(
    server: &ServerHandle,
    reader: &mut ReadEnd,
    writer: &mut WriteEnd,
) -> io::Result<()> {
    writer.write_all(GREETING).await?;
    writer.flush().await?;

    let theirs: u128 =
        receive(reader, MAX_HANDSHAKE)
            .await
            .map_err(|error| match error.kind() {
                ErrorKind::InvalidData => {
                    io::Error::other("the server runs an earlier release, or refuses clients")
                }
                _ => error,
            })?;

    let ours = challenge()?;
    let secret = secrets(&server.borrow().global.config)
        .next()
        .unwrap_or_default()
        .to_owned();
    let answer = answer_to(theirs, "proxy", &secret, reader);
    send(writer, &(answer, ours)).await?;

    let answer: ByteBuf = receive(reader, MAX_HANDSHAKE).await?;
    require_accepted(answer == answer_to(ours, "holder", &secret, reader))
}

/// Performs the holder's side of the handshake, after the greeting: checks the proxy's proof, and then sends its own.
/// With `tls-cluster yes`, it also refuses a proxy without a certificate.
pub(super) async fn accept_handshake(
    server: &ServerHandle,
    reader: &mut ReadEnd,
    writer: &mut WriteEnd,
) -> io::Result<()> {
    let ours = challenge()?;
    send(writer, &ours).await?;

    let (answer, theirs): (ByteBuf, u128) = receive(reader, MAX_HANDSHAKE).await?;
    let answer = {
        let config = &server.borrow().global.config;
        let has_certificate = reader
            .session()
            .is_some_and(|session| session.has_certificate);
        secrets(config)
            .find(|secret| answer == answer_to(ours, "proxy", secret, reader))
            .filter(|_| has_certificate || config.tls.cluster != TlsRule::Yes)
            .map(|secret| answer_to(theirs, "holder", secret, reader))
    };

    // An unauthenticated peer gets no proof, which would let it test guesses of the secret.
    let is_accepted = answer.is_some();
    send(writer, &answer.unwrap_or_default()).await?;
    require_accepted(is_accepted)
}

fn challenge() -> io::Result<u128> {
    let mut bytes = [0; 16];
    fill_random(&mut bytes).map_err(|_| io::Error::other("the system has no random numbers"))?;
    Ok(u128::from_le_bytes(bytes))
}

/// Returns the accepted secrets. A server for one machine may have none, and then uses its password.
fn secrets(config: &Config) -> impl Iterator<Item = &str> {
    let password = config.password.as_deref().unwrap_or_default();
    config
        .secrets()
        .chain((!config.has_secret()).then_some(password))
}

/// Returns the proof of a secret.
fn answer_to(challenge: u128, role: &str, secret: &str, reader: &ReadEnd) -> ByteBuf {
    // A site answers any challenge on a link. A separate key keeps such an answer from being replayed here.
    let key = format!("proxy {secret}");
    let binding = reader
        .session()
        .map(|session| session.binding.to_vec())
        .unwrap_or_default();
    proof(Some(&key), challenge, role, &binding).into()
}

fn require_accepted(is_accepted: bool) -> io::Result<()> {
    let message = "refused: compare --secret, --requirepass and tls-cluster at both servers";
    if is_accepted {
        Ok(())
    } else {
        Err(io::Error::new(ErrorKind::PermissionDenied, message))
    }
}
