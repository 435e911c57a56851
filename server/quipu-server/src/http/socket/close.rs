//! The end of a WebSocket. A Close frame tells the client the reason (RFC 6455, section 7).

use std::time::Duration;

use futures_util::SinkExt;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, copy, sink};
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::CloseFrame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::{Error, Message};

/// The time that a client gets to take the Close frame, and again to close its end.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

/// The reason why a WebSocket ends.
#[derive(Clone, Copy)]
pub(in crate::http) enum CloseReason {
    ClientLeft,
    Idle,
    Shutdown,
    InvalidFrame,
    Binary,
    InvalidText,
    InvalidLine,
    Killed,
    TooLong,
    Internal,
}

impl CloseReason {
    pub(super) const fn of_read_error(error: &Error) -> Self {
        match error {
            Error::Capacity(_) => Self::TooLong,
            Error::Utf8(_) => Self::InvalidText,
            _ => Self::InvalidFrame,
        }
    }

    fn frame(self) -> CloseFrame {
        let (code, reason) = match self {
            Self::ClientLeft => (CloseCode::Normal, ""),
            Self::Idle => (CloseCode::Normal, "idle for longer than http-timeout"),
            Self::Shutdown => (CloseCode::Away, "the server is stopping"),
            Self::InvalidFrame => (CloseCode::Protocol, "an invalid frame"),
            Self::Binary => (CloseCode::Unsupported, "messages must be text"),
            Self::InvalidText => (CloseCode::Invalid, "text must be UTF-8"),
            Self::InvalidLine => (
                CloseCode::Policy,
                "a line must be CHANNEL ID VERB ARGUMENTS",
            ),
            Self::Killed => (CloseCode::Policy, "closed by an operator or a limit"),
            Self::TooLong => (
                CloseCode::Size,
                "a message can have at most 64 kB: split it",
            ),
            Self::Internal => (CloseCode::Error, "an internal error"),
        };
        CloseFrame {
            code,
            reason: reason.into(),
        }
    }
}

/// Sends a Close frame, unless either end has sent one, or the client does not read.
pub(in crate::http) async fn close(
    socket: &mut WebSocketStream<impl AsyncRead + AsyncWrite + Unpin>,
    reason: CloseReason,
) {
    let _ = timeout(
        CLOSE_TIMEOUT,
        socket.send(Message::Close(Some(reason.frame()))),
    )
    .await;
}

/// Discards input until the client closes its end. Unread bytes would cause a reset, which can overtake the Close frame.
pub(in crate::http) async fn linger(stream: &mut (impl AsyncRead + AsyncWrite + Unpin)) {
    let drain = async {
        stream.shutdown().await?;
        copy(stream, &mut sink()).await
    };
    let _ = timeout(CLOSE_TIMEOUT, drain).await;
}
