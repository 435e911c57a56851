//! Authentication between servers. Each end answers a random challenge with an HMAC, which proves that it has the
//! cluster's secret without revealing it.
//!
//! A server connects to the port for clients, and sends a [`Greeting`]. From then on, no rule for clients applies to the
//! connection. Each use of the secret has its own key, so a proof for one is worthless for another.
//!
//! The challenges and proofs of a link are part of its hellos. All other connections use [`initiate`] and [`accept`].

use std::io::{self, ErrorKind};

use hmac::{Hmac, KeyInit, Mac};
use serde_bytes::ByteBuf;
use sha2::Sha256;

use super::framing::{receive, send};
use super::resp::{Request, encode, parse};
use super::stream::{ReadEnd, TlsSession, WriteEnd};
use super::tls::fill_random;
use crate::config::Config;
use crate::config::network::TlsRule;

/// The maximum size of a message before the other end is authenticated, in bytes.
const MAX_MESSAGE: usize = 256;

/// The purpose of a connection between servers that is not a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Service {
    /// The commands of HTTP clients.
    Proxy,
    /// Published messages.
    Relay,
    /// A test of the route.
    Probe,
}

impl Service {
    const ALL: [Self; 3] = [Self::Proxy, Self::Relay, Self::Probe];

    const fn greeting(self) -> &'static [u8] {
        match self {
            Self::Proxy => b"*2\r\n$11\r\nQUIPU.PROXY\r\n$1\r\n1\r\n",
            Self::Relay => b"*2\r\n$12\r\nQUIPU.SERVER\r\n$5\r\nrelay\r\n",
            Self::Probe => b"*2\r\n$12\r\nQUIPU.SERVER\r\n$5\r\nprobe\r\n",
        }
    }

    fn proof(self, secret: &str, challenge: u128, role: &str, reader: &ReadEnd) -> Proof {
        let name = match self {
            Self::Proxy => "proxy",
            Self::Relay => "relay",
            Self::Probe => "probe",
        };
        Proof::new(
            &format!("{name} {secret}"),
            challenge,
            role,
            reader.session(),
        )
    }
}

/// The roles of the two ends in a proof. All services use these names.
const DIALER: &str = "proxy";
const ACCEPTOR: &str = "holder";

/// The first command of another server.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Greeting {
    /// The request for a link, with the encoded hello.
    Link(Vec<u8>),
    Service(Service),
}

impl Greeting {
    /// Returns the greeting that an input consists of, if it is complete.
    pub(crate) fn parse(input: &[u8]) -> Option<Self> {
        if input.starts_with(b"*2\r\n$10\r\nQUIPU.LINK\r\n")
            && let Request::Command(args, _) = parse(input, true)
        {
            return Some(Self::Link(args[1].to_vec()));
        }

        let mut services = Service::ALL.into_iter();
        services
            .find(|service| input == service.greeting())
            .map(Self::Service)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        match self {
            Self::Link(hello) => encode(&[b"QUIPU.LINK".as_slice(), hello]),
            Self::Service(service) => service.greeting().to_vec(),
        }
    }
}

/// The answer to a challenge.
pub(crate) struct Proof(Hmac<Sha256>);

impl Proof {
    /// Computes the answer. With TLS, it is valid only on this connection, so a man in the middle cannot pass it on.
    pub(crate) fn new(key: &str, challenge: u128, name: &str, tls: Option<&TlsSession>) -> Self {
        let mut code = Hmac::<Sha256>::new_from_slice(key.as_bytes()).expect("any length will do");
        code.update(&challenge.to_le_bytes());
        code.update(name.as_bytes());
        if let Some(session) = tls {
            code.update(&session.binding);
        }
        Self(code)
    }

    pub(crate) fn into_bytes(self) -> ByteBuf {
        self.0.finalize().into_bytes().to_vec().into()
    }

    /// Compares the other end's answer with this one, in constant time.
    pub(crate) fn matches(self, answer: &[u8]) -> bool {
        self.0.verify_slice(answer).is_ok()
    }
}

/// Returns a number that nobody can predict.
pub(crate) fn challenge() -> io::Result<u128> {
    let mut bytes = [0; 16];
    fill_random(&mut bytes).map_err(io::Error::other)?;
    Ok(u128::from_le_bytes(bytes))
}

/// Returns true if `tls-cluster` allows a server to use this connection.
pub(crate) fn is_transport_allowed(config: &Config, tls: Option<&TlsSession>) -> bool {
    config.tls.cluster != TlsRule::Yes || tls.is_some_and(|session| session.has_certificate)
}

/// Proves a secret to the server that has received the greeting of `service`, and checks its proof.
///
/// # Errors
/// `Unsupported` if the other end does not know the greeting, and `PermissionDenied` if it lacks the secret.
pub(crate) async fn initiate(
    service: Service,
    secret: &str,
    reader: &mut ReadEnd,
    writer: &mut WriteEnd,
) -> io::Result<()> {
    let theirs: u128 = receive(reader, MAX_MESSAGE)
        .await
        .map_err(|error| explain_first_reply(error, "the server is not Quipu"))?;

    let ours = challenge()?;
    let answer = service.proof(secret, theirs, DIALER, reader).into_bytes();
    send(writer, &(answer, ours)).await?;

    let answer: ByteBuf = receive(reader, MAX_MESSAGE).await?;
    require(
        service
            .proof(secret, ours, ACCEPTOR, reader)
            .matches(&answer),
    )
}

/// Checks that the sender of the greeting of `service` has one of the secrets, and then proves the same one.
pub(crate) async fn accept(
    service: Service,
    secrets: &[String],
    reader: &mut ReadEnd,
    writer: &mut WriteEnd,
) -> io::Result<()> {
    let ours = challenge()?;
    send(writer, &ours).await?;

    let (answer, theirs): (ByteBuf, u128) = receive(reader, MAX_MESSAGE).await?;
    let secret = secrets
        .iter()
        .find(|secret| service.proof(secret, ours, DIALER, reader).matches(&answer));

    // A stranger gets no proof, with which it could test guesses of the secret.
    let answer = secret.map(|secret| service.proof(secret, theirs, ACCEPTOR, reader).into_bytes());
    send(writer, &answer.unwrap_or_default()).await?;
    require(secret.is_some())
}

/// Explains why the reply to a greeting cannot be read. `foreign` is the message for a reply in another protocol.
pub(crate) fn explain_first_reply(error: io::Error, foreign: &str) -> io::Error {
    match error.get_ref() {
        // The other end checks this one's certificate after the TLS handshake has ended here.
        Some(cause) if cause.is::<tokio_rustls::rustls::Error>() => io::Error::new(
            ErrorKind::PermissionDenied,
            format!(
                "no TLS: {error}; the other site refuses this one's certificate, and its log has the cause"
            ),
        ),
        _ if error.kind() == ErrorKind::InvalidData => {
            io::Error::new(ErrorKind::Unsupported, foreign)
        }
        _ => error,
    }
}

fn require(is_proven: bool) -> io::Result<()> {
    if is_proven {
        return Ok(());
    }
    let message = "refused: compare the secret and tls-cluster at both servers";
    Err(io::Error::new(ErrorKind::PermissionDenied, message))
}

#[cfg(test)]
mod tests {
    use tokio::net::UnixStream;

    use super::*;

    /// Returns the verdicts of the dialing and the accepting end.
    async fn shake_hands([asked, served]: [Service; 2], secret: &str) -> [bool; 2] {
        let [mut near, mut far] = <[_; 2]>::from(UnixStream::pair().unwrap())
            .map(UnixStream::into_split)
            .map(|(reader, writer)| (ReadEnd::Unix(reader), WriteEnd::Unix(writer)));

        let secrets = ["new", "old"].map(str::to_owned);
        let (dialer, acceptor) = tokio::join!(
            initiate(asked, secret, &mut near.0, &mut near.1),
            accept(served, &secrets, &mut far.0, &mut far.1)
        );
        [dialer.is_ok(), acceptor.is_ok()]
    }

    #[tokio::test]
    async fn a_proof_needs_an_accepted_secret_and_is_valid_for_one_service() {
        for dialed in Service::ALL {
            for served in Service::ALL {
                for (secret, is_known) in
                    [("new", true), ("old", true), ("other", false), ("", false)]
                {
                    let expected = [is_known && dialed == served; 2];
                    assert_eq!(shake_hands([dialed, served], secret).await, expected);
                }
            }
        }
    }
}
