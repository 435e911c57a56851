//! Links through NATS. A *tunnel* is a byte stream between two sites, sent as numbered NATS messages.
//!
//! With a shared log, frames need no links, but heartbeats, requests to homes and published messages do.
//!
//! Each message asks for a reply, only so that NATS reports at once if the other process has ended.
//!
//! Messages are signed, because any user of NATS could otherwise pass on a member's proof, or write into a tunnel after
//! its handshake. The one exception is a witness from before the upgrade, until it has linked with a release that signs.
//!
//! The other end chooses the subject to which a server sends. That must be an inbox, or the server would sign messages
//! for the log at a stranger's request.
//!
//! A [`NatsSession`] is one connection to NATS, which is replaced after an error. Its tunnels end with it.

use std::io::{self, ErrorKind};
use std::rc::Rc;
use std::sync::Arc;

use async_nats::{Client, Subject, Subscriber};
use futures_util::StreamExt;
use quipu_crdt::NodeName;
use quipu_site::{Input, Message};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::time::timeout;

use super::handshake::{self, STRANGER, Transport};
use crate::nats::error::{NatsError, failed};
use crate::nats::signer::Signer;
use crate::nats::{INBOX, NatsSession, SHORT_TIMEOUT};
use crate::net::framing::with_timeout;
use crate::server::ShardHandle;
use crate::tasks::spawn;

/// The maximum number of bytes of one message.
const MAX_MESSAGE: usize = 64 << 10;

/// The maximum number of received bytes that the link has not read yet. A peer that keeps to the window of
/// the link stays below it. The tunnel of any other ends.
const MAX_RECEIVED: usize = 48 << 20;

/// The header with the subject for the bytes to the site that begins a link.
const REPLY_TO: &str = "Quipu-Inbox";
const CANNOT_LINK: &str = "cannot accept links";
const UNSIGNED: &str =
    "refused, because it does not sign with the cluster's secret: give it that secret.";

/// The reading end and the writing end of a tunnel.
type Tunnel = (DuplexStream, DuplexStream);

/// Opens a tunnel to a site, and sends it the hello.
pub(crate) async fn dial(shard: &ShardHandle, site: &str, hello: Vec<u8>) -> io::Result<Tunnel> {
    let session = shard.get()?.nats();
    let session = session.ok_or_else(|| io::Error::other("no connection to the shared log"))?;
    let client = session.engine.client().clone();

    let local = Subject::from(client.new_inbox());
    let messages = with_timeout(async {
        client
            .subscribe(local.clone())
            .await
            .map_err(io::Error::other)
    })
    .await?;

    let subject = session.dial_subject(site);
    let mut headers = session.engine.signer().sign(&subject, &hello);
    headers.insert(REPLY_TO, local.as_str());
    let answer = async {
        let answer = client
            .request_with_headers(subject, headers, hello.into())
            .await;
        answer.map_err(|_| io::Error::other("the site is not connected to the shared log"))
    };
    let answer = with_timeout(answer).await?;

    let remote = String::from_utf8_lossy(&answer.payload).into_owned();
    if !session.engine.signer().accepts(&answer) || !remote.starts_with(INBOX) {
        return Err(io::Error::new(ErrorKind::PermissionDenied, UNSIGNED));
    }
    Ok(spawn_tunnel(session, messages, [local, remote.into()]))
}

/// Accepts the links of other sites until the session ends. It also receives the requests of read replicas, which
/// arrive on the same subject.
pub(crate) async fn accept_all(
    shard: ShardHandle,
    session: Rc<NatsSession>,
) -> Result<(), NatsError> {
    let client = session.engine.client().clone();
    let subject = session.dial_subject(shard.get()?.host.site().name().as_str());
    let mut calls = client
        .subscribe(subject)
        .await
        .map_err(failed(CANNOT_LINK))?;

    while let Some(call) = calls.next().await {
        let remote = call
            .headers
            .as_ref()
            .and_then(|headers| headers.get(REPLY_TO))
            .map(ToString::to_string);
        let (Some(remote), Some(reply)) = (remote, call.reply.clone()) else {
            // A read replica lacks a value or has a conflict, and is answered via the shared log. While a script is
            // paused, the request is dropped, and the replica asks again.
            if matches!(
                Message::decode(&call.payload),
                Some(Message::MissingValue(_) | Message::EditConflict(_))
            ) && !shard.global().script.is_paused()
                && session.engine.signer().accepts(&call)
            {
                shard
                    .step(Input::Received(NodeName::new(""), &call.payload))
                    .await?;
            }
            continue;
        };
        if !remote.starts_with(INBOX) || !reply.starts_with(INBOX) {
            continue;
        }

        if !session.engine.signer().accepts(&call) {
            shard.get()?.logger.log_link_state(STRANGER, UNSIGNED);
            continue;
        }

        let local = Subject::from(client.new_inbox());
        let messages = client
            .subscribe(local.clone())
            .await
            .map_err(failed(CANNOT_LINK))?;
        session
            .engine
            .publish(reply.to_string(), local.to_string().into())
            .await
            .map_err(failed(CANNOT_LINK))?;

        let (reader, writer) = spawn_tunnel(Rc::clone(&session), messages, [local, remote.into()]);
        // The other end logs any error.
        spawn(handshake::accept(
            shard.clone(),
            reader,
            writer,
            Transport::SharedLog,
            call.payload.to_vec(),
        ));
    }
    Ok(())
}

/// Spawns the tasks that move the bytes of a link between two subjects.
fn spawn_tunnel(
    session: Rc<NatsSession>,
    messages: Subscriber,
    [local, remote]: [Subject; 2],
) -> Tunnel {
    session.add_tunnel(remote.clone());
    let (incoming, writer) = duplex(MAX_RECEIVED);
    let (outgoing, reader) = duplex(4 * MAX_MESSAGE);

    let client = session.engine.client().clone();
    let mut pump = session.engine.runtime().spawn({
        let client = client.clone();
        let remote = remote.clone();
        let signer = Arc::clone(session.engine.signer());
        async move {
            tokio::select! {
                _ = send_all(&client, &signer, reader, [&local, &remote]) => {}
                _ = receive_all(messages, &signer,  writer) => {}
            }
        }
    });

    spawn(async move {
        tokio::select! {
            _ = &mut pump => {}
            () = session.ended() => pump.abort(),
        }
        // An empty message ends the link. If it is lost, silence does.
        let _ = timeout(
            SHORT_TIMEOUT,
            client.publish(remote.clone(), Vec::new().into()),
        )
        .await;
        session.remove_tunnel(&remote);
    });
    (incoming, outgoing)
}

/// Publishes the link's outgoing bytes as numbered messages to the subject `remote`.
async fn send_all(
    client: &Client,
    signer: &Signer,
    mut reader: DuplexStream,
    [local, remote]: [&Subject; 2],
) -> io::Result<()> {
    let mut buffer = vec![0; MAX_MESSAGE];
    for number in 0_u32.. {
        let length = reader.read(&mut buffer).await?;
        if length == 0 {
            break;
        }
        let message = [&number.to_le_bytes(), &buffer[..length]].concat();
        let headers = signer.sign(remote, &message);
        let sent = client
            .publish_with_reply_and_headers(remote.clone(), local.clone(), headers, message.into())
            .await;
        sent.map_err(io::Error::other)?;
    }
    Ok(())
}

/// Passes received bytes to the link, until a message is missing, forged or empty. An empty message means that the other
/// end has closed the tunnel, or no longer listens.
async fn receive_all(
    mut messages: Subscriber,
    signer: &Signer,
    mut writer: DuplexStream,
) -> io::Result<()> {
    for number in 0_u32.. {
        let Some(message) = messages.next().await else {
            break;
        };
        if !signer.accepts(&message) {
            break;
        }

        match message.payload.split_first_chunk() {
            Some((head, bytes)) if u32::from_le_bytes(*head) == number => {
                timeout(SHORT_TIMEOUT, writer.write_all(bytes)).await??;
            }
            _ => break,
        }
    }
    Ok(())
}
