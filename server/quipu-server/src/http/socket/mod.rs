//! `/v1/socket`: one WebSocket for all tabs of a browser.
//!
//! Each tab has a *channel* with an access token and watched keys of its own. A request of a channel becomes an HTTP
//! request and takes the same path through the server, so both transports have the same rights and limits.
//!
//! - `lines.rs`: the syntax. `channels.rs`: the requests. `worker.rs`: clients for work that may wait long.
//! - `close.rs`: the Close frame.

mod channels;
mod close;
mod lines;
mod worker;

use std::rc::Rc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::header::{AUTHORIZATION, HOST, ORIGIN};
use axum::http::{HeaderMap, Response, StatusCode};
use futures_util::{Sink, SinkExt, Stream, StreamExt};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc::{self, Receiver};
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::handshake::server::create_response_with_body;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};

use self::channels::SocketChannels;
pub(super) use self::close::{CloseReason, close, linger};
use self::lines::LineBuffer;
use super::gateway::Gateway;
use super::problem::Problem;
use super::watch::{CHUNK, KEEPALIVE_INTERVAL};
use crate::registry::{Buffer, Buffers};
use crate::server::ServerHandle;

pub(super) const PATH: &str = "/v1/socket";

/// The maximum size of a WebSocket message from a client, in bytes. A longer line takes several messages.
const MAX_MESSAGE: usize = 64 << 10;

/// The size of the read buffer of an idle socket. The library's default would take 128 kB for each.
const READ_BUFFER: usize = 2 << 10;

/// The number of chunks that wait for the socket. Their bytes count towards the client's [`Buffer::Response`].
const QUEUED_CHUNKS: usize = 4;

/// An empty line, which shows the client that the connection works.
const KEEPALIVE: Bytes = Bytes::from_static(b"\n");

/// Answers a request for a WebSocket. Also returns the headers that apply to all requests on that socket.
pub(super) fn handshake(request: &Request) -> Result<(Response<Body>, HeaderMap), Problem> {
    let response = create_response_with_body(request, Body::empty).map_err(|error| {
        let hint =
            "open a WebSocket; a proxy must forward the headers `Upgrade` and `Connection` with HTTP/1.1";
        Problem::new(StatusCode::UPGRADE_REQUIRED, error.to_string(), hint)
    })?;

    let kept = [AUTHORIZATION, HOST, ORIGIN].into_iter();
    let headers =
        kept.filter_map(|name| Some((name.clone(), request.headers().get(name)?.clone())));
    Ok((response, headers.collect()))
}

/// Turns a connection into a WebSocket. `unread` is what has arrived behind the handshake.
pub(super) async fn upgrade<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    unread: Vec<u8>,
) -> Box<WebSocketStream<S>> {
    let config = WebSocketConfig::default()
        .read_buffer_size(READ_BUFFER)
        .max_message_size(Some(MAX_MESSAGE))
        .max_frame_size(Some(MAX_MESSAGE));
    Box::new(WebSocketStream::from_partially_read(stream, unread, Role::Server, Some(config)).await)
}

/// Serves a WebSocket until it ends, and tells the client the reason.
pub(super) async fn serve(
    socket: &mut WebSocketStream<impl AsyncRead + AsyncWrite + Unpin>,
    headers: HeaderMap,
    gateway: &Gateway,
) {
    let (writer, reader) = socket.split();

    let _counted = OpenSocket::new(gateway);
    let (output, chunks) = mpsc::channel(QUEUED_CHUNKS);
    let channels = SocketChannels::new(gateway.clone(), headers, output);
    let buffers = &gateway.client.buffers;
    let reason = tokio::select! {
        reason = read(reader, channels, gateway.timeout, buffers) => reason,
        _ = write(writer, chunks, buffers) => CloseReason::Internal,
    };
    close(socket, reason).await;
}

/// Executes requests until the client leaves, breaks the protocol or is idle for too long. A client that watches keys
/// may be idle for any time, unless it has sent an incomplete line.
async fn read(
    mut reader: impl Stream<Item = Result<Message, Error>> + Unpin,
    mut channels: SocketChannels,
    idle_timeout: Duration,
    buffers: &Buffers,
) -> CloseReason {
    let mut buffer = LineBuffer::default();
    loop {
        let text = match timeout(idle_timeout, reader.next()).await {
            Ok(Some(Ok(Message::Text(text)))) => text,
            // The library answers these while the stream is read.
            Ok(Some(Ok(Message::Ping(_) | Message::Pong(_) | Message::Close(_)))) => continue,
            Err(_) if channels.is_watching() && buffer.size() == 0 => continue,
            Err(_) => return CloseReason::Idle,
            Ok(Some(Ok(_))) => return CloseReason::Binary,
            Ok(Some(Err(error))) => return CloseReason::of_read_error(&error),
            Ok(None) => return CloseReason::ClientLeft,
        };

        for piece in text.split_inclusive('\n') {
            if let Some(line) = buffer.push(piece, channels.max_line())
                && channels.execute(line).await.is_break()
            {
                return CloseReason::InvalidLine;
            }
        }
        buffers.set(Buffer::Input, buffer.size());

        // A browser cannot see the progress of its upload, and would mistake a slow connection for a dead one.
        if buffer.size() > 0 {
            channels.reply_with(&KEEPALIVE);
        }
        channels.flush().await;
    }
}

/// Sends chunks of lines, or a keepalive when there are none. Large chunks are split, so that the client sees progress
/// on a slow connection.
async fn write(
    mut writer: impl Sink<Message, Error = Error> + Unpin,
    mut chunks: Receiver<Bytes>,
    buffers: &Buffers,
) -> Result<(), Error> {
    while let Some(chunk) = timeout(KEEPALIVE_INTERVAL, chunks.recv())
        .await
        .unwrap_or(Some(KEEPALIVE))
    {
        let mut rest = str::from_utf8(&chunk)?;
        while !rest.is_empty() {
            let (piece, later) = rest.split_at(rest.floor_char_boundary(CHUNK));
            writer.send(Message::text(piece)).await?;
            rest = later;
        }

        // A line can be shorter than the HTTP response that was counted for it.
        if chunks.is_empty() {
            buffers.set(Buffer::Response, 0);
        }
    }
    Ok(())
}

/// A guard that counts an open socket in the metrics until it is dropped.
struct OpenSocket(ServerHandle);

impl OpenSocket {
    fn new(gateway: &Gateway) -> Self {
        gateway.server.borrow_mut().http.sockets += 1;
        Self(Rc::clone(&gateway.server))
    }
}

impl Drop for OpenSocket {
    fn drop(&mut self) {
        if let Ok(mut server) = self.0.try_borrow_mut() {
            server.http.sockets -= 1;
        }
    }
}
